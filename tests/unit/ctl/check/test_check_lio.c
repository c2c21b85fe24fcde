/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl check says of a host's iSCSI sessions with LIO. */
#include "ctl/check/check.h"
#include "health/judge/fields.h"
#include "tests/unit/lun/disk/fake_sysfs.h"

static void
set(unsigned session, const char *attribute, const char *value)
{
    char at[128];

    snprintf(at, sizeof at, "devices/session%u/iscsi_session/session%u/%s",
             session, session, attribute);
    fake_sysfs_put(at, value);
}

/* A disk below dm-3; its session's folder is two above its SCSI device. */
static void
attach(const char *disk, unsigned session)
{
    char at[256], device[256];

    snprintf(device, sizeof device, "%s/devices/session%u/target/%s/",
             sysfs_root, session, disk);
    fake_sysfs_folders(device);
    snprintf(at, sizeof at, "%s/class/block/%s/device", sysfs_root, disk);
    fake_sysfs_folders(at);
    assert_int_equal(symlink(device, at), 0);
    snprintf(at, sizeof at, "class/block/dm-3/slaves/%s", disk);
    fake_sysfs_put(at, "");
}

/* Two paths, as docs/san.md wants them. */
static int
setup(void **state)
{
    if (fixture_setup(state) != 0)
        return -1;
    fake_sysfs_use();
    for (unsigned n = 1; n <= 2; n++) {
        attach(n == 1 ? "sda" : "sdb", n);
        set(n, "initiatorname", "iqn.x:host");
        set(n, "targetname", "iqn.x:array");
        set(n, "tpgt", n == 1 ? "1" : "2");
        set(n, "immediate_data", "0");
        set(n, "fast_abort", "0");
        set(n, "lu_reset_tmo", "15");
    }
    return 0;
}

/* One warning with this text in it; NULL: none. */
static void
assert_warning(const char *device, const char *text)
{
    struct check k = {.findings = json_array(), .seen = json_object()};

    check_lio(&k, "vm1", device);
    assert_int_equal(json_array_size(k.findings), text != NULL);
    assert_int_equal(k.warnings, text != NULL);
    if (text)
        assert_non_null(
            strstr(field_text(json_array_get(k.findings, 0), "text"), text));
    json_decref(k.seen);
    json_decref(k.findings);
}

static void
test_setting_of_any_path_is_named_once(void **state)
{
    (void)state;
    assert_warning("dm-3", NULL);
    set(2, "immediate_data", "1");
    assert_warning("dm-3", "immediate_data");
    set(1, "immediate_data", "1");
    assert_warning("dm-3", "immediate_data");
}

static void
test_plain_disk_has_its_own_session_only(void **state)
{
    (void)state;
    set(1, "fast_abort", "1");
    assert_warning("sda", "fast_abort");
    assert_warning("sdb", NULL);
}

static void
test_reset_needs_ten_seconds(void **state)
{
    (void)state;
    set(1, "lu_reset_tmo", "9");
    assert_warning("dm-3", "lu_reset_tmo of a session with LIO is 9");
    set(1, "lu_reset_tmo", "10");
    assert_warning("dm-3", NULL);
}

static void
test_paths_of_one_name_in_one_portal_group(void **state)
{
    (void)state;
    set(2, "tpgt", "1");
    assert_warning("dm-3", "share a portal group");
    set(2, "initiatorname", "iqn.x:host-2");
    assert_warning("dm-3", NULL);
    set(2, "initiatorname", "iqn.x:host");
    set(2, "targetname", "iqn.x:array-2");
    assert_warning("dm-3", NULL);
}

/* Whatever their order, one of the pairs is not side by side. */
static void
test_any_two_of_three_paths_may_share(void **state)
{
    (void)state;
    attach("sdc", 3);
    set(3, "initiatorname", "iqn.x:host");
    set(3, "targetname", "iqn.x:array");
    for (unsigned alone = 1; alone <= 3; alone++) {
        for (unsigned n = 1; n <= 3; n++)
            set(n, "tpgt", n == alone ? "2" : "1");
        assert_warning("dm-3", "share a portal group");
    }
}

static void
test_two_disks_of_one_session_are_one_path(void **state)
{
    (void)state;
    attach("sdc", 1);
    assert_warning("dm-3", NULL);
}

static void
test_disks_of_other_transports_are_left_alone(void **state)
{
    (void)state;
    attach("sdc", 3);
    attach("sdd", 4);
    assert_warning("dm-3", NULL);
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_setting_of_any_path_is_named_once),
        test(test_plain_disk_has_its_own_session_only),
        test(test_reset_needs_ten_seconds),
        test(test_paths_of_one_name_in_one_portal_group),
        test(test_any_two_of_three_paths_may_share),
        test(test_two_disks_of_one_session_are_one_path),
        test(test_disks_of_other_transports_are_left_alone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
