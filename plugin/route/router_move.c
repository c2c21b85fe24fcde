/* SPDX-License-Identifier: BSD-3-Clause */
/* A move of the route: leaves one, opens the next; the router's thread only.
 *
 *  step     to a peer                        home
 *  -------  -------------------------------  ---------------------------------
 *  PREPARE  it says yes to GO                we are registered here
 *  LEAVE    nobody is inside the old route any more
 *  ARRIVE   it says yes to GO, and has       we are registered here, and have
 *           fenced the suspects              fenced the suspects
 *
 * Each step waits for news, and the router's thread does not: router_move is
 * called again.  Only a planned move, which has nobody to fence, is prepared:
 * both routes on disk, and GO granted, or our right to write here.  Requests
 * are then held for the drain alone.  Any other move begins with the leaving,
 * since only that tells who has to be fenced. */
#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/point.h"
#include "common/rules.h"
#include "common/thread.h"
#include "lun/flushes.h"
#include "lun/keys/key.h"
#include "plugin/incident/incident.h"
#include "plugin/route/peers/parting.h"
#include "plugin/route/router_impl.h"
#include "lun/error_text.h"

/* the first try to register or fence; a stop waits for it */
#define REGISTER_MS    1000
#define PREDECESSOR_MS 4000 /* more for fences_predecessor */
/* A fence cannot go on where the last try ended, so its time keeps doubling. */
#define FENCE_MOST_MS 32000
#define CLOSING_MS    1000 /* for what is under way, once we are told to end */
/* After so long without a completed write, the array counts as paused. */
#define STALL_MS 500

/* The time for a registration or a fence, after late timeouts in a row. */
static unsigned
patience_ms(const struct router *r, unsigned late, unsigned most_ms)
{
    return clock_patience_ms(REGISTER_MS, late, most_ms) +
           TIMERS_FENCE_COMMANDS * r->reserve_ms;
}

/* ---- leaving a route --------------------------------------------------- */

/* Did own paths fail while requests are still under way there, which may hang?
 * What a peer's broken connection carried has come back. */
static bool
is_lost(struct router *r)
{
    struct monitor_status m;

    if (r->session || r->route.left)
        return false;
    monitor_get(r->monitor, &m);
    return m.verdict.state == VERDICT_LOST ||
           atomic_load(&r->failed_serial) == gate_serial(&r->gate);
}

/* At once: what is under way is given up. */
static void
leave_now(struct router *r, bool orderly)
{
    struct session *s = r->session;
    struct suspect carrier = router_host(r, r->route.served_by);
    struct unfinished unfinished;
    bool clean, out;

    if (r->route.left)
        return;
    gate_hold(&r->gate);
    clean = out = orderly && gate_drain(&r->gate, 0);
    while (!out) {
        gate_cut(&r->gate);
        if (s)
            session_break(s);
        out = gate_drain(&r->gate, clock_ms() + 20);
    }
    unfinished = gate_unfinished(&r->gate);
    LOCKED(&r->lock, suspects_left(&r->suspects, &carrier, unfinished));
    INVARIANT(!gate_dirty(&r->gate) ||
              suspects_find(&r->suspects, carrier.name));
    route_left(&r->route);
    r->session = NULL;
    if (!s)
        lun_release(r->lun);
    else if (clean)
        parting_begin(&r->parting, s, carrier.peer, lun_flushes(r->lun));
    else
        session_close(s);
    LOCKED(&r->lock, r->session_size = UINT64_MAX);
}

/* ---- what a step waits for ---------------------------------------------- */

uint64_t
router_peers_to_keep(struct router *r)
{
    uint64_t keep = suspects_peers(&r->suspects) | route_bit(r->route.wanted) |
                    parting_peers(r->parting);

    SCOPED_LOCK(&r->lock);
    if (clock_ms() < r->asked_ms + ASKED_MS)
        keep |= route_bit(r->asked_peer);
    return keep;
}

/* May the route that act leads to be made ready while the present one serves?
 * Only for a clean move, which leaves nothing behind that has to be fenced
 * first. To the peer that serves now it may not: GO there closes the session it
 * has. */
static bool
may_prepare(struct router *r, enum route_do act)
{
    if (r->route.left || !r->route.leave_clean || gate_is_held(&r->gate))
        return false;
    if (act == ROUTE_DO_HOME)
        return r->session != NULL; /* nothing of ours is under way here */
    return act == ROUTE_DO_OPEN && r->suspects.n == 0 &&
           !gate_dirty(&r->gate) && r->route.served_by != r->route.peer;
}

/* The move is over. */
static bool __attribute__((format(printf, 3, 4)))
failed(struct news *n, enum route_event_kind kind, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(n->why, sizeof n->why, fmt, ap);
    va_end(ap);
    n->ev =
        (struct route_event){.kind = kind, .peer = ROUTE_SELF, .why = n->why};
    return true;
}

/* A peer reports the latency of its reads.  What reservation commands take
 * beyond that is the array's time, and so the same as here. */
static uint64_t
peer_reserve_ms(const struct router *r)
{
    return MIN(r->shown_peers[r->route.peer].lag_ms +
                   (r->reserve_ms - r->latency_ms),
               VERDICT_PATIENCE_MS);
}

/* GO for route.peer, with the suspects of this moment. */
static int
ask(struct router *r)
{
    struct peers_request rq = {
        .peer = r->route.peer,
        .generation = r->route.generation,
        .id = r->want.id, /* these are written by this thread only */
        .size = r->want.size,
        .cache = lun_cache(r->lun),
        .deadline_ms = clock_ms() + r->opt.lun->timers.open_timeout +
                       TIMERS_FENCE_COMMANDS * peer_reserve_ms(r),
    };
    const struct config_host *hosts[SUSPECTS_MAX];
    int e;

    rq.nfence = suspects_to_fence(&r->suspects, rq.peer, hosts);
    if (r->drill.fences && rq.nfence == 0)
        hosts[rq.nfence++] = r->opt.cfg->self;
    if (rq.nfence > EXPORT_FENCE_MAX)
        return -E2BIG;
    memcpy(rq.fence, hosts, rq.nfence * sizeof *hosts);
    point_pass(POINT_SAVE);
    e = router_save_move(r, rq.peer);
    point_pass(POINT_SAVED);
    if (e < 0)
        return e;
    r->move.fences_us = false;
    for (size_t i = 0; i < rq.nfence; i++)
        r->move.fences_us |= hosts[i] == r->opt.cfg->self;
    if (r->move.fences_us)
        lun_note_fence(r->lun, LUN_FENCE_REQUESTED);
    r->move.asked = peers_ask(r->peers, &rq);
    return r->move.asked ? 0 : -errno;
}

static void
stop_asking(struct router *r)
{
    session_close(r->move.asked);
    r->move.asked = NULL;
}

static const char *
asked_host(struct router *r)
{
    return peers_host(r->peers, r->route.peer)->name;
}

static bool
paths_are_usable(struct router *r)
{
    struct monitor_status m;

    monitor_get(r->monitor, &m);
    return verdict_usable(&m.verdict);
}

/* Did this host still have its key late in the peer's attempt to fence it?  That
 * only chooses the next route: the request has spent the key in any case. */
static bool
fence_has_not_begun(struct router *r)
{
    struct lun_status st;
    struct lun_keys keys;

    lun_get_status(r->lun, &st);
    return r->move.fences_us && !st.own_initiator && paths_are_usable(r) &&
           lun_get_keys(r->lun, &keys) &&
           key_among(keys.keys, keys.n, st.key) &&
           clock_ms() < keys.asked_ms + r->opt.lun->timers.open_timeout / 2;
}

/* 0: it serves us; -EINPROGRESS; or -errno and *n. */
static int
hear_peer(struct router *r, struct news *n)
{
    char why[256] = "";
    struct export_refusal refusal;
    unsigned withheld;
    int e = 0;

    if (!r->move.asked)
        e = ask(r);
    if (e < 0) { /* the fault is this host's */
        failed(n, ROUTE_EV_REFUSED, "%s: %s",
               e == r->save_error ? "cannot save state"
                                  : "cannot prepare a failover",
               strerror(-e));
        return e;
    }
    e = session_answer(r->move.asked, why, sizeof why);
    if (e == 0 || e == -EINPROGRESS)
        return e;
    refusal = session_refusal(r->move.asked);
    if (r->move.fences_us && !session_may_fence(r->move.asked))
        lun_note_fence(r->lun, LUN_FENCE_WITHDRAWN);
    stop_asking(r);
    /* Our state was lost, and the clock was late when we began anew. */
    if (refusal.newest >= r->route.generation && !r->move.renumbered) {
        log_info("lun %s: peer %s has seen generation %llu of this client: "
                 "continuing from there",
                 router_lun_name(r), asked_host(r),
                 (unsigned long long)refusal.newest);
        route_renumber(&r->route, refusal.newest);
        r->move.renumbered = true;
        return hear_peer(r, n);
    }
    /* If GO was granted and the answer lost, no write follows it. */
    failed(n, ROUTE_EV_REFUSED, "peer %s: %s", asked_host(r),
           why[0] ? why : strerror(-e));
    n->ev.unanswered =
        e == -EAGAIN && limit_allow(&r->repeats, clock_ms(), &withheld);
    n->ev.called_off =
        refusal.cause == EXPORT_FENCING && fence_has_not_begun(r);
    n->ev.recovering = refusal.cause == EXPORT_RECOVERING;
    n->ev.fencing = refusal.cause == EXPORT_FENCING && !n->ev.called_off;
    /* A new key may need the very PREEMPT that the array refuses.  The peer has
     * given its fence up, and the old key has no write to be fenced. */
    if (r->drill.fences && r->suspects.n == 0 && e == -EACCES &&
        (refusal.cause == EXPORT_REFUSES || refusal.cause == EXPORT_DRAINING))
        lun_note_fence(r->lun, LUN_FENCE_WITHDRAWN);
    if (refusal.cause == EXPORT_UNFENCED) /* it is asked again at once */
        n->ev.unanswered = router_fence_failed(r, r->route.peer);
    log_warning("lun %s: route to %s refused (generation %llu): %s",
                router_lun_name(r), asked_host(r),
                (unsigned long long)r->route.generation, n->why);
    return e;
}

static bool
waits_in_line(const struct router *r)
{
    return r->wait == WAIT_KEY_QUEUE ||
           (r->wait == WAIT_FENCE && r->errand.nfence == 0);
}

/* If this fails a peer is asked, which on a slow array is no faster and has to
 * fence.  So it goes on for as long as the longest registration takes, but in
 * steps: the router cannot leave paths that fail before a step has ended. */
static int
register_patiently(struct router *r, const struct errand *x)
{
    unsigned most_ms = r->opt.lun->timers.open_timeout;
    uint64_t began_ms = clock_ms(),
             all_ms = (uint64_t)TIMERS_REGISTER_COMMANDS * r->reserve_ms;
    int e;

    do {
        unsigned ms = patience_ms(r, x->late_registers, most_ms);

        e = router_is_closing(r) ? -ESHUTDOWN
                                 : lun_register(r->lun, clock_ms() + ms);
        all_ms =
            MAX(all_ms, (uint64_t)TIMERS_REGISTER_COMMANDS * r->reserve_ms);
    } while (
        e == -ETIMEDOUT && x->insists &&
        (waits_in_line(r) || clock_ms() < began_ms + x->least_ms + all_ms) &&
        paths_are_usable(r));
    return e;
}

/* In steps, like a registration.  A peer that took over would find the key gone, and
 * reset the LUN. */
static int
fence_patiently(struct router *r, unsigned host, unsigned step_ms)
{
    uint64_t end_ms = clock_ms() + r->opt.lun->timers.open_timeout, due_ms;
    int e;

    do {
        due_ms = clock_ms() + step_ms;
        e = lun_fence(r->lun, host, due_ms);
    } while (e == -ETIMEDOUT && clock_ms() >= due_ms && clock_ms() < end_ms &&
             !router_is_closing(r) && paths_are_usable(r));
    return e;
}

static int
fence_suspects(struct router *r, struct errand *x)
{
    unsigned ms = patience_ms(r, x->late_fences, FENCE_MOST_MS);
    int e = 0;

    point_pass(POINT_HOME_REGISTERED);
    for (size_t i = 0; e == 0 && i < x->nfence; i++) {
        x->at = x->fence[i];
        if (router_is_closing(r))
            return -ESHUTDOWN;
        log_warning("lun %s: fencing host %s: it may hold stale writes",
                    router_lun_name(r), x->at->name);
        e = fence_patiently(r, x->at->number, ms);
    }
    x->late_fences = e == -ETIMEDOUT ? x->late_fences + 1 : 0;
    return e;
}

static void *
run_errand(void *opaque)
{
    struct router *r = opaque;
    struct errand *x = &r->errand;

    x->error = register_patiently(r, x);
    x->late_registers = x->error == -ETIMEDOUT ? x->late_registers + 1 : 0;
    if (x->error == 0 && x->nfence > 0)
        x->error = fence_suspects(r, x);
    atomic_store(&x->done, true);
    router_poke(r);
    return NULL;
}

/* Nobody has fenced this host: a path has returned without its key. */
static bool
only_replaces_key(struct router *r)
{
    struct lun_status st;

    lun_get_status(r->lun, &st);
    return r->route.served_by == ROUTE_SELF && st.replacing;
}

/* Over iscsi:// the first registration fences the predecessor's sessions.  A peer
 * that interrupted this would find keys missing, and reset the LUN. */
static bool
fences_predecessor(struct router *r)
{
    struct lun_status st;

    lun_get_status(r->lun, &st);
    return st.logged_in && st.registration_no == 0 && st.orphans > 0;
}

static int
send_errand(struct router *r, bool fences)
{
    struct errand *x = &r->errand;
    int e;

    x->nfence =
        fences ? suspects_to_fence(&r->suspects, ROUTE_SELF, x->fence) : 0;
    x->insists = r->route.phase == ROUTE_RETURNING && r->route.left;
    if (!r->key_asked_ms && x->insists && r->suspects.has_keys &&
        r->route.served_by == ROUTE_SELF)
        r->key_asked_ms = clock_ms();
    x->at = NULL;
    x->least_ms = fences_predecessor(r) ? PREDECESSOR_MS : 0;
    x->due_ms = clock_ms() + x->least_ms + REGISTER_MS +
                clock_patience_ms(REGISTER_MS, x->late_registers,
                                  r->opt.lun->timers.open_timeout);
    atomic_store(&x->done, false);
    e = thread_start(&x->thread, run_errand, r);
    x->sent = e == 0;
    return e;
}

/* How it ended, or -EINPROGRESS; 0 also when none was sent. */
static int
hear_errand(struct router *r)
{
    if (!r->errand.sent)
        return 0;
    if (!atomic_load(&r->errand.done))
        return -EINPROGRESS;
    pthread_join(r->errand.thread, NULL);
    r->errand.sent = false;
    return r->errand.error;
}

/* The errand's deadline follows from the latency at its start, which may have
 * been one slow probe.  Requests wait no longer than the present latency
 * explains.  The errand goes on, and the next move home joins it. */
static bool
is_overdue(const struct router *r)
{
    const struct errand *x = &r->errand;
    uint64_t commands = TIMERS_REGISTER_COMMANDS + TIMERS_FENCE_COMMANDS;

    return r->route.left && x->nfence == 0 && !waits_in_line(r) &&
           clock_ms() > x->due_ms + commands * r->reserve_ms;
}

/* We are registered, and have fenced, by an errand of this step; errors as
 * hear_peer. */
static int
hear_lun(struct router *r, bool fences, struct news *n)
{
    int e = hear_errand(r);

    if (e != -EINPROGRESS && !r->move.sent) { /* of another one, if any */
        r->move.sent = true;
        e = send_errand(r, fences);
        e = e < 0 ? e : -EINPROGRESS;
    }
    if (e == -EINPROGRESS && is_overdue(r))
        e = -ETIMEDOUT;
    if (e == 0 || e == -EINPROGRESS)
        return e;
    if (r->errand.at && lun_error_is_unfenced(e))
        router_fence_failed(r, ROUTE_SELF);
    if (r->errand.at)
        failed(n, ROUTE_EV_HOME_FAILED, "cannot fence host %s: %s",
               r->errand.at->name, lun_error_text(e));
    else
        failed(n, ROUTE_EV_HOME_FAILED, "cannot register on the LUN: %s",
               e == -EOPNOTSUPP ? "the array refuses a command. Only if it has "
                                  "no reservations, set fence = drain on all "
                                  "hosts"
                                : lun_error_text(e));
    return e;
}

/* 0, or -errno and *n.  A failure does not matter if local paths are on record
 * already: every suspect was recorded before it was used. */
static int
save_home(struct router *r, struct news *n)
{
    bool resumes = r->local_on_disk && r->route.served_by == ROUTE_SELF;
    int e = resumes ? 0 : router_save_move(r, ROUTE_SELF);

    if (r->local_on_disk)
        return 0;
    if (e < 0)
        failed(n, ROUTE_EV_HOME_FAILED, "cannot save state: %s", strerror(-e));
    return e;
}

/* ---- the steps: true when the move is over, and *n tells how --------------
 */

static void
go_on(struct router *r, enum move_step next)
{
    r->move.step = next;
    r->move.sent = false;
}

static bool
prepare(struct router *r, struct news *n)
{
    int e;

    if (r->move.act == ROUTE_DO_HOME) {
        e = hear_lun(r, false, n);
        if (e == 0)
            e = save_home(r, n);
    } else if (gate_is_held(&r->gate) || is_lost(r)) {
        /* The route that serves meanwhile is in trouble: whatever the peer is
         * about to answer, it would have to be asked again. */
        stop_asking(r);
        failed(n, ROUTE_EV_REFUSED, "peer %s: failover attempt cancelled",
               asked_host(r));
        n->ev.unanswered = true;
        return true;
    } else {
        e = hear_peer(r, n);
        if (e == 0) /* others stand by, should it have to be asked again */
            peers_tend(r->peers, &r->want, router_peers_to_keep(r));
    }
    if (e == 0)
        go_on(r, MOVE_LEAVE);
    return e < 0 && e != -EINPROGRESS;
}

/* A new key needs the old one's writes to have ended.  While the array completes
 * no write, a peer would be no faster, and would have to fence this host.  With
 * queue_limit, a failover needs the time that requests have.
 *
 * The stall must be older than the drain, during which no newer write could show
 * that the array has lost just one.  A fence with TAS = 0 shows only in the keys. */
static bool
array_keeps_writes(struct router *r, bool first)
{
    const struct config_timers *t = &r->opt.lun->timers;
    uint64_t now_ms = clock_ms();

    if ((!first && !r->move.stalled_ms) || r->move.act != ROUTE_DO_HOME ||
        t->queue_limit || !only_replaces_key(r) || router_has_order(r))
        return false;
    if (gate_writes_stall(&r->gate, STALL_MS)) {
        if (first && r->route.fault.kind != FAULT_GONE)
            log_warning("lun %s: this host needs a new key, but its writes do "
                        "not complete: all I/O waits for them",
                        router_lun_name(r));
        r->move.stalled_ms = now_ms;
        monitor_read_keys(r->monitor);
    }
    return r->move.stalled_ms && now_ms < r->move.stalled_ms + t->io_timeout;
}

/* Is it worth waiting for the requests in flight?  To abandon a write costs a
 * fence, so they get the time that requests have needed lately.  To abandon a
 * flush could lose its error.  A silent peer is given up as it is between
 * moves. */
static bool
may_still_drain(struct router *r)
{
    uint64_t latency_ms = MAX(gate_latency_ms(&r->gate), r->move.latency_ms);
    bool first = !r->move.drain_ms;

    r->move.latency_ms = latency_ms;
    if (first)
        r->move.drain_ms = clock_ms() + r->opt.lun->timers.io_timeout;
    if (!r->session && r->latency_ms > latency_ms)
        latency_ms = r->latency_ms;
    if (flushes_in_flight(lun_flushes(r->lun)))
        latency_ms = FLUSHES_END_MS / 2;
    else if (!route_may_wait(&r->route, WAIT_DRAIN) &&
             clock_ms() >= r->move.drain_ms)
        return false;
    return (array_keeps_writes(r, first) ||
            clock_ms() <
                r->move.drain_ms + MIN(2 * latency_ms, VERDICT_PATIENCE_MS)) &&
           !is_lost(r) && !(r->session && session_is_silent(r->session));
}

/* Is the move worth less than the fence that abandoned requests would cost? */
static bool
may_give_up(struct router *r)
{
    if (r->session)
        return r->move.may_postpone && !session_is_silent(r->session);
    return r->drill.moving && !is_lost(r);
}

/* Nothing in flight is abandoned for a peer that cannot be recorded.  The gate
 * stays open meanwhile, because Linux may recover before a hung disk does. */
static bool
record_failover(struct router *r, struct news *n)
{
    uint64_t late_ms = clock_ms() + r->opt.lun->timers.io_timeout;
    int e = router_save_move(r, r->route.peer);
    bool serves = !gate_is_held(&r->gate) && !is_lost(r);

    if (e == 0 && (!serves || clock_ms() < late_ms || r->route.called_off))
        return true;
    failed(n, ROUTE_EV_REFUSED, "cannot save state: %s",
           strerror(e ? -e : ETIMEDOUT));
    n->ev.called_off = serves;
    n->ev.stopped = !serves;
    return false;
}

static bool
leave(struct router *r, struct news *n)
{
    bool home = r->move.act == ROUTE_DO_HOME;
    const struct suspect *obstacle;
    struct lun_status st;

    if (!r->route.left && r->route.leave_clean) {
        gate_hold(&r->gate);
        if (!gate_drain(&r->gate, 0) && may_still_drain(r))
            return false;
        if (may_give_up(r) && gate_resume(&r->gate)) {
            stop_asking(r);
            if (home)
                return failed(n, ROUTE_EV_HOME_FAILED,
                              "a slow request has postponed the failback");
            return failed(n, ROUTE_EV_REFUSED,
                          "requests in flight did not complete in time");
        }
    }
    if (!home && !r->route.left && !r->session && !r->move.asked &&
        !record_failover(r, n))
        return true;
    leave_now(r, r->route.leave_clean);
    lun_get_status(r->lun, &st);
    obstacle = suspects_obstacle(&r->suspects,
                                 home ? ROUTE_SELF : r->route.peer, st.orphans);
    if (obstacle) { /* leaving has made it one */
        stop_asking(r);
        return failed(
            n, home ? ROUTE_EV_HOME_FAILED : ROUTE_EV_REFUSED,
            "host %s may hold stale writes that this route cannot fence",
            obstacle->name);
    }
    point_pass(home ? POINT_HOME_LEFT : POINT_LEFT);
    /* A GO that fenced nobody is good only if nobody has to be fenced. */
    if (r->move.asked && r->suspects.n > 0) {
        log_info("lun %s: writes were abandoned: repeating the request to %s, "
                 "with fencing",
                 router_lun_name(r), asked_host(r));
        stop_asking(r);
        route_renumber(&r->route, 0);
    }
    go_on(r, MOVE_ARRIVE);
    return false;
}

static void
record_fences(struct router *r, int to)
{
    const struct config_host *hosts[SUSPECTS_MAX];

    for (size_t i = suspects_to_fence(&r->suspects, to, hosts); i-- > 0;)
        incident_note_fence(hosts[i]->name);
    if (r->move.fences_us)
        incident_note_fence(r->opt.cfg->self->name);
}

/* No write has to wait for those that were fenced, nor for those that the new
 * route's proxy or the registration has waited for. */
static void
release_ranges(struct router *r, int to)
{
    for (int i = ROUTE_SELF; i < (int)r->route_opt.npeers; i++) {
        struct suspect host = router_host(r, i);

        if ((r->suspects.fences || i == to) &&
            !suspects_is_deferred(suspects_find(&r->suspects, host.name)))
            gate_clear(&r->gate, i, gate_serial(&r->gate));
    }
}

static bool
arrive_at_peer(struct router *r, struct news *n)
{
    struct session *s;
    int e = hear_peer(r, n);

    if (e < 0)
        return e != -EINPROGRESS;
    if (r->move.fences_us)
        lun_note_fence(r->lun, LUN_FENCE_CONFIRMED);
    s = r->session = r->move.asked;
    r->move.asked = NULL;
    LOCKED(&r->lock, r->session_size = session_limits(s)->size);
    record_fences(r, r->route.peer);
    release_ranges(r, r->route.peer);
    INVARIANT(r->state.generation == r->route.generation &&
              r->state.npeers > 0);
    gate_open_peer(&r->gate, r->route.peer, s);
    point_pass(POINT_OPENED);
    *n = (struct news){.ev = {.kind = ROUTE_EV_OPENED}};
    return true;
}

static bool
arrive_home(struct router *r, struct news *n)
{
    const struct config_host *hosts[SUSPECTS_MAX];
    bool fences = suspects_to_fence(&r->suspects, ROUTE_SELF, hosts) > 0;
    struct lun_status st;
    int e = 0;

    lun_get_status(r->lun, &st);
    /* A registration that is still ours is as good as a new one. */
    if (fences || r->move.sent || !r->move.prepared ||
        st.registration != LUN_REGISTERED)
        e = hear_lun(r, fences, n);
    if (e < 0)
        return e != -EINPROGRESS;
    if (!fences)
        point_pass(POINT_HOME_REGISTERED);
    point_pass(POINT_HOME_FENCED);
    lun_get_status(r->lun, &st);
    if (st.registration != LUN_REGISTERED)
        return failed(n, ROUTE_EV_HOME_FAILED, "fenced again during failback");
    if (!r->move.prepared && save_home(r, n) < 0)
        return true;
    point_pass(POINT_HOME_SAVED);
    record_fences(r, ROUTE_SELF);
    release_ranges(r, ROUTE_SELF);
    INVARIANT(r->local_on_disk);
    gate_open_local(&r->gate, st.registration_no);
    point_pass(POINT_HOME_OPENED);
    *n = (struct news){.ev = {.kind = ROUTE_EV_HOME}};
    return true;
}

void
router_begin_move(struct router *r, enum route_do act)
{
    bool prepared = may_prepare(r, act) && !is_lost(r) && !r->drill.fences;

    r->move = (struct move){
        .act = act,
        .step = prepared ? MOVE_PREPARE : MOVE_LEAVE,
        .prepared = prepared,
    };
    if ((route_holds(r->route.phase) && !prepared &&
         (act != ROUTE_DO_OPEN || r->session)) ||
        r->route.deferred != ROUTE_EV_TICK)
        gate_hold(&r->gate);
    /* Nowhere to go: the route that was lost is left as soon as that can cost
     * nothing, for only then is it known, and told, who may still hold writes.
     * Its peer answers nothing any more; our own paths may. */
    if (r->route.phase == ROUTE_QUEUEING &&
        ((r->session && !r->route.leave_clean) || gate_drain(&r->gate, 0)))
        leave_now(r, r->route.leave_clean);
}

bool
router_move(struct router *r, struct news *n)
{
    enum move_step before;
    bool over;

    do {
        before = r->move.step;
        over = before == MOVE_PREPARE         ? prepare(r, n)
               : before == MOVE_LEAVE         ? leave(r, n)
               : r->move.act == ROUTE_DO_HOME ? arrive_home(r, n)
                                              : arrive_at_peer(r, n);
    } while (!over && r->move.step != before);
    if (over)
        r->move.act = ROUTE_DO_NOTHING;
    return over;
}

void
router_tend_asides(struct router *r, const struct route_view *view)
{
    /* Over iscsi:// only registering ends the orphans that such a route waits
     * for.  On a kernel device, the host's other processes get no new key while
     * this one keeps a registration that has ended. */
    bool waits = r->route.phase == ROUTE_QUEUEING && r->route.left &&
                 r->suspects.has_keys &&
                 ((!r->suspects.fences && view->local_orphans > 0) ||
                  (view->local_fenced && !view->own_initiator));
    /* not later: at home a registration must not be made anew beneath writes */
    bool wanted = (r->route.phase == ROUTE_REDIRECTED || waits) &&
                  view->local_usable &&
                  (!view->local_registered || view->local_orphans > 0);
    bool sent = r->errand.sent;
    int e = hear_errand(r);

    parting_tend(&r->parting);
    if (!sent && wanted && clock_ms() >= r->register_next_ms)
        send_errand(r, false);
    if (!sent || e == -EINPROGRESS)
        return;
    if (e == 0)
        point_pass(POINT_ASIDE);
    if (e != r->register_error)
        log_info("lun %s: registering while redirected: %s", router_lun_name(r),
                 e ? lun_error_text(e) : "done");
    r->register_error = e;
    r->register_next_ms = clock_ms() + (e < 0 ? REGISTER_MS : 0);
}

/* A flush that outlasts the wait is sent again by its VM, to our successor. */
static void
await_flushes(struct router *r)
{
    static const struct timespec moment = {.tv_nsec = 2000000};

    while (flushes_in_flight(lun_flushes(r->lun)) && !is_lost(r) &&
           clock_ms() < r->closing_ms + FLUSHES_END_MS)
        nanosleep(&moment, NULL);
}

void
router_end_moves(struct router *r)
{
    uint64_t now = clock_ms(), until = r->closing_ms + CLOSING_MS;

    stop_asking(r);
    gate_hold(&r->gate);
    while (now < until && !is_lost(r) &&
           !gate_drain(&r->gate, until < now + 100 ? until : now + 100))
        now = clock_ms();
    await_flushes(r);
    leave_now(r, true);
    await_flushes(r); /* the last one at a peer */
    parting_end(&r->parting);
    session_close(r->drain.asked);
    if (r->errand.sent)
        pthread_join(r->errand.thread, NULL);
}
