/* SPDX-License-Identifier: BSD-3-Clause */
/* The ticks that a host's processes share. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/control/tick.h"

static uint64_t now_ms;

uint64_t __wrap_clock_real_ms(void);

uint64_t
__wrap_clock_real_ms(void)
{
    return now_ms;
}

static void
test_tick_all_sleepers_of_a_period_wake_at_its_end(void **state)
{
    (void)state;
    for (now_ms = 700; now_ms < 800; now_ms++)
        assert_int_equal(now_ms + tick_left_ms(100), 800);
    assert_int_equal(tick_left_ms(0), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tick_all_sleepers_of_a_period_wake_at_its_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
