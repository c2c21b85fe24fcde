/* SPDX-License-Identifier: BSD-3-Clause */
/* A clock that the test moves on, where else it would have to sleep. */
#ifndef DETOUR_TESTS_MOVED_CLOCK_H
#define DETOUR_TESTS_MOVED_CLOCK_H

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "common/clock.h"

/* Who waits looks so often whether the clock was moved. */
#define LOOK_UP_MS 5

static atomic_uint moved_ms;

/* Who polls so many descriptors and hears nothing moves the clock himself, to
 * where his rest ends. */
static atomic_uint resting_fds;

/* Everybody has the time to do what is due meanwhile. */
static inline void
time_passes(unsigned ms)
{
    for (unsigned step_ms = 50; ms > 0; ms -= step_ms) {
        if (step_ms > ms)
            step_ms = ms;
        moved_ms += step_ms;
        usleep(LOOK_UP_MS * 1000 + 500);
    }
}

int __real_clock_gettime(clockid_t clock, struct timespec *ts);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ts);
int __real_poll(struct pollfd *fds, nfds_t n, int ms);
int __wrap_poll(struct pollfd *fds, nfds_t n, int ms);
int __real_pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock,
                                  clockid_t clock,
                                  const struct timespec *until);
int __wrap_pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock,
                                  clockid_t clock,
                                  const struct timespec *until);

int
__wrap_clock_gettime(clockid_t clock, struct timespec *ts)
{
    int r = __real_clock_gettime(clock, ts);

    ts->tv_sec += moved_ms / 1000;
    ts->tv_nsec += moved_ms % 1000 * 1000000L;
    if (ts->tv_nsec >= 1000000000) {
        ts->tv_nsec -= 1000000000;
        ts->tv_sec++;
    }
    return r;
}

int
__wrap_poll(struct pollfd *fds, nfds_t n, int ms)
{
    uint64_t until_ms = ms < 0 ? CLOCK_NEVER : clock_ms() + (uint64_t)ms;
    int r, left_ms;

    do {
        left_ms = clock_left_ms(until_ms, clock_ms());
        r = __real_poll(fds, n,
                        left_ms >= 0 && left_ms < LOOK_UP_MS ? left_ms
                                                             : LOOK_UP_MS);
        if (r == 0 && n == resting_fds && left_ms > LOOK_UP_MS)
            moved_ms += (unsigned)left_ms - LOOK_UP_MS;
    } while (r == 0 && left_ms != 0);
    return r;
}

/* Wakes for nothing each time: whoever waits for a condition reckons with it.
 */
int
__wrap_pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock,
                              clockid_t clock, const struct timespec *until)
{
    uint64_t until_ms =
        (uint64_t)until->tv_sec * 1000 + (uint64_t)until->tv_nsec / 1000000;
    uint64_t now_ms = clock_ms();
    struct timespec ts = clock_timespec(now_ms - moved_ms +
                                        (until_ms < now_ms ? 0 : LOOK_UP_MS));
    int r = __real_pthread_cond_clockwait(cond, lock, clock, &ts);

    return r == ETIMEDOUT && clock_ms() < until_ms ? 0 : r;
}

#endif
