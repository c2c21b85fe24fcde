/* SPDX-License-Identifier: BSD-3-Clause */
/* The retry budget of a request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lun/iscsi/iscsi_retry.h"

/* How often a command is sent to one path until the request is given up there;
 * 0: it still waits after an hour. */
static unsigned
tries_until_spent(struct sense_verdict v, bool healthy, uint64_t *took_ms)
{
    struct iscsi_retry r = {0};

    *took_ms = 0;
    for (unsigned tries = 1; *took_ms < 3600000; tries++) {
        enum iscsi_next next = iscsi_retry_step(&r, &v, healthy, *took_ms + 1);

        if (next == ISCSI_NEXT_FAIL || next == ISCSI_NEXT_MOVE_OR_FAIL)
            return tries;
        assert_true(next != ISCSI_NEXT_SEND || tries <= ISCSI_ATTENTIONS_MAX);
        if (next != ISCSI_NEXT_SEND)
            *took_ms += iscsi_retry_pause_ms(&r);
    }
    return 0;
}

static void
test_errors_get_five_retries(void **state)
{
    const uint8_t deferred[] = {0x71, 0, 3};
    const struct sense_verdict verdicts[] = {
        sense_judge(0xB, 0x44, 0), sense_judge(0x9, 0x80, 0),
        sense_judge(0x3, 0x0C, 0), sense_judge_status(0x22),
        sense_judge_data(deferred, sizeof(deferred))};
    uint64_t took_ms;

    (void)state;
    for (size_t i = 0; i < sizeof(verdicts) / sizeof(verdicts[0]); i++) {
        assert_int_equal(tries_until_spent(verdicts[i], true, &took_ms), 6);
        assert_in_range(took_ms, 0, 400);
    }
}

static void
test_request_waits_three_minutes_when_asked_to(void **state)
{
    uint64_t took_ms;

    (void)state;
    assert_true(tries_until_spent(sense_judge(2, 4, 0x14), true, &took_ms));
    assert_in_range(took_ms, 180000, 181000);
}

/* For every sense key and a sample of the codes. */
static void
test_every_answer_ends_on_a_healthy_path(void **state)
{
    uint64_t took_ms;

    (void)state;
    for (uint8_t key = 0; key < 16; key++)
        for (unsigned code = 0; code < 0x4000; code += 0x81) {
            struct sense_verdict v =
                sense_judge(key, (uint8_t)(code >> 8), (uint8_t)code);

            if (v.action != SENSE_DONE)
                assert_true(tries_until_spent(v, true, &took_ms) > 0);
        }
}

static void
test_fault_of_the_path_is_not_charged_to_the_request(void **state)
{
    uint64_t took_ms;

    (void)state;
    assert_false(tries_until_spent(sense_judge(0xB, 0x47, 0), false, &took_ms));
    assert_false(tries_until_spent(sense_judge(6, 0x29, 0), false, &took_ms));
    assert_false(tries_until_spent(sense_judge_status(0x08), false, &took_ms));
}

static void
test_sixth_timeout_fails_the_request(void **state)
{
    struct iscsi_retry r = {0};

    (void)state;
    for (int i = 0; i < 5; i++)
        assert_int_equal(iscsi_retry_timeout(&r), ISCSI_NEXT_MOVE_OR_WAIT);
    assert_int_equal(iscsi_retry_timeout(&r), ISCSI_NEXT_FAIL);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_errors_get_five_retries),
        cmocka_unit_test(test_request_waits_three_minutes_when_asked_to),
        cmocka_unit_test(test_every_answer_ends_on_a_healthy_path),
        cmocka_unit_test(test_fault_of_the_path_is_not_charged_to_the_request),
        cmocka_unit_test(test_sixth_timeout_fails_the_request),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
