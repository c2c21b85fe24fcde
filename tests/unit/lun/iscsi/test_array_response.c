/* SPDX-License-Identifier: BSD-3-Clause */
/* The iscsi backend and commands that fail by the iSCSI response code alone. */
#include "tests/unit/lun/iscsi/array_san.h"

/* Without a residual, libiscsi reports this as a success. */
#define FAILS "status=good residual=0 do=no response="

/* A target failure, and a code of the vendor's. */
static const char *const codes[] = {"01", "80"};

static void
test_failed_write_is_aborted_and_sent_again(void **)
{
    struct host h;

    host_up(&h, 1, 2);
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        unsigned aborts = array_count("abort ");

        assert_int_equal(write_byte(&h, 0, 1), 0);
        array_do("rule op=write count=1 " FAILS "%s", codes[i]);
        assert_int_equal(write_byte(&h, 0, 2), 0);
        assert_int_equal(array_byte(1, 0), 2);
        assert_int_equal(array_count("abort "), aborts + 1);
    }
    assert_int_equal(host_down(&h), 0);
}

static void
test_block_that_always_fails_costs_no_path_and_no_fence(void **)
{
    struct host h;

    host_up(&h, 1, 2);

    unsigned preempts = array_count(" 5f05");
    unsigned resets = array_count("task done");

    array_do("rule op=write lba=0 " FAILS "01");
    assert_int_equal(write_byte(&h, 0, 2), -EBUSY);
    assert_int_equal(write_byte(&h, BLOCK, 3), 0);
    assert_int_equal(array_count(" 5f05"), preempts);
    assert_int_equal(array_count("task done"), resets);
    assert_int_equal(host_down(&h), 0);
}

static void
test_failed_write_is_fenced_if_its_abort_is_refused(void **)
{
    struct host h;

    host_up(&h, 1, 2);

    unsigned preempts = array_count(" 5f05");

    array_do("rule op=abort count=1 response=5");
    array_do("rule op=write count=1 " FAILS "01");
    assert_int_equal(write_byte(&h, 0, 2), 0);
    assert_int_equal(array_byte(1, 0), 2);
    assert_true(array_count(" 5f05") > preempts);
    host_down(&h);
}

/* detour does not trust tgt to abort a write. */
static void
test_failed_write_on_tgt_ends_its_session(void **)
{
    struct host h;

    array_do("set vendor IET");
    array_do("set product VIRTUAL-DISK");
    host_up(&h, 1, 2);

    unsigned registers = array_count(" 5f00");

    array_do("rule op=write count=1 " FAILS "01");
    assert_int_equal(write_byte(&h, 0, 2), 0);
    assert_int_equal(array_byte(1, 0), 2);
    await(&h, array_count(" 5f00") > registers); /* the key of a new session */
    host_down(&h);
}

static void
test_failed_zero_is_sent_again(void **)
{
    struct host h;

    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("rule op=same count=1 " FAILS "01");
    assert_int_equal(run_io(&h, make_io(&h, LUN_ZERO, 0, BLOCK)), 0);
    assert_int_equal(array_byte(1, 0), 0);
    assert_int_equal(host_down(&h), 0);
}

static void
test_failed_flush_is_not_acknowledged(void **)
{
    struct host h;

    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 2), 0);
    array_do("rule op=flush count=1 " FAILS "01");
    assert_int_equal(run_io(&h, make_io(&h, LUN_FLUSH, 0, 0)), 0);
    array_do("lose cache");
    assert_int_equal(array_byte(1, 0), 2);
    host_down(&h);
}

/* The data has arrived, but the response says that it is not valid. */
static void
test_failed_read_with_data_is_sent_again(void **)
{
    struct host h;

    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("rule op=read count=1 do=yes volume=2 response=01");
    assert_int_equal(read_byte(&h, 0), 1);
    assert_int_equal(host_down(&h), 0);
}

static void
test_good_read_without_data_is_sent_again(void **)
{
    struct host h;

    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, BLOCK, 83), 0);
    array_do("rule op=read count=1 " FAILS "00");
    assert_int_equal(read_byte(&h, 0), 0);
    assert_int_equal(host_down(&h), 0);
}

static void
test_failed_inquiry_does_not_stop_the_login(void **)
{
    struct host h;

    array_do("rule op=12 count=2 " FAILS "01");
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(host_down(&h), 0);
}

int
main(int, char **argv)
{
    const struct CMUnitTest tests[] = {
        array_test(test_failed_write_is_aborted_and_sent_again),
        array_test(test_block_that_always_fails_costs_no_path_and_no_fence),
        array_test(test_failed_write_is_fenced_if_its_abort_is_refused),
        array_test(test_failed_write_on_tgt_ends_its_session),
        array_test(test_failed_zero_is_sent_again),
        array_test(test_failed_flush_is_not_acknowledged),
        array_test(test_failed_read_with_data_is_sent_again),
        array_test(test_good_read_without_data_is_sent_again),
        array_test(test_failed_inquiry_does_not_stop_the_login),
    };

    return array_tests("array_response", argv[0], tests,
                       sizeof tests / sizeof tests[0]);
}
