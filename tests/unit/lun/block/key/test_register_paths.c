/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservations of a multipath map, path by path, while they break and come
 * back. */
#include "tests/unit/lun/block/key/map_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"
#include "tests/unit/moved_clock.h"

/* Before a write goes over it, and meets a conflict. */
static void
test_path_that_broke_is_registered_when_it_is_back(void **state)
{
    struct lun *l = registered_without_sdb("transport-offline");

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], status_of(l).key);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

/* The array knows the nexus, whatever the kernel calls it now. */
static void
test_path_that_still_has_the_key_ends_no_registration(void **state)
{
    struct lun *l = registered_without_sdb("transport-offline");
    unsigned sent;

    (void)state;
    fake.keys[2] = fake.keys[1];
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), 0);
    sent = fake.registers;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(fake.registers, sent);
    assert_int_equal(status_of(l).registration_no, 1);
    lun_destroy(l, soon());
}

static void
test_key_that_is_fenced_between_two_registers_is_never_used(void **state)
{
    struct lun *l = map();

    (void)state;
    fenced_before_sdb = true;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    lun_destroy(l, soon());
}

/* udev runs its rules whenever such a descriptor is closed. */
static void
test_paths_are_not_opened_for_writing(void **state)
{
    struct lun *l = map();

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(opened_for_writing, 0);
    lun_destroy(l, soon());
}

static void
test_full_disk_keeps_nobody_from_serving(void **state)
{
    struct lun *l;

    (void)state;
    no_lock = ENOSPC;
    l = map();
    no_lock = 0;
    assert_int_equal(lun_register(l, soon()), 0);
    lun_destroy(l, soon());
}

/* -EPERM is -1, as a descriptor that is left out. */
static void
test_nobody_serves_without_a_lock_that_is_forbidden(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));

    (void)state;
    no_lock = EPERM;
    assert_null(lun_create(&opt));
    assert_int_equal(errno, EPERM);
    no_lock = 0;
}

/* One that looks good and takes no REGISTER would have us do it for ever. */
static void
test_path_that_refuses_is_left_alone(void **state)
{
    struct lun *l = registered_without_sdb("running");

    (void)state;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

/* The host's other process registers in our place: where our own REGISTER did
 * not go says nothing of its key. */
static void
test_other_process_registers_the_path(void **state)
{
    struct lun *a = registered_without_sdb("transport-offline"), *b;
    struct lun_options opt = fixture_options(fixture_path("map"));

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    opt.process = "other";
    b = fixture_lun(&opt);
    assert_int_equal(lun_register(b, soon()), 0);
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(a, soon()), -EBADE);
    assert_int_equal(lun_register(a, clock_ms() + 100), -ETIMEDOUT);
    assert_int_equal(lun_check_registration(b, soon()), -EBADE);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_check_registration(a, soon()), 0);
    assert_int_equal(lun_check_registration(b, soon()), 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* ---- a key that sessions of an earlier login have left ------------ */

static struct lun *
logged_in_anew(void)
{
    struct lun *l = beside_another_host();

    fake.keys[4] = fake.keys[1];
    fake.keys[1] = fake.keys[2] = 0;
    return l;
}

static void
test_host_that_cannot_fence_registers_anew(void **state)
{
    struct lun *l = logged_in_anew();

    (void)state;
    assert_int_equal(lun_fence(l, 2, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    lun_destroy(l, soon());
}

static void
test_host_that_cannot_reserve_registers_anew(void **state)
{
    (void)state;
    for (int lio = 0; lio < 2; lio++) {
        struct lun *l = logged_in_anew();

        fake.lio = lio;
        fake.type = 0;
        assert_int_equal(lun_register(l, soon()), 0);
        assert_int_equal(fake.holder, fake.keys[1]);
        lun_destroy(l, soon());
    }
}

/* Were it to go on when another host reserves, it would owe a LUN RESET. */
static void
test_fence_that_cannot_reserve_ends(void **state)
{
    struct lun *l = logged_in_anew();

    (void)state;
    fake.type = 0;
    fake.keys[3] = 0;
    assert_int_equal(lun_fence(l, 2, soon()), -EAGAIN);
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
    lun_destroy(l, soon());
}

/* ---- paths that cannot write --------------------------------------- */

static void
test_conflict_on_lio_renews_all_registrations_but_the_holders(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.lio = true;
    fake.holding = 1;
    fail_a_write(l, EBADE);
    serves_with_new_key(l, fake.keys[1], 0, 0);
    assert_int_equal(fake.unregistered, 1 << 2);
    assert_int_equal(key_stopped(fake.keys[2], 2), fake.keys[1]);
}

static struct lun *
with_no_room_for_sdb(void)
{
    struct lun *l = map();

    fake.full = 2;
    assert_int_equal(lun_register(l, soon()), 0);
    eventually(status_of(l).paths_good == 2);
    fail_a_write(l, EBADE);
    assert_int_equal(lun_register(l, soon()), -ENOKEY);
    assert_int_not_equal(status_of(l).registration, LUN_REGISTERED);
    assert_string_equal(status_of(l).keyless_path, "sdb");
    return l;
}

static void
test_host_is_unregistered_until_the_array_has_room(void **state)
{
    struct lun *l = with_no_room_for_sdb();

    (void)state;
    fake.full = 0;
    moved_ms += 1000;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    assert_string_equal(status_of(l).keyless_path, "");
    lun_destroy(l, soon());
}

static void
test_host_registers_once_the_keyless_path_is_out_of_use(void **state)
{
    struct lun *l = with_no_room_for_sdb();

    (void)state;
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    eventually(status_of(l).paths_good == 1);
    assert_int_equal(lun_register(l, soon()), 0);
    lun_destroy(l, soon());
}

/* Another process has registered while the path was still away. */
static void
test_path_that_returns_after_the_register_is_not_refused(void **state)
{
    struct lun *l = beside_another_host(), *other = process("other", false);

    (void)state;
    eventually(status_of(l).paths_good == 2);
    fail_a_write(l, EBADE);
    lun_release(l);
    fake.keys[1] = fake.keys[2] = 0;
    fake.full = 2;
    assert_int_equal(lun_register(other, soon()), 0);
    lun_destroy(other, soon());
    fake.full = 0;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    lun_destroy(l, soon());
}

static void
test_missing_capability_is_not_taken_for_the_arrays_refusal(void **state)
{
    struct lun *l = map();

    (void)state;
    fake.denied = true;
    assert_int_equal(lun_register(l, soon()), -EACCES);
    lun_destroy(l, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_path_that_broke_is_registered_when_it_is_back),
        test(test_path_that_still_has_the_key_ends_no_registration),
        test(test_key_that_is_fenced_between_two_registers_is_never_used),
        test(test_paths_are_not_opened_for_writing),
        test(test_full_disk_keeps_nobody_from_serving),
        test(test_nobody_serves_without_a_lock_that_is_forbidden),
        test(test_path_that_refuses_is_left_alone),
        test(test_other_process_registers_the_path),
        test(test_host_that_cannot_fence_registers_anew),
        test(test_host_that_cannot_reserve_registers_anew),
        test(test_fence_that_cannot_reserve_ends),
        test(test_conflict_on_lio_renews_all_registrations_but_the_holders),
        test(test_host_is_unregistered_until_the_array_has_room),
        test(test_host_registers_once_the_keyless_path_is_out_of_use),
        test(test_path_that_returns_after_the_register_is_not_refused),
        test(test_missing_capability_is_not_taken_for_the_arrays_refusal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
