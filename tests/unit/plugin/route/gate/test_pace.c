/* SPDX-License-Identifier: BSD-3-Clause */
/* The size of a trim's pieces, and its turn at the gate. */
#include "tests/unit/moved_clock.h"
#include "tests/unit/plugin/route/gate/gate_parts.h"

#define MIB (UINT64_C(1) << 20)
#define NOW 100000

/* The window after one piece of that size. */
static uint64_t
after(struct pace *p, enum lun_op op, unsigned took_ms)
{
    const struct lun_command c = {.op = op, .count = pace_window(p, NOW)};

    pace_note(p, &c, NOW - took_ms, NOW);
    return pace_window(p, NOW);
}

static void
test_the_window_follows_the_speed_of_the_array(void **state)
{
    struct pace p = {0};

    (void)state;
    assert_int_equal(after(&p, LUN_TRIM, 9000), 32 * MIB);
    assert_int_equal(after(&p, LUN_TRIM, 100), 64 * MIB);
    assert_int_equal(after(&p, LUN_TRIM, 100), 128 * MIB);
    assert_int_equal(after(&p, LUN_TRIM, 400), 128 * MIB);
    assert_int_equal(after(&p, LUN_TRIM, 700), 64 * MIB);
    assert_int_equal(pace_window(&p, NOW + 5000), 32 * MIB);
}

static void
test_a_slow_array_gets_more_while_it_works_in_parallel(void **state)
{
    struct pace p = {0};

    (void)state;
    assert_int_equal(after(&p, LUN_TRIM, 1000), 64 * MIB);
    assert_int_equal(after(&p, LUN_TRIM, 1100), 128 * MIB);
    assert_int_equal(after(&p, LUN_TRIM, 1500), 128 * MIB);
    assert_int_equal(after(&p, LUN_TRIM, 2000), 64 * MIB);
}

static void
test_no_piece_of_a_serial_array_outlasts_the_probes_patience(void **state)
{
    (void)state;
    for (unsigned ms = 10; ms < LUN_BULK_PATIENCE_MS; ms += 10) {
        struct pace p = {0};

        for (int i = 0; i < 20; i++) {
            uint64_t took_ms = ms * pace_window(&p, NOW) / PACE_LEAST;

            assert_in_range(took_ms, 0, LUN_BULK_PATIENCE_MS - 1);
            after(&p, LUN_TRIM, (unsigned)took_ms);
        }
    }
}

static void
test_the_window_has_a_limit(void **state)
{
    struct pace trims = {0};
    struct pace zeroes = {0};

    (void)state;
    for (int i = 0; i < 20; i++) {
        after(&trims, LUN_TRIM, 1);
        after(&zeroes, LUN_ZERO, 1);
    }
    assert_int_equal(pace_window(&trims, NOW), 16384 * MIB);
    assert_int_equal(pace_window(&zeroes, NOW), 256 * MIB);
}

static void
test_pieces_end_between_the_units_of_the_array(void **state)
{
    (void)state;
    assert_int_equal(lun_piece((struct lun_pieces){100, 42}, 1, 999), 83);
    assert_int_equal(lun_piece((struct lun_pieces){100, 42}, 1, 100), 100);
    assert_int_equal(lun_piece((struct lun_pieces){32, 42}, 42, 999), 42);
    assert_int_equal(lun_piece((struct lun_pieces){32, 42}, 45, 999), 39);
    assert_int_equal(lun_piece((struct lun_pieces){32, 42}, 42, 40), 40);
}

static int
try_trim(struct gate *g, struct gate_request *rq, uint64_t at, uint64_t count)
{
    *rq = a_write(at, count);
    rq->op = LUN_TRIM;
    rq->piece = count;
    return gate_try(g, rq, 0);
}

static void
test_a_large_trim_waits_its_turn_and_a_small_one_passes(void **state)
{
    struct gate *g = *state;
    struct gate_request rq[4];

    open_local(g);
    assert_int_equal(try_trim(g, &rq[0], 0, 64 * MIB), 0);
    assert_int_equal(try_trim(g, &rq[1], 64 * MIB, 64 * MIB), -EAGAIN);
    assert_int_equal(try_trim(g, &rq[2], 128 * MIB, MIB), 0);
    rq[3] = a_write(64 * MIB, 512);
    assert_int_equal(gate_try(g, &rq[3], 0), -EAGAIN); /* it overlaps */
    gate_finish(g, &rq[0]);
    assert_int_equal(gate_try(g, &rq[1], 0), 0);
}

static void
test_waiting_for_a_turn_is_not_waiting_for_a_route(void **state)
{
    struct gate *g = *state;
    struct gate_request rq[PACE_REQUESTS + 1];
    struct gate_stats st;

    open_local(g);
    for (unsigned i = 0; i <= PACE_REQUESTS; i++)
        try_trim(g, &rq[i], i * MIB, 4096);
    gate_get_stats(g, &st);
    assert_int_equal(st.inside, PACE_REQUESTS);
    assert_int_equal(st.held, 0);
    gate_hold(g);
    assert_int_equal(gate_try(g, &rq[PACE_REQUESTS], 0), -EAGAIN);
    gate_get_stats(g, &st);
    assert_int_equal(st.held, 1);
}

static uint64_t
no_progress_ms(struct gate *g)
{
    struct gate_stats st;

    gate_get_stats(g, &st);
    return st.no_progress_ms;
}

static void
test_a_long_trim_that_progresses_is_no_stall_even_when_held(void **state)
{
    const struct lun_command piece = {.op = LUN_TRIM, .count = MIB};
    struct gate *g = *state;
    struct gate_request rq[2];

    open_local(g);
    assert_int_equal(try_trim(g, &rq[0], 0, 64 * MIB), 0);
    assert_int_equal(try_trim(g, &rq[1], 64 * MIB, 64 * MIB), -EAGAIN);
    moved_ms += 600000;
    assert_true(no_progress_ms(g) >= 599000);
    gate_note_piece(g, &rq[0], &piece);
    assert_true(no_progress_ms(g) < 300000);
    gate_hold(g);
    gate_leave(g, &rq[0], false);
    assert_int_equal(gate_try(g, &rq[0], 0), -EAGAIN);
    assert_int_equal(gate_try(g, &rq[1], 0), -EAGAIN);
    assert_true(no_progress_ms(g) < 300000);
}

static void
test_a_withheld_answer_is_a_stall(void **state)
{
    struct gate *g = *state;
    struct gate_request rq = {.op = LUN_FLUSH};

    open_local(g);
    assert_int_equal(gate_try(g, &rq, 0), 0);
    gate_finish(g, &rq);
    gate_withhold(g, &rq);
    moved_ms += 600000;
    assert_true(no_progress_ms(g) >= 599000);
    gate_release(g, &rq);
    assert_int_equal(no_progress_ms(g), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_window_follows_the_speed_of_the_array),
        TEST(test_a_slow_array_gets_more_while_it_works_in_parallel),
        TEST(test_no_piece_of_a_serial_array_outlasts_the_probes_patience),
        TEST(test_the_window_has_a_limit),
        TEST(test_pieces_end_between_the_units_of_the_array),
        TEST(test_a_large_trim_waits_its_turn_and_a_small_one_passes),
        TEST(test_waiting_for_a_turn_is_not_waiting_for_a_route),
        TEST(test_a_long_trim_that_progresses_is_no_stall_even_when_held),
        TEST(test_a_withheld_answer_is_a_stall),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
