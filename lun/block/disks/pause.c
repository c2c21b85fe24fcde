/* SPDX-License-Identifier: BSD-3-Clause */
/* Announces and finds the pauses that this host causes itself. */
#include "lun/block/disks/pause.h"

#include <fcntl.h>
#include <stdlib.h>

#include "lun/disk/sysfs.h"

static void
take_address(const char *address, void *opaque)
{
    struct flock *range = opaque;

    range->l_start = strtol(address, NULL, 10); /* of "3:0:0:1" */
    range->l_len = 1;
}

/* returns: false if it is not a SCSI disk */
static bool
find_range(const char *disk, struct flock *range)
{
    sysfs_each(disk, "device/scsi_device", take_address, range);
    return range->l_len > 0;
}

static bool
is_locked(const struct hostlock *file, struct flock range)
{
    range.l_type = F_WRLCK;
    return file->fds[0] >= 0 && fcntl(file->fds[0], F_OFD_GETLK, &range) == 0 &&
           range.l_type != F_UNLCK;
}

struct hostlock
pause_open(const char *rundir)
{
    struct hostlock file = {{-1, -1}};

    if (rundir) /* no LUN has an empty name */
        (void)hostlock_open(&file, rundir, NULL, "", "@pause");
    return file;
}

struct hostlock
pause_begin(const char *rundir, const char *disk)
{
    struct hostlock file = pause_open(rundir);
    struct flock range = {.l_type = F_RDLCK};

    if (file.fds[0] >= 0 && find_range(disk, &range))
        (void)fcntl(file.fds[0], F_OFD_SETLK, &range);
    return file;
}

bool
pause_stops_any(const struct hostlock *file)
{
    return is_locked(file, (struct flock){0});
}

bool
pause_stops(const struct hostlock *file, const char *disk)
{
    struct flock range = {0};

    return pause_stops_any(file) && find_range(disk, &range) &&
           is_locked(file, range);
}
