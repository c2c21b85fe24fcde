/* SPDX-License-Identifier: BSD-3-Clause */
/* Commands over a kernel's disk: their answers, and those that never come. */
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>
#include <linux/nvme_ioctl.h>
#include <scsi/sg.h>

#include "common/clock.h"
#include "lun/disk/sg.h"
#include "ctl/nexus/nexus.h"
#include "tests/unit/lun/disk/fake_sysfs.h"

/* The disk that SG_IO reaches: a map with two paths. */
static atomic_bool hangs;
static int claimed = -1; /* by whoever has opened it with O_EXCL last */
static sem_t let_go;
static struct nvme_passthru_cmd nvme_sent; /* the last one */
static int nvme_status;

int __wrap_open(const char *path, int flags, ...);
int __real_open(const char *path, int flags, ...);
int __wrap_fstat(int fd, struct stat *st);
int __wrap_stat(const char *path, struct stat *st);
bool __wrap_sg_is_scsi(int fd);
int __wrap_ioctl(int fd, unsigned long request, ...);

int
__wrap_open(const char *path, int flags, ...)
{
    if (strncmp(path, "/dev/", 5) != 0)
        return __real_open(path, flags);
    if (!(flags & O_EXCL))
        return __real_open("/dev/null", O_RDWR | O_CLOEXEC);
    if (fcntl(claimed, F_GETFD) >= 0) {
        errno = EBUSY;
        return -1;
    }
    claimed = __real_open("/dev/null", O_RDWR | O_CLOEXEC);
    return claimed;
}

int
__wrap_fstat(int fd, struct stat *st)
{
    (void)fd;
    *st = (struct stat){.st_mode = S_IFBLK, .st_rdev = 1};
    return 0;
}

int
__wrap_stat(const char *path, struct stat *st)
{
    (void)path;
    return __wrap_fstat(-1, st);
}

bool
__wrap_sg_is_scsi(int fd)
{
    return fd >= 0;
}

/* A read brings sevens, a write meets a unit attention. */
int
__wrap_ioctl(int fd, unsigned long request, ...)
{
    static const uint8_t sense[14] = {0x70, 0, 6, [7] = 6, [12] = 0x29, 0x03};
    struct sg_io_hdr *h;
    va_list ap;

    (void)fd;
    va_start(ap, request);
    h = va_arg(ap, struct sg_io_hdr *);
    va_end(ap);
    if (request == NVME_IOCTL_IO_CMD) {
        nvme_sent = *(struct nvme_passthru_cmd *)(void *)h;
        return nvme_status;
    }
    assert_int_equal(request, SG_IO);
    if (hangs)
        sem_wait(&let_go);
    if (h->dxfer_direction == SG_DXFER_FROM_DEV) {
        memset(h->dxferp, 7, h->dxfer_len);
        h->resid = 1;
        return 0;
    }
    h->status = 0x02;
    memcpy(h->sbp, sense, sizeof(sense));
    h->sb_len_wr = sizeof(sense);
    return 0;
}

/* ---- the tests ----------------------------------------------------------- */

static const struct lun_options options = {.device = "/dev/mapper/scratch"};

/* Device 0:1 is the multipath device dm-1, with the paths sda and sdb. */
static int
setup(void **state)
{
    fixture_setup(state);
    fake_sysfs_use();
    fake_sysfs_device("dm-1", "0:1");
    fake_sysfs_put("class/block/dm-1/dm/uuid", "mpath-36001");
    fake_sysfs_path("dm-1", "sda", "8:0", "running");
    fake_sysfs_path("dm-1", "sdb", "8:16", "running");
    return 0;
}

static void
assert_refused(void)
{
    char names[NEXUS_MAX][LUN_ID_MAX];
    char why[200] = "";
    int claim;

    assert_int_equal(nexus_paths(options.device, names, &claim, why), -EINVAL);
    assert_int_equal(claim, -1);
    assert_null(nexus_open(&options, 0, why));
}

static struct nexus *
open_path(size_t path)
{
    char why[200] = "";
    struct nexus *n = nexus_open(&options, path, why);

    assert_non_null(n);
    return n;
}

static void
run(struct nexus *n, struct nexus_command *c)
{
    uint64_t until_ms = clock_ms() + 10000;

    nexus_send(n, c);
    while (!c->done && clock_ms() < until_ms)
        nexus_poll(&n, 1, -1, until_ms);
    assert_true(c->done);
}

static void
test_paths_are_those_of_the_map(void **state)
{
    char names[NEXUS_MAX][LUN_ID_MAX];
    char why[200] = "";

    int claim;

    (void)state;
    assert_int_equal(nexus_paths("/dev/mapper/scratch", names, &claim, why), 2);
    assert_string_equal(names[strcmp(names[0], "/dev/sda") == 0], "/dev/sdb");
    close(claim);
}

static void
test_plain_disk_is_its_own_path(void **state)
{
    char names[NEXUS_MAX][LUN_ID_MAX];
    char why[200] = "";
    int claim;

    (void)state;
    fake_sysfs_device("sda", "0:1");
    assert_int_equal(nexus_paths("/dev/sda", names, &claim, why), 1);
    assert_string_equal(names[0], "/dev/sda");
    close(claim);
}

static void
test_other_device_mapper_devices_are_refused(void **state)
{
    static const char *const uuids[] = {"LVM-abc", "part1-mpath-36001",
                                        "CRYPT-LUKS2-abc", ""};

    (void)state;
    for (size_t i = 0; i < sizeof(uuids) / sizeof(*uuids); i++) {
        fake_sysfs_put("class/block/dm-1/dm/uuid", uuids[i]);
        assert_refused();
    }
}

static void
test_md_array_is_refused(void **state)
{
    (void)state;
    fake_sysfs_device("md0", "0:1");
    fake_sysfs_path("md0", "sda", "8:0", "running");
    assert_refused();
}

static void
test_partition_and_loop_device_are_refused(void **state)
{
    (void)state;
    fake_sysfs_device("sda1", "0:1");
    fake_sysfs_put("class/block/sda1/partition", "1");
    assert_refused();
    fake_sysfs_device("loop0", "0:1");
    fake_sysfs_put("class/block/loop0/loop/backing_file", "/dev/sda");
    assert_refused();
}

static void
test_multipath_device_on_part_of_a_lun_is_refused(void **state)
{
    (void)state;
    fake_sysfs_put("class/block/sdb/partition", "1");
    assert_refused();
    fake_sysfs_remove("class/block/sdb/partition");
    fake_sysfs_put("class/block/sdb/dm/uuid", "LVM-abc");
    assert_refused();
    fake_sysfs_remove("class/block/sdb/dm/uuid");
    fake_sysfs_put("class/block/dm-1/size", "2048");
    fake_sysfs_put("class/block/sdb/size", "65536");
    assert_refused();
}

static void
test_multipath_device_without_paths_is_refused(void **state)
{
    (void)state;
    fake_sysfs_remove("class/block/dm-1/slaves/sda");
    fake_sysfs_remove("class/block/dm-1/slaves/sdb");
    assert_refused();
}

/* Device 0:1 becomes namespace 1 behind controllers nvme0, nvme1 and so on;
 * each character of host_ids is the host ID of one. */
static void
nvme_namespace(const char *host_ids)
{
    char at[128];

    fake_sysfs_device("nvme0n1", "0:1");
    fake_sysfs_put("class/block/nvme0n1/nsid", "1");
    fake_sysfs_put("class/block/nvme0n1/device/iopolicy", "numa");
    for (int i = 0; host_ids[i]; i++) {
        const char id[2] = {host_ids[i]};
        size_t n = (size_t)snprintf(at, sizeof(at),
                                    "class/block/nvme0n1/device/nvme%d/", i);

        snprintf(at + n, sizeof(at) - n, "hostid");
        fake_sysfs_put(at, id);
        snprintf(at + n, sizeof(at) - n, "state");
        fake_sysfs_put(at, "live");
        snprintf(at + n, sizeof(at) - n, "nvme0c%dn1/ana_state", i);
        fake_sysfs_put(at, "optimized");
    }
}

static void
test_nvme_host_ids_play_the_two_hosts(void **state)
{
    char names[NEXUS_MAX][LUN_ID_MAX];
    char why[200] = "";
    int claim;

    (void)state;
    nvme_namespace("aaa");
    assert_int_equal(nexus_paths(options.device, names, &claim, why), 1);
    assert_string_equal(names[0], "/dev/nvme0n1");
    close(claim);
    nvme_namespace("aaba");
    assert_int_equal(nexus_paths(options.device, names, &claim, why), 4);
    assert_true(strcmp(names[0], "/dev/nvme2") == 0 ||
                strcmp(names[1], "/dev/nvme2") == 0);
    close(claim);
    /* a command to such a controller would name no namespace */
    fake_sysfs_put("class/block/nvme0n1/device/nvme2/nvme0c2n2/size", "8");
    assert_refused();
}

static void
test_nvme_write_is_translated_and_may_conflict(void **state)
{
    uint8_t data[1024] = {0};
    struct nexus_command c = {.cdb = {0x8A, 0x08, [5] = 1, [9] = 7, [13] = 2},
                              .cdb_len = 16,
                              .data = data,
                              .len = sizeof(data),
                              .writes = true};
    struct nexus *n;

    (void)state;
    nvme_namespace("a");
    n = open_path(0);
    assert_true(n->nvme);
    nvme_status = 0x4083;
    run(n, &c);
    assert_int_equal(c.status, 0x18);
    assert_int_equal(nvme_sent.opcode, 1);
    assert_int_equal(nvme_sent.nsid, 1);
    assert_int_equal(nvme_sent.cdw10, 7);
    assert_int_equal(nvme_sent.cdw11, 1);
    assert_int_equal(nvme_sent.cdw12, 1U << 30 | 1);
    nvme_status = 0x302; /* ANA inaccessible */
    run(n, &c);
    assert_int_equal(c.error, -ENOLINK);
    nexus_close(n);
}

/* Also by us, who can send commands all the same. */
static void
test_map_is_kept_from_others(void **state)
{
    char names[NEXUS_MAX][LUN_ID_MAX];
    char why[200] = "";
    int claim, none;

    (void)state;
    assert_int_equal(nexus_paths("/dev/mapper/scratch", names, &claim, why), 2);
    assert_true(nexus_paths("/dev/mapper/scratch", names, &none, why) < 0);
    assert_int_equal(none, -1);
    assert_string_equal(why, "/dev/mapper/scratch: this host uses it");
    nexus_close(open_path(1));
    close(claim);
    assert_int_equal(nexus_paths("/dev/mapper/scratch", names, &claim, why), 2);
    close(claim);
}

static void
test_answers_with_data_and_with_sense(void **state)
{
    struct nexus *n = open_path(1);
    uint8_t data[512] = {0};
    struct nexus_command c = {
        .cdb = {0x88}, .cdb_len = 16, .data = data, .len = sizeof(data)};

    (void)state;
    run(n, &c);
    assert_int_equal(c.error, 0);
    assert_int_equal(c.got, 511);
    assert_int_equal(data[510], 7);
    c.writes = true;
    run(n, &c);
    assert_int_equal(c.status, 0x02);
    assert_int_equal(c.key, 6);
    assert_int_equal(c.code, 0x2903);
    assert_false(n->renews);
    nexus_close(n);
}

/* Its thread comes back later, to a nexus and data that are gone. */
static void
test_command_that_hangs_is_left_behind(void **state)
{
    struct nexus *n = open_path(0);
    uint8_t data[512] = {0};
    struct nexus_command c = {
        .cdb = {0x88}, .cdb_len = 16, .data = data, .len = sizeof(data)};

    (void)state;
    hangs = true;
    nexus_send(n, &c);
    nexus_poll(&n, 1, -1, clock_ms() + 20);
    assert_false(c.done);
    nexus_close(n);
    assert_true(c.done);
    assert_int_equal(c.error, -ENOLINK);
    sem_post(&let_go);
    hangs = false;
    usleep(20000); /* for the sanitizers, which see what it touches */
    assert_int_equal(data[0], 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_paths_are_those_of_the_map),
        TEST(test_plain_disk_is_its_own_path),
        TEST(test_other_device_mapper_devices_are_refused),
        TEST(test_md_array_is_refused),
        TEST(test_partition_and_loop_device_are_refused),
        TEST(test_multipath_device_on_part_of_a_lun_is_refused),
        TEST(test_multipath_device_without_paths_is_refused),
        TEST(test_nvme_host_ids_play_the_two_hosts),
        TEST(test_nvme_write_is_translated_and_may_conflict),
        TEST(test_map_is_kept_from_others),
        TEST(test_answers_with_data_and_with_sense),
        TEST(test_command_that_hangs_is_left_behind),
    };

    sem_init(&let_go, 0, 0);
    return cmocka_run_group_tests_name("nexus_disk", tests, NULL, NULL);
}
