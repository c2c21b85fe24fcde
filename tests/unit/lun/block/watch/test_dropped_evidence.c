/* SPDX-License-Identifier: BSD-3-Clause */
/* When a disk counts as holding a dropped command. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/block/base/cohort.h"
#include "lun/block/watch/evidence.h"

#define START_MS 100000
#define NEVER    (2ULL * DROPPED_LIMIT_MS)

/* By default, it has one request that never completes, and answers at once. */
static struct scene {
    struct dropped_disk disk;
    struct dropped_sample sample;
    bool completes;
    bool no_room; /* its questions stay in the host */
    enum quirk_aborts aborts;
    unsigned paused_ms;    /* at the start */
    unsigned elsewhere_ms; /* at the start, a request hangs on another disk */
    unsigned repeat_ms;    /* between further causes; 0: there are none */
    unsigned latency_ms, lost_questions, questions;
    unsigned idle_ms, login_ms; /* of one such sample; 0: there is none */
} scene;

static int
setup(void **state)
{
    (void)state;
    scene = (struct scene){
        .aborts = QUIRK_ABORTS_DROPPED,
        .sample = {.port = 40000, .load = {.commands = 1, .requests = 1}}};
    dropped_follow(&scene.disk, scene.sample.port, 1);
    return 0;
}

/* returns: the time from the cause to the closing */
static uint64_t
play(enum dropped_cause cause)
{
    uint64_t answer_ms = NEVER;
    unsigned in_flight = 0;

    dropped_suspect(&scene.disk, cause, START_MS);
    for (uint64_t ms = DROPPED_SAMPLE_MS; ms < NEVER; ms += DROPPED_SAMPLE_MS) {
        struct dropped_sample s = scene.sample;
        enum dropped_action action;

        s.load.spent_ms = s.load.answers = scene.completes ? ms : 0;
        s.load.commands += scene.no_room ? 0 : in_flight;
        s.load.commands *= ms != scene.idle_ms;
        s.paused = ms <= scene.paused_ms;
        s.hangs_elsewhere |= ms <= scene.elsewhere_ms;
        s.port += ms == scene.login_ms;
        if (scene.repeat_ms && ms % scene.repeat_ms == 0)
            dropped_suspect(&scene.disk, cause, START_MS + ms);
        action = dropped_step(&scene.disk, &s, START_MS + ms);
        if (action > DROPPED_ASK)
            return ms;
        if (action == DROPPED_ASK && ++scene.questions > scene.lost_questions)
            answer_ms = ms + scene.latency_ms;
        in_flight += action == DROPPED_ASK;
        if (ms == answer_ms) {
            in_flight = 0;
            dropped_answered(&scene.disk, scene.aborts, START_MS + ms);
        }
    }
    assert_int_equal(scene.disk.cause, DROPPED_NO_CAUSE);
    return NEVER;
}

static void
test_stuck_request_is_ended_within_a_second(void **state)
{
    (void)state;
    assert_in_range(play(DROPPED_ABORT), DROPPED_REQUEST_MS, 1000);
}

static void
test_without_an_abort_the_disk_is_only_asked(void **state)
{
    (void)state;
    assert_int_equal(play(DROPPED_UNKNOWN), NEVER);
    assert_in_range(scene.questions, 2, 8);
}

static void
test_failed_path_is_not_asked_without_an_abort(void **state)
{
    (void)state;
    scene.sample.given_up = true;
    assert_int_equal(play(DROPPED_UNKNOWN), NEVER);
    assert_int_equal(scene.questions, 0);
}

static void
test_one_idle_moment_or_login_clears_the_disk(void **state)
{
    scene.idle_ms = 500;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
    setup(state);
    scene.login_ms = 500;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
}

static void
test_busy_disk_is_closed_only_for_an_old_request(void **state)
{
    (void)state;
    scene.completes = true;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
    scene.sample.old_requests = true;
    assert_in_range(play(DROPPED_ABORT), DROPPED_REQUEST_MS, 1000);
}

static void
test_working_disk_is_not_closed_for_what_hangs_on_another(void **state)
{
    (void)state;
    scene.completes = scene.sample.old_requests = true;
    scene.sample.hangs_elsewhere = true;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
    scene.completes = false;
    assert_in_range(play(DROPPED_ABORT), DROPPED_REQUEST_MS, 1000);
    assert_true(dropped_may_hang(&scene.disk));
}

static void
test_request_from_another_disk_gets_time_to_complete(void **state)
{
    (void)state;
    scene.completes = scene.sample.old_requests = true;
    scene.elsewhere_ms = 15000;
    assert_in_range(play(DROPPED_ABORT), 15000 + DROPPED_REQUEST_MS, 16000);
}

static void
test_time_in_the_hosts_own_reset_does_not_count(void **state)
{
    (void)state;
    scene.paused_ms = 4000;
    assert_in_range(play(DROPPED_ABORT), 4000 + DROPPED_REQUEST_MS, 5000);
}

static void
test_passthrough_command_is_found_under_load(void **state)
{
    (void)state;
    scene.completes = true;
    scene.sample.load.commands++;
    assert_in_range(play(DROPPED_ABORT), DROPPED_PASSTHROUGH_MS, 5000);
}

static void
test_silent_disk_keeps_its_connection(void **state)
{
    (void)state;
    scene.lost_questions = 100;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
    assert_in_range(scene.questions, 2, 8);
}

static void
test_dropped_question_is_repeated(void **state)
{
    (void)state;
    scene.lost_questions = 1;
    assert_in_range(play(DROPPED_ABORT), 1500, 2000);
}

static void
test_slow_array_gets_more_time(void **state)
{
    (void)state;
    scene.latency_ms = 2000;
    assert_in_range(play(DROPPED_ABORT), 10000, 15000);
}

static void
test_unknown_array_is_closed_late(void **state)
{
    (void)state;
    scene.aborts = QUIRK_ABORTS_UNKNOWN;
    assert_in_range(play(DROPPED_ABORT), DROPPED_UNTESTED_MS, 11000);
}

static void
test_further_resets_do_not_put_a_late_closing_off(void **state)
{
    (void)state;
    scene.aborts = QUIRK_ABORTS_UNKNOWN;
    scene.repeat_ms = 8000;
    assert_in_range(play(DROPPED_ABORT), DROPPED_UNTESTED_MS, 11000);
}

static void
test_array_that_answers_aborts_keeps_its_connections(void **state)
{
    (void)state;
    scene.aborts = QUIRK_ABORTS_ANSWERED;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
    scene.sample.load.refused = scene.sample.blind = true;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
    assert_int_equal(play(DROPPED_UNKNOWN), NEVER);
}

static void
test_jam_is_ended_as_soon_as_its_evidence_allows(void **state)
{
    static const struct {
        enum dropped_cause cause;
        bool refused, blind, last, unknown;
        unsigned ms;
    } rows[] = {
        {DROPPED_ABORT, .refused = true, .ms = 750},
        {DROPPED_ABORT, .blind = true, .ms = 12000},
        {DROPPED_UNKNOWN, .refused = true, .blind = true, .ms = 1500},
        {DROPPED_UNKNOWN, .refused = true, .ms = 40000},
        {DROPPED_UNKNOWN, .refused = true, .blind = true, .last = true,
         .ms = 40000},
        {DROPPED_UNKNOWN, .blind = true, .ms = 40000},
        {DROPPED_UNKNOWN, .refused = true, .blind = true, .unknown = true,
         .ms = 40000},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        setup(state);
        scene.sample.load.refused = rows[i].refused;
        scene.sample.load.full = !rows[i].refused;
        scene.sample.blind = rows[i].blind;
        scene.sample.last = rows[i].last;
        if (rows[i].unknown)
            scene.aborts = QUIRK_ABORTS_UNKNOWN;
        assert_in_range(play(rows[i].cause), rows[i].ms, rows[i].ms + 200);
    }
}

static void
test_disk_that_holds_the_question_back_is_full(void **state)
{
    (void)state;
    scene.no_room = true;
    scene.lost_questions = 1; /* another disk answers the next one */
    assert_in_range(play(DROPPED_ABORT), DROPPED_FULL_MS, 13000);
}

static void
test_only_a_lasting_jam_that_ends_shows_load(void **state)
{
    struct sysfs_load *load = &scene.sample.load;

    (void)state;
    load->refused = true;
    dropped_suspect(&scene.disk, DROPPED_UNKNOWN, START_MS);
    dropped_step(&scene.disk, &scene.sample, START_MS);
    assert_false(dropped_was_load(&scene.disk, load, START_MS + 1000));
    load->answers++;
    assert_false(dropped_was_load(&scene.disk, load, START_MS + 50));
    assert_true(dropped_was_load(&scene.disk, load, START_MS + 1000));
}

static void
test_full_queue_that_moves_is_no_jam(void **state)
{
    (void)state;
    scene.sample.load.full = scene.completes = true;
    assert_int_equal(play(DROPPED_ABORT), NEVER);
}

static void
test_greeting_after_a_login_is_no_reset(void **state)
{
    const struct dropped_disk *d = &scene.disk;

    (void)state;
    assert_int_equal(dropped_cause_of_reset(d, false, 100), DROPPED_UNLIKELY);
    assert_int_equal(dropped_cause_of_reset(d, true, 5000), DROPPED_UNLIKELY);
    assert_int_equal(dropped_cause_of_reset(d, false, 5000), DROPPED_ABORT);
}

static void
test_request_stays_old_through_cuts_and_their_wrap(void **state)
{
    struct cohort c = {-COHORT_CUT};
    unsigned old = cohort_join(&c);

    (void)state;
    assert_false(cohort_has_older(&c));
    cohort_cut(&c);
    cohort_cut(&c);
    cohort_leave(&c, cohort_join(&c));
    assert_true(cohort_has_older(&c));
    cohort_join(&c);
    cohort_leave(&c, old);
    assert_false(cohort_has_older(&c));
}

#define TEST(f) cmocka_unit_test_setup(f, setup)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_request_from_another_disk_gets_time_to_complete),
        TEST(test_time_in_the_hosts_own_reset_does_not_count),
        TEST(test_working_disk_is_not_closed_for_what_hangs_on_another),
        TEST(test_array_that_answers_aborts_keeps_its_connections),
        TEST(test_further_resets_do_not_put_a_late_closing_off),
        TEST(test_stuck_request_is_ended_within_a_second),
        TEST(test_without_an_abort_the_disk_is_only_asked),
        TEST(test_failed_path_is_not_asked_without_an_abort),
        TEST(test_one_idle_moment_or_login_clears_the_disk),
        TEST(test_busy_disk_is_closed_only_for_an_old_request),
        TEST(test_passthrough_command_is_found_under_load),
        TEST(test_silent_disk_keeps_its_connection),
        TEST(test_dropped_question_is_repeated),
        TEST(test_slow_array_gets_more_time),
        TEST(test_unknown_array_is_closed_late),
        TEST(test_jam_is_ended_as_soon_as_its_evidence_allows),
        TEST(test_disk_that_holds_the_question_back_is_full),
        TEST(test_only_a_lasting_jam_that_ends_shows_load),
        TEST(test_full_queue_that_moves_is_no_jam),
        TEST(test_greeting_after_a_login_is_no_reset),
        TEST(test_request_stays_old_through_cuts_and_their_wrap),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
