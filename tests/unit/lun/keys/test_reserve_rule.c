/* SPDX-License-Identifier: BSD-3-Clause */
/* When a LUN without a reservation is reserved, and what a host remembers. */
#include "lun/backend.h"
#include "lun/keys/key.h"
#include "lun/keys/reserve_file.h"
#include "tests/unit/lun/lun_fixture.h"

static uint64_t
key_of(unsigned cluster, unsigned host)
{
    return key_pack((struct key){cluster, host, 9});
}

static void
test_only_keys_of_this_cluster_count(void **state)
{
    const struct lun_options opt = {.cluster_number = 7,
                                    .members = {{5, "a"}, {2, "b"}, {9, "c"}},
                                    .nmembers = 3};
    const struct lun_keys keys = {
        .n = 4, .keys = {key_of(7, 2), key_of(8, 5), 9, key_of(7, 4)}};

    (void)state;
    assert_int_equal(reserve_rule_missing(&opt, &keys), 1 | 4);
}

static void
test_first_reservation_waits_and_lost_one_does_not(void **state)
{
    (void)state;
    assert_false(reserve_rule_due(LUN_RESERVE_AUTO, false, 4));
    assert_true(reserve_rule_due(LUN_RESERVE_AUTO, false, 0));
    assert_true(reserve_rule_due(LUN_RESERVE_AUTO, true, 4));
    assert_false(reserve_rule_due(LUN_RESERVE_MANUAL, false, 0));
    assert_true(reserve_rule_due(LUN_RESERVE_MANUAL, true, 4));
    assert_false(reserve_rule_due(LUN_RESERVE_NEVER, true, 0));
    assert_true(reserve_rule_due(LUN_RESERVE_NOW, false, 4));
}

/* Two hosts had two paths each at generation 40; one path is registered now. */
static bool
lost_at(const char *id, uint32_t generation)
{
    const struct lun_keys before = {
        .generation = 40, .n = 4, .keys = {11, 22, 11, 22}};
    const struct reserve_memory memory =
        reserve_rule_remember("naa.1", &before);
    const struct lun_keys now = {.generation = generation, .n = 1};

    return reserve_rule_lost(&memory, id, &now);
}

static void
test_loss_is_told_from_release(void **state)
{
    (void)state;
    assert_true(lost_at("naa.1", 1));   /* a power loss */
    assert_true(lost_at("naa.1", 41));  /* the array went on counting */
    assert_true(lost_at("naa.1", 42));  /* and one host had unregistered */
    assert_false(lost_at("naa.1", 44)); /* REGISTER, PREEMPT and CLEAR */
    assert_false(lost_at("naa.1", 4));  /* the same after a power loss */
    assert_false(lost_at("naa.2", 1));  /* another LUN */
}

static struct reserve_memory
load(const char *lun)
{
    struct reserve_memory memory;

    assert_int_equal(reserve_file_load(fixture_dir, lun, &memory), 0);
    return memory;
}

static void
test_memory_outlives_the_process(void **state)
{
    const struct reserve_memory saved = {"t10.A_b", UINT32_MAX, 6};
    struct reserve_memory got;

    (void)state;
    assert_string_equal(load("vm").id, "");
    assert_int_equal(reserve_file_save(fixture_dir, "vm", &saved), 0);
    got = load("vm");
    assert_memory_equal(&got, &saved, sizeof(got));
    assert_string_equal(load("vm2").id, "");
    assert_int_equal(reserve_file_remove(fixture_dir, "vm"), 0);
    assert_int_equal(reserve_file_remove(fixture_dir, "vm"), 0);
    assert_string_equal(load("vm").id, "");
}

static void
test_damaged_file_is_no_memory(void **state)
{
    (void)state;
    fixture_file("vm@.reserved", 8192);
    assert_string_equal(load("vm").id, "");
}

static void
test_unreadable_file_is_read_again(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("disk", 1 << 20));
    const struct lun_keys none = {.n = 0};
    struct reserve_memory memory;
    struct lun *l;

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.reserve = LUN_RESERVE_MANUAL;
    assert_int_equal(symlink("nowhere", fixture_path("vm1@.reserved")), 0);
    l = fixture_lun(&opt);
    assert_int_equal(lun_reservation_check(l, &none), 0);
    memory = reserve_rule_remember(status_of(l).id, &none);
    assert_int_equal(reserve_file_save(fixture_dir, "vm1", &memory), 0);
    assert_int_equal(lun_reservation_check(l, &none), 1);
    lun_destroy(l, soon());
}

static struct lun *
start_process()
{
    struct lun_options opt = fixture_options(fixture_path("disk"));

    opt.fence = LUN_FENCE_PR;
    opt.reserve = LUN_RESERVE_MANUAL;
    return fixture_lun(&opt);
}

/* What a new process makes of a LUN whose PRGENERATION has moved far. */
static int
successor_reserves()
{
    struct lun *l = start_process();
    int due = lun_reservation_check(l, &(struct lun_keys){.generation = 90});

    lun_destroy(l, soon());
    return due;
}

static void
test_seen_loss_is_remembered_until_it_is_restored(void **)
{
    const struct lun_keys none = {.generation = 40};
    struct lun *l;

    fixture_file("disk", 1 << 20);
    assert_int_equal(reserve_file_remove(fixture_dir, "vm1"), 0);
    l = start_process();
    lun_reservation_absent(l, &none);
    assert_int_equal(successor_reserves(), 0); /* it was never reserved */

    lun_reservation_seen(l);
    lun_reservation_absent(l, &none);
    assert_int_equal(successor_reserves(), 1); /* as after a crash */
    lun_destroy(l, soon());
    assert_int_equal(successor_reserves(), 1);

    l = start_process();
    lun_reservation_seen(l);
    lun_reservation_absent(l, &none);
    lun_reservation_seen(l);
    assert_int_equal(successor_reserves(), 0); /* now it was released */
    lun_destroy(l, soon());
}

static void
test_other_processes_keep_the_record_of_a_loss(void **)
{
    struct lun *witness, *stopping, *starting;

    fixture_file("disk", 1 << 20);
    witness = start_process();
    stopping = start_process();
    lun_reservation_seen(witness);
    lun_reservation_seen(stopping);
    starting = start_process();
    lun_reservation_absent(witness, &(struct lun_keys){.generation = 40});

    lun_destroy(stopping, soon());
    assert_int_equal(load("vm1").keys, RESERVE_LOST);
    assert_int_equal(
        lun_reservation_check(starting, &(struct lun_keys){.generation = 90}),
        1);
    lun_destroy(starting, soon());
    lun_destroy(witness, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_keys_of_this_cluster_count),
        cmocka_unit_test(test_first_reservation_waits_and_lost_one_does_not),
        cmocka_unit_test(test_loss_is_told_from_release),
        cmocka_unit_test(test_memory_outlives_the_process),
        cmocka_unit_test(test_damaged_file_is_no_memory),
        cmocka_unit_test(test_unreadable_file_is_read_again),
        cmocka_unit_test(test_seen_loss_is_remembered_until_it_is_restored),
        cmocka_unit_test(test_other_processes_keep_the_record_of_a_loss),
    };

    return cmocka_run_group_tests_name("reserve_rule", tests, fixture_setup,
                                       fixture_teardown);
}
