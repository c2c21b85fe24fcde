/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the route may go next: no I/O, no clock, no thread. */
#include "plugin/route/route_choice.h"

#include <sys/param.h>

#include "plugin/route/suspects.h"

uint64_t
route_peer_wait_ms(const struct route *r, const struct scene *s)
{
    uint64_t ms = MIN(s->view->peers[r->peer].lag_ms, s->view->oldest_ms);

    if (r->stalled_ms)
        return s->now_ms - r->stalled_ms + s->opt->probe_timeout_ms;
    return ms >= s->opt->probe_timeout_ms ? ms : 0;
}

void
route_note_fault(struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;
    enum route_event_kind ev = s->ev->kind;
    uint64_t wait_ms = 0, hung_ms = 0;
    bool gone = r->phase == ROUTE_QUEUEING && r->fault.kind == FAULT_NONE;

    if (r->served_by == ROUTE_SELF) {
        wait_ms = v->local_wait_ms;
        hung_ms = v->local_probe_ms;
        gone |= ev == ROUTE_EV_LOCAL_ERROR || ev == ROUTE_EV_HOME_FAILED ||
                (v->local_lost && !wait_ms);
    } else if (r->phase == ROUTE_REDIRECTED) {
        wait_ms = route_peer_wait_ms(r, s);
        if (v->peers[r->peer].stalled)
            wait_ms = MAX(wait_ms, s->opt->probe_timeout_ms);
        gone = ev == ROUTE_EV_PEER_LOST || ev == ROUTE_EV_PEER_ERROR;
    }
    if (gone || wait_ms)
        fault_note(&r->fault, gone ? FAULT_GONE : FAULT_LATE, wait_ms, hung_ms,
                   s->now_ms);
    else if (!route_holds(r->phase))
        r->fault = (struct fault_state){0};
    /* Some arrays run no other command during a fence. */
    if (r->fencer != ROUTE_SELF && v->peers[r->fencer].stalled &&
        s->now_ms < r->fencing_ms + ROUTE_FENCE_MS)
        r->fencer_ms = s->now_ms + ROUTE_FENCER_MS;
    for (size_t i = 0; i < s->opt->npeers; i++) {
        const struct route_peer *p = &v->peers[i];
        bool out = p->no_paths || p->stalled;

        fault_note_peer(&r->fault, &r->outages[i],
                        out ? s->now_ms : p->evidence_ms[EVIDENCE_OUTAGE],
                        p->ready, s->now_ms);
    }
}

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
    bool recovering = r->served_by == ROUTE_SELF
                          ? s->view->local_usable || s->view->local_one_path
                          : s->view->peers[r->served_by].recovering;
    bool needs_peer = s->view->suspects->fences && r->served_by == ROUTE_SELF &&
                      !is_allowed(s, ROUTE_SELF);
    bool reconnects =
        r->served_by == ROUTE_SELF && s->view->local_nvme &&
        fault_awaits_reconnect(&r->fault, &r->outages[peer], s->now_ms);
    /* Its outage may have been that very fence, for another plugin of this host. */
    bool took_over = r->served_by == ROUTE_SELF && !recovering &&
                     s->view->peers[peer].fenced_us;

    return peer != r->served_by && peer != r->fencer && !r->ordered &&
           (s->now_ms < r->fencer_ms ||
            (!needs_peer && !took_over &&
             (s->view->local_recovering || reconnects ||
              fault_in_grace(&r->fault, &r->outages[peer], recovering,
                             s->now_ms))));
}

/* A peer that has carried our writes needs none: any other route would fence it.
 * If it is late, it does not say how many of its paths are silent.  On a kernel device,
 * one late command among others that complete may be a single path's too. */
static bool
has_evidence(const struct route *r, const struct scene *s, int peer)
{
    bool one_path = route_bar_ms(r, s) > 0 &&
                    (r->served_by != ROUTE_SELF || s->view->local_one_path ||
                     (s->view->local_usable && !s->view->local_logged_in));

    return peer == r->served_by || peer == r->fencer || r->ordered ||
           (suspects_peers(s->view->suspects) & route_bit(peer)) ||
           fault_spares(&r->fault, s->view->peers[peer].evidence_ms, one_path,
                        s->now_ms);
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
may_open(const struct route *r, const struct scene *s, int peer, bool proven)
{
    const struct route_peer *p = &s->view->peers[peer];
    uint64_t age_ms = p->heard_ms < s->now_ms ? s->now_ms - p->heard_ms : 0;

    if (!proven && (fault_is_new(&r->fault, s->now_ms) ||
                    age_ms < 2 * (uint64_t)ROUTE_REFRESH_MS))
        age_ms = 0;
    return is_eligible(r, s, peer) && is_better(r, s, p->lag_ms, age_ms) &&
           (!proven || has_evidence(r, s, peer));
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

/* proven: otherwise as if each peer had just answered with its evidence. */
static int
choose(const struct route *r, const struct scene *s, bool proven)
{
    int found[2][ROUTE_PEERS_MAX];
    unsigned n[2] = {0, 0};
    int fenced_us = ROUTE_SELF;

    if (r->wanted != ROUTE_SELF && may_open(r, s, r->wanted, proven))
        return r->wanted;
    if (r->fencer != ROUTE_SELF && may_open(r, s, r->fencer, proven))
        return r->fencer;
    for (int i = 0; i < (int)s->opt->npeers; i++) {
        bool slow = s->view->peers[i].slow;

        if (has_fenced_us(r, s, i) && (fenced_us == ROUTE_SELF || !slow))
            fenced_us = i;
        if (!may_open(r, s, i, proven))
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

/* The first peer to answer is not taken, because all plugins of a LUN must agree.
 * The preferred one is passed over once its probe takes much longer. */
bool
route_awaits_evidence(const struct route *r, const struct scene *s)
{
    const struct route_peer *peers = s->view->peers;
    int preferred = choose(r, s, false), other = choose(r, s, true);

    return preferred != ROUTE_SELF &&
           (fault_is_new(&r->fault, s->now_ms) ||
            has_evidence(r, s, preferred)) &&
           preferred != other && !may_open(r, s, preferred, true) &&
           (other == ROUTE_SELF ||
            peers[preferred].lag_ms <= 2 * peers[other].lag_ms);
}

int
route_choose_peer(const struct route *r, const struct scene *s)
{
    int preferred = choose(r, s, false);

    if (preferred == ROUTE_SELF || may_open(r, s, preferred, true))
        return preferred;
    return route_awaits_evidence(r, s) ? ROUTE_SELF : choose(r, s, true);
}

unsigned
route_news_ms(const struct route *r, const struct route_options *opt,
              const struct route_view *view, uint64_t now_ms)
{
    const struct scene s = {opt, view, NULL, now_ms};
    bool wanted = r->fault.kind != FAULT_NONE && !route_holds(r->phase);

    if (r->phase == ROUTE_QUEUEING)
        wanted = route_bar_ms(r, &s) > 0 ||
                 spare_wants_news(&r->spare, now_ms) ||
                 choose(r, &s, false) != ROUTE_SELF;
    if (!wanted)
        return 0;
    return now_ms < r->fault.noticed_ms + ROUTE_REFRESH_MS ? ROUTE_HURRY_MS
                                                           : ROUTE_REFRESH_MS;
}

bool
route_is_last_resort(const struct route_options *opt,
                     const struct route_view *view)
{
    return view->local_failing && view->local_wait_ms >= opt->probe_timeout_ms;
}

/* Without the result of that fence, a dead path would cost a LUN RESET.  The peer is
 * given up if it stays stalled while our own commands complete. */
static bool
awaits_fencer(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;

    return r->fencer != ROUTE_SELF && s->now_ms < r->fencer_ms &&
           (v->local_dead_path || v->local_orphans > 0) &&
           (!v->peers[r->fencer].stalled || !v->local_steady_ms ||
            s->now_ms < v->local_steady_ms + ROUTE_FENCER_MS);
}

bool
route_home_possible(const struct route *r, const struct scene *s)
{
    if (r->tried_home || awaits_fencer(r, s) ||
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
