/* SPDX-License-Identifier: BSD-3-Clause */
/* The host's block devices, as /sys and /dev show them. */
#include "ctl/system/disk.h"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/file/device_record.h"
#include "common/file/shared.h"
#include "common/scoped.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

static char *
last_name(const char *path)
{
    TEXT *real = realpath(path, NULL);

    return real ? text_format("%s", strrchr(real, '/') + 1) : NULL;
}

char *
disk_name(const char *root, const char *path)
{
    TEXT *full = text_format("%s%s", root, path);
    TEXT *link = NULL;
    struct stat st;
    char *name;

    if (stat(full, &st) < 0 || !S_ISBLK(st.st_mode))
        return last_name(full);
    /* Without udev, /dev/mapper has nodes instead of links. */
    link = text_format("%s/sys/dev/block/%u:%u", root, major(st.st_rdev),
                       minor(st.st_rdev));
    name = last_name(link);
    return name ? name : last_name(full);
}

char *
disk_attribute(const char *root, const char *name, const char *attribute)
{
    return text_line("%s/sys/class/block/%s/%s", root, name, attribute);
}

char *
disk_wwid(const char *root, const char *name)
{
    TEXT *uuid = disk_attribute(root, name, "dm/uuid");

    return text_starts(uuid, "mpath-")
               ? text_format("%s", uuid + strlen("mpath-"))
               : NULL;
}

unsigned
disk_partition(const char *root, const char *name)
{
    TEXT *uuid = disk_attribute(root, name, "dm/uuid");
    TEXT *number = disk_attribute(root, name, "partition");

    return (unsigned)strtoul(
        text_starts(uuid, "part") ? uuid + strlen("part") : number, NULL, 10);
}

/* Adds those entries of a directory of name that are, or are not, partitions.
 */
static json_t *
add_entries(json_t *list, const char *root, const char *name,
            const char *pattern, bool partitions)
{
    json_auto_t *paths =
        text_glob(root, "/sys/class/block/%s/%s", name, pattern);

    TEXT_EACH(path, paths) {
        const char *entry = strrchr(path, '/') + 1;
        TEXT *uuid = disk_attribute(root, entry, "dm/uuid");

        if ((disk_partition(root, entry) > 0) == partitions &&
            !text_starts(uuid, DEVICE_CLAIM_UUID))
            text_add(list, "%s", entry);
    }
    return list;
}

json_t *
disk_parts(const char *root, const char *name)
{
    json_t *list = json_array();
    TEXT *pattern = text_format("{%s*,holders/*}", name);

    text_add(list, "%s", name);
    return add_entries(list, root, name, pattern, true);
}

json_t *
disk_holders(const char *root, const char *name)
{
    return add_entries(json_array(), root, name, "holders/*", false);
}

json_t *
disk_below(const char *root, const char *name)
{
    json_t *below = json_array();

    text_add(below, "%s", name);
    TEXT_EACH(device, below) {
        /* A partition of an md device lies in that device's directory. */
        json_auto_t *slaves =
            text_glob(root, "/sys/class/block/%s/{,../}slaves/*", device);

        TEXT_EACH(slave, slaves)
            text_add(below, "%s", strrchr(slave, '/') + 1);
    }
    return below;
}

/* Adds the names of the devices above a disk in /sys/devices.  Its session,
 * remote port or controller is one of them.  An NVMe multipath device has a
 * hidden disk below each of its controllers instead. */
static void
add_parents(json_t *names, const char *root, const char *disk)
{
    TEXT *link = text_format("%s/sys/class/block/%s", root, disk);
    TEXT *real = realpath(link, NULL);
    json_auto_t *hidden = NULL;
    char *rest = real;
    const char *name;

    while ((name = strsep(&rest, "/"))) {
        text_add(names, "%s", name);
        if (!hidden && text_matches("^nvme[0-9]+n[0-9]+$", name))
            hidden = text_glob(root, "/sys/class/nvme/*/%.*sc*%s",
                               (int)(strrchr(name, 'n') - name), name,
                               strrchr(name, 'n'));
    }
    TEXT_EACH(path, hidden) {
        name = path + strlen("/sys/class/nvme/");
        text_add(names, "%.*s", (int)strcspn(name, "/"), name);
    }
}

void
disk_add_parents(json_t *names, const char *root, const char *name)
{
    json_auto_t *disks = disk_below(root, name);

    TEXT_EACH(disk, disks)
        add_parents(names, root, disk);
}

json_t *
disk_links(const char *root)
{
    json_auto_t *paths =
        text_glob(root, "/dev/{*,block/*,mapper/*,detour/*,disk/*/*}");
    json_t *links = json_object();

    TEXT_EACH(path, paths) {
        TEXT *name = disk_name(root, path);

        if (name)
            text_add(field_list(links, name), "%s", path);
    }
    return links;
}

/* The first file that matches pattern and begins with the line want. */
static char *
find_file(const char *root, const char *pattern, const char *want)
{
    json_auto_t *paths = text_glob(root, "%s", pattern);

    TEXT_EACH(path, paths) {
        TEXT *whole = text_format("%s%s", root, path);
        SCOPED_FD fd = shared_open_trusted(whole);
        TEXT *line = text_line("/proc/self/fd/%d", fd);

        if (strcmp(line, want) == 0)
            return text_format("%s", path);
    }
    return NULL;
}

/* The nbd driver keeps the name; for ublk, detour-device writes it to a file.
 */
char *
disk_of_detour(const char *root, const char *lun)
{
    TEXT *want = text_format("DETOUR_DEVICE=detour/%s", lun);
    TEXT *path =
        find_file(root, "/sys/block/nbd*/backend", strchr(want, '=') + 1);

    if (path)
        *strrchr(path, '/') = '\0';
    else
        path = find_file(root, "/run/detour/ublkb*", want);
    return path ? text_format("%s", strrchr(path, '/') + 1) : NULL;
}
