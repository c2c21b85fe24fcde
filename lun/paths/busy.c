/* SPDX-License-Identifier: BSD-3-Clause */
/* Weighs the paths' signs of life against the recent load. */
#include "lun/paths/busy.h"

#include <sys/param.h>

#define MEMORY_MS 60000 /* of a slow request */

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

unsigned
busy_step(struct busy *b, const struct busy_sample *s, uint64_t now_ms)
{
    uint64_t bound_ms;

    measure_slowest(b, s, now_ms);
    measure_rate(b, s, now_ms);
    if (!shows_life(b, s, now_ms))
        return 0;
    bound_ms = MAX(BUSY_LEAST_MS, 2 * b->slowest_ms);
    if (is_within(s->life.crowded_ms, bound_ms, now_ms) &&
        is_within(s->life.worked_ms, bound_ms, now_ms))
        return BUSY_MOST_MS;
    return (unsigned)MIN(bound_ms, BUSY_MOST_MS);
}
