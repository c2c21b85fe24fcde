/* SPDX-License-Identifier: BSD-3-Clause */
/* The rules of a fence.  Host B fences host H on an array that is a few
 * variables.  A capitalised name is a counterexample of tests/model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "lun/fence/fence.h"

enum {
    CLUSTER = 7,
    H = 1,
    B = 2,
    C = 3
};

static struct lun_keys array;
static uint32_t epochs;
static struct fence_memory memory; /* B's */
static struct fence fence;
static uint64_t own;
static uint64_t nexus;

/* ---- the array ---------------------------------------------------------- */

static uint64_t
register_key(uint64_t key)
{
    array.keys[array.n++] = key;
    array.generation++;
    return key;
}

static uint64_t
new_key(unsigned host)
{
    return register_key(key_pack((struct key){CLUSTER, host, ++epochs}));
}

/* returns: 0 or -EBADE, as a PREEMPT */
static int
remove_key(uint64_t key)
{
    size_t before = array.n;

    for (size_t at; (at = key_find(array.keys, array.n, key)) < array.n;)
        array.keys[at] = array.keys[--array.n];
    array.generation += array.n < before;
    return array.n < before ? 0 : -EBADE;
}

/* B registers again and restores the reservation. */
static void
lose_keys(void)
{
    array.n = 0;
    own = new_key(B);
}

/* ---- host B ------------------------------------------------------------- */

static void
check_keys(void)
{
    fence_follow(&memory, &array);
}

static enum fence_step
next(void)
{
    check_keys();
    return fence_next(&fence, &memory, &array, nexus, own);
}

static enum fence_step
begin(unsigned host)
{
    fence = (struct fence){.host = host};
    return next();
}

/* result: what the array makes of a PREEMPT AND ABORT that finds its key */
static void
preempt(int result)
{
    for (size_t i = 0; i < fence.nvictims; i++) {
        int err = remove_key(fence.victims[i]);

        fence_preempted(&fence, fence.victims[i], err ? err : result);
    }
}

/* A whole fence that nothing disturbs; returns its LUN RESETs. */
static unsigned
resets_to_fence(unsigned host)
{
    unsigned resets = 0;

    for (enum fence_step step = begin(host); step != FENCE_DONE;
         step = next()) {
        assert_true(step == FENCE_PREEMPT || step == FENCE_RESET);
        if (step == FENCE_PREEMPT)
            preempt(0);
        else
            fence_was_reset(&fence, &memory);
        resets += step == FENCE_RESET;
    }
    return resets;
}

static uint64_t first_of_h;

static int
setup(void **state)
{
    (void)state;
    array = (struct lun_keys){.reserved = true, .usable = true};
    array.asked_ms = UINT64_MAX; /* after each earlier answer */
    memory = (struct fence_memory){.cluster = CLUSTER};
    nexus = 1;
    own = new_key(B);
    first_of_h = new_key(H);
    check_keys();
    return 0;
}

/* ---- preempting --------------------------------------------------------- */

static void
test_key_on_two_paths_is_preempted_once(void **state)
{
    (void)state;
    register_key(first_of_h);
    assert_int_equal(begin(H), FENCE_PREEMPT);
    assert_int_equal(fence.nvictims, 1);
    preempt(0);
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_keys_of_other_hosts_and_clusters_stay(void **state)
{
    (void)state;
    new_key(C);
    register_key(key_pack((struct key){CLUSTER + 1, H, 1}));
    register_key(0x1234);
    assert_int_equal(resets_to_fence(H), 0);
    assert_int_equal(array.n, 4);
}

static void
test_AGAIN_key_that_joins_meanwhile_is_preempted_too(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    new_key(H);
    preempt(0);
    assert_int_equal(next(), FENCE_PREEMPT);
    preempt(0);
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_AGAIN_conflict_of_an_unregistered_nexus_fences_nobody(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    fence_preempted(&fence, first_of_h, -EBADE);
    assert_int_equal(next(), FENCE_UNREGISTERED);
}

static void
test_ABORT_preemption_without_an_abort_takes_a_reset(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(1);
    assert_int_equal(next(), FENCE_RESET);
}

static void
test_preemption_without_an_answer_proves_nothing(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(-ETIMEDOUT);
    assert_int_equal(next(), FENCE_RESET);
}

static void
test_preemption_that_never_arrived_is_repeated_without_a_reset(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    fence_preempted(&fence, first_of_h, -ETIMEDOUT);
    assert_int_equal(next(), FENCE_PREEMPT);
    preempt(0);
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_key_that_stays_is_preempted_less_and_less_often(void **state)
{
    unsigned waited_ms = 0;
    unsigned preemptions = 0;

    (void)state;
    for (enum fence_step step = begin(H); waited_ms < 1000; step = next()) {
        if (step == FENCE_WAIT) {
            waited_ms += fence.wait_ms;
        } else {
            assert_int_equal(step, FENCE_PREEMPT);
            fence_preempted(&fence, first_of_h, 0);
            assert_in_range(++preemptions, 1, 10);
        }
    }
}

static void
test_SAME_NEXUS_new_session_voids_what_was_done(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(0);
    nexus++;
    assert_int_equal(next(), FENCE_RESET);
    fence_was_reset(&fence, &memory);
    nexus++;
    assert_int_equal(next(), FENCE_RESET);
}

/* ---- other hosts interfere ---------------------------------------------- */

static void
test_key_that_a_rival_removes_takes_a_reset(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    remove_key(first_of_h);
    preempt(0);
    assert_int_equal(next(), FENCE_RESET);
}

/* A kernel host, which comes back on both of its paths, one after the other. */
static void
test_key_that_was_replaced_costs_no_reset(void **state)
{
    uint64_t key;

    (void)state;
    register_key(first_of_h);
    check_keys();
    remove_key(first_of_h);
    check_keys();
    key = new_key(H);
    check_keys();
    register_key(key);
    assert_int_equal(resets_to_fence(H), 0);
}

/* Only PRGENERATION tells this from a rival's preempt and a new registration. */
static void
test_key_that_is_replaced_during_the_fence_costs_no_reset(void **state)
{
    (void)state;
    for (int preempted = 0; preempted < 2; preempted++) {
        assert_int_equal(begin(H), FENCE_PREEMPT);
        remove_key(fence.victims[0]);
        array.generation -= !preempted;
        new_key(H);
        preempt(0);
        assert_int_equal(next(), FENCE_PREEMPT);
        preempt(0);
        assert_int_equal(next(), preempted ? FENCE_RESET : FENCE_DONE);
        new_key(H);
    }
}

/* After an outage of the array, they all do so at once. */
static void
test_hosts_that_fence_themselves_cost_each_other_no_reset(void **state)
{
    (void)state;
    fence = (struct fence){.host = B, .no_new_keys = true, .doubted = own};
    own = new_key(B);
    assert_int_equal(next(), FENCE_PREEMPT);
    preempt(0);
    remove_key(new_key(C));
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_GAP_key_that_comes_and_goes_takes_a_reset(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    remove_key(new_key(H));
    preempt(0);
    assert_int_equal(next(), FENCE_RESET);
}

/* Two REGISTERs make four visible changes. */
static void
test_GAP_host_that_replaces_its_key_hides_nothing(void **state)
{
    uint64_t key = new_key(C);

    (void)state;
    register_key(key);
    assert_int_equal(begin(H), FENCE_PREEMPT);
    array.keys[2] = array.keys[3] = key + 100;
    array.generation += 2;
    remove_key(new_key(H));
    preempt(0);
    assert_int_equal(next(), FENCE_RESET);
}

static void
test_hosts_that_register_or_leave_meanwhile_cost_no_reset(void **state)
{
    uint64_t leaves = new_key(4);

    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    register_key(register_key(new_key(C)));
    remove_key(leaves);
    preempt(0);
    assert_int_equal(next(), FENCE_DONE);
}

/* ---- resetting ---------------------------------------------------------- */

static void
test_reset_follows_a_reading_without_a_key(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    new_key(H);
    preempt(1);
    assert_int_equal(next(), FENCE_PREEMPT);
    preempt(1);
    assert_int_equal(next(), FENCE_RESET);
}

static void
test_key_registered_during_the_reset_stays(void **state)
{
    (void)state;
    remove_key(first_of_h);
    assert_int_equal(begin(H), FENCE_RESET);
    new_key(H);
    fence_was_reset(&fence, &memory);
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_keys_lost_during_the_reset_fail_the_fence(void **state)
{
    (void)state;
    remove_key(first_of_h);
    assert_int_equal(begin(H), FENCE_RESET);
    array.n = 0;
    fence_was_reset(&fence, &memory);
    assert_int_equal(next(), FENCE_UNREGISTERED);
}

static void
test_LATE_RESET_counts_only_while_the_host_has_had_no_key(void **state)
{
    unsigned first;

    (void)state;
    remove_key(first_of_h);
    assert_int_equal(begin(H), FENCE_RESET);
    first = fence.reset_no;
    new_key(C);
    assert_int_equal(begin(H), FENCE_RESET);
    assert_int_equal(fence.reset_no, first);
    remove_key(new_key(H));
    assert_int_equal(begin(H), FENCE_RESET);
    assert_int_not_equal(fence.reset_no, first);
}

/* ---- between fences ----------------------------------------------------- */

static void
test_fenced_host_costs_nothing_while_others_register(void **state)
{
    (void)state;
    assert_int_equal(resets_to_fence(H), 0);
    new_key(C);
    new_key(C);
    assert_int_equal(resets_to_fence(H), 0);
}

static void
test_one_reset_fences_all_hosts_without_a_key(void **state)
{
    uint64_t of_c = new_key(C);

    (void)state;
    remove_key(first_of_h);
    assert_int_equal(resets_to_fence(H), 1);
    assert_int_equal(resets_to_fence(4), 0);
    remove_key(of_c);
    assert_int_equal(resets_to_fence(C), 1);
}

static void
test_FORGET_host_that_had_a_key_since_is_fenced_again(void **state)
{
    uint64_t key;

    (void)state;
    assert_int_equal(resets_to_fence(H), 0);
    key = new_key(H);
    check_keys();
    remove_key(key);
    assert_int_equal(resets_to_fence(H), 1);
}

static void
test_GAP_host_that_may_have_had_a_key_since_is_fenced_again(void **state)
{
    (void)state;
    assert_int_equal(resets_to_fence(H), 0);
    remove_key(new_key(H));
    assert_int_equal(resets_to_fence(H), 1);
}

static void
test_RESTART_generation_that_comes_round_again_proves_nothing(void **state)
{
    uint32_t remembered;

    (void)state;
    assert_int_equal(resets_to_fence(H), 0);
    remembered = array.generation;
    array.generation = 0;
    check_keys();
    remove_key(new_key(H));
    array.generation = remembered;
    assert_int_equal(resets_to_fence(H), 1);
}

static void
test_RESTART_lower_generation_ends_the_memory(void **state)
{
    (void)state;
    assert_int_equal(resets_to_fence(H), 0);
    array.generation = 0;
    assert_int_equal(resets_to_fence(H), 1);
}

static void
test_UNRESERVED_time_without_a_reservation_ends_the_memory(void **state)
{
    (void)state;
    assert_int_equal(resets_to_fence(H), 0);
    array.reserved = false;
    check_keys();
    array.reserved = true;
    assert_int_equal(resets_to_fence(H), 1);
}

static void
test_overtaken_reading_costs_no_reset(void **state)
{
    struct lun_keys older = array;

    (void)state;
    older.asked_ms = 0;
    array.answered_ms = 1;
    assert_int_equal(resets_to_fence(H), 0);
    fence_follow(&memory, &older);
    fence = (struct fence){.host = H};
    assert_int_equal(fence_next(&fence, &memory, &older, nexus, own),
                     FENCE_WAIT);
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_reading_overtaken_within_a_millisecond_costs_no_reset(void **state)
{
    struct lun_keys older = array;

    (void)state;
    older.asked_ms = older.answered_ms = array.answered_ms = 1;
    assert_int_equal(resets_to_fence(H), 0);
    fence_follow(&memory, &older);
    assert_int_equal(resets_to_fence(H), 0);
}

static void
test_new_key_is_preempted_without_a_pause(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    for (int i = 0; i < 10; i++) {
        preempt(0);
        new_key(H);
        assert_int_equal(next(), FENCE_PREEMPT);
    }
}

static void
time_out_after_the_abort(void)
{
    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(-ETIMEDOUT);
    fence_resume(&fence);
    fence_aborted_late(&fence, fence_next_vanished(&fence, &array));
}

static void
test_resumed_fence_keeps_its_abort(void **state)
{
    (void)state;
    time_out_after_the_abort();
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_resumed_fence_notices_a_key_that_came_and_went(void **state)
{
    (void)state;
    time_out_after_the_abort();
    remove_key(new_key(H));
    assert_int_equal(next(), FENCE_RESET);
}

static void
test_resumed_fence_notices_a_time_without_a_reservation(void **state)
{
    (void)state;
    time_out_after_the_abort();
    array.reserved = false;
    check_keys();
    array.reserved = true;
    assert_int_equal(next(), FENCE_RESET);
}

/* Another process of B fences H.  Ours only checks the keys. */
static struct fence_result
other_process_fences(void)
{
    struct fence_memory ours = memory;
    struct fence_result result;

    assert_int_equal(resets_to_fence(H), 0);
    result = fence_result_of(&fence, &memory);
    memory = ours;
    return result;
}

static unsigned
resets_after_adopting(const struct fence_result *result)
{
    check_keys();
    fence_adopt(&memory, result);
    return resets_to_fence(H);
}

static void
test_fence_of_another_process_saves_the_reset(void **state)
{
    struct fence_result result = other_process_fences();

    (void)state;
    assert_int_equal(resets_after_adopting(&result), 0);
}

static void
test_SAME_READING_result_counts_only_while_nothing_has_changed(void **state)
{
    struct fence_result result = other_process_fences();

    (void)state;
    remove_key(new_key(H));
    assert_int_equal(resets_after_adopting(&result), 1);
}

static void
test_result_from_another_lun_does_not_count(void **state)
{
    struct fence_result result = other_process_fences();

    (void)state;
    new_key(C);
    array.generation = result.generation;
    assert_int_equal(resets_after_adopting(&result), 1);
}

static void
test_result_does_not_count_without_a_reservation(void **state)
{
    struct fence_result result = other_process_fences();

    (void)state;
    array.reserved = false;
    check_keys();
    fence_adopt(&memory, &result);
    assert_false(fence_holds(&memory, H));
}

static void
test_late_older_reading_adopts_nothing_for_a_newer_one(void **state)
{
    struct fence_result result = other_process_fences();
    struct lun_keys older = array;

    (void)state;
    remove_key(new_key(H));
    check_keys();
    fence_follow(&memory, &older);
    fence_adopt(&memory, &result);
    fence = (struct fence){.host = H};
    assert_int_equal(fence_next(&fence, &memory, &array, nexus, own),
                     FENCE_RESET);
}

static void
test_result_does_not_cancel_the_reset_of_a_running_fence(void **state)
{
    uint64_t taken = new_key(H);
    struct fence_result result;
    struct fence ours;

    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    ours = fence;
    remove_key(taken);
    memory.keys = array; /* the other process has only just started */
    result = other_process_fences();
    fence = ours;
    check_keys();
    fence_adopt(&memory, &result);
    assert_int_equal(next(), FENCE_RESET);
}

static void
test_adopted_fence_ends_like_our_own(void **state)
{
    struct fence_result result = other_process_fences();

    (void)state;
    for (int key_is_seen = 0; key_is_seen < 2; key_is_seen++) {
        uint64_t key;

        check_keys();
        fence_adopt(&memory, &result);
        assert_true(fence_holds(&memory, H));
        key = new_key(H);
        if (key_is_seen)
            check_keys();
        remove_key(key);
        check_keys();
        assert_false(fence_holds(&memory, H));
        result.generation = array.generation;
    }
}

static void
test_host_that_registers_during_the_reset_gives_no_result(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(1);
    assert_int_equal(next(), FENCE_RESET);
    remove_key(new_key(H));
    fence_was_reset(&fence, &memory);
    assert_int_equal(next(), FENCE_DONE);
    assert_int_equal(fence_result_of(&fence, &memory).host, 0);
}

#define test(f) cmocka_unit_test_setup(f, setup)

/* ---- readings during a slow abort --------------------------------------- */

static enum fence_step
after_a_key_came_and_went(unsigned host, bool seen)
{
    uint64_t key;

    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(0);
    check_keys();
    key = new_key(host);
    if (seen)
        check_keys();
    remove_key(key);
    return next();
}

static void
test_passing_key_of_another_host_costs_no_reset(void **state)
{
    (void)state;
    assert_int_equal(after_a_key_came_and_went(C, true), FENCE_DONE);
}

static void
test_passing_key_of_the_victim_costs_a_reset(void **state)
{
    (void)state;
    assert_int_equal(after_a_key_came_and_went(H, true), FENCE_RESET);
}

static void
test_passing_key_that_nobody_saw_costs_a_reset(void **state)
{
    (void)state;
    assert_int_equal(after_a_key_came_and_went(C, false), FENCE_RESET);
}

static void
test_preempted_key_that_returns_on_a_third_path_is_noticed(void **state)
{
    (void)state;
    register_key(first_of_h);
    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(0);
    register_key(first_of_h);
    check_keys();
    remove_key(first_of_h);
    assert_int_equal(next(), FENCE_RESET);
}

/* ---- the order of keys --------------------------------------------------- */

static void
test_abort_of_a_temporary_key_is_no_fence(void **state)
{

    (void)state;
    remove_key(first_of_h);
    register_key(key_twin(first_of_h + 1));
    memory = (struct fence_memory){.cluster = CLUSTER};
    assert_int_equal(resets_to_fence(H), 1);
}

static void
test_ordinary_key_beside_temporary_ones_costs_no_reset(void **state)
{
    (void)state;
    register_key(key_twin(first_of_h + 1));
    register_key(key_twin(first_of_h + 2));
    assert_int_equal(resets_to_fence(H), 0);
}

/* Its host has ended the old writes itself. */
static void
test_ordinary_key_after_lost_keys_costs_no_reset(void **state)
{
    (void)state;
    lose_keys();
    new_key(H);
    assert_int_equal(resets_to_fence(H), 0);
}

static void
test_reading_the_keys_neither_preempts_nor_resets(void **state)
{
    (void)state;
    lose_keys();
    register_key(0x1234);
    assert_int_equal(begin(FENCE_NO_HOST), FENCE_DONE);
}

static void
test_only_the_promise_of_the_aborted_key_saves_a_reset(void **state)
{
    (void)state;
    assert_int_equal(after_a_key_came_and_went(C, false), FENCE_RESET);
    fence.promise = first_of_h + 1;
    assert_int_equal(next(), FENCE_RESET);
    fence.promise = first_of_h;
    fence_resume(&fence);
    assert_int_equal(next(), FENCE_RESET);
    fence.promise = first_of_h;
    assert_int_equal(next(), FENCE_DONE);
}

static void
test_promise_does_not_make_up_for_a_missing_abort(void **state)
{
    (void)state;
    assert_int_equal(begin(H), FENCE_PREEMPT);
    preempt(1);
    fence.promise = first_of_h;
    assert_int_equal(next(), FENCE_RESET);
}

/* ---- hosts on iscsi:// --------------------------------------------------- */

static uint64_t
new_session(unsigned host)
{
    return register_key(
        key_of_session(key_pack((struct key){CLUSTER, host, ++epochs})));
}

/* That host will never have an ordinary key, and no rival has taken one. */
static void
test_SESSION_abort_of_all_sessions_takes_a_reset_without_a_wait(void **state)
{
    (void)state;
    remove_key(first_of_h);
    new_session(H);
    new_session(H);
    assert_int_equal(begin(H), FENCE_PREEMPT);
    assert_false(fence_meets_temporary_keys(&fence));
    preempt(0);
    assert_int_equal(next(), FENCE_RESET);
    assert_false(fence_may_have_rival(&fence));
}

static void
test_sessions_of_the_last_release_take_a_reset(void **state)
{
    (void)state;
    new_key(H);
    assert_int_equal(resets_to_fence(H), 1);
}

/* The old process has stopped, and left the key that holds the reservation. */
static void
test_NO_SESSION_key_from_before_an_upgrade_saves_no_reset(void **state)
{
    (void)state;
    new_session(H);
    assert_int_equal(resets_to_fence(H), 1);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_key_on_two_paths_is_preempted_once),
        test(test_keys_of_other_hosts_and_clusters_stay),
        test(test_AGAIN_key_that_joins_meanwhile_is_preempted_too),
        test(test_AGAIN_conflict_of_an_unregistered_nexus_fences_nobody),
        test(test_ABORT_preemption_without_an_abort_takes_a_reset),
        test(test_preemption_without_an_answer_proves_nothing),
        test(test_preemption_that_never_arrived_is_repeated_without_a_reset),
        test(test_key_that_stays_is_preempted_less_and_less_often),
        test(test_SAME_NEXUS_new_session_voids_what_was_done),
        test(test_key_that_a_rival_removes_takes_a_reset),
        test(test_key_that_was_replaced_costs_no_reset),
        test(test_key_that_is_replaced_during_the_fence_costs_no_reset),
        test(test_GAP_key_that_comes_and_goes_takes_a_reset),
        test(test_GAP_host_that_replaces_its_key_hides_nothing),
        test(test_hosts_that_register_or_leave_meanwhile_cost_no_reset),
        test(test_reset_follows_a_reading_without_a_key),
        test(test_key_registered_during_the_reset_stays),
        test(test_keys_lost_during_the_reset_fail_the_fence),
        test(test_LATE_RESET_counts_only_while_the_host_has_had_no_key),
        test(test_fenced_host_costs_nothing_while_others_register),
        test(test_one_reset_fences_all_hosts_without_a_key),
        test(test_FORGET_host_that_had_a_key_since_is_fenced_again),
        test(test_GAP_host_that_may_have_had_a_key_since_is_fenced_again),
        test(test_RESTART_generation_that_comes_round_again_proves_nothing),
        test(test_RESTART_lower_generation_ends_the_memory),
        test(test_UNRESERVED_time_without_a_reservation_ends_the_memory),
        test(test_new_key_is_preempted_without_a_pause),
        test(test_overtaken_reading_costs_no_reset),
        test(test_reading_overtaken_within_a_millisecond_costs_no_reset),
        test(test_resumed_fence_keeps_its_abort),
        test(test_resumed_fence_notices_a_key_that_came_and_went),
        test(test_resumed_fence_notices_a_time_without_a_reservation),
        test(test_fence_of_another_process_saves_the_reset),
        test(test_SAME_READING_result_counts_only_while_nothing_has_changed),
        test(test_result_from_another_lun_does_not_count),
        test(test_result_does_not_count_without_a_reservation),
        test(test_late_older_reading_adopts_nothing_for_a_newer_one),
        test(test_result_does_not_cancel_the_reset_of_a_running_fence),
        test(test_adopted_fence_ends_like_our_own),
        test(test_host_that_registers_during_the_reset_gives_no_result),
        test(test_hosts_that_fence_themselves_cost_each_other_no_reset),
        test(test_preempted_key_that_returns_on_a_third_path_is_noticed),
        test(test_passing_key_of_another_host_costs_no_reset),
        test(test_passing_key_of_the_victim_costs_a_reset),
        test(test_passing_key_that_nobody_saw_costs_a_reset),
        test(test_abort_of_a_temporary_key_is_no_fence),
        test(test_ordinary_key_beside_temporary_ones_costs_no_reset),
        test(test_ordinary_key_after_lost_keys_costs_no_reset),
        test(test_reading_the_keys_neither_preempts_nor_resets),
        test(test_only_the_promise_of_the_aborted_key_saves_a_reset),
        test(test_promise_does_not_make_up_for_a_missing_abort),
        test(test_SESSION_abort_of_all_sessions_takes_a_reset_without_a_wait),
        test(test_sessions_of_the_last_release_take_a_reset),
        test(test_NO_SESSION_key_from_before_an_upgrade_saves_no_reset),
    };

    return cmocka_run_group_tests_name("fence", tests, NULL, NULL);
}
