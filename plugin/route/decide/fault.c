/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares the peers' evidence with the time of the route's fault. */
#include "plugin/route/decide/fault.h"

#include <sys/param.h>

void
fault_note(struct fault_state *f, enum fault_level kind, uint64_t wait_ms,
           uint64_t hung_ms, uint64_t now_ms)
{
    uint64_t since_ms = now_ms - MIN(wait_ms, now_ms);

    /* A silent path may be followed by an outage, which older evidence has missed. */
    if (kind == FAULT_LATE && f->kind == FAULT_LATE)
        f->fresh_ms = MAX(f->fresh_ms, since_ms + FAULT_SPREAD_MS);
    if (kind <= f->kind)
        return;
    if (f->kind == FAULT_NONE)
        f->began_ms = hung_ms ? MIN(hung_ms, since_ms) : since_ms;
    f->kind = kind;
    f->noticed_ms = now_ms;
    f->fresh_ms = (kind == FAULT_GONE ? now_ms : since_ms) + FAULT_SPREAD_MS;
}

bool
fault_is_shared(const struct fault_state *f, const struct fault_peer *p)
{
    return f->kind != FAULT_NONE && p->outage_ms && p->outage_ms >= f->began_ms;
}

void
fault_note_peer(const struct fault_state *f, struct fault_peer *p,
                uint64_t outage_ms, bool ready, uint64_t now_ms)
{
    if (f->kind == FAULT_NONE)
        return;
    if (outage_ms >= f->began_ms && outage_ms > p->outage_ms) {
        uint64_t from_ms = MAX(f->began_ms, p->ready_ms);
        uint64_t ms = 2 * (outage_ms - MIN(from_ms, outage_ms));

        ms = MAX(ms, FAULT_GRACE_LEAST_MS);
        ms = MIN(ms, FAULT_GRACE_MOST_MS);
        if (!fault_is_shared(f, p))
            p->grace_ms = 0;
        p->outage_ms = outage_ms;
        p->grace_ms = MAX(p->grace_ms, outage_ms + ms);
        p->long_grace_ms = MAX(p->long_grace_ms, outage_ms + 2 * ms);
    }
    /* If the array keeps dropping connections, the peer's next outage can fall
     * between two faults of the route. */
    if (outage_ms < p->long_grace_ms)
        p->long_grace_ms = MAX(p->long_grace_ms,
                               outage_ms + 2 * (uint64_t)FAULT_GRACE_LEAST_MS);
    if (ready && fault_is_shared(f, p))
        p->ready_ms = now_ms;
}

bool
fault_is_new(const struct fault_state *f, uint64_t now_ms)
{
    return f->kind != FAULT_NONE && now_ms < f->noticed_ms + FAULT_ASK_MS;
}

bool
fault_in_grace(const struct fault_state *f, const struct fault_peer *p,
               bool recovering, uint64_t now_ms)
{
    if (f->nvme && f->kind == FAULT_GONE && fault_is_shared(f, p) &&
        now_ms < p->outage_ms + FAULT_GRACE_MOST_MS)
        return true;
    if (recovering)
        return now_ms < p->long_grace_ms;
    return fault_is_shared(f, p) && now_ms < p->grace_ms;
}
