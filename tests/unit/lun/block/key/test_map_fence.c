/* SPDX-License-Identifier: BSD-3-Clause */
/* Fencing another host through the paths of a multipath device. */
#include "tests/unit/lun/block/key/map_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"
#include "tests/unit/moved_clock.h"

/* ---- fencing ----------------------------------------------------- */

/* A map turns PREEMPT AND ABORT into PREEMPT, and says that it was done. */
static void
test_fence_goes_down_a_path(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.preempts, 0);
    assert_int_equal(fake.resets, 0);
    lun_destroy(l, soon());
}

/* The same below a partition, or a volume, on the map. */
static void
test_fence_goes_below_a_map_on_a_map(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/dm-1/slaves/dm-0", "");
    name_of_map = "dm-1";
    l = beside_another_host();
    name_of_map = "dm-0";
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.preempts, 0);
    lun_destroy(l, soon());
}

/* Nor when the lower one has no path: one may be back before the PREEMPT. */
static void
test_no_fence_goes_through_a_map_without_paths(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/dm-1/slaves/dm-0", "");
    fake_sysfs_put("class/block/dm-1/dm/uuid", "LVM-1");
    fake_sysfs_put("class/block/dm-0/dm/uuid", "mpath-1");
    name_of_map = "dm-1";
    l = beside_another_host();
    name_of_map = "dm-0";
    fake_sysfs_remove("class/block/dm-0/slaves/sda");
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    assert_int_equal(lun_fence(l, 2, soon()), -ENOLINK);
    assert_int_equal(fake.preempts, 0);
    lun_destroy(l, soon());
}

static void
volume_on_two_luns(const char *first, const char *second)
{
    struct lun *l;

    fake_sysfs_put(first, "naa.6000000000000001");
    fake_sysfs_put(second, "naa.6000000000000002");
    l = map();
    assert_int_equal(lun_register(l, soon()), -EOPNOTSUPP);
    assert_int_equal(fake.registers, 0);
    lun_destroy(l, soon());
}

static void
test_volume_on_two_luns_is_not_registered(void **state)
{
    (void)state;
    volume_on_two_luns("class/block/sda/device/wwid",
                       "class/block/sdb/device/wwid");
}

static void
test_volume_on_two_nvme_namespaces_is_not_registered(void **state)
{
    (void)state;
    volume_on_two_luns("class/block/sda/wwid", "class/block/sdb/wwid");
}

/* When it is back its reservations are not known there. */
static void
test_volume_is_on_two_luns_though_one_has_lost_its_path(void **state)
{
    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "offline");
    volume_on_two_luns("class/block/sda/device/wwid",
                       "class/block/sdb/device/wwid");
}

static void
test_volume_is_on_two_luns_though_one_has_no_path(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/dm-2/slaves/dm-0", "");
    fake_sysfs_put("class/block/dm-2/slaves/dm-1", "");
    fake_sysfs_put("class/block/dm-1/dm/uuid", "mpath-2");
    name_of_map = "dm-2";
    l = map();
    name_of_map = "dm-0";
    assert_int_equal(lun_register(l, soon()), -EOPNOTSUPP);
    assert_int_equal(fake.registers, 0);
    lun_destroy(l, soon());
}

/* Its PREEMPT AND ABORT succeeds, and leaves the victim's writes in flight. */
static void
test_linux_nvme_target_is_trusted_with_no_fence(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/sda/device/firmware_rev", "6.17.13+");
    fake_sysfs_put("class/block/sdb/device/firmware_rev", "6.17.13+");
    fake_sysfs_put("class/block/sda/nsid", "1");
    fake_sysfs_put("class/block/sdb/nsid", "1");
    fake_sysfs_put("class/block/sda/device/model", "Linux          ");
    fake_sysfs_put("class/block/sdb/device/model", "Linux          ");
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).reservation, LUN_RESERVATION_DISABLED);
    assert_int_equal(fake.type, 0);
    assert_int_equal(lun_fence(l, 2, soon()), -EPERM);
    lun_destroy(l, soon());
    fake_sysfs_put("class/block/sda/device/firmware_rev", "7.3.4+de");
    fake_sysfs_put("class/block/sdb/device/firmware_rev", "7.3.4+de");
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).reservation, LUN_RESERVATION_MADE);
    lun_destroy(l, soon());
}

/* Sections for two volumes on the multipath device. */
static void
test_second_section_on_one_lun_is_refused(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));
    struct lun *first, *sibling, *second;

    (void)state;
    fake_sysfs_put("class/block/sda/device/wwid", "t10.A/B  1");
    fake_sysfs_put("class/block/sdb/device/wwid", "t10.A/B  1");
    first = map();
    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    opt.process = "other";
    sibling = fixture_lun(&opt);
    opt.name = "second";
    second = fixture_lun(&opt);
    assert_int_equal(lun_register(first, soon()), 0);
    assert_int_equal(lun_register(sibling, soon()), 0);
    assert_int_equal(lun_register(second, soon()), -EEXIST);
    assert_int_equal(lun_check_registration(first, soon()), 0);
    lun_destroy(first, soon());
    assert_int_equal(lun_register(second, soon()), -EEXIST);
    lun_destroy(sibling, soon());
    eventually(lun_register(second, soon()) == 0);
    lun_destroy(second, soon());
}

/* 3PAR, CLARiiON: all ports of the array have one key for each of ours, so that
 * a REGISTER over one path replaces that of another. */
static void
test_array_with_a_key_for_each_hba(void **state)
{
    struct lun *l;

    (void)state;
    fake.by_hba = true;
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    fake_sysfs_put("class/block/sda/device/state", "offline");
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    fake_sysfs_put("class/block/sda/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), 0);
    fake.keys[1] = 0; /* one PREEMPT cuts all paths off */
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    lun_destroy(l, soon());
}

/* It answers with a conflict, which is not that the victim is gone. */
static void
test_fence_passes_over_an_unregistered_path(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.keys[1] = 0;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets, 0);
    lun_destroy(l, soon());
}

/* The key has gone by then, but nobody has said that the abort has ended. */
static void
test_path_that_dies_in_a_fence_leaves_a_reset_due(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.dying = 1;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets, 1);
    lun_destroy(l, soon());
}

static void
silence(unsigned nexus)
{
    pthread_mutex_lock(&fake.lock);
    fake.silent = nexus;
    pthread_cond_broadcast(&fake.moved);
    pthread_mutex_unlock(&fake.lock);
}

static void
test_silent_path_is_passed_over(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    silence(1);
    assert_int_equal(lun_fence(l, 2, clock_ms() + 2000), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    silence(0);
    lun_destroy(l, soon());
}

static void
test_renamed_linux_target_gets_a_reset(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.lio_renamed = true;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.aborts, 0);
    assert_int_equal(fake.preempts, 1);
    assert_int_equal(fake.resets, 1);
    lun_destroy(l, soon());
}

/* ---- slow commands ------------------------------------------------- */

static void
test_late_reading_tells_how_long_the_next_one_needs(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "offline");
    silence(1);
    assert_int_equal(lun_check_registration(l, clock_ms()), -ETIMEDOUT);
    eventually(LOCKED(&fake.lock, fake.silenced) > 0);
    moved_ms += 8000;
    silence(0);
    eventually(status_of(l).keys_ms >= 8000);
    lun_destroy(l, soon());
}

static void *
fence_host_2_within_a_minute(void *l)
{
    return lun_fence(l, 2, clock_ms() + 60000) == 0 ? l : NULL;
}

/* The second path reads the keys, finds the key gone, and sends no abort. */
static void
test_slow_abort_costs_no_reset(void **state)
{
    struct lun *l = beside_another_host();
    pthread_t fence;
    unsigned readings;
    void *fenced;

    (void)state;
    fake.hold_aborts = true;
    assert_int_equal(
        pthread_create(&fence, NULL, fence_host_2_within_a_minute, l), 0);
    eventually(LOCKED(&fake.lock, fake.aborts) == 1);
    readings = LOCKED(&fake.lock, fake.reserve_ins);
    moved_ms += 31000;
    eventually(LOCKED(&fake.lock, fake.reserve_ins) >= readings + 2);
    LOCKED(&fake.lock, fake.hold_aborts = false;
           pthread_cond_broadcast(&fake.moved));
    pthread_join(fence, &fenced);
    assert_non_null(fenced);
    assert_int_equal(fake.resets, 0);
    assert_int_equal(fake.preempts_too_late, 0);
    lun_destroy(l, soon());
}

static void
test_array_restart_with_all_paths_back_needs_no_reset(void **state)
{
    struct lun *l = proxy_with_failed_write("running");
    uint64_t old = fake.keys[1];

    (void)state;
    fake_reset();
    fake.reset_error = EIO;
    serves_with_new_key(l, old, 0, 0);
}

static void
test_hung_reading_does_not_hold_up_a_successor(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    silence(1);
    (void)lun_check_registration(l, clock_ms());
    eventually(LOCKED(&fake.lock, fake.silenced) > 0);
    lun_destroy(l, soon());
    l = map();
    assert_int_equal(status_of(l).orphans, 0);
    silence(0);
    lun_destroy(l, soon());
}

/* ---- trouble for all hosts ---------------------------------------- */

static void
test_lost_keys_cost_no_reset_while_all_paths_work(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));
    struct lun *l;

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.reserve = LUN_RESERVE_AUTO;
    opt.multipathd = "nobody-listens-here";
    l = fixture_lun(&opt);
    assert_int_equal(lun_register(l, soon()), 0);
    eventually(status_of(l).paths_good == 2);
    fake_reset();
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    for (int i = 0; i < 50; i++)
        assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.resets, 0);
    lun_destroy(l, soon());
}

static void *
fence_host_2(void *l)
{
    return lun_fence(l, 2, soon()) == -ENOLINK ? l : NULL;
}

static void
set_paths(struct lun *l, const char *state, unsigned good)
{
    fake_sysfs_put("class/block/sda/device/state", state);
    fake_sysfs_put("class/block/sdb/device/state", state);
    eventually(status_of(l).paths_good == good);
}

/* The array resets all connections, and READ KEYS waits for the new login. */
static void
test_host_that_lost_all_paths_meanwhile_preempts_nobody(void **state)
{
    struct lun *l = beside_another_host();
    pthread_t fence;
    void *gave_up;

    (void)state;
    set_paths(l, "running", 2);
    silence(1);
    assert_int_equal(pthread_create(&fence, NULL, fence_host_2, l), 0);
    eventually(LOCKED(&fake.lock, fake.silenced) > 0);
    set_paths(l, "blocked", 0);
    set_paths(l, "running", 2);
    silence(0);
    pthread_join(fence, &gave_up);
    assert_non_null(gave_up);
    assert_int_equal(fake.aborts, 0);
    lun_destroy(l, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_fence_goes_down_a_path),
        test(test_fence_goes_below_a_map_on_a_map),
        test(test_no_fence_goes_through_a_map_without_paths),
        test(test_volume_on_two_luns_is_not_registered),
        test(test_volume_on_two_nvme_namespaces_is_not_registered),
        test(test_volume_is_on_two_luns_though_one_has_lost_its_path),
        test(test_volume_is_on_two_luns_though_one_has_no_path),
        test(test_linux_nvme_target_is_trusted_with_no_fence),
        test(test_second_section_on_one_lun_is_refused),
        test(test_array_with_a_key_for_each_hba),
        test(test_fence_passes_over_an_unregistered_path),
        test(test_path_that_dies_in_a_fence_leaves_a_reset_due),
        test(test_silent_path_is_passed_over),
        test(test_renamed_linux_target_gets_a_reset),
        test(test_late_reading_tells_how_long_the_next_one_needs),
        test(test_slow_abort_costs_no_reset),
        test(test_array_restart_with_all_paths_back_needs_no_reset),
        test(test_hung_reading_does_not_hold_up_a_successor),
        test(test_lost_keys_cost_no_reset_while_all_paths_work),
        test(test_host_that_lost_all_paths_meanwhile_preempts_nobody),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
