/* SPDX-License-Identifier: BSD-3-Clause */
/* The iscsi backend with the array that says what it is told to. */
#include "tests/unit/lun/iscsi/array_san.h"

static void
test_io_matches_a_model(void **state)
{
    struct host h;

    (void)state;
    host_up_patiently(&h, 1, 2);
    run_model(&h, 400, 1, NULL);
    assert_int_equal(write_byte(&h, 0, 7), 0);
    assert_int_equal(array_byte(1, 0), 7);
    assert_int_equal(host_down(&h), 0);
}

static void
test_medium_error_is_told(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("rule op=write lba=0-7 count=1 sense=3/11/00");
    assert_int_equal(write_byte(&h, 0, 2), -ENODATA);
    assert_int_equal(array_byte(1, 0), 1);
    assert_int_equal(write_byte(&h, 0, 3), 0);
    assert_int_equal(array_byte(1, 0), 3);
    assert_int_equal(host_down(&h), 0);
}

static void
test_write_held_in_the_array_dies_with_its_key(void **state)
{
    struct host a;
    struct host b;
    struct lun_io *io;

    (void)state;
    host_up(&a, 1, 2);
    host_up(&b, 2, 2);
    array_do("rule name=stuck op=write hold=before count=1");
    io = make_io(&a, LUN_WRITE, 0, BLOCK);
    memset(io->data, 1, BLOCK);
    lun_submit(a.q, io);
    array_await_held("stuck", 1);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_int_equal(write_byte(&b, 0, 2), 0);
    array_do("release");
    assert_int_equal(array_byte(1, 0), 2);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(host_down(&a), 0);
    assert_int_equal(host_down(&b), 0);
}

/* ---- a LUN RESET of another host ---------------------------------------- */

/* How long a write of ours that it ended stays away, in ms, while others go on.
 * With TAS = 0 its end is not told: a unit attention is all that comes. */
static uint64_t
write_through_a_reset(bool tas)
{
    struct host a;
    struct host b;
    struct lun_queue *stuck;
    struct lun_io *io;
    uint64_t begin_ms;

    array_do("set tas %s", tas ? "on" : "off");
    host_up(&a, 1, 2);
    host_up(&b, 2, 2);
    stuck = lun_queue_create(a.lun);
    assert_non_null(stuck);
    array_do("rule name=stuck op=write hold=before count=1");
    io = lun_io_get(stuck, BLOCK);
    io->op = LUN_WRITE;
    io->count = BLOCK;
    io->registration_no = status_of(&a).registration_no;
    memset(io->data, 1, BLOCK);
    lun_submit(stuck, io);
    array_await_held("stuck", 1);
    begin_ms = clock_ms();
    assert_int_equal(lun_fence(b.lun, 3, soon()), 0); /* no key: a reset */
    while (lun_reap(stuck, &io, 1, clock_ms() + 20) == 0) {
        assert_int_equal(write_byte(&a, BLOCK, 2), 0);
        assert_true(clock_ms() < begin_ms + PATIENT_MS);
    }
    assert_int_equal(io->error, 0);
    assert_int_equal(array_byte(1, 0), 1);
    begin_ms = clock_ms() - begin_ms;
    lun_io_put(io);
    lun_queue_destroy(stuck);
    assert_int_equal(host_down(&a), 0);
    assert_int_equal(host_down(&b), 0);
    return begin_ms;
}

static void
test_write_ended_by_a_reset_is_sent_again(void **state)
{
    (void)state;
    assert_true(write_through_a_reset(true) < SLACK_MS);
}

static void
test_write_ended_without_a_word_is_sent_again(void **state)
{
    (void)state;
    write_through_a_reset(false);
}

/* ---- one key for each initiator port --------------------------------------
 */

static void
test_array_that_ignores_target_ports_keeps_both_paths(void **state)
{
    struct lun_path paths[2];
    struct host a;
    struct host b;

    (void)state;
    array_do("set by-port on");
    host_up(&a, 1, 2);
    host_up(&b, 2, 2);
    for (int i = 1; i < 20; i++)
        assert_int_equal(write_byte(&a, 0, i), 0);
    assert_int_equal(lun_get_paths(a.lun, paths, 2), 2);
    assert_int_equal(paths[0].state, LUN_PATH_GOOD);
    assert_int_equal(paths[1].state, LUN_PATH_GOOD);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_int_equal(write_byte(&a, 0, 99), -EBADE);
    assert_int_equal(array_byte(1, 0), 19);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(host_down(&a), 0);
    assert_int_equal(host_down(&b), 0);
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        array_test(test_io_matches_a_model),
        array_test(test_medium_error_is_told),
        array_test(test_write_held_in_the_array_dies_with_its_key),
        array_test(test_write_ended_by_a_reset_is_sent_again),
        array_test(test_write_ended_without_a_word_is_sent_again),
        array_test(test_array_that_ignores_target_ports_keeps_both_paths),
    };

    (void)argc;
    return array_tests("array", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
