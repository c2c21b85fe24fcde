/* SPDX-License-Identifier: BSD-3-Clause */
/* Which flushes and writes need the array, by what two hosts know. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/durable.h"

#define UNKNOWN  VIEW_CACHE_UNKNOWN
#define NONE     VIEW_CACHE_NONE
#define VOLATILE VIEW_CACHE_VOLATILE

static struct durable_need
carried(enum lun_op op, unsigned flags, enum view_cache own,
        enum view_cache theirs)
{
    return durable_need(op, flags, own,
                        (struct durable_origin){DURABLE_PLUGIN, theirs});
}

static void
test_flush_ends_in_the_kernel_only_if_both_know_of_no_cache(void **state)
{
    (void)state;
    assert_int_equal(carried(LUN_FLUSH, 0, NONE, NONE).cache, NONE);
    assert_int_equal(carried(LUN_FLUSH, 0, NONE, UNKNOWN).cache, UNKNOWN);
    assert_int_equal(carried(LUN_FLUSH, 0, UNKNOWN, NONE).cache, UNKNOWN);
    assert_int_equal(carried(LUN_FLUSH, 0, NONE, VOLATILE).cache, VOLATILE);
    assert_int_equal(carried(LUN_FLUSH, 0, VOLATILE, NONE).cache, VOLATILE);
}

static void
test_carried_write_gets_fua_if_either_knows_of_a_cache(void **state)
{
    (void)state;
    assert_true(carried(LUN_WRITE, 0, NONE, VOLATILE).fua);
    assert_true(carried(LUN_ZERO, 0, VOLATILE, NONE).fua);
    assert_false(carried(LUN_WRITE, 0, NONE, UNKNOWN).fua);
    assert_false(carried(LUN_READ, 0, VOLATILE, VOLATILE).fua);
}

static void
test_fua_of_every_change_needs_the_array(void **state)
{
    (void)state;
    assert_int_equal(carried(LUN_WRITE, LUN_FUA, NONE, UNKNOWN).cache, UNKNOWN);
    assert_int_equal(carried(LUN_ZERO, LUN_FUA, NONE, UNKNOWN).cache, UNKNOWN);
    assert_int_equal(carried(LUN_TRIM, LUN_FUA, NONE, UNKNOWN).cache, UNKNOWN);
}

static void
test_local_request_depends_on_this_host_alone(void **state)
{
    const struct durable_origin own = {0};

    (void)state;
    assert_int_equal(durable_need(LUN_FLUSH, 0, NONE, own).cache, NONE);
    assert_int_equal(durable_need(LUN_FLUSH, 0, VOLATILE, own).cache, VOLATILE);
    assert_int_equal(durable_need(LUN_WRITE, 0, VOLATILE, own).cache, NONE);
}

static void
test_cache_that_vanishes_stays_unknown(void **state)
{
    struct durable_memory m = {0};

    (void)state;
    assert_int_equal(durable_learn(&m, UNKNOWN), UNKNOWN);
    assert_int_equal(durable_learn(&m, NONE), NONE);
    assert_int_equal(durable_learn(&m, VOLATILE), VOLATILE);
    assert_int_equal(durable_learn(&m, NONE), UNKNOWN);
    assert_int_equal(durable_learn(&m, NONE), UNKNOWN);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_flush_ends_in_the_kernel_only_if_both_know_of_no_cache),
        cmocka_unit_test(
            test_carried_write_gets_fua_if_either_knows_of_a_cache),
        cmocka_unit_test(test_fua_of_every_change_needs_the_array),
        cmocka_unit_test(test_local_request_depends_on_this_host_alone),
        cmocka_unit_test(test_cache_that_vanishes_stays_unknown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
