/* SPDX-License-Identifier: BSD-3-Clause */
/* Fencing, when the array answers strangely: whoever is told that a host is cut
 * off may write, and nothing of that host's may land afterwards. */
#include <pthread.h>

#include "lun/disk/kept.h"
#include "tests/unit/lun/iscsi/array_san.h"

/* A host reads the keys by itself after a login and when a path joins.  That
 * reading would use up a rule that is meant for a fence.  A check waits for all
 * such work. */
static void
await_own_readings(struct host *h)
{
    assert_int_equal(lun_check_registration(h->lun, soon()), 0);
}

static void
one_path_up_with(struct host *h, unsigned number, unsigned timeout_ms)
{
    struct lun_options opt =
        host_options(h, number, "iscsi://127.0.0.2/" SAN_IQN "/1");

    opt.probe_timeout_ms = timeout_ms;
    host_open(h, &opt);
    await(h, st.paths_good == 1);
    assert_int_equal(lun_register(h->lun, soon()), 0);
    await_own_readings(h);
}

static void
host_up_on_one_path(struct host *h, unsigned number)
{
    one_path_up_with(h, number, TIMEOUT_MS);
}

static void
test_key_is_replaced_after_a_fence_was_requested(void **state)
{
    struct lun_status before;
    struct lun_status after;
    struct host a;

    (void)state;
    host_up_on_one_path(&a, 1);
    lun_get_status(a.lun, &before);
    lun_note_fence(a.lun, LUN_FENCE_REQUESTED);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    lun_get_status(a.lun, &after);
    assert_int_not_equal(after.key, before.key);
    assert_int_equal(write_byte(&a, 0, 2), 0);
    host_down(&a);
}

/* If it joined the old registration, it would have to log in once more. */
static void
test_new_session_registers_once_after_a_fence_was_requested(void **state)
{
    unsigned before;
    struct host a;

    (void)state;
    host_up_on_one_path(&a, 1);
    san_cut(2);
    await(&a, st.paths_good == 0);
    lun_note_fence(a.lun, LUN_FENCE_REQUESTED);
    before = array_count(" 5f00");
    san_heal();
    await(&a, st.paths_good == 1);
    (void)lun_check_registration(a.lun, soon()); /* as await_own_readings */
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(array_count(" 5f00") - before, 1);
    assert_int_equal(write_byte(&a, 0, 2), 0);
    host_down(&a);
}

/* Host 1 has a write in the array when host 2 fences it, while the array
 * answers as told.  Host 2 may fail; then it says so. */
static void
fence_answered(const char *rule)
{
    struct host a;
    struct host b;
    struct lun_io *io;
    int err;

    host_up(&b, 2, 2); /* makes the reservation */
    host_up(&a, 1, 2);
    await_own_readings(&b);
    await_own_readings(&a);
    array_do("rule name=stuck op=write hold=before count=1");
    io = make_io(&a, LUN_WRITE, 0, BLOCK);
    memset(io->data, 1, BLOCK);
    lun_submit(a.q, io);
    array_await_held("stuck", 1);
    array_do("rule name=strange %s", rule);
    err = lun_fence(b.lun, 1, clock_ms() + SLACK_MS);
    array_do("forget strange");
    if (!err) {
        assert_int_equal(write_byte(&b, 0, 2), 0);
        array_do("release stuck");
        if (array_byte(1, 0) != 2)
            fail_msg("%s: said to be fenced, and is not", rule);
    }
    array_do("release stuck");
    assert_int_equal(lun_register(a.lun, soon()), 0);
    host_down(&a);
    host_down(&b);
}

static void
test_fence_is_believed_only_when_it_was_done(void **state)
{
    static const char *const rules[] = {
        /* the keys are taken, but nothing is aborted */
        "op=pr-out sa=5 count=1 do=yes abort=none sense=0/00/00",
        "op=pr-out sa=5 count=1 do=yes abort=none sense=1/17/01 format=71",
        "op=pr-out sa=5 count=1 do=yes abort=none sense=none",
        "op=pr-out sa=5 count=1 do=yes abort=none sense=b/44/00",
        "op=pr-out sa=5 count=1 do=yes abort=none response=01",
        /* nothing was done */
        "op=pr-out sa=5 count=1 do=no sense=1/17/01 format=71",
        "op=pr-out sa=5 do=no sense=3/0c/00 format=73",
        "op=pr-out sa=5 do=no status=good",
        "op=pr-out sa=5 sense=5/24/00",
        /* there are other keys than it shows */
        "op=pr-in sa=0 count=1 do=no sense=0/00/00",
        "op=pr-in sa=0 count=1 residual=16",
        "op=pr-in sa=0 do=no status=good",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
        fence_answered(rules[i]);
}

/* Each try may cost a LUN RESET, which all hosts feel. */
static void
test_key_that_stays_is_not_preempted_without_end(void **state)
{
    struct host a, b;

    (void)state;
    host_up(&b, 2, 2);
    host_up(&a, 1, 2);
    array_do("rule name=keeps op=pr-out sa=5 do=no status=good");
    assert_int_equal(lun_fence(b.lun, 1, clock_ms() + 1000), -ETIMEDOUT);
    assert_in_range(array_count(" 5f05"), 2, 40);
    array_do("forget keeps");
    host_down(&a);
    host_down(&b);
}

/* How many LUN RESETs it takes for h to cut off host 1. */
static unsigned
resets_to_fence(struct host *h)
{
    unsigned before = array_count("task done");

    assert_int_equal(lun_fence(h->lun, 1, soon()), 0);
    return array_count("task done") - before;
}

/* Host 1 on dm-multipath has one key, which is listed once for each path. */
static void
register_kernel_host(uint32_t epoch)
{
    for (int portal = 2; portal <= 3; portal++) {
        struct iscsi_context *path = san_observer(portal);

        assert_non_null(path);
        assert_true(san_pr_out(path, SCSI_PERSISTENT_RESERVE_REGISTER, 0, 0,
                               key_pack((struct key){7, 1, epoch})));
        iscsi_destroy_context(path);
    }
    assert_int_equal(keys_over(2, 1), 2);
}

/* Each plugin of a host has it fenced when its paths are lost: the first one
 * finds its keys, and the others none. */
static void
test_host_that_is_cut_off_costs_no_more_resets(void **state)
{
    struct host a, b, c;
    uint64_t end_ms = soon();

    (void)state;
    host_up(&b, 2, 2);
    host_up(&c, 3, 2);
    host_up_on_one_path(&a, 1); /* so that none joins meanwhile */
    while (keys_over(2, 2) + keys_over(2, 3) < 4) /* all paths join */
        assert_true(clock_ms() < end_ms);
    for (int i = 0; i < 3; i++)
        assert_int_equal(resets_to_fence(&b), i == 0);
    /* others have no receipt */
    assert_int_equal(resets_to_fence(&c), 1);
    assert_int_equal(resets_to_fence(&c), 0);
    /* nor does b when it had a key since */
    assert_int_equal(lun_check_registration(a.lun, soon()), -EBADE);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(resets_to_fence(&c), 1);
    assert_int_equal(resets_to_fence(&b), 1);
    host_down(&a);
    host_down(&b);
    host_down(&c);
}

/* A change of sessions costs a LUN RESET, so one late answer must cause none.
 */
static void
test_slow_answer_during_a_fence_costs_no_reset(void **state)
{
    struct host b;

    (void)state;
    host_up(&b, 2, 2);
    register_kernel_host(9);
    for (uint64_t end_ms = soon(); keys_over(2, 2) < 2;) /* all paths join */
        assert_true(clock_ms() < end_ms);
    await_own_readings(&b);
    array_do("rule op=pr-in sa=0 skip=1 count=1 hold=before for=1500");
    assert_int_equal(resets_to_fence(&b), 0);
    host_down(&b);
}

static void
test_abort_that_outlasts_its_fence_costs_no_reset(void **state)
{
    struct host b;

    (void)state;
    host_up(&b, 2, 2);
    register_kernel_host(9);
    for (uint64_t end_ms = soon(); keys_over(2, 2) < 2;)
        assert_true(clock_ms() < end_ms);
    await_own_readings(&b);
    array_do("rule name=slow op=pr-out sa=5 count=1 hold=after");
    assert_int_equal(lun_fence(b.lun, 1, clock_ms() + SLACK_MS), -ETIMEDOUT);
    array_await_held("slow", 1);
    assert_int_equal(lun_fence(b.lun, 1, clock_ms() + 200), -ETIMEDOUT);
    array_do("release slow");
    assert_int_equal(resets_to_fence(&b), 0);
    host_down(&b);
}

static void *
fence_host_1(void *host)
{
    const struct host *h = host;

    return lun_fence(h->lun, 1, soon()) == 0 ? host : NULL;
}

/* A write tells a of the fence at once.  A new key in b's last reading would
 * be preempted too, and so on for as long as a is faster. */
static void
test_fenced_host_lets_a_slow_fence_finish(void **state)
{
    struct host a, b;
    pthread_t thread;
    void *fenced;

    (void)state;
    one_path_up_with(&b, 2, PATIENT_MS);
    one_path_up_with(&a, 1, PATIENT_MS);
    array_do("rule name=slow op=pr-in hold=before for=1200");
    await_own_readings(&a);
    assert_int_equal(pthread_create(&thread, NULL, fence_host_1, &b), 0);
    for (uint64_t until_ms = soon(); write_byte(&a, 0, 1) == 0; usleep(10000))
        assert_true(clock_ms() < until_ms);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(pthread_join(thread, &fenced), 0);
    assert_non_null(fenced);
    assert_int_equal(array_count(" 5f05"), 1);
    array_do("forget slow");
    assert_int_equal(write_byte(&a, 0, 2), 0);
    host_down(&a);
    host_down(&b);
}

/* Deadlines allow half of keys_ms for each command. */
static void
test_commands_sent_together_each_count_in_full(void **state)
{
    struct lun_status st;
    struct host a;

    (void)state;
    host_up_on_one_path(&a, 1);
    array_do("rule name=slow op=pr-in hold=before for=310");
    await_own_readings(&a);
    lun_get_status(a.lun, &st);
    assert_true(st.keys_ms >= 2 * 300);
    host_down(&a);
}

/* While the rule holds a command of b's fence, a writes and loses its key without
 * an abort.  b has to end that write. */
static void
fence_beside_a_rival(const char *rule, bool after_preempt)
{
    struct host a, b;
    pthread_t thread;
    void *fenced;

    host_up_on_one_path(&b, 2);
    host_up_on_one_path(&a, 1);
    array_do("rule name=late count=1 %s", rule);
    assert_int_equal(pthread_create(&thread, NULL, fence_host_1, &b), 0);
    array_await_held("late", 1);
    if (after_preempt)
        assert_int_equal(lun_register(a.lun, soon()), 0);
    array_do("rule name=stuck op=write hold=before count=1");
    lun_submit(a.q, make_io(&a, LUN_WRITE, 0, BLOCK));
    array_await_held("stuck", 1);
    array_do("lose keys %" PRIx64, status_of(&a).key);
    array_do("release late");
    assert_int_equal(pthread_join(thread, &fenced), 0);
    assert_non_null(fenced);
    assert_int_equal(array_do("held stuck"), 0);
    host_down(&a);
    host_down(&b);
}

static void
test_key_that_vanishes_before_the_preempt_proves_nothing(void **state)
{
    (void)state;
    fence_beside_a_rival("op=pr-in sa=1 hold=before", false);
}

static void
test_key_that_comes_and_goes_during_a_fence_is_noticed(void **state)
{
    (void)state;
    fence_beside_a_rival("op=pr-out sa=5 hold=after", true);
}

static void
test_key_on_two_paths_costs_no_reset(void **state)
{
    struct host b;

    (void)state;
    host_up(&b, 2, 2);
    register_kernel_host(9);
    assert_int_equal(resets_to_fence(&b), 0);
    assert_int_equal(array_count(" 5f05"), 1);
    host_down(&b);
}

/* One path is lost with a write, and its session cannot be fenced yet. */
static void
test_only_overlapping_writes_wait_for_a_dead_session(void **state)
{
    struct lun_io *io;
    struct host a;
    uint64_t end_ms = soon();

    (void)state;
    host_up(&a, 1, 2);
    while (keys_over(2, 1) < 2) /* both paths join */
        assert_true(clock_ms() < end_ms);
    assert_int_equal(lun_check_registration(a.lun, soon()), 0);
    array_do("rule name=stuck op=write port=1 lba=0-15 hold=before count=1");
    array_do("rule name=busy op=pr-out status=busy");
    do { /* the paths take turns */
        io = make_io(&a, LUN_WRITE, 0, 2UL * BLOCK);
        memset(io->data, 1, 2UL * BLOCK);
        lun_submit(a.q, io);
        while (array_do("held stuck") == 0 &&
               lun_reap(a.q, &io, 1, clock_ms() + 1) == 0)
            assert_true(clock_ms() < end_ms);
    } while (array_do("held stuck") == 0 && (lun_io_put(io), true));
    san_cut(2);
    await(&a, st.paths_good == 1);
    lun_abandon(io);
    assert_int_equal(write_byte(&a, 2UL * BLOCK, 3), 0);
    io = make_io(&a, LUN_WRITE, BLOCK, BLOCK);
    memset(io->data, 2, BLOCK);
    lun_submit(a.q, io);
    assert_int_equal(lun_reap(a.q, &io, 1, clock_ms() + 200), 0);
    array_do("forget busy");
    assert_int_equal(lun_reap(a.q, &io, 1, soon()), 1);
    assert_int_equal(io->error, 0);
    lun_io_put(io);
    array_do("release");
    assert_int_equal(array_byte(1, BLOCK), 2);
    san_heal();
    host_down(&a);
}

static void
test_reset_ends_the_write_that_an_abort_has_left(void **state)
{
    struct lun_io *io;
    struct host a;
    struct host b;

    (void)state;
    array_do("rule op=pr-out sa=5 abort=none");
    host_up(&b, 2, 2);
    host_up_on_one_path(&a, 1);
    array_do("rule name=stuck op=write hold=before count=1");
    io = make_io(&a, LUN_WRITE, 0, BLOCK);
    memset(io->data, 1, BLOCK);
    lun_submit(a.q, io);
    array_await_held("stuck", 1);
    assert_int_equal(resets_to_fence(&b), 1);
    assert_int_equal(write_byte(&b, 0, 2), 0);
    array_do("release stuck");
    assert_int_equal(array_byte(1, 0), 2);
    assert_int_equal(lun_register(a.lun, soon()), 0); /* it has seen its end */
    host_down(&a);
    host_down(&b);
}

/* The proof may be made, or copied, while the hosts use the LUN. */
static void
test_array_that_lies_is_reset_once_it_was_proven(void **state)
{
    struct lun_array array;
    struct host b;

    (void)state;
    host_up_on_one_path(&b, 2);
    register_kernel_host(9);
    assert_int_equal(resets_to_fence(&b), 0);

    array = status_of(&b).array;
    assert_string_equal(array.vendor, "DETOUR");
    assert_int_equal(kept_write(b.state, &array, true, KEPT_ABORT_PARTIAL), 0);
    register_kernel_host(10);
    assert_int_equal(resets_to_fence(&b), 1);
    host_down(&b);
}

static void *
release_late(void *unused)
{
    (void)unused;
    usleep(300000);
    array_do("release late");
    return NULL;
}

/* The second path joins at this very moment. */
static void
test_clear_leaves_no_key(void **state)
{
    struct host h;
    pthread_t releaser;
    bool reserved = true;

    (void)state;
    array_do("rule name=late op=pr-out sa=0 skip=1 count=1 hold=before");
    host_up(&h, 1, 2);
    array_await_held("late", 1);
    assert_int_equal(pthread_create(&releaser, NULL, release_late, NULL), 0);
    assert_int_equal(lun_clear(h.lun, soon()), 0);
    pthread_join(releaser, NULL);
    usleep(100000);
    assert_int_equal(keys_over(2, 1), 0);
    assert_int_equal(lun_look(h.lun, &reserved, soon()), 0);
    assert_false(reserved);
    host_down(&h);
}

/* On the last day: a process of this host was killed, or ended without it. */
static void
test_clearing_ends_what_this_host_has_in_the_array(void **state)
{
    struct lun_options opt;
    struct host a, b;
    struct lun_io *io;

    (void)state;
    host_up(&a, 1, 2);
    opt = host_options(&b, 1, "iscsi://127.0.0.2,127.0.0.3/" SAN_IQN "/1");
    opt.process = "release";
    host_open(&b, &opt);
    await(&b, st.paths_good == 2);
    assert_int_equal(lun_register(b.lun, soon()), 0);
    array_do("rule name=stuck op=write hold=before count=1");
    io = make_io(&a, LUN_WRITE, 0, BLOCK);
    memset(io->data, 1, BLOCK);
    lun_submit(a.q, io);
    array_await_held("stuck", 1);
    lun_queue_destroy(a.q);
    assert_int_equal(lun_destroy(a.lun, clock_ms()), 1);
    assert_int_equal(lun_clear(b.lun, soon()), 0);
    array_do("release stuck");
    usleep(100000);
    assert_int_equal(array_byte(1, 0), 0);
    host_down(&b);
}

/* Not that it knows no reservations, which "fence = drain" would be for. */
static void
test_register_says_that_the_array_is_full(void **state)
{
    char device[] = "iscsi://127.0.0.2/" SAN_IQN "/1";
    struct host h;
    struct lun_options opt = host_options(&h, 1, device);

    (void)state;
    host_open(&h, &opt);
    await(&h, st.paths_good == 1);
    array_do("rule name=full op=pr-out sa=0 sense=5/55/04");
    assert_int_equal(lun_register(h.lun, soon()), -EUSERS);
    array_do("forget full");
    assert_int_equal(lun_register(h.lun, soon()), 0);
    host_down(&h);
}

/* It was asked in vain the first time; what is written meets the reservation,
 * and then it is registered anew. */
static void
test_drain_sees_the_reservation_later(void **state)
{
    struct host a, b;
    struct lun_options opt =
        host_options(&b, 2, "iscsi://127.0.0.2/" SAN_IQN "/1");

    (void)state;
    host_up(&a, 1, 2);
    assert_int_equal(lun_check_registration(a.lun, soon()), 0);
    opt.fence = LUN_FENCE_DRAIN;
    host_open(&b, &opt);
    await(&b, st.paths_good == 1);
    array_do("rule name=mute op=pr-in hold=before");
    assert_int_equal(lun_register(b.lun, soon()), 0);
    array_do("forget mute");
    array_do("release");
    assert_int_equal(write_byte(&b, 0, 1), -EBADE);
    assert_int_equal(lun_register(b.lun, soon()), -EBUSY);
    host_down(&b);
    host_down(&a);
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        array_test(test_fence_is_believed_only_when_it_was_done),
        array_test(test_key_that_stays_is_not_preempted_without_end),
        array_test(test_host_that_is_cut_off_costs_no_more_resets),
        array_test(test_slow_answer_during_a_fence_costs_no_reset),
        array_test(test_abort_that_outlasts_its_fence_costs_no_reset),
        array_test(test_fenced_host_lets_a_slow_fence_finish),
        array_test(test_commands_sent_together_each_count_in_full),
        array_test(test_key_that_vanishes_before_the_preempt_proves_nothing),
        array_test(test_key_that_comes_and_goes_during_a_fence_is_noticed),
        array_test(test_key_on_two_paths_costs_no_reset),
        array_test(test_only_overlapping_writes_wait_for_a_dead_session),
        array_test(test_reset_ends_the_write_that_an_abort_has_left),
        array_test(test_array_that_lies_is_reset_once_it_was_proven),
        array_test(test_clearing_ends_what_this_host_has_in_the_array),
        array_test(test_clear_leaves_no_key),
        array_test(test_register_says_that_the_array_is_full),
        array_test(test_drain_sees_the_reservation_later),
        array_test(test_key_is_replaced_after_a_fence_was_requested),
        array_test(test_new_session_registers_once_after_a_fence_was_requested),
    };

    (void)argc;
    return array_tests("array_fence", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
