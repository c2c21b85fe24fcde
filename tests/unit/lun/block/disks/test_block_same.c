/* SPDX-License-Identifier: BSD-3-Clause */
/* A kernel device that may be another volume, or is one.
 *
 * The device is a file that is said to be map dm-3 of the disks sdb, 3:0:0:1,
 * and sdc, 4:0:0:1; who they are is a variable. */
#include "tests/unit/lun/disk/fake_sysfs.h"
#include "tests/unit/lun/disk/fake_uevents.h"

#include <stdatomic.h>
#include <sys/sysmacros.h>

#include "common/thread.h"
#include "lun/block/disks/disks.h"
#include "lun/block/disks/fail_path.h"
#include "lun/disk/device.h"
#include "lun/block/base/map_job.h"
#include "lun/disk/dm.h"
#include "lun/disk/identity.h"
#include "lun/lun_impl.h"

#define MIB   (1u << 20)
#define OURS  "naa.60000000000000000000000000000001"
#define OTHER "naa.60000000000000000000000000000002"

static struct {
    pthread_mutex_t lock;
    /* guarded by lock */
    const char *id[2]; /* of sdb, of sdc; NULL: no answer; "": no LUN there */
    unsigned asked[2];
} disks = {.lock = PTHREAD_MUTEX_INITIALIZER};

static atomic_bool gone;                   /* once */
static atomic_bool failed[2];              /* in the map */
static atomic_bool hangs[2];               /* its answer is delayed */
static atomic_uint map_ms;                 /* that a reading of the map takes */
static atomic_uint slow_begun, slow_ended; /* such readings */
static atomic_bool freeze_next, frozen;    /* a command that fails a path */

int __wrap_dm_read(dev_t dev, struct dm_map *m);
int __wrap_dm_fail_path(dev_t dev, dev_t path);

int
__wrap_dm_read(dev_t dev, struct dm_map *m)
{
    unsigned ms = map_ms;

    (void)dev;
    slow_begun += ms > 0;
    usleep(ms * 1000);
    slow_ended += ms > 0;
    *m = (struct dm_map){.npaths = 2};
    m->paths[0] = (struct dm_path){.dev = makedev(8, 16), .active = !failed[0]};
    m->paths[1] = (struct dm_path){.dev = makedev(8, 32), .active = !failed[1]};
    return 0;
}

int
__wrap_dm_fail_path(dev_t dev, dev_t path)
{
    if (dev != makedev(253, 3))
        return -ENXIO;
    if (atomic_exchange(&freeze_next, false))
        for (frozen = true; frozen;)
            usleep(1000);
    failed[path == makedev(8, 32)] = true;
    return 0;
}

struct device *__real_device_open(const char *path, bool readonly,
                                  unsigned host);
struct device *__wrap_device_open(const char *path, bool readonly,
                                  unsigned host);
int __wrap_device_refresh(struct device *d, const char *path, bool *grown);
int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, ...);
int __wrap_identity_of_disk(int fd, char id[LUN_ID_MAX]);

struct device *
__wrap_device_open(const char *path, bool readonly, unsigned host)
{
    struct device *d = __real_device_open(path, readonly, host);

    assert_non_null(d);
    d->file = false;
    d->multipath = true;
    strcpy(d->name, "dm-3");
    return d;
}

int
__wrap_device_refresh(struct device *d, const char *path, bool *grown)
{
    (void)d;
    (void)path;
    *grown = false;
    return atomic_exchange(&gone, false) ? -ENODEV : 0;
}

int
__wrap_open(const char *path, int flags, ...)
{
    if (strcmp(path, "/dev/sdb") == 0)
        path = fixture_path("sdb");
    else if (strcmp(path, "/dev/sdc") == 0)
        path = fixture_path("sdc");
    return __real_open(path, flags, 0600);
}

int
__wrap_identity_of_disk(int fd, char id[LUN_ID_MAX])
{
    char link[64], path[256] = "";
    const char *told;
    unsigned which;

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    assert_true(readlink(link, path, sizeof path - 1) > 0);
    which = path[strlen(path) - 1] == 'c';
    pthread_mutex_lock(&disks.lock);
    disks.asked[which]++;
    told = disks.id[which];
    pthread_mutex_unlock(&disks.lock);
    while (hangs[which])
        usleep(1000);
    if (!told)
        return -ENOLINK;
    if (!*told)
        return -EOPNOTSUPP;
    strcpy(id, told);
    return 0;
}

static void
set_id(unsigned which, const char *id)
{
    pthread_mutex_lock(&disks.lock);
    disks.id[which] = id;
    pthread_mutex_unlock(&disks.lock);
}

static unsigned
asked(unsigned which)
{
    unsigned n;

    pthread_mutex_lock(&disks.lock);
    n = disks.asked[which];
    pthread_mutex_unlock(&disks.lock);
    return n;
}

/* What the kernel read when it found the disk: VPD page 83h. */
static void
put_page(const char *disk)
{
    static const uint8_t page[24] = {0,    0x83, 0, 20, 1, 3, 0, 16,
                                     0x60, 0,    0, 0,  0, 0, 0, 0,
                                     0,    0,    0, 0,  0, 0, 0, 1};
    char path[256];
    FILE *f;

    snprintf(path, sizeof path, "%s/class/block/%s/device/vpd_pg83", sysfs_root,
             disk);
    f = fopen(path, "we");
    assert_non_null(f);
    assert_int_equal(fwrite(page, 1, sizeof page, f), sizeof page);
    assert_int_equal(fclose(f), 0);
}

static struct lun *l;
static struct lun_queue *q;

static void
open_lun(void)
{
    struct lun_options opt = fixture_options(fixture_file("disk", MIB));

    fake_uevents_start();
    opt.multipathd = "nobody-listens-here";
    l = lun_create(&opt);
    assert_non_null(l);
    eventually(status_of(l).size > 0);
    q = lun_queue_create(l);
    assert_non_null(q);
}

static void
close_lun(void)
{
    lun_queue_destroy(q);
    lun_destroy(l, soon());
    close(heard.fd);
}

static int
setup(void **state)
{
    if (fixture_setup(state) != 0)
        return -1;
    fake_sysfs_use();
    fake_sysfs_path("dm-3", "sdb", "8:16", "running");
    fake_sysfs_path("dm-3", "sdc", "8:32", "running");
    fake_sysfs_put("class/block/sdb/device/scsi_device/3:0:0:1/x", "");
    fake_sysfs_put("class/block/sdc/device/scsi_device/4:0:0:1/x", "");
    fake_sysfs_put("class/block/dm-3/dm/uuid", "mpath-3");
    fake_sysfs_put("class/block/dm-3/dev", "253:3");
    fake_sysfs_put("class/block/sdb/dev", "8:16");
    fake_sysfs_put("class/block/sdc/dev", "8:32");
    fake_sysfs_put("class/block/sdb/holders/dm-3", "");
    fake_sysfs_put("class/block/sdc/holders/dm-3", "");
    put_page("sdb");
    put_page("sdc");
    fixture_file("sdb", MIB);
    fixture_file("sdc", MIB);
    disks.asked[0] = disks.asked[1] = 0;
    disks.id[0] = disks.id[1] = OURS;
    failed[0] = failed[1] = false;
    open_lun();
    eventually(asked(0) == 1 && asked(1) == 1);
    assert_int_equal(carry_out(q, LUN_READ, 0, 4096, 0), 0);
    disks.asked[0] = disks.asked[1] = 0;
    return 0;
}

static int
teardown(void **state)
{
    hangs[0] = hangs[1] = frozen = false;
    close_lun();
    return fixture_teardown(state);
}

static int
write_block(void)
{
    return carry_out(q, LUN_WRITE, 0, 4096, 'x');
}

/* The first byte of the volume. */
static int
content(void)
{
    int fd = open(fixture_path("disk"), O_RDONLY | O_CLOEXEC), got;
    char c = 0;

    got = (int)read(fd, &c, 1);
    close(fd);
    return got == 1 ? c : -1;
}

static void
assert_answer_of_sdb_releases_write(void)
{
    struct lun_io *done;

    hangs[0] = false;
    assert_int_equal(lun_reap(q, &done, 1, soon()), 1);
    assert_int_equal(done->error, 0);
    assert_false(failed[0]);
    lun_io_put(done);
}

/* As another process does, for which both disks have confirmed or are good. */
static int
fail_as_rival(const char *disk)
{
    const struct block_slaves both = {.n = 2, .names = {"sdb", "sdc"}};
    struct device *d = block_device(l->b);
    int err = block_fail_path(l->b, d, disk, &both);

    device_put(d);
    return err;
}

static void *
run_rival(void *disk)
{
    fail_as_rival(disk);
    return nullptr;
}

/* The rival has read the table, and stops before its command takes effect. */
static pthread_t
freeze_rival(const char *disk)
{
    pthread_t rival;

    freeze_next = true;
    assert_int_equal(thread_start(&rival, run_rival, (void *)disk), 0);
    eventually(frozen);
    return rival;
}

/* ---- tests ------------------------------------------------------- */

static void
test_reset_of_the_same_volume_is_no_trouble(void **state)
{
    (void)state;
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) == 1);
    assert_int_equal(write_block(), 0);
    assert_int_equal(content(), 'x');
    assert_int_equal(asked(1), 0);
    assert_true(status_of(l).known);
}

static void
test_nothing_is_sent_until_the_last_path_has_confirmed(void **state)
{
    struct lun_io *io = request(q, LUN_WRITE, 0, 4096, 'x'), *done;

    (void)state;
    failed[1] = true;
    set_id(0, NULL);
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    lun_submit(q, io);
    assert_int_equal(lun_reap(q, &done, 1, clock_ms() + 300), 0);
    assert_int_equal(content(), 0);
    set_id(0, OURS);
    assert_int_equal(lun_reap(q, &done, 1, soon()), 1);
    assert_int_equal(done->error, 0);
    assert_int_equal(content(), 'x');
    lun_io_put(done);
}

static void
test_another_volume_is_not_used_until_the_lun_is_back(void **state)
{
    (void)state;
    set_id(0, OTHER);
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(status_of(l).wrong_id);
    assert_int_equal(write_block(), -ESTALE);
    assert_int_equal(lun_register(l, soon()), -ESTALE);
    assert_int_equal(content(), 0);
    set_id(0, OURS);
    eventually(!status_of(l).wrong_id);
    assert_int_equal(write_block(), 0);
    assert_int_equal(content(), 'x');
}

/* One disk is told about, but all that the target has may have changed. */
static void
test_new_mapping_concerns_all_of_a_target(void **state)
{
    (void)state;
    set_id(1, OTHER);
    tell(UEVENT_VOLUME, "5:0:0:", "");
    tell(UEVENT_VOLUME, "4:0:0:11", "");
    tell(UEVENT_VOLUME, "4:0:0:", "");
    eventually(status_of(l).wrong_id);
    assert_int_equal(asked(0), 0);
}

/* multipathd takes the disk out, and the map has the LUN alone again. */
static void
test_disk_that_is_taken_away_is_no_trouble_any_more(void **state)
{
    (void)state;
    set_id(1, OTHER);
    tell(UEVENT_VOLUME, "4:0:0:1", "");
    eventually(status_of(l).wrong_id);
    fake_sysfs_remove("class/block/dm-3/slaves/sdc");
    eventually(!status_of(l).wrong_id);
    assert_int_equal(write_block(), 0);
}

/* The other disk still has it. */
static void
test_disk_without_a_lun_is_no_other_volume(void **state)
{
    (void)state;
    set_id(0, "");
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    assert_int_equal(write_block(), 0);
    set_id(0, OTHER);
    eventually(status_of(l).wrong_id);
}

/* The map goes while its disk is asked, and comes back as it was. */
static void
test_device_that_comes_in_its_place_is_asked(void **state)
{
    (void)state;
    set_id(0, OTHER);
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(status_of(l).wrong_id);
    gone = true;
    eventually(!gone);
    assert_int_equal(write_block(), -ESTALE);
    assert_int_equal(content(), 0);
    set_id(0, OURS);
    eventually(!status_of(l).wrong_id);
    assert_int_equal(write_block(), 0);
}

static void
test_disk_that_died_meanwhile_holds_nobody_up(void **state)
{
    (void)state;
    set_id(0, NULL);
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    assert_int_equal(write_block(), 0);
    set_id(0, OTHER);
    eventually(status_of(l).wrong_id);
}

/* A SAN that fails loses events: all are asked, and nobody waits for it. */
static void
test_lost_events_may_have_told_of_it(void **state)
{
    (void)state;
    set_id(0, NULL);
    lose_events();
    eventually(asked(0) > 0 && asked(1) > 0);
    assert_int_equal(write_block(), 0);
    set_id(0, OTHER);
    eventually(status_of(l).wrong_id);
}

static void
test_silent_disk_that_dm_has_failed_holds_nobody_up(void **state)
{
    (void)state;
    failed[0] = true;
    set_id(0, NULL);
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    assert_int_equal(write_block(), 0);
}

static void
test_slow_reading_of_the_map_still_counts(void **state)
{
    map_ms = 2 * MAP_JOB_MS;
    test_silent_disk_that_dm_has_failed_holds_nobody_up(state);
    map_ms = 0;
    eventually(slow_ended == slow_begun);
}

static void
test_confirmed_disk_does_not_wait_for_the_map(void **state)
{
    unsigned before = slow_ended;

    (void)state;
    map_ms = MAP_JOB_PATIENT_MS - MAP_JOB_MS;
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    assert_int_equal(write_block(), 0);
    map_ms = 0;
    assert_int_equal(slow_ended, before);
    eventually(slow_ended == slow_begun);
}

static void
test_silent_disk_is_failed_each_time_it_is_reinstated(void **state)
{
    (void)state;
    hangs[0] = true;
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    assert_int_equal(write_block(), 0);
    assert_true(failed[0]);
    failed[0] = false;
    tell(UEVENT_PATH_REINSTATED, "dm-3", "8:16");
    eventually(failed[0]);
    assert_int_equal(write_block(), 0);
    assert_false(failed[1]);
    assert_int_equal(asked(0), 1);
}

static void
test_silent_disk_stays_while_a_rival_fails_the_other(void **state)
{
    struct lun_io *io = request(q, LUN_WRITE, 0, 4096, 'x'), *done;
    pthread_t rival = freeze_rival("sdc");

    (void)state;
    hangs[0] = true;
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    lun_submit(q, io);
    pthread_join(rival, nullptr); /* it has left its job behind */
    assert_int_equal(lun_reap(q, &done, 1, clock_ms() + 300), 0);
    frozen = false;
    eventually(failed[1]);
    assert_answer_of_sdb_releases_write();
}

static void
test_frozen_rival_for_the_same_disk_delays_no_write(void **state)
{
    pthread_t rival = freeze_rival("sdb");

    (void)state;
    hangs[0] = true;
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    assert_int_equal(write_block(), 0);
    assert_true(failed[0]);
    frozen = false;
    pthread_join(rival, nullptr);
}

static void
test_substitute_counts_only_while_it_is_active(void **state)
{
    (void)state;
    assert_int_equal(fail_as_rival("sdc"), 0);
    assert_int_equal(fail_as_rival("sdb"), -EBUSY);
    assert_false(failed[0]);
    failed[1] = false;
    assert_int_equal(fail_as_rival("sdb"), 0);
    assert_true(failed[0]);
}

static void
test_silent_disk_gets_no_reservation_commands(void **state)
{
    struct device *d = block_device(l->b);
    struct block_slaves good;

    (void)state;
    set_id(0, NULL);
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(block_good_disks(l->b, d, &good) && good.n == 1);
    assert_string_equal(good.names[0], "sdc");
    set_id(0, OURS);
    eventually(block_good_disks(l->b, d, &good) && good.n == 2);
    device_put(d);
}

static void
test_late_answer_counts_and_a_standby_path_is_no_substitute(void **state)
{
    struct lun_io *io = request(q, LUN_WRITE, 0, 4096, 'x'), *done;

    (void)state;
    fake_sysfs_put("class/block/sdc/device/access_state", "standby");
    hangs[0] = true;
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    set_id(0, NULL); /* a second question would get no answer */
    lun_submit(q, io);
    assert_int_equal(lun_reap(q, &done, 1, clock_ms() + 1500), 0);
    assert_answer_of_sdb_releases_write();
}

static void
test_remap_before_the_start_is_noticed(void **state)
{
    (void)state;
    close_lun();
    set_id(1, OTHER);
    open_lun();
    eventually(status_of(l).wrong_id);
}

static void
test_map_that_was_opened_without_disks_is_checked(void **state)
{
    (void)state;
    close_lun();
    fake_sysfs_remove("class/block/dm-3/slaves/sdb");
    fake_sysfs_remove("class/block/dm-3/slaves/sdc");
    open_lun();
    fake_sysfs_path("dm-3", "sdb", "8:16", "running");
    set_id(0, OTHER);
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(status_of(l).wrong_id);
}

static void
test_remap_is_noticed_while_the_disks_cannot_be_listed(void **state)
{
    (void)state;
    fake_sysfs_toggle("class/block/dm-3/slaves");
    fake_sysfs_toggle("class/block/sdb/device/scsi_device");
    set_id(0, OTHER);
    tell(UEVENT_VOLUME, "3:0:0:1", "");
    eventually(asked(0) > 0);
    fake_sysfs_toggle("class/block/dm-3/slaves");
    eventually(status_of(l).wrong_id);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_reset_of_the_same_volume_is_no_trouble),
        TEST(test_nothing_is_sent_until_the_last_path_has_confirmed),
        TEST(test_another_volume_is_not_used_until_the_lun_is_back),
        TEST(test_new_mapping_concerns_all_of_a_target),
        TEST(test_disk_that_is_taken_away_is_no_trouble_any_more),
        TEST(test_disk_without_a_lun_is_no_other_volume),
        TEST(test_device_that_comes_in_its_place_is_asked),
        TEST(test_disk_that_died_meanwhile_holds_nobody_up),
        TEST(test_lost_events_may_have_told_of_it),
        TEST(test_silent_disk_that_dm_has_failed_holds_nobody_up),
        TEST(test_slow_reading_of_the_map_still_counts),
        TEST(test_confirmed_disk_does_not_wait_for_the_map),
        TEST(test_silent_disk_is_failed_each_time_it_is_reinstated),
        TEST(test_silent_disk_stays_while_a_rival_fails_the_other),
        TEST(test_frozen_rival_for_the_same_disk_delays_no_write),
        TEST(test_substitute_counts_only_while_it_is_active),
        TEST(test_silent_disk_gets_no_reservation_commands),
        TEST(test_late_answer_counts_and_a_standby_path_is_no_substitute),
        TEST(test_remap_before_the_start_is_noticed),
        TEST(test_map_that_was_opened_without_disks_is_checked),
        TEST(test_remap_is_noticed_while_the_disks_cannot_be_listed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
