/* SPDX-License-Identifier: BSD-3-Clause */
/* Counting stalls, and which restarts are incidents. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/clock.h"
#include "plugin/incident/incident.h"
#include "plugin/incident/stalls.h"

#define START_MS  1000000
#define MINUTE_MS UINT64_C(60000)

/* One request waits for so many seconds, from *now_ms on. */
static void
freeze(struct stalls *s, uint64_t *now_ms, uint64_t seconds)
{
    for (uint64_t i = 1; i < seconds; i++)
        stalls_note(s, 0, i * 1000, *now_ms += 1000);
    stalls_note(s, seconds * 1000, 0, *now_ms += 1000);
}

static bool
restart(bool crashed, struct incident *i)
{
    incident_inherit(&(struct incident){0}, clock_real_ms(), crashed);
    incident_note_route(&(struct incident_route){.open = true});
    return incident_poll(0, 0, i);
}

static void
test_a_short_wait_is_no_stall(void **state)
{
    struct stalls s = {0};
    uint64_t now_ms = START_MS;

    (void)state;
    freeze(&s, &now_ms, 4);
    assert_int_equal(s.count + s.time_ms.total, 0);
}

static void
test_each_stall_counts_once_with_its_whole_time(void **state)
{
    struct stalls s = {0};
    uint64_t now_ms = START_MS;

    (void)state;
    freeze(&s, &now_ms, 25);
    assert_int_equal(s.long_count, 0);
    now_ms += 1000;
    freeze(&s, &now_ms, 160);
    assert_int_equal(s.count, 2);
    assert_int_equal(s.long_count, 1);
    assert_int_equal(s.time_ms.total, 185000);
}

static void
test_requests_that_wait_together_are_one_stall(void **state)
{
    struct stalls s = {0};

    (void)state;
    stalls_note(&s, 6000, 3000, START_MS);
    stalls_note(&s, 6000, 0, START_MS + 3000);
    assert_int_equal(s.count, 1);
    assert_int_equal(s.time_ms.total, 9000);
}

static void
test_the_hour_forgets_and_the_total_does_not(void **state)
{
    struct recent r = {0};

    (void)state;
    recent_add(&r, 1, START_MS);
    recent_add(&r, 2, START_MS + 30 * MINUTE_MS);
    assert_int_equal(recent_hour(&r, START_MS + 55 * MINUTE_MS), 3);
    assert_int_equal(recent_hour(&r, START_MS + 60 * MINUTE_MS), 2);
    recent_add(&r, 4, START_MS + 600 * MINUTE_MS);
    assert_int_equal(recent_hour(&r, START_MS + 600 * MINUTE_MS), 4);
    assert_int_equal(r.total, 7);
}

static void
test_a_crash_is_an_incident_and_a_planned_restart_is_none(void **state)
{
    struct incident i;

    (void)state;
    assert_false(restart(false, &i));
    assert_int_equal(i.began_ms, 0);
    assert_true(restart(true, &i));
    assert_string_equal(i.cause, "the plugin was restarted after a crash");
}

static void
test_a_resent_request_has_waited_for_the_predecessor_too(void **state)
{
    uint64_t before_ms = clock_real_ms();

    (void)state;
    incident_inherit(&(struct incident){0}, 1, false);
    assert_int_equal(incident_stall_ms(0), 0);
    assert_true(incident_stall_ms(1) >= before_ms - 1);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_short_wait_is_no_stall),
        cmocka_unit_test(test_each_stall_counts_once_with_its_whole_time),
        cmocka_unit_test(test_requests_that_wait_together_are_one_stall),
        cmocka_unit_test(test_the_hour_forgets_and_the_total_does_not),
        cmocka_unit_test(
            test_a_crash_is_an_incident_and_a_planned_restart_is_none),
        cmocka_unit_test(
            test_a_resent_request_has_waited_for_the_predecessor_too),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
