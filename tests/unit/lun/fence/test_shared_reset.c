/* SPDX-License-Identifier: BSD-3-Clause */
/* When another host's LUN RESET serves this one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/fence/aborts.h"
#include "lun/fence/shared_reset.h"

constexpr uint64_t GONE_MS = 100000;

static struct shared_reset
without_keys(void)
{
    struct shared_reset s = {};

    assert_true(shared_reset_may_ask(&s, 1, GONE_MS));
    return s;
}

static void
test_only_a_reset_that_began_after_the_key_was_gone_counts(void **)
{
    struct shared_reset s = without_keys();

    s.peers.reset_ms = GONE_MS;
    assert_int_equal(shared_reset_next(&s, true, GONE_MS + 5000),
                     SHARED_RESET_SEND);
    s.peers.reset_ms++;
    assert_int_equal(shared_reset_next(&s, true, GONE_MS + 5000),
                     SHARED_RESET_DONE);
}

static void
test_host_sends_its_own_when_the_keys_are_calm(void **)
{
    struct shared_reset s = without_keys();

    assert_false(shared_reset_may_ask(&s, 2, GONE_MS + 800));
    assert_int_equal(shared_reset_next(&s, true, GONE_MS + 1200),
                     SHARED_RESET_WAIT);
    assert_true(shared_reset_may_ask(&s, 2, GONE_MS + 1800));
    assert_int_equal(shared_reset_next(&s, true, GONE_MS + 1800),
                     SHARED_RESET_SEND);
}

static void
test_wait_for_another_host_has_an_end(void **)
{
    struct shared_reset s = without_keys();

    s.peers.follows = 1;
    assert_int_equal(shared_reset_next(&s, false, GONE_MS + 30000),
                     SHARED_RESET_WAIT);
    assert_int_equal(shared_reset_next(&s, false, GONE_MS + ABORTS_WAIT_MS),
                     SHARED_RESET_SEND);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_only_a_reset_that_began_after_the_key_was_gone_counts),
        cmocka_unit_test(test_host_sends_its_own_when_the_keys_are_calm),
        cmocka_unit_test(test_wait_for_another_host_has_an_end),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
