/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservation reports from a controller that transfers at most 64 KiB. */
#include <endian.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/disk/nvme_command.h"

#define TRANSFER_MAX (64 * 1024)
#define ENTRY        64

static unsigned registrants;
static unsigned newcomers; /* that register, one after each report */

int __wrap_ioctl(int fd, unsigned long request, void *arg);

int
__wrap_ioctl(int fd, unsigned long request, void *arg)
{
    const struct nvme_passthru_cmd *c = arg;
    uint64_t *report =
        (uint64_t *)(uintptr_t)c->addr; // NOLINT(performance-no-int-to-ptr)

    (void)fd, (void)request;
    if (c->data_len > TRANSFER_MAX) {
        errno = EINVAL;
        return -1;
    }
    ((uint8_t *)report)[5] = (uint8_t)registrants;
    ((uint8_t *)report)[6] = (uint8_t)(registrants >> 8);
    for (size_t i = 1; i <= registrants && (i + 1) * ENTRY <= c->data_len; i++)
        report[i * ENTRY / 8 + 1] = htole64(i);
    if (newcomers > 0)
        newcomers--, registrants++;
    return 0;
}

static void
test_all_keys_that_fit_a_transfer_are_read(void **state)
{
    static const unsigned counts[] = {63, 64, 1023};
    struct lun_keys s;

    (void)state;
    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        registrants = counts[i];
        assert_int_equal(nvme_command_report(0, 1, &s), 0);
        assert_int_equal(s.n, counts[i]);
        assert_int_equal(s.keys[counts[i] - 1], counts[i]);
    }
}

static void
test_count_that_grows_is_read_again(void **state)
{
    struct lun_keys s;

    (void)state;
    registrants = 64;
    newcomers = 2;
    assert_int_equal(nvme_command_report(0, 1, &s), 0);
    assert_int_equal(s.n, 66);
    assert_int_equal(s.keys[65], 66);
}

static void
test_too_many_keys_are_an_error(void **state)
{
    struct lun_keys s;

    (void)state;
    registrants = LUN_KEYS_MAX + 1;
    assert_int_equal(nvme_command_report(0, 1, &s), -E2BIG);
    assert_int_equal(s.n, 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_keys_that_fit_a_transfer_are_read),
        cmocka_unit_test(test_count_that_grows_is_read_again),
        cmocka_unit_test(test_too_many_keys_are_an_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
