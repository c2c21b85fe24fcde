/* SPDX-License-Identifier: BSD-3-Clause */
/* When a rescan has multipathd resize a device. */
#include <sys/sysmacros.h>

#include "lun/disk/dm.h"
#include "lun/disk/multipathd.h"
#include "lun/disk/rescan.h"
#include "tests/unit/lun/disk/fake_sysfs.h"

static char asked[64], why[200];

int __wrap_multipathd_ask(struct multipathd *m, const char *command,
                          uint64_t deadline_ms);

int
__wrap_multipathd_ask(struct multipathd *m, const char *command,
                      uint64_t deadline_ms)
{
    (void)m;
    (void)deadline_ms;
    snprintf(asked, sizeof asked, "%s", command);
    return -ECONNREFUSED;
}

int __wrap_dm_read(dev_t dev, struct dm_map *m);

/* The path 8:16 has failed. */
int
__wrap_dm_read(dev_t dev, struct dm_map *m)
{
    (void)dev;
    *m = (struct dm_map){.npaths = 1, .paths = {{.dev = makedev(8, 16)}}};
    return 0;
}

/* The multipath device has 100 sectors, and its paths have these. */
static int
rescan(const char *sda, const char *sdb)
{
    *asked = '\0';
    fake_sysfs_use();
    fake_sysfs_put("class/block/dm-3/dm/uuid", "mpath-3600");
    fake_sysfs_put("class/block/dm-3/size", "100");
    fake_sysfs_put("class/block/dm-3/slaves/sda", "");
    fake_sysfs_put("class/block/dm-3/slaves/sdb", "");
    fake_sysfs_put("class/block/sda/size", sda);
    fake_sysfs_put("class/block/sdb/size", sdb);
    fake_sysfs_put("class/block/sdb/device/rescan", "0");
    return rescan_disk("dm-3", why, sizeof why);
}

static void
test_same_size_is_only_rescanned(void **state)
{
    (void)state;
    assert_int_equal(rescan("100", "100"), 0);
    assert_int_equal(sysfs_read_number("sdb", "device/rescan"), 1);
    assert_string_equal(asked, "");
}

static void
test_smaller_lun_is_not_resized(void **state)
{
    (void)state;
    assert_int_equal(rescan("50", "50"), -ERANGE);
    assert_string_equal(asked, "");
}

static void
test_paths_that_disagree_are_not_resized(void **state)
{
    (void)state;
    assert_int_equal(rescan("200", "100"), -ERANGE);
    assert_string_equal(asked, "");
}

static void
test_missing_multipathd_is_reported(void **state)
{
    (void)state;
    assert_int_equal(rescan("200", "200"), -EIO);
    assert_string_equal(asked, "resize map dm-3");
    assert_non_null(strstr(why, "multipathd has not resized dm-3"));
}

static void
test_failed_path_is_named_and_not_rescanned(void **state)
{
    (void)state;
    fake_sysfs_use();
    fake_sysfs_put("class/block/sdb/dev", "8:16");
    assert_int_equal(rescan("100", "100"), 0);
    assert_int_equal(rescan("200", "100"), -ERANGE);
    assert_int_equal(sysfs_read_number("sdb", "device/rescan"), 0);
    assert_non_null(strstr(why, "path sdb has failed"));
}

#define test(f)                                                                \
    cmocka_unit_test_setup_teardown(f, fixture_setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_same_size_is_only_rescanned),
        test(test_smaller_lun_is_not_resized),
        test(test_paths_that_disagree_are_not_resized),
        test(test_failed_path_is_named_and_not_rescanned),
        test(test_missing_multipathd_is_reported),
    };

    return cmocka_run_group_tests_name("rescan", tests, NULL, NULL);
}
