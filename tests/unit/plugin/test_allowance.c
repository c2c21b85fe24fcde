/* SPDX-License-Identifier: BSD-3-Clause */
/* No client can take the memory that another one needs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "plugin/allowance.h"

#define KIB ((size_t)1 << 10)
#define MIB ((size_t)1 << 20)

/* A new client sends requests that all wait.  returns: how many ran whole */
static unsigned
fill(struct allowance *a, size_t room)
{
    unsigned whole = 0;

    a->own = 0;
    for (size_t got; (got = allowance_grant(a, room, 512)) > 0;) {
        a->all += allowance_charge(got);
        a->own += allowance_charge(got);
        whole += got == room;
    }
    return whole;
}

static void
test_all_requests_of_a_block_device_fit(void **state)
{
    (void)state;
    assert_true(fill(&(struct allowance){0}, 256 * KIB) >= 128);
    assert_int_equal(fill(&(struct allowance){0}, 32 * MIB), 1);
}

static void
test_every_client_gets_a_buffer_and_memory_stays_bounded(void **state)
{
    struct allowance a = {0};

    (void)state;
    for (unsigned i = 0; i < 256; i++) {
        fill(&a, 32 * MIB);
        assert_true(a.own > 0);
        assert_true(a.all <=
                    ALLOWANCE_ALL + i * allowance_charge(ALLOWANCE_PIECE));
    }
}

static void
test_a_piece_is_never_smaller_than_a_block(void **state)
{
    const struct allowance a = {.all = ALLOWANCE_ALL};

    (void)state;
    assert_int_equal(allowance_grant(&a, MIB, 512), ALLOWANCE_PIECE);
    assert_int_equal(allowance_grant(&a, MIB, 64 * KIB), 64 * KIB);
}

static void
test_a_busy_client_waits_for_its_own_requests(void **state)
{
    struct allowance a = {.all = 8 * MIB, .own = 8 * MIB, .recent = 8 * MIB};

    (void)state;
    assert_int_equal(allowance_grant(&a, MIB, 512), 0);
    a.recent = 0;
    assert_int_equal(allowance_grant(&a, MIB, 512), MIB);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_requests_of_a_block_device_fit),
        cmocka_unit_test(
            test_every_client_gets_a_buffer_and_memory_stays_bounded),
        cmocka_unit_test(test_a_piece_is_never_smaller_than_a_block),
        cmocka_unit_test(test_a_busy_client_waits_for_its_own_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
