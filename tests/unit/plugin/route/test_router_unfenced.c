/* SPDX-License-Identifier: BSD-3-Clause */
/* A fence that an NVMe target has not completed: the route opens, and writes that
 * overlap the abandoned one wait. */
#include "tests/unit/plugin/route/router_parts.h"

static bool
may_write(uint64_t offset)
{
    struct gate_request rq = {.writes = true, .offset = offset, .count = 512};
    struct gate *g = router_gate(router);
    int e = gate_enter(g, &rq, 1);

    if (e == 0)
        gate_leave(g, &rq, false);
    gate_finish(g, &rq);
    return e == 0;
}

static void
lose_paths_and_fail_the_fence(void)
{
    t.lun.reservation = LUN_RESERVATION_MADE;
    t.ready[0] = t.cannot_fence = true;
    start();
    eventually(where() == GATE_LOCAL);
    look_again();
    fail_request(true, true, ROUTE_EV_LOCAL_ERROR, -ENOLINK);
    eventually(where() == GATE_PEER);
    assert_true(may_write(4096));
    assert_false(may_write(0));
}

static void
test_overlapping_write_waits_across_failback_until_a_fence(void **state)
{
    (void)state;
    lose_paths_and_fail_the_fence();
    LOCKED(t.local_usable = true);
    look_again();
    router_return(router);
    eventually(where() == GATE_LOCAL);
    look_again();
    assert_false(may_write(0));
    assert_non_null(router_must_stay(router));
    LOCKED(t.cannot_fence = false);
    eventually(may_write(0));
    assert_string_equal(t.asked.name.fence[0], "1:a");
    assert_string_not_equal(t.asked.name.client, "main");
}

static void
test_status_names_the_host_and_confirm_dead_releases_it(void **state)
{
    json_auto_t *status = NULL;
    char err[256];

    (void)state;
    lose_paths_and_fail_the_fence();
    status = router_status(router);
    assert_string_equal(json_string_value(json_object_get(
                            json_object_get(status, "route"), "unfenced")),
                        "a");
    assert_int_equal(router_confirm_dead(router, "a", "root", err, sizeof err),
                     0);
    eventually(may_write(0));
}

static void
test_overlapping_write_passes_when_the_lun_has_its_evidence(void **state)
{
    (void)state;
    lose_paths_and_fail_the_fence();
    LOCKED(t.lun.writes_over = true);
    look_again();
    eventually(may_write(0));
}

static void
test_lost_peer_is_fenced_over_the_local_paths_later(void **state)
{
    (void)state;
    t.lun.reservation = LUN_RESERVATION_MADE;
    t.cannot_fence = true;
    start_and_go_to_b();
    LOCKED(t.ready[0] = false);
    fail_request(true, true, ROUTE_EV_PEER_LOST, -ENOTCONN);
    eventually(where() == GATE_LOCAL);
    assert_false(may_write(0));
    LOCKED(t.cannot_fence = false);
    eventually(may_write(0));
    assert_int_equal(count(&t.fenced), 1 << 2);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_overlapping_write_waits_across_failback_until_a_fence),
        TEST(test_status_names_the_host_and_confirm_dead_releases_it),
        TEST(test_overlapping_write_passes_when_the_lun_has_its_evidence),
        TEST(test_lost_peer_is_fenced_over_the_local_paths_later),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
