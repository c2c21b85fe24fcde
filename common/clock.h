/* SPDX-License-Identifier: BSD-3-Clause */
/* The one clock every timer of detour runs on.
 *
 * It is CLOCK_MONOTONIC without the time in which this process was stopped or
 * got no CPU.  Such time says nothing about a client, a path or a peer, so no
 * deadline may expire because of it.  A wait in the kernel can therefore time
 * out early: read the clock again before acting on a timeout. */
#ifndef DETOUR_CLOCK_H
#define DETOUR_CLOCK_H

#include <stdint.h>
#include <time.h>

/* A deadline that never comes. */
#define CLOCK_NEVER UINT64_MAX

/* The clock is kept going this often, and stops this long after the last time.
 * So a pause of any length counts as at most CLOCK_PAUSE_MS. */
#define CLOCK_BEAT_MS  100
#define CLOCK_PAUSE_MS 200

/* clock_skip_pauses - from now on, the clock stops while this process does not
 * run.  Call it once, after any fork.
 *
 * errors:  -errno if its thread cannot be started; the clock then never stops
 */
int clock_skip_pauses(void);

/* clock_beat - the same without a thread of its own.  One thread must call this
 * every CLOCK_BEAT_MS, until it calls clock_skip_pauses. */
void clock_beat(void);

/* clock_ms, clock_us - now.  Never 0, and never less than before.
 *
 * units:   milliseconds, microseconds since an arbitrary start
 * threads: any
 */
uint64_t clock_us(void);

static inline uint64_t
clock_ms(void)
{
    return clock_us() / 1000 + 1;
}

/* clock_real_ms - CLOCK_MONOTONIC itself, for times that are compared with
 * those of other processes. */
uint64_t clock_real_ms(void);

/* clock_paused_ms - the length of the last pause, unless it began before since_ms. */
uint64_t clock_paused_ms(uint64_t since_ms);

/* clock_deadline - deadline_ms on CLOCK_MONOTONIC, if no pause comes first. */
struct timespec clock_deadline(uint64_t deadline_ms);

/* clock_timespec - a duration in milliseconds. */
static inline struct timespec
clock_timespec(uint64_t ms)
{
    return (struct timespec){.tv_sec = (time_t)(ms / 1000),
                             .tv_nsec = (long)(ms % 1000) * 1000000};
}

/* clock_left_ms - how long until deadline_ms, for poll() and its kin.
 *
 * returns: 0 when it has passed, -1 (wait for ever) for CLOCK_NEVER
 */
static inline int
clock_left_ms(uint64_t deadline_ms, uint64_t now_ms)
{
    if (deadline_ms == CLOCK_NEVER)
        return -1;
    if (deadline_ms <= now_ms)
        return 0;
    return deadline_ms - now_ms > 3600000 ? 3600000
                                          : (int)(deadline_ms - now_ms);
}

/* clock_patience_ms - time for the next try of what may take longer than hoped:
 * first_ms, doubled for each of the last tries that had too little (late of
 * them, in a row) as long as that is no more than most_ms. */
static inline unsigned
clock_patience_ms(unsigned first_ms, unsigned late, unsigned most_ms)
{
    while (late-- > 0 && first_ms <= most_ms / 2)
        first_ms *= 2;
    return first_ms;
}

#endif
