/* SPDX-License-Identifier: BSD-3-Clause */
/* A route and the world around it, for the tests of its decisions. */
#ifndef DETOUR_TESTS_ROUTE_WORLD_H
#define DETOUR_TESTS_ROUTE_WORLD_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "plugin/route/decide/route.h"
#include "plugin/route/decide/suspects.h"

#define PEERS 3
#define SELF  ROUTE_SELF
#define START 10000

#define QUEUEING   ROUTE_QUEUEING
#define OPENING    ROUTE_OPENING
#define REDIRECTED ROUTE_REDIRECTED
#define RETURNING  ROUTE_RETURNING
#define LOCAL      ROUTE_LOCAL

#define NOTHING ROUTE_DO_NOTHING
#define OPEN    ROUTE_DO_OPEN
#define HOME    ROUTE_DO_HOME

static const struct route_options normal = {
    .npeers = PEERS,
    .failback_after_ms = 10000,
    .failback_max_ms = 300000,
    .failback_jitter_ms = 500,
    .settle_ms = 1000,
    .retry_ms = 500,
    .switch_limit = 10,
};

/* A route and the world around it. */
struct world {
    struct route_options opt;
    struct route r;
    struct suspects suspects;
    struct route_peer peers[PEERS];
    struct route_view view;
    uint64_t now;
    uint64_t for_ms; /* of orders to redirect */
};

static inline void
world_init(struct world *w)
{
    memset(w, 0, sizeof *w);
    w->opt = normal;
    w->now = START;
    for (int i = 0; i < PEERS; i++) /* as if they answered at once */
        w->peers[i].evidence_ms[EVIDENCE_PROBED] =
            w->peers[i].evidence_ms[EVIDENCE_WHOLE] = UINT64_MAX;
    w->view.peers = w->peers;
    w->view.suspects = &w->suspects;
    suspects_init(&w->suspects, true);
    route_init(&w->r, &w->opt, 0, w->now);
}

/* A peer, SELF or SUSPECT_STRAY. */
static inline struct suspect
host(int peer)
{
    return (struct suspect){.name = {(char)('c' + peer)}, .peer = peer};
}

/* The predecessor left writes with it. */
static inline void
inherit(struct world *w, int peer)
{
    struct suspect who = host(peer);

    suspects_inherit(&w->suspects, &who, false);
}

/* Its writes have ended. */
static inline void
cleared(struct world *w, int peer)
{
    suspects_ended(&w->suspects, host(peer).name, 0);
}

static inline bool
suspects_self(const struct world *w)
{
    return suspects_find(&w->suspects, host(SELF).name) != NULL;
}

/* What the router does when it leaves a route. */
static inline void
leave_with(struct world *w, struct unfinished unfinished)
{
    struct suspect carrier = host(w->r.served_by);

    suspects_left(&w->suspects, &carrier, unfinished);
    route_left(&w->r);
}

static inline void
leave(struct world *w, bool dirty)
{
    leave_with(w, (struct unfinished){.writes = dirty});
}

/* May the move go on, now that the route has been left? */
static inline bool
still_right(const struct world *w)
{
    return !suspects_obstacle(&w->suspects,
                              w->r.phase == OPENING ? w->r.peer : SELF,
                              w->view.local_orphans);
}

/* Each test's world, as *state. */
static inline int
setup(void **state)
{
    static struct world w;

    world_init(&w);
    *state = &w;
    return 0;
}

#define ROUTE_TEST(test) cmocka_unit_test_setup(test, setup)

static inline enum route_do
step(struct world *w, enum route_event_kind kind, int peer)
{
    struct route_event ev = {
        .kind = kind, .peer = peer, .why = "test", .for_ms = w->for_ms};
    bool arrives = (w->r.phase == OPENING && kind == ROUTE_EV_OPENED) ||
                   (w->r.phase == RETURNING && kind == ROUTE_EV_HOME);
    enum route_do act = route_step(&w->r, &w->opt, &w->view, &ev, w->now);

    if (arrives)
        suspects_arrived(&w->suspects, w->r.peer, w->view.local_orphans);
    return act;
}

static inline void
own_paths(struct world *w, bool work)
{
    w->view.local_usable = w->view.local_registered = work;
    w->view.local_lost = !work;
    w->view.local_good_ms = work ? w->now : 0;
}

static inline void
peers_ready(struct world *w, unsigned bits)
{
    for (int i = 0; i < PEERS; i++)
        w->peers[i].ready = bits >> i & 1;
}

/* What the router does with an action that ends well. */
static inline void
succeed(struct world *w, enum route_do act, bool dirty)
{
    if (act == ROUTE_DO_NOTHING)
        return;
    leave(w, dirty);
    assert_int_equal(
        step(w, act == ROUTE_DO_OPEN ? ROUTE_EV_OPENED : ROUTE_EV_HOME, SELF),
        NOTHING);
}

static inline void
go_local(struct world *w)
{
    own_paths(w, true);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), HOME);
    succeed(w, ROUTE_DO_HOME, false);
    assert_int_equal(w->r.phase, LOCAL);
}

/* Through peer, our own paths being lost. */
static inline void
go_redirected(struct world *w, int peer)
{
    own_paths(w, false);
    peers_ready(w, 1u << peer);
    w->now += ROUTE_LOGIN_MS;
    succeed(w, step(w, ROUTE_EV_TICK, SELF), false);
    assert_int_equal(w->r.phase, REDIRECTED);
    assert_int_equal(w->r.peer, peer);
}

#endif
