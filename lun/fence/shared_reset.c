/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether a host sends its own LUN RESET. */
#include "lun/fence/shared_reset.h"

#include "lun/fence/aborts.h"

/* Hosts notice a lost port within about this time of each other. */
constexpr unsigned CALM_MS = 1000;
/* A long queue of reservation commands keeps the keys changing. */
constexpr unsigned GATHER_MOST_MS = 15000;

/* While the keys change, more hosts may be about to need the reset. */
static bool
has_gathered(const struct shared_reset *s, uint64_t now_ms)
{
    return now_ms >= s->changed_ms + CALM_MS ||
           now_ms >= s->gone_ms + GATHER_MOST_MS;
}

bool
shared_reset_may_ask(struct shared_reset *s, uint32_t generation,
                     uint64_t now_ms)
{
    if (!s->gone_ms || generation != s->generation)
        s->changed_ms = now_ms;
    if (!s->gone_ms)
        s->gone_ms = now_ms;
    s->generation = generation;
    if (!s->peers.follows && !has_gathered(s, now_ms) &&
        now_ms < s->asked_ms + CALM_MS)
        return false;
    s->asked_ms = now_ms;
    return true;
}

enum shared_reset_step
shared_reset_next(const struct shared_reset *s, bool asked_all, uint64_t now_ms)
{
    if (s->peers.reset_ms > s->gone_ms)
        return SHARED_RESET_DONE;
    if (now_ms >= s->gone_ms + ABORTS_WAIT_MS)
        return SHARED_RESET_SEND;
    if (s->peers.follows || !asked_all || !has_gathered(s, now_ms))
        return SHARED_RESET_WAIT;
    return SHARED_RESET_SEND;
}
