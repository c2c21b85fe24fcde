/* SPDX-License-Identifier: BSD-3-Clause */
/* The timing of identity checks on a map of the disks sdb and sdc. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/block/disks/doubt.h"

static struct doubts all;
static struct doubt_view view;
static uint64_t first; /* the question to sdb, which reports at 1000 ms */

static uint64_t
ask(uint64_t now_ms)
{
    const struct doubt *d = doubt_next_question(&all, now_ms);

    return d ? d->question : 0;
}

/* Returns whether I/O waits. */
static bool
step(bool sdb_used, uint64_t now_ms)
{
    view = (struct doubt_view){
        .serial = all.serial,
        .n = 2,
        .disks = {{.name = "sdb", .map = 1, .used = sdb_used},
                  {.name = "sdc", .map = 1, .used = true}}};
    doubt_step(&all, &view, now_ms);
    return doubt_holds_io(&all);
}

static int
setup(void **state)
{
    (void)state;
    all = (struct doubts){.patience_ms = 250};
    doubt_raise(&all, "sdb", DOUBT_REPORTED, 1000);
    first = ask(1000);
    return 0;
}

static void
test_repeated_reports_do_not_prolong_the_pause(void **state)
{
    (void)state;
    doubt_raise(&all, "sdb", DOUBT_REPORTED, 1200);
    assert_true(step(true, 1249));
    assert_false(view.disks[0].fail);
    assert_true(step(true, 1250));
    assert_true(view.disks[0].fail);
    assert_false(step(false, 1251));
    doubt_raise(&all, "sdb", DOUBT_REPORTED, 1300);
    assert_false(doubt_holds_io(&all));
}

static void
test_no_disk_is_failed_during_the_hosts_own_pause(void **state)
{
    (void)state;
    step(true, 1000);
    view.paused = true;
    doubt_step(&all, &view, 5000);
    assert_false(view.disks[0].fail);
    assert_true(step(true, 5249));
    assert_false(view.disks[0].fail);
    assert_true(step(true, 5250));
    assert_true(view.disks[0].fail);
}

static void
test_answer_to_an_older_question_confirms_nothing(void **state)
{
    (void)state;
    doubt_raise(&all, "sdb", DOUBT_REPORTED, 1001);
    assert_int_equal(ask(1001), 0);
    doubt_answered(&all, first, DOUBT_SAME, 1002);
    assert_true(step(true, 1002));
    doubt_answered(&all, ask(1002), DOUBT_SAME, 1003);
    assert_false(step(true, 1003));
}

static void
test_question_that_a_reset_drops_costs_no_path(void **state)
{
    (void)state;
    doubt_raise(&all, "sdb", DOUBT_REPORTED, 1010);
    doubt_answered(&all, ask(1100), DOUBT_SAME, 1101);
    assert_false(step(true, 1250));
    assert_false(view.disks[0].fail);
}

static void
test_silent_disk_gets_a_few_more_questions(void **state)
{
    unsigned asked = 1;

    (void)state;
    assert_int_equal(ask(2999), 0);
    for (uint64_t now_ms = 3000; now_ms < 600000; now_ms += 1000)
        asked += ask(now_ms) != 0;
    assert_int_equal(asked, DOUBT_OPEN_MAX);
    doubt_answered(&all, first, DOUBT_SAME, 600000);
    assert_null(doubt_find(&all, "sdb"));
}

static void
test_late_answer_does_not_hide_another_volume(void **state)
{
    (void)state;
    doubt_answered(&all, ask(3000), DOUBT_OTHER, 3001);
    doubt_answered(&all, first, DOUBT_SAME, 3002);
    assert_true(doubt_found_other(&all));
}

static void
test_slow_array_loses_no_path(void **state)
{
    (void)state;
    doubt_raise(&all, "sdc", DOUBT_REPORTED, 1000);
    step(true, 4000);
    assert_false(view.disks[0].fail || view.disks[1].fail);
    doubt_answered(&all, first, DOUBT_SAME, 4000);
    step(true, 4200);
    assert_false(view.disks[1].fail);
}

static void
test_failed_path_pauses_io_for_one_question(void **state)
{
    (void)state;
    assert_true(step(false, 1001));
    doubt_answered(&all, first, DOUBT_NO_ANSWER, 1002);
    assert_false(step(false, 1002));
    assert_int_equal(ask(2001), 0);
    assert_int_not_equal(ask(2002), 0);
}

static void
test_reinstated_path_is_asked_before_it_is_failed(void **state)
{
    (void)state;
    doubt_answered(&all, first, DOUBT_NO_ANSWER, 1002);
    step(false, 1002);
    assert_true(step(true, 1500));
    assert_false(view.disks[0].fail);
    assert_int_not_equal(ask(1500), 0);
}

static void
test_disk_that_is_newer_than_the_view_stays_doubted(void **state)
{
    (void)state;
    doubt_step(&all, &(struct doubt_view){.serial = 0}, 1001);
    assert_true(doubt_holds_io(&all));
}

#define TEST(f) cmocka_unit_test_setup(f, setup)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_no_disk_is_failed_during_the_hosts_own_pause),
        TEST(test_repeated_reports_do_not_prolong_the_pause),
        TEST(test_answer_to_an_older_question_confirms_nothing),
        TEST(test_question_that_a_reset_drops_costs_no_path),
        TEST(test_silent_disk_gets_a_few_more_questions),
        TEST(test_late_answer_does_not_hide_another_volume),
        TEST(test_slow_array_loses_no_path),
        TEST(test_failed_path_pauses_io_for_one_question),
        TEST(test_reinstated_path_is_asked_before_it_is_failed),
        TEST(test_disk_that_is_newer_than_the_view_stays_doubted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
