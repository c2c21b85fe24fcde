/* SPDX-License-Identifier: BSD-3-Clause */
/* The locks of a host's processes for one LUN: one that all share, for its
 * registration, and one of each.  A write can outlast them:
 * lun/block/base/locks.h. */
#ifndef DETOUR_COMMON_FILE_HOSTLOCK_H
#define DETOUR_COMMON_FILE_HOSTLOCK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Two files, both locked or none: rundir may be emptied, and a process that starts
 * afterwards would not meet the holders of the old file there.  A descriptor of -1
 * is left out. */
struct hostlock {
    int fds[2]; /* in rundir, in statedir */
};

/* hostlock_open - RUNDIR/LUN.lock and STATEDIR/LUN@.held, or when process is
 * not NULL LUN@PROCESS.lock and .held there; made when missing, not locked yet.
 *
 * statedir may be NULL.
 *
 * errors:  -errno; -EINVAL: process holds a '/'
 */
int hostlock_open(struct hostlock *l, const char *rundir, const char *statedir,
                  const char *lun, const char *process);
void hostlock_close(struct hostlock *l);

/* hostlock_shared, hostlock_exclusive - take the lock, or change its kind.
 *
 * A change is not atomic: flock(2) lets go of the old kind first, another
 * process may come between, and after an error nothing is held.
 *
 * errors:  -ETIMEDOUT deadline_ms came first (0: it is taken now or not)
 */
int hostlock_shared(const struct hostlock *l, uint64_t deadline_ms);
int hostlock_exclusive(const struct hostlock *l, uint64_t deadline_ms);

/* hostlock_drop - let go, also while io_uring rings still hold copies of the
 * descriptors. */
void hostlock_drop(const struct hostlock *l);

/* hostlock_held - for each of n LUNs: does anybody hold RUNDIR/LUN.lock?
 *
 * Before Linux 7.4, also one that has died with I/O in the kernel; these are not
 * seen from within a PID namespace: locks_show() in fs/locks.c.  Who asks needs
 * no right to open the files.
 *
 * errors:  -errno: held is incomplete
 */
int hostlock_held(const char *rundir, const char *const *luns, size_t n,
                  bool *held);

#endif
