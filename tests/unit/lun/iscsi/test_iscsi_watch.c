/* SPDX-License-Identifier: BSD-3-Clause */
/* How long a late command keeps a LUN's paths at their full rate of pings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/timers.h"
#include "lun/iscsi/iscsi_impl.h"

#define SENT_MS 100000

void __wrap_iscsi_control_test(struct iscsi_path *p);

void
__wrap_iscsi_control_test(struct iscsi_path *p)
{
    (void)p;
}

/* Returns what has become of calm_ms once a command has waited for late_ms. */
static uint64_t
calm_after(uint64_t calm_ms, uint64_t late_ms)
{
    static struct lun_options opt = {.probe_interval_ms = 250,
                                     .probe_timeout_ms = 750};
    static struct iscsi_lun lun = {.opt = &opt,
                                   .lock = PTHREAD_MUTEX_INITIALIZER};
    struct iscsi_path path = {.lun = &lun, .nsent = 1};

    lun.calm_ms = calm_ms;
    iscsi_watch_tend(&path, SENT_MS);
    iscsi_watch_tend(&path, SENT_MS + late_ms);
    return lun.calm_ms;
}

static void
test_watch_brief_delay_alerts_for_one_timeout(void **state)
{
    (void)state;
    assert_int_equal(calm_after(0, 61), 0);
    assert_int_equal(calm_after(0, 62), SENT_MS + 62 + 750);
}

static void
test_watch_long_delay_alerts_for_a_minute(void **state)
{
    (void)state;
    assert_int_equal(calm_after(0, 250), SENT_MS + 250 + TIMERS_CALM_MS);
}

static void
test_watch_brief_delay_shortens_no_alert(void **state)
{
    (void)state;
    assert_int_equal(calm_after(SENT_MS + 9000, 62), SENT_MS + 9000);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_watch_brief_delay_alerts_for_one_timeout),
        cmocka_unit_test(test_watch_long_delay_alerts_for_a_minute),
        cmocka_unit_test(test_watch_brief_delay_shortens_no_alert),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
