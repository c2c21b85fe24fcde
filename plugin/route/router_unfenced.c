/* SPDX-License-Identifier: BSD-3-Clause */
/* Repeats the fences that an NVMe target has not completed (suspects.h).
 *
 * A try succeeds where the abort has completed after all, or anywhere once the
 * suspect has a new key.  So the ready peers and this host take turns. */
#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread.h"
#include "plugin/route/router_impl.h"

#define PAUSE_MS      100
#define PAUSE_MOST_MS 5000
#define LOCAL_MS      1000 /* a stop waits for it */
/* A try pauses the writes of a live host, which then get this many times as
 * long without one. */
#define REST_FACTOR  8
#define REST_MOST_MS 40000

static void
defer(struct router *r)
{
    log_warning(
        "lun %s: the target has not confirmed a fence: writes that "
        "overlap abandoned writes wait until it does; see detourctl status",
        router_lun_name(r));
    r->retry.failures = 0;
    r->retry.next_ms = 0;
}

bool
router_fence_failed(struct router *r, int to)
{
    bool fewer = LOCKED(&r->lock, suspects_fence_failed(&r->suspects, to));

    router_save_move(r, to);
    if (fewer)
        defer(r);
    return fewer;
}

static void *
fence_locally(void *opaque)
{
    struct router *r = opaque;
    uint64_t ms = LOCAL_MS + (uint64_t)TIMERS_FENCE_COMMANDS * r->reserve_ms;

    r->retry.error = lun_fence(r->lun, r->retry.host->number, clock_ms() + ms);
    router_poke(r);
    return NULL;
}

static bool
has_paths(const struct route_view *view, int host)
{
    return host == ROUTE_SELF ? view->local_usable : view->peers[host].ready;
}

static void
begin(struct router *r, const struct suspect *who, int by)
{
    struct retry *t = &r->retry;
    const struct peers_request rq = {
        .peer = by,
        .generation = r->route.generation,
        .id = r->want.id,
        .size = r->want.size,
        .fence = {who->host},
        .nfence = 1,
        .deadline_ms = clock_ms() + r->opt.lun->timers.open_timeout +
                       (uint64_t)TIMERS_FENCE_COMMANDS * r->reserve_ms,
        .aside = true,
    };

    t->host = who->host;
    t->serial = gate_serial(&r->gate) - !r->route.left;
    t->began_ms = clock_ms();
    t->error = -EINPROGRESS;
    t->asked = by == ROUTE_SELF ? NULL : peers_ask(r->peers, &rq);
    if (by == ROUTE_SELF ? thread_start(&t->thread, fence_locally, r) < 0
                         : !t->asked)
        t->host = NULL;
}

void
router_end_retries(struct router *r)
{
    struct retry *t = &r->retry;

    if (t->host && !t->asked)
        pthread_join(t->thread, NULL);
    session_close(t->asked);
    t->asked = NULL;
    t->host = NULL;
}

static void
hear(struct router *r)
{
    struct retry *t = &r->retry;
    const char *name = t->host->name;
    const struct suspect *who = suspects_find(&r->suspects, name);
    char why[256];
    int e = t->asked ? session_answer(t->asked, why, sizeof why) : t->error;

    if (e == -EINPROGRESS)
        return;
    router_end_retries(r);
    if (e < 0) {
        t->next_ms =
            clock_ms() +
            clock_patience_ms(PAUSE_MS, t->failures++, PAUSE_MOST_MS) +
            (t->disturbs
                 ? MIN(REST_FACTOR * (clock_ms() - t->began_ms), REST_MOST_MS)
                 : 0);
    } else if (suspects_needs_retry(&r->suspects, who)) {
        log_info("lun %s: host %s is fenced now", router_lun_name(r), name);
        router_writes_ended(r, name, t->serial);
    }
}

void
router_retry_fences(struct router *r, const struct route_view *view)
{
    const struct suspects *s = &r->suspects;
    size_t hosts = r->route_opt.npeers + 1;
    struct retry *t = &r->retry;

    if (t->host)
        hear(r);
    if (t->dead_path && !view->local_dead_path)
        t->next_ms = 0; /* the write may have been on that path */
    if (!t->local && r->route.served_by == ROUTE_SELF)
        t->next_ms = 0; /* a failback: the array accepts keys again */
    t->dead_path = view->local_dead_path;
    t->local = r->route.served_by == ROUTE_SELF;
    if (t->host || clock_ms() < t->next_ms)
        return;
    /* A try would take the connection that the route is about to need. */
    if (r->route.left && r->news_ms)
        return;
    for (size_t left = s->n * hosts; left > 0; left--) {
        const struct suspect *who = &s->list[++t->turn % s->n];
        int by = ROUTE_SELF + (int)(t->turn / s->n % hosts);

        if (suspects_needs_retry(s, who) && by != who->peer &&
            has_paths(view, by)) {
            t->disturbs = who->peer == ROUTE_SELF
                              ? r->route.phase == ROUTE_LOCAL
                              : has_paths(view, who->peer);
            begin(r, who, by);
            return;
        }
    }
}
