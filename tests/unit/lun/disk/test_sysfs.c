/* SPDX-License-Identifier: BSD-3-Clause */
/* What lies below a device, as /sys tells. */
#include <sys/resource.h>

#include "tests/unit/lun/disk/fake_sysfs.h"

static int
setup(void **state)
{
    if (fixture_setup(state) != 0)
        return -1;
    fake_sysfs_use();
    return 0;
}

static void
slave(const char *map, const char *name)
{
    char at[128];

    snprintf(at, sizeof at, "class/block/%s/slaves/%s", map, name);
    fake_sysfs_put(at, "");
}

/* "sda1" stands in sda's folder, to which its entry in class/block leads. */
static void
partition(const char *disk, const char *name)
{
    char at[256], target[128], link[512];

    snprintf(at, sizeof at, "devices/%s/%s/partition", disk, name);
    fake_sysfs_put(at, "1");
    snprintf(target, sizeof target, "../../devices/%s/%s", disk, name);
    snprintf(link, sizeof link, "%s/class/block/%s", sysfs_root, name);
    assert_int_equal(symlink(target, link), 0);
}

static void
test_disk_is_made_of_nothing(void **state)
{
    char disks[4][SYSFS_NAME_MAX];

    (void)state;
    fake_sysfs_put("class/block/sda/size", "1");
    assert_int_equal(sysfs_disks("sda", disks, 4), 0);
}

/* A volume on a partition of a map of two paths, and on the map once more. */
static void
test_disks_below_maps_are_told_once(void **state)
{
    char disks[4][SYSFS_NAME_MAX];
    size_t n;

    (void)state;
    slave("dm-2", "dm-1");
    slave("dm-2", "dm-0");
    slave("dm-1", "dm-0");
    slave("dm-0", "sda");
    slave("dm-0", "sdb");
    n = sysfs_disks("dm-2", disks, 4);
    assert_int_equal(n, 2);
    assert_true(strcmp(disks[0], disks[1]) != 0);
}

static void
test_partition_below_a_volume_is_its_disk(void **state)
{
    char disks[4][SYSFS_NAME_MAX];

    (void)state;
    slave("dm-0", "sda1");
    partition("sda", "sda1");
    assert_int_equal(sysfs_disks("dm-0", disks, 4), 1);
    assert_string_equal(disks[0], "sda");
}

static void
test_map_without_paths_is_no_disk(void **state)
{
    char disks[4][SYSFS_NAME_MAX];

    (void)state;
    slave("dm-1", "dm-0");
    fake_sysfs_put("class/block/dm-0/dm/uuid", "mpath-3600");
    assert_int_equal(sysfs_disks("dm-1", disks, 4), 0);
}

static void
test_lack_of_descriptors_is_a_failure_and_absence_is_none(void **state)
{
    unsigned before = sysfs_failures();
    struct rlimit limit;

    (void)state;
    slave("dm-0", "sda");
    assert_int_equal(sysfs_slaves("dm-9", NULL, 0) + sysfs_dev("dm-9"), 0);
    assert_int_equal(sysfs_failures(), before);
    getrlimit(RLIMIT_NOFILE, &limit);
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max});
    sysfs_slaves("dm-0", NULL, 0);
    sysfs_read_number("dm-0", "slaves/sda");
    setrlimit(RLIMIT_NOFILE, &limit);
    assert_int_equal(sysfs_failures(), before + 2);
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_disk_is_made_of_nothing),
        test(test_disks_below_maps_are_told_once),
        test(test_partition_below_a_volume_is_its_disk),
        test(test_map_without_paths_is_no_disk),
        test(test_lack_of_descriptors_is_a_failure_and_absence_is_none),
    };

    return cmocka_run_group_tests_name("sysfs", tests, NULL, NULL);
}
