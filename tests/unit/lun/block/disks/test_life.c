/* SPDX-License-Identifier: BSD-3-Clause */
/* A path's signs of life, from samples of its counters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lun/block/disks/life.h"

static bool
is_held(struct life *l, uint64_t commands, uint64_t now_ms)
{
    return life_sample_disk(l, &(struct traffic){.commands = commands},
                            now_ms - 250, now_ms);
}

static void
test_a_read_that_adds_no_command_is_held(void **state)
{
    struct life l = {0};

    (void)state;
    assert_false(is_held(&l, 23, 1000));
    assert_true(is_held(&l, 23, 1250));
    assert_int_equal(l.signs.held_ms, 1250);
    assert_int_equal(l.signs.worked_ms, 0);
}

static void
test_a_silent_path_is_not_held_when_linux_takes_its_commands_back(void **state)
{
    struct life l = {0};

    (void)state;
    assert_false(is_held(&l, 3, 1000));
    assert_false(is_held(&l, 4, 1250));
    assert_false(is_held(&l, 4, 1500));
    assert_false(is_held(&l, 0, 1750));
}

static void
test_a_full_queue_that_is_refilled_stays_held(void **state)
{
    const struct traffic full = {.commands = 32, .full = true, .sectors = 8};
    const struct traffic gap = {.commands = 31, .sectors = 16};
    const struct traffic again = {.commands = 32, .full = true, .sectors = 16};
    struct life l = {};

    (void)state;
    life_sample_disk(&l, &full, 0, 10000);
    assert_true(life_sample_disk(&l, &full, 10000, 10250));
    assert_false(life_sample_disk(&l, &gap, 0, 10500));
    assert_true(life_sample_disk(&l, &again, 10500, 10750));
}

static void
test_sectors_count_for_the_time_of_the_earlier_sample(void **state)
{
    struct life l = {0};

    (void)state;
    life_sample_nvme(&l, &(struct traffic){.sectors = 8}, 0, 1000);
    assert_int_equal(l.signs.worked_ms, 0);
    life_sample_nvme(&l, &(struct traffic){.sectors = 16}, 0, 4000);
    assert_int_equal(l.signs.worked_ms, 1000);
}

static void
test_only_a_rising_count_proves_the_port(void **state)
{
    struct life l = {0};

    (void)state;
    is_held(&l, 32, 1000);
    is_held(&l, 32, 1250);
    life_sample_port(&l, UINT32_MAX);
    is_held(&l, 32, 1500);
    life_sample_port(&l, UINT32_MAX - 1);
    assert_int_equal(l.signs.heard_ms, 0);
    is_held(&l, 32, 1750);
    life_sample_port(&l, 1);
    assert_int_equal(l.signs.heard_ms, 1750);
}

static void
test_every_path_must_show_life(void **state)
{
    struct life works = {.signs.worked_ms = 900};
    struct life held = {.signs.held_ms = 800};
    struct life silent = {0};
    struct life *paths[] = {&works, &held, &silent};

    (void)state;
    assert_int_equal(life_of_all(paths, 0).held_ms, 0);
    assert_int_equal(life_of_all(paths, 2).held_ms, 800);
    assert_int_equal(life_of_all(paths, 2).heard_ms, 0);
    assert_int_equal(life_of_all(paths, 3).held_ms, 0);
}

static void
test_a_lost_read_is_no_full_queue(void **state)
{
    struct life l = {0};
    const struct traffic t = {.commands = 3, .sectors = 8};

    (void)state;
    assert_false(life_sample_disk(&l, &t, 9000, 10000));
    assert_false(life_sample_disk(&l, &t, 9000, 10250));
}

static bool
nvme_is_held(struct life *l, uint64_t commands, uint64_t probe_ms,
             uint64_t now_ms)
{
    const struct traffic t = {.commands = commands, .full = true};

    return life_sample_nvme(l, &t, probe_ms, now_ms);
}

static void
test_an_nvme_queue_that_takes_commands_after_the_probe_is_not_full(void **state)
{
    struct life l = {0};

    (void)state;
    assert_true(nvme_is_held(&l, 16, 900, 1000));
    assert_false(nvme_is_held(&l, 31, 900, 1250));
    assert_false(nvme_is_held(&l, 31, 900, 1500));
}

static void
test_an_nvme_queue_may_have_filled_just_before_the_probe(void **state)
{
    struct life l = {0};

    (void)state;
    nvme_is_held(&l, 100, 0, 1000);
    assert_true(nvme_is_held(&l, 127, 1200, 1250));
    assert_true(nvme_is_held(&l, 127, 1200, 1500));
}

static void
test_an_nvme_queue_that_grows_to_its_limit_is_full(void **state)
{
    const struct traffic t = {.commands = 127, .full = true, .exhausted = true};
    struct life l = {0};

    (void)state;
    nvme_is_held(&l, 60, 900, 1000);
    assert_true(life_sample_nvme(&l, &t, 900, 1250));
}

static struct lun_writes
sample_writes(struct life *l, struct traffic t, uint64_t now_ms)
{
    life_sample_disk(l, &t, 0, now_ms);
    return life_of_writes(&l, 1);
}

static void
test_writes_flow_only_while_they_are_prompt_or_absent(void **state)
{
    struct life l = {0};
    struct traffic t = {0};

    (void)state;
    assert_int_equal(sample_writes(&l, t, 1000).flowing_ms, 1000);
    t = (struct traffic){.writing = 1, .writes = 2, .writes_ms = 9000};
    t.written = 16;
    assert_int_equal(sample_writes(&l, t, 2000).done_ms, 1000);
    assert_int_equal(sample_writes(&l, t, 3000).prompt_ms, 0);
    assert_int_equal(sample_writes(&l, t, 4000).flowing_ms, 1000);
    t.writes++;
    t.written += 8;
    assert_int_equal(sample_writes(&l, t, 5000).prompt_ms, 4000);
    assert_int_equal(sample_writes(&l, t, 6000).flowing_ms, 4000);
}

static void
test_writes_that_find_the_queue_full_are_not_prompt(void **state)
{
    struct life l = {0};
    struct traffic t = {.writing = 32, .writes = 10, .written = 80};
    struct lun_writes first = sample_writes(&l, t, 10000), later;

    (void)state;
    t.writes += 500;
    later = sample_writes(&l, t, 11000);
    assert_int_equal(later.prompt_ms, first.prompt_ms);
    assert_int_equal(later.flowing_ms, first.flowing_ms);
}

static void
test_refused_writes_are_not_prompt(void **state)
{
    struct life l = {};
    struct traffic t = {};

    (void)state;
    sample_writes(&l, t, 1000);
    t = (struct traffic){.writes = 3, .written = 24, .errors = 3};
    assert_int_equal(sample_writes(&l, t, 2000).prompt_ms, 0);
    t = (struct traffic){.writes = 6, .written = 48, .errors = 4};
    assert_int_equal(sample_writes(&l, t, 3000).prompt_ms, 2000);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_an_nvme_queue_that_takes_commands_after_the_probe_is_not_full),
        cmocka_unit_test(
            test_an_nvme_queue_may_have_filled_just_before_the_probe),
        cmocka_unit_test(test_an_nvme_queue_that_grows_to_its_limit_is_full),
        cmocka_unit_test(test_writes_flow_only_while_they_are_prompt_or_absent),
        cmocka_unit_test(test_writes_that_find_the_queue_full_are_not_prompt),
        cmocka_unit_test(test_refused_writes_are_not_prompt),
        cmocka_unit_test(test_a_full_queue_that_is_refilled_stays_held),
        cmocka_unit_test(test_a_lost_read_is_no_full_queue),
        cmocka_unit_test(test_a_read_that_adds_no_command_is_held),
        cmocka_unit_test(
            test_a_silent_path_is_not_held_when_linux_takes_its_commands_back),
        cmocka_unit_test(test_sectors_count_for_the_time_of_the_earlier_sample),
        cmocka_unit_test(test_only_a_rising_count_proves_the_port),
        cmocka_unit_test(test_every_path_must_show_life),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
