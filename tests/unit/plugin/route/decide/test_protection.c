/* SPDX-License-Identifier: BSD-3-Clause */
/* When a write-protected local device is avoided. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "plugin/route/decide/protection.h"
#include "plugin/route/decide/wait.h"

static const struct protection_sample redirected = {.local =
                                                        VIEW_ACCESS_PROTECTED,
                                                    .writes_at_peer = true,
                                                    .a_peer_can_write = true};
static const struct protection_sample local = {.local = VIEW_ACCESS_PROTECTED,
                                               .a_peer_can_write = true};
static const struct protection_sample alone = {.local = VIEW_ACCESS_PROTECTED};

static bool
avoids(struct protection *p, struct protection_sample s, uint64_t now_ms)
{
    protection_step(p, &s, now_ms);
    return p->avoids_local;
}

static void
test_protection_on_the_local_route_is_obeyed(void **state)
{
    struct protection p = {0};

    (void)state;
    assert_false(avoids(&p, local, 1));
}

static void
test_without_a_peer_the_wait_ends_until_one_returns(void **state)
{
    struct protection p = {0};

    (void)state;
    assert_true(avoids(&p, redirected, 1));
    assert_true(avoids(&p, alone, WAIT_BUDGET_MS));
    assert_false(avoids(&p, alone, WAIT_BUDGET_MS + 1));
    assert_true(avoids(&p, local, WAIT_BUDGET_MS + 2));
}

static void
test_protection_of_all_hosts_is_obeyed_at_once(void **state)
{
    struct protection_sample all = alone;
    struct protection p = {0};

    (void)state;
    all.all_peers_protected = true;
    assert_true(avoids(&p, redirected, 1));
    assert_false(avoids(&p, all, 2));
}

static void
test_writable_device_ends_the_episode(void **state)
{
    struct protection_sample writable = redirected;
    struct protection p = {0};

    (void)state;
    writable.local = VIEW_ACCESS_WRITABLE;
    assert_true(avoids(&p, redirected, 1));
    assert_false(avoids(&p, writable, 2));
    assert_false(avoids(&p, local, 3));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_protection_on_the_local_route_is_obeyed),
        cmocka_unit_test(test_without_a_peer_the_wait_ends_until_one_returns),
        cmocka_unit_test(test_protection_of_all_hosts_is_obeyed_at_once),
        cmocka_unit_test(test_writable_device_ends_the_episode),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
