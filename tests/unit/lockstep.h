/* SPDX-License-Identifier: BSD-3-Clause */
/* A clock that stands still unless the test sleeps.  Then it goes millisecond
 * by millisecond, each when all other threads rest: how busy the machine is
 * changes nothing.  It skips the time in which they only wait for a deadline.
 *
 * For threads that wait only in wait_cond, or in fakes that call lockstep_rest;
 * those with real descriptors take moved_clock.h. */
#ifndef DETOUR_TESTS_LOCKSTEP_H
#define DETOUR_TESTS_LOCKSTEP_H

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/scoped.h"

static struct {
    pthread_mutex_t lock;
    pthread_cond_t ticked, rested;
    atomic_uint_least64_t now_ms;
    unsigned threads; /* 0: they are being joined, and move the clock */
    unsigned resting;
    uint64_t first_ms, sum_ms; /* of the resting threads' deadlines */
} lockstep = {.lock = PTHREAD_MUTEX_INITIALIZER,
              .ticked = PTHREAD_COND_INITIALIZER,
              .rested = PTHREAD_COND_INITIALIZER,
              .now_ms = 1000000};

/* lockstep_expect - so many threads are about to be started. */
static inline void
lockstep_expect(unsigned threads)
{
    SCOPED_LOCK(&lockstep.lock);
    lockstep.threads = threads;
    lockstep.resting = 0;
    pthread_cond_broadcast(&lockstep.ticked);
}

/* lockstep_rest - one of them has nothing more to do in this millisecond, and
 * nothing before until_ms unless another thread gives it work. */
static inline void
lockstep_rest(uint64_t until_ms)
{
    SCOPED_LOCK(&lockstep.lock);
    uint64_t now_ms = lockstep.now_ms;

    if (lockstep.resting++ == 0) {
        lockstep.first_ms = until_ms;
        lockstep.sum_ms = 0;
    }
    lockstep.first_ms = MIN(lockstep.first_ms, until_ms);
    lockstep.sum_ms += until_ms;
    pthread_cond_signal(&lockstep.rested);
    while (lockstep.threads > 0 && lockstep.now_ms == now_ms)
        pthread_cond_wait(&lockstep.ticked, &lockstep.lock);
    if (lockstep.threads == 0)
        lockstep.now_ms++;
}

/* time_passes - returns when all that was due meanwhile is done. */
static inline void
time_passes(unsigned ms)
{
    uint64_t sum_ms = 0;
    unsigned quiet = 0; /* ticks in which no deadline has changed */

    SCOPED_LOCK(&lockstep.lock);
    for (uint64_t end_ms = lockstep.now_ms + ms;;) {
        while (lockstep.resting < lockstep.threads)
            pthread_cond_wait(&lockstep.rested, &lockstep.lock);
        if (lockstep.now_ms >= end_ms)
            return;
        quiet = lockstep.sum_ms == sum_ms ? quiet + 1 : 0;
        sum_ms = lockstep.sum_ms;
        /* By then, work that one thread has given another has shown. */
        if (quiet > lockstep.threads && lockstep.first_ms > lockstep.now_ms) {
            lockstep.now_ms = MIN(lockstep.first_ms, end_ms);
            quiet = 0;
        } else {
            lockstep.now_ms++;
        }
        lockstep.resting = 0;
        pthread_cond_broadcast(&lockstep.ticked);
    }
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *ts);
int __wrap_usleep(useconds_t us);
int __wrap_pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock,
                                  clockid_t clock,
                                  const struct timespec *until);
int __real_pthread_join(pthread_t thread, void **result);
int __wrap_pthread_join(pthread_t thread, void **result);

int
__wrap_clock_gettime(clockid_t clock, struct timespec *ts)
{
    (void)clock;
    *ts = clock_timespec(lockstep.now_ms);
    return 0;
}

/* eventually()'s */
int
__wrap_usleep(useconds_t us)
{
    time_passes(us / 1000);
    return 0;
}

/* Wakes for nothing each time, as it may. */
int
__wrap_pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock,
                              clockid_t clock, const struct timespec *until)
{
    int64_t until_ms = until->tv_sec * 1000 + until->tv_nsec / 1000000;

    (void)cond;
    (void)clock;
    pthread_mutex_unlock(lock);
    lockstep_rest((uint64_t)until_ms);
    pthread_mutex_lock(lock);
    return (int64_t)lockstep.now_ms >= until_ms ? ETIMEDOUT : 0;
}

int
__wrap_pthread_join(pthread_t thread, void **result)
{
    lockstep_expect(0);
    return __real_pthread_join(thread, result);
}

#endif
