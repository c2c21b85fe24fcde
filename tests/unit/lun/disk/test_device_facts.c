/* SPDX-License-Identifier: BSD-3-Clause */
/* What is believed of a multipath device while its disks come and go. */
#include "tests/unit/lun/disk/fake_sysfs.h"

#include <sys/mman.h>

#include "lun/disk/device.h"

#define QUEUE "class/block/dm-3/queue/"

static struct device map;

static int
setup(void **state)
{
    if (fixture_setup(state) != 0)
        return -1;
    fake_sysfs_use();
    fake_sysfs_path("dm-3", "sdb", "8:16", "running");
    fake_sysfs_put("class/block/sdb/size", "8");
    fake_sysfs_put("class/block/dm-3/dm/uuid", "mpath-1");
    fake_sysfs_put(QUEUE "physical_block_size", "4096");
    fake_sysfs_put(QUEUE "write_cache", "write back");
    fake_sysfs_put(QUEUE "discard_max_bytes", "0");
    map = (struct device){.name = "dm-3", .multipath = true, .uevents_fd = -1};
    device_read_facts(&map);
    return 0;
}

static void
test_map_without_disks_tells_nothing(void **state)
{
    (void)state;
    fake_sysfs_remove("class/block/dm-3/slaves/sdb");
    fake_sysfs_put(QUEUE "write_cache", "write through");
    assert_true(device_read_facts(&map));
    assert_true(map.facts.no_disks && !map.fua);
    assert_int_equal(map.facts.view.cache, VIEW_CACHE_VOLATILE);
    fake_sysfs_path("dm-3", "sdd", "8:48", "running");
    fake_sysfs_put("class/block/sdd/size", "8");
    assert_true(device_read_facts(&map));
    assert_true(!map.facts.no_disks && map.fua);
    assert_int_equal(map.facts.view.cache, VIEW_CACHE_NONE);
}

static void
test_unmap_that_is_enabled_later_is_used(void **state)
{
    (void)state;
    map.uevents_fd = memfd_create("uevent_seqnum", MFD_CLOEXEC);
    assert_false(device_read_facts(&map) || map.facts.can_trim);
    map.no_punch = true;
    fake_sysfs_put(QUEUE "discard_max_bytes", "1048576");
    fake_sysfs_put(QUEUE "discard_granularity", "65536");
    assert_true(device_read_facts(&map));
    assert_true(map.facts.can_trim && !map.no_discard && !map.no_punch);
    assert_int_equal(map.facts.topology.discard, 65536);
    close(map.uevents_fd);
}

static void
test_cache_of_one_disk_counts(void **state)
{
    (void)state;
    fake_sysfs_put(QUEUE "write_cache", "write through");
    fake_sysfs_put("class/block/sdb/queue/write_cache", "write back");
    assert_true(device_read_facts(&map));
    assert_int_equal(map.facts.view.cache, VIEW_CACHE_VOLATILE);
    assert_int_equal(map.flush_ticket, 0);
}

static void
test_map_below_a_volume_discards_its_flushes(void **state)
{
    struct device volume = {.name = "dm-4", .uevents_fd = -1};

    (void)state;
    fake_sysfs_put("class/block/dm-4/slaves/dm-3", "");
    fake_sysfs_put("class/block/dm-4/queue/write_cache", "write back");
    assert_int_not_equal(device_check_flushes(&volume), 0);
    fake_sysfs_put(QUEUE "write_cache", "write through");
    assert_int_equal(device_check_flushes(&volume), 0);
}

static void
test_new_table_voids_a_ticket(void **state)
{
    uint64_t ticket;

    (void)state;
    map.uevents_fd = memfd_create("uevent_seqnum", MFD_CLOEXEC);
    assert_int_equal(pwrite(map.uevents_fd, "7\n", 2, 0), 2);
    ticket = device_check_flushes(&map);
    assert_true(device_ticket_holds(&map, ticket));
    assert_int_equal(pwrite(map.uevents_fd, "9\n", 2, 0), 2);
    assert_false(device_ticket_holds(&map, ticket));
    close(map.uevents_fd);
}

static void
test_offloads_that_exceed_a_disk_are_not_used(void **state)
{
    (void)state;
    fake_sysfs_put(QUEUE "discard_max_bytes", "2048");
    fake_sysfs_put(QUEUE "write_zeroes_max_bytes", "2048");
    fake_sysfs_put("class/block/sdb/queue/discard_max_bytes", "1024");
    assert_true(device_read_facts(&map));
    assert_true(map.facts.view.oversized && map.no_discard && !map.no_punch);
    fake_sysfs_put("class/block/sdb/queue/write_zeroes_max_bytes", "1024");
    device_read_facts(&map);
    assert_true(map.no_punch && map.no_zero_range);
}

static void
test_only_the_topology_waits_for_a_uevent(void **state)
{
    (void)state;
    map.uevents_fd = memfd_create("uevent_seqnum", MFD_CLOEXEC);
    device_read_facts(&map);
    fake_sysfs_put(QUEUE "optimal_io_size", "65536");
    device_read_facts(&map);
    assert_true(device_ticket_holds(&map, map.flush_ticket));
    fake_sysfs_put(QUEUE "write_cache", "write through");
    device_read_facts(&map);
    assert_int_equal(map.facts.view.cache, VIEW_CACHE_NONE);
    assert_int_equal(map.flush_ticket, 0);
    assert_int_equal(map.facts.topology.optimal, 0);
    assert_int_equal(pwrite(map.uevents_fd, "7\n", 2, 0), 2);
    device_read_facts(&map);
    assert_int_equal(map.facts.topology.optimal, 65536);
    /* Linux releases the old table's disks after its uevent. */
    fake_sysfs_remove("class/block/dm-3/slaves/sdb");
    device_read_facts(&map);
    assert_true(map.facts.no_disks);
    close(map.uevents_fd);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_map_without_disks_tells_nothing),
        TEST(test_unmap_that_is_enabled_later_is_used),
        TEST(test_cache_of_one_disk_counts),
        TEST(test_map_below_a_volume_discards_its_flushes),
        TEST(test_new_table_voids_a_ticket),
        TEST(test_only_the_topology_waits_for_a_uevent),
        TEST(test_offloads_that_exceed_a_disk_are_not_used),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
