/* SPDX-License-Identifier: BSD-3-Clause */
/* Tests of the table from SCSI sense to errno and action. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdbool.h>

#include "lun/disk/sense.h"
#include "lun/error.h"

static void
check(uint8_t key, uint8_t asc, uint8_t ascq, enum sense_action action,
      int error)
{
    struct sense_verdict v = sense_judge(key, asc, ascq);

    assert_int_equal(v.action, action);
    assert_int_equal(v.error, error);
    assert_non_null(v.text);
}

static void
test_sense_lun_errors_are_of_class_lun(void **state)
{
    (void)state;
    check(0x3, 0x11, 0x00, SENSE_FAIL, -ENODATA);
    check(0x3, 0x0C, 0x00, SENSE_RETRY, -ENODATA);
    check(0x4, 0x44, 0x00, SENSE_FAIL, -EREMOTEIO);
    check(0x7, 0x27, 0x07, SENSE_FAIL, -ENOSPC);
    assert_int_equal(lun_error_class(-ENODATA), LUN_CLASS_LUN);
    assert_int_equal(lun_error_class(-EREMOTEIO), LUN_CLASS_LUN);
    assert_int_equal(lun_error_class(-ENOSPC), LUN_CLASS_LUN);
}

static void
test_sense_full_pool_differs_from_write_protect(void **state)
{
    (void)state;
    check(0x7, 0x27, 0x07, SENSE_FAIL, -ENOSPC);
    check(0x7, 0x27, 0x00, SENSE_FAIL, -EROFS);
    check(0x7, 0x27, 0x02, SENSE_FAIL, -EROFS);
}

static void
test_sense_request_errors(void **state)
{
    (void)state;
    check(0x5, 0x20, 0x00, SENSE_FAIL, -EOPNOTSUPP);
    check(0x5, 0x21, 0x00, SENSE_FAIL, -EINVAL);
    check(0x5, 0x24, 0x00, SENSE_FAIL, -EINVAL);
    check(0x5, 0x10, 0x01, SENSE_FAIL, -EILSEQ);
    check(0x5, 0x27, 0x00, SENSE_FAIL, -EROFS);
    check(0x5, 0x91, 0x00, SENSE_FAIL, -EREMOTEIO); /* whatever that is */
    check(0xB, 0x10, 0x01, SENSE_FAIL, -EILSEQ);
}

static void
test_sense_not_ready_passes_or_belongs_to_the_path(void **state)
{
    (void)state;
    check(0x2, 0x04, 0x01, SENSE_LATER, 0);
    check(0x2, 0x04, 0x0A, SENSE_LATER, 0);
    check(0x2, 0x04, 0x0B, SENSE_PATH, -ENOLINK);
    check(0x2, 0x3A, 0x00, SENSE_PATH, -ENOLINK);
    check(0x5, 0x25, 0x00, SENSE_PATH, -ENXIO);
    assert_int_equal(lun_error_class(-ENXIO), LUN_CLASS_PATH);
    check(0x5, 0x25, 0x01, SENSE_FAIL, -EIO);
}

static void
test_sense_what_passes_is_waited_for(void **state)
{
    static const uint8_t passing[] = {0x01, 0x04, 0x05, 0x06, 0x07, 0x08, 0x09,
                                      0x0A, 0x11, 0x1A, 0x1B, 0x1D, 0xA1};

    (void)state;
    for (size_t i = 0; i < sizeof(passing); i++)
        check(0x2, 0x04, passing[i], SENSE_LATER, 0);
    check(0x2, 0x04, 0x14, SENSE_LATER, -ENOSPC);
    check(0x2, 0xA1, 0x02, SENSE_LATER, 0);
    check(0x6, 0x04, 0x0A, SENSE_LATER, 0);
    check(0x6, 0x8B, 0x02, SENSE_LATER, 0);
}

static void
test_sense_other_controller_has_the_lun(void **state)
{
    (void)state;
    check(0x5, 0x94, 0x01, SENSE_PATH, -ENOLINK);
    check(0x2, 0x04, 0x03, SENSE_PATH, -ENOLINK);
    check(0x2, 0x04, 0x81, SENSE_PATH, -ENOLINK);
}

static void
test_sense_bad_block_of_lio_is_doubtful(void **state)
{
    (void)state;
    check(0x2, 0x08, 0x00, SENSE_FAIL, -EIO);
    assert_true(lun_error_doubtful(-EIO));
}

static void
test_sense_unit_attention_is_sent_again_with_its_news(void **state)
{
    struct sense_verdict v;

    (void)state;
    check(0x6, 0x3F, 0x0E, SENSE_AGAIN, 0);
    v = sense_judge(0x6, 0x2A, 0x05);
    assert_int_equal(v.action, SENSE_AGAIN);
    assert_true(v.news & SENSE_KEYS);
    v = sense_judge(0x6, 0x2A, 0x09);
    assert_int_equal(v.news, SENSE_UNSURE);
    v = sense_judge(0x6, 0x29, 0x03);
    assert_true(v.news & SENSE_RESET);
    v = sense_judge(0x6, 0x2F, 0x00);
    assert_int_equal(v.news & (SENSE_RESET | SENSE_DROPPED), SENSE_DROPPED);
    for (unsigned asc = 0; asc < 256; asc++) /* any may hide another volume */
        assert_true(sense_judge(0x6, (uint8_t)asc, 0).news & SENSE_UNSURE);
}

static void
test_sense_only_a_recovered_error_is_success(void **state)
{
    (void)state;
    check(0x1, 0x17, 0x01, SENSE_DONE, 0);
    check(0x0, 0x00, 0x00, SENSE_RETRY, -EIO);
    for (unsigned key = 0; key < 16; key++)
        for (unsigned asc = 0; asc < 256 && key != 1; asc++)
            assert_int_not_equal(
                sense_judge((uint8_t)key, (uint8_t)asc, 0).action, SENSE_DONE);
}

/* Fixed format (70h, 71h) and descriptor format (72h, 73h) of the same error.
 */
static struct sense_verdict
judge_fixed(uint8_t code, uint8_t key, uint8_t asc, uint8_t ascq)
{
    uint8_t data[18] = {
        [0] = code, [2] = key, [7] = 10, [12] = asc, [13] = ascq};

    return sense_judge_data(data, sizeof(data));
}

static struct sense_verdict
judge_descriptor(uint8_t code, uint8_t key, uint8_t asc, uint8_t ascq)
{
    uint8_t data[8] = {code, key, asc, ascq};

    return sense_judge_data(data, sizeof(data));
}

static void
test_sense_data_of_both_formats(void **state)
{
    (void)state;
    assert_int_equal(judge_fixed(0x70, 0x7, 0x27, 0x07).error, -ENOSPC);
    assert_int_equal(judge_fixed(0xF0, 0x7, 0x27, 0x07).error, -ENOSPC);
    assert_int_equal(judge_descriptor(0x72, 0x7, 0x27, 0x07).error, -ENOSPC);
    assert_int_equal(judge_fixed(0x70, 0x1, 0x17, 0x01).action, SENSE_DONE);
}

static void
test_sense_deferred_error_is_not_the_commands(void **state)
{
    struct sense_verdict v;

    (void)state;
    for (unsigned key = 0; key < 16; key++) {
        bool lost = key != 0x0 && key != 0x1 && key != 0x6;

        v = judge_fixed(0x71, (uint8_t)key, 0x11, 0x00);
        assert_int_equal(v.action, SENSE_AGAIN);
        assert_int_equal(v.news, lost ? SENSE_LOST : 0);
        v = judge_descriptor(0x73, (uint8_t)key, 0x11, 0x00);
        assert_int_equal(v.action, SENSE_AGAIN);
        assert_int_equal(v.news, lost ? SENSE_LOST : 0);
    }
}

static void
test_sense_data_that_tell_nothing_are_no_success(void **state)
{
    static const uint8_t zeroes[18], vendor[18] = {0x7F, 0, 0x1},
                                     cut_short[2] = {0x70, 0};

    (void)state;
    assert_int_equal(sense_judge_data(NULL, 0).action, SENSE_RETRY);
    assert_int_equal(sense_judge_data(zeroes, 18).action, SENSE_RETRY);
    assert_int_equal(sense_judge_data(vendor, 18).action, SENSE_RETRY);
    assert_int_equal(sense_judge_data(cut_short, 2).action, SENSE_RETRY);
    assert_int_equal(sense_judge_data(cut_short, 2).error, -EIO);
}

static void
test_sense_refusal_is_told(void **state)
{
    (void)state;
    assert_true(sense_judge(0x5, 0x20, 0x00).news & SENSE_REFUSED);
    assert_true(sense_judge(0x5, 0x55, 0x04).news & SENSE_REFUSED);
    assert_false(sense_judge(0x4, 0x44, 0x00).news & SENSE_REFUSED);
    assert_false(judge_fixed(0x71, 0x5, 0x20, 0x00).news & SENSE_REFUSED);
}

static void
test_sense_every_key_has_a_verdict(void **state)
{
    (void)state;
    for (unsigned key = 0; key < 16; key++) {
        struct sense_verdict v = sense_judge((uint8_t)key, 0x7E, 0x7E);
        int failed = v.action == SENSE_FAIL || v.action == SENSE_PATH ||
                     v.action == SENSE_RETRY || v.action == SENSE_ABORTED;

        assert_non_null(v.text);
        assert_int_equal(failed, v.error < 0);
    }
    check(0x9, 0x80, 0x00, SENSE_ABORTED, -EREMOTEIO);
}

static void
test_sense_status(void **state)
{
    (void)state;
    assert_int_equal(sense_judge_status(0x00).action, SENSE_DONE);
    assert_int_equal(sense_judge_status(0x08).action, SENSE_LATER);
    assert_int_equal(sense_judge_status(0x28).action, SENSE_LATER);
    assert_int_equal(sense_judge_status(0x40).action, SENSE_LATER);
    assert_int_equal(sense_judge_status(0x18).action, SENSE_FAIL);
    assert_int_equal(sense_judge_status(0x18).error, -EBADE);
    assert_int_equal(lun_error_class(-EBADE), LUN_CLASS_FENCED);
    assert_int_equal(sense_judge_status(0x30).action, SENSE_LATER);
    assert_int_equal(sense_judge_status(0x22).action, SENSE_ABORTED);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sense_lun_errors_are_of_class_lun),
        cmocka_unit_test(test_sense_full_pool_differs_from_write_protect),
        cmocka_unit_test(test_sense_request_errors),
        cmocka_unit_test(test_sense_not_ready_passes_or_belongs_to_the_path),
        cmocka_unit_test(test_sense_unit_attention_is_sent_again_with_its_news),
        cmocka_unit_test(test_sense_what_passes_is_waited_for),
        cmocka_unit_test(test_sense_other_controller_has_the_lun),
        cmocka_unit_test(test_sense_bad_block_of_lio_is_doubtful),
        cmocka_unit_test(test_sense_only_a_recovered_error_is_success),
        cmocka_unit_test(test_sense_data_of_both_formats),
        cmocka_unit_test(test_sense_deferred_error_is_not_the_commands),
        cmocka_unit_test(test_sense_data_that_tell_nothing_are_no_success),
        cmocka_unit_test(test_sense_refusal_is_told),
        cmocka_unit_test(test_sense_every_key_has_a_verdict),
        cmocka_unit_test(test_sense_status),
    };

    return cmocka_run_group_tests_name("sense", tests, NULL, NULL);
}
