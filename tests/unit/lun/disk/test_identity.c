/* SPDX-License-Identifier: BSD-3-Clause */
/* Names of LUNs: the same LUN is called the same, whoever told, and another one
 * is not. */
#include "tests/unit/lun/disk/fake_sysfs.h"

#include <sys/sysmacros.h>

#include "lun/disk/dm.h"
#include "lun/disk/identity.h"

#define NAA6 "\x60\x01\x40\x50\x12\x34\x56\x78\x9a\xbc\xde\xf0\x01\x02\x03\x04"

/* A page in the making. */
static struct {
    uint8_t bytes[256];
    size_t len;
} page;

static void
begin(void)
{
    memset(&page, 0, sizeof page);
    page.bytes[1] = 0x83;
    page.len = 4;
}

static void
add(unsigned code_set, unsigned association, unsigned type, const char *data,
    size_t len)
{
    uint8_t *d = page.bytes + page.len;

    d[0] = (uint8_t)code_set;
    d[1] = (uint8_t)(association << 4 | type);
    d[3] = (uint8_t)len;
    memcpy(d + 4, data, len);
    page.len += 4 + len;
    page.bytes[3] = (uint8_t)(page.len - 4);
}

/* From a copy of exactly its length, so that reading further is found out. */
static int
parse(size_t len, char id[LUN_ID_MAX])
{
    uint8_t *copy = malloc(len ? len : 1);
    int err;

    assert_non_null(copy);
    memcpy(copy, page.bytes, len);
    err = identity_from_vpd83(copy, len, id);
    free(copy);
    return err;
}

static void
test_identity_as_people_type_it(void **state)
{
#define DIGITS "600140512345678901234567890abcde"
    static const struct {
        const char *typed, *id;
    } names[] = {
        {"naa." DIGITS, "naa." DIGITS},
        {"NAA.600140512345678901234567890ABCDE", "naa." DIGITS},
        {"3" DIGITS, "naa." DIGITS},
        {DIGITS, "naa." DIGITS},
        {"0x" DIGITS, "naa." DIGITS},
        {"wwn-0x" DIGITS, "naa." DIGITS},
        {"scsi-3" DIGITS, "naa." DIGITS},
        {"/dev/disk/by-id/wwn-0x" DIGITS, "naa." DIGITS},
        {"/dev/disk/by-id/dm-uuid-mpath-3" DIGITS, "naa." DIGITS},
        {"60:01:40:51:23:45:67:89:01:23:45:67:89:0a:bc:de", "naa." DIGITS},
        {"3500a075112345678", "naa.500a075112345678"},
        {"0x500a075112345678", "naa.500a075112345678"},
        {"20025385b21400001", "eui.0025385b21400001"},
        {"nvme-eui.0025385b21400001", "eui.0025385b21400001"},
        {"1IET_00010001", "t10.IET_00010001"},
        /* ours stay as they are */
        {"t10.IET_00010001", "t10.IET_00010001"},
        {"block.LVM-AbC1", "block.LVM-AbC1"},
        {"host2.vdb", "host2.vdb"},
        {"file.0123456789abcdef.77", "file.0123456789abcdef.77"},
        {"naa." DIGITS ".1048576", "naa." DIGITS ".1048576"},
        {"iqn.2001-04.x:Y", "iqn.2001-04.x:Y"},
        {"nonsense", "nonsense"},
        {"", ""},
    };
    char id[LUN_ID_MAX];

    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        identity_from_typed(names[i].typed, id);
        if (strcmp(id, names[i].id) != 0)
            fail_msg("%s is taken for %s", names[i].typed, id);
    }
}

static void
test_naa6_wins(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    begin();
    add(2, 0, 1, "IET     00010001", 16);
    add(1, 0, 2, "\x01\x02\x03\x04\x05\x06\x07\x08", 8);
    add(1, 0, 3, "\x50\x01\x40\x50\x12\x34\x56\x78", 8);
    add(1, 0, 3, NAA6, 16);
    assert_int_equal(parse(page.len, id), 0);
    assert_string_equal(id, "naa.60014050123456789abcdef001020304");
}

static void
test_ports_names_are_not_the_luns(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    begin();
    add(1, 1, 3, NAA6, 16);
    assert_int_equal(parse(page.len, id), -ENOENT);
    add(1, 0, 2, "\x01\x02\x03\x04\x05\x06\x07\x08", 8);
    assert_int_equal(parse(page.len, id), 0);
    assert_string_equal(id, "eui.0102030405060708");
}

static void
test_t10_name_is_trimmed(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    begin();
    add(2, 0, 1,
        " IET     0001\x01"
        "0001   ",
        21);
    assert_int_equal(parse(page.len, id), 0);
    assert_string_equal(id, "t10.IET_0001_0001");
}

static void
test_scsi_name_is_in_lower_case(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    begin();
    add(3, 0, 8, "eui.0102030405060708ABCD\0\0\0\0", 28);
    assert_int_equal(parse(page.len, id), 0);
    assert_string_equal(id, "eui.0102030405060708abcd");
}

static void
test_other_pages_are_refused(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    begin();
    page.bytes[1] = 0x80;
    assert_int_equal(parse(4, id), -EINVAL);
    assert_int_equal(parse(3, id), -EINVAL);
    assert_int_equal(parse(0, id), -EINVAL);
}

static void
test_cut_off_page_gives_what_is_whole(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    begin();
    add(1, 0, 2, "\x01\x02\x03\x04\x05\x06\x07\x08", 8);
    add(1, 0, 3, NAA6, 16);
    for (size_t len = 4; len < page.len; len++)
        assert_int_equal(parse(len, id), len < 16 ? -ENOENT : 0);
    assert_string_equal(id, "eui.0102030405060708");
}

static void
test_descriptors_that_lie_about_their_length(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    begin();
    add(1, 0, 3, "", 0);
    add(1, 0, 3, "\x60", 1);
    assert_int_equal(parse(page.len, id), -ENOENT);
    page.bytes[11] = 255;
    assert_int_equal(parse(page.len, id), -ENOENT);
    page.bytes[2] = 255;
    assert_int_equal(parse(page.len, id), -ENOENT);
}

static void
test_long_names_fit(void **state)
{
    char id[LUN_ID_MAX], text[200];

    (void)state;
    memset(text, 'x', sizeof text);
    begin();
    add(2, 0, 1, text, 200);
    assert_int_equal(parse(page.len, id), 0);
    assert_in_range(strlen(id), 100, LUN_ID_MAX - 1);
}

struct same {
    const char *told, *id; /* id NULL: no name */
};

static void
test_multipath_names_are_the_same(void **state)
{
    const struct same names[] = {
        {"mpath-360014050123456789abcdef001020304",
         "naa.60014050123456789abcdef001020304"},
        {"mpath-20102030405060708", "eui.0102030405060708"},
        {"mpath-1IET_00010001", "t10.IET_00010001"},
        {"mpath-uuid.1234-5678", "uuid.1234-5678"},
        {"mpath-eui.0102030405060708", "eui.0102030405060708"},
        {"LVM-abcdef", NULL},
        {"mpath-", NULL},
        {"mpath-Sserial", NULL},
    };
    char id[LUN_ID_MAX];

    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        int err = identity_from_dm_uuid(names[i].told, id);

        assert_int_equal(err, names[i].id ? 0 : -ENOENT);
        if (names[i].id)
            assert_string_equal(id, names[i].id);
    }
}

static void
test_kernel_names_are_the_same(void **state)
{
    char id[LUN_ID_MAX];

    (void)state;
    assert_int_equal(identity_from_wwid("t10.IET     00010001  ", id), 0);
    assert_string_equal(id, "t10.IET_00010001");
    assert_int_equal(identity_from_wwid("naa.60014050AA", id), 0);
    assert_string_equal(id, "naa.60014050aa");
    assert_int_equal(identity_from_wwid("", id), -ENOENT);
}

/* ---- devices ----------------------------------------------------- */

static dev_t opened; /* what the descriptor is said to be */
static uint64_t map_start;

int __wrap_fstat(int fd, struct stat *st);
int __wrap_dm_read_start(dev_t dev, uint64_t *start);

int
__wrap_fstat(int fd, struct stat *st)
{
    (void)fd;
    *st = (struct stat){.st_mode = S_IFBLK, .st_rdev = opened};
    return 0;
}

int
__wrap_dm_read_start(dev_t dev, uint64_t *start)
{
    assert_true(dev == opened);
    *start = map_start;
    return map_start ? 0 : -EACCES;
}

static int
setup(void **state)
{
    if (fixture_setup(state) != 0)
        return -1;
    fake_sysfs_use();
    return 0;
}

/* The disk 252:MINOR, and one attribute of it. */
static void
make_disk(const char *name, unsigned minor, const char *attribute,
          const char *value)
{
    char text[128];

    snprintf(text, sizeof text, "252:%u", minor);
    fake_sysfs_device(name, text);
    snprintf(text, sizeof text, "class/block/%s/%s", name, attribute);
    fake_sysfs_put(text, value);
}

/* Its first partition, with the next number. */
static void
make_partition(const char *disk, unsigned minor, const char *start)
{
    char part[32], inside[64], link[512];

    snprintf(part, sizeof part, "%s1", disk);
    snprintf(inside, sizeof inside, "%s/%s", disk, part);
    make_disk(inside, minor + 1, "start", start);
    snprintf(link, sizeof link, "%s/class/block/%s", sysfs_root, part);
    assert_int_equal(symlink(inside, link), 0);
}

static void
assert_id(unsigned host, unsigned minor, const char *id)
{
    char got[LUN_ID_MAX];

    opened = makedev(252, minor);
    assert_int_equal(identity_of_fd(-1, host, got), 0);
    assert_string_equal(got, id);
}

/* vdb here may be any other disk there. */
static void
test_disk_without_a_name_is_its_hosts(void **state)
{
    (void)state;
    make_disk("vdb", 16, "serial", "");
    make_partition("vdb", 16, "2048");
    make_disk("rbd0", 32, "size", "2048");
    make_disk("dm-3", 48, "dm/name", "store");
    assert_id(1, 16, "host1.vdb");
    assert_id(2, 16, "host2.vdb");
    assert_id(2, 17, "host2.vdb1");
    assert_id(2, 32, "host2.rbd0");
    assert_id(2, 48, "host2.store");
}

static void
test_serial_number_is_a_name(void **state)
{
    (void)state;
    make_disk("vdb", 16, "serial", "vm store");
    make_disk("vdc", 32, "serial", "vm store");
    assert_id(1, 16, "serial.vm_store");
    assert_id(2, 32, "serial.vm_store");
}

static void
test_partition_is_not_its_disk(void **state)
{
    (void)state;
    make_disk("sdb", 16, "device/wwid", "naa.6001405");
    make_partition("sdb", 16, "2048");
    make_disk("sdc", 32, "device/wwid", "naa.6001405");
    make_partition("sdc", 32, "4096");
    assert_id(1, 16, "naa.6001405");
    assert_id(1, 17, "naa.6001405.1048576");
    assert_id(1, 33, "naa.6001405.2097152");
}

static void
test_partition_of_a_map(void **state)
{
    (void)state;
    make_disk("dm-1", 1, "dm/uuid", "part1-mpath-36001405");
    make_disk("dm-2", 2, "dm/uuid", "part1-devnode_252:16_Wh5pYvM");
    map_start = 1048576;
    assert_id(1, 1, "naa.6001405.1048576");
    assert_id(1, 2, "host1.dm-2");
    map_start = 0;
    assert_id(1, 1, "host1.dm-1");
}

static void
test_other_maps(void **state)
{
    (void)state;
    make_disk("dm-1", 1, "dm/uuid", "LVM-JX6ziE");
    make_disk("dm-2", 2, "dm/uuid", "CRYPT-LUKS2-1234-secret");
    make_disk("dm-3", 3, "dm/uuid", "CRYPT-PLAIN-secret");
    make_disk("dm-4", 4, "dm/uuid", "");
    assert_id(1, 1, "block.LVM-JX6ziE");
    assert_id(1, 2, "block.CRYPT-LUKS2-1234-secret");
    assert_id(1, 3, "host1.dm-3");
    assert_id(1, 4, "host1.dm-4");
}

#define on_sysfs(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

static void
test_a_map_is_found_by_any_name(void **state)
{
    (void)state;
    make_disk("dm-7", 7, "dm/uuid", "mpath-36001405012345678");
    assert_true(identity_may_have_map("naa.6001405012345678"));
    assert_false(identity_may_have_map("naa.6001405012345679"));
    assert_false(identity_may_have_map(nullptr));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_identity_as_people_type_it),
        cmocka_unit_test(test_naa6_wins),
        cmocka_unit_test(test_ports_names_are_not_the_luns),
        cmocka_unit_test(test_t10_name_is_trimmed),
        cmocka_unit_test(test_scsi_name_is_in_lower_case),
        cmocka_unit_test(test_other_pages_are_refused),
        cmocka_unit_test(test_cut_off_page_gives_what_is_whole),
        cmocka_unit_test(test_descriptors_that_lie_about_their_length),
        cmocka_unit_test(test_long_names_fit),
        cmocka_unit_test(test_multipath_names_are_the_same),
        cmocka_unit_test(test_kernel_names_are_the_same),
        on_sysfs(test_disk_without_a_name_is_its_hosts),
        on_sysfs(test_serial_number_is_a_name),
        on_sysfs(test_partition_is_not_its_disk),
        on_sysfs(test_partition_of_a_map),
        on_sysfs(test_other_maps),
        on_sysfs(test_a_map_is_found_by_any_name),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
