/* SPDX-License-Identifier: BSD-3-Clause */
/* When detourctl gone has hosts fenced, and by which proxy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>

#include "ctl/gone/decide/gone_fence.h"
#include "lun/keys/key.h"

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
    v.targets[0] = (struct gone_target){
        .cause = GONE_SILENT, .sole = true, .resends = true, .seen_s = 3};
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
}

static void
test_old_fence_does_not_cover_a_host_with_a_new_key(void **state)
{
    (void)state;
    fence(0, "done", 10);
    assert_step(GONE_ORDER);
}

static void
test_costly_fences_of_a_host_that_lives_are_spaced_out(void **state)
{
    (void)state;
    v.cheap = false;
    assert_step(GONE_ORDER);
    fence(0, "done", 30);
    assert_step(GONE_SPACED);
    fence(0, "done", 70);
    assert_step(GONE_ORDER);
    json_object_set_new(json_object_get(answers[0], "fence"), "repeats",
                        json_integer(1));
    assert_step(GONE_SPACED);
    v.targets[0].off = true;
    assert_step(GONE_ORDER);
}

static void
test_host_without_a_key_costs_one_reading(void **state)
{
    (void)state;
    v.cheap = false;
    v.targets[0].seen_s = 0;
    knows(0, "key", json_false());
    fence(0, "done", 10);
    assert_step(GONE_ORDER);
    assert_false(gone_fence_decide(parsed()).keyless);
}

static void
test_order_for_a_host_without_a_key_says_so(void **state)
{
    (void)state;
    knows(0, "key", json_false());
    assert_true(gone_fence_decide(parsed()).saw_no_key);
    knows(0, "key", json_true());
    assert_step(GONE_ORDER);
    assert_false(gone_fence_decide(parsed()).saw_no_key);
    v.targets[v.ntargets++] = v.targets[0];
    assert_int_equal(gone_fence_decide(parsed()).saw_no_key, 2);
}

static void
add_target_with_key(void)
{
    v.targets[0].blocks = true;
    v.targets[0].sole = false;
    v.targets[v.ntargets++] = v.targets[0];
    json_array_append_new(json_object_get(answers[0], "hosts"),
                          json_pack("{s:b, s:b}", "key", 1, "fenced", 0));
}

static void
test_host_that_reaches_nobody_sends_no_costly_fence(void **state)
{
    (void)state;
    v.cheap = false;
    v.targets[0].seen_s = GONE_ALONE_S;
    add_target_with_key();
    assert_step(GONE_ORDER);
    v.alone = true;
    assert_step(GONE_ALONE);
    v.targets[1].off = true;
    assert_step(GONE_ORDER);
}

static void
test_failure_of_tls_fences_nobody(void **state)
{
    (void)state;
    v.targets[0].cause = GONE_UNVERIFIED;
    knows(1, "alive_s", json_real(1));
    assert_step(GONE_NO_TLS);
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
test_busy_proxy_of_a_host_that_is_heard_is_asked_twice(void **state)
{
    (void)state;
    v.targets[0].blocks = true;
    knows(0, "heard_s", json_real(1));
    knows(0, "alive_s", json_real(2));
    assert_step(GONE_WATCH);
    v.targets[0].seen_s = 7;
    assert_step(GONE_ORDER);
}

static void
test_host_that_reaches_nobody_waits_for_a_switch_to_reboot(void **state)
{
    (void)state;
    v.alone = true;
    add_target_with_key();
    assert_step(GONE_WATCH);
    v.targets[0].seen_s = v.targets[1].seen_s = GONE_ALONE_S;
    assert_step(GONE_ORDER);
    knows(0, "heard_s", json_real(GONE_SWITCH_S - 1));
    assert_step(GONE_ALONE);
    knows(0, "heard_s", json_real(GONE_SWITCH_S));
    assert_step(GONE_ORDER);
    fence(0, "done", 30);
    assert_step(GONE_SPACED);
}

static void
test_host_that_returned_and_died_is_fenced_without_spacing(void **state)
{
    (void)state;
    v.cheap = false;
    fence(0, "done", 50);
    knows(1, "heard_s", json_real(20));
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
test_proof_of_life_covers_only_a_hosts_own_writes(void **state)
{
    (void)state;
    knows(1, "alive_s", json_real(2));
    assert_step(GONE_LIVES);
    v.targets[0].sole = false;
    assert_step(GONE_ORDER);
    v.targets[0].sole = v.targets[0].blocks = true;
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
    assert_step(GONE_OUTDATED);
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
test_fence_of_a_host_that_is_back_is_waited_for_except_on_scsi(void **state)
{
    (void)state;
    v.returned = true;
    fence(0, "running", 10);
    assert_step(GONE_RUNNING);
    v.scsi = true;
    assert_step(GONE_NOTHING);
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
test_heartbeats_without_proof_only_delay_the_fence(void **state)
{
    (void)state;
    knows(1, "heard_s", json_real(1));
    knows(1, "alive_s", json_real(4));
    assert_step(GONE_WATCH);
    v.targets[0].seen_s = 2 * v.quiet_s;
    assert_step(GONE_ORDER);
}

/* The first is named, and has no key.  The second has registered again. */
static void
test_old_fence_covers_a_carrier_if_its_client_was_off(void **state)
{
    (void)state;
    add_target_with_key();
    v.targets[0].cause = GONE_OFF;
    v.targets[1].carries_for = 1;
    knows(0, "key", json_false());
    fence(0, "done", 30);
    assert_step(GONE_ORDER);
    knows(0, "off", json_true());
    assert_step(GONE_OUTDATED);
    assert_int_equal(gone_fence_decide(parsed()).cleared, 1);
    v.targets[1].carries_for = 2;
    assert_step(GONE_ORDER);
    v.targets[1].carries_for = 0;
    assert_step(GONE_ORDER);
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

static void
all_say(json_t *fields)
{
    for (size_t i = 0; i < 2; i++)
        json_object_update(answers[i], fields);
    json_decref(fields);
}

static void
all_refuse(void)
{
    all_say(json_pack("{s:b, s:s}", "ready", 0, "unable", "it is drained"));
}

static void
test_no_time_replaces_a_fence(void **state)
{
    (void)state;
    v.after_s = v.targets[0].seen_s = v.targets[0].off_s = 10000;
    v.targets[0].cause = GONE_OFF;
    all_refuse();
    assert_step(GONE_FAILED);
    json_object_clear(answers[0]);
    json_object_clear(answers[1]);
    assert_step(GONE_FAILED);
}

static void
test_quiesce_time_counts_from_the_report_that_a_host_is_off(void **state)
{
    (void)state;
    all_refuse();
    v.quiesce_s = 25;
    v.after_s = v.targets[0].seen_s = 100;
    assert_step(GONE_FAILED);
    v.targets[0].off = true;
    v.targets[0].off_s = 24;
    assert_step(GONE_FAILED);
    v.targets[0].off_s = 25;
    assert_step(GONE_QUIESCED);
}

static void
test_key_that_nvme_has_lost_is_no_fence(void **state)
{
    (void)state;
    knows(0, "key", json_false());
    knows(0, "last", json_integer(7));
    assert_true(gone_fence_decide(parsed()).keyless);
    knows(1, "aborted", json_integer(7));
    assert_false(gone_fence_decide(parsed()).keyless);
}

/* Proxy 1 has lost its paths, and with them its view of the keys. */
static void
test_clean_stop_on_nvme_covers_no_later_key(void **state)
{
    (void)state;
    knows(0, "key", json_false());
    knows(0, "last", json_integer(KEY_STOP_BIT + 7));
    knows(1, "last", json_integer(7));
    assert_false(gone_fence_decide(parsed()).keyless);
    knows(1, "last", json_integer(9));
    assert_true(gone_fence_decide(parsed()).keyless);
    knows(1, "aborted", json_integer(KEY_STOP_BIT + 7));
    assert_true(gone_fence_decide(parsed()).keyless);
}

static void
test_host_with_a_pending_write_is_fenced_only_when_no_longer_heard(void **state)
{
    (void)state;
    v.targets[0].pending = true;
    knows(1, "alive_s", json_real(2));
    knows(1, "heard_s", json_real(1));
    v.targets[0].seen_s = 100;
    assert_step(GONE_STALLED);
    knows(1, "heard_s", json_real(v.quiet_s));
    assert_step(GONE_ORDER);
}

static void
test_no_fence_counts_while_heartbeats_report_an_older_write(void **state)
{
    (void)state;
    v.targets[0].seen_s = 100;
    knows(1, "heard_s", json_real(1));
    knows(1, "older_s", json_real(1));
    assert_step(GONE_STALLED);
    knows(1, "alive_s", json_real(2));
    assert_step(GONE_LIVES);
    knows(1, "alive_s", json_real(4));
    fence(0, "done", 1);
    assert_step(GONE_STALLED);
    v.targets[0].off = true;
    assert_step(GONE_FENCED);
}

static void
test_refusal_delays_no_host_that_proves_its_life(void **state)
{
    (void)state;
    all_refuse();
    knows(1, "heard_s", json_real(1));
    assert_step(GONE_WATCH);
    knows(1, "alive_s", json_real(2));
    assert_step(GONE_LIVES);
}

static void
test_without_a_reservation_only_hosts_that_are_off_are_aborted(void **state)
{
    (void)state;
    all_refuse();
    all_say(json_pack("{s:{s:b}}", "abort", "ready", 1));
    assert_step(GONE_UNRESERVED);
    v.targets[0].off = true;
    assert_step(GONE_ORDER);
    assert_true(gone_fence_decide(parsed()).unreserved);
    v.targets[0].off = false;
    knows(0, "key", json_false());
    assert_step(GONE_ORDER);
}

static void
test_lun_that_is_never_reserved_waits_for_no_fence(void **state)
{
    (void)state;
    all_refuse();
    all_say(json_pack("{s:b}", "no_fences", 1));
    assert_step(GONE_NOTHING);
}

static void
test_nvme_target_without_fences_needs_the_quiesce_time(void **state)
{
    (void)state;
    all_refuse();
    json_object_set_new(answers[0], "no_fences", json_true());
    v.quiesce_s = 25;
    assert_step(GONE_QUIESCING);
    v.after_s = 25;
    assert_step(GONE_NOTHING);
    v.targets[0].off = true;
    v.targets[0].off_s = 24;
    assert_step(GONE_QUIESCING);
    knows(0, "key", json_false());
    assert_step(GONE_NOTHING);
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

int
main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(test_silent_host_is_fenced_once),
        T(test_old_fence_does_not_cover_a_host_with_a_new_key),
        T(test_costly_fences_of_a_host_that_lives_are_spaced_out),
        T(test_host_without_a_key_costs_one_reading),
        T(test_order_for_a_host_without_a_key_says_so),
        T(test_host_that_reaches_nobody_sends_no_costly_fence),
        T(test_failure_of_tls_fences_nobody),
        T(test_brief_silence_costs_no_fence),
        T(test_busy_proxy_of_a_host_that_is_heard_is_asked_twice),
        T(test_host_that_reaches_nobody_waits_for_a_switch_to_reboot),
        T(test_host_that_returned_and_died_is_fenced_without_spacing),
        T(test_named_host_with_a_new_key_is_fenced_again),
        T(test_proof_of_life_covers_only_a_hosts_own_writes),
        T(test_keyless_host_costs_a_reset_only_after_an_unfinished_fence),
        T(test_stuck_peer_needs_a_fence_after_its_last_session),
        T(test_failure_stands_unless_the_fencer_has_lost_its_paths),
        T(test_second_asker_waits_for_the_running_fence),
        T(test_fence_of_a_host_that_is_back_is_waited_for_except_on_scsi),
        T(test_fence_on_another_lun_does_not_count),
        T(test_heartbeats_without_proof_only_delay_the_fence),
        T(test_old_fence_covers_a_carrier_if_its_client_was_off),
        T(test_missing_answer_decides_nothing_for_a_while),
        T(test_no_time_replaces_a_fence),
        T(test_quiesce_time_counts_from_the_report_that_a_host_is_off),
        T(test_key_that_nvme_has_lost_is_no_fence),
        T(test_clean_stop_on_nvme_covers_no_later_key),
        T(test_host_with_a_pending_write_is_fenced_only_when_no_longer_heard),
        T(test_no_fence_counts_while_heartbeats_report_an_older_write),
        T(test_refusal_delays_no_host_that_proves_its_life),
        T(test_without_a_reservation_only_hosts_that_are_off_are_aborted),
        T(test_lun_that_is_never_reserved_waits_for_no_fence),
        T(test_nvme_target_without_fences_needs_the_quiesce_time),
        T(test_incomplete_report_is_refused),
    };

    cmocka_set_message_output(CM_OUTPUT_TAP);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
