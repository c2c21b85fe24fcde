/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the route may go next: no I/O, no clock, no thread. */
#include "plugin/route/route_choice.h"

#include "plugin/route/suspects.h"

static bool
is_allowed(const struct scene *s, int peer)
{
    return !suspects_obstacle(s->view->suspects, peer, s->view->local_orphans);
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
    uint64_t all = suspects_peers(s->view->suspects) |
                   (r->left ? 0 : route_bit(r->served_by));

    return s->view->suspects->fences ? all & ~route_bit(peer) : 0;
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

/* A peer that has only just regained its access is no better than the host that
 * served last, which may be about to, or than one whose fence is running. */
static bool
has_just_recovered(const struct route *r, const struct scene *s, int peer)
{
    return peer != r->served_by && peer != r->fencer && !r->ordered &&
           r->troubled_ms[peer] != 0 &&
           s->now_ms < r->troubled_ms[peer] + ROUTE_SHARED_MS;
}

static bool
is_eligible(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];

    return p->ready && !(r->tried & route_bit(peer)) && !(r->pace && p->slow) &&
           is_allowed(s, peer) && !is_spared(r, s, peer) &&
           !has_just_recovered(r, s, peer);
}

static bool
may_open(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];
    uint64_t age_ms = p->heard_ms < s->now_ms ? s->now_ms - p->heard_ms : 0;

    return is_eligible(r, s, peer) && is_better(r, s, p->lag_ms, age_ms);
}

/* Any other peer would find no key of ours to preempt, and reset the LUN.  So
 * this one need only be faster than our own paths, by a report of any age. */
static bool
has_fenced_us(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];
    uint64_t bar = route_bar_ms(r, s);

    return p->fenced_us && r->served_by == ROUTE_SELF &&
           is_eligible(r, s, peer) && (bar == 0 || p->lag_ms < bar);
}

int
route_choose_peer(const struct route *r, const struct scene *s)
{
    int found[2][ROUTE_PEERS_MAX];
    unsigned n[2] = {0, 0};
    int fenced_us = ROUTE_SELF;

    if (r->wanted != ROUTE_SELF && may_open(r, s, r->wanted))
        return r->wanted;
    if (r->fencer != ROUTE_SELF && may_open(r, s, r->fencer))
        return r->fencer;
    for (int i = 0; i < (int)s->opt->npeers; i++) {
        bool slow = s->view->peers[i].slow;

        if (has_fenced_us(r, s, i) && (fenced_us == ROUTE_SELF || !slow))
            fenced_us = i;
        if (!may_open(r, s, i))
            continue;
        if ((suspects_peers(s->view->suspects) & route_bit(i)) ||
            i == r->served_by)
            return i;
        found[slow][n[slow]++] = i;
    }
    if (fenced_us != ROUTE_SELF && n[0] + n[1] > 0) /* a move does help */
        return fenced_us;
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
    return is_allowed(s, ROUTE_SELF) && !is_spared(r, s, ROUTE_SELF);
}

bool
route_others_are_ready(const struct route *r, const struct scene *s)
{
    for (int i = 0; i < (int)s->opt->npeers; i++)
        if (s->view->peers[i].ready && i != r->served_by)
            return true;
    return false;
}
