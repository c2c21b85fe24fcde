/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts stalls and their time. */
#include "plugin/incident/stalls.h"

#include <sys/param.h>

#include "common/stall.h"

/* An answered request is taken to have ended now, which is up to a call late. */
void
stalls_note(struct stalls *s, uint64_t answered_ms, uint64_t waiting_ms,
            uint64_t now_ms)
{
    uint64_t wait_ms = MIN(MAX(answered_ms, waiting_ms), now_ms);
    uint64_t began_ms = now_ms - wait_ms;

    if (wait_ms < STALL_WARN_MS)
        return;
    if (s->count == 0 || began_ms > s->counted_ms) {
        s->count++;
        s->is_long = false;
        s->counted_ms = began_ms;
    }
    if (wait_ms >= STALL_FAIL_MS && !s->is_long) {
        s->long_count++;
        s->is_long = true;
    }
    recent_add(&s->time_ms, now_ms - s->counted_ms, now_ms);
    s->counted_ms = now_ms;
}
