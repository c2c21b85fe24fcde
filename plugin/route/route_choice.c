/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the route may go next: no I/O, no clock, no thread. */
#include "plugin/route/route_choice.h"

/* Without reservations nobody can be fenced.  Writes whose ranges are known
 * are waited for by the gate; for those of a predecessor the route waits here:
 * until they have come back (ours), or for the very proxy that may hold them.
 * Home goes nobody while our own paths still hold a write: it was perhaps
 * they that hung.  peer ROUTE_SELF: going home. */
static bool
suspects_allow(const struct route *r, const struct scene *s, int peer)
{
    if (r->stray)
        return false;
    if (s->opt->reservations)
        return true;
    if (s->view->local_orphans > 0 &&
        (r->unknown_self || (r->suspect_self && peer == ROUTE_SELF)))
        return false;
    return (r->unknown_peers & ~route_bit(peer)) == 0;
}

bool
route_still_right(const struct route *r, const struct route_options *opt,
                  const struct route_view *view)
{
    const struct scene s = {.opt = opt, .view = view};

    return suspects_allow(r, &s,
                          r->phase == ROUTE_OPENING ? r->peer : ROUTE_SELF);
}

uint64_t
route_bar_ms(const struct route *r, const struct scene *s)
{
    if (r->left || r->ordered)
        return 0;
    return r->served_by == ROUTE_SELF ? s->view->local_wait_ms : r->bar_ms;
}

/* A route is better if it is known to complete commands in half the time that
 * we have waited.  Its last probe may have left one interval before it reported
 * lag_ms, and that report is age_ms old.  A latency that all hosts share
 * therefore never makes one of them look better, not even when it begins. */
static bool
is_better(const struct route *r, const struct scene *s, uint64_t lag_ms,
          uint64_t age_ms)
{
    uint64_t bar = route_bar_ms(r, s);

    return bar == 0 || 2 * (lag_ms + age_ms + s->opt->probe_interval_ms) <= bar;
}

uint64_t
route_victims(const struct route *r, const struct scene *s, int peer)
{
    uint64_t all = r->suspect_peers | (r->left ? 0 : route_bit(r->served_by));

    return s->opt->reservations ? all & ~route_bit(peer) : 0;
}

static bool
is_spared(const struct route *r, const struct scene *s, int peer)
{
    uint64_t all = route_victims(r, s, peer);
    struct spare_move move = {.home = peer == ROUTE_SELF,
                              .damped = s->opt->switch_limit > 0};

    if (!move.home) {
        move.heard_ms = s->view->peers[peer].heard_ms;
        move.lag_ms = s->view->peers[peer].lag_ms;
    }
    for (int i = 0; i < (int)s->opt->npeers; i++)
        move.recovering |= (all & route_bit(i)) && s->view->peers[i].recovering;
    return all && !r->ordered && spare_holds(&r->spare, &move, s->now_ms);
}

static bool
may_open(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];
    uint64_t age_ms = p->heard_ms < s->now_ms ? s->now_ms - p->heard_ms : 0;

    return p->ready && !(r->tried & route_bit(peer)) && !(r->pace && p->slow) &&
           suspects_allow(r, s, peer) && is_better(r, s, p->lag_ms, age_ms) &&
           !is_spared(r, s, peer);
}

int
route_choose_peer(const struct route *r, const struct scene *s)
{
    int found[2][ROUTE_PEERS_MAX];
    unsigned n[2] = {0, 0};

    if (r->wanted != ROUTE_SELF && may_open(r, s, r->wanted))
        return r->wanted;
    for (int i = 0; i < (int)s->opt->npeers; i++) {
        bool slow = s->view->peers[i].slow;

        if (!may_open(r, s, i))
            continue;
        if ((r->suspect_peers & route_bit(i)) || i == r->served_by)
            return i;
        found[slow][n[slow]++] = i;
    }
    for (int slow = 0; slow < 2; slow++)
        if (n[slow] > 0)
            return found[slow][s->opt->spread % n[slow]];
    return ROUTE_SELF;
}

bool
route_is_last_resort(const struct route_options *opt,
                     const struct route_view *view)
{
    return view->local_failing && view->local_wait_ms >= opt->probe_timeout_ms;
}

bool
route_home_possible(const struct route *r, const struct scene *s)
{
    if (r->tried_home ||
        !(s->view->local_usable || route_is_last_resort(s->opt, s->view)))
        return false;
    if (r->served_by != ROUTE_SELF &&
        !is_better(r, s, s->view->local_lag_ms, 0))
        return false;
    return suspects_allow(r, s, ROUTE_SELF) && !is_spared(r, s, ROUTE_SELF);
}

bool
route_others_are_ready(const struct route *r, const struct scene *s)
{
    for (int i = 0; i < (int)s->opt->npeers; i++)
        if (s->view->peers[i].ready && i != r->served_by)
            return true;
    return false;
}
