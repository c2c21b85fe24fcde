/* SPDX-License-Identifier: BSD-3-Clause */
/* Which SCSI disks may hold a write that Linux has returned. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/block/lost/disks.h"

/* One disk, sda, after these samples. */
struct sample {
    uint64_t at_ms;
    enum lost_state state;
    uint64_t errors;
};

static struct lost_disks
after(bool keeps_login, const struct sample *samples)
{
    struct lost_disks t = {};

    for (const struct sample *s = samples; s->at_ms; s++)
        lost_disks_follow(
            &t, &(struct lost_disks){.sampled_ms = s->at_ms,
                                     .n = 1,
                                     .disks = {{"sda", s->state, keeps_login,
                                                false, s->errors}}});
    return t;
}

#define ISCSI(...) after(false, (struct sample[]){__VA_ARGS__, {}})
#define FC(...)    after(true, (struct sample[]){__VA_ARGS__, {}})

static bool
exposes(struct lost_disks t, uint64_t sent_ms)
{
    return lost_disks_exposure(&t, sent_ms).any;
}

static void
test_only_writes_from_before_the_block_are_on_a_lost_disk(void **)
{
    struct lost_disks t =
        ISCSI({1000, LOST_RUNNING, 0}, {2000, LOST_BLOCKED, 0},
              {3000, LOST_BLOCKED, 0}, {4000, LOST_AWAY, 0});
    struct lost_exposure e = lost_disks_exposure(&t, 1500);

    assert_true(e.any && e.may_log_in);
    assert_int_equal(e.disks, path_bit("sda"));
    assert_false(exposes(t, 2500));
}

static void
test_blocked_disk_has_passed_no_write_on(void **)
{
    assert_false(
        exposes(ISCSI({1000, LOST_RUNNING, 0}, {2000, LOST_BLOCKED, 0}), 500));
}

static void
test_iscsi_login_ends_the_exposure(void **)
{
    assert_false(exposes(ISCSI({1000, LOST_RUNNING, 0}, {2000, LOST_AWAY, 0},
                               {3000, LOST_RUNNING, 0}),
                         500));
}

static void
test_disk_may_have_run_between_two_distant_samples(void **)
{
    assert_true(
        exposes(ISCSI({1000, LOST_AWAY, 0}, {9000, LOST_AWAY, 0}), 5000));
    assert_true(exposes(ISCSI({1000, LOST_AWAY, 0}, {2000, LOST_BLOCKED, 0},
                              {3000, LOST_AWAY, 0}),
                        1500));
}

static void
test_fibre_channel_return_is_no_evidence(void **)
{
    struct lost_disks t = FC({1000, LOST_RUNNING, 0}, {1400, LOST_AWAY, 1},
                             {1800, LOST_AWAY, 2}, {2200, LOST_RUNNING, 3});
    struct lost_exposure e = lost_disks_exposure(&t, 1200);

    assert_true(e.any && !e.may_log_in);
    assert_false(exposes(t, 1600));
}

static void
test_fibre_channel_errors_count_only_if_the_disk_may_have_stopped(void **)
{
    assert_false(
        exposes(FC({1000, LOST_RUNNING, 0}, {1400, LOST_RUNNING, 90}), 500));
    assert_false(
        exposes(FC({1000, LOST_RUNNING, 0}, {9000, LOST_RUNNING, 0}), 500));
    assert_true(
        exposes(FC({1000, LOST_RUNNING, 0}, {9000, LOST_RUNNING, 1}), 500));
    assert_true(
        exposes(FC({1000, LOST_RUNNING, 0}, {1400, LOST_BLOCKED, 1}), 500));
}

static void
test_removed_disk_cannot_log_in(void **)
{
    struct lost_disks t = ISCSI({1000, LOST_RUNNING, 0}, {2000, LOST_AWAY, 0});

    lost_disks_follow(&t, &(struct lost_disks){.sampled_ms = 3000});
    assert_true(exposes(t, 1500));
    assert_false(lost_disks_exposure(&t, 1500).may_log_in);
    assert_false(exposes(t, 2500));
}

static void
test_failed_write_can_be_on_a_removed_disk_but_not_on_a_dead_one(void **)
{
    struct lost_disks t = ISCSI({1000, LOST_RUNNING, 0}, {2000, LOST_AWAY, 0},
                                {3000, LOST_AWAY, 0});

    assert_int_equal(lost_disks_used_since(&t, 2500), 0);
    lost_disks_follow(&t, &(struct lost_disks){.sampled_ms = 4000,
                                               .n = 1,
                                               .disks = {{.name = "sdb"}}});
    assert_int_equal(lost_disks_used_since(&t, 2500), path_bit("sdb"));
    assert_int_equal(lost_disks_used_since(&t, 1500),
                     path_bit("sda") | path_bit("sdb"));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_only_writes_from_before_the_block_are_on_a_lost_disk),
        cmocka_unit_test(test_blocked_disk_has_passed_no_write_on),
        cmocka_unit_test(test_iscsi_login_ends_the_exposure),
        cmocka_unit_test(test_disk_may_have_run_between_two_distant_samples),
        cmocka_unit_test(test_fibre_channel_return_is_no_evidence),
        cmocka_unit_test(
            test_fibre_channel_errors_count_only_if_the_disk_may_have_stopped),
        cmocka_unit_test(test_removed_disk_cannot_log_in),
        cmocka_unit_test(
            test_failed_write_can_be_on_a_removed_disk_but_not_on_a_dead_one),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
