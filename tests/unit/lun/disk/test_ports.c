/* SPDX-License-Identifier: BSD-3-Clause */
/* A path is known by its ports, whatever Linux calls its disk. */
#include "tests/unit/lun/disk/fake_sysfs.h"

#include "lun/disk/ports.h"

static void
put(const char *disk, const char *below_host, const char *value)
{
    char attribute[256];

    snprintf(attribute, sizeof attribute, "devices/%s/%s", disk, below_host);
    fake_sysfs_put(attribute, value);
}

static uint64_t
attach(const char *disk)
{
    char link[512];
    char target[512];

    put(disk, "port/target/lun/state", "running");
    snprintf(link, sizeof link, "%s/class/block/%s/device", sysfs_root, disk);
    snprintf(target, sizeof target, "%s/devices/%s/port/target/lun", sysfs_root,
             disk);
    fake_sysfs_folders(link);
    assert_int_equal(symlink(target, link), 0);
    return ports_of_disk(disk);
}

static uint64_t
fibre_channel(const char *disk, const char *initiator, const char *target)
{
    put(disk, "fc_host/host1/port_name", initiator);
    put(disk, "port/fc_remote_ports/rport-1:0-0/port_name", target);
    return attach(disk);
}

static uint64_t
iscsi(const char *disk, unsigned session, const char *group)
{
    char attribute[128];

    snprintf(attribute, sizeof attribute,
             "port/iscsi_session/session%u/targetname", session);
    put(disk, attribute, "iqn.2026-11.test:array");
    snprintf(attribute, sizeof attribute, "port/iscsi_session/session%u/tpgt",
             session);
    put(disk, attribute, group);
    return attach(disk);
}

static void
test_fibre_channel_path_depends_only_on_its_wwpns(void **state)
{
    uint64_t path;

    (void)state;
    fake_sysfs_use();
    path = fibre_channel("sda", "0x10", "0x20");
    assert_int_equal(fibre_channel("sdb", "0x10", "0x20"), path);
    assert_int_not_equal(fibre_channel("sdc", "0x11", "0x20"), path);
    assert_int_not_equal(fibre_channel("sdd", "0x10", "0x21"), path);
}

static void
test_new_iscsi_session_is_another_path(void **state)
{
    uint64_t path;

    (void)state;
    fake_sysfs_use();
    path = iscsi("sda", 1, "1");
    assert_int_equal(iscsi("sdb", 1, "1"), path);
    assert_int_not_equal(iscsi("sdc", 2, "1"), path);
    assert_int_not_equal(iscsi("sdd", 1, "2"), path);
}

#define test(f)                                                                \
    cmocka_unit_test_setup_teardown(f, fixture_setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_fibre_channel_path_depends_only_on_its_wwpns),
        test(test_new_iscsi_session_is_another_path),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
