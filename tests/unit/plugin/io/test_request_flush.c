/* SPDX-License-Identifier: BSD-3-Clause */
/* Flushes that fail once: the device has given up what it could not keep, and
 * calls the next one a success.  Whom is that told, and when is it the path's?
 */
#include "tests/unit/plugin/io/request_parts.h"

#include "common/log.h"

static unsigned told; /* errors, in the log */

void __wrap_log_error(const char *fmt, ...)
    __attribute__((format(printf, 1, 2)));

void
__wrap_log_error(const char *fmt, ...)
{
    (void)fmt;
    told++;
}

/* ---- own paths ---------------------------------------------------------- */

static void
test_request_failed_flush_is_told_while_the_lun_answers(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL, GATE_PEER);
    ANSWERS({.error = -EIO});
    assert_int_equal(run(LUN_FLUSH, 0, 0), -EIO);
    assert_int_equal(t.nreports, 0); /* the others' requests go on here */
    assert_int_equal(t.nios, 2);
    assert_int_equal(t.ios[1].op, LUN_READ);
    assert_int_equal(run(LUN_FLUSH, 0, 0), 0); /* it has been told */
}

static void
test_request_flush_that_the_target_refused_is_told(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = -EREMOTEIO});
    assert_int_equal(run(LUN_FLUSH, 0, 0), -EREMOTEIO);
    assert_int_equal(t.nios, 1);
}

/* The paths went with it: no error for the VM, whatever the errno. */
static void
test_request_flush_of_lost_paths_is_asked_elsewhere(void **state)
{
    static const int errors[][4] = {
        {EIO, ENOLINK}, {EIO, EIO, EIO, EIO}, {ENOLINK, 0}, {EBADE, 0}};

    (void)state;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        t.next_route = t.next_answer = 0;
        ROUTES(GATE_LOCAL, GATE_PEER);
        ANSWERS({.error = -errors[i][0]}, {.error = -errors[i][1]},
                {.error = -errors[i][2]}, {.error = -errors[i][3]});
        assert_int_equal(run(LUN_FLUSH, 0, 0), 0);
        assert_int_equal(t.ncommands, i + 1);
        gate_hold(&t.gate);
    }
}

/* A VM may flush a LUN that fails each one as often as it likes. */
static void
test_request_failed_flushes_do_not_fill_the_log(void **state)
{
    (void)state;
    told = 0;
    for (unsigned i = 0; i < 1000; i++) {
        flushes_doubt(&t.flushes);
        flushes_judge(&t.flushes, -EIO);
    }
    assert_in_range(told, 1, 10);
}

/* ---- what LUN_FUA takes ------------------------------------------------- */

static void
test_request_failed_flush_of_a_write_is_told(void **state)
{
    static const enum lun_op ops[] = {LUN_WRITE, LUN_TRIM, LUN_ZERO};

    (void)state;
    for (size_t i = 0; i < sizeof ops / sizeof *ops; i++) {
        t.next_route = t.next_answer = 0;
        ROUTES(GATE_LOCAL, GATE_LOCAL);
        ANSWERS({.error = -EIO, .flush_failed = true});
        assert_int_equal(run_flags(ops[i], LUN_FUA, 0, 512), -EIO);
        /* of what was written before: */
        assert_int_equal(run(LUN_FLUSH, 0, 0), -EIO);
        assert_int_equal(run(LUN_FLUSH, 0, 0), 0);
        gate_hold(&t.gate);
    }
}

/* FUA that the device knows: only this write has failed, and it may go better.
 */
static void
test_request_failed_write_is_no_failed_flush(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL, GATE_LOCAL);
    ANSWERS({.error = -EIO});
    assert_int_equal(run_flags(LUN_WRITE, LUN_FUA, 0, 512), 0);
    assert_int_equal(run(LUN_FLUSH, 0, 0), 0);
}

/* ---- through a peer ----------------------------------------------------- */

static void
test_request_flush_that_failed_at_a_peer_is_told(void **state)
{
    (void)state;
    ROUTES(GATE_PEER);
    ANSWERS({.error = -EIO});
    assert_int_equal(run(LUN_FLUSH, 0, 0), -EIO);
    assert_int_equal(t.ncommands, 1);
}

/* An answer does not say which half has failed; the proxy's next flush does. */
static void
test_request_failed_flush_of_a_write_at_a_peer_is_told(void **state)
{
    (void)state;
    ROUTES(GATE_PEER);
    ANSWERS({.error = -EIO}, {.error = -EIO});
    assert_int_equal(run_flags(LUN_WRITE, LUN_FUA, 0, 512), -EIO);
    assert_int_equal(t.commands[1].op, LUN_FLUSH);
    assert_int_equal(run(LUN_FLUSH, 0, 0), -EIO);

    t.next_answer = t.ncommands = 0;
    ANSWERS({.error = -EIO}, {.error = 0}); /* only the write had */
    assert_int_equal(run_flags(LUN_WRITE, LUN_FUA, 0, 512), 0);
    assert_int_equal(t.ncommands, 3);
    assert_int_equal(run(LUN_FLUSH, 0, 0), 0);
}

/* ---- several clients ---------------------------------------------------- */

static int
flush_of(struct flush_client *c)
{
    const struct request q = {.op = LUN_FLUSH, .client = c};

    return request_run(router, &q, 0);
}

static void
test_request_every_client_hears_of_a_failed_flush_once(void **state)
{
    struct flush_client other = {0}, later = {0};

    (void)state;
    flushes_join(&t.flushes, &other);
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = -EIO});
    assert_int_equal(flush_of(&t.client), -EIO);
    flushes_join(&t.flushes, &later);
    assert_int_equal(flush_of(&other), -EIO);
    assert_int_equal(flush_of(&other), 0);
    assert_int_equal(flush_of(&later), 0);
    assert_int_equal(flush_of(&t.client), 0);
}

static void
come_back(struct flush_client *c)
{
    flushes_leave(&t.flushes, c, false);
    flushes_join(&t.flushes, c);
}

static void
test_request_who_comes_back_hears_what_he_missed(void **state)
{
    struct flush_client other = {0};

    (void)state;
    flushes_join(&t.flushes, &other);
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = -EIO});
    assert_int_equal(flush_of(&t.client), -EIO);
    come_back(&other);
    assert_int_equal(flush_of(&other), -EIO);
    come_back(&other); /* the answer may have been lost with the connection */
    assert_int_equal(flush_of(&other), -EIO);
    assert_int_equal(flush_of(&other), 0);
    come_back(&other);
    assert_int_equal(flush_of(&other), 0);
}

static void
test_request_failure_while_he_was_away_is_none_of_his(void **state)
{
    struct flush_client other = {0};

    (void)state;
    flushes_join(&t.flushes, &other);
    flushes_leave(&t.flushes, &other, false);
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = -EIO});
    assert_int_equal(flush_of(&t.client), -EIO);
    flushes_join(&t.flushes, &other);
    assert_int_equal(flush_of(&other), 0);
}

static void *
flush_aside(void *client)
{
    return (void *)(intptr_t)flush_of(client);
}

/* Two at the same time: the second answer waits for what the first one means.
 */
static void
test_request_flush_beside_a_failed_one_waits_for_the_verdict(void **state)
{
    struct flush_client other = {0};
    pthread_t thread;
    void *answer;

    (void)state;
    flushes_join(&t.flushes, &other);
    ROUTES(GATE_LOCAL);
    flushes_doubt(&t.flushes);
    assert_int_equal(pthread_create(&thread, NULL, flush_aside, &other), 0);
    while (gate_local_requests(&t.gate).answered_ms ==
           0) /* its own went well */
        sched_yield();
    flushes_judge(&t.flushes, -EIO);
    pthread_join(thread, &answer);
    assert_int_equal((intptr_t)answer, -EIO);
}

/* The proxy fails another client's flush too, a moment later. */
static void
test_request_one_loss_at_a_peer_is_one_error(void **state)
{
    pthread_t thread;
    void *answer;

    (void)state;
    ROUTES(GATE_PEER);
    ANSWERS({.error = -EIO});
    flushes_run(&t.flushes, 1);
    assert_int_equal(pthread_create(&thread, NULL, flush_aside, &t.client), 0);
    while (flushes_count(&t.flushes) == 0)
        sched_yield();
    usleep(50 * FLUSHES_SETTLE_MS * 1000); /* time for a premature answer */
    flushes_doubt(&t.flushes);
    flushes_judge(&t.flushes, -EIO);
    flushes_run(&t.flushes, -1);
    pthread_join(thread, &answer);
    assert_int_equal((intptr_t)answer, -EIO);
    assert_int_equal(flush_of(&t.client), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_request_failed_flush_is_told_while_the_lun_answers),
        TEST(test_request_flush_that_the_target_refused_is_told),
        TEST(test_request_flush_of_lost_paths_is_asked_elsewhere),
        TEST(test_request_failed_flushes_do_not_fill_the_log),
        TEST(test_request_failed_flush_of_a_write_is_told),
        TEST(test_request_failed_write_is_no_failed_flush),
        TEST(test_request_flush_that_failed_at_a_peer_is_told),
        TEST(test_request_failed_flush_of_a_write_at_a_peer_is_told),
        TEST(test_request_every_client_hears_of_a_failed_flush_once),
        TEST(test_request_who_comes_back_hears_what_he_missed),
        TEST(test_request_failure_while_he_was_away_is_none_of_his),
        TEST(test_request_flush_beside_a_failed_one_waits_for_the_verdict),
        TEST(test_request_one_loss_at_a_peer_is_one_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
