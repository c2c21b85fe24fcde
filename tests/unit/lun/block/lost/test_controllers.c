/* SPDX-License-Identifier: BSD-3-Clause */
/* Which changes of an NVMe subsystem count as the loss of a controller. */
#include "tests/unit/lun/disk/fake_sysfs.h"

#include "lun/block/lost/controllers.h"

#define SUBSYSTEM "class/block/nvme0n1/device/"

static const struct block_slaves disks = {.n = 1, .names = {"nvme0n1"}};
static struct controllers controllers;

static void
list_first_controller(void)
{
    fake_sysfs_use();
    fake_sysfs_put(SUBSYSTEM "iopolicy", "numa");
    fake_sysfs_put(SUBSYSTEM "nvme0/state", "live");
    fake_sysfs_put(SUBSYSTEM "nvme0/nvme0c0n1/ana_state", "optimized");
    controllers = (struct controllers){};
    assert_false(controllers_list(&controllers, &disks));
}

static void
test_controller_is_watched_before_it_has_a_path([[maybe_unused]] void **state)
{
    list_first_controller();
    fake_sysfs_put(SUBSYSTEM "nvme1/state", "live");
    assert_false(controllers_list(&controllers, &disks));
    fake_sysfs_put(SUBSYSTEM "nvme1/state", "resetting");
    assert_true(controllers_list(&controllers, &disks));
    controllers_fini(&controllers);
}

static void
test_first_connection_is_no_loss([[maybe_unused]] void **state)
{
    list_first_controller();
    fake_sysfs_put(SUBSYSTEM "nvme1/state", "connecting");
    assert_false(controllers_list(&controllers, &disks));
    controllers_fini(&controllers);
}

static void
test_new_controller_that_has_had_a_path_is_lost([[maybe_unused]] void **state)
{
    list_first_controller();
    fake_sysfs_put(SUBSYSTEM "nvme1/state", "connecting");
    fake_sysfs_put(SUBSYSTEM "nvme1/nvme0c1n1/ana_state", "optimized");
    assert_true(controllers_list(&controllers, &disks));
    controllers_fini(&controllers);
}

#define TEST(name)                                                             \
    cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_controller_is_watched_before_it_has_a_path),
        TEST(test_first_connection_is_no_loss),
        TEST(test_new_controller_that_has_had_a_path_is_lost),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
