/* SPDX-License-Identifier: BSD-3-Clause */
/* Attributes and folders of block devices in /sys. */
#include "lun/disk/sysfs.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/scoped.h"

const char *sysfs_root = "/sys";

static _Thread_local unsigned failures;

unsigned
sysfs_failures(void)
{
    return failures;
}

/* A driver may answer with any other error, as when its device is offline. */
static int
note_error(int error)
{
    failures += error == EMFILE || error == ENFILE || error == ENOMEM;
    return -error;
}

int
sysfs_name(dev_t dev, char name[SYSFS_NAME_MAX])
{
    char link[512], target[PATH_MAX];
    ssize_t n;

    snprintf(link, sizeof link, "%s/dev/block/%u:%u", sysfs_root, major(dev),
             minor(dev));
    n = readlink(link, target, sizeof target - 1);
    if (n < 0)
        return note_error(errno);
    target[n] = '\0';
    if (strlen(basename(target)) >= SYSFS_NAME_MAX)
        return -ENAMETOOLONG;
    strcpy(name, basename(target));
    return 0;
}

int
sysfs_open(const char *name, const char *attribute)
{
    char path[512];
    int fd;

    snprintf(path, sizeof path, "%s/class/block/%s/%s", sysfs_root, name,
             attribute);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    return fd < 0 ? note_error(errno) : fd;
}

int
sysfs_read_bytes(const char *name, const char *attribute, void *buf, size_t len)
{
    SCOPED_FD fd = sysfs_open(name, attribute);
    ssize_t n;

    if (fd < 0)
        return fd;
    n = read(fd, buf, len);
    return n < 0 ? note_error(errno) : (int)n;
}

int
sysfs_read(const char *name, const char *attribute, char *buf, size_t len)
{
    int n = sysfs_read_bytes(name, attribute, buf, len - 1);

    if (n < 0) {
        buf[0] = '\0';
        return n;
    }
    while (n > 0 && isspace((unsigned char)buf[n - 1]))
        n--;
    buf[n] = '\0';
    return 0;
}

uint64_t
sysfs_read_number(const char *name, const char *attribute)
{
    char text[32];

    return sysfs_read(name, attribute, text, sizeof text) < 0
               ? 0
               : strtoull(text, NULL, 10);
}

void
sysfs_each(const char *name, const char *folder,
           void (*visit)(const char *entry, void *opaque), void *opaque)
{
    char path[512];
    struct dirent **entries = NULL;
    int n;

    snprintf(path, sizeof path, "%s/class/block/%s/%s", sysfs_root, name,
             folder);
    /* sorted, so that the order of a LUN's paths is the same everywhere */
    n = scandir(path, &entries, NULL, versionsort);
    failures += n < 0 && errno != ENOENT && errno != ENOTDIR && errno != ENODEV;
    for (int i = 0; i < n; i++) {
        const char *entry = entries[i]->d_name;

        if (entry[0] != '.' && strlen(entry) < SYSFS_NAME_MAX)
            visit(entry, opaque);
        free(entries[i]);
    }
    free(entries);
}

dev_t
sysfs_dev(const char *name)
{
    char text[32];
    unsigned ma, mi;

    sysfs_read(name, "dev", text, sizeof text);
    return sscanf(text, "%u:%u", &ma, &mi) == 2 ? makedev(ma, mi) : 0;
}

struct search {
    const char *address;
    bool found;
};

static void
compare(const char *entry, void *opaque)
{
    struct search *s = opaque;
    size_t n = strlen(s->address);

    s->found |= strncmp(entry, s->address, n) == 0 &&
                (s->address[n - 1] == ':' || entry[n] == '\0');
}

bool
sysfs_has_address(const char *disk, const char *address)
{
    struct search s = {address, !*address};

    if (*address)
        sysfs_each(disk, "device/scsi_device", compare, &s);
    return s.found;
}

struct sysfs_load
sysfs_load(const char *disk)
{
    enum {
        IN_FLIGHT = 8,
        TIME_IN_QUEUE = 10,
        FIELDS
    };
    uint64_t depth = sysfs_read_number(disk, "device/queue_depth");
    uint64_t commands = sysfs_read_number(disk, "device/device_busy");
    uint64_t fields[FIELDS];
    char text[512], *rest = text;

    sysfs_read(disk, "stat", text, sizeof text);
    for (int i = 0; i < FIELDS; i++)
        fields[i] = strtoull(rest, &rest, 10);
    sysfs_read(disk, "device/iodone_cnt", text, sizeof text);
    return (struct sysfs_load){
        .commands = commands,
        .requests = fields[IN_FLIGHT],
        .spent_ms = fields[TIME_IN_QUEUE],
        .answers = strtoull(text, NULL, 16),
        .full = depth > 0 && commands >= depth,
        .refused = commands > 0 &&
                   sysfs_read_number(disk, "device/device_blocked") > 0};
}

static void
note_multipath(const char *holder, void *dev)
{
    if (sysfs_is_multipath(holder))
        *(dev_t *)dev = sysfs_dev(holder);
}

dev_t
sysfs_multipath_of(const char *disk)
{
    dev_t dev = 0;

    sysfs_each(disk, "holders", note_multipath, &dev);
    return dev;
}

struct volumes {
    const char *disk;
    void (*visit)(const char *volume, void *opaque);
    void *opaque;
};

static void
visit_holder(const char *holder, void *opaque)
{
    struct volumes *v = opaque;
    char text[160];

    sysfs_read(holder, "dm/uuid", text, sizeof text);
    if (strncmp(text, "part", 4) == 0) /* of kpartx */
        sysfs_each(holder, "holders", visit_holder, v);
    else if (strncmp(text, "LVM-", 4) == 0 &&
             sysfs_read(holder, "dm/name", text, sizeof text) == 0)
        v->visit(text, v->opaque);
}

static void
visit_partition(const char *entry, void *opaque)
{
    struct volumes *v = opaque;

    if (strncmp(entry, v->disk, strlen(v->disk)) == 0)
        sysfs_each(entry, "holders", visit_holder, v);
}

void
sysfs_each_volume(const char *name,
                  void (*visit)(const char *volume, void *opaque), void *opaque)
{
    struct volumes v = {name, visit, opaque};

    sysfs_each(name, "holders", visit_holder, &v);
    sysfs_each(name, ".", visit_partition, &v);
}

struct names {
    char (*to)[SYSFS_NAME_MAX];
    size_t max, n;
};

static void
store(const char *entry, void *opaque)
{
    struct names *names = opaque;

    if (names->n < names->max)
        strcpy(names->to[names->n], entry);
    names->n++;
}

size_t
sysfs_slaves(const char *name, char slaves[][SYSFS_NAME_MAX], size_t max)
{
    struct names names = {.to = slaves, .max = max};

    sysfs_each(name, "slaves", store, &names);
    return names.n;
}

/* A partition stands in its disk's folder. */
bool
sysfs_whole_disk(const char *name, char disk[SYSFS_NAME_MAX])
{
    char link[512], target[PATH_MAX], text[16], *end;
    const char *base;
    ssize_t n;

    snprintf(link, sizeof link, "%s/class/block/%s", sysfs_root, name);
    if (sysfs_read(name, "partition", text, sizeof text) < 0 ||
        (n = readlink(link, target, sizeof target - 1)) < 0)
        return false;
    target[n] = '\0';
    end = strrchr(target, '/');
    if (!end)
        return false;
    *end = '\0';
    base = strrchr(target, '/');
    if (!base || strlen(base + 1) >= SYSFS_NAME_MAX)
        return false;
    strcpy(disk, base + 1);
    return true;
}

static void
descend(const char *name, void *opaque)
{
    struct names *found = opaque;
    char disk[SYSFS_NAME_MAX], uuid[160];

    if (sysfs_slaves(name, NULL, 0) > 0) {
        sysfs_each(name, "slaves", descend, found);
        return;
    }
    if (sysfs_whole_disk(name, disk)) {
        descend(disk, found);
        return;
    }
    if (sysfs_read(name, "dm/uuid", uuid, sizeof uuid) == 0)
        return; /* a map that has lost its paths */
    for (size_t i = 0; i < found->n && i < found->max; i++)
        if (strcmp(found->to[i], name) == 0)
            return;
    store(name, found);
}

size_t
sysfs_disks(const char *name, char disks[][SYSFS_NAME_MAX], size_t max)
{
    struct names found = {.to = disks, .max = max};

    sysfs_each(name, "slaves", descend, &found);
    return found.n;
}

static void
clear_if_found(const char *name, void *opaque)
{
    const char **below = opaque;

    if (*below && sysfs_rests_on(name, *below))
        *below = NULL;
}

bool
sysfs_rests_on(const char *name, const char *below)
{
    char disk[SYSFS_NAME_MAX];

    if (strcmp(name, below) == 0)
        return true;
    if (sysfs_whole_disk(name, disk))
        return sysfs_rests_on(disk, below);
    sysfs_each(name, "slaves", clear_if_found, &below);
    return !below;
}

bool
sysfs_lun_of(const char *name, char *wwid, size_t len)
{
    char disks[32][SYSFS_NAME_MAX];
    size_t n = sysfs_disks(name, disks, 32);

    if (n == 0) {
        if (!sysfs_whole_disk(name, disks[0]))
            snprintf(disks[0], sizeof disks[0], "%s", name);
        n = 1;
    }
    for (size_t i = 0; i < n && i < 32; i++)
        if ((sysfs_read(disks[i], "device/wwid", wwid, len) == 0 ||
             sysfs_read(disks[i], "wwid", wwid, len) == 0) &&
            wwid[0])
            return true;
    return false;
}
