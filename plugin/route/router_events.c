/* SPDX-License-Identifier: BSD-3-Clause */
/* What other threads tell the router's thread: errors of requests, and the
 * administrator's commands, which are checked here. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "lun/error_text.h"
#include "plugin/route/router_impl.h"

void
router_poke_locked(struct router *r)
{
    r->changed = true;
    pthread_cond_signal(&r->wake);
}

void
router_poke(void *opaque)
{
    struct router *r = opaque;

    LOCKED(&r->lock, router_poke_locked(r));
}

/* Appends an event for the router's thread.  An order replaces the one that
 * waits.  A report must not be lost: its sender has held the gate. */
static void
post(struct router *r, const struct news *n)
{
    size_t i = 0;

    SCOPED_LOCK(&r->lock);
    while (i < r->nevents && r->events[i].serial != n->serial)
        i++;
    if (i < EVENTS_MAX)
        r->events[i] = *n;
    if (i == r->nevents && i < EVENTS_MAX)
        r->nevents++;
    router_poke_locked(r);
}

void
router_report_error(struct router *r, enum route_event_kind kind,
                    uint64_t serial, int error)
{
    static const char *const causes[ROUTE_EVENTS] = {
        [ROUTE_EV_LOCAL_ERROR] = "path error: ",
        [ROUTE_EV_FENCED] = "reservation conflict",
        [ROUTE_EV_PEER_LOST] = "connection to the peer lost",
        [ROUTE_EV_PEER_ERROR] = "the peer reported an error: ",
        [ROUTE_EV_PEER_DRAINS] = "the peer is draining",
    };
    bool has_errno =
        kind == ROUTE_EV_LOCAL_ERROR || kind == ROUTE_EV_PEER_ERROR;
    struct news n = {.ev = {.kind = kind, .peer = ROUTE_SELF},
                     .serial = serial};

    if (kind == ROUTE_EV_LOCAL_ERROR)
        monitor_path_error(r->monitor, error);
    if (!gate_hold_serial(&r->gate, serial))
        return;
    if (kind == ROUTE_EV_LOCAL_ERROR)
        atomic_store(&r->failed_serial, serial);
    snprintf(n.why, sizeof n.why, "%s%s", causes[kind],
             has_errno ? lun_error_text(error) : "");
    if (kind != ROUTE_EV_FENCED && error == -EBADE)
        snprintf(n.why, sizeof n.why, "reservation conflict at the peer");
    post(r, &n);
}

bool
router_has_order(struct router *r)
{
    SCOPED_LOCK(&r->lock);
    for (size_t i = 0; i < r->nevents; i++)
        if (r->events[i].ev.kind == ROUTE_EV_REDIRECT)
            return true;
    return false;
}

bool
router_is_closing(struct router *r)
{
    SCOPED_LOCK(&r->lock);
    return r->closing;
}

bool
router_reopen(struct router *r, const char *why)
{
    struct news n = {
        .ev = {.kind = r->session ? ROUTE_EV_PEER_LOST : ROUTE_EV_FENCED,
               .peer = ROUTE_SELF},
        .serial = gate_serial(&r->gate),
    };

    if (!gate_hold_serial(&r->gate, n.serial))
        return false;
    snprintf(n.why, sizeof n.why, "%s", why);
    post(r, &n);
    return true;
}

/* Is that peer ready, or any for ROUTE_SELF?  Reads the connections, as the
 * status does: shown_peers is not updated during a move. */
static bool
can_redirect(struct router *r, int peer)
{
    struct route_peer peers[ROUTE_PEERS_MAX];
    struct route route = LOCKED(&r->lock, r->shown);
    struct monitor_status m;
    struct peers_lun want;
    struct lun_keys keys;

    monitor_get(r->monitor, &m);
    router_want(r, &m, &keys, &want);
    peers_view(r->peers, &want, peers);
    /* The route's own peer may have no standby connection left. */
    if (route.phase == ROUTE_OPENING || route.phase == ROUTE_REDIRECTED)
        peers[route.peer].ready = true;
    for (int i = 0; i < (int)peers_count(r->peers); i++)
        if ((peer == ROUTE_SELF || peer == i) && peers[i].ready)
            return true;
    return false;
}

int
router_redirect(struct router *r, const struct router_order *order, char *err,
                size_t len)
{
    struct news n = {.ev = {.kind = ROUTE_EV_REDIRECT,
                            .peer = ROUTE_SELF,
                            .for_ms = order->for_ms,
                            .drill = order->drill,
                            .fence = order->fence},
                     .why = "by order"};
    const char *peer = order->peer;

    if (peer && (n.ev.peer = peers_find(r->peers, peer)) == ROUTE_SELF) {
        snprintf(err, len, "%s is not a peer for LUN %s", peer,
                 r->opt.lun->name);
        return -ENOENT;
    }
    if (peer) { /* it may be more than standby_peers would keep connected */
        SCOPED_LOCK(&r->lock);
        r->asked_peer = n.ev.peer;
        r->asked_ms = clock_ms();
        router_poke_locked(r);
    }
    if (!can_redirect(r, n.ev.peer)) {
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
    post(r, &n);
    return 0;
}

void
router_return(struct router *r)
{
    struct news n = {.ev = {.kind = ROUTE_EV_RETURN, .peer = ROUTE_SELF},
                     .why = "by order"};

    post(r, &n);
}

/* errors: as router_confirm_dead */
static int
may_be_dead(struct router *r, const char *host, char *err, size_t len)
{
    int peer = peers_find(r->peers, host);
    const struct suspect *who;

    /* Its writes are in the target, so its power does not matter. */
    if (LOCKED(&r->lock,
               (who = suspects_find(&r->suspects, host)) && who->unfenced))
        return 0;
    if (strcmp(host, r->opt.cfg->self->name) == 0) {
        snprintf(err, len, "%s is the local host", host);
        return -EINVAL;
    }
    if (peer == ROUTE_SELF &&
        !LOCKED(&r->lock, suspects_find(&r->suspects, host)) &&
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
    router_poke_locked(r);
    return 0;
}
