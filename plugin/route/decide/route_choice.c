/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the route may go next: no I/O, no clock, no thread. */
#include "plugin/route/decide/route_choice.h"

#include <sys/param.h>

#include "plugin/route/decide/suspects.h"

/* Enough for a test on an array that completes reads in 5 ms. */
static constexpr unsigned TEST_TURN_MS = 1500;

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
    if (gone || wait_ms) {
        fault_note(&r->fault, gone ? FAULT_GONE : FAULT_LATE, wait_ms, hung_ms,
                   s->now_ms);
    } else if (!route_holds(r->phase)) {
        if (route_evidence(r, s)[EVIDENCE_IMPAIRED] < r->fault.began_ms)
            chase_recovered(&r->chase, &r->fault, v->oldest_ms, s->now_ms);
        r->fault = (struct fault_state){0};
    }
    r->called_off &= r->fault.kind != FAULT_NONE;
    if (!route_holds(r->phase))
        r->fault.loses =
            r->fault.kind == FAULT_LATE && route_loses_commands(r, s);
    r->fault.nvme = r->served_by == ROUTE_SELF && v->local_nvme;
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

/* The fault can seem to end and begin again while one request waits. */
static bool
lacks_test(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];
    uint64_t tested_ms = p->evidence_ms[EVIDENCE_TESTED];

    return p->tests &&
           (!tested_ms || (tested_ms < r->fault.began_ms &&
                           tested_ms + s->view->oldest_ms < s->now_ms));
}

/* Is the peer better in the respect in which the route is bad?  One that cannot test
 * its paths has only its probes to show. */
static bool
loses_nothing(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];
    uint64_t began_ms = r->fault.began_ms;

    if (!route_needs_test(r, s))
        return true;
    /* Writes that completed just after ours began to hang show nothing. */
    if (route_only_writes_hang(r, s) &&
        p->evidence_ms[EVIDENCE_WROTE] < began_ms + (s->now_ms - began_ms) / 2)
        return false;
    return !lacks_test(r, s, peer);
}

/* A peer that has carried our writes needs none: any other route would fence it. */
static bool
has_evidence(const struct route *r, const struct scene *s, int peer)
{
    const uint64_t *ms = s->view->peers[peer].evidence_ms;

    return peer == r->served_by || peer == r->fencer || r->ordered ||
           (suspects_peers(s->view->suspects) & route_bit(peer)) ||
           (ms[EVIDENCE_PROBED] >= r->fault.fresh_ms &&
            (ms[EVIDENCE_WHOLE] >= r->fault.fresh_ms ||
             !route_may_be_one_path(r, s)) &&
            loses_nothing(r, s, peer));
}

static bool
is_eligible(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];

    return p->ready && !(r->tried & route_bit(peer)) && !(r->pace && p->slow) &&
           route_wait_for(r, s, peer) == WAIT_NONE;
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
        wanted =
            route_bar_ms(r, &s) > 0 || route_wait(r, &s) == WAIT_SAME_PEER ||
            (r->spare.lost_ms && now_ms < r->spare.lost_ms + WAIT_BUDGET_MS) ||
            choose(r, &s, false) != ROUTE_SELF;
    if (!wanted)
        return 0;
    return now_ms < r->fault.noticed_ms + ROUTE_REFRESH_MS ? ROUTE_HURRY_MS
                                                           : ROUTE_REFRESH_MS;
}

/* A test can take long on a busy array, so for lost commands it runs while the
 * budget lasts.  A silent path is mostly given up before that ends. */
static bool
is_worth_a_test(const struct route *r, const struct scene *s, int peer)
{
    const struct route_peer *p = &s->view->peers[peer];

    return peer != r->served_by && p->ready && p->tests &&
           !evidence_is_lossy(p->evidence_ms, s->now_ms) &&
           (route_loses_commands(r, s) || may_open(r, s, peer, false));
}

/* Tests load the array, so the peers take turns until one has passed.  The first
 * turn is that of the peer that choose() prefers among equals. */
uint64_t
route_peers_to_test(const struct route *r, const struct scene *s)
{
    uint64_t turn = (s->now_ms - r->fault.noticed_ms) / TEST_TURN_MS;
    int peers[ROUTE_PEERS_MAX];
    unsigned n = 0;

    if (!route_needs_test(r, s) || route_spares_others(r, s) ||
        route_sits_out(r, s))
        return 0;
    for (int i = 0; i < (int)s->opt->npeers; i++) {
        if (!is_worth_a_test(r, s, i))
            continue;
        if (!lacks_test(r, s, i) && loses_nothing(r, s, i))
            return 0;
        if (lacks_test(r, s, i))
            peers[n++] = i;
    }
    return n > 0 ? route_bit(peers[(s->opt->spread + turn) % n]) : 0;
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
    return route_wait_for(r, s, ROUTE_SELF) == WAIT_NONE;
}

bool
route_others_are_ready(const struct route *r, const struct scene *s)
{
    for (int i = 0; i < (int)s->opt->npeers; i++)
        if (s->view->peers[i].ready && i != r->served_by)
            return true;
    return false;
}
