/* SPDX-License-Identifier: BSD-3-Clause */
/* The iscsi backend on an array that is slow, loses commands or fails some:
 * recovery costs no more than it must, and leaves no stale write. */
#include <iscsi/iscsi.h>

#include "common/timers.h"
#include "tests/unit/lun/iscsi/array_san.h"
#include "lun/fence/aborts.h"
#include "tests/unit/moved_clock.h"

#define ONE_PATH  "iscsi://127.0.0.2/" SAN_IQN "/1"
#define TWO_PATHS "iscsi://127.0.0.2,127.0.0.3/" SAN_IQN "/1"
/* Far below the command timeout, which would recover too. */
#define PROMPT_MS 4000

int __real_iscsi_set_isid_random(struct iscsi_context *ctx, uint32_t prefix,
                                 uint32_t qualifier);
int __wrap_iscsi_set_isid_random(struct iscsi_context *ctx, uint32_t prefix,
                                 uint32_t qualifier);

static atomic_uint logins, prefixes[2], qualifiers[2];

int
__wrap_iscsi_set_isid_random(struct iscsi_context *ctx, uint32_t prefix,
                             uint32_t qualifier)
{
    unsigned i = logins++ % 2;

    prefixes[i] = prefix & 0xFFFFFF;
    qualifiers[i] = qualifier & 0xFFFF;
    return __real_iscsi_set_isid_random(ctx, prefix, qualifier);
}

int __real_iscsi_nop_out_async(struct iscsi_context *ctx, iscsi_command_cb done,
                               unsigned char *data, int size, void *opaque);
int __wrap_iscsi_nop_out_async(struct iscsi_context *ctx, iscsi_command_cb done,
                               unsigned char *data, int size, void *opaque);

static atomic_uint pings;

int
__wrap_iscsi_nop_out_async(struct iscsi_context *ctx, iscsi_command_cb done,
                           unsigned char *data, int size, void *opaque)
{
    pings++;
    return __real_iscsi_nop_out_async(ctx, done, data, size, opaque);
}

/* ---- helpers ------------------------------------------------------------ */

/* Registered, with all paths joined and no keys of an earlier test. */
static void
up(struct host *h, unsigned number, const char *device)
{
    struct lun_options opt;
    unsigned paths = strchr(device, ',') ? 2 : 1;

    san_run("rm -rf %s/host%u", dir, number);
    opt = host_options(h, number, device);
    opt.probe_timeout_ms = 750;
    host_open(h, &opt);
    await(h, st.paths_good == paths);
    assert_int_equal(lun_register(h->lun, soon()), 0);
    assert_int_equal(lun_check_registration(h->lun, soon()), 0);
}

/* Submits a write of 1 to block 0, which the rule "stuck" keeps in the array.
 */
static void
stick_write(struct host *h)
{
    struct lun_io *io = make_io(h, LUN_WRITE, 0, BLOCK);

    array_do("rule name=stuck op=write hold=before count=1");
    memset(io->data, 1, BLOCK);
    lun_submit(h->q, io);
    array_await_held("stuck", 1);
}

/* The error of the next request to complete; 1: none does. */
static int
result_within(struct host *h, unsigned ms)
{
    struct lun_io *io;
    int err;

    if (lun_reap(h->q, &io, 1, clock_ms() + ms) == 0)
        return 1;
    err = io->error;
    lun_io_put(io);
    return err;
}

static void
assert_no_stale_write(struct host *h)
{
    assert_int_equal(write_byte(h, 0, 2), 0);
    array_do("release");
    assert_int_equal(array_byte(1, 0), 2);
}

static unsigned
resets(void)
{
    return array_count("task done");
}

/* Time passes, in steps in which a path can show that it completes commands. */
static void
pass_seconds(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i += 2) {
        moved_ms += 2000;
        usleep(30000);
    }
}

/* ---- resets and fences -------------------------------------------------- */

static void
test_write_dropped_by_a_reset_is_resent_on_the_same_session(void **state)
{
    struct host a, b;
    unsigned before;

    (void)state;
    up(&a, 1, TWO_PATHS);
    up(&b, 2, TWO_PATHS);
    before = logins;
    stick_write(&a);
    assert_int_equal(lun_fence(b.lun, 3, soon()), 0); /* no keys: a reset */
    assert_int_equal(result_within(&a, PROMPT_MS), 0);
    assert_int_equal(array_byte(1, 0), 1);
    assert_int_equal(logins, before);
    assert_int_equal(resets(), 1);
    host_down(&a);
    host_down(&b);
}

/* The unit attention may be older than the write. */
static void
test_write_believed_dropped_is_aborted_before_it_is_resent(void **state)
{
    struct host h;

    (void)state;
    up(&h, 1, ONE_PATH);
    stick_write(&h);
    array_do("attention 29/03");
    assert_int_equal(result_within(&h, PROMPT_MS), 0);
    assert_no_stale_write(&h);
    host_down(&h);
}

/* LIO's identity.  "Commands cleared" may come from an abort that ended
 * nothing. */
static void
test_only_a_reset_ends_a_write_where_aborts_are_not_trusted(void **state)
{
    struct host a, b;

    (void)state;
    array_do("set id 1 60014050000000000000000000000001");
    array_do("rule op=abort do=no");
    up(&a, 1, ONE_PATH);
    up(&b, 2, ONE_PATH);
    stick_write(&a);
    array_do("attention 2f/00");
    assert_int_equal(result_within(&a, 700), 1);
    assert_int_equal(lun_fence(b.lun, 3, soon()), 0); /* no keys: a reset */
    assert_int_equal(result_within(&a, PROMPT_MS), 0);
    assert_no_stale_write(&a);
    host_down(&a);
    host_down(&b);
}

static void
test_fenced_host_adds_no_reset_to_that_of_its_fence(void **state)
{
    struct host a, b;

    (void)state;
    up(&a, 1, TWO_PATHS);
    up(&b, 2, TWO_PATHS);
    stick_write(&a);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_int_equal(result_within(&a, PROMPT_MS), -EBADE);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_no_stale_write(&a);
    assert_int_equal(resets(), 1);
    host_down(&a);
    host_down(&b);
}

/* A process ends with a write in the array, which then forgets its keys.
 * Returns the resets that its successor takes. */
static unsigned
cold_start(void)
{
    struct host h;
    struct lun_options opt;

    up(&h, 1, TWO_PATHS);
    stick_write(&h);
    lun_queue_destroy(h.q);
    assert_int_equal(lun_destroy(h.lun, clock_ms()), 1);
    array_do("lose keys");
    opt = host_options(&h, 1, TWO_PATHS);
    host_open(&h, &opt);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    assert_no_stale_write(&h);
    host_down(&h);
    return resets();
}

static void
test_cold_start_needs_no_reset(void **state)
{
    (void)state;
    assert_int_equal(cold_start(), 0);
}

static void
test_cold_start_resets_where_aborts_are_refused(void **state)
{
    (void)state;
    array_do("rule op=abort response=5");
    assert_int_equal(cold_start(), 1);
}

static void
test_cold_start_resets_where_preempt_and_abort_is_refused(void **state)
{
    (void)state;
    array_do("rule op=pr-out sa=5 sense=5/24/00");
    assert_int_equal(cold_start(), 1);
}

/* tgt loses a reset when another host sends one at the same time. */
static void
test_reset_that_tgt_has_lost_is_sent_again(void **state)
{
    (void)state;
    array_do("set vendor IET");
    array_do("set product VIRTUAL-DISK");
    array_do("rule op=reset count=1 do=no hold=before");
    assert_int_equal(cold_start(), 2);
}

static void
test_reset_longer_than_a_fence_may_wait_is_sent_once(void **state)
{
    struct host h;
    int err = -ETIMEDOUT;

    (void)state;
    up(&h, 1, TWO_PATHS);
    array_do("rule op=reset hold=before for=1000");
    for (int i = 0; i < 20 && err == -ETIMEDOUT; i++)
        err = lun_fence(h.lun, 3, clock_ms() + 400);
    assert_int_equal(err, 0);
    assert_int_equal(resets(), 1);
    host_down(&h);
}

/* The first fence removes a key, and times out before the abort has ended. */
static void
test_second_fence_does_not_trust_an_unfinished_first(void **state)
{
    struct host a, b;

    (void)state;
    up(&b, 2, TWO_PATHS);
    up(&a, 1, TWO_PATHS);
    array_do("rule op=write hold=before count=2 name=both");
    for (int i = 0; i < 2; i++) /* one on each path */
        lun_submit(a.q, make_io(&a, LUN_WRITE, 0, BLOCK));
    array_await_held("both", 2);
    array_do("rule op=pr-out sa=5 count=1 abort=none hold=after");
    assert_int_equal(lun_fence(b.lun, 1, clock_ms() + 300), -ETIMEDOUT);
    assert_int_equal(lun_fence(b.lun, 1, clock_ms() + 300), -ETIMEDOUT);
    assert_int_equal(resets(), 0); /* while the first abort may still succeed */
    pass_seconds(ABORTS_WAIT_MS / 1000 + 2);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_true(resets() > 0);
    assert_int_equal(array_do("held both"), 0);
    array_do("forget all");
    array_do("release");
    assert_int_equal(lun_register(a.lun, soon()), 0);
    host_down(&a);
    host_down(&b);
}

static void
test_keys_in_a_copied_state_directory_are_left_alone(void **state)
{
    struct host a, b;
    struct lun_options opt = host_options(&b, 2, TWO_PATHS);

    (void)state;
    up(&a, 1, TWO_PATHS);
    assert_int_equal(san_run("cp -a %s/. %s", a.state, b.state), 0);
    host_open(&b, &opt);
    assert_int_equal(lun_register(b.lun, soon()), 0);
    assert_int_equal(keys_over(2, 1), 2);
    assert_int_equal(lun_check_registration(a.lun, soon()), 0);
    host_down(&a);
    host_down(&b);
}

/* LIO compares the first four bytes only. */
static void
test_sessions_of_a_host_differ_only_in_the_qualifier(void **state)
{
    struct host h;

    (void)state;
    up(&h, 1, TWO_PATHS);
    assert_int_equal(prefixes[0], prefixes[1]);
    assert_int_not_equal(qualifiers[0], qualifiers[1]);
    host_down(&h);
}

/* ---- deadlines ---------------------------------------------------------- */

static void
test_hung_port_is_bypassed_and_then_fails(void **state)
{
    struct host h;
    uint64_t begin_ms;

    (void)state;
    up(&h, 1, TWO_PATHS);
    array_do("rule port=1 hold=before");
    begin_ms = clock_ms();
    for (int i = 0; i < 4; i++)
        assert_int_equal(write_byte(&h, 0, 10 + i), 0);
    assert_in_range(clock_ms() - begin_ms, 0, PROMPT_MS);
    assert_int_equal(lun_check_registration(h.lun, soon()), 0);
    assert_int_equal(status_of(&h).paths_good, 2);
    pass_seconds(30);
    await(&h, st.paths_good == 1);
    array_do("forget all");
    assert_no_stale_write(&h);
    await(&h, st.paths_good == 2);
    assert_int_equal(resets(), 0);
    host_down(&h);
}

/* Returns the logins that it took. */
static unsigned
lose_a_write(void)
{
    struct host h;
    unsigned before;
    int err = 1;

    up(&h, 1, ONE_PATH);
    before = logins;
    stick_write(&h);
    pass_seconds(20);
    assert_int_equal(array_count("abort"), 0);
    assert_int_equal(result_within(&h, 1), 1);
    pass_seconds(12);
    for (int i = 0; i < 10 && (err = result_within(&h, 100)) == 1; i++)
        pass_seconds(2);
    if (err == -ENOLINK) /* it was the only path */
        err = lun_register(h.lun, soon());
    else if (err == -EBUSY) /* it was aborted, and its owner sends it again */
        err = write_byte(&h, 0, 1);
    assert_int_equal(err, 0);
    assert_no_stale_write(&h);
    host_down(&h);
    return logins - before;
}

static void
test_lost_write_times_out_and_is_resent(void **state)
{
    (void)state;
    assert_int_equal(lose_a_write(), 0);
}

static void
test_refused_abort_costs_the_session(void **state)
{
    (void)state;
    array_do("rule op=abort response=5");
    assert_int_equal(lose_a_write(), 1);
}

static void
test_abort_without_an_answer_costs_the_session(void **state)
{
    (void)state;
    array_do("rule name=mute op=abort do=no hold=before");
    assert_int_equal(lose_a_write(), 1);
}

/* LIO's identity: its aborts are not trusted. */
static void
test_timed_out_write_is_fenced_where_aborts_are_not_trusted(void **state)
{
    (void)state;
    array_do("set id 1 60014050000000000000000000000001");
    array_do("rule op=abort do=no");
    assert_int_equal(lose_a_write(), 1);
}

static void
test_abandoned_write_costs_no_session(void **state)
{
    struct host h;
    unsigned before;

    (void)state;
    up(&h, 1, ONE_PATH);
    before = logins;
    stick_write(&h);
    lun_queue_destroy(h.q);
    h.q = lun_queue_create(h.lun);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    assert_no_stale_write(&h);
    assert_int_equal(logins, before);
    host_down(&h);
}

/* No deadline of a caller is long enough for one command. */
static void
test_slow_array_is_logged_in_to_and_registered_with(void **state)
{
    struct host h;
    struct lun_options opt = host_options(&h, 1, ONE_PATH);
    uint64_t until_ms = soon();
    unsigned before = logins;

    (void)state;
    array_do("rule op=login hold=before for=1200");
    array_do("rule hold=before for=200");
    host_open(&h, &opt);
    while (lun_register(h.lun, clock_ms() + 50) != 0)
        assert_true(clock_ms() < until_ms);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(logins, before + 1);
    array_do("lose keys");
    while (lun_check_registration(h.lun, clock_ms() + 50) != -EBADE)
        assert_true(clock_ms() < until_ms);
    array_do("forget all");
    host_down(&h);
}

static void
test_array_with_slow_pings_keeps_its_session(void **state)
{
    struct host h;
    unsigned before = logins;

    (void)state;
    array_do("rule op=ping hold=before for=1200 count=2");
    up(&h, 1, ONE_PATH);
    kill(array_pid, SIGSTOP);
    usleep(1500000);
    kill(array_pid, SIGCONT);
    assert_int_equal(write_byte(&h, 0, 2), 0);
    assert_int_equal(logins, before + 1);
    san_cut(2); /* a lost network does not get that time */
    lun_submit(h.q, make_io(&h, LUN_READ, 0, BLOCK));
    assert_int_equal(result_within(&h, PROMPT_MS), -ENOLINK);
    san_heal();
    host_down(&h);
}

/* Returns how long the next 10 pings take. */
static uint64_t
ten_pings_ms(void)
{
    uint64_t began_ms = clock_ms();

    for (unsigned until = pings + 10; pings < until; time_passes(10))
        assert_true(clock_ms() < began_ms + PATIENT_MS);
    return clock_ms() - began_ms;
}

static void
test_calm_paths_ping_rarely_until_a_request_hangs(void **state)
{
    const unsigned rare_ms = 3 * TIMERS_CALM_FACTOR * INTERVAL_MS;
    struct host h;

    (void)state;
    up(&h, 1, TWO_PATHS);
    /* A command that is in flight during the jump looks slow. */
    for (int tries = 0; ten_pings_ms() < rare_ms; moved_ms += TIMERS_CALM_MS)
        assert_true(tries++ < 5);
    array_do("rule name=h op=read hold=before");
    lun_submit(h.q, make_io(&h, LUN_READ, 0, BLOCK));
    assert_in_range(ten_pings_ms(), 0, rare_ms);
    array_do("forget h");
    array_do("release h");
    assert_int_equal(result_within(&h, PROMPT_MS), 0);
    host_down(&h);
}

/* ---- errors of a request, and of a port --------------------------------- */

static void
test_block_that_always_fails_costs_only_its_request(void **state)
{
    static const char *const answers[] = {"sense=b/00/00", "sense=9/80/00",
                                          "sense=6/29/00",
                                          "sense=3/0c/00 format=71"};
    struct host h;
    unsigned before;

    (void)state;
    up(&h, 1, TWO_PATHS);
    before = logins;
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
        array_do("rule op=write lba=0 %s", answers[i]);
        assert_int_equal(write_byte(&h, 0, 1), -EBUSY);
        assert_int_equal(write_byte(&h, BLOCK, 1), 0);
        array_do("forget all");
    }
    assert_int_equal(logins, before);
    host_down(&h);
}

static void
test_errors_of_one_port_fail_no_request(void **state)
{
    static const char *const answers[] = {"sense=b/47/00", "sense=4/44/00",
                                          "sense=2/04/03", "status=busy"};

    (void)state;
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
        struct host h;

        up(&h, 1, TWO_PATHS);
        array_do("rule op=write port=1 %s", answers[i]);
        for (int byte = 0; byte < 4; byte++)
            assert_int_equal(write_byte(&h, 0, byte), 0);
        array_do("forget all");
        host_down(&h);
    }
}

/* More of them than a path has commands in flight. */
static void
test_writes_that_wait_for_space_hold_up_nothing(void **state)
{
    struct host h;
    struct lun_queue *writes;
    unsigned before;

    (void)state;
    up(&h, 1, ONE_PATH);
    before = logins;
    array_do("rule op=write sense=2/04/14");
    for (uint64_t i = 0; i < 40; i++)
        lun_submit(h.q, make_io(&h, LUN_WRITE, i * BLOCK, BLOCK));
    writes = h.q;
    h.q = lun_queue_create(h.lun);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(read_byte(&h, 0), 0);
        pass_seconds(2);
    }
    lun_queue_destroy(h.q);
    h.q = writes;
    array_do("forget all");
    for (int i = 0; i < 40; i++)
        assert_int_equal(result_within(&h, PATIENT_MS), -EBUSY);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(logins, before);
    host_down(&h);
}

/* ---- what the LUN says about itself ------------------------------------- */

static void
test_write_protection_is_read_again(void **state)
{
    struct host h;

    (void)state;
    array_do("set readonly on");
    up(&h, 1, ONE_PATH);
    assert_true(status_of(&h).readonly);
    array_do("set readonly off"); /* without a unit attention */
    pass_seconds(2);
    await(&h, !st.readonly);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("set readonly on");
    array_do("attention 2a/01");
    assert_int_equal(read_byte(&h, 0), 1);
    assert_true(status_of(&h).readonly);
    host_down(&h);
}

static void
test_transfer_limit_is_read_again(void **state)
{
    struct host h;

    (void)state;
    up(&h, 1, ONE_PATH);
    /* 8 blocks, in the second of the vital pages that are asked for: B0h */
    array_do("rule op=inquiry sa=1 skip=1 count=1 data=8:00000008");
    array_do("attention 3f/03");
    assert_int_equal(read_byte(&h, 0), 0);
    assert_int_equal(run_io(&h, make_io(&h, LUN_WRITE, 0, UINT64_C(4) * BLOCK)),
                     0);
    assert_int_equal(array_count(" 8a"), 4);
    host_down(&h);
}

static void
test_optional_questions_that_fail_cost_no_path(void **state)
{
    struct host h;

    (void)state;
    array_do("rule op=mode sense=b/00/00");
    array_do("rule op=ports status=busy");
    up(&h, 1, ONE_PATH);
    array_do("attention 2a/01");
    lun_submit(h.q, make_io(&h, LUN_READ, 0, BLOCK));
    assert_int_equal(result_within(&h, PROMPT_MS), 0);
    host_down(&h);
}

static void
test_cache_is_unknown_if_the_mode_page_cannot_be_read(void **state)
{
    struct host h;

    (void)state;
    array_do("rule op=mode sense=b/00/00");
    up(&h, 1, ONE_PATH);
    assert_int_equal(status_of(&h).view.cache, VIEW_CACHE_UNKNOWN);
    host_down(&h);
}

static void
test_optional_questions_wait_for_a_busy_lun(void **state)
{
    struct host h;

    (void)state;
    array_do("set readonly on");
    array_do("rule op=ready status=busy count=30");
    array_do("rule op=mode status=busy count=8");
    up(&h, 1, ONE_PATH);
    assert_true(status_of(&h).readonly);
    host_down(&h);
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        array_test(test_write_dropped_by_a_reset_is_resent_on_the_same_session),
        array_test(test_write_believed_dropped_is_aborted_before_it_is_resent),
        array_test(test_only_a_reset_ends_a_write_where_aborts_are_not_trusted),
        array_test(test_fenced_host_adds_no_reset_to_that_of_its_fence),
        array_test(test_cold_start_needs_no_reset),
        array_test(test_cold_start_resets_where_aborts_are_refused),
        array_test(test_cold_start_resets_where_preempt_and_abort_is_refused),
        array_test(test_reset_that_tgt_has_lost_is_sent_again),
        array_test(test_reset_longer_than_a_fence_may_wait_is_sent_once),
        array_test(test_second_fence_does_not_trust_an_unfinished_first),
        array_test(test_keys_in_a_copied_state_directory_are_left_alone),
        array_test(test_sessions_of_a_host_differ_only_in_the_qualifier),
        array_test(test_hung_port_is_bypassed_and_then_fails),
        array_test(test_lost_write_times_out_and_is_resent),
        array_test(test_refused_abort_costs_the_session),
        array_test(test_abort_without_an_answer_costs_the_session),
        array_test(test_timed_out_write_is_fenced_where_aborts_are_not_trusted),
        array_test(test_abandoned_write_costs_no_session),
        array_test(test_slow_array_is_logged_in_to_and_registered_with),
        array_test(test_array_with_slow_pings_keeps_its_session),
        array_test(test_calm_paths_ping_rarely_until_a_request_hangs),
        array_test(test_block_that_always_fails_costs_only_its_request),
        array_test(test_errors_of_one_port_fail_no_request),
        array_test(test_writes_that_wait_for_space_hold_up_nothing),
        array_test(test_write_protection_is_read_again),
        array_test(test_transfer_limit_is_read_again),
        array_test(test_optional_questions_that_fail_cost_no_path),
        array_test(test_cache_is_unknown_if_the_mode_page_cannot_be_read),
        array_test(test_optional_questions_wait_for_a_busy_lun),
    };

    (void)argc;
    return array_tests("iscsi_recovery", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
