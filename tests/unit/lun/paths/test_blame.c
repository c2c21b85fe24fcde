/* SPDX-License-Identifier: BSD-3-Clause */
/* Which timeouts count against a path. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/keys/key.h"
#include "lun/paths/blame.h"

static constexpr uint64_t SECOND = 1000;
static struct blame blame;

static uint64_t
key_of(unsigned host, uint32_t epoch)
{
    return key_pack((struct key){.cluster = 7, .host = host, .epoch = epoch});
}

/* This is host 1.  Each fence is followed by a key of the next epoch. */
static void
read_keys(uint64_t at_s, uint32_t own_epoch, uint32_t peer_epoch)
{
    const struct lun_keys keys = {
        .asked_ms = at_s * SECOND,
        .answered_ms = at_s * SECOND,
        .generation = own_epoch + peer_epoch,
        .n = 2,
        .keys = {key_of(1, own_epoch), key_of(2, peer_epoch)},
    };

    blame_note_keys(&blame, &keys, key_of(1, own_epoch));
}

static bool
is_blamed(uint64_t timeout_s, uint64_t now_s)
{
    const struct lun_path path = {.name = "sdb",
                                  .lossy_ms = timeout_s * SECOND};

    return blame_path(&blame, &path, now_s * SECOND);
}

static int
setup([[maybe_unused]] void **state)
{
    blame = (struct blame){};
    read_keys(1, 1, 1);
    return 0;
}

static void
test_a_peers_fence_explains_timeouts_for_a_while([[maybe_unused]] void **state)
{
    read_keys(10, 1, 2);
    assert_false(is_blamed(40, 40));
    assert_false(is_blamed(40, 200));
    assert_true(is_blamed(201, 201));
}

static void
test_the_own_fence_explains_nothing([[maybe_unused]] void **state)
{
    read_keys(10, 2, 1);
    assert_true(is_blamed(40, 40));
}

static void
test_the_end_of_a_peers_second_key_is_no_fence([[maybe_unused]] void **state)
{
    const struct lun_keys keys = {
        .n = 3, .keys = {key_of(1, 1), key_of(2, 1), key_twin(key_of(2, 1))}};

    blame_note_keys(&blame, &keys, key_of(1, 1));
    read_keys(10, 1, 1);
    assert_true(is_blamed(40, 40));
}

static void
test_a_fence_that_is_seen_late_withdraws_the_blame(
    [[maybe_unused]] void **state)
{
    assert_true(is_blamed(31, 31));
    read_keys(32, 1, 2);
    assert_false(is_blamed(31, 32));
}

static void
test_a_fence_does_not_excuse_an_earlier_timeout([[maybe_unused]] void **state)
{
    assert_true(is_blamed(5, 5));
    read_keys(9, 1, 1);
    read_keys(10, 1, 2);
    assert_true(is_blamed(40, 40));
    assert_false(is_blamed(40, 186));
}

static void
test_a_passed_test_excuses_earlier_failures([[maybe_unused]] void **state)
{
    const struct lun_path path = {
        .name = "sdb", .lossy_ms = 5 * SECOND, .failure_ms = 5 * SECOND};

    assert_true(blame_path(&blame, &path, 5 * SECOND));
    blame_note_test(&blame, 4 * SECOND);
    assert_true(blame_path(&blame, &path, 6 * SECOND));
    blame_note_test(&blame, 6 * SECOND);
    assert_false(blame_path(&blame, &path, 7 * SECOND));
}

static void
test_a_passed_test_excuses_no_timeout([[maybe_unused]] void **state)
{
    assert_true(is_blamed(5, 5));
    blame_note_test(&blame, 6 * SECOND);
    assert_true(is_blamed(5, 7));
}

#define TEST(f) cmocka_unit_test_setup(f, setup)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_peers_fence_explains_timeouts_for_a_while),
        TEST(test_the_own_fence_explains_nothing),
        TEST(test_the_end_of_a_peers_second_key_is_no_fence),
        TEST(test_a_fence_that_is_seen_late_withdraws_the_blame),
        TEST(test_a_fence_does_not_excuse_an_earlier_timeout),
        TEST(test_a_passed_test_excuses_earlier_failures),
        TEST(test_a_passed_test_excuses_no_timeout),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
