/* SPDX-License-Identifier: BSD-3-Clause */
/* The failures and lost commands of a device's paths. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/block/base/path_set.h"

#define SENT_MS 5000

static const struct path_set one_failed_earlier = {
    .n = 2,
    .paths = {
        {.name = "nvme0c0n1", .state = LUN_PATH_GOOD, .since_ms = 1},
        {.name = "nvme0c1n1", .state = LUN_PATH_FAILED, .since_ms = 4000},
    }};

static void
test_only_a_single_path_with_new_timeouts_is_named(void **state)
{
    struct path_set before = one_failed_earlier, now;

    (void)state;
    before.paths[1].state = LUN_PATH_GOOD;
    before.paths[0].link_up = before.paths[1].link_up = true;
    before.paths[0].timeouts = before.paths[1].timeouts = 7;
    now = before;
    path_set_carry(&now, &before, SENT_MS);
    assert_string_equal(path_set_lossy(&now, SENT_MS), "");
    now.paths[1].timeouts++;
    path_set_carry(&now, &before, SENT_MS);
    assert_string_equal(path_set_lossy(&now, SENT_MS), "nvme0c1n1");
    assert_string_equal(path_set_lossy(&now, SENT_MS + 600000), "");
    now.paths[0].timeouts++;
    path_set_carry(&now, &before, SENT_MS);
    assert_string_equal(path_set_lossy(&now, SENT_MS), "");
}

static void
test_a_second_failure_names_a_path_whose_link_stays_up(void **state)
{
    struct path_set before = one_failed_earlier, now;

    (void)state;
    before.paths[1].state = LUN_PATH_GOOD;
    before.paths[1].link_up = true;
    for (int failures = 1; failures <= 2; failures++) {
        assert_string_equal(path_set_lossy(&before, SENT_MS), "");
        now = before;
        now.paths[1].failures++;
        path_set_carry(&now, &before, SENT_MS);
        before = now;
    }
    assert_string_equal(path_set_lossy(&now, SENT_MS), "nvme0c1n1");
}

static void
test_each_failure_of_a_path_counts_once(void **state)
{
    struct path_set before = one_failed_earlier;

    (void)state;
    for (unsigned i = 0; i < 8; i++) {
        struct path_set seen = one_failed_earlier;

        seen.paths[0].state = i % 4 < 2 ? LUN_PATH_FAILED : LUN_PATH_GOOD;
        path_set_carry(&seen, &before, SENT_MS + i);
        before = seen;
    }
    assert_int_equal(before.paths[0].outages.total, 2);
    assert_int_equal(before.paths[1].outages.total, 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_a_second_failure_names_a_path_whose_link_stays_up),
        cmocka_unit_test(test_only_a_single_path_with_new_timeouts_is_named),
        cmocka_unit_test(test_each_failure_of_a_path_counts_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
