/* SPDX-License-Identifier: BSD-3-Clause */
/* Files in rundir and statedir, which root shares with the unprivileged user.
 *
 * That user can put anything under any name there, so root follows no link.
 * Root's processes, also of older releases, leave files that the user cannot
 * open, so the helper gives them to the user when they are needed. */
#ifndef DETOUR_SHARED_H
#define DETOUR_SHARED_H

#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>

#define SHARED_UNIT_GROUP ((gid_t)-1) /* the one that the process started in */

/* shared_open - open(2) with O_CLOEXEC that follows no link and waits for no
 * FIFO.  shared_fopen - the same for a stream to read.
 *
 * errors:  -1 or NULL, and errno
 */
int shared_open(const char *path, int flags, mode_t mode);
FILE *shared_fopen(const char *path);

/* shared_is_trusted - is it a regular file of root or of this process's user?
 * shared_open_trusted - open such a file for reading.
 *
 * errors:  -1 and errno; EPERM: it is another file
 */
bool shared_is_trusted(const struct stat *st);
int shared_open_trusted(const char *path);

/* shared_reclaimed - if errno is EACCES, have the helper call shared_reclaim.
 *
 * returns: whether to try again; errno is unchanged
 */
bool shared_reclaimed(void);

/* shared_reclaim - as root: give user the directory and root's regular files in
 * it, except those that root relies on.
 * shared_reclaim_socket - the same for one socket; path may be NULL. */
void shared_reclaim(const char *directory, uid_t user);
void shared_reclaim_socket(const char *path, uid_t user);

/* shared_socket_allow - let group connect to this process's socket at path.
 *
 * errors:  -errno
 */
int shared_socket_allow(const char *path, gid_t group);

#endif
