/* SPDX-License-Identifier: BSD-3-Clause */
/* Performing the route's decisions: orders to redirect and to return. */
#include "tests/unit/plugin/route/router_parts.h"

static void
test_router_order_connects_to_the_peer_it_names(void **state)
{
    char err[256];

    (void)state;
    lun.standby_peers = 1;
    t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL);
    assert_int_equal(redirect("c", err, sizeof err), -EHOSTUNREACH);
    assert_non_null(strstr(err, "c is not ready to serve LUN vm"));
    eventually(count(&t.links[1]) > 0);
    LOCKED(t.ready[1] = true);
    news();
    eventually(redirect("c", err, sizeof err) == 0);
    eventually(where() == GATE_PEER);
    assert_int_equal(t.asked.peer, 1);
    assert_int_equal(redirect("x", err, sizeof err), -ENOENT);
}

/* No event is handled until the registration ends. */
static void
test_router_redirect_sees_peers_change_during_a_move(void **state)
{
    char err[256];

    (void)state;
    t.register_hangs = true;
    t.ready[1] = true;
    start();
    eventually(count(&t.registers) > 0);
    LOCKED(t.ready[0] = true; t.ready[1] = false);
    assert_int_equal(redirect("c", err, sizeof err), -EHOSTUNREACH);
    assert_int_equal(redirect("b", err, sizeof err), 0);
    LOCKED(t.register_hangs = false);
    eventually(where() == GATE_PEER);
    assert_int_equal(t.asked.peer, 0);
}

/* c is connected only because b was not ready at first. */
static void
test_router_redirect_keeps_a_surplus_peer_connected(void **state)
{
    char err[256];

    (void)state;
    lun.standby_peers = 1;
    t.register_hangs = true;
    t.ready[1] = true;
    start();
    eventually(count(&t.registers) > 0);
    LOCKED(t.ready[0] = true);
    assert_int_equal(redirect("c", err, sizeof err), 0);
    LOCKED(t.register_hangs = false);
    eventually(where() == GATE_PEER);
    assert_int_equal(t.asked.peer, 1);
}

static void
test_router_redirect_sees_peers_change_during_a_save(void **state)
{
    char err[256];

    (void)state;
    start_and_go_to_b();
    LOCKED(t.local_save_hangs = true);
    router_return(router);
    eventually(where() == GATE_LOCAL && !on_disk("b"));
    LOCKED(t.ready[1] = true);
    assert_int_equal(redirect("c", err, sizeof err), 0);
    LOCKED(t.local_save_hangs = false);
    eventually(where() == GATE_PEER);
    assert_int_equal(t.asked.peer, 1);
}

/* Its connections do not stand by while they answer the first request. */
static void
test_router_redirect_accepts_the_peer_that_is_being_opened(void **state)
{
    char err[256];

    (void)state;
    lun.timers.open_timeout = 60000;
    t.ready[0] = t.open_hangs = true;
    start();
    eventually(where() == GATE_LOCAL);
    eventually(redirect("b", err, sizeof err) == 0);
    eventually(count(&t.opens) > 0);
    LOCKED(t.ready[0] = false);
    assert_int_equal(redirect("b", err, sizeof err), 0);
    LOCKED(t.ready[0] = true; t.open_hangs = false);
    news();
    eventually(where() == GATE_PEER);
}

/* What the status tells of the route under key. */
static double
told_of_route(const char *key)
{
    json_t *status = router_status(router);
    const json_t *v = json_object_get(json_object_get(status, "route"), key);
    double told = json_is_boolean(v) ? json_is_true(v) : json_number_value(v);

    json_decref(status);
    return told;
}

static bool
manual(void)
{
    return told_of_route("manual") != 0;
}

/* The order ends what another order began, also when nothing else can be done
 * about it yet. */
static void
test_router_return_without_paths_waits_for_them(void **state)
{
    char err[256];

    (void)state;
    lun.timers.failback_after = 50;
    t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL);
    assert_int_equal(redirect(NULL, err, sizeof err), 0);
    eventually(manual() && where() == GATE_PEER);
    LOCKED(t.local_usable = false);
    look_again();
    router_return(router);
    eventually(!manual());
    assert_int_equal(where(), GATE_PEER);
    LOCKED(t.local_usable = true);
    news();
    eventually(where() == GATE_LOCAL);
}

static double
manual_left_s(void)
{
    return told_of_route("manual_left_s");
}

/* Nobody has to give a second order, nor to wait for the time. */
static void
test_router_order_for_a_time_ends_by_itself(void **state)
{
    const struct router_order hour = {.for_ms = 3600000};
    const struct router_order moment = {.for_ms = 50};
    char err[256];

    (void)state;
    t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL);
    eventually(router_redirect(router, &hour, err, sizeof err) == 0);
    eventually(manual() && where() == GATE_PEER);
    assert_true(manual_left_s() > 3500 && manual_left_s() <= 3600);
    assert_int_equal(router_redirect(router, &moment, err, sizeof err), 0);
    eventually(where() == GATE_LOCAL);
    assert_false(manual());
}

/* One that began anew would wait for what hangs. */
static void
test_router_must_stay_while_reads_hang(void **state)
{
    (void)state;
    start();
    eventually(!router_must_stay(router));
    assert_int_equal(where(), GATE_LOCAL);
    LOCKED(t.lun.orphan_reads = 1);
    assert_non_null(router_must_stay(router));
    LOCKED(t.lun.orphan_reads = 0);
    assert_null(router_must_stay(router));
}

static void
start_reserved(void)
{
    t.lun.reservation = LUN_RESERVATION_MADE;
    t.ready[0] = t.ready[1] = true;
    start();
    eventually(where() == GATE_LOCAL);
    look_again();
}

static void
order_drill(void)
{
    const struct router_order order = {
        .peer = "b", .for_ms = 50, .drill = true, .fence = true};
    char err[256];

    eventually(router_redirect(router, &order, err, sizeof err) == 0);
}

/* error: a part of it, or NULL for none. */
static bool
drill_ended_with(const char *error)
{
    json_auto_t *status = router_status(router);
    const json_t *drill = json_object_get(status, "drill");
    const char *text = json_string_value(json_object_get(drill, "error"));

    return json_integer_value(json_object_get(drill, "count")) == 1 &&
           (error ? text && strstr(text, error) : !text);
}

static void
test_drill_has_this_host_fenced_and_ends_by_itself(void **state)
{
    (void)state;
    start_reserved();
    order_drill();
    eventually(drill_ended_with(NULL) && where() == GATE_LOCAL);
    assert_int_equal(t.asked.name.nfence, 1);
    assert_int_equal(count(&t.fence_news[LUN_FENCE_CONFIRMED]), 1);
}

static void
test_drill_is_given_up_rather_than_a_write(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};

    (void)state;
    start_reserved();
    assert_int_equal(gate_enter(router_gate(router), &rq, 0), 0);
    order_drill();
    eventually(drill_ended_with("did not complete"));
    look_again();
    assert_int_equal(where(), GATE_LOCAL);
    assert_false(gate_is_cut(router_gate(router)));
    assert_int_equal(count(&t.opens), 0);
    assert_false(manual());
    gate_finish(router_gate(router), &rq);
}

static void
test_drill_leaves_a_redirected_host_alone(void **state)
{
    (void)state;
    start_and_go_to_b();
    order_drill();
    eventually(drill_ended_with("not on healthy local paths"));
    assert_true(manual() && manual_left_s() == 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_router_order_connects_to_the_peer_it_names),
        TEST(test_router_redirect_sees_peers_change_during_a_move),
        TEST(test_router_redirect_sees_peers_change_during_a_save),
        TEST(test_router_redirect_keeps_a_surplus_peer_connected),
        TEST(test_router_redirect_accepts_the_peer_that_is_being_opened),
        TEST(test_router_return_without_paths_waits_for_them),
        TEST(test_router_order_for_a_time_ends_by_itself),
        TEST(test_router_must_stay_while_reads_hang),
        TEST(test_drill_has_this_host_fenced_and_ends_by_itself),
        TEST(test_drill_is_given_up_rather_than_a_write),
        TEST(test_drill_leaves_a_redirected_host_alone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
