/* SPDX-License-Identifier: BSD-3-Clause */
/* Space that is set aside for the day when the state directory's disk is full.
 *
 * btrfs and ZFS need free space even to overwrite a file, but delete files when
 * full.  So STATEDIR/@ballast holds files that a failed write may delete.  State
 * is not kept in memory instead, because it must survive a power loss. */
#ifndef DETOUR_BALLAST_H
#define DETOUR_BALLAST_H

#include <stdbool.h>

/* ballast_keep - if statedir's file system needs ballast, start a thread that
 * makes and restores it while there is room.  Once per host.
 *
 * errors:  -errno */
int ballast_keep(const char *statedir);

/* ballast_is_low - has that thread found the file system nearly full? */
bool ballast_is_low(void);

/* ballast_make_room - a write to fd, a file of the state directory, has ended
 * with 0 or -errno.  Deletes some ballast if it lacked space.
 *
 * returns: true: try the write once more
 * threads: any, of any process */
bool ballast_make_room(int fd, int error);

#endif
