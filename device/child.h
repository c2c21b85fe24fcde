/* SPDX-License-Identifier: BSD-3-Clause */
/* Calls that may wait for ever are made by a child, which is left behind then. */
#ifndef DETOUR_DEVICE_CHILD_H
#define DETOUR_DEVICE_CHILD_H

/* child_try - run act in a child, and wait for up to ms.
 *
 * returns: what act does, 0 or -errno
 * errors:  -ETIMEDOUT it is still running; -EINTR it was killed */
int child_try(unsigned ms, int (*act)(const void *opaque), const void *opaque);

/* child_reap - collect the children that have exited after their time limit.
 *
 * returns: false: one is still running
 * threads: that of child_try */
bool child_reap(void);

#endif
