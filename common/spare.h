/* SPDX-License-Identifier: BSD-3-Clause */
/* Threads that wait a moment for the next call, because starting one costs more
 * than a short call.  A call never waits for another, so it may block forever. */
#ifndef DETOUR_COMMON_SPARE_H
#define DETOUR_COMMON_SPARE_H

/* spare_run - as thread_start without a thread to join.  The child of a fork must
 * not call it.
 *
 * errors:  0 or -errno
 * threads: any
 */
[[nodiscard]] int spare_run(void *(*work)(void *), void *arg);

#endif
