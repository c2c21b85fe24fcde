/* SPDX-License-Identifier: BSD-3-Clause */
/* Sets, reads and removes the mark "write through".
 *
 * A change of any queue setting holds a lock while it waits for the device's
 * requests, and so for a plugin.  Reading the mark takes that lock too.  Once the
 * device may have users, only a child does either.
 *
 * source:  Linux block/blk-sysfs.c */
#include "device/through.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "device/child.h"
#include "device/users.h"

#define SETTING "queue/write_cache"

constexpr unsigned CHILD_MS = 2000;
constexpr uint64_t AGAIN_MS = 20000; /* users_has reads all of /proc */

struct disk {
    const struct driver *driver;
    int number;
};

int
through_set(const struct driver *d, int n, bool marked)
{
    return driver_write(d, n, SETTING, marked ? "write through" : "write back");
}

/* In the child. */
static int
check_unmarked(const void *opaque)
{
    const struct disk *disk = opaque;
    char mode[32] = "";

    closefrom(STDERR_FILENO + 1);
    driver_read(disk->driver, disk->number, SETTING, mode, sizeof mode);
    return strcmp(mode, "write back") == 0 ? 0 : -EINVAL;
}

bool
through_is_set(const struct driver *d, int n)
{
    return child_try(CHILD_MS, check_unmarked, &(struct disk){d, n}) < 0;
}

/* In the child. */
static int
check_unused(const void *opaque)
{
    const struct disk *disk = opaque;
    char name[32];

    closefrom(STDERR_FILENO + 1);
    snprintf(name, sizeof name, "%s%d", disk->driver->disk, disk->number);
    return users_has(name) ? -EBUSY : 0;
}

/* In the child.  Meanwhile no volume can be activated, which could copy the mark. */
static int
remove_exclusively(const void *opaque)
{
    const struct disk *disk = opaque;
    char path[32];

    if (check_unused(disk) < 0)
        return -EBUSY;
    snprintf(path, sizeof path, "/dev/%s%d", disk->driver->disk, disk->number);
    if (open(path, O_RDONLY | O_EXCL | O_CLOEXEC | O_NONBLOCK) < 0)
        return -errno;
    return through_set(disk->driver, disk->number, false);
}

/* Without the mark, no later plugin would flush the older writes.  A program that has
 * opened the device meanwhile may have a write in flight, from which Linux has removed
 * FUA. */
static bool
try_to_remove(const struct disk *disk, const struct served_by *by)
{
    return child_try(CHILD_MS, check_unused, disk) == 0 &&
           served_flush(by) == 0 &&
           child_try(CHILD_MS, remove_exclusively, disk) == 0 &&
           child_try(CHILD_MS, check_unused, disk) == 0;
}

void
through_follow(const struct driver *d, int n, const char *rundir,
               const struct served *s)
{
    static uint64_t due_ms;
    static pid_t informed; /* the last plugin that has heard of the removal */
    char request[PATH_MAX];
    struct served told;
    struct stat st;

    /* users_has hangs on a file of a dead NFS server, and so would each new child. */
    if (!child_reap())
        return;
    snprintf(request, sizeof request, THROUGH_REQUEST_FILE, rundir, s->pid);
    if (informed == s->pid || clock_ms() < due_ms || lstat(request, &st) < 0)
        return;
    due_ms = clock_ms() + AGAIN_MS;
    if (!try_to_remove(&(struct disk){d, n}, &s->by))
        return;
    log_info(
        "/dev/%s%d sends flushes now, because its LUN has got a write cache",
        d->disk, n);
    if (served_open(&s->by, THROUGH_REMOVED_EXPORT, false, &told) == 0)
        informed = s->pid;
    served_close(&told);
}
