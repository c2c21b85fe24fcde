/* SPDX-License-Identifier: BSD-3-Clause */
/* The route's decisions: no I/O, no clock, no thread.
 *
 *  phase       event                guard             next
 *  ----------  -------------------  ----------------  ------------------------
 *  QUEUEING    tick, any order      next_route()      OPENING, RETURNING
 *  OPENING     opened                                 REDIRECTED
 *              refused              next_route()      OPENING (another peer),
 *                                                     RETURNING, QUEUEING
 *  REDIRECTED  peer lost            next_route()      as refused, the same
 *                                                     peer first
 *              peer drains, failed  next_route()      as refused, the same
 *                                                     peer in the next round
 *              tick                 may_return()      RETURNING
 *              tick, order is over  may_go_home(),
 *                                   latch is open     RETURNING
 *              tick, peer is late   a better route    OPENING, RETURNING
 *              order to redirect    another is ready  OPENING
 *              order to return      may_go_home()     RETURNING
 *  RETURNING   home                                   LOCAL
 *              home failed          next_route()      as refused
 *  these two   refused, failed      still_served()    another peer, or the
 *                                                     route as it was
 *  LOCAL       path error           next_route()      as refused, home in the
 *                                                     next round
 *              tick                 paths are gone    the same
 *              tick, paths are late a better peer     OPENING
 *              tick, all blocked    a peer            OPENING
 *              tick, fenced         fenced            RETURNING
 *              tick                 slow, for long    as refused, home in the
 *                                   enough at home,   same round, and only by
 *                                   a better peer     peers that are not slow
 *              order to redirect    a peer is ready   OPENING
 *
 * A route that is late, but not gone, is left only for a better one: the array
 * may be slow for every host.  route_choice.c compares them.  Flap damping
 * counts only failovers that took place, to a peer that kept its own paths.
 *
 * After any fault, a peer counts only if it is known not to share it (fault.h).
 * The event is deferred for the moment that the peers need to show that.
 *
 * OPENING has the action ROUTE_DO_OPEN, RETURNING ROUTE_DO_HOME.  On a clean
 * move the route that is left may serve until the next one is ready.
 * Whatever is not listed changes nothing: results of actions cannot come in
 * other phases, and reports about a route that was left are late.
 */
#include "plugin/route/decide/route.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "plugin/route/decide/route_choice.h"
#include "plugin/route/decide/suspects.h"

static const char *const phase_names[] = {
    [ROUTE_QUEUEING] = "queueing",     [ROUTE_OPENING] = "opening",
    [ROUTE_REDIRECTED] = "redirected", [ROUTE_RETURNING] = "returning",
    [ROUTE_LOCAL] = "local",
};

static const char *const event_names[ROUTE_EVENTS] = {
    [ROUTE_EV_TICK] = "paths",
    [ROUTE_EV_LOCAL_ERROR] = "local_error",
    [ROUTE_EV_FENCED] = "fenced",
    [ROUTE_EV_PEER_LOST] = "peer_lost",
    [ROUTE_EV_PEER_ERROR] = "peer_error",
    [ROUTE_EV_PEER_DRAINS] = "peer_drains",
    [ROUTE_EV_OPENED] = "opened",
    [ROUTE_EV_REFUSED] = "refused",
    [ROUTE_EV_HOME] = "home",
    [ROUTE_EV_HOME_FAILED] = "home_failed",
    [ROUTE_EV_REDIRECT] = "ordered_redirect",
    [ROUTE_EV_RETURN] = "ordered_return",
};

bool
route_may_enter(enum route_phase p, enum route_event_kind k)
{
#define EV(name) (1u << ROUTE_EV_##name)
    const unsigned peer = EV(PEER_LOST) | EV(PEER_ERROR) | EV(PEER_DRAINS);
    const unsigned order = EV(REDIRECT) | EV(RETURN);
    const unsigned causes[ROUTE_PHASES] = {
        [ROUTE_QUEUEING] =
            EV(TICK) | EV(LOCAL_ERROR) | peer | EV(REFUSED) | EV(HOME_FAILED),
        [ROUTE_OPENING] =
            EV(TICK) | EV(LOCAL_ERROR) | peer | order | EV(HOME_FAILED),
        [ROUTE_REDIRECTED] = EV(OPENED) | EV(REFUSED) | EV(HOME_FAILED),
        [ROUTE_RETURNING] = EV(TICK) | EV(FENCED) | peer | order | EV(REFUSED),
        [ROUTE_LOCAL] = EV(HOME) | EV(HOME_FAILED) | EV(REFUSED),
    };
#undef EV

    return causes[p] >> k & 1;
}

const char *
route_event_name(enum route_event_kind k)
{
    return event_names[k];
}

const char *
route_phase_name(enum route_phase p)
{
    return phase_names[p];
}

void
route_init(struct route *r, const struct route_options *opt,
           uint64_t generation, uint64_t now_ms)
{
    memset(r, 0, sizeof *r);
    r->generation = generation;
    r->phase = ROUTE_QUEUEING;
    r->since_ms = r->started_ms = now_ms;
    r->peer = r->served_by = r->wanted = r->fencer = ROUTE_SELF;
    r->left = true;
    r->hold_down_ms = opt->failback_after_ms;
    snprintf(r->reason, sizeof r->reason, "starting");
}

uint64_t
route_hold_down_ms(const struct route *r, const struct route_options *opt)
{
    return r->hold_down_ms + opt->failback_jitter_ms;
}

/* The one place that changes the phase. */
static enum route_do
enter(struct route *r, const struct scene *s, enum route_phase phase,
      const char *why, enum route_do act)
{
    if (!route_holds(r->phase)) {
        r->stayed_since_ms = r->since_ms;
        r->stayed_redirected_ms = r->redirected_ms;
    }
    if (phase != r->phase) {
        if (r->phase == ROUTE_REDIRECTED)
            r->redirected_ms += s->now_ms - r->since_ms;
        r->since_ms = s->now_ms;
        r->changes++;
    }
    if (why)
        snprintf(r->reason, sizeof r->reason, "%s", why);
    r->phase = phase;
    return act;
}

static enum route_do
open_peer(struct route *r, const struct scene *s, int peer, const char *why)
{
    r->peer = peer;
    r->tried |= route_bit(peer);
    r->generation++;
    return enter(r, s, ROUTE_OPENING, why, ROUTE_DO_OPEN);
}

static enum route_do
go_home(struct route *r, const struct scene *s, const char *why)
{
    r->tried_home = true;
    r->starting = false;
    r->quiet = r->phase == ROUTE_REDIRECTED;
    r->unhurried = false;
    /* To our own paths from our own paths: they work again, so that what is
     * still under way there may finish. */
    if (r->served_by == ROUTE_SELF)
        r->leave_clean = true;
    return enter(r, s, ROUTE_RETURNING, why, ROUTE_DO_HOME);
}

static void
begin_round(struct route *r)
{
    r->tried = r->bar_ms = 0;
    r->tried_home = r->pace = false;
}

/* Requests wait: find them somewhere to go.  prefer_home: our own paths are
 * as good a place as a peer. */
static enum route_do
next_route(struct route *r, const struct scene *s, const char *why,
           bool prefer_home)
{
    int peer;

    spare_look(&r->spare, route_others_are_ready(r, s), s->now_ms);
    if (!route_home_possible(r, s))
        r->pace = false; /* slow is better than nobody */
    peer = route_choose_peer(r, s);
    if (prefer_home && s->view->local_usable && route_home_possible(r, s) &&
        (peer == ROUTE_SELF ||
         !(suspects_peers(s->view->suspects) & route_bit(peer))))
        return go_home(r, s, why);
    if (peer != ROUTE_SELF)
        return open_peer(r, s, peer, why);
    if (route_home_possible(r, s) && !route_awaits_evidence(r, s))
        return go_home(r, s, why);
    /* Not with each tick: under a stream of news the next round would never
     * begin. */
    if (r->phase != ROUTE_QUEUEING || s->now_ms >= r->retry_at_ms)
        r->retry_at_ms = s->now_ms + s->opt->retry_ms;
    r->peer = ROUTE_SELF;
    /* The first reason is the one to tell, not that of the last refusal. */
    return enter(r, s, ROUTE_QUEUEING, r->phase == ROUTE_QUEUEING ? NULL : why,
                 ROUTE_DO_NOTHING);
}

static uint64_t
doubled(uint64_t wait_ms, const struct scene *s)
{
    return MIN(wait_ms * 2, s->opt->failback_max_ms);
}

/* The I/O has left the local paths.  If soon after a return, be slower to
 * return again.  Nothing is known of a start. */
static void
damp(struct route *r, const struct scene *s)
{
    r->shared = fault_is_shared(&r->fault, &r->outages[r->peer]) &&
                r->peer != r->fencer;
    r->sent_away = r->ordered || r->manual;
    if (r->home_ms == 0 || r->sent_away || r->shared)
        return;
    latch_switched(&r->latch, s->opt->switch_limit, true, s->now_ms);
    if (s->now_ms - r->home_ms >= s->opt->failback_max_ms)
        r->hold_down_ms = s->opt->failback_after_ms;
    else
        r->hold_down_ms = doubled(r->hold_down_ms, s);
}

/* Probes pass on a link that loses commands, so they cannot show its repair. */
static void
distrust_link(struct route *r, const struct scene *s)
{
    bool lossy = evidence_is_lossy(s->view->local_evidence_ms, s->now_ms);

    if (!r->sent_away && (lossy || route_has_waited_enough(r, s)))
        r->hold_down_ms = s->opt->failback_max_ms;
}

/* Has the event been deferred?  A tick comes again by itself. */
static bool
defers(struct route *r, const struct scene *s)
{
    if (!route_awaits_evidence(r, s))
        return false;
    r->deferred = s->ev->kind;
    if (s->ev->why != r->deferred_why)
        snprintf(r->deferred_why, sizeof r->deferred_why, "%s",
                 s->ev->why ? s->ev->why : r->reason);
    return true;
}

static enum route_do
leave_local(struct route *r, const struct scene *s)
{
    begin_round(r);
    if (defers(r, s))
        return ROUTE_DO_NOTHING;
    /* That our paths work is older news than this error. */
    r->tried_home = s->view->local_usable;
    r->leave_clean = false;
    return next_route(r, s, s->ev->why, false);
}

/* Only requests that are queued can be ended by queue_limit.  The gate counts
 * the stall as a part of their wait. */
static bool
stall_must_queue(const struct route *r, const struct scene *s)
{
    return r->stalled_ms && s->opt->queue_limit &&
           s->now_ms >= r->stalled_ms + s->opt->queue_limit;
}

/* Local paths are late, blocked or failing: requests stay until a peer is better. */
static bool
must_leave_late(struct route *r, const struct scene *s)
{
    begin_round(r);
    return stall_must_queue(r, s) || route_choose_peer(r, s) != ROUTE_SELF;
}

/* Our own paths are slow.  They still serve: what is under way may finish, and
 * they are as good as before when nobody who is better serves us.  Not before
 * they have had their hold-down at home, or two slow hosts would throw the I/O
 * to and fro. */
static enum route_do
leave_slow(struct route *r, const struct scene *s)
{
    int peer;

    if (s->now_ms < r->home_ms + route_hold_down_ms(r, s->opt))
        return ROUTE_DO_NOTHING;
    begin_round(r);
    r->pace = true;
    peer = route_choose_peer(r, s);
    if (peer == ROUTE_SELF)
        return ROUTE_DO_NOTHING;
    r->leave_clean = true;
    return open_peer(r, s, peer, s->ev->why);
}

static enum route_do
leave_peer(struct route *r, const struct scene *s, bool clean)
{
    begin_round(r);
    r->leave_clean = clean;
    if (clean) /* it told us to go: ask it last */
        r->tried |= route_bit(r->peer);
    else
        spare_lost(&r->spare, s->view->peers[r->peer].silent, s->now_ms);
    if (defers(r, s))
        return ROUTE_DO_NOTHING;
    return next_route(r, s, s->ev->why, false);
}

/* As must_leave_late.  What a stalled peer has in flight is not waited for. */
static enum route_do
leave_late_peer(struct route *r, const struct scene *s)
{
    bool stalled = s->view->peers[r->peer].stalled;

    if (!stalled || !r->stalled_ms)
        r->stalled_ms = stalled ? s->now_ms : 0;
    begin_round(r);
    r->ordered = false;
    r->bar_ms = route_peer_wait_ms(r, s);
    if (r->bar_ms == 0 || s->now_ms < r->retry_at_ms)
        return ROUTE_DO_NOTHING;
    r->tried = route_bit(r->peer);
    r->tried_home = !s->view->local_usable || s->view->local_orphans > 0;
    if (route_choose_peer(r, s) == ROUTE_SELF &&
        (!route_home_possible(r, s) || route_awaits_evidence(r, s)) &&
        !stall_must_queue(r, s))
        return ROUTE_DO_NOTHING;
    r->retry_at_ms = s->now_ms + s->opt->retry_ms;
    r->leave_clean = !stalled;
    return next_route(r, s, "the peer's commands do not complete in time",
                      false);
}

/* An order to redirect holds from now on, in place of the one before. */
static void
hold_order(struct route *r, const struct scene *s)
{
    r->manual = true;
    r->manual_until_ms = s->ev->for_ms ? s->now_ms + s->ev->for_ms : 0;
}

static void
drop_order(struct route *r)
{
    r->manual = false;
    r->wanted = ROUTE_SELF;
}

static bool
order_is_over(const struct route *r, const struct scene *s)
{
    return r->manual && r->manual_until_ms != 0 &&
           s->now_ms >= r->manual_until_ms;
}

static enum route_do
order_redirect(struct route *r, const struct scene *s)
{
    bool there = r->phase == ROUTE_REDIRECTED;
    int peer;

    r->wanted = s->ev->peer;
    if (there)
        hold_order(r, s);
    if (there && (s->ev->peer == ROUTE_SELF || s->ev->peer == r->peer))
        return ROUTE_DO_NOTHING;
    begin_round(r);
    peer = route_choose_peer(r, s);
    if (peer == ROUTE_SELF || (there && peer == r->peer))
        return ROUTE_DO_NOTHING;
    hold_order(r, s);
    r->leave_clean = true;
    return open_peer(r, s, peer, s->ev->why);
}

/* Would a return be short?  VMs wait while it is under way. */
static bool
may_go_home(const struct scene *s)
{
    return s->view->local_usable && s->view->local_orphans == 0;
}

/* From a peer that serves well, or to register again after a fence.  Either way
 * the requests in flight end by themselves. */
static enum route_do
come_home(struct route *r, const struct scene *s, const char *why)
{
    begin_round(r);
    r->leave_clean = true;
    return go_home(r, s, why);
}

static enum route_do
order_return(struct route *r, const struct scene *s)
{
    drop_order(r);
    latch_open(&r->latch);
    if (!may_go_home(s))
        return ROUTE_DO_NOTHING;
    return come_home(r, s, s->ev->why);
}

static void
note_shared_lag(struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;
    const struct route_peer *p =
        r->phase == ROUTE_REDIRECTED ? &v->peers[r->peer] : NULL;

    if (!p || !p->ready || 3 * p->lag_ms <= 2 * v->local_lag_ms ||
        v->local_lag_ms < s->opt->probe_timeout_ms || !v->local_steady_ms ||
        v->local_slow)
        r->both_late_ms = 0;
    else
        r->both_late_ms = MAX(r->both_late_ms ? r->both_late_ms : s->now_ms,
                              v->local_steady_ms);
}

/* Since when the local paths have been fit for a failback; 0: they are not. */
static uint64_t
fit_ms(const struct route *r, const struct scene *s)
{
    return r->both_late_ms ? r->both_late_ms : s->view->local_good_ms;
}

/* The earliest moment of a return without an order. */
static uint64_t
return_ms(const struct route *r, const struct scene *s)
{
    uint64_t from = fit_ms(r, s);

    if (r->starting && from < r->started_ms + ROUTE_LOGIN_MS)
        return from;
    return MAX(from + route_hold_down_ms(r, s->opt), r->backoff_until_ms);
}

/* A failback stops all I/O until the slow requests have completed.  But this host's
 * load can keep the peer busy for hours, and delays the peer's own VMs. */
static bool
awaits_busy_peer(const struct route *r, const struct scene *s)
{
    return route_is_busy(r, s) &&
           s->now_ms < r->fault.noticed_ms + CHASE_MOST_MS;
}

static bool
peer_may_complete(const struct route *r, const struct scene *s)
{
    bool peer_works = r->fault.kind == FAULT_NONE || route_is_busy(r, s);

    return peer_works && s->view->oldest_ms < CHASE_LINUX_MS;
}

/* A failback would abandon the request that hangs, and fence the peer. */
static bool
awaits_hung_request(const struct route *r, const struct scene *s)
{
    return s->view->hung &&
           (peer_may_complete(r, s) || route_wait_for_peer(r, s));
}

bool
route_may_postpone_failback(const struct route *r, const struct scene *s)
{
    return r->phase == ROUTE_RETURNING && r->unhurried &&
           !s->view->peers[r->served_by].stalled && peer_may_complete(r, s);
}

static bool
may_return(const struct route *r, const struct scene *s)
{
    return !r->manual && !r->latch.shut && may_go_home(s) &&
           !awaits_hung_request(r, s) && !awaits_busy_peer(r, s) &&
           s->view->local_registered && fit_ms(r, s) != 0 &&
           s->now_ms >= return_ms(r, s);
}

static enum route_do
step_local(struct route *r, const struct scene *s)
{
    const char *fenced = "this host must register again";

    switch (s->ev->kind) {
    case ROUTE_EV_LOCAL_ERROR:
        return leave_local(r, s);
    case ROUTE_EV_REDIRECT:
        return order_redirect(r, s);
    case ROUTE_EV_TICK:
        r->stalled_ms = s->view->local_lost && !s->view->local_failing
                            ? s->now_ms - s->view->local_wait_ms
                            : 0;
        if (s->view->local_blocked)
            r->stalled_ms = r->fault.began_ms;
        if (s->view->local_wait_ms || s->view->local_blocked
                ? must_leave_late(r, s)
                : s->view->local_lost)
            return leave_local(r, s);
        if (s->view->local_fenced)
            return come_home(r, s, fenced);
        if (s->view->local_slow)
            return leave_slow(r, s);
        return ROUTE_DO_NOTHING;
    case ROUTE_EV_FENCED:
        return come_home(r, s, fenced);
    case ROUTE_EV_RETURN: /* we are there: trust our own paths again */
        latch_open(&r->latch);
        return ROUTE_DO_NOTHING;
    default:
        return ROUTE_DO_NOTHING;
    }
}

static enum route_do
fail_back_unhurried(struct route *r, const struct scene *s, const char *why)
{
    enum route_do act = come_home(r, s, why);

    r->unhurried = true;
    return act;
}

static enum route_do
tick_redirected(struct route *r, const struct scene *s)
{
    latch_tick(&r->latch, fit_ms(r, s), s->now_ms);
    if (order_is_over(r, s) && !awaits_hung_request(r, s)) {
        drop_order(r);
        r->ordered = true;
        if (!r->latch.shut && may_go_home(s))
            return fail_back_unhurried(r, s, "the manual redirect has expired");
    }
    if (may_return(r, s))
        return fail_back_unhurried(r, s, "local paths are good again");
    return leave_late_peer(r, s);
}

static enum route_do
step_redirected(struct route *r, const struct scene *s)
{
    switch (s->ev->kind) {
    case ROUTE_EV_PEER_LOST:
        return leave_peer(r, s, false);
    case ROUTE_EV_PEER_ERROR:
    case ROUTE_EV_PEER_DRAINS:
        if (s->ev->drill && may_go_home(s))
            return order_return(r, s);
        return leave_peer(r, s, true);
    case ROUTE_EV_REDIRECT:
        return order_redirect(r, s);
    case ROUTE_EV_RETURN:
        return order_return(r, s);
    case ROUTE_EV_TICK:
        return tick_redirected(r, s);
    default:
        return ROUTE_DO_NOTHING;
    }
}

static enum route_do
step_queueing(struct route *r, const struct scene *s)
{
    if (s->ev->kind == ROUTE_EV_REDIRECT)
        hold_order(r, s), r->wanted = s->ev->peer;
    else if (s->ev->kind == ROUTE_EV_RETURN)
        drop_order(r), latch_open(&r->latch);
    else if (s->ev->kind != ROUTE_EV_TICK)
        return ROUTE_DO_NOTHING;
    if (order_is_over(r, s))
        drop_order(r);
    if (r->changes == 0) {
        r->starting = suspects_peers(s->view->suspects) == 0;
        r->ordered |= r->manual; /* the command may have waited for the start */
    }
    if (route_is_starting(r, s))
        return ROUTE_DO_NOTHING;
    if (s->now_ms >= r->retry_at_ms)
        begin_round(r);
    if (s->view->local_registered && !r->was_registered)
        r->tried_home = false; /* a late registration has completed */
    return next_route(
        r, s, r->changes == 0 ? NULL : "a route is available again",
        !r->manual && !r->latch.shut && !spare_is_asking(&r->spare, s->now_ms));
}

/* The view still has the suspects that were fenced on the way. */
static void
arrived(struct route *r, const struct scene *s, int carrier)
{
    spare_arrived(&r->spare, route_victims(r, s, carrier) != 0, s->now_ms);
    if (carrier != r->served_by) {
        chase_arrived(&r->chase, &r->fault, s->view->waited_ms, s->now_ms);
        r->peer_waits = (struct wait_account){0};
    }
    r->left = r->called_off = false;
    begin_round(r);
    r->stalled_ms = r->retry_at_ms = r->fencer_ms = 0;
    r->fault = (struct fault_state){0};
    if (r->home_ms == 0) /* peers that were still starting had no outage */
        memset(r->outages, 0, sizeof r->outages);
    r->fencer = ROUTE_SELF;
}

/* Did the move fail while it was made ready, so that the I/O still flows?  On
 * own paths that were lost meanwhile it does not, and nothing is to finish. */
static bool
still_served(struct route *r, const struct scene *s)
{
    if (r->left || !r->leave_clean)
        return false;
    r->leave_clean =
        !s->ev->stopped && (r->served_by != ROUTE_SELF ||
                            !s->view->local_lost || s->view->local_wait_ms > 0);
    return r->leave_clean;
}

/* The move has never been.  An order for it is over, unless the route is about
 * to be left for another reason. */
static enum route_do
stay(struct route *r, const struct scene *s)
{
    bool home = r->served_by == ROUTE_SELF;
    enum route_do act;

    r->peer = r->served_by;
    if (home && !s->view->held)
        drop_order(r);
    if (home && r->pace) /* slow, and not tried again at once */
        r->home_ms = s->now_ms;
    act = enter(r, s, home ? ROUTE_LOCAL : ROUTE_REDIRECTED, s->ev->why,
                ROUTE_DO_NOTHING);
    r->since_ms = r->stayed_since_ms;
    r->redirected_ms = r->stayed_redirected_ms;
    return act;
}

/* A peer whose fence has timed out keeps its progress, while another one would
 * begin again, perhaps with a second LUN RESET.  So it is asked again, for as
 * long as an abort may wait for a command, and the others wait. */
static void
note_refusal(struct route *r, const struct scene *s)
{
    bool again;

    if (s->ev->called_off) {
        r->called_off = true;
        r->tried_home = false;
        r->fencer_ms = 0;
    }
    if (s->ev->recovering && r->peer == r->served_by)
        spare_refused(&r->spare);
    if (r->fencer != r->peer)
        r->fencing_ms = s->now_ms;
    again = s->ev->fencing && s->now_ms < r->fencing_ms + ROUTE_FENCE_MS;
    if (again || s->ev->unanswered)
        r->tried &= ~route_bit(r->peer);
    if (!s->ev->unanswered)
        r->fencer = again ? r->peer : ROUTE_SELF;
    if (again) {
        r->fencer_ms = s->now_ms + ROUTE_FENCER_MS;
        r->ordered = false; /* a manual redirect would skip that wait */
    }
}

static enum route_do
step_opening(struct route *r, const struct scene *s)
{
    int peer = ROUTE_SELF;

    switch (s->ev->kind) {
    case ROUTE_EV_OPENED:
        if (r->served_by == ROUTE_SELF) {
            damp(r, s);
            distrust_link(r, s);
        }
        arrived(r, s, r->peer);
        r->served_by = r->peer;
        return enter(r, s, ROUTE_REDIRECTED, NULL, ROUTE_DO_NOTHING);
    case ROUTE_EV_REFUSED:
        note_refusal(r, s);
        if (s->ev->called_off && !r->left)
            return stay(r, s);
        if (!still_served(r, s))
            return next_route(r, s, s->ev->why, false);
        if (r->served_by == ROUTE_SELF && !s->view->held && !s->ev->drill)
            peer = route_choose_peer(r, s); /* another one will do as well */
        return peer == ROUTE_SELF ? stay(r, s)
                                  : open_peer(r, s, peer, s->ev->why);
    default:
        return ROUTE_DO_NOTHING;
    }
}

static void
count_failback(struct route *r, const struct scene *s)
{
    if (suspects_defers_self(s->view->suspects))
        latch_returned_unfenced(&r->latch);
    else
        latch_switched(&r->latch, s->opt->switch_limit, false, s->now_ms);
}

static void
back_off(struct route *r, const struct scene *s)
{
    uint64_t least_ms = MAX(s->opt->failback_after_ms, s->opt->retry_ms);

    r->backoff_ms = doubled(MAX(r->backoff_ms, least_ms), s);
    r->backoff_until_ms =
        s->now_ms + r->backoff_ms + s->opt->failback_jitter_ms;
}

static enum route_do
step_returning(struct route *r, const struct scene *s)
{
    switch (s->ev->kind) {
    case ROUTE_EV_HOME:
        arrived(r, s, ROUTE_SELF);
        drop_order(r); /* perhaps no peer would serve: VMs go before orders */
        if (r->served_by != ROUTE_SELF && !r->ordered && !r->shared)
            count_failback(r, s);
        latch_home(&r->latch);
        if ((r->served_by != ROUTE_SELF && !r->sent_away) || r->home_ms == 0)
            r->home_ms = s->now_ms;
        r->peer = r->served_by = ROUTE_SELF;
        r->backoff_ms = r->backoff_until_ms = 0;
        return enter(r, s, ROUTE_LOCAL, NULL, ROUTE_DO_NOTHING);
    case ROUTE_EV_HOME_FAILED:
        if (r->quiet) /* the VMs were well where they were */
            back_off(r, s);
        if (still_served(r, s))
            return stay(r, s);
        return next_route(r, s, s->ev->why, false);
    default:
        return ROUTE_DO_NOTHING;
    }
}

enum route_do
route_step(struct route *r, const struct route_options *opt,
           const struct route_view *view, const struct route_event *ev,
           uint64_t now_ms)
{
    static enum route_do (*const steps[ROUTE_PHASES])(struct route *,
                                                      const struct scene *) = {
        [ROUTE_QUEUEING] = step_queueing,
        [ROUTE_OPENING] = step_opening,
        [ROUTE_REDIRECTED] = step_redirected,
        [ROUTE_RETURNING] = step_returning,
        [ROUTE_LOCAL] = step_local,
    };
    const struct route_event deferred = {
        .kind = r->deferred, .peer = ROUTE_SELF, .why = r->deferred_why};
    const struct scene s = {
        opt, view, r->deferred == ROUTE_EV_TICK ? ev : &deferred, now_ms};
    enum route_phase before = r->phase;
    enum route_do act;

    if (before != ROUTE_OPENING && before != ROUTE_RETURNING)
        r->ordered =
            ev->kind == ROUTE_EV_REDIRECT || ev->kind == ROUTE_EV_RETURN;
    r->deferred = ROUTE_EV_TICK;
    route_note_fault(r, &s);
    route_spend(r, &s);
    note_shared_lag(r, &s);
    if (!suspects_defers_self(view->suspects))
        latch_fenced(&r->latch, opt->switch_limit, now_ms);
    act = steps[before](r, &s);
    if (!route_holds(r->phase))
        r->failure[0] = '\0';
    else if (ev->why &&
             (ev->kind == ROUTE_EV_REFUSED || ev->kind == ROUTE_EV_HOME_FAILED))
        snprintf(r->failure, sizeof r->failure, "%s", ev->why);
    r->was_registered = view->local_registered;
    if (r->phase != before)
        r->entered[r->phase][s.ev->kind]++;
    return act;
}

void
route_left(struct route *r)
{
    r->left = true;
}

void
route_renumber(struct route *r, uint64_t seen)
{
    r->generation = MAX(seen, r->generation) + 1;
}
