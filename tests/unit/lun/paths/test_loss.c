/* SPDX-License-Identifier: BSD-3-Clause */
/* When a request counts as lost, and what explains its delay instead. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/paths/busy.h"
#include "lun/paths/loss.h"

#define SENT_MS 100000
#define STEP_MS 250
#define NEVER   60000

/* For how long after the request each of these lasts. */
struct scene {
    struct loss_sample sample;
    unsigned silent_ms, full_ms, backlog_ms, slow_work_ms, writes_ms;
    unsigned io_timeout_ms;
    bool slow_writes;
};

static struct loss loss;

/* returns: the request's age when it is first lost */
static unsigned
play(struct scene c)
{
    struct loss_sample s = c.sample;

    loss = (struct loss){.timeout_ms = 750, .io_timeout_ms = c.io_timeout_ms};
    s.oldest_ms = SENT_MS;
    for (unsigned ms = 0; ms < NEVER; ms += STEP_MS) {
        uint64_t now_ms = SENT_MS + ms;

        if (ms >= c.silent_ms)
            s.life.worked_ms = now_ms;
        if (ms < c.full_ms)
            s.life.crowded_ms = now_ms;
        if (ms < c.writes_ms)
            s.life.writes.done_ms = now_ms;
        if (ms < c.writes_ms && !c.slow_writes)
            s.life.writes.prompt_ms = now_ms;
        s.backlog = ms < c.backlog_ms;
        s.slow_work = ms < c.slow_work_ms;
        loss_step(&loss, &s, now_ms);
        if (loss.lost)
            return ms;
    }
    return NEVER;
}

static void
assert_lost_after(struct scene c, unsigned ms)
{
    assert_in_range(play(c), ms - STEP_MS, ms);
}

static void
test_an_overtaken_request_is_lost(void **state)
{
    (void)state;
    assert_lost_after((struct scene){.sample.op = LUN_READ}, LOSS_MS);
    assert_true(loss.overtaken);
    assert_false(loss.only_writes);
}

static void
test_no_request_is_lost_before_io_timeout(void **state)
{
    (void)state;
    assert_int_equal(play((struct scene){.io_timeout_ms = 40000}), 40000);
}

static void
test_each_explanation_puts_that_off(void **state)
{
    (void)state;
    assert_lost_after((struct scene){.silent_ms = 9000}, 9000 + LOSS_MS);
    assert_lost_after((struct scene){.full_ms = 9000}, 9000 + LOSS_MS);
    assert_lost_after((struct scene){.backlog_ms = 9000}, 9000 + LOSS_MS);
    assert_lost_after((struct scene){.slow_work_ms = 9000}, 9000 + LOSS_MS);
    assert_lost_after((struct scene){.sample.grace_ms = 12000}, 12000);
}

static void
test_a_full_queue_explains_a_write_only_while_it_moves(void **state)
{
    struct scene c = {.sample.op = LUN_WRITE, .full_ms = NEVER};

    (void)state;
    assert_lost_after(c, LOSS_MS);
    assert_true(loss.only_writes);
    c.writes_ms = NEVER;
    assert_int_equal(play(c), NEVER);
}

static void
test_a_later_write_or_a_late_read_shows_that_not_only_writes_hang(void **state)
{
    (void)state;
    play((struct scene){.sample.op = LUN_WRITE, .writes_ms = 1000});
    assert_true(loss.lost && !loss.only_writes);
    play((struct scene){.sample = {.op = LUN_WRITE, .read_is_late = true}});
    assert_true(loss.lost && !loss.only_writes);
}

static void
test_a_slow_write_does_not_show_that([[maybe_unused]] void **state)
{
    play((struct scene){
        .sample.op = LUN_WRITE, .writes_ms = NEVER, .slow_writes = true});
    assert_true(loss.only_writes);
}

static void
test_zeroes_get_longer_and_a_flush_is_never_lost(void **state)
{
    (void)state;
    assert_lost_after((struct scene){.sample.op = LUN_ZERO}, BUSY_MOST_MS);
    assert_int_equal(play((struct scene){.sample.op = LUN_FLUSH}), NEVER);
}

static void
test_the_next_request_of_a_queue_starts_from_zero(void **state)
{
    const uint64_t now_ms = SENT_MS + LOSS_MS + STEP_MS;
    const struct loss_sample next = {.oldest_ms = SENT_MS + 1,
                                     .life.worked_ms = now_ms};

    (void)state;
    play((struct scene){.sample.op = LUN_READ});
    loss_step(&loss, &next, now_ms);
    assert_false(loss.lost);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_overtaken_request_is_lost),
        cmocka_unit_test(test_no_request_is_lost_before_io_timeout),
        cmocka_unit_test(test_each_explanation_puts_that_off),
        cmocka_unit_test(
            test_a_full_queue_explains_a_write_only_while_it_moves),
        cmocka_unit_test(
            test_a_later_write_or_a_late_read_shows_that_not_only_writes_hang),
        cmocka_unit_test(test_a_slow_write_does_not_show_that),
        cmocka_unit_test(test_zeroes_get_longer_and_a_flush_is_never_lost),
        cmocka_unit_test(test_the_next_request_of_a_queue_starts_from_zero),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
