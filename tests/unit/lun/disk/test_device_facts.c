/* SPDX-License-Identifier: BSD-3-Clause */
/* What is believed of a multipath device while its disks come and go. */
#include "tests/unit/lun/disk/fake_sysfs.h"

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
    fake_sysfs_put(QUEUE "physical_block_size", "4096");
    fake_sysfs_put(QUEUE "write_cache", "write back");
    fake_sysfs_put(QUEUE "discard_max_bytes", "0");
    map = (struct device){.name = "dm-3", .multipath = true};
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
    assert_true(map.facts.no_disks && map.facts.write_cache && !map.fua);
    fake_sysfs_path("dm-3", "sdd", "8:48", "running");
    assert_true(device_read_facts(&map));
    assert_true(!map.facts.no_disks && !map.facts.write_cache && map.fua);
}

static void
test_unmap_that_is_enabled_later_is_used(void **state)
{
    (void)state;
    assert_false(device_read_facts(&map) || map.facts.can_trim);
    map.no_punch = true;
    fake_sysfs_put(QUEUE "discard_max_bytes", "1048576");
    fake_sysfs_put(QUEUE "discard_granularity", "65536");
    assert_true(device_read_facts(&map));
    assert_true(map.facts.can_trim && !map.no_discard && !map.no_punch);
    assert_int_equal(map.facts.topology.discard, 65536);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_map_without_disks_tells_nothing),
        TEST(test_unmap_that_is_enabled_later_is_used),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
