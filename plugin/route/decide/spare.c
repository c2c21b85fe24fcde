/* SPDX-License-Identifier: BSD-3-Clause */
/* Damps the fencing of peers: no I/O, no clock, no thread. */
#include "plugin/route/decide/spare.h"

#include "common/clock.h"
#include "common/timers.h"

void
spare_lost(struct spare *s, bool silent, uint64_t now_ms)
{
    bool remembered = now_ms - s->strike_ms < SPARE_FORGET_MS;

    *s = (struct spare){
        .lost_ms = now_ms,
        .silent = silent,
        .strikes = remembered ? s->strikes : 0,
        .strike_ms = s->strike_ms,
    };
}

void
spare_refused(struct spare *s)
{
    s->recovering = true;
}

void
spare_look(struct spare *s, bool others_ready, uint64_t now_ms)
{
    if (!others_ready) {
        s->isolated = true;
        s->ready_ms = 0;
    } else if (!s->ready_ms) {
        s->ready_ms = now_ms;
    }
}

static uint64_t
backoff_ms(const struct spare *s)
{
    if (s->strikes < SPARE_FREE)
        return 0;
    return clock_patience_ms(1000, s->strikes - SPARE_FREE, SPARE_MOST_MS);
}

bool
spare_is_asking(const struct spare *s, uint64_t now_ms)
{
    return s->lost_ms && s->silent && !s->isolated &&
           now_ms < s->lost_ms + SPARE_ASK_MS;
}

bool
spare_holds(const struct spare *s, const struct spare_move *move,
            uint64_t now_ms)
{
    uint64_t waited_ms = now_ms - s->lost_ms;

    if (!s->lost_ms)
        return false;
    if (!s->silent)
        return (move->recovering || s->recovering) &&
               waited_ms <
                   SPARE_RECOVERY_MS + TIMERS_FENCE_COMMANDS * move->lag_ms;
    if (move->damped && waited_ms < backoff_ms(s))
        return true;
    if (move->home)
        return spare_is_asking(s, now_ms);
    return move->heard_ms < s->lost_ms ||
           (s->isolated && now_ms < s->ready_ms + SPARE_ISOLATED_MS);
}

void
spare_arrived(struct spare *s, bool fenced, uint64_t now_ms)
{
    if ((fenced || s->isolated) && s->lost_ms && s->silent) {
        s->strikes++;
        s->strike_ms = now_ms;
    }
    s->lost_ms = 0;
}
