/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservation keys: their bits, and whose are not ours. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/keys/key.h"

static void
test_key_has_its_place_for_each_part(void **state)
{
    (void)state;
    assert_true(key_pack((struct key){1, 2, 3}) == 0xDE70001002000003);
    assert_true(key_pack((struct key){4095, 4095, KEY_EPOCH_MAX}) ==
                0xDE70FFFFFFFFFFFF);
}

static void
test_key_parts_never_spill(void **state)
{
    (void)state;
    assert_true(key_pack((struct key){0x1000, 0x1001, 0x1000002}) ==
                0xDE70000001000002);
}

static void
test_key_survives_a_round_trip(void **state)
{
    static const struct key keys[] = {
        {0, 1, 1}, {4095, 4095, KEY_EPOCH_MAX}, {7, 300, 70000}};

    (void)state;
    for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++) {
        struct key k = {0};

        assert_true(key_unpack(key_pack(keys[i]), &k));
        assert_int_equal(k.cluster, keys[i].cluster);
        assert_int_equal(k.host, keys[i].host);
        assert_int_equal(k.epoch, keys[i].epoch);
    }
}

static void
test_key_of_others_is_left_alone(void **state)
{
    static const uint64_t others[] = {
        0,
        UINT64_MAX,
        0xDE71001002000003, /* another magic number */
        0xDE70001000000003, /* no host */
        0xDE70001002000000, /* no epoch */
    };

    (void)state;
    for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++) {
        struct key k = {11, 22, 33};

        assert_false(key_unpack(others[i], &k));
        assert_int_equal(k.cluster, 11);
        assert_int_equal(k.host, 22);
        assert_int_equal(k.epoch, 33);
    }
}

static void
test_key_epochs_go_round_without_zero(void **state)
{
    (void)state;
    assert_int_equal(key_next_epoch(0), 1);
    assert_int_equal(key_next_epoch(1), 2);
    assert_int_equal(key_next_epoch(KEY_TWIN_BIT - 1), 1);
    assert_int_equal(key_next_epoch(KEY_TWIN_BIT + 5), 6);
    assert_int_equal(key_next_epoch(KEY_EPOCH_MAX), 1);
    assert_int_equal(key_next_epoch(UINT32_MAX), 1);
}

static void
test_key_newest_of_a_host(void **state)
{
    const uint64_t keys[] = {
        key_pack((struct key){1, 2, 5}),  key_pack((struct key){1, 2, 9}),
        key_pack((struct key){1, 2, 7}),  key_pack((struct key){1, 3, 11}),
        key_pack((struct key){2, 2, 12}), UINT64_MAX};

    (void)state;
    assert_int_equal(key_newest(keys, 6, 1, 2), keys[1]);
    assert_int_equal(key_newest(keys, 6, 1, 4), 0);
    assert_int_equal(key_newest(keys, 0, 1, 2), 0);
}

static bool
may_write(uint64_t first, uint64_t second)
{
    const uint64_t keys[] = {first, second};

    return key_may_write(keys, 2, 1, 2);
}

static void
test_key_only_a_complete_mark_ends_a_hosts_writes(void **state)
{
    const uint64_t key = key_pack((struct key){1, 2, 5});

    (void)state;
    assert_false(may_write(key_stopped(key, 1), 0));
    assert_true(may_write(key_stopped(key, 1), key));
    assert_false(may_write(key_stopped(key, 2), key));
    assert_true(may_write(key, 0));
    assert_true(may_write(key_stopped(key, 2), 0));
    assert_true(may_write(key_stopped(key, 1), key + 2));
    assert_true(may_write(key_twin(key), 0));
    assert_true(may_write(key_of_session(key), 0));
    assert_true(key_is_ordinary(key_stopped(key, 1)));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_key_has_its_place_for_each_part),
        cmocka_unit_test(test_key_parts_never_spill),
        cmocka_unit_test(test_key_survives_a_round_trip),
        cmocka_unit_test(test_key_of_others_is_left_alone),
        cmocka_unit_test(test_key_epochs_go_round_without_zero),
        cmocka_unit_test(test_key_newest_of_a_host),
        cmocka_unit_test(test_key_only_a_complete_mark_ends_a_hosts_writes),
    };

    return cmocka_run_group_tests_name("key", tests, NULL, NULL);
}
