/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds the devices that should be busy, and maps one block of each. */
#include "device/claims.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <linux/dm-ioctl.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/clock.h"
#include "common/file/device_record.h"
#include "common/log.h"
#include "common/scoped.h"
#include "device/partitions.h"

#define SECTORS  8     /* the largest logical block */
#define RETRY_MS 15000 /* a failed attempt causes uevents, which call us */

/* The cookie of libdevmapper.h: PRIMARY_SOURCE, and DISABLE_*_RULES for
 * SUBSYSTEM, DISK and OTHER.  udev then does not read the mapping. */
#define UDEV_COOKIE (0x4eU << 16)

/* All arrays are indexed by partition number; 0 is the whole disk. */
static struct claim {
    dev_t dev; /* 0: none */
    int fd;    /* of the mapping */
    uint64_t retry_ms;
} claims[PARTITIONS_MAX];

/* ---- what is in use ------------------------------------------------------ */

static bool incomplete; /* a look-up of this update has failed */

static int
note_failure(const char *path, int error)
{
    (void)path;
    incomplete |= error != ENOENT && error != ENOTDIR;
    return 0;
}

static dev_t
dev_of(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISBLK(st.st_mode) ? st.st_rdev : 0;
}

/* The caller frees the result with globfree. */
static glob_t
find_in_sysfs(dev_t dev, const char *pattern)
{
    char path[128];
    glob_t found = {0};

    snprintf(path, sizeof path, "/sys/dev/block/%u:%u/%s", major(dev),
             minor(dev), pattern);
    if (glob(path, GLOB_BRACE, note_failure, &found) == GLOB_NOSPACE)
        incomplete = true;
    return found;
}

/* The number that follows prefix in a file of directory, or 0. */
static unsigned long
read_number(const char *directory, const char *file, const char *prefix)
{
    char path[PATH_MAX], line[32];
    SCOPED_FILE *f = NULL;

    snprintf(path, sizeof path, "%s/%s", directory, file);
    f = fopen(path, "re");
    if (!f)
        note_failure(path, errno);
    if (!f || !fgets(line, sizeof line, f) ||
        strncmp(line, prefix, strlen(prefix)) != 0)
        return 0;
    return strtoul(line + strlen(prefix), NULL, 10);
}

/* The kernel's partitions, and those of kpartx. */
static void
list_parts(dev_t disk, dev_t parts[PARTITIONS_MAX])
{
    glob_t found = find_in_sysfs(disk, "{*[0-9],holders/*}");

    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *entry = found.gl_pathv[i];
        unsigned long n = read_number(entry, "partition", "");
        char node[PATH_MAX];

        if (n == 0)
            n = read_number(entry, "dm/uuid", "part");
        snprintf(node, sizeof node, "/dev%s", strrchr(entry, '/'));
        if (n > 0 && n < PARTITIONS_MAX)
            parts[n] = dev_of(node);
    }
    parts[0] = disk;
    globfree(&found);
}

/* A trial open with O_EXCL could make a simultaneous mount or lvchange fail. */
static void
find_used(const dev_t parts[PARTITIONS_MAX], bool used[PARTITIONS_MAX])
{
    SCOPED_FILE *mounts = fopen(CLAIMS_MOUNTS, "re");
    const struct mntent *m;

    incomplete |= !mounts;
    for (size_t n = 0; n < PARTITIONS_MAX; n++) {
        glob_t holders;

        if (!parts[n])
            continue;
        holders = find_in_sysfs(parts[n], "holders/*");
        used[n] = holders.gl_pathc > 0;
        globfree(&holders);
    }
    while (mounts && (m = getmntent(mounts))) {
        const char *source = m->mnt_fsname;
        dev_t dev = strncmp(source, "/dev/", 5) == 0 ? dev_of(source) : 0;

        for (size_t n = 0; dev && n < PARTITIONS_MAX; n++)
            used[n] |= parts[n] == dev;
    }
}

/* ---- device mapper ------------------------------------------------------- */

struct message {
    struct dm_ioctl io;
    struct dm_target_spec target;
    char parameters[32];
};

/* The mapping is addressed by UUID, so one of the same name is left alone. */
static int
ask_dm(unsigned long request, const char *name, struct message *m)
{
    SCOPED_FD fd = open("/dev/mapper/control", O_RDWR | O_CLOEXEC);

    m->io.version[0] = DM_VERSION_MAJOR;
    m->io.data_size = sizeof *m;
    m->io.data_start = sizeof m->io;
    m->io.event_nr = UDEV_COOKIE;
    snprintf(m->io.uuid, sizeof m->io.uuid, DEVICE_CLAIM_UUID "%s", name);
    if (request == DM_DEV_CREATE)
        snprintf(m->io.name, sizeof m->io.name, "%s", name);
    return fd < 0 || ioctl(fd, request, m) < 0 ? -errno : 0;
}

/* It skips the first block, whose labels would look like a copy of the LUN.
 * returns: a descriptor that keeps the mapping, or -errno */
static int
map(const char *name, dev_t dev)
{
    struct message created = {0};
    struct message table = {
        .io = {.flags = DM_READONLY_FLAG, .target_count = 1},
        .target = {.length = SECTORS, .target_type = "linear"}};
    char node[32];
    int e;

    ask_dm(DM_DEV_REMOVE, name, &(struct message){0}); /* a predecessor's */
    snprintf(table.parameters, sizeof table.parameters, "%u:%u %d", major(dev),
             minor(dev), SECTORS);
    e = ask_dm(DM_DEV_CREATE, name, &created);
    if (e == 0)
        e = ask_dm(DM_TABLE_LOAD, name, &table);
    if (e == 0)
        e = ask_dm(DM_DEV_SUSPEND, name, &(struct message){0}); /* resumes */
    snprintf(node, sizeof node, "/dev/dm-%u", minor(created.io.dev));
    if (e == 0 && (e = open(node, O_RDONLY | O_CLOEXEC)) < 0)
        e = -errno;
    ask_dm(DM_DEV_REMOVE, name,
           &(struct message){.io.flags = DM_DEFERRED_REMOVE});
    return e;
}

static void
claim(const char *lun, unsigned n, dev_t dev)
{
    struct claim *c = &claims[n];
    char name[96];

    snprintf(name, sizeof name, "detour_%s_busy%.0u", lun, n);
    c->fd = map(name, dev);
    if (c->fd < 0 && c->fd != -EBUSY && !c->retry_ms)
        log_warning("%s: cannot mark the LUN's own device as busy: %s. Tools "
                    "such as wipefs will not refuse it.",
                    lun, strerror(-c->fd));
    c->dev = c->fd < 0 ? 0 : dev;
    c->retry_ms = c->fd < 0 ? clock_ms() + RETRY_MS : 0;
}

void
claims_update(const char *lun, const char *path, const char *disk)
{
    dev_t ours[PARTITIONS_MAX] = {0}, own[PARTITIONS_MAX] = {0};
    bool used[PARTITIONS_MAX] = {0};
    char node[64];

    snprintf(node, sizeof node, "/dev/%s", disk);
    incomplete = false;
    list_parts(dev_of(node), ours);
    list_parts(dev_of(path), own);
    find_used(ours, used);
    /* A partition that was made on detour's device may have no counterpart. */
    for (size_t n = 1; n < PARTITIONS_MAX; n++)
        used[0] |= used[n] && !own[n];
    for (unsigned n = 0; n < PARTITIONS_MAX; n++) {
        struct claim *c = &claims[n];
        dev_t wanted = used[n] ? own[n] : 0;

        if (c->dev && c->dev != wanted && !incomplete) {
            close(c->fd);
            c->dev = 0;
        }
        if (wanted && !c->dev && clock_ms() >= c->retry_ms)
            claim(lun, n, wanted);
    }
}
