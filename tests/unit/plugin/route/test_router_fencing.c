/* SPDX-License-Identifier: BSD-3-Clause */
/* With fence = pr and no reservation yet: are suspects fenced or waited for? */
#include "tests/unit/plugin/route/router_parts.h"

/* Without local paths, through b, which says this of the reservation. */
static void
start_through_b(enum route_reservation says)
{
    t.local_usable = false;
    t.ready[0] = true;
    t.says[0] = says;
    start();
    eventually(where() == GATE_PEER);
    look_again();
}

/* b is lost with a write in flight, and c takes over. */
static void
lose_b(enum route_reservation c_says)
{
    struct gate_request rq = {
        .writes = true, .count = 512, .orphan = orphan_create()};
    struct gate *g = router_gate(router);

    LOCKED(t.ready[0] = false; t.ready[1] = true; t.says[1] = c_says);
    look_again();
    assert_true(router_by_range(router));
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    gate_leave(g, &rq, true);
    router_report_error(router, ROUTE_EV_PEER_LOST, rq.route.serial, -ENOTCONN);
    gate_finish(g, &rq);
    eventually(count(&t.opens) == 2 && where() == GATE_PEER);
}

static void
test_suspect_is_waited_for_until_the_lun_is_reserved(void **state)
{
    (void)state;
    start_through_b(ROUTE_RESERVATION_LACKING);
    lose_b(ROUTE_RESERVATION_LACKING);
    assert_int_equal(t.asked.name.nfence, 0);
    assert_int_equal(orphans(), 1);

    LOCKED(t.says[1] = ROUTE_RESERVATION_MADE);
    news();
    eventually(orphans() == 0);
    assert_int_equal(t.asked.name.nfence, 1);
    assert_false(router_by_range(router));
}

static void
test_write_sent_without_a_key_is_never_left_to_a_fence(void **state)
{
    (void)state;
    start_through_b(ROUTE_RESERVATION_NO_KEYS);
    lose_b(ROUTE_RESERVATION_MADE);
    look_again();
    assert_int_equal(t.asked.name.nfence, 0);
    assert_int_equal(orphans(), 1);
    assert_true(t.saved_at_open.keyless);

    LOCKED(t.ready[0] = t.is_asked_aside[0] = true;
           t.says[0] = ROUTE_RESERVATION_MADE);
    news();
    eventually(count(&t.drains) == 1);
    LOCKED(t.drain_answered = true);
    news();
    eventually(!router_by_range(router));
    assert_int_equal(orphans(), 0);
}

static void
test_successor_does_not_fence_such_a_write_either(void **state)
{
    (void)state;
    t.on_disk = (struct state){.peers = {"b"}, .npeers = 1, .keyless = true};
    t.lun.reservation = LUN_RESERVATION_MADE;
    start();
    look_again();
    look_again();
    assert_int_equal(where(), GATE_HELD);
    assert_int_equal(count(&t.fenced), 0);
}

static void
test_reserve_never_believes_no_peer(void **state)
{
    (void)state;
    t.lun.reservation = LUN_RESERVATION_DISABLED;
    start_through_b(ROUTE_RESERVATION_MADE);
    lose_b(ROUTE_RESERVATION_MADE);
    assert_int_equal(t.asked.name.nfence, 0);
    assert_int_equal(orphans(), 1);
}

static void
test_lun_learns_of_a_crash_and_of_a_peers_fence(void **state)
{
    (void)state;
    t.on_disk.local = t.open_hangs = t.ready[0] = true;
    t.local_usable = false;
    start();
    assert_true(t.lun.spoiled);
    eventually(count(&t.fence_news[LUN_FENCE_REQUESTED]) > 0);
    assert_int_equal(count(&t.fence_news[LUN_FENCE_CONFIRMED]), 0);
    LOCKED(t.open_hangs = false);
    news();
    eventually(count(&t.fence_news[LUN_FENCE_CONFIRMED]) == 1);
}

static void
test_redirect_without_a_fence_keeps_the_key(void **state)
{
    (void)state;
    start_and_go_to_b();
    assert_int_equal(count(&t.fence_news[LUN_FENCE_REQUESTED]), 0);
    assert_int_equal(count(&t.fence_news[LUN_FENCE_CONFIRMED]), 0);
}

static void
have_fence_refused(const char *refusal)
{
    t.on_disk.local = t.ready[0] = true;
    t.local_usable = false;
    t.open_result = -EACCES;
    t.refusal = refusal;
    start();
    eventually(count(&t.fence_news[LUN_FENCE_REQUESTED]) > 1);
}

static void
test_refusal_before_the_fence_keeps_the_key(void **state)
{
    (void)state;
    have_fence_refused("[no_paths=early] no path left");
    assert_true(count(&t.fence_news[LUN_FENCE_WITHDRAWN]) > 0);
}

static void
test_any_other_refusal_retires_the_key(void **state)
{
    (void)state;
    have_fence_refused("[no_paths] cannot fence a");
    assert_int_equal(count(&t.fence_news[LUN_FENCE_WITHDRAWN]), 0);
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_suspect_is_waited_for_until_the_lun_is_reserved),
        test(test_write_sent_without_a_key_is_never_left_to_a_fence),
        test(test_successor_does_not_fence_such_a_write_either),
        test(test_reserve_never_believes_no_peer),
        test(test_lun_learns_of_a_crash_and_of_a_peers_fence),
        test(test_refusal_before_the_fence_keeps_the_key),
        test(test_any_other_refusal_retires_the_key),
        test(test_redirect_without_a_fence_keeps_the_key),
    };

    return cmocka_run_group_tests_name("router_fencing", tests, NULL, NULL);
}
