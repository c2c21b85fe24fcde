/* SPDX-License-Identifier: BSD-3-Clause */
/* The patience with a late route after earlier moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "plugin/route/decide/chase.h"

static const struct fault_state planned = {.kind = FAULT_NONE};
static const struct fault_state gone = {.kind = FAULT_GONE};
static const struct fault_state late = {.kind = FAULT_LATE, .noticed_ms = 750};
static const struct fault_state busy = {.kind = FAULT_LATE, .noticed_ms = 5000};
static const struct fault_state lost = {
    .kind = FAULT_LATE, .noticed_ms = 7000, .loses = true};

static void
test_a_moved_request_gets_twice_the_time_after_each_move(void **state)
{
    struct chase c = {0};

    (void)state;
    chase_arrived(&c, &late, 1000, 1000);
    assert_int_equal(chase_patience_ms(&c, &late, 2000, 2000), 8000);
    chase_arrived(&c, &late, 10000, 10000);
    assert_int_equal(chase_patience_ms(&c, &late, 11000, 11000), 16000);
    chase_arrived(&c, &late, 30000, 30000);
    assert_int_equal(chase_patience_ms(&c, &late, 31000, 31000), 32000);
    chase_arrived(&c, &late, 100000, 100000);
    assert_int_equal(chase_patience_ms(&c, &late, 101000, 101000), 32000);
}

static void
test_new_requests_wait_only_after_two_moves_and_for_a_minute(void **state)
{
    struct chase c = {0};

    (void)state;
    chase_arrived(&c, &late, 900, 1000);
    assert_int_equal(chase_patience_ms(&c, &late, 900, 3000), 0);
    chase_arrived(&c, &late, 900, 3000);
    assert_int_equal(chase_patience_ms(&c, &late, 900, 5000), 16000);
    assert_int_equal(chase_patience_ms(&c, &late, 900, 63000), 0);
}

static void
test_a_failback_ends_the_chase_but_a_lost_peer_does_not(void **state)
{
    struct chase c = {0};

    (void)state;
    chase_arrived(&c, &busy, 5000, 6000);
    chase_arrived(&c, &gone, 0, 7000);
    assert_int_equal(chase_patience_ms(&c, &late, 900, 9000), 8000);
    chase_arrived(&c, &planned, 0, 20000);
    assert_int_equal(chase_patience_ms(&c, &late, 900, 22000), 0);
}

static void
test_failed_routes_begin_no_chase(void **state)
{
    struct chase c = {0};

    (void)state;
    chase_arrived(&c, &gone, 1000, 1000);
    chase_arrived(&c, &gone, 2000, 2000);
    assert_int_equal(chase_patience_ms(&c, &late, 3000, 3000), 0);
}

static void
test_a_request_counts_as_lost_only_once(void **state)
{
    struct chase c = {};

    (void)state;
    chase_arrived(&c, &lost, 8000, 8000);
    assert_int_equal(chase_patience_ms(&c, &lost, 15000, 15000),
                     CHASE_LINUX_MS);
    /* Not for a route that has stopped responding, nor for another request. */
    assert_int_equal(chase_patience_ms(&c, &late, 15000, 15000), 8000);
    assert_int_equal(chase_patience_ms(&c, &lost, 7000, 20000), 8000);
}

static void
test_a_lost_request_that_completes_unaided_was_only_slow(void **state)
{
    struct chase c = {};

    (void)state;
    chase_recovered(&c, &busy, 0, 9000);
    chase_recovered(&c, &lost, 9000, 9000); /* it is still in flight */
    chase_recovered(&c, &lost, 0, 30000);   /* Linux has repeated it */
    assert_false(chase_expects_slow(&c, 30000));
    chase_recovered(&c, &lost, 0, 20000);
    assert_true(chase_expects_slow(&c, 19999 + CHASE_SLOW_MS));
    assert_false(chase_expects_slow(&c, 20000 + CHASE_SLOW_MS));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_a_moved_request_gets_twice_the_time_after_each_move),
        cmocka_unit_test(
            test_new_requests_wait_only_after_two_moves_and_for_a_minute),
        cmocka_unit_test(
            test_a_failback_ends_the_chase_but_a_lost_peer_does_not),
        cmocka_unit_test(test_failed_routes_begin_no_chase),
        cmocka_unit_test(test_a_request_counts_as_lost_only_once),
        cmocka_unit_test(
            test_a_lost_request_that_completes_unaided_was_only_slow),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
