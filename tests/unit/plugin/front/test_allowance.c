/* SPDX-License-Identifier: BSD-3-Clause */
/* No client can take the memory that another one needs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "plugin/front/allowance.h"

#define KIB ((size_t)1 << 10)
#define MIB ((size_t)1 << 20)

/* A new client sends requests that all wait.  returns: how many ran whole */
static unsigned
fill(struct allowance_pool *pool, size_t room)
{
    struct allowance a = {.pool = pool};
    unsigned whole = 0;

    for (size_t got; (got = allowance_grant(&a, room, 512)) > 0;) {
        allowance_take(&a, got, 1);
        assert_true(allowance_age(&a, 1000));
        whole += got == room;
    }
    assert_true(a.own > 0);
    return whole;
}

static void
test_all_requests_of_a_block_device_fit(void **state)
{
    (void)state;
    assert_true(fill(&(struct allowance_pool){0}, 256 * KIB) >= 128);
    assert_int_equal(fill(&(struct allowance_pool){0}, 32 * MIB), 1);
}

/* A small buffer counts four times. */
static void
test_every_client_gets_a_buffer_and_memory_stays_bounded(void **state)
{
    struct allowance_pool pool = {0};

    (void)state;
    for (size_t i = 0; i < 256; i++) {
        fill(&pool, 32 * MIB);
        assert_true(pool.bytes <= ALLOWANCE_ALL + i * 4 * ALLOWANCE_PIECE);
    }
}

static void
test_a_piece_is_never_smaller_than_a_block(void **state)
{
    struct allowance_pool pool = {.bytes = ALLOWANCE_ALL};
    const struct allowance a = {.pool = &pool};

    (void)state;
    assert_int_equal(allowance_grant(&a, MIB, 512), ALLOWANCE_PIECE);
    assert_int_equal(allowance_grant(&a, MIB, 64 * KIB), 64 * KIB);
}

static void
test_a_busy_client_waits_for_its_own_requests(void **state)
{
    struct allowance_pool pool = {0};
    struct allowance a = {.pool = &pool};
    unsigned period = allowance_take(&a, 8 * MIB, 1000);

    (void)state;
    assert_false(allowance_age(&a, 1499));
    assert_int_equal(allowance_grant(&a, MIB, 512), 0);
    assert_true(allowance_age(&a, 1500));
    assert_int_equal(allowance_grant(&a, MIB, 512), MIB);
    allowance_give(&a, 8 * MIB, period);
    assert_int_equal(pool.bytes + pool.recent + a.own + a.recent, 0);
}

static void
test_memory_that_waiting_requests_hold_is_not_waited_for(void **state)
{
    struct allowance_pool pool = {.bytes = ALLOWANCE_ALL};
    struct allowance a = {.pool = &pool};

    (void)state;
    allowance_take(&a, 4 * KIB, 1);
    assert_in_range(allowance_grant(&a, MIB, 512), 1, ALLOWANCE_PIECE);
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
        cmocka_unit_test(
            test_memory_that_waiting_requests_hold_is_not_waited_for),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
