/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts the moves from one late route to the next. */
#include "plugin/route/decide/chase.h"

/* Only signs of life keep a late route from being noticed for so long. */
#define SEEMED_BUSY_MS 4000
/* Just under Linux's usual timeout. */
static constexpr unsigned UNAIDED_MS = 28000;

static bool
has_moved_request(const struct chase *c, uint64_t waited_ms, uint64_t now_ms)
{
    return now_ms < c->arrived_ms + waited_ms;
}

static bool
has_just_fled(const struct chase *c, uint64_t now_ms)
{
    return c->fled && now_ms < c->arrived_ms + CHASE_FORGET_MS;
}

void
chase_arrived(struct chase *c, const struct fault_state *fault,
              uint64_t waited_ms, uint64_t now_ms)
{
    if (!has_just_fled(c, now_ms) && !has_moved_request(c, waited_ms, now_ms))
        c->moves = 0;
    if (fault->kind == FAULT_LATE) {
        c->moves++;
        c->fled = true;
        c->seemed_busy = fault->noticed_ms >= fault->began_ms + SEEMED_BUSY_MS;
    } else {
        /* Another plugin's fence breaks the connection to a peer. */
        c->fled = fault->kind == FAULT_GONE && has_just_fled(c, now_ms);
    }
    if (fault->kind != FAULT_GONE)
        c->seemed_lossy = fault->loses;
    c->arrived_ms = now_ms;
}

/* A lost request cannot complete before Linux has repeated it. */
void
chase_recovered(struct chase *c, const struct fault_state *fault,
                uint64_t oldest_ms, uint64_t now_ms)
{
    uint64_t took_ms = now_ms - fault->began_ms;
    bool has_completed = oldest_ms + SEEMED_BUSY_MS <= took_ms;

    if (fault->loses && has_completed && took_ms < UNAIDED_MS)
        c->slow_ms = now_ms;
}

bool
chase_expects_slow(const struct chase *c, uint64_t now_ms)
{
    return c->slow_ms && now_ms < c->slow_ms + CHASE_SLOW_MS;
}

uint64_t
chase_patience_ms(const struct chase *c, const struct fault_state *fault,
                  uint64_t waited_ms, uint64_t now_ms)
{
    bool same_request = c->moves > 0 && has_moved_request(c, waited_ms, now_ms);
    bool in_a_row =
        (c->moves > 1 || c->seemed_busy) && has_just_fled(c, now_ms);
    uint64_t ms = CHASE_FIRST_MS;

    if (!same_request && !in_a_row)
        return 0;
    if (same_request && c->seemed_lossy && fault->loses)
        return CHASE_LINUX_MS;
    for (unsigned i = 1; i < c->moves && ms < CHASE_MOST_MS; i++)
        ms *= 2;
    return ms;
}
