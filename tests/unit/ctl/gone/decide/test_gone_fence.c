/* SPDX-License-Identifier: BSD-3-Clause */
/* When detourctl gone has hosts fenced, and by which proxy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>

#include "ctl/gone/decide/gone_fence.h"

/* The question is 3 s old.  Members 0 and 1 can fence, and see the key of one
 * silent host.  Aborts are cheap. */
static struct gone_view v;
static json_t *answers[2];

static int
set_up(void **state)
{
    (void)state;
    v = (struct gone_view){
        .ntargets = 1, .id = "x", .after_s = 3, .quiet_s = 7, .cheap = true};
    v.targets[0] = (struct gone_target){.cause = GONE_SILENT, .seen_s = 3};
    for (size_t i = 0; i < 2; i++)
        answers[i] = json_pack("{s:s, s:b, s:[{s:b, s:b}]}", "id", "x", "ready",
                               1, "hosts", "key", 1, "fenced", 0);
    return 0;
}

static int
tear_down(void **state)
{
    (void)state;
    json_decref(answers[0]);
    json_decref(answers[1]);
    free(v.answers[0]);
    free(v.answers[1]);
    return 0;
}

static void
knows(size_t member, const char *key, json_t *value)
{
    json_object_set_new(
        json_array_get(json_object_get(answers[member], "hosts"), 0), key,
        value);
}

static void
fence(size_t member, const char *state, double age_s)
{
    json_object_set_new(answers[member], "fence",
                        json_pack("{s:s, s:f, s:i}", "state", state, "age_s",
                                  age_s, "repeats", 0));
}

/* A target that a test does not describe has no key. */
static const struct gone_view *
parsed(void)
{
    for (size_t i = 0; i < 2; i++) {
        json_auto_t *answer = json_deep_copy(answers[i]);
        json_t *hosts = json_object_get(answer, "hosts");

        while (hosts && json_array_size(hosts) < v.ntargets)
            json_array_append_new(
                hosts, json_pack("{s:b, s:b}", "key", 0, "fenced", 0));
        free(v.answers[i]);
        v.answers[i] = gone_report_parse(answer, v.ntargets);
        assert_true(v.answers[i] || json_object_size(answer) == 0);
    }
    return &v;
}

#define assert_step(wanted)                                                    \
    assert_int_equal(gone_fence_decide(parsed()).step, wanted)

static void
test_silent_host_is_fenced_once(void **state)
{
    (void)state;
    assert_step(GONE_ORDER);
    fence(0, "running", 1);
    assert_step(GONE_RUNNING);
    fence(0, "done", 1);
    assert_step(GONE_FENCED);
    fence(0, "done", 100);
    assert_step(GONE_FENCED);
}

static void
test_costly_fence_needs_more_than_silence(void **state)
{
    (void)state;
    v.cheap = false;
    assert_step(GONE_SPARED);
    v.targets[0].cause = GONE_REFUSES;
    assert_step(GONE_SPARED);
    v.targets[0].blocks = true;
    assert_step(GONE_ORDER);
    v.targets[0] =
        (struct gone_target){.cause = GONE_SILENT, .off = true, .seen_s = 3};
    assert_step(GONE_ORDER);
    v.targets[0] = (struct gone_target){.cause = GONE_OFF};
    assert_step(GONE_ORDER);
}

static void
test_costly_fence_of_a_stuck_peer_leaves_a_silent_host_out(void **state)
{
    (void)state;
    v.cheap = false;
    v.targets[v.ntargets++] =
        (struct gone_target){.cause = GONE_STUCK, .blocks = true, .seen_s = 3};
    assert_step(GONE_SPARED);
    assert_int_equal(gone_fence_decide(parsed()).spared, 0);
}

static void
test_host_that_reaches_nobody_sends_no_costly_fence(void **state)
{
    (void)state;
    v.cheap = false;
    v.targets[0].blocks = true;
    v.targets[0].seen_s = GONE_ALONE_S;
    v.targets[v.ntargets++] = v.targets[0];
    assert_step(GONE_ORDER);
    v.alone = true;
    assert_step(GONE_ALONE);
    v.targets[1].off = true;
    assert_step(GONE_ORDER);
}

static void
up_without_proxy(enum gone_cause cause)
{
    v.cheap = false;
    v.start_s = GONE_START_S;
    v.targets[0].cause = cause;
    v.targets[0].port_closed = true;
}

static void
test_booting_host_is_awaited_for_a_limited_time(void **state)
{
    (void)state;
    up_without_proxy(GONE_REFUSES);
    knows(1, "heard_s", json_real(200));
    assert_step(GONE_STARTING);
    v.after_s = GONE_START_S;
    assert_step(GONE_SPARED);
}

static void
test_host_that_stopped_long_ago_is_not_awaited(void **state)
{
    (void)state;
    up_without_proxy(GONE_REFUSES);
    assert_step(GONE_STARTING);
    v.uptime_s = GONE_REBOOT_S;
    assert_step(GONE_SPARED);
    v.uptime_s = 1;
    knows(1, "heard_s", json_real(GONE_REBOOT_S));
    assert_step(GONE_SPARED);
}

static void
test_host_whose_plugins_run_is_awaited_briefly(void **state)
{
    (void)state;
    up_without_proxy(GONE_REFUSES);
    knows(1, "heard_s", json_real(0.5));
    assert_step(GONE_STARTING);
    assert_true(gone_fence_decide(parsed()).plugins_run);
    v.targets[0].runs_s = GONE_PATIENCE_S;
    assert_step(GONE_NOTHING);
}

static void
test_unverified_host_is_awaited_but_never_fenced(void **state)
{
    (void)state;
    up_without_proxy(GONE_UNVERIFIED);
    v.cheap = true;
    assert_step(GONE_STARTING);
    v.after_s = GONE_START_S;
    assert_step(GONE_SPARED);
}

static void
test_brief_silence_costs_no_fence(void **state)
{
    (void)state;
    v.targets[0].seen_s = 1;
    assert_step(GONE_WATCH);
    v.targets[0].cause = GONE_OFF;
    assert_step(GONE_ORDER);
}

static void
test_host_that_is_heard_is_asked_twice(void **state)
{
    (void)state;
    knows(v.self, "heard_s", json_real(1));
    assert_step(GONE_WATCH);
    v.targets[0].seen_s = 7;
    assert_step(GONE_ORDER);
}

static void
test_host_that_reaches_nobody_waits_longer(void **state)
{
    (void)state;
    v.alone = true;
    v.targets[v.ntargets++] = v.targets[0];
    assert_step(GONE_WATCH);
    v.targets[1].cause = GONE_OFF;
    assert_step(GONE_ORDER);
    v.targets[1].cause = GONE_SILENT;
    v.targets[0].seen_s = GONE_ALONE_S;
    assert_step(GONE_ORDER);
}

static void
test_host_that_returned_and_died_is_fenced_again(void **state)
{
    (void)state;
    fence(0, "done", 100);
    v.targets[0].first_heard_s = 2;
    knows(1, "heard_s", json_real(1));
    assert_step(GONE_FENCED);
    knows(1, "heard_s", json_real(5));
    assert_step(GONE_WATCH);
    knows(1, "heard_s", json_real(50));
    assert_step(GONE_ORDER);
}

static void
test_named_host_with_a_new_key_is_fenced_again(void **state)
{
    (void)state;
    fence(0, "done", 100);
    v.targets[0].cause = GONE_OFF;
    assert_step(GONE_ORDER);
}

static void
test_live_host_whose_proxy_is_stopped_is_spared(void **state)
{
    (void)state;
    v.targets[0].cause = GONE_REFUSES;
    v.targets[0].port_closed = true;
    knows(1, "heard_s", json_real(1));
    assert_step(GONE_NOTHING);
    v.targets[0].blocks = true;
    assert_step(GONE_ORDER);
}

static void
test_keyless_host_costs_a_reset_only_after_an_unfinished_fence(void **state)
{
    (void)state;
    knows(0, "key", json_false());
    assert_false(gone_fence_decide(parsed()).keyless);
    knows(1, "unfinished_s", json_real(50));
    assert_true(gone_fence_decide(parsed()).keyless);
    fence(0, "done", 40);
    assert_false(gone_fence_decide(parsed()).keyless);
}

static void
test_stuck_peer_needs_a_fence_after_its_last_session(void **state)
{
    (void)state;
    v.targets[0] = (struct gone_target){
        .cause = GONE_STUCK, .blocks = true, .seen_s = 3, .idle_s = 50};
    fence(0, "done", 40);
    assert_step(GONE_FENCED);
    fence(0, "done", 60);
    assert_step(GONE_ORDER);
    knows(0, "key", json_false());
    assert_true(gone_fence_decide(parsed()).keyless);
    knows(1, "fenced", json_true());
    assert_false(gone_fence_decide(parsed()).keyless);
}

static void
test_failure_stands_unless_the_fencer_has_lost_its_paths(void **state)
{
    (void)state;
    fence(0, "failed", 10);
    assert_step(GONE_FAILED);
    json_object_set_new(answers[0], "ready", json_false());
    assert_step(GONE_ORDER);
    assert_int_equal(gone_fence_decide(parsed()).fencer, 1);
}

static void
test_second_asker_waits_for_the_running_fence(void **state)
{
    (void)state;
    knows(0, "key", json_false());
    fence(1, "running", 10);
    assert_step(GONE_RUNNING);
}

static void
test_fence_on_another_lun_does_not_count(void **state)
{
    (void)state;
    fence(0, "done", 1);
    json_object_set_new(answers[0], "id", json_string("y"));
    assert_step(GONE_ORDER);
    assert_int_equal(gone_fence_decide(parsed()).fencer, 1);
}

static void
test_host_that_only_others_hear_is_spared(void **state)
{
    (void)state;
    v.targets[0].seen_s = 7;
    v.targets[0].first_heard_s = 2;
    knows(1, "heard_s", json_real(1));
    assert_step(GONE_NOTHING);
    knows(1, "heard_s", json_real(8));
    assert_step(GONE_ORDER);
}

static void
test_one_late_heartbeat_spares_no_silent_host(void **state)
{
    (void)state;
    knows(1, "heard_s", json_real(1));
    assert_true(gone_fence_has_heard(parsed(), 0));
    assert_step(GONE_WATCH);
    v.after_s = v.targets[0].seen_s = 11;
    v.targets[0].first_heard_s = 8;
    knows(1, "heard_s", json_real(9));
    assert_step(GONE_ORDER);
}

/* The first has no key.  The second has registered again, and may carry it. */
static void
two_were_fenced(double age_s)
{
    v.targets[0].blocks = true;
    v.targets[v.ntargets++] = v.targets[0];
    knows(0, "key", json_false());
    json_array_append_new(json_object_get(answers[0], "hosts"),
                          json_pack("{s:b, s:b}", "key", 1, "fenced", 0));
    fence(0, "done", age_s);
}

static void
test_old_fence_does_not_cover_what_a_silent_peer_carries(void **state)
{
    (void)state;
    two_were_fenced(30);
    assert_step(GONE_SPACED);
    fence(0, "done", 70);
    assert_step(GONE_ORDER);
    json_object_set_new(json_object_get(answers[0], "fence"), "repeats",
                        json_integer(1));
    assert_step(GONE_SPACED);
}

static void
test_old_fence_counts_if_the_other_host_was_off_or_lives(void **state)
{
    (void)state;
    two_were_fenced(30);
    knows(0, "off", json_true());
    assert_step(GONE_FENCED);
    knows(0, "off", json_false());
    v.targets[0].first_heard_s = 2;
    knows(1, "heard_s", json_real(1));
    assert_step(GONE_FENCED);
}

static void
test_missing_answer_decides_nothing_for_a_while(void **state)
{
    (void)state;
    v.incomplete = true;
    json_object_clear(answers[0]);
    assert_step(GONE_WATCH);
    v.after_s = v.incomplete_s = GONE_ANSWERS_S;
    assert_step(GONE_ORDER);
    v.incomplete_s = 3;
    fence(1, "done", 1);
    assert_step(GONE_FENCED);
    json_object_clear(answers[1]);
    assert_step(GONE_WATCH);
}

static bool
gives_up(void)
{
    struct gone_decision d = gone_fence_decide(parsed());

    assert_int_equal(d.step, GONE_FAILED);
    return gone_fence_gives_up(&v, &d, 0);
}

static void
all_refuse(double for_s)
{
    for (size_t i = 0; i < 2; i++)
        json_object_update_new(
            answers[i], json_pack("{s:b, s:s, s:f}", "ready", 0, "unable",
                                  "it is drained", "unable_s", for_s));
}

static void
test_own_writes_get_30_s_and_carried_ones_5_minutes(void **state)
{
    (void)state;
    fence(0, "failed", 10);
    knows(1, "heard_s", json_real(29));
    assert_false(gives_up());
    knows(1, "heard_s", json_real(299));
    assert_true(gives_up());
    v.targets[0].carrier = true;
    assert_false(gives_up());
    knows(1, "heard_s", json_real(300));
    assert_true(gives_up());
    v.targets[0].blocks = true;
    v.after_s = 5;
    assert_false(gives_up());
}

static void
test_rebooted_host_is_awaited_for_5_minutes_of_its_uptime(void **state)
{
    (void)state;
    v.targets[0] = (struct gone_target){
        .cause = GONE_STUCK, .carrier = true, .dated = true, .idle_s = 299};
    all_refuse(100);
    assert_false(gives_up());
    v.targets[0].idle_s = 301;
    assert_true(gives_up());
}

static void
test_refusal_that_may_pass_ends_no_wait(void **state)
{
    (void)state;
    knows(1, "heard_s", json_real(1000));
    all_refuse(2);
    assert_false(gives_up());
    fence(0, "running", 1);
    assert_step(GONE_RUNNING);
    json_object_del(answers[0], "fence");
    v.after_s = GONE_OWN_S;
    assert_true(gives_up());
    v.after_s = 3;
    all_refuse(31);
    assert_true(gives_up());
}

static void
test_refusal_delays_nothing_that_needs_no_fence(void **state)
{
    (void)state;
    v.cheap = false;
    all_refuse(2);
    assert_step(GONE_SPARED);
}

static void
test_proxies_that_know_no_fences_give_no_evidence(void **state)
{
    (void)state;
    json_object_clear(answers[0]);
    json_object_clear(answers[1]);
    assert_true(gives_up());
}

static void
assert_refused_without(json_t *part, const char *key)
{
    json_t *value = json_incref(json_object_get(part, key));

    json_object_del(part, key);
    assert_null(gone_report_parse(answers[0], 1));
    json_object_set_new(part, key, json_null());
    assert_null(gone_report_parse(answers[0], 1));
    json_object_set_new(part, key, value);
}

static void
test_incomplete_report_is_refused(void **state)
{
    json_t *host = json_array_get(json_object_get(answers[0], "hosts"), 0);
    json_auto_t *stranger = json_pack("{s:s}", "unable", "not a member");
    struct gone_report *r;

    (void)state;
    fence(0, "done", 1);
    assert_refused_without(answers[0], "id");
    assert_refused_without(answers[0], "ready");
    assert_refused_without(answers[0], "hosts");
    assert_refused_without(host, "key");
    assert_refused_without(host, "fenced");
    assert_refused_without(json_object_get(answers[0], "fence"), "state");
    assert_refused_without(json_object_get(answers[0], "fence"), "age_s");
    assert_null(gone_report_parse(answers[0], 2));
    assert_null(gone_report_parse(NULL, 1));
    assert_step(GONE_FENCED);
    r = gone_report_parse(stranger, 1);
    assert_true(r && !r->knows_targets && *r->unable);
    free(r);
}

static void
test_completed_abort_of_the_key_spares_a_carrier(void **state)
{
    (void)state;
    v.targets[0] = (struct gone_target){.cause = GONE_STUCK,
                                        .carrier = true,
                                        .dated = true,
                                        .seen_s = 3,
                                        .epoch = 7};
    knows(1, "aborted", json_integer(6));
    assert_step(GONE_ORDER);
    knows(1, "aborted", json_integer(7));
    assert_step(GONE_COVERED);
}

int
main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(test_silent_host_is_fenced_once),
        T(test_own_writes_get_30_s_and_carried_ones_5_minutes),
        T(test_rebooted_host_is_awaited_for_5_minutes_of_its_uptime),
        T(test_refusal_that_may_pass_ends_no_wait),
        T(test_refusal_delays_nothing_that_needs_no_fence),
        T(test_proxies_that_know_no_fences_give_no_evidence),
        T(test_completed_abort_of_the_key_spares_a_carrier),
        T(test_costly_fence_needs_more_than_silence),
        T(test_costly_fence_of_a_stuck_peer_leaves_a_silent_host_out),
        T(test_host_that_reaches_nobody_sends_no_costly_fence),
        T(test_booting_host_is_awaited_for_a_limited_time),
        T(test_host_that_stopped_long_ago_is_not_awaited),
        T(test_host_whose_plugins_run_is_awaited_briefly),
        T(test_incomplete_report_is_refused),
        T(test_unverified_host_is_awaited_but_never_fenced),
        T(test_brief_silence_costs_no_fence),
        T(test_host_that_is_heard_is_asked_twice),
        T(test_host_that_reaches_nobody_waits_longer),
        T(test_host_that_returned_and_died_is_fenced_again),
        T(test_named_host_with_a_new_key_is_fenced_again),
        T(test_live_host_whose_proxy_is_stopped_is_spared),
        T(test_keyless_host_costs_a_reset_only_after_an_unfinished_fence),
        T(test_stuck_peer_needs_a_fence_after_its_last_session),
        T(test_failure_stands_unless_the_fencer_has_lost_its_paths),
        T(test_second_asker_waits_for_the_running_fence),
        T(test_fence_on_another_lun_does_not_count),
        T(test_host_that_only_others_hear_is_spared),
        T(test_one_late_heartbeat_spares_no_silent_host),
        T(test_old_fence_does_not_cover_what_a_silent_peer_carries),
        T(test_old_fence_counts_if_the_other_host_was_off_or_lives),
        T(test_missing_answer_decides_nothing_for_a_while),
    };

    cmocka_set_message_output(CM_OUTPUT_TAP);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
