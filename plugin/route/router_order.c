/* SPDX-License-Identifier: BSD-3-Clause */
/* What people tell the router to do: checked here, done by its thread. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "plugin/route/router_impl.h"

int
router_redirect(struct router *r, const struct router_order *order, char *err,
                size_t len)
{
    struct news n = {.ev = {.kind = ROUTE_EV_REDIRECT,
                            .peer = ROUTE_SELF,
                            .for_ms = order->for_ms},
                     .why = "by order"};
    const char *peer = order->peer;
    bool ready = false;

    if (peer && (n.ev.peer = peers_find(r->peers, peer)) == ROUTE_SELF) {
        snprintf(err, len, "%s is not a peer for LUN %s", peer,
                 r->opt.lun->name);
        return -ENOENT;
    }
    pthread_mutex_lock(&r->lock);
    for (int i = 0; i < (int)peers_count(r->peers); i++) {
        if (n.ev.peer == ROUTE_SELF || n.ev.peer == i)
            ready = ready || r->shown_peers[i].ready ||
                    (r->shown.phase == ROUTE_REDIRECTED && r->shown.peer == i);
    }
    if (!ready && peer) {
        r->asked_peer = n.ev.peer;
        r->asked_ms = clock_ms();
        r->changed = true;
        pthread_cond_signal(&r->wake);
    }
    pthread_mutex_unlock(&r->lock);
    if (!ready) {
        if (peer)
            snprintf(err, len,
                     "%s is not ready to serve LUN %s; checking it now: see "
                     "detourctl status, then try again",
                     peer, r->opt.lun->name);
        else
            snprintf(err, len,
                     "no peer is ready to serve LUN %s: see detourctl status",
                     r->opt.lun->name);
        return -EHOSTUNREACH;
    }
    router_post(r, &n);
    return 0;
}

const char *
router_must_stay(struct router *r)
{
    struct monitor_status m;
    struct gate_stats g;
    struct route t = LOCKED(&r->lock, r->shown);

    gate_get_stats(&r->gate, &g);
    monitor_get(r->monitor, &m);
    if (t.phase != ROUTE_LOCAL)
        return "I/O is not on the local paths: reload again when detourctl "
               "status shows the route as local";
    if (!r->route_opt.reservations &&
        (g.orphans > 0 || g.dirty || t.suspect_self || t.suspect_peers))
        return "abandoned writes may still reach the LUN: reload again when "
               "detourctl status shows no suspects and no orphans";
    /* a read too keeps the lock that a successor waits for: block_succeed */
    if (m.probes_stuck + m.lun.orphans + m.lun.orphan_reads > 0)
        return "I/O hangs on the local paths: reload again when detourctl "
               "status shows no orphans, no orphan reads and no stuck probe";
    return NULL;
}

void
router_return(struct router *r)
{
    struct news n = {.ev = {.kind = ROUTE_EV_RETURN, .peer = ROUTE_SELF},
                     .why = "by order"};

    router_post(r, &n);
}

static bool
is_stray(struct router *r, const char *host)
{
    SCOPED_LOCK(&r->lock);
    for (size_t i = 0; i < r->nstrays; i++)
        if (strcmp(r->strays[i].name, host) == 0)
            return true;
    return false;
}

/* errors: as router_confirm_dead */
static int
may_be_dead(struct router *r, const char *host, char *err, size_t len)
{
    int peer = peers_find(r->peers, host);

    if (strcmp(host, r->opt.cfg->self->name) == 0) {
        snprintf(err, len, "%s is the local host", host);
        return -EINVAL;
    }
    if (peer == ROUTE_SELF && !is_stray(r, host) &&
        !config_host(r->opt.cfg, host)) {
        snprintf(err, len, "there is no host %s", host);
        return -ENOENT;
    }
    if (peer != ROUTE_SELF && peers_answers(r->peers, peer)) {
        snprintf(err, len, "%s is not dead: its proxy is responding", host);
        return -EBUSY;
    }
    return 0;
}

int
router_confirm_dead(struct router *r, const char *host, const char *by,
                    char *err, size_t len)
{
    int e = may_be_dead(r, host, err, len);

    if (e < 0)
        return e;
    SCOPED_LOCK(&r->lock);
    if (r->dead[0] && strcmp(r->dead, host) != 0) {
        snprintf(err, len,
                 "confirm-dead for %s is still in progress: try again",
                 r->dead);
        return -EBUSY;
    }
    snprintf(r->dead, sizeof r->dead, "%s", host);
    snprintf(r->dead_by, sizeof r->dead_by, "%s", by);
    r->changed = true;
    pthread_cond_signal(&r->wake);
    return 0;
}
