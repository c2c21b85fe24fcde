/* SPDX-License-Identifier: BSD-3-Clause */
/* Which builds of Linux count as faulty. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "common/linux/kernel.h"

static const struct {
    const char *release;
    bool add_crashes, threads_can_block, untested;
} builds[] = {
    {"6.1.0-56-amd64", false, false, false},
    {"6.14.11-4-pve", false, false, false},
    {"6.16.12+deb13-amd64", false, true, false},
    {"6.17.13+deb13-amd64", false, true, false},
    {"6.17.1-300.fc43.x86_64", false, true, false},
    {"6.17.0-14-generic", false, true, false},
    {"6.17.0-24-generic", true, true, false},
    {"6.17.0-40-generic", true, true, false},
    {"6.17.0-41-generic", false, true, false},
    {"6.17.0-1015-azure", true, true, false},
    {"6.17.2-1-pve", false, true, false},
    {"6.17.13-3-pve", false, true, false},
    {"6.17.13-4-pve", true, true, false},
    {"6.17.13-13-pve", true, true, false},
    {"6.17.13-14-pve", false, true, false},
    {"6.18.0-9-generic", true, true, false},
    {"6.18.3", false, true, false},
    {"6.18.4-arch1-1", true, true, false},
    {"6.18.5+deb13-amd64", true, true, false},
    {"6.18.6", false, true, false},
    {"6.18.45", false, true, false},
    {"7.0.0-27-generic", false, true, false},
    {"7.0.0-28-generic", false, false, false},
    {"7.0.0-62.fc45.x86_64", false, true, false},
    {"7.0.6-2-pve", false, true, false},
    {"7.0.9+deb13-amd64", false, true, false},
    {"7.0.10+deb13-amd64", false, false, false},
    {"7.1-amd64", false, false, false},
    {"7.3.11+deb13-amd64", false, false, false},
    {"7.4.0-rc1", false, false, true},
    {"7.10.1", false, false, true},
    {"8.0", false, false, true},
    {"", false, false, false},
    {"unknown", false, false, false},
};

static void
test_kernel_faults_follow_the_release(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof builds / sizeof *builds; i++) {
        const char *release = builds[i].release;

        if (kernel_ublk_add_crashes(release) != builds[i].add_crashes ||
            kernel_ublk_threads_can_block(release) !=
                builds[i].threads_can_block ||
            kernel_is_untested(release) != builds[i].untested)
            fail_msg("\"%s\" is misjudged", release);
    }
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_kernel_faults_follow_the_release),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
