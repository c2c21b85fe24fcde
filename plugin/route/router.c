/* SPDX-License-Identifier: BSD-3-Clause */
/* Steps the route: what happened, what follows, who is told.
 *
 * Threads.  The router's own thread is the only one that steps the route, opens
 * and closes sessions and moves the gate forward.  It waits for news: peers,
 * the LUN and the gate tell it when what it has asked for is there; and for the
 * host's own disk, which must know before anybody acts on it.
 * Workers and the status socket post events and read the copies under lock.
 */
#include "common/control/watchdog.h"
#include "plugin/route/router_impl.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/point.h"
#include "common/thread.h"
#include "lun/disk/quirk.h"
#include "lun/paths/configured.h"
#include "plugin/incident/incident.h"

#define REST_MS 5000 /* between two looks without news, when all is well */

struct gate *
router_gate(struct router *r)
{
    return &r->gate;
}

struct latency *
router_latency(struct router *r)
{
    return &r->latency;
}

bool
router_by_range(const struct router *r)
{
    return !atomic_load(&r->always_fences);
}

struct lun *
router_own_lun(struct router *r)
{
    return r->lun;
}

/* Local I/O needs only the LUN, so a failure stops nothing. */
void
router_publish_writes(struct router *r)
{
    struct pending fresh;
    int e;

    if (pending_is_visible(&r->pending, r->opt.cfg, router_lun_name(r)))
        return;
    e = pending_open(&fresh, r->opt.cfg, router_lun_name(r), r->opt.client);
    if (e < 0 && e != r->pending_error)
        log_warning("lun %s: cannot report this plugin's writes in %s: %s; "
                    "VM starts on other hosts wait meanwhile",
                    router_lun_name(r), r->opt.cfg->rundir, strerror(-e));
    r->pending_error = e;
    if (e < 0)
        return;
    gate_publish(&r->gate, &fresh.own->since_ms);
    pending_close(&r->pending);
    r->pending = fresh;
}

/* ---- the router's thread ----------------------------------------------- */

/* Since when our own paths are good, and not slow; 0: they are not. */
static uint64_t
quick_ms(const struct verdict *v)
{
    if (v->state == VERDICT_SLOW || v->good_ms == 0)
        return 0;
    return v->slow_ms > v->good_ms ? v->slow_ms : v->good_ms;
}

/* Linux keeps the requests of a blocked path, and sends them after its login. */
static bool
is_blocked(struct router *r, const struct monitor_status *m)
{
    struct lun_path paths[LUN_PATH_MAX];
    struct lun_map map;
    size_t n;

    if (!verdict_is(&m->verdict, VERDICT_GONE) || m->lun.wrong_id ||
        m->lun.paths_known == 0 || m->lun.registration != LUN_REGISTERED ||
        !lun_get_map(r->lun, &map))
        return false;
    n = lun_get_paths(r->lun, paths, LUN_PATH_MAX);
    for (size_t i = 0; i < MIN(n, LUN_PATH_MAX); i++)
        if (!paths[i].given_up)
            return true;
    return false;
}

/* An outage can begin and end between two looks of a peer. */
static bool
is_returning(struct router *r, const struct monitor_status *m)
{
    if (!verdict_is(&m->verdict, VERDICT_GONE) || m->lun.paths_known == 0 ||
        r->route.served_by != ROUTE_SELF)
        return false;
    if (!lun_paths_are_down(r->lun))
        return clock_ms() < r->down_ms + r->opt.lun->timers.probe_timeout;
    r->down_ms = clock_ms();
    return false;
}

/* The result of prove is read once for each fault, so a new one needs no reload. */
static bool
is_fence_costly(struct router *r, const struct monitor_status *m,
                const struct route_view *view)
{
    const struct scene s = {&r->route_opt, view, NULL, clock_ms()};
    bool fences = r->suspects.fences && !m->lun.own_initiator;

    if (r->route.fault.kind != FAULT_LATE && !view->hung) {
        r->cost_known = r->fence_cheap = false;
    } else if (fences && !r->cost_known &&
               (r->session || verdict_usable(&m->verdict) ||
                route_others_are_late(&r->route, &s))) {
        r->fence_cheap =
            quirk_cheap_abort(&m->lun.array, m->lun.id, r->opt.cfg->statedir);
        r->fence_stalls_all = quirk_fence_stalls_all(&m->lun.array, m->lun.id,
                                                     r->opt.cfg->statedir);
        r->cost_known = true;
    }
    return fences && !r->fence_cheap;
}

/* The keys show whether a registration or a peer's fence makes progress. */
static void
look_at_keys(struct router *r, const struct monitor_status *m,
             struct route_view *view)
{
    if (!r->route.left || !r->suspects.has_keys || m->lun.own_initiator ||
        verdict_is(&m->verdict, VERDICT_GONE))
        return;
    if (r->key_asked_ms || (r->move.fences_us && view->local_usable))
        monitor_read_keys(r->monitor);
    if (!r->key_asked_ms || m->lun.keyless_path[0] ||
        suspects_peers(&r->suspects))
        return;
    view->key_asked_ms = r->key_asked_ms;
    /* Commands that end in a conflict take time too, but change no key. */
    view->key_changed_ms = MAX(
        lun_refill_ms(r->lun),
        m->lun.changed_ms + (uint64_t)TIMERS_FENCE_COMMANDS * m->lun.change_ms);
    view->local_aborting = m->lun.aborting && view->local_usable;
}

static void
look(struct router *r, struct route_view *view, struct route_peer *peers,
     struct monitor_status *m)
{
    struct peers_lun want;
    struct lun_keys keys;
    struct gate_stats g;
    bool slow, moving = r->move.act != ROUTE_DO_NOTHING;

    monitor_get(r->monitor, m);
    router_weigh_protection(r, &m->lun);
    router_weigh_own_writes(r);
    if (!moving)
        router_learn(r, &m->lun);
    router_want(r, m, &keys, &want);
    want.calm =
        r->route.phase == ROUTE_LOCAL && m->verdict.state == VERDICT_GOOD;
    if (!moving) {
        tlsdir_mend(r->tls_dir); /* else a new connection says what is wrong */
        router_publish_writes(r);
        want.barred = suspects_barred(&r->suspects);
        peers_tend(r->peers, &want, router_peers_to_keep(r));
    }
    peers_view(r->peers, &want, peers);
    slow = r->opt.lun->redirect_when_slow;
    gate_get_stats(&r->gate, &g);
    *view = (struct route_view){
        .local_usable =
            verdict_usable(&m->verdict) && m->lun.known && !m->lun.wrong_id,
        .local_lost = m->verdict.state == VERDICT_LOST,
        .local_fenced = m->lun.registration == LUN_FENCED,
        .local_slow = slow && m->verdict.state == VERDICT_SLOW,
        .local_good_ms = slow ? quick_ms(&m->verdict) : m->verdict.good_ms,
        .local_steady_ms = m->verdict.steady_ms,
        .local_orphans = m->lun.orphans,
        .local_registered = m->lun.registration == LUN_REGISTERED,
        .own_initiator = m->lun.own_initiator,
        .local_logged_in = m->lun.logged_in,
        .local_nvme = m->lun.nvme,
        .local_failing = verdict_is(&m->verdict, VERDICT_FAILING),
        .local_wait_ms = verdict_wait_ms(&m->verdict, clock_ms()),
        .local_lag_ms = verdict_lag_ms(&m->verdict, clock_ms()),
        .local_probe_ms = m->verdict.pending_ms,
        .local_blocked = is_blocked(r, m),
        .local_responds =
            verdict_usable(&m->verdict) && !m->lun.own_initiator &&
            (m->one_path || evidence_is_lossy(m->evidence_ms, clock_ms()) ||
             m->verdict.latency_ms < r->opt.lun->timers.probe_timeout),
        .local_returning = is_returning(r, m),
        .local_reconnects = m->lun.reconnecting,
        .can_reconnect = m->lun.can_reconnect,
        .local_abort_ms = m->lun.abort_ms,
        .local_holds = m->lun.held > 0,
        .unsaved = r->save_error != 0,
        .local_dead_path = m->lun.paths_good < m->lun.paths_known ||
                           m->verdict.paths_removed > 0,
        .local_one_path = m->one_path,
        .oldest_ms = g.oldest_inside_ms,
        .waited_ms = MAX(g.stalled_ms, g.oldest_held_ms),
        .hung = r->session &&
                g.oldest_inside_ms > r->opt.lun->timers.io_timeout +
                                         2 * gate_latency_ms(&r->gate),
        .held = gate_is_held(&r->gate),
        .peers = peers,
        .suspects = &r->suspects,
    };
    if (r->protection.avoids_local) {
        view->local_usable = view->local_failing = false;
        view->local_lost = true;
    }
    r->latency_ms = m->verdict.latency_ms;
    r->reserve_ms = monitor_reserve_ms(m);
    view->fence_costly = is_fence_costly(r, m, view);
    view->fence_stalls_all = r->fence_stalls_all;
    view->fence_blocks_lun = quirk_is_scst(m->lun.array.vendor);
    memcpy(view->local_evidence_ms, m->evidence_ms, sizeof m->evidence_ms);
    look_at_keys(r, m, view);
    if (!moving)
        router_learn_protection(r, view, &m->verdict);
}

static void
tell_requests(struct router *r, const struct route_view *view)
{
    const struct gate_facts facts = {
        .size = r->want.size,
        .stalled_ms = r->route.stalled_ms,
        .suspects = r->suspects.n > 0,
        .fenced = suspects_always_fenced(&r->suspects),
        .doubts_local = r->doubts_local,
        .failing = route_is_last_resort(&r->route_opt, view),
    };

    gate_set_facts(&r->gate, &facts);
}

/* What serves, or did, is always told; tries may go on for days. */
static void
tell(struct router *r, enum route_phase before, bool was_shut)
{
    const struct route *t = &r->route;
    const char *peer =
        t->peer == ROUTE_SELF ? "" : peers_host(r->peers, t->peer)->name;
    unsigned withheld;

    if (t->phase != before && (!route_holds(before) || !route_holds(t->phase) ||
                               limit_allow(&r->tries, clock_ms(), &withheld)))
        log_info("lun %s: route %s -> %s%s%s (%s), generation %llu",
                 router_lun_name(r), route_phase_name(before),
                 route_phase_name(t->phase), peer[0] ? " via " : "", peer,
                 t->reason, (unsigned long long)t->generation);
    if (t->latch.shut && !was_shut)
        log_warning("lun %s: flap damping after %u route changes within an "
                    "hour: no failback until the local paths have been good "
                    "for an hour, or you run detourctl return",
                    router_lun_name(r), latch_count(&t->latch, clock_ms()));
    else if (!t->latch.shut && was_shut)
        log_info("lun %s: flap damping has ended; automatic failback is "
                 "possible again",
                 router_lun_name(r));
}

static void
record(struct router *r, const struct route_event *ev)
{
    const struct route *t = &r->route;
    struct incident_route now = {.open = !route_holds(t->phase)};

    if (t->phase == ROUTE_REDIRECTED)
        now.peer = peers_host(r->peers, t->peer)->name;
    if (t->phase == ROUTE_LOCAL &&
        (t->stalled_ms || (t->fault.kind && (r->wait == WAIT_MULTIPATH ||
                                             r->wait == WAIT_PATH_RETRY))))
        now.cause = ev->why ? ev->why : "the local paths are stalled";
    else if (t->phase != ROUTE_LOCAL && t->home_ms)
        now.cause = t->reason;
    else if (t->peer != ROUTE_SELF)
        now.cause = "the plugin started without usable local paths";
    incident_note_route(&now);
}

static void
note_wait(struct router *r, const struct route_view *view)
{
    const struct scene s = {&r->route_opt, view, NULL, clock_ms()};
    enum wait_reason before = r->wait;

    route_spend(&r->route, &s);
    r->wait = route_wait(&r->route, &s);
    r->spares_others = route_spares_others(&r->route, &s);
    r->move.may_postpone = route_may_postpone_failback(&r->route, &s);
    if (before != WAIT_NONE)
        incident_note_wait(wait_table[before].name, s.now_ms - r->wait_ms);
    if (r->wait != before)
        r->wait_ms = s.now_ms;
}

static void
publish(struct router *r, const struct route_view *view)
{
    SCOPED_LOCK(&r->lock);
    r->shown = r->route;
    memcpy(r->shown_peers, view->peers,
           peers_count(r->peers) * sizeof *view->peers);
    pthread_cond_broadcast(&r->known);
}

/* One event; what is to be done about it begins. */
static void
handle(struct router *r, const struct route_event *ev,
       const struct route_view *view)
{
    enum route_phase before = r->route.phase;
    bool was_shut = r->route.latch.shut;
    enum route_do act =
        route_step(&r->route, &r->route_opt, view, ev, clock_ms());

    if (ev->kind == ROUTE_EV_OPENED || ev->kind == ROUTE_EV_HOME)
        LOCKED(&r->lock, suspects_arrived(&r->suspects, r->route.peer,
                                          view->local_orphans));
    tell(r, before, was_shut);
    record(r, ev);
    if (before == ROUTE_LOCAL && r->route.phase != before)
        point_pass(POINT_LOST);
    tell_requests(r, view);
    r->news_ms = route_news_ms(&r->route, &r->route_opt, view, clock_ms());
    if (r->news_ms) {
        const struct scene s = {&r->route_opt, view, NULL, clock_ms()};

        peers_refresh(r->peers, r->news_ms, route_peers_to_test(&r->route, &s));
    }
    router_begin_move(r, act);
    note_wait(r, view);
    publish(r, view);
    if (route_holds(before) && !route_holds(r->route.phase)) {
        r->key_asked_ms = 0;
        point_pass(POINT_FORGET);
        router_save_carrier(r, false);
        point_pass(POINT_FORGOTTEN);
    }
}

/* Has the serving peer become read-only, while another route can write? */
static bool
peer_lost_writes(struct router *r, const struct route_view *view)
{
    bool other = view->local_usable;

    for (size_t i = 0; i < peers_count(r->peers); i++)
        other |= view->peers[i].ready && !view->peers[i].readonly;
    return other && view->peers[r->route.peer].readonly && !r->want.readonly;
}

/* What the router's thread sees for itself. */
static bool
noticed(struct router *r, const struct route_view *view, struct news *n)
{
    if (r->route.phase != ROUTE_REDIRECTED)
        return false;
    session_grow(r->session);
    n->ev = (struct route_event){.kind = ROUTE_EV_PEER_LOST, .why = n->why};
    if (session_broken(r->session, n->why, sizeof n->why))
        return true;
    /* A session keeps the flags that it was opened with. */
    if (session_limits(r->session)->skips_flushes &&
        lun_cache(r->lun) != VIEW_CACHE_NONE)
        router_reopen(r, "the LUN may have a write cache now");
    n->ev.kind = ROUTE_EV_PEER_DRAINS;
    snprintf(n->why, sizeof n->why, "the LUN is write-protected on the peer");
    if (peer_lost_writes(r, view))
        return true;
    snprintf(n->why, sizeof n->why, "the LUN is no longer write-protected");
    return session_limits(r->session)->readonly && !r->want.readonly;
}

/* An order, or a report about the route that we are still on. */
static bool
next_posted(struct router *r, struct news *n)
{
    uint64_t serial = r->route.left ? 0 : gate_serial(&r->gate);
    bool found = false;

    SCOPED_LOCK(&r->lock);
    while (r->nevents > 0 && !found) {
        *n = r->events[0];
        n->ev.why = n->why;
        memmove(r->events, r->events + 1, --r->nevents * sizeof *n);
        found = n->serial == 0 || n->serial == serial;
    }
    return found;
}

/* Sleep until something is posted or changed, or next_ms; false: stop. */
static bool
wait_for_news(struct router *r, uint64_t next_ms)
{
    SCOPED_LOCK(&r->lock);
    while (!r->changed && !r->closing && wait_cond(&r->wake, &r->lock, next_ms))
        ;
    r->changed = false;
    return !r->closing;
}

/* How long until the next look, if there are no news. */
static unsigned
rest_ms(struct router *r, const struct route_view *view)
{
    size_t ready = 0, n = peers_count(r->peers);

    if (r->news_ms)
        return r->news_ms;
    if (r->route.phase != ROUTE_LOCAL || view->local_wait_ms > 0 ||
        view->local_slow || r->suspects.n > 0 || r->parting)
        return ROUTE_REFRESH_MS;
    for (size_t i = 0; i < n; i++)
        ready += view->peers[i].ready;
    return view->local_usable &&
                   (ready == n || ready >= r->opt.lun->standby_peers)
               ? REST_MS
               : 1000;
}

/* The next event: how a move ended, what was noticed or posted, and at last
 * that time has passed.  false: nothing more can be done now. */
static bool
next_event(struct router *r, const struct monitor_status *m,
           const struct route_view *view, bool *ticked, struct news *n)
{
    if (r->move.act != ROUTE_DO_NOTHING)
        return router_move(r, n);
    if (*ticked)
        return false;
    if (r->route.deferred == ROUTE_EV_TICK) {
        if (noticed(r, view, n) || next_posted(r, n))
            return true;
        /* Whoever leaves a write unfinished reports it; nothing depends on
         * that. */
        if (gate_dirty(&r->gate) &&
            router_reopen(r, "a write did not complete"))
            return next_posted(r, n);
    }
    *ticked = true;
    n->ev = (struct route_event){.kind = ROUTE_EV_TICK};
    if (m->verdict.state == VERDICT_LOST || m->verdict.state == VERDICT_SLOW ||
        m->verdict.trouble_ms)
        n->ev.why = m->verdict.reason;
    else if (r->protection.avoids_local)
        n->ev.why = "the local device is write-protected";
    return true;
}

void *
router_thread(void *opaque)
{
    struct router *r = opaque;
    struct route_peer peers[ROUTE_PEERS_MAX];
    struct route_view view;
    struct monitor_status m;
    struct watchdog_loop w;
    struct news n;

    watchdog_join(&w, "the router", REST_MS);
    do {
        bool moved = r->move.act != ROUTE_DO_NOTHING, ticked = false;

        watchdog_turn(&w);
        look(r, &view, peers, &m);
        if (!moved) {
            router_tend_suspects(r, &view);
            router_tend_asides(r, &view);
        }
        while (!router_is_closing(r) && next_event(r, &m, &view, &ticked, &n)) {
            /* A command may be newer than the view, and is not repeated. */
            if (moved || n.ev.kind == ROUTE_EV_REDIRECT ||
                n.ev.kind == ROUTE_EV_RETURN)
                look(r, &view, peers, &m);
            if (router_drill_note(r, &n.ev, &view))
                handle(r, &n.ev, &view);
            moved = r->move.act != ROUTE_DO_NOTHING;
        }
        note_wait(r, &view);
        if (r->move.act != ROUTE_DO_NOTHING)
            continue;
        router_keep_proofs(r);
        router_ask_suspects(r, &view);
        router_retry_fences(r, &view);
    } while (wait_for_news(r, clock_ms() + rest_ms(r, &view)));
    watchdog_leave(&w);
    router_end_moves(r);
    router_end_retries(r);
    return NULL;
}
