/* SPDX-License-Identifier: BSD-3-Clause */
/* Threads: how they begin, and conditions that wait on the clock of clock.h. */
#ifndef DETOUR_THREAD_H
#define DETOUR_THREAD_H

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "common/clock.h"

/* thread_start - run main(arg) in a thread of its own, without the program's
 * signals, which are for its other threads.  The thread is named after the
 * caller's source file.
 *
 * thread: to be joined; NULL: nobody waits for its end
 *
 * errors:  0 or -errno
 */
#define thread_start(thread, main, arg)                                        \
    thread_start_in(__FILE__, thread, main, arg)

int thread_start_in(const char *file, pthread_t *thread, void *(*main)(void *),
                    void *arg);

/* wait_cond - pthread_cond_wait up to a deadline (CLOCK_NEVER: for ever).
 *
 * returns: false when the deadline has come; else true, perhaps for nothing
 */
static inline bool
wait_cond(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t deadline_ms)
{
    struct timespec ts;

    if (deadline_ms == CLOCK_NEVER)
        return pthread_cond_wait(cond, lock) == 0;
    ts = clock_deadline(deadline_ms);
    return pthread_cond_clockwait(cond, lock, CLOCK_MONOTONIC, &ts) !=
               ETIMEDOUT ||
           clock_ms() < deadline_ms;
}

#endif
