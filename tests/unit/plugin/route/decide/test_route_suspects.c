/* SPDX-License-Identifier: BSD-3-Clause */
/* The route's decisions: who may still carry our writes. */
#include "tests/unit/plugin/route/decide/route_world.h"

static void
test_route_dirty_leave_makes_the_carrier_a_suspect(void **state)
{
    struct world *w = *state;

    go_local(w);
    own_paths(w, false);
    peers_ready(w, 3);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    leave(w, true);
    assert_true(suspects_self(w));
    assert_int_equal(suspects_peers(&w->suspects), 0);
    /* refused: still suspected */
    assert_int_equal(step(w, ROUTE_EV_REFUSED, SELF), OPEN);
    assert_true(suspects_self(w));
    assert_int_equal(step(w, ROUTE_EV_OPENED, SELF), NOTHING);
    assert_false(suspects_self(w));

    peers_ready(w, 1);
    assert_int_equal(w->r.peer, 1);
    assert_int_equal(step(w, ROUTE_EV_PEER_LOST, SELF), OPEN);
    leave(w, true);
    assert_int_equal(suspects_peers(&w->suspects), 2);
    assert_false(suspects_self(w));
}

static void
test_route_clean_leave_suspects_nobody(void **state)
{
    struct world *w = *state;

    go_local(w);
    peers_ready(w, 7);
    assert_int_equal(step(w, ROUTE_EV_REDIRECT, SELF), OPEN);
    assert_true(w->r.leave_clean);
    leave(w, false);
    assert_false(suspects_self(w));
    assert_int_equal(suspects_peers(&w->suspects), 0);
}

/* Without reservations our own orphans, of known range, keep us from going
 * home, and from nothing else. */
static void
test_route_drain_own_orphans_go_by_range(void **state)
{
    struct world *w = *state;

    suspects_init(&w->suspects, false);
    go_local(w);
    own_paths(w, false);
    peers_ready(w, 1);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    leave(w, true);
    w->view.local_orphans = 3; /* what leaving made */
    assert_true(still_right(w));
    assert_int_equal(step(w, ROUTE_EV_OPENED, SELF), NOTHING);
    assert_int_equal(w->r.phase, REDIRECTED);
    assert_true(suspects_self(w)); /* a successor shall know */

    own_paths(w, true);
    peers_ready(w, 0);
    assert_int_equal(step(w, ROUTE_EV_PEER_LOST, SELF), NOTHING);
    assert_int_equal(w->r.phase, QUEUEING);
    w->view.local_orphans = 0;
    w->now += w->opt.retry_ms;
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), HOME);
    assert_int_equal(step(w, ROUTE_EV_HOME, SELF), NOTHING);
    assert_false(suspects_self(w));
}

/* A lost peer's orphans are of known range: another one serves, and the
 * suspicion stays until it is cleared. */
static void
test_route_drain_peers_orphans_go_by_range(void **state)
{
    struct world *w = *state;

    suspects_init(&w->suspects, false);
    go_redirected(w, 1);
    peers_ready(w, 5);
    assert_int_equal(step(w, ROUTE_EV_PEER_LOST, SELF), OPEN);
    leave(w, true);
    assert_true(still_right(w));
    assert_int_equal(step(w, ROUTE_EV_OPENED, SELF), NOTHING);
    assert_int_equal(w->r.phase, REDIRECTED);
    assert_int_equal(suspects_peers(&w->suspects), 2);
    own_paths(w, true);
    w->now += route_hold_down_ms(&w->r, &w->opt);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), HOME);
    assert_int_equal(step(w, ROUTE_EV_HOME, SELF), NOTHING);
    assert_int_equal(suspects_peers(&w->suspects), 2);
    cleared(w, 1);
    assert_int_equal(suspects_peers(&w->suspects), 0);
}

/* The peer that holds them has drained once it opens. */
static void
test_route_drain_opening_at_a_suspect_clears_it(void **state)
{
    struct world *w = *state;

    suspects_init(&w->suspects, false);
    go_redirected(w, 1);
    peers_ready(w, 7);
    assert_int_equal(step(w, ROUTE_EV_PEER_LOST, SELF), OPEN);
    assert_int_equal(w->r.peer, 1);
    leave(w, true);
    assert_int_equal(suspects_peers(&w->suspects), 2);
    assert_int_equal(step(w, ROUTE_EV_OPENED, SELF), NOTHING);
    assert_int_equal(suspects_peers(&w->suspects), 0);
}

/* Of a predecessor's writes no range is known: only the suspect itself can
 * tell that it has drained, neither another peer nor our own paths will do. */
static void
test_route_drain_unknown_ranges_hold_everything(void **state)
{
    struct world *w = *state;

    suspects_init(&w->suspects, false);
    inherit(w, 1);
    own_paths(w, true);
    peers_ready(w, 5);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), NOTHING);
    peers_ready(w, 7);
    w->now += w->opt.retry_ms;
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    assert_int_equal(w->r.peer, 1);
    assert_true(still_right(w));
    assert_int_equal(step(w, ROUTE_EV_OPENED, SELF), NOTHING);
    assert_int_equal(suspects_peers(&w->suspects), 0);
}

/* Two of them, of whom neither vouches for the other: each is asked aside. */
static void
test_route_drain_unknown_ranges_at_two_peers(void **state)
{
    struct world *w = *state;

    suspects_init(&w->suspects, false);
    inherit(w, 0);
    inherit(w, 1);
    peers_ready(w, 7);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), NOTHING);
    cleared(w, 0);
    w->now += w->opt.retry_ms;
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    assert_int_equal(w->r.peer, 1);
}

static void
test_route_drain_unknown_own_ranges_hold_everything(void **state)
{
    struct world *w = *state;

    suspects_init(&w->suspects, false);
    inherit(w, SELF);
    w->view.local_orphans = 1;
    own_paths(w, false);
    peers_ready(w, 7);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), NOTHING);
    w->view.local_orphans = 0;
    w->now += w->opt.retry_ms;
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    assert_int_equal(step(w, ROUTE_EV_OPENED, SELF), NOTHING);
    assert_false(suspects_self(w));
}

/* With reservations, too: nobody knows how to fence it. */
static void
test_route_stray_suspect_stops_everything(void **state)
{
    struct world *w = *state;

    inherit(w, SUSPECT_STRAY);
    own_paths(w, true);
    peers_ready(w, 7);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), NOTHING);
    assert_int_equal(w->r.phase, QUEUEING);
    cleared(w, SUSPECT_STRAY);
    w->now += w->opt.retry_ms;
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), HOME);
}

static void
test_route_reservations_make_suspects_no_obstacle(void **state)
{
    struct world *w = *state;

    inherit(w, SELF);
    inherit(w, 1);
    inherit(w, 2);
    w->view.local_orphans = 3;
    own_paths(w, false);
    peers_ready(w, 1);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), NOTHING);
    w->now += w->opt.settle_ms;
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    assert_true(still_right(w));
}

/* The answer was about the predecessor's writes, and those before the query. */
static void
test_route_drain_newer_writes_keep_a_suspect(void **state)
{
    struct world *w = *state;

    suspects_init(&w->suspects, false);
    inherit(w, 1);
    assert_non_null(suspects_obstacle(&w->suspects, SELF, 0));
    suspects_ended(&w->suspects, host(1).name, 1);
    assert_null(suspects_obstacle(&w->suspects, SELF, 0));
    assert_int_equal(suspects_peers(&w->suspects), 2);
}

static void
test_route_state_names_each_host_once(void **state)
{
    struct world *w = *state;
    const struct suspect used[] = {host(1), host(2)};
    struct state saved = {.local = true};

    inherit(w, 1);
    inherit(w, SUSPECT_STRAY);
    assert_int_equal(suspects_record(&w->suspects, used, 2, &saved), 0);
    assert_int_equal(saved.npeers, 3);
    assert_false(saved.local || saved.keyless);
    inherit(w, SELF);
    assert_int_equal(suspects_record(&w->suspects, used, 0, &saved), 0);
    assert_int_equal(saved.npeers, 2);
    assert_true(saved.local);
}

static void
test_route_predecessors_failed_write_stays_local_without_a_reservation(
    void **state)
{
    struct world *w = *state;
    struct suspects *s = &w->suspects;

    inherit(w, SELF);
    suspects_choose(s, LUN_RESERVATION_PENDING, NULL, 0, 0);
    suspects_doubt_local(s, true);
    assert_non_null(suspects_obstacle(s, 0, 0));
    assert_null(suspects_obstacle(s, SELF, 0));
    suspects_doubt_local(s, false);
    assert_null(suspects_obstacle(s, 0, 0));
}

static void
test_route_own_fence_is_retried_if_a_peer_is_barred_too(void **state)
{
    struct world *w = *state;
    struct suspects *s = &w->suspects;

    inherit(w, SELF);
    inherit(w, 0);
    suspects_fence_failed(s, 0);
    assert_null(suspects_obstacle(s, 0, 0)); /* that route fences this host */
    assert_false(suspects_needs_retry(s, suspects_find(s, host(SELF).name)));

    suspects_fence_failed(s, SELF);
    assert_non_null(suspects_obstacle(s, 0, 0));
    assert_non_null(suspects_obstacle(s, SELF, 0));
    assert_true(suspects_needs_retry(s, suspects_find(s, host(SELF).name)));
    assert_false(suspects_needs_retry(s, suspects_find(s, host(0).name)));

    suspects_ended(s, host(SELF).name, 0);
    assert_null(suspects_obstacle(s, SELF, 0));
    assert_non_null(suspects_obstacle(s, 0, 0));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        ROUTE_TEST(test_route_dirty_leave_makes_the_carrier_a_suspect),
        ROUTE_TEST(test_route_clean_leave_suspects_nobody),
        ROUTE_TEST(test_route_drain_own_orphans_go_by_range),
        ROUTE_TEST(test_route_drain_peers_orphans_go_by_range),
        ROUTE_TEST(test_route_drain_opening_at_a_suspect_clears_it),
        ROUTE_TEST(test_route_drain_unknown_ranges_hold_everything),
        ROUTE_TEST(test_route_drain_unknown_ranges_at_two_peers),
        ROUTE_TEST(test_route_drain_unknown_own_ranges_hold_everything),
        ROUTE_TEST(test_route_stray_suspect_stops_everything),
        ROUTE_TEST(test_route_reservations_make_suspects_no_obstacle),
        ROUTE_TEST(test_route_drain_newer_writes_keep_a_suspect),
        ROUTE_TEST(test_route_state_names_each_host_once),
        ROUTE_TEST(
            test_route_predecessors_failed_write_stays_local_without_a_reservation),
        ROUTE_TEST(test_route_own_fence_is_retried_if_a_peer_is_barred_too),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
