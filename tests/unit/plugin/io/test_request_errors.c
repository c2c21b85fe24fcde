/* SPDX-License-Identifier: BSD-3-Clause */
/* Whose error is it, when a VM's request fails: its route's, or the LUN's? */
#include "tests/unit/plugin/io/request_parts.h"

/* ---- own paths ---------------------------------------------------------- */

/* Each of the errors, on the route there is, and no route is left for it. */
static void
are_passed_at_once(const int *errors, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        t.next_answer = 0;
        ANSWERS({.error = -errors[i]});
        assert_int_equal(run(LUN_WRITE, 0, 512), -errors[i]);
    }
    assert_int_equal(t.nreports, 0);
    assert_false(gate_dirty(&t.gate));
}

static void
test_request_lun_and_request_errors_are_passed_at_once(void **state)
{
    static const int errors[] = {ENODATA, EREMOTEIO, EILSEQ, ENOSPC,
                                 EINVAL,  EROFS,     EPERM};

    (void)state;
    ROUTES(GATE_LOCAL);
    are_passed_at_once(errors, sizeof errors / sizeof *errors);
}

static void
test_request_path_error_goes_to_a_peer(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL, GATE_PEER);
    ANSWERS({.error = -ENOLINK});
    memset(buffer, 'p', 512);
    assert_int_equal(run(LUN_WRITE, 512, 512), 0);
    assert_int_equal(t.nreports, 1);
    assert_report(0, ROUTE_EV_LOCAL_ERROR, true);
    assert_int_equal(t.commands[0].op, LUN_WRITE);
    assert_memory_equal(t.disk + 512, buffer, 512);
}

static void
test_request_failed_read_leaves_nothing_behind(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL, GATE_PEER);
    ANSWERS({.error = -ENOLINK});
    assert_int_equal(run(LUN_READ, 0, 512), 0);
    assert_report(0, ROUTE_EV_LOCAL_ERROR, false);
    assert_memory_equal(buffer, t.disk, 512);
}

static void
test_request_fenced_write_was_not_carried_out(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL, GATE_LOCAL);
    ANSWERS({.error = -EBADE, .ended = true});
    assert_int_equal(run(LUN_WRITE, 0, 512), 0);
    assert_int_equal(t.nreports, 1);
    assert_report(0, ROUTE_EV_FENCED, false);
    assert_int_equal(t.ios[1].registration_no, 42);
}

/* ---- whose error is it? ------------------------------------------------- */

/* Both of our paths failed once each: that is not the LUN's error. */
static void
test_request_error_of_own_paths_twice_is_doubted(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL, GATE_LOCAL, GATE_LOCAL);
    ANSWERS({.error = -EIO}, {.error = -EIO});
    assert_int_equal(run(LUN_WRITE, 0, 512), 0);
    assert_int_equal(t.nreports, 2);
}

static void
test_request_path_errors_never_reach_the_vm(void **state)
{
    static const int errors[] = {ENOLINK, ETIMEDOUT, ENODEV, ENXIO, EIO,
                                 EAGAIN,  ENOTCONN,  ESTALE, EBUSY};

    (void)state;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        t.next_route = t.next_answer = t.nreports = 0;
        ROUTES(GATE_LOCAL, GATE_PEER);
        ANSWERS({.error = -errors[i]});
        assert_int_equal(run(LUN_WRITE, 0, 512), 0);
        assert_int_equal(t.nreports, 1);
        gate_hold(&t.gate);
    }
}

static void
test_request_waits_for_a_final_answer_until_queue_limit(void **state)
{
    const struct request q = {.op = LUN_WRITE, .count = 512, .data = buffer};
    uint64_t begun_ms = clock_ms();

    (void)state;
    ROUTES(GATE_LOCAL);
    for (t.nanswers = 0; t.nanswers < MANY; t.nanswers++)
        t.answers[t.nanswers] = (struct answer){-EBUSY, .ended = true};
    assert_int_equal(request_run(router, &q, 300), -EIO);
    assert_true(clock_ms() >= begun_ms + 300);
    assert_in_range(t.nios, 1, 7);
    assert_int_equal(t.nreports, 0);
    assert_false(gate_dirty(&t.gate));
}

/* The vhost front end reads a partition table without a limit. */
static void
test_request_has_its_own_limit_in_a_borrowed_loop(void **state)
{
    const struct request q = {.op = LUN_WRITE, .count = 512, .data = buffer};

    (void)state;
    ROUTES(GATE_LOCAL);
    assert_int_equal(request_run(router, &q, 1), 0);
    t.answers[0] = t.answers[1] = (struct answer){-EBUSY, .ended = true};
    t.nanswers = 2;
    t.nios = 0;
    assert_int_equal(request_run(router, &q, 0), 0);
    assert_int_equal(t.nios, 3);
}

static void
test_request_refused_trim_succeeds_on_every_route(void **state)
{
    static const int errors[] = {EINVAL, EREMOTEIO, EOPNOTSUPP, ENOSPC};
    static const enum gate_where routes[] = {GATE_LOCAL, GATE_PEER};

    (void)state;
    for (size_t r = 0; r < 2; r++) {
        t.next_route = 0;
        ROUTES(routes[r]);
        for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
            t.next_answer = 0;
            ANSWERS({.error = -errors[i]});
            assert_int_equal(run(LUN_TRIM, 0, 512), 0);
            assert_int_equal(t.next_answer, 1);
        }
        gate_hold(&t.gate);
    }
    assert_int_equal(t.nreports, 0);
}

/* ---- through a peer ----------------------------------------------------- */

static void
test_request_peers_word_is_passed_at_once(void **state)
{
    static const int errors[] = {ENOSPC, EINVAL, EPERM, EOVERFLOW};

    (void)state;
    ROUTES(GATE_PEER);
    are_passed_at_once(errors, sizeof errors / sizeof *errors);
}

/* One that was never on our own paths: the peer is asked twice. */
static void
test_request_peers_doubtful_word_is_believed_the_second_time(void **state)
{
    static const enum lun_op ops[] = {LUN_READ, LUN_WRITE, LUN_ZERO};

    (void)state;
    ROUTES(GATE_PEER);
    for (size_t i = 0; i < sizeof ops / sizeof *ops; i++) {
        t.next_answer = 0;
        ANSWERS({.error = -EIO});
        assert_int_equal(run(ops[i], 0, 512), 0);
        ANSWERS({.error = -EIO}, {.error = -EIO});
        t.next_answer = 0;
        assert_int_equal(run(ops[i], 0, 512), -EIO);
    }
    assert_int_equal(t.nreports, 0); /* the VMs' other requests go on there */
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_request_lun_and_request_errors_are_passed_at_once),
        TEST(test_request_path_error_goes_to_a_peer),
        TEST(test_request_failed_read_leaves_nothing_behind),
        TEST(test_request_fenced_write_was_not_carried_out),
        TEST(test_request_error_of_own_paths_twice_is_doubted),
        TEST(test_request_path_errors_never_reach_the_vm),
        TEST(test_request_waits_for_a_final_answer_until_queue_limit),
        TEST(test_request_has_its_own_limit_in_a_borrowed_loop),
        TEST(test_request_refused_trim_succeeds_on_every_route),
        TEST(test_request_peers_word_is_passed_at_once),
        TEST(test_request_peers_doubtful_word_is_believed_the_second_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
