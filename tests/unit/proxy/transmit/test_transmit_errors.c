/* SPDX-License-Identifier: BSD-3-Clause */
/* The data path of one connection: what is refused, and what fails. */
#include "lun/error.h"
#include "tests/unit/proxy/transmit/transmit_bench.h"

static void
test_transmit_refused_write_skips_its_payload(void **state)
{
    struct bench *b = *state;
    char data[1024] = {0};

    begin(b);
    ask(b, NBD_CMD_WRITE, 0, 1, SIZE, 1024);
    send_all(b, data, 700);
    send_all(b, data, 324);
    ask(b, NBD_CMD_WRITE, 0, 2, 1, 512);
    send_all(b, data, 512);
    ask(b, 99, 0, 3, 0, 512);
    ask(b, NBD_CMD_CACHE, 0, 4, 0, 512);
    expect(b, 1, NBD_ENOSPC);
    expect(b, 2, NBD_EINVAL);
    expect(b, 3, NBD_EINVAL);
    expect(b, 4, 0);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
    assert_int_equal(fake.submitted, 0);
}

static void
test_transmit_out_of_memory_is_answered(void **state)
{
    struct bench *b = *state;
    char data[512] = {0};

    fake.no_memory = true;
    begin(b);
    ask(b, NBD_CMD_WRITE, 0, 1, 0, 512);
    send_all(b, data, 512);
    expect(b, 1, NBD_ENOMEM);
    ask(b, NBD_CMD_READ, 0, 2, 0, 512);
    expect(b, 2, NBD_ENOMEM);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

static void
test_transmit_path_error_is_never_answered(void **state)
{
    static const int errors[] = {-ENOLINK, -ENODEV, -ETIMEDOUT, -EBADE, -EIO};
    struct bench *b = *state;

    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        begin(b);
        ask(b, NBD_CMD_TRIM, 0, 1, 0, 512);
        await_submitted(1);
        finish(0, errors[i]);
        expect_closed(b);
        assert_int_equal(ended(b), TRANSMIT_DEVICE);
        assert_int_equal(b->path_error, errors[i]);
        teardown(state);
        assert_int_equal(setup(state), 0);
        b = *state;
    }
}

/* The client then knows that it left nothing behind, and has nobody fenced. */
static void
test_transmit_final_conflict_sends_the_client_away(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_TRIM, 0, 1, 0, 512);
    await_submitted(1);
    fake.first->io.ended = true;
    finish(0, -EBADE);
    expect(b, 1, NBD_ESHUTDOWN);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

static void
test_transmit_conflict_differs_from_a_drain_on_request(void **state)
{
    struct bench *b = *state;

    b->opt.conflicts = true;
    begin(b);
    ask(b, NBD_CMD_TRIM, 0, 1, 0, 512);
    await_submitted(1);
    fake.first->io.ended = true;
    finish(0, -EBADE);
    expect(b, 1, NBD_EOVERFLOW);
    order(b, SESSION_DRAIN);
    ask(b, NBD_CMD_TRIM, 0, 2, 0, 512);
    expect(b, 2, NBD_ESHUTDOWN);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

static void
busy(struct bench *b)
{
    begin(b);
    ask(b, NBD_CMD_TRIM, 0, 1, 0, 512);
    await_submitted(1);
    fake.first->io.ended = true;
    finish(0, -EBUSY);
}

static void
test_transmit_waiting_request_goes_back_to_its_client(void **state)
{
    struct bench *b = *state;

    b->opt.waits = true;
    busy(b);
    expect(b, 1, NBD_ENOMEM);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
    assert_int_equal(b->path_error, 0);
}

static void
test_transmit_waits_for_an_older_client_until_it_drains(void **state)
{
    struct bench *b = *state;

    busy(b);
    await_submitted(2);
    assert_true(fake.first->io.pause_ms > 0);
    order(b, SESSION_DRAIN);
    ask(b, NBD_CMD_TRIM, 0, 2, 512, 512);
    expect(b, 2, NBD_ESHUTDOWN);
    finish(0, -EBUSY);
    expect(b, 1, NBD_ESHUTDOWN);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

/* An EIO came back; now the first block is read, to see who is to blame. */
static void
doubt(struct bench *b)
{
    const struct lun_io *io;

    begin(b);
    ask(b, NBD_CMD_TRIM, 0, 1, 4096, 512);
    await_submitted(1);
    fake.first->io.ended = true;
    finish(4096, -EIO);
    await_submitted(2);
    io = &fake.first->io;
    assert_int_equal(io->op, LUN_READ);
    assert_int_equal(io->offset, 0);
    assert_int_equal(io->count, 512);
    assert_int_equal(io->registration_no, 0);
}

static void
test_transmit_doubtful_error_is_answered_when_paths_work(void **state)
{
    static const int errors[] = {0, -ENODATA}; /* both came from the device */
    struct bench *b = *state;

    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        doubt(b);
        finish(0, errors[i]);
        expect(b, 1, NBD_EIO);
        ask(b, NBD_CMD_TRIM, 0, 2, 4096, 512);
        await_submitted(3);
        finish(4096, 0);
        expect(b, 2, 0);
        ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
        assert_int_equal(ended(b), TRANSMIT_DISC);
        assert_int_equal(b->path_error, 0);
        teardown(state);
        assert_int_equal(setup(state), 0);
        b = *state;
    }
}

static void
test_transmit_doubtful_error_of_dead_paths_is_not_answered(void **state)
{
    struct bench *b = *state;

    doubt(b);
    finish(0, -ENOLINK);
    expect_closed(b);
    assert_int_equal(ended(b), TRANSMIT_DEVICE);
    assert_int_equal(b->path_error, -EIO);
}

static void
test_transmit_doubtful_error_without_memory_is_not_answered(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_TRIM, 0, 1, 4096, 512);
    await_submitted(1);
    fake.no_memory = true;
    finish(4096, -EIO);
    expect_closed(b);
    assert_int_equal(ended(b), TRANSMIT_DEVICE);
}

static void
test_transmit_doubt_that_hangs_is_abandoned(void **state)
{
    struct bench *b = *state;

    doubt(b);
    order(b, SESSION_ABANDON);
    expect_closed(b);
    assert_int_equal(ended(b), TRANSMIT_ORDERED);
    assert_int_equal(fake.abandoned, 1);
}

static void
test_transmit_lun_error_is_answered(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_READ, 0, 1, 0, 512);
    await_submitted(1);
    finish(0, -ENODATA);
    expect(b, 1, NBD_EIO);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
    assert_int_equal(b->path_error, 0);
}

/* The oldest such request comes back. */
static void
finish_op(enum lun_op op, int error)
{
    struct fake_io *f;

    pthread_mutex_lock(&fake.lock);
    for (f = fake.first; f && (f->io.op != op || f->finished); f = f->next)
        ;
    assert_non_null(f);
    finish_locked(f, error);
    pthread_mutex_unlock(&fake.lock);
}

static void
expect_silence(const struct bench *b)
{
    struct pollfd fd = {.fd = b->fd, .events = POLLIN};

    assert_int_equal(poll(&fd, 1, 100), 0);
}

/* No completion on this connection announces the end of that doubt. */
static void
test_transmit_flush_waits_for_the_doubt_of_another_session(void **state)
{
    static const int verdicts[] = {0, -EIO};
    struct bench *b = *state;

    fake.at_once = true;
    begin(b);
    for (unsigned i = 0; i < 2; i++) {
        flushes_doubt(&fake.flushes);
        ask(b, NBD_CMD_FLUSH, 0, i, 0, 0);
        await_submitted(i + 1);
        expect_silence(b);
        flushes_judge(&fake.flushes, verdicts[i]);
        expect(b, i, verdicts[i] ? NBD_EIO : 0);
    }
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
    assert_int_equal(fake.submitted, 2); /* waiting costs the array nothing */
}

/* The client sends that flush again, on a new connection. */
static void
test_transmit_flush_that_waits_at_the_end_is_owed_the_verdict(void **state)
{
    struct bench *b = *state;

    fake.at_once = true;
    flushes_doubt(&fake.flushes);
    begin(b);
    ask(b, NBD_CMD_FLUSH, 0, 1, 0, 0);
    await_submitted(1);
    expect_silence(b);
    order(b, SESSION_FINISH);
    expect_closed(b);
    flushes_judge(&fake.flushes, -EIO);
    assert_int_equal(ended(b), TRANSMIT_ORDERED);
    flushes_join(&fake.flushes, &b->client);
    assert_int_equal(flushes_pending(&fake.flushes, &b->client), -EIO);
}

/* Unlike the plugin, the proxy keeps its paths after such a write. */
static void
test_transmit_doubtful_flush_of_a_write_is_answered(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_WRITE_ZEROES, NBD_CMD_FLAG_FUA, 1, 4096, 512);
    await_submitted(1);
    fake.first->io.ended = true;
    finish(4096, -EIO);
    await_submitted(2);
    finish(0, 0);
    expect(b, 1, NBD_EIO);
    ask(b, NBD_CMD_FLUSH, 0, 2, 0, 0);
    expect(b, 2, NBD_EIO);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
    assert_int_equal(b->path_error, 0);
}

static void
test_transmit_reads_the_same_test_blocks_as_the_plugin(void **state)
{
    struct bench *b = *state;

    doubt(b);
    for (unsigned i = 0; i < LUN_TEST_BLOCKS; i++) {
        await_submitted(2 + i);
        finish(lun_test_offset(i, SIZE), i + 1 < LUN_TEST_BLOCKS ? -EIO : 0);
    }
    expect(b, 1, NBD_EIO);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

/* The client writes the zeroes. */
static void
test_transmit_unsupported_zero_is_answered(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_WRITE_ZEROES, 0, 1, 0, 512);
    await_submitted(1);
    finish(0, -EOPNOTSUPP);
    expect(b, 1, NBD_ENOTSUP);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
    assert_int_equal(fake.submitted, 1);
}

/* Its device fails a flush, and calls the next one a success. */
static void
test_transmit_failed_flush_is_told_once_to_each_session(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_FLUSH, 0, 1, 0, 0);
    await_submitted(1);
    finish(0, -EIO);
    await_submitted(2); /* do our paths work? */
    ask(b, NBD_CMD_FLUSH, 0, 2, 0, 0);
    await_submitted(3);
    finish_op(LUN_FLUSH, 0); /* well, while the other one is in doubt: */
    expect_silence(b);
    finish_op(LUN_READ, 0);
    expect(b, 1, NBD_EIO);
    expect(b, 2, NBD_EIO);        /* at the same time */
    flushes_doubt(&fake.flushes); /* another session's */
    flushes_judge(&fake.flushes, -EIO);
    ask(b, NBD_CMD_FLUSH, 0, 3, 0, 0);
    expect(b, 3, NBD_EIO); /* without waiting for the LUN */
    fake.at_once = true;
    ask(b, NBD_CMD_FLUSH, 0, 4, 0, 0);
    expect(b, 4, 0);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

/* The second one was sent before the client could have read the first reply. */
static void
test_transmit_failed_flush_is_told_to_flushes_that_come_together(void **state)
{
    struct bench *b = *state;

    fake.at_once = true;
    flushes_lose(&fake.flushes, -EIO);
    ask(b, NBD_CMD_FLUSH, 0, 1, 0, 0);
    ask(b, NBD_CMD_FLUSH, 0, 2, 0, 0);
    begin(b);
    expect(b, 1, NBD_EIO);
    expect(b, 2, NBD_EIO);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
    assert_true(flushes_owed(&fake.flushes, &b->client));
}

/* Only the write is answered; that what others wrote may be lost with it, the
 * next flush tells. */
static void
test_transmit_failed_flush_of_a_write_is_told_again(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_WRITE_ZEROES, NBD_CMD_FLAG_FUA, 1, 0, 512);
    await_submitted(1);
    fake.first->io.ended = true;
    finish(0, -EREMOTEIO);
    expect(b, 1, NBD_EIO);
    fake.at_once = true;
    ask(b, NBD_CMD_FLUSH, 0, 2, 0, 0);
    expect(b, 2, NBD_EIO);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

/* The peer that asked will ask again, in another session. */
static void
test_transmit_failed_flush_outlives_its_connection(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_FLUSH, 0, 1, 0, 0);
    await_submitted(1);
    finish(0, -EIO);
    await_submitted(2);
    shutdown(b->fd, SHUT_WR);
    expect_closed(b);
    finish(0, 0);
    assert_int_equal(ended(b), TRANSMIT_BROKEN);
    flushes_join(&fake.flushes, &b->client);
    assert_int_equal(flushes_pending(&fake.flushes, &b->client), -EIO);
}

/* The same, of a flush that comes back when nobody is there any more. */
static void
test_transmit_flush_that_fails_late_is_told(void **state)
{
    static const int errors[] = {-EIO, -EREMOTEIO};
    struct bench *b = *state;

    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        begin(b);
        ask(b, NBD_CMD_FLUSH, 0, 1, 0, 0);
        await_submitted(1);
        shutdown(b->fd, SHUT_WR);
        expect_closed(b);
        finish(0, errors[i]);
        if (errors[i] == -EIO) {
            await_submitted(2); /* do our paths work? */
            finish(0, 0);
        }
        assert_int_equal(ended(b), TRANSMIT_BROKEN);
        flushes_join(&fake.flushes, &b->client);
        assert_int_equal(flushes_pending(&fake.flushes, &b->client), errors[i]);
        teardown(state);
        assert_int_equal(setup(state), 0);
        b = *state;
    }
}

static void
test_transmit_failed_flush_is_told_in_a_drain(void **state)
{
    struct bench *b = *state;

    fake.at_once = true;
    begin(b);
    ask(b, NBD_CMD_FLUSH, 0, 1, 0, 0);
    expect(b, 1, 0);
    flushes_doubt(&fake.flushes); /* another session's */
    flushes_judge(&fake.flushes, -EIO);
    order(b, SESSION_DRAIN);
    ask(b, NBD_CMD_FLUSH, 0, 2, 0, 0);
    expect(b, 2, NBD_EIO);
    ask(b, NBD_CMD_FLUSH, 0, 3, 0, 0);
    expect(b, 3, NBD_ESHUTDOWN);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

/* The client would take ESHUTDOWN for "ask elsewhere", and never hear of it. */
static void
test_transmit_conflict_does_not_hide_a_failed_flush(void **state)
{
    struct bench *b = *state;

    begin(b);
    ask(b, NBD_CMD_FLUSH, 0, 1, 0, 0);
    await_submitted(1);
    flushes_lose(lun_flushes(NULL), -EIO);
    fake.first->io.ended = true;
    finish(0, -EBADE);
    expect(b, 1, NBD_EIO);
    ask(b, NBD_CMD_DISC, 0, 0, 0, 0);
    assert_int_equal(ended(b), TRANSMIT_DISC);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_transmit_refused_write_skips_its_payload),
        TEST(test_transmit_out_of_memory_is_answered),
        TEST(test_transmit_path_error_is_never_answered),
        TEST(test_transmit_final_conflict_sends_the_client_away),
        TEST(test_transmit_conflict_differs_from_a_drain_on_request),
        TEST(test_transmit_doubtful_error_is_answered_when_paths_work),
        TEST(test_transmit_doubtful_error_of_dead_paths_is_not_answered),
        TEST(test_transmit_doubtful_error_without_memory_is_not_answered),
        TEST(test_transmit_doubt_that_hangs_is_abandoned),
        TEST(test_transmit_waiting_request_goes_back_to_its_client),
        TEST(test_transmit_waits_for_an_older_client_until_it_drains),
        TEST(test_transmit_lun_error_is_answered),
        TEST(test_transmit_flush_waits_for_the_doubt_of_another_session),
        TEST(test_transmit_flush_that_waits_at_the_end_is_owed_the_verdict),
        TEST(test_transmit_doubtful_flush_of_a_write_is_answered),
        TEST(test_transmit_reads_the_same_test_blocks_as_the_plugin),
        TEST(test_transmit_unsupported_zero_is_answered),
        TEST(test_transmit_failed_flush_is_told_once_to_each_session),
        TEST(test_transmit_failed_flush_is_told_to_flushes_that_come_together),
        TEST(test_transmit_failed_flush_of_a_write_is_told_again),
        TEST(test_transmit_failed_flush_outlives_its_connection),
        TEST(test_transmit_flush_that_fails_late_is_told),
        TEST(test_transmit_failed_flush_is_told_in_a_drain),
        TEST(test_transmit_conflict_does_not_hide_a_failed_flush),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
