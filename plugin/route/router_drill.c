/* SPDX-License-Identifier: BSD-3-Clause */
/* A drill: a manual redirect whose peer fences this host without need.
 *
 * The move is that of a real failover, except that it begins on healthy paths
 * and is given up unless their requests complete.  No write is abandoned, so
 * this host is no suspect, and any route may follow a fence that has failed. */
#include <stdio.h>

#include "common/clock.h"
#include "lun/paths/report.h"
#include "plugin/route/router_impl.h"

/* If no failback succeeds for this long, the peer is all that the VMs have. */
#define FAILBACK_MS 60000

static void
conclude(struct router *r, const char *error)
{
    r->drill.moving = r->drill.fences = false;
    SCOPED_LOCK(&r->lock);
    r->drill.count++;
    snprintf(r->drill.error, sizeof r->drill.error, "%s", error);
}

static const char *
obstacle(struct router *r, const struct route_event *ev,
         const struct route_view *view)
{
    if (r->route.phase != ROUTE_LOCAL || !view->local_usable || view->held)
        return "I/O is not on healthy local paths";
    if (r->suspects.n > 0 || view->local_orphans > 0)
        return "abandoned writes may still reach the LUN";
    if (ev->peer == ROUTE_SELF || !view->peers[ev->peer].ready)
        return "the peer is not ready";
    if (ev->fence && !suspects_always_fenced(&r->suspects))
        return "the LUN is not reserved";
    /* A bad disk must show before requests are held. */
    if (router_save_move(r, ev->peer) < 0)
        return "the route cannot be saved in the state directory";
    return NULL;
}

static void
follow(struct router *r, struct route_event *ev)
{
    if (r->route.phase == ROUTE_LOCAL || ev->kind == ROUTE_EV_REDIRECT ||
        clock_ms() >= r->drill.end_ms)
        r->drill.running = false;
    if (!r->drill.running || ev->kind != ROUTE_EV_PEER_ERROR)
        return;
    ev->drill = true;
    SCOPED_LOCK(&r->lock);
    snprintf(r->drill.error, sizeof r->drill.error, "%s", ev->why);
}

bool
router_in_drill(const struct router *r)
{
    return r->drill.running;
}

bool
router_drill_note(struct router *r, struct route_event *ev,
                  const struct route_view *view)
{
    const char *why;

    follow(r, ev);
    if (r->drill.moving && ev->kind == ROUTE_EV_REFUSED) {
        ev->drill = true;
        conclude(r, ev->why);
    } else if (r->drill.moving) {
        conclude(r,
                 ev->kind == ROUTE_EV_OPENED && r->route.peer == r->drill.peer
                     ? ""
                     : "the peer is not ready");
    }
    if (ev->kind != ROUTE_EV_REDIRECT || !ev->drill)
        return true;
    why = obstacle(r, ev, view);
    if (why) {
        conclude(r, why);
        return false;
    }
    r->drill.running = true;
    r->drill.moving = true;
    r->drill.end_ms = clock_ms() + ev->for_ms + FAILBACK_MS;
    r->drill.fences = ev->fence;
    r->drill.peer = ev->peer;
    ev->why = "drill";
    return true;
}

json_t *
router_drill_status(struct router *r)
{
    SCOPED_LOCK(&r->lock);
    return json_pack("{sI so?}", "count", (json_int_t)r->drill.count, "error",
                     r->drill.error[0] ? report_text(r->drill.error) : NULL);
}
