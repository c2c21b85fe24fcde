/* SPDX-License-Identifier: BSD-3-Clause */
/* Tests of the right to write over iscsi, against a real target (tgtd), while
 * writes hang inside the target or get lost in its resets. */
#include "tests/unit/lun/iscsi/iscsi_fencing.h"
#include "tests/unit/moved_clock.h"
#include "tests/unit/skip.h"

/* For paths that no moved clock is to end. */
#define LONG_MS 60000

/* A loses its paths with a write that hangs in the target. */
static void
hang_write(struct hang *g, struct host *a)
{
    struct lun_io *io = make_io(a, LUN_WRITE, 0, BLOCK);

    memset(io->data, 0xAA, BLOCK);
    hang_say(g, "hold");
    lun_submit(a->q, io);
    for (uint64_t until_ms = soon(); hang_say(g, "held") == 0;)
        assert_true(clock_ms() < until_ms);
    san_mute(30);
    san_mute(31);
    assert_int_equal(lun_reap(a->q, &io, 1, soon()), 1);
    assert_int_equal(io->error, -ENOLINK);
    lun_io_put(io);
}

struct fencing {
    struct host *by;
    uint64_t deadline_ms;
    atomic_int result; /* 1: not yet */
};

static void *
fence_host_1(void *opaque)
{
    struct fencing *f = opaque;

    f->result = lun_fence(f->by->lun, 1, f->deadline_ms);
    return NULL;
}

/* A fence may not be over while the write hangs, not even one that finds the
 * key gone because an earlier fence has got half way. */
static void
fence_while_held(int halfway)
{
    struct hang g;
    struct host a;
    struct host b;
    struct fencing f = {.by = &b, .result = 1};
    pthread_t thread;

    if (access(tool, X_OK) != 0)
        skip_because("needs tests/tools/hangfs");
    hang_up(&g);
    host_up(&a, 1, 30);
    host_up(&b, 2, 32);
    hang_write(&g, &a);
    if (halfway) {
        assert_int_equal(lun_fence(b.lun, 1, clock_ms() + 500), -ETIMEDOUT);
        assert_int_equal(keys_over(32, 1), 0);
    }
    f.deadline_ms = soon();
    pthread_create(&thread, NULL, fence_host_1, &f);
    usleep(500000);
    assert_int_equal(f.result, 1);
    assert_int_equal(hang_say(&g, "held"), 1);
    hang_say(&g, "go");
    pthread_join(thread, NULL);
    assert_int_equal(f.result, 0);
    assert_int_equal(write_byte(&b, 0, 0xBB), 0);
    san_heal();
    assert_int_equal(read_byte(&b, 0), 0xBB);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(status_of(&a).orphans, 0);
    assert_int_equal(read_byte(&a, 0), 0xBB);
    assert_int_equal(host_down(&a), 0);
    assert_int_equal(host_down(&b), 0);
    hang_down(&g);
}

static void
test_fence_waits_for_writes_in_the_target(void **state)
{
    (void)state;
    fence_while_held(false);
}

static void
test_second_fence_waits_as_the_first_did(void **state)
{
    (void)state;
    fence_while_held(true);
}

/* The same for ourselves: a path dies with a write that hangs in the target.
 * It may not be acknowledged, nor a newer one, before that has ended. */
static void
test_no_write_passes_one_that_hangs_on_a_dead_path(void **state)
{
    struct hang g;
    struct host a;
    struct lun_io *io;
    struct lun_io *ios[4];
    int fd;

    (void)state;
    if (access(tool, X_OK) != 0)
        skip_because("needs tests/tools/hangfs");
    hang_up(&g);
    host_up(&a, 1, 30);
    hang_write(&g, &a);
    san_heal();
    await(&a, st.paths_good == 2);
    hang_say(&g, "hold");
    io = make_io(&a, LUN_WRITE, 0, BLOCK);
    memset(io->data, 0xBB, BLOCK);
    lun_submit(a.q, io);
    fd = lun_queue_fd(a.q);
    assert_true(fd >= 0);
    assert_int_equal(lun_reap(a.q, ios, 4, clock_ms() + 500), 0);
    assert_in_range(status_of(&a).orphans, 1, 2); /* perhaps a REGISTER */
    assert_int_equal(hang_say(&g, "held"), 1);
    hang_say(&g, "go");
    assert_int_equal(lun_reap(a.q, ios, 4, soon()), 1);
    assert_int_equal(ios[0]->error, 0);
    lun_io_put(ios[0]);
    assert_int_equal(read_byte(&a, 0), 0xBB);
    assert_int_equal(status_of(&a).registration_no, 1);
    assert_int_equal(host_down(&a), 0);
    hang_down(&g);
}

/* A LUN RESET that takes more than half of the time is not given up for one
 * on the other path. */
static void
test_fence_stays_with_its_reset(void **state)
{
    struct hang g;
    struct host a;
    struct host b;
    struct fencing f = {.by = &b, .result = 1};
    pthread_t thread;

    (void)state;
    if (access(tool, X_OK) != 0)
        skip_because("needs tests/tools/hangfs");
    hang_up(&g);
    host_up(&a, 1, 30);
    host_up_with(&b, 2, 32, LONG_MS);
    while (keys_over(32, 2) != 2)
        usleep(5000);
    assert_int_equal(lun_check_registration(b.lun, soon()), 0);
    hang_write(&g, &a);
    resets = 0;
    f.deadline_ms = clock_ms() + 4000;
    pthread_create(&thread, NULL, fence_host_1, &f);
    time_passes(2500);
    hang_say(&g, "go");
    pthread_join(thread, NULL);
    assert_int_equal(f.result, 0);
    assert_int_equal(resets, 1);
    san_heal();
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(host_down(&a), 0);
    assert_int_equal(host_down(&b), 0);
    hang_down(&g);
}

/* A write that was given up is in the target, and its path is fine: whoever
 * registers may write again only when it has ended. */
static void
test_registering_waits_for_what_was_abandoned(void **state)
{
    struct hang g;
    struct host h;
    struct lun_io *io;

    (void)state;
    if (access(tool, X_OK) != 0)
        skip_because("needs tests/tools/hangfs");
    hang_up(&g);
    host_up(&h, 1, 30);
    hang_say(&g, "hold");
    io = make_io(&h, LUN_WRITE, 0, BLOCK);
    memset(io->data, 0xAA, BLOCK);
    assert_false(lun_run(h.q, io, clock_ms() + 200));
    assert_int_equal(lun_register(h.lun, clock_ms() + 1000), -ETIMEDOUT);
    assert_int_equal(hang_say(&g, "held"), 1);
    hang_say(&g, "go");
    assert_int_equal(lun_register(h.lun, soon()), 0);
    assert_int_equal(status_of(&h).registration_no, 1);
    assert_int_equal(status_of(&h).orphans, 0);
    assert_int_equal(write_byte(&h, 0, 0xBB), 0);
    assert_int_equal(read_byte(&h, 0), 0xBB);
    assert_int_equal(host_down(&h), 0);
    hang_down(&g);
}

/* tgt's aborts are not trusted, so a write that times out costs its session. */
static void
test_write_that_hangs_in_the_target_times_out(void **state)
{
    char device[] = "iscsi://127.0.0.30/" SAN_IQN "/1";
    struct hang g;
    struct host h;
    struct lun_options opt = host_options(&h, 6, device);
    uint64_t begin_ms;
    struct lun_io *io;

    (void)state;
    if (access(tool, X_OK) != 0)
        skip_because("needs tests/tools/hangfs");
    opt.probe_timeout_ms = LONG_MS;
    hang_up(&g);
    host_open(&h, &opt);
    await(&h, st.paths_good == 1);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    hang_say(&g, "hold");
    io = make_io(&h, LUN_WRITE, 0, BLOCK);
    memset(io->data, 0xAA, BLOCK);
    begin_ms = clock_ms();
    lun_submit(h.q, io);
    while (lun_reap(h.q, &io, 1, clock_ms() + 10) == 0) {
        assert_true(clock_ms() < begin_ms + ISCSI_COMMAND_MS + PATIENT_MS);
        moved_ms += 500;
    }
    assert_true(clock_ms() >= begin_ms + ISCSI_COMMAND_MS);
    assert_int_equal(io->error, -ENOLINK);
    lun_io_put(io);
    hang_say(&g, "go");
    assert_int_equal(host_down(&h), 0);
    hang_down(&g);
}

/* One of our own that only reads is given up soon, and costs no session. */
static void
test_own_command_lost_in_a_reset(void **state)
{
    struct host h;
    struct lun_path path;
    uint64_t begin_ms;

    (void)state;
    host_up_with(&h, 9, 2, LONG_MS);
    await_joined(&h, 9, 2);
    begin_ms = clock_ms();
    deaf = "127.0.0.2";
    assert_int_equal(lun_check_registration(h.lun, begin_ms + 2000), 0);
    deaf = NULL;
    always_reset = true;
    for (int i = 0; i < 2; i++) /* one on each path */
        (void)read_byte(&h, 0);
    always_reset = false;
    time_passes(5000);
    lun_get_paths(h.lun, &path, 1);
    assert_int_equal(path.state, LUN_PATH_GOOD);
    assert_true(path.since_ms < begin_ms);
    assert_int_equal(host_down(&h), 0);
}

static atomic_bool reading;

static void *
read_on(void *opaque)
{
    struct host *h = opaque;

    while (reading) {
        struct lun_io *io[16], *got;

        for (size_t i = 0; i < 16; i++) {
            io[i] = make_io(h, LUN_READ, i * BLOCK, BLOCK);
            lun_submit(h->q, io[i]);
        }
        for (size_t n = 0; n < 16; n++) {
            assert_int_equal(lun_reap(h->q, &got, 1, soon()), 1);
            assert_int_equal(got->error, 0);
            lun_io_put(got);
        }
    }
    return NULL;
}

/* A reset drops the commands of the nexus that sends it, on some targets
 * without an answer: it has none then. */
static void
test_a_nexus_rests_before_it_resets(void **state)
{
    struct host a;
    struct host b;
    pthread_t thread;
    unsigned sent = 0, judged = 0;

    (void)state;
    host_up_patiently(&a, 10, 2);
    host_up(&b, 11, 4);
    resets = sent_at_resets = 0;
    reading = true;
    assert_int_equal(pthread_create(&thread, NULL, read_on, &a), 0);
    for (unsigned i = 1; judged < 5 && i <= 50; i++) {
        uint64_t begin_ms = clock_ms();

        assert_int_equal(lun_fence(a.lun, 11, soon()), 0);
        assert_true(resets >= i);
        /* On a busy machine the requests can outlast the rest. */
        if (clock_ms() - begin_ms >= ISCSI_REST_MS)
            sent_at_resets = 0;
        else
            judged++;
        sent += atomic_exchange(&sent_at_resets, 0);
        assert_int_equal(lun_check_registration(b.lun, soon()), -EBADE);
        assert_int_equal(lun_register(b.lun, soon()), 0);
    }
    reading = false;
    pthread_join(thread, NULL);
    assert_true(judged > 0);
    assert_int_equal(sent, 0);
    assert_int_equal(host_down(&a), 0);
    assert_int_equal(host_down(&b), 0);
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        iscsi_test(test_fence_waits_for_writes_in_the_target),
        iscsi_test(test_second_fence_waits_as_the_first_did),
        iscsi_test(test_fence_stays_with_its_reset),
        iscsi_test(test_no_write_passes_one_that_hangs_on_a_dead_path),
        iscsi_test(test_registering_waits_for_what_was_abandoned),
        iscsi_test(test_write_that_hangs_in_the_target_times_out),
        iscsi_test(test_own_command_lost_in_a_reset),
        iscsi_test(test_a_nexus_rests_before_it_resets),
    };

    (void)argc;
    return iscsi_tests("iscsi_held", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
