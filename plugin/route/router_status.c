/* SPDX-License-Identifier: BSD-3-Clause */
/* What the router answers to GET /status. */
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "lun/paths/report.h"
#include "plugin/incident/incident.h"
#include "plugin/route/router_impl.h"

static json_t *
suspects(struct router *r)
{
    json_t *a = json_array();

    SCOPED_LOCK(&r->lock);
    for (size_t i = 0; i < r->suspects.n; i++)
        json_array_append_new(a, json_string(r->suspects.list[i].name));
    return a;
}

static json_t *
unfenced(struct router *r)
{
    SCOPED_LOCK(&r->lock);
    for (size_t i = 0; i < r->suspects.n; i++)
        if (r->suspects.list[i].unfenced)
            return json_string(r->suspects.list[i].name);
    return json_null();
}

static json_t *
reason(struct router *r, const char *otherwise)
{
    const struct suspects *s = &r->suspects;

    SCOPED_LOCK(&r->lock);
    for (size_t i = 0; i < s->n; i++)
        if (suspects_is_unreachable(s, &s->list[i]))
            return json_sprintf(
                "host %s may hold stale writes and is no longer "
                "a peer: see confirm-dead in detourctl(8)",
                s->list[i].name);
    return report_text(otherwise);
}

/* How often each phase was entered, by what. */
static json_t *
entered(const struct route *t)
{
    json_t *a = json_array();

    for (unsigned p = 0; p < ROUTE_PHASES; p++) {
        for (unsigned k = 0; k < ROUTE_EVENTS; k++) {
            if (t->entered[p][k] > 0 || route_may_enter(p, k))
                json_array_append_new(
                    a, json_pack("{ss ss sI}", "phase", route_phase_name(p),
                                 "cause", route_event_name(k), "count",
                                 (json_int_t)t->entered[p][k]));
        }
    }
    return a;
}

static double
redirected_s(const struct route *t)
{
    uint64_t ms = t->redirected_ms;

    if (t->phase == ROUTE_REDIRECTED)
        ms += clock_ms() - t->since_ms;
    return (double)ms / 1000;
}

/* Of an order that ends by itself. */
static json_t *
manual_left_s(const struct route *t)
{
    uint64_t now = clock_ms();

    if (!t->manual || t->manual_until_ms == 0)
        return json_null();
    return json_real(t->manual_until_ms > now
                         ? (double)(t->manual_until_ms - now) / 1000
                         : 0);
}

#define SAVE_HANGS_MS 5000

/* returns: NULL if the state directory works */
static json_t *
save_error(struct router *r)
{
    uint64_t since_ms = r->saving_ms;
    int e = r->save_error;

    if (since_ms && clock_ms() > since_ms + SAVE_HANGS_MS)
        return json_sprintf("%s does not respond", r->opt.cfg->statedir);
    return e ? json_string(strerror(-e)) : NULL;
}

/* detourctl status prints these two texts with every wait. */
static json_t *
spared_wait(const struct route *t, const struct lun_status *st)
{
    bool is_known = t->phase == ROUTE_LOCAL && st->lossy_path[0];

    return json_pack(
        "{ss so}", "for", "Linux, because a fence would stall every host",
        "until",
        json_sprintf("Linux times out the command, or the faulty path is taken "
                     "out of use (multipathd fail path %s)",
                     is_known ? st->lossy_path : "NAME"));
}

static json_t *
report_wait(struct router *r, const struct route *t,
            const struct lun_status *st)
{
    enum wait_reason why = r->wait;
    const struct wait_row *w = &wait_table[why];
    json_t *wait;

    if (why == WAIT_NONE)
        return json_null();
    wait = json_pack(
        "{ss ss ss sb sb so}", "name", w->name, "for", w->what, "until",
        w->until, "safety", w->kind == WAIT_SAFETY, "spares_others",
        r->spares_others || why == WAIT_DROPPED, "detail",
        st->key_path[0] && route_holds(t->phase)
            ? json_sprintf("the registration waits on path %s", st->key_path)
            : reason(r, t->failure));
    if (why == WAIT_MULTIPATH && r->spares_others)
        json_object_update_new(wait, spared_wait(t, st));
    return wait;
}

static double
backoff_left_s(const struct route *t)
{
    uint64_t now = clock_ms();

    return t->backoff_until_ms > now
               ? (double)(t->backoff_until_ms - now) / 1000
               : 0;
}

static json_t *
report_route(struct router *r, const struct route *t,
             const struct lun_status *st)
{
    json_t *peer = t->peer == ROUTE_SELF
                       ? json_null()
                       : json_string(peers_host(r->peers, t->peer)->name);

    return json_pack(
        "{ss sf so so sI sb so sb sI so sI so sf sf sf so? so so sb}", "phase",
        route_phase_name(t->phase), "since_s",
        (double)(clock_ms() - t->since_ms) / 1000, "reason",
        reason(r, t->reason), "peer", peer, "generation",
        (json_int_t)t->generation, "manual", t->manual, "manual_left_s",
        manual_left_s(t), "latched", t->latch.shut, "hour_switches",
        (json_int_t)latch_count(&t->latch, clock_ms()), "suspects", suspects(r),
        "changes", (json_int_t)t->changes, "entered", entered(t),
        "redirected_s", redirected_s(t), "hold_down_s",
        (double)route_hold_down_ms(t, &r->route_opt) / 1000, "backoff_left_s",
        backoff_left_s(t), "save_error", save_error(r), "unfenced", unfenced(r),
        "wait", report_wait(r, t, st), "local_protected",
        LOCKED(&r->lock, r->protection.avoids_local));
}

json_t *
router_status(struct router *r)
{
    struct gate_stats g;
    struct monitor_status m;
    struct peers_lun want;
    struct lun_keys keys;
    struct route t = LOCKED(&r->lock, r->shown);

    gate_get_stats(&r->gate, &g);
    monitor_get(r->monitor, &m);
    router_want(r, &m, &keys, &want);
    return json_pack(
        "{ss si ss ss ss ss sf so s{sI sI sI sI sI sI sI sI sI sb} so so so so "
        "so}",
        "process", "plugin", "pid", (int)getpid(), "version", DETOUR_VERSION,
        "host", r->opt.cfg->self->name, "lun", r->opt.lun->name, "client",
        r->opt.client, "uptime_s",
        (double)(clock_real_ms() - r->started_ms) / 1000, "route",
        report_route(r, &t, &m.lun), "queue", "held", (json_int_t)g.held,
        "oldest_ms", (json_int_t)g.oldest_ms, "oldest_held_ms",
        (json_int_t)g.oldest_held_ms, "inflight", (json_int_t)g.inside,
        "oldest_inflight_ms", (json_int_t)g.stalled_ms, "stall_ms",
        (json_int_t)incident_stall_ms(g.no_progress_ms), "longest_stall_ms",
        (json_int_t)g.longest_wait_ms, "answered", (json_int_t)g.answered,
        "orphans", (json_int_t)g.orphans, "given_up", g.dirty, "latency",
        latency_json(&r->latency), "lun_status", report_lun(r->lun, &m),
        "peers", peers_report(r->peers, &want), "configuration",
        report_configuration(r->opt.cfg, r->opt.lun), "drill",
        router_drill_status(r));
}

const char *
router_must_stay(struct router *r)
{
    struct monitor_status m;
    struct gate_stats g;

    gate_get_stats(&r->gate, &g);
    monitor_get(r->monitor, &m);
    if (LOCKED(&r->lock, r->shown.phase) != ROUTE_LOCAL)
        return "I/O is not on the local paths: reload again when detourctl "
               "status shows the route as local";
    if (LOCKED(&r->lock, r->suspects.n > 0 || (!r->suspects.fences &&
                                               (g.orphans > 0 || g.dirty))))
        return "abandoned writes may still reach the LUN: reload again when "
               "detourctl status shows no suspects and no orphans";
    /* a read too keeps the lock that a successor waits for: block_succeed */
    if (m.probes_stuck + m.lun.orphans + m.lun.orphan_reads > 0)
        return "I/O hangs on the local paths: reload again when detourctl "
               "status shows no orphans, no orphan reads and no stuck probe";
    return NULL;
}
