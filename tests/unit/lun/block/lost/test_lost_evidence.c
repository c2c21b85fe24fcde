/* SPDX-License-Identifier: BSD-3-Clause */
/* What a held write waits for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/clock.h"
#include "lun/block/lost/evidence.h"

#define SCSI(...)                                                              \
    lost_next_on_scsi(                                                         \
        &(struct lost_scsi_write){.exposure.any = true, __VA_ARGS__})
#define WANTED .answered = true, .exposure.may_log_in = true

static void
test_cheap_fence_is_not_put_off(void **)
{
    assert_int_equal(SCSI(WANTED), LOST_FENCE);
    assert_int_equal(SCSI(WANTED, .fenced = true), LOST_OVER);
}

static void
test_costly_fence_waits_briefly_for_a_login(void **)
{
    assert_int_equal(SCSI(WANTED, .stalls_others = true), LOST_WAIT);
    assert_int_equal(
        SCSI(WANTED, .stalls_others = true, .held_ms = LOST_LOGIN_MS),
        LOST_FENCE);
    assert_int_equal(SCSI(.answered = true, .stalls_others = true), LOST_FENCE);
}

static void
test_closed_connection_gets_its_login(void **)
{
    assert_int_equal(SCSI(WANTED, .paused = true), LOST_WAIT);
}

static void
test_no_fence_begins_without_a_state_directory(void **)
{
    assert_int_equal(SCSI(WANTED, .cannot_save = true, .held_ms = 900000),
                     LOST_WAIT);
    assert_int_equal(SCSI(.cannot_save = true), LOST_FENCE);
}

static enum lost_next
nvme(uint32_t epoch, struct lost_nvme_view v)
{
    return lost_next_on_nvme(
        &(struct lost_nvme_write){.lost_ms = 1000, .epoch = epoch}, &v);
}

static void
test_nvme_write_needs_the_abort_of_its_key_or_the_quiesce_time(void **)
{
    assert_int_equal(nvme(7, (struct lost_nvme_view){6, 0, 25000, 25999}),
                     LOST_WAIT);
    assert_int_equal(nvme(7, (struct lost_nvme_view){7, 0, 25000, 1000}),
                     LOST_OVER);
    assert_int_equal(nvme(7, (struct lost_nvme_view){6, 0, 25000, 26000}),
                     LOST_OVER);
    assert_int_equal(nvme(7, (struct lost_nvme_view){7, 999, 25000, 2000}),
                     LOST_WAIT);
    assert_int_equal(nvme(0, (struct lost_nvme_view){6, 0, 25000, 2000}),
                     LOST_WAIT);
    assert_int_equal(
        nvme(7, (struct lost_nvme_view){6, 0, CLOCK_NEVER, 900000}), LOST_WAIT);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cheap_fence_is_not_put_off),
        cmocka_unit_test(test_costly_fence_waits_briefly_for_a_login),
        cmocka_unit_test(test_closed_connection_gets_its_login),
        cmocka_unit_test(test_no_fence_begins_without_a_state_directory),
        cmocka_unit_test(
            test_nvme_write_needs_the_abort_of_its_key_or_the_quiesce_time),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
