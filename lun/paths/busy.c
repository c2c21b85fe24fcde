/* SPDX-License-Identifier: BSD-3-Clause */
/* Weighs the paths' signs of life against the recent load. */
#include "lun/paths/busy.h"

#include <sys/param.h>

#define MEMORY_MS 60000 /* of a slow request */

/* A stall of this length nearly uses up the least grace.  It is remembered for as
 * long as failovers may take to bring the same load back to this host.  One such
 * stall may have been a fault, so only a second one raises the grace. */
#define LONG_STALL_MS   4000
#define STALL_MEMORY_MS 300000

/* So many requests a second fill a disk's queue before it is first read. */
#define BRISK_RATE     100
#define RATE_WINDOW_MS UINT64_C(500)

static bool
is_within(uint64_t then_ms, uint64_t window_ms, uint64_t now_ms)
{
    return then_ms != 0 && now_ms < then_ms + window_ms;
}

static void
measure_slowest(struct busy *b, const struct busy_sample *s, uint64_t now_ms)
{
    bool has_ended = b->oldest_ms && s->oldest_ms != b->oldest_ms;

    if (!is_within(b->slowest_at_ms, MEMORY_MS, now_ms))
        b->slowest_ms = 0;
    if (has_ended && s->answered_ms >= b->oldest_ms + b->slowest_ms) {
        b->slowest_ms = s->answered_ms - b->oldest_ms;
        b->slowest_at_ms = now_ms;
    }
    b->oldest_ms = s->oldest_ms;
}

static void
measure_rate(struct busy *b, const struct busy_sample *s, uint64_t now_ms)
{
    uint64_t window_ms = now_ms - b->counted_ms;

    if (window_ms < RATE_WINDOW_MS)
        return;
    if (1000 * (s->prompt - b->prompt) >= BRISK_RATE * window_ms)
        b->brisk_ms = now_ms;
    b->prompt = s->prompt;
    b->counted_ms = now_ms;
}

static bool
shows_life(const struct busy *b, const struct busy_sample *s, uint64_t now_ms)
{
    bool was_brisk = s->oldest_ms &&
                     is_within(b->brisk_ms, 2 * RATE_WINDOW_MS, s->oldest_ms);
    bool was_slow = b->slowest_ms >= 2 * (uint64_t)b->timeout_ms;
    uint64_t sign_ms =
        was_brisk && !was_slow ? s->life.heard_ms : s->life.held_ms;

    /* The time of a sign is known only to the survey's pause. */
    return is_within(sign_ms, b->timeout_ms + b->timeout_ms / 3, now_ms);
}

/* The slow commands may be another process's, or a fence may have aborted them.
 * A stall counts once it is over, or it would prolong its own grace. */
static void
measure_stall(struct busy *b, const struct busy_sample *s, uint64_t now_ms)
{
    bool is_full = shows_life(b, s, now_ms) &&
                   is_within(s->life.crowded_ms, b->timeout_ms, now_ms);

    if (b->stall_began_ms && (!is_full || s->life.worked_ms != b->worked_ms)) {
        if (now_ms >= b->stall_began_ms + LONG_STALL_MS) {
            b->stalls_recur =
                is_within(b->long_stall_ms, STALL_MEMORY_MS, now_ms);
            b->long_stall_ms = now_ms;
        }
        b->stall_began_ms = 0;
    }
    if (is_full && !b->stall_began_ms)
        b->stall_began_ms = now_ms;
    b->worked_ms = s->life.worked_ms;
}

unsigned
busy_step(struct busy *b, const struct busy_sample *s, uint64_t now_ms)
{
    uint64_t bound_ms;

    measure_slowest(b, s, now_ms);
    measure_rate(b, s, now_ms);
    measure_stall(b, s, now_ms);
    if (!shows_life(b, s, now_ms))
        return 0;
    bound_ms = MIN(MAX(BUSY_LEAST_MS, 2 * b->slowest_ms), BUSY_MOST_MS);
    if (b->stalls_recur && is_within(b->long_stall_ms, STALL_MEMORY_MS, now_ms))
        bound_ms = BUSY_MOST_MS;
    if (is_within(s->life.crowded_ms, bound_ms, now_ms) &&
        is_within(s->life.worked_ms, bound_ms, now_ms))
        return BUSY_MOST_MS;
    return (unsigned)bound_ms;
}
