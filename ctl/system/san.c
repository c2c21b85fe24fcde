/* SPDX-License-Identifier: BSD-3-Clause */
/* Follows a directory to its disks, and a disk to its transport. */
#include "ctl/system/san.h"

#include <mntent.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/scoped.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"

/* multipathd may also take a local disk, which has exactly one path. */
static bool
is_multipathed(const char *root, const char *name)
{
    TEXT *wwid = disk_wwid(root, name);
    json_auto_t *paths = text_glob(root, "/sys/class/block/%s/slaves/*", name);

    return wwid && json_array_size(paths) != 1;
}

bool
san_has_disk(const char *root, const char *name)
{
    json_auto_t *parents = json_array();

    disk_add_parents(parents, root, name);
    TEXT_EACH(parent, parents) {
        TEXT *transport =
            text_line("%s/sys/class/nvme/%s/transport", root, parent);

        if (text_matches("^(session|rport-)[0-9]", parent) ||
            text_matches("^(tcp|rdma|fc)$", transport) ||
            is_multipathed(root, parent))
            return true;
    }
    return false;
}

/* The nearest existing directory, without links and with a final slash. */
static char *
resolve(const char *directory)
{
    TEXT *path = text_format("%s", directory);
    TEXT *real = NULL;

    while (!(real = realpath(path, NULL)) && strrchr(path, '/'))
        *strrchr(path, '/') = '\0';
    return text_format("%s/", real ? real : "");
}

static const char *
source_prefix(const char *type)
{
    if (strcmp(type, "tmpfs") == 0 || strcmp(type, "ramfs") == 0)
        return "memory:";
    return strcmp(type, "zfs") == 0 ? "zfs:" : "";
}

/* The source of the mount that holds path, or "".  Where the source is no device,
 * the prefix "zfs:" or "memory:" gives its kind. */
static char *
mount_source(const char *root, const char *path)
{
    TEXT *table = text_read("%s/proc/mounts", root);
    SCOPED_FILE *f =
        table ? text_need(fmemopen(table, strlen(table), "r")) : NULL;
    char *source = text_format("%s", "");
    const struct mntent *m;
    size_t longest = 0;

    while (f && (m = getmntent(f))) {
        size_t len = strlen(m->mnt_dir);

        if (len < longest || !text_starts(path, m->mnt_dir) ||
            (len > 1 && path[len] != '/'))
            continue;
        longest = len;
        free(source);
        source = text_format("%s%s", source_prefix(m->mnt_type), m->mnt_fsname);
    }
    return source;
}

/* zpool would need write access to /dev/zfs, so udev's database is read. */
static json_t *
pool_members(const char *root, const char *dataset)
{
    TEXT *label = text_format("E:ID_FS_LABEL=%.*s\n",
                              (int)strcspn(dataset, "/"), dataset);
    json_auto_t *records = text_glob(root, "/run/udev/data/b*");
    json_t *paths = json_array();

    TEXT_EACH(record, records) {
        TEXT *text = text_read("%s%s", root, record);

        if (text && strstr(text, label) &&
            strstr(text, "E:ID_FS_TYPE=zfs_member\n"))
            text_add(paths, "/sys/dev/block/%s", strrchr(record, 'b') + 1);
    }
    return paths;
}

/* A list of paths for disk_name. */
static json_t *
devices_under(const char *root, const char *path)
{
    TEXT *source = mount_source(root, path);
    TEXT *name = text_starts(source, "/dev/") ? disk_name(root, source) : NULL;
    json_auto_t *btrfs =
        name ? text_glob(root, "/sys/fs/btrfs/*/devices/%s", name) : NULL;
    const char *member = text_at(btrfs, 0);
    json_t *paths;
    struct stat st;

    if (text_starts(source, "zfs:"))
        return pool_members(root, source + strlen("zfs:"));
    if (member)
        return text_glob(root, "%.*s/*", (int)(strrchr(member, '/') - member),
                         member);
    paths = json_array();
    if (name)
        text_add(paths, "%s", source);
    else if (!*root && stat(path, &st) == 0) /* as for /dev/root */
        text_add(paths, "/sys/dev/block/%u:%u", major(st.st_dev),
                 minor(st.st_dev));
    return paths;
}

static bool
rests_on_detour(const char *root, const char *name)
{
    json_auto_t *links = text_glob(root, "/dev/detour/*");
    json_auto_t *below = disk_below(root, name);

    TEXT_EACH(link, links) {
        TEXT *disk = disk_name(root, link);

        if (disk && text_has(below, disk))
            return true;
    }
    return false;
}

char *
san_disk_under(const char *root, const char *directory)
{
    TEXT *path = *root ? text_format("%s/", directory) : resolve(directory);
    json_auto_t *devices = devices_under(root, path);

    TEXT_EACH(device, devices) {
        TEXT *name = disk_name(root, device);

        if (name && (san_has_disk(root, name) || rests_on_detour(root, name)))
            return text_format("%s", name);
    }
    return NULL;
}

bool
san_is_in_memory(const char *root, const char *directory)
{
    TEXT *path = *root ? text_format("%s/", directory) : resolve(directory);
    TEXT *source = mount_source(root, path);

    return text_starts(source, "memory:");
}
