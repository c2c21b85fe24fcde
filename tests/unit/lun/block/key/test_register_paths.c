/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservations of a multipath map, path by path, while they break and come
 * back. */
#include <glob.h>
#include <stdatomic.h>

#include "tests/unit/lun/disk/fake_sysfs.h"

#include "common/link/rival.h"
#include "common/scoped.h"
#include "lun/block/key/reset.h"
#include "lun/disk/device.h"
#include "lun/disk/kept.h"
#include "lun/keys/epoch.h"
#include "lun/keys/hostlock.h"
#include "lun/keys/key.h"
#include "lun/keys/witness.h"
#include "tests/unit/lun/block/fake_pr.h"
#include "tests/unit/moved_clock.h"

#define MIB (1u << 20)

/* ---- a map of sda and sdb, which are the nexuses 1 and 2 ---------- */

/* sdb breaks when a REGISTER is to go over it. */
static bool sdb_breaks;
static atomic_bool fenced_before_sdb;  /* sda loses its key at that moment */
static atomic_uint opened_for_writing; /* paths */
static atomic_int no_lock; /* why the state folder takes none; 0: it does */
static const char *name_of_map = "dm-0";
static const char *broken_state; /* what sysfs says of it then */

struct device *__real_device_open(const char *path, bool readonly,
                                  unsigned host);
struct device *__wrap_device_open(const char *path, bool readonly,
                                  unsigned host);
int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, ...);

struct device *
__wrap_device_open(const char *path, bool readonly, unsigned host)
{
    struct device *d = __real_device_open(path, readonly, host);

    assert_non_null(d);
    d->multipath = strcmp(name_of_map, "dm-0") == 0;
    strcpy(d->name, name_of_map);
    return d;
}

int
__wrap_open(const char *path, int flags, ...)
{
    if (no_lock && strstr(path, ".held")) {
        errno = no_lock;
        return -1;
    }
    if (strncmp(path, "/dev/sd", 7) == 0 && (flags & O_ACCMODE) != O_RDONLY)
        opened_for_writing++;
    if (strcmp(path, "/dev/sda") == 0)
        return __real_open(fixture_path("disk1"), flags);
    if (strcmp(path, "/dev/sdb") != 0)
        return __real_open(path, flags, 0600);
    if (atomic_exchange(&fenced_before_sdb, false))
        LOCKED(&fake.lock, fake.keys[1] = 0);
    if (!sdb_breaks)
        return __real_open(fixture_path("disk2"), flags);
    fake_sysfs_put("class/block/sdb/device/state", broken_state);
    errno = ENXIO;
    return -1;
}

static atomic_int writes_fail; /* with this errno */
static atomic_uint writes_take_ms;

int __real_fallocate(int fd, int mode, off_t offset, off_t len);
int __wrap_fallocate(int fd, int mode, off_t offset, off_t len);

int
__wrap_fallocate(int fd, int mode, off_t offset, off_t len)
{
    moved_ms += atomic_exchange(&writes_take_ms, 0);
    errno = writes_fail;
    return writes_fail ? -1 : __real_fallocate(fd, mode, offset, len);
}

static int
setup(void **state)
{
    fake_reset();
    if (fixture_setup(state) != 0)
        return -1;
    fake_sysfs_use();
    fake_sysfs_path("dm-0", "sda", "8:0", "running");
    fake_sysfs_path("dm-0", "sdb", "8:16", "running");
    fixture_file("disk1", MIB);
    fixture_file("disk2", MIB);
    return 0;
}

static struct lun *
map(void)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));

    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    return fixture_lun(&opt);
}

/* Registered, over sda alone. */
static struct lun *
registered_without_sdb(const char *state)
{
    struct lun *l = map();

    sdb_breaks = true;
    broken_state = state;
    assert_int_equal(lun_register(l, soon()), 0);
    sdb_breaks = false;
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    return l;
}

/* ---- tests ------------------------------------------------------- */

/* Before a write goes over it, and meets a conflict. */
static void
test_path_that_broke_is_registered_when_it_is_back(void **state)
{
    struct lun *l = registered_without_sdb("transport-offline");

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], status_of(l).key);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

/* The array knows the nexus, whatever the kernel calls it now. */
static void
test_path_that_still_has_the_key_ends_no_registration(void **state)
{
    struct lun *l = registered_without_sdb("transport-offline");
    unsigned sent;

    (void)state;
    fake.keys[2] = fake.keys[1];
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), 0);
    sent = fake.registers;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(fake.registers, sent);
    assert_int_equal(status_of(l).registration_no, 1);
    lun_destroy(l, soon());
}

static void
test_key_that_is_fenced_between_two_registers_is_never_used(void **state)
{
    struct lun *l = map();

    (void)state;
    fenced_before_sdb = true;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    lun_destroy(l, soon());
}

/* udev runs its rules whenever such a descriptor is closed. */
static void
test_paths_are_not_opened_for_writing(void **state)
{
    struct lun *l = map();

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(opened_for_writing, 0);
    lun_destroy(l, soon());
}

static void
test_full_disk_keeps_nobody_from_serving(void **state)
{
    struct lun *l;

    (void)state;
    no_lock = ENOSPC;
    l = map();
    no_lock = 0;
    assert_int_equal(lun_register(l, soon()), 0);
    lun_destroy(l, soon());
}

/* -EPERM is -1, as a descriptor that is left out. */
static void
test_nobody_serves_without_a_lock_that_is_forbidden(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));

    (void)state;
    no_lock = EPERM;
    assert_null(lun_create(&opt));
    assert_int_equal(errno, EPERM);
    no_lock = 0;
}

/* One that looks good and takes no REGISTER would have us do it for ever. */
static void
test_path_that_refuses_is_left_alone(void **state)
{
    struct lun *l = registered_without_sdb("running");

    (void)state;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    lun_destroy(l, soon());
}

/* The host's other process registers in our place: where our own REGISTER did
 * not go says nothing of its key. */
static void
test_other_process_registers_the_path(void **state)
{
    struct lun *a = registered_without_sdb("transport-offline"), *b;
    struct lun_options opt = fixture_options(fixture_path("map"));

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    opt.process = "other";
    b = fixture_lun(&opt);
    assert_int_equal(lun_register(b, soon()), 0);
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(a, soon()), -EBADE);
    assert_int_equal(lun_register(a, clock_ms() + 100), -ETIMEDOUT);
    assert_int_equal(lun_check_registration(b, soon()), -EBADE);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_check_registration(a, soon()), 0);
    assert_int_equal(lun_check_registration(b, soon()), 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* ---- fencing ----------------------------------------------------- */

/* Registered on both paths; host 2 is there as well, on a path of its own. */
static struct lun *
beside_another_host(void)
{
    struct lun *l = map();

    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], fake.keys[2]);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    return l;
}

/* A map turns PREEMPT AND ABORT into PREEMPT, and says that it was done. */
static void
test_fence_goes_down_a_path(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.preempts, 0);
    assert_int_equal(fake.resets, 0);
    lun_destroy(l, soon());
}

/* The same below a partition, or a volume, on the map. */
static void
test_fence_goes_below_a_map_on_a_map(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/dm-1/slaves/dm-0", "");
    name_of_map = "dm-1";
    l = beside_another_host();
    name_of_map = "dm-0";
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.preempts, 0);
    lun_destroy(l, soon());
}

/* Nor when the lower one has no path: one may be back before the PREEMPT. */
static void
test_no_fence_goes_through_a_map_without_paths(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/dm-1/slaves/dm-0", "");
    fake_sysfs_put("class/block/dm-1/dm/uuid", "LVM-1");
    fake_sysfs_put("class/block/dm-0/dm/uuid", "mpath-1");
    name_of_map = "dm-1";
    l = beside_another_host();
    name_of_map = "dm-0";
    fake_sysfs_remove("class/block/dm-0/slaves/sda");
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    assert_int_equal(lun_fence(l, 2, soon()), -ENOLINK);
    assert_int_equal(fake.preempts, 0);
    lun_destroy(l, soon());
}

static void
volume_on_two_luns(const char *first, const char *second)
{
    struct lun *l;

    fake_sysfs_put(first, "naa.6000000000000001");
    fake_sysfs_put(second, "naa.6000000000000002");
    l = map();
    assert_int_equal(lun_register(l, soon()), -EOPNOTSUPP);
    assert_int_equal(fake.registers, 0);
    lun_destroy(l, soon());
}

static void
test_volume_on_two_luns_is_not_registered(void **state)
{
    (void)state;
    volume_on_two_luns("class/block/sda/device/wwid",
                       "class/block/sdb/device/wwid");
}

static void
test_volume_on_two_nvme_namespaces_is_not_registered(void **state)
{
    (void)state;
    volume_on_two_luns("class/block/sda/wwid", "class/block/sdb/wwid");
}

/* When it is back its reservations are not known there. */
static void
test_volume_is_on_two_luns_though_one_has_lost_its_path(void **state)
{
    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "offline");
    volume_on_two_luns("class/block/sda/device/wwid",
                       "class/block/sdb/device/wwid");
}

static void
test_volume_is_on_two_luns_though_one_has_no_path(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/dm-2/slaves/dm-0", "");
    fake_sysfs_put("class/block/dm-2/slaves/dm-1", "");
    fake_sysfs_put("class/block/dm-1/dm/uuid", "mpath-2");
    name_of_map = "dm-2";
    l = map();
    name_of_map = "dm-0";
    assert_int_equal(lun_register(l, soon()), -EOPNOTSUPP);
    assert_int_equal(fake.registers, 0);
    lun_destroy(l, soon());
}

/* Its PREEMPT AND ABORT succeeds, and leaves the victim's writes in flight. */
static void
test_linux_nvme_target_is_trusted_with_no_fence(void **state)
{
    struct lun *l;

    (void)state;
    fake_sysfs_put("class/block/sda/device/firmware_rev", "6.17.13+");
    fake_sysfs_put("class/block/sdb/device/firmware_rev", "6.17.13+");
    fake_sysfs_put("class/block/sda/nsid", "1");
    fake_sysfs_put("class/block/sdb/nsid", "1");
    fake_sysfs_put("class/block/sda/device/model", "Linux          ");
    fake_sysfs_put("class/block/sdb/device/model", "Linux          ");
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).reservation, LUN_RESERVATION_DISABLED);
    assert_int_equal(fake.type, 0);
    assert_int_equal(lun_fence(l, 2, soon()), -EPERM);
    lun_destroy(l, soon());
    fake_sysfs_put("class/block/sda/device/firmware_rev", "7.3.4+de");
    fake_sysfs_put("class/block/sdb/device/firmware_rev", "7.3.4+de");
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).reservation, LUN_RESERVATION_MADE);
    lun_destroy(l, soon());
}

/* Sections for two volumes on the multipath device. */
static void
test_second_section_on_one_lun_is_refused(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));
    struct lun *first, *sibling, *second;

    (void)state;
    fake_sysfs_put("class/block/sda/device/wwid", "t10.A/B  1");
    fake_sysfs_put("class/block/sdb/device/wwid", "t10.A/B  1");
    first = map();
    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    opt.process = "other";
    sibling = fixture_lun(&opt);
    opt.name = "second";
    second = fixture_lun(&opt);
    assert_int_equal(lun_register(first, soon()), 0);
    assert_int_equal(lun_register(sibling, soon()), 0);
    assert_int_equal(lun_register(second, soon()), -EEXIST);
    assert_int_equal(lun_check_registration(first, soon()), 0);
    lun_destroy(first, soon());
    assert_int_equal(lun_register(second, soon()), -EEXIST);
    lun_destroy(sibling, soon());
    eventually(lun_register(second, soon()) == 0);
    lun_destroy(second, soon());
}

/* 3PAR, CLARiiON: all ports of the array have one key for each of ours, so that
 * a REGISTER over one path replaces that of another. */
static void
test_array_with_a_key_for_each_hba(void **state)
{
    struct lun *l;

    (void)state;
    fake.by_hba = true;
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    fake_sysfs_put("class/block/sda/device/state", "offline");
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    fake_sysfs_put("class/block/sda/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), 0);
    fake.keys[1] = 0; /* one PREEMPT cuts all paths off */
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], status_of(l).key);
    lun_destroy(l, soon());
}

/* It answers with a conflict, which is not that the victim is gone. */
static void
test_fence_passes_over_an_unregistered_path(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.keys[1] = 0;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets, 0);
    lun_destroy(l, soon());
}

/* The key has gone by then, but nobody has said that the abort has ended. */
static void
test_path_that_dies_in_a_fence_leaves_a_reset_due(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.dying = 1;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets, 1);
    lun_destroy(l, soon());
}

static void
silence(unsigned nexus)
{
    pthread_mutex_lock(&fake.lock);
    fake.silent = nexus;
    pthread_cond_broadcast(&fake.moved);
    pthread_mutex_unlock(&fake.lock);
}

static void
test_silent_path_is_passed_over(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    silence(1);
    assert_int_equal(lun_fence(l, 2, clock_ms() + 2000), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.aborts, 1);
    silence(0);
    lun_destroy(l, soon());
}

static void
test_renamed_linux_target_gets_a_reset(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.lio_renamed = true;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.aborts, 0);
    assert_int_equal(fake.preempts, 1);
    assert_int_equal(fake.resets, 1);
    lun_destroy(l, soon());
}

/* ---- a reset that the target keeps waiting ------------------------ */

/* One waits on sda, for longer than its caller did. */
static struct lun *
with_waiting_reset(bool lio)
{
    struct lun *l = beside_another_host();

    fake.lio = lio;
    fake.refuses_abort = fake.hold_resets = true;
    do
        assert_int_equal(lun_fence(l, 2, clock_ms() + 100), -ETIMEDOUT);
    while (LOCKED(&fake.lock, fake.resets_sent) == 0);
    return l;
}

/* dropped: the nexus whose session has been given up for it; 0: none. */
static void
end_reset(unsigned dropped)
{
    SCOPED_LOCK(&fake.lock);
    fake.hold_resets = false;
    fake.dropped = dropped;
    pthread_cond_broadcast(&fake.moved);
}

static void
expect_no_second_reset(struct lun *l)
{
    assert_int_equal(lun_fence(l, 2, clock_ms() + 100), -ETIMEDOUT);
    assert_int_equal(LOCKED(&fake.lock, fake.resets_sent), 1);
}

static void
test_no_process_spends_another_path_on_a_reset(void **state)
{
    struct lun *l = with_waiting_reset(true), *other;
    struct lun_options opt = fixture_options(fixture_path("map"));

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    opt.process = "other";
    other = fixture_lun(&opt);
    assert_int_equal(lun_register(other, soon()), 0);
    expect_no_second_reset(l);
    expect_no_second_reset(other);
    end_reset(0);
    assert_int_equal(lun_fence(other, 2, soon()), 0);
    /* the first may be older than the PREEMPT, and proves nothing */
    assert_true(LOCKED(&fake.lock, fake.resets) >= 2);
    lun_destroy(other, soon());
    lun_destroy(l, soon());
}

static void
test_reset_longer_than_a_fence_may_wait_is_sent_once(void **state)
{
    struct lun *l = with_waiting_reset(false);

    (void)state;
    expect_no_second_reset(l);
    end_reset(0);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(LOCKED(&fake.lock, fake.resets_sent), 1);
    lun_destroy(l, soon());
}

static struct lun *
with_path_lost_to_a_reset(void)
{
    struct lun *l = with_waiting_reset(true);

    moved_ms += RESET_SLOW_MS + 1;
    end_reset(1);
    expect_no_second_reset(l);
    return l;
}

static void
test_next_reset_waits_for_the_path_that_the_last_one_cost(void **state)
{
    struct lun *l = with_path_lost_to_a_reset();

    (void)state;
    end_reset(0);
    time_passes(500);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    lun_destroy(l, soon());
}

static void
test_path_that_stays_lost_holds_no_reset_up_for_ever(void **state)
{
    struct lun *l = with_path_lost_to_a_reset();
    int err = -ETIMEDOUT;

    (void)state;
    for (int i = 0; err && i < 100; i++) { /* whenever its wait has begun */
        moved_ms += RESET_LOST_MS;
        err = lun_fence(l, 2, clock_ms() + 500);
    }
    assert_int_equal(err, 0);
    lun_destroy(l, soon());
}

static void
test_lost_path_of_another_array_is_not_waited_for(void **state)
{
    struct lun *l = with_waiting_reset(false);

    (void)state;
    moved_ms += RESET_SLOW_MS + 1;
    end_reset(1);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    lun_destroy(l, soon());
}

/* ---- a host's own old key ----------------------------------------- */

static struct lun *
process(const char *name, bool spoiled)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));

    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    opt.process = name;
    opt.spoiled = spoiled;
    opt.path_fence = strcmp(name, "no-path-fence") != 0;
    return fixture_lun(&opt);
}

static void
fail_a_write(struct lun *l, int error)
{
    struct lun_queue *q = lun_queue_create(l);
    struct lun_io *io = lun_io_get(q, 0);
    bool ends = error == EBADE && writes_take_ms == 0;

    lun_io_set(io, &(struct lun_command){.op = LUN_ZERO, .count = 4096}, 1);
    writes_fail = error;
    assert_true(lun_run(q, io, soon()));
    writes_fail = 0;
    assert_int_equal(io->ended, ends);
    eventually(status_of(l).registration != LUN_REGISTERED);
    lun_io_put(io);
    lun_queue_destroy(q);
}

static struct lun *
with_failed_write(const char *name)
{
    struct lun *l = process(name, false);

    fake.keys[3] = key_pack((struct key){7, 2, 1});
    assert_int_equal(lun_register(l, soon()), 0);
    fail_a_write(l, EIO);
    assert_int_equal(status_of(l).registration, LUN_UNREGISTERED);
    lun_release(l);
    return l;
}

/* The array may still hold that write on sdb, which is in this state now. */
static struct lun *
proxy_with_failed_write(const char *sdb)
{
    struct lun *l = with_failed_write("proxy");

    fake_sysfs_put("class/block/sdb/device/state", sdb);
    return l;
}

static void
serves_with_new_key(struct lun *l, uint64_t old, unsigned aborts,
                    unsigned resets)
{
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    assert_int_not_equal(fake.keys[1], old);
    assert_int_not_equal(fake.keys[2], old);
    assert_int_equal(fake.aborts, aborts);
    assert_int_equal(LOCKED(&fake.lock, fake.resets_sent), resets);
    lun_destroy(l, soon());
}

static void
resumes_without_a_command(struct lun *l)
{
    uint32_t generation = fake.generation;

    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    assert_int_equal(status_of(l).registration_no, 2);
    assert_int_equal(fake.generation, generation);
    assert_int_equal(fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static void
test_proxy_fences_its_old_key_after_a_failed_write(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");

    (void)state;
    serves_with_new_key(l, fake.keys[1], 1, 0);
}

static void
test_proxy_whose_paths_all_work_resumes_with_its_key(void **state)
{
    struct lun *l = proxy_with_failed_write("running");

    (void)state;
    resumes_without_a_command(l);
}

/* That host's abort may still be waiting for the write. */
static void
test_proxy_resets_if_another_host_took_the_dead_paths_key(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    fake.holder = fake.keys[3];
    fake.keys[1] = fake.keys[2] = 0;
    fake.generation++;
    serves_with_new_key(l, old, 0, 1);
}

static void
test_proxy_resets_if_linux_has_removed_that_path_too(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    fake.holder = fake.keys[3];
    fake.keys[1] = fake.keys[2] = 0;
    fake.generation++;
    serves_with_new_key(l, old, 0, 1);
}

/* The reset waits for the write.  No process of the host writes meanwhile. */
static void
test_proxy_waits_for_its_own_fence_over_several_tries(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];
    struct hostlock plugin;

    (void)state;
    fake.refuses_abort = fake.hold_resets = true;
    do
        assert_int_equal(lun_register(l, clock_ms() + 100), -ETIMEDOUT);
    while (LOCKED(&fake.lock, fake.resets_sent) == 0);
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    assert_int_equal(lun_register(l, clock_ms() + 100), -ETIMEDOUT);
    assert_int_equal(hostlock_open(&plugin, fixture_dir, NULL, "vm1", NULL), 0);
    assert_int_equal(hostlock_shared(&plugin, 0), -ETIMEDOUT);
    assert_true(key_is_temporary(LOCKED(&fake.lock, fake.keys[1])));
    assert_true(status_of(l).aborting);
    hostlock_close(&plugin);
    end_reset(0);
    serves_with_new_key(l, old, 0, 1);
}

static void
test_successor_of_a_proxy_fences_the_key_that_it_finds(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");

    (void)state;
    assert_true(status_of(l).spoiled);
    lun_destroy(l, soon());
    serves_with_new_key(process("proxy", true), fake.keys[1], 1, 0);
}

/* Each new key pauses the host's VMs. */
static void
test_successor_that_finds_no_key_registers_once(void **state)
{
    struct lun *l = process("proxy", true);
    uint32_t before = fake.generation;

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.generation - before, 2); /* one for each path */
    lun_destroy(l, soon());
}

static void
test_plugins_share_one_fence_of_the_old_key(void **state)
{
    struct lun *first = with_failed_write("one");
    struct lun *second = with_failed_write("two");
    uint64_t old = fake.keys[1];

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    serves_with_new_key(first, old, 1, 0);
    serves_with_new_key(second, old, 1, 0);
}

/* An ordinary failback, over one of two paths. */
static void
test_fence_that_a_peer_confirmed_is_not_repeated(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    lun_note_fence(l, LUN_FENCE_REQUESTED);
    assert_true(status_of(l).spoiled);
    fake.keys[1] = fake.keys[2] = 0;
    lun_note_fence(l, LUN_FENCE_CONFIRMED);
    serves_with_new_key(l, old, 0, 0);
}

static void
test_key_is_replaced_after_a_fence_was_requested(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    lun_note_fence(l, LUN_FENCE_REQUESTED);
    serves_with_new_key(l, fake.keys[1], 0, 0);
}

static void
test_crash_with_all_paths_working_pauses_no_other_process(void **state)
{
    struct lun *other = beside_another_host();
    struct lun *l = process("crashed", true);

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    assert_int_equal(lun_check_registration(other, soon()), 0);
    lun_destroy(l, soon());
    lun_destroy(other, soon());
}

static void
test_successor_fences_a_session_that_was_replaced(void **state)
{
    (void)state;
    lun_destroy(beside_another_host(), soon());
    fake.keys[4] = fake.keys[2];
    fake.keys[2] = 0;
    serves_with_new_key(process("crashed", true), fake.keys[1], 1, 0);
}

/* The mark, if there is one, is that of an earlier boot.  sdb is not back. */
static void
reboot_after(struct lun *l)
{
    glob_t marks;

    lun_destroy(l, soon());
    if (glob(fixture_path("*.boot"), 0, NULL, &marks) == 0)
        assert_int_equal(
            rename(marks.gl_pathv[0], fixture_path("vm1@gone.1234.boot")), 0);
    globfree(&marks);
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
}

static void
test_any_process_fences_the_keys_of_an_unclean_boot(void **state)
{
    struct lun *idle;

    (void)state;
    reboot_after(with_failed_write("gone"));
    idle = process("proxy", false);
    assert_true(status_of(idle).spoiled);
    serves_with_new_key(process("new", false), fake.keys[1], 1, 0);
    eventually(!status_of(idle).spoiled);
    lun_destroy(idle, soon());
}

static void
test_clean_reboot_fences_nothing(void **state)
{
    struct lun *l;

    (void)state;
    reboot_after(beside_another_host());
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).key, fake.keys[2]);
    lun_destroy(l, soon());
}

static bool
needs_a_fence(void)
{
    return key_may_write(fake.keys, FAKE_NEXUSES, 7, 1);
}

static void
test_clean_stop_on_lio_needs_no_fence_until_the_next_start(void **state)
{
    struct lun *l = beside_another_host(), *last = process("last", false);

    (void)state;
    fake.lio = true;
    assert_int_equal(lun_register(last, soon()), 0);
    lun_destroy(l, soon());
    assert_true(needs_a_fence());
    lun_destroy(last, soon());
    assert_false(needs_a_fence());
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_true(needs_a_fence());
    lun_destroy(l, soon());
}

static void
test_stop_after_a_failed_write_of_another_process_is_not_clean(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.lio = true;
    lun_destroy(with_failed_write("other"), soon());
    lun_destroy(l, soon());
    assert_true(needs_a_fence());
}

/* The second process sees no old key and no dead path. */
static void
test_unfinished_fence_of_another_process_takes_a_reset(void **state)
{
    struct lun *first, *second;
    uint64_t old;

    (void)state;
    reboot_after(with_failed_write("gone"));
    old = fake.keys[1];
    first = process("one", false);
    second = process("two", false);
    fake.refuses_abort = true;
    fake.reset_error = EIO;
    assert_int_equal(lun_register(first, soon()), -EIO);
    fake.reset_error = 0;
    serves_with_new_key(second, old, 0, 2);
    serves_with_new_key(first, old, 0, 2);
}

static void
test_new_keys_that_another_process_followed_are_no_loss(void **state)
{
    struct lun *l = beside_another_host();
    struct witnesses followed = {1, {fake.keys[3] + 1}};

    (void)state;
    fake.keys[1] = fake.keys[2] = 0;
    fake.keys[3] = followed.keys[0];
    assert_int_equal(witnesses_save(fixture_dir, "vm1", &followed), 0);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.resets, 0);
    lun_destroy(l, soon());
}

/* ---- a key that sessions of an earlier login have left ------------ */

static struct lun *
logged_in_anew(void)
{
    struct lun *l = beside_another_host();

    fake.keys[4] = fake.keys[1];
    fake.keys[1] = fake.keys[2] = 0;
    return l;
}

static void
test_host_that_cannot_fence_registers_anew(void **state)
{
    struct lun *l = logged_in_anew();

    (void)state;
    assert_int_equal(lun_fence(l, 2, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    lun_destroy(l, soon());
}

static void
test_host_that_cannot_reserve_registers_anew(void **state)
{
    (void)state;
    for (int lio = 0; lio < 2; lio++) {
        struct lun *l = logged_in_anew();

        fake.lio = lio;
        fake.type = 0;
        assert_int_equal(lun_register(l, soon()), 0);
        assert_int_equal(fake.holder, fake.keys[1]);
        lun_destroy(l, soon());
    }
}

/* Were it to go on when another host reserves, it would owe a LUN RESET. */
static void
test_fence_that_cannot_reserve_ends(void **state)
{
    struct lun *l = logged_in_anew();

    (void)state;
    fake.type = 0;
    fake.keys[3] = 0;
    assert_int_equal(lun_fence(l, 2, soon()), -EAGAIN);
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
    lun_destroy(l, soon());
}

/* ---- paths that cannot write --------------------------------------- */

static void
test_conflict_on_lio_renews_all_registrations_but_the_holders(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.lio = true;
    fake.holding = 1;
    fail_a_write(l, EBADE);
    serves_with_new_key(l, fake.keys[1], 0, 0);
    assert_int_equal(fake.unregistered, 1 << 2);
    assert_int_equal(key_stopped(fake.keys[2]), fake.keys[1]);
}

static struct lun *
with_no_room_for_sdb(void)
{
    struct lun *l = map();

    fake.full = 2;
    assert_int_equal(lun_register(l, soon()), 0);
    eventually(status_of(l).paths_good == 2);
    fail_a_write(l, EBADE);
    assert_int_equal(lun_register(l, soon()), -ENOKEY);
    assert_int_not_equal(status_of(l).registration, LUN_REGISTERED);
    assert_string_equal(status_of(l).keyless_path, "sdb");
    return l;
}

static void
test_host_is_unregistered_until_the_array_has_room(void **state)
{
    struct lun *l = with_no_room_for_sdb();

    (void)state;
    fake.full = 0;
    moved_ms += 1000;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    assert_string_equal(status_of(l).keyless_path, "");
    lun_destroy(l, soon());
}

static void
test_host_registers_once_the_keyless_path_is_out_of_use(void **state)
{
    struct lun *l = with_no_room_for_sdb();

    (void)state;
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    eventually(status_of(l).paths_good == 1);
    assert_int_equal(lun_register(l, soon()), 0);
    lun_destroy(l, soon());
}

/* Another process has registered while the path was still away. */
static void
test_path_that_returns_after_the_register_is_not_refused(void **state)
{
    struct lun *l = beside_another_host(), *other = process("other", false);

    (void)state;
    eventually(status_of(l).paths_good == 2);
    fail_a_write(l, EBADE);
    lun_release(l);
    fake.keys[1] = fake.keys[2] = 0;
    fake.full = 2;
    assert_int_equal(lun_register(other, soon()), 0);
    lun_destroy(other, soon());
    fake.full = 0;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    lun_destroy(l, soon());
}

static void
test_missing_capability_is_not_taken_for_the_arrays_refusal(void **state)
{
    struct lun *l = map();

    (void)state;
    fake.denied = true;
    assert_int_equal(lun_register(l, soon()), -EACCES);
    lun_destroy(l, soon());
}

/* ---- slow commands ------------------------------------------------- */

static void
test_late_reading_tells_how_long_the_next_one_needs(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "offline");
    silence(1);
    assert_int_equal(lun_check_registration(l, clock_ms()), -ETIMEDOUT);
    eventually(LOCKED(&fake.lock, fake.silenced) > 0);
    moved_ms += 8000;
    silence(0);
    eventually(status_of(l).keys_ms >= 8000);
    lun_destroy(l, soon());
}

static void *
fence_host_2_within_a_minute(void *l)
{
    return lun_fence(l, 2, clock_ms() + 60000) == 0 ? l : NULL;
}

/* The second path reads the keys, finds the key gone, and sends no abort. */
static void
test_slow_abort_costs_no_reset(void **state)
{
    struct lun *l = beside_another_host();
    pthread_t fence;
    unsigned readings;
    void *fenced;

    (void)state;
    fake.hold_aborts = true;
    assert_int_equal(
        pthread_create(&fence, NULL, fence_host_2_within_a_minute, l), 0);
    eventually(LOCKED(&fake.lock, fake.aborts) == 1);
    readings = LOCKED(&fake.lock, fake.reserve_ins);
    moved_ms += 31000;
    eventually(LOCKED(&fake.lock, fake.reserve_ins) >= readings + 2);
    LOCKED(&fake.lock, fake.hold_aborts = false;
           pthread_cond_broadcast(&fake.moved));
    pthread_join(fence, &fenced);
    assert_non_null(fenced);
    assert_int_equal(fake.resets, 0);
    assert_int_equal(fake.preempts_too_late, 0);
    lun_destroy(l, soon());
}

static void
test_array_restart_with_all_paths_back_needs_no_reset(void **state)
{
    struct lun *l = proxy_with_failed_write("running");
    uint64_t old = fake.keys[1];

    (void)state;
    fake_reset();
    fake.reset_error = EIO;
    serves_with_new_key(l, old, 0, 0);
}

static void
test_hung_reading_does_not_hold_up_a_successor(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    silence(1);
    (void)lun_check_registration(l, clock_ms());
    eventually(LOCKED(&fake.lock, fake.silenced) > 0);
    lun_destroy(l, soon());
    l = map();
    assert_int_equal(status_of(l).orphans, 0);
    silence(0);
    lun_destroy(l, soon());
}

/* ---- trouble for all hosts ---------------------------------------- */

static void
test_lost_keys_cost_no_reset_before_a_fence(void **state)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));
    struct lun *l;

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.reserve = LUN_RESERVE_AUTO;
    opt.multipathd = "nobody-listens-here";
    l = fixture_lun(&opt);
    assert_int_equal(lun_register(l, soon()), 0);
    eventually(status_of(l).paths_good == 2);
    fake_reset();
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    for (int i = 0; i < 50; i++)
        assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
    lun_destroy(l, soon());
}

static void *
fence_host_2(void *l)
{
    return lun_fence(l, 2, soon()) == -ENOLINK ? l : NULL;
}

static void
set_paths(struct lun *l, const char *state, unsigned good)
{
    fake_sysfs_put("class/block/sda/device/state", state);
    fake_sysfs_put("class/block/sdb/device/state", state);
    eventually(status_of(l).paths_good == good);
}

/* The array resets all connections, and READ KEYS waits for the new login. */
static void
test_host_that_lost_all_paths_meanwhile_preempts_nobody(void **state)
{
    struct lun *l = beside_another_host();
    pthread_t fence;
    void *gave_up;

    (void)state;
    set_paths(l, "running", 2);
    silence(1);
    assert_int_equal(pthread_create(&fence, NULL, fence_host_2, l), 0);
    eventually(LOCKED(&fake.lock, fake.silenced) > 0);
    set_paths(l, "blocked", 0);
    set_paths(l, "running", 2);
    silence(0);
    pthread_join(fence, &gave_up);
    assert_non_null(gave_up);
    assert_int_equal(fake.aborts, 0);
    lun_destroy(l, soon());
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

/* ---- a single path ------------------------------------------------ */

static struct lun *
on_proven_array(const char *name, enum kept_abort aborts)
{
    const struct lun_array array = {"OTHER", "DISK", ""};
    struct lun *l = process(name, false);

    fake.stranger = true;
    assert_int_equal(
        kept_write(fixture_options("").statedir, &array, true, aborts), 0);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    return l;
}

static struct lun *
with_failed_path(void)
{
    struct lun *l = on_proven_array("one", KEPT_ABORT_PATH_FENCE);

    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    return l;
}

static struct lun_io *
start_write(struct lun *l, unsigned takes_ms)
{
    struct lun_io *io = lun_io_get(lun_queue_create(l), 0);

    lun_io_set(io, &(struct lun_command){.op = LUN_ZERO, .count = 4096},
               status_of(l).registration_no);
    writes_take_ms = takes_ms;
    lun_submit(io->queue, io);
    return io;
}

static void
succeeds(struct lun_io *io)
{
    struct lun_queue *q = io->queue;

    assert_int_equal(lun_reap(q, &io, 1, soon()), 1);
    assert_int_equal(io->error, 0);
    lun_io_put(io);
    lun_queue_destroy(q);
}

static void
release_aborts(void)
{
    LOCKED(&fake.lock, fake.hold_aborts = false;
           pthread_cond_broadcast(&fake.moved));
}

static void
test_slow_write_fences_the_failed_path_once(void **state)
{
    struct lun *other = on_proven_array("two", KEPT_ABORT_PATH_FENCE);
    struct lun *l = with_failed_path();
    unsigned sent = fake.registers;

    (void)state;
    succeeds(start_write(l, 1000));
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    succeeds(start_write(other, 1000));
    assert_int_equal(fake.registers, sent + 2);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets_sent, 0);
    assert_int_equal(lun_check_registration(other, soon()), 0);
    lun_destroy(other, soon());
    lun_destroy(l, soon());
}

static void
test_removed_path_with_the_receipt_is_fenced(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.keys[2] = witness_receipt(fake.keys[1]);
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    assert_int_equal(lun_check_registration(l, soon()), 0);
    succeeds(start_write(l, 1000));
    assert_int_equal(fake.keys[2], 0);
    lun_destroy(l, soon());
}

static void
sends_no_register(struct lun *l)
{
    unsigned sent = fake.registers;

    succeeds(start_write(l, 1000));
    assert_int_equal(fake.registers, sent);
    lun_destroy(l, soon());
}

static void
test_path_fence_needs_a_failed_path_the_option_and_a_proof(void **state)
{
    (void)state;
    sends_no_register(on_proven_array("one", KEPT_ABORT_PATH_FENCE));
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    sends_no_register(on_proven_array("no-path-fence", KEPT_ABORT_PATH_FENCE));
    sends_no_register(on_proven_array("one", KEPT_ABORT_USUAL));
}

static void
test_refused_path_fence_is_repeated_without_a_reset(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.refuses_abort = true;
    succeeds(start_write(l, 1000));
    eventually(LOCKED(&fake.lock, fake.keys[1]) == status_of(l).key);
    assert_true(status_of(l).unfenced_path);
    LOCKED(&fake.lock, fake.refuses_abort = false);
    moved_ms += 30000;
    eventually(!status_of(l).unfenced_path);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.preempts + fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static void
test_unfenced_path_is_reported_until_it_returns(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.refuses_abort = true;
    assert_false(status_of(l).unfenced_path);
    succeeds(start_write(l, 1000));
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_true(status_of(l).unfenced_path);
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), 0);
    eventually(!status_of(l).unfenced_path);
    lun_destroy(l, soon());
}

static void
test_host_fences_a_peer_during_its_own_path_fence(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.keys[1] = key_twin(fake.keys[1]);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.resets_sent, 0);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    lun_destroy(l, soon());
}

static void
test_hung_path_fence_is_waited_for_only_briefly(void **state)
{
    struct lun *l = with_failed_path();
    struct lun_io *io;

    (void)state;
    fake.hold_aborts = true;
    io = start_write(l, 1000);
    eventually(LOCKED(&fake.lock, fake.aborts) == 1);
    assert_int_equal(lun_reap(io->queue, &io, 1, 0), 0);
    moved_ms += 3000;
    succeeds(io);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(lun_fence_lost_keys(l, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    assert_true(status_of(l).unfenced_path);
    release_aborts();
    eventually(LOCKED(&fake.lock, fake.keys[1]) == status_of(l).key);
    eventually(!status_of(l).unfenced_path);
    lun_destroy(l, soon());
}

static void
test_path_fence_does_not_undo_the_fence_of_the_host(void **state)
{
    struct lun *l = with_failed_path();
    struct lun_io *io;

    (void)state;
    fake.hold_aborts = true;
    io = start_write(l, 1000);
    eventually(LOCKED(&fake.lock, fake.aborts) == 1);
    lun_queue_destroy(io->queue);
    assert_int_equal(status_of(l).orphans, 1);
    LOCKED(&fake.lock, fake.keys[1] = 0);
    release_aborts();
    eventually(status_of(l).orphans == 0);
    assert_int_equal(fake.keys[1], 0);
    lun_destroy(l, soon());
}

/* No key survives on the LUN, as when all hosts do this at once. */
static void
test_fenced_path_returns_without_a_reset(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    succeeds(start_write(l, 1000));
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    assert_int_equal(lun_fence_lost_keys(l, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static void
test_other_process_notices_the_new_epoch_without_a_command(void **state)
{
    struct lun *l = beside_another_host(), *other = process("other", false);

    (void)state;
    assert_int_equal(lun_register(other, soon()), 0);
    lun_check_epoch(other);
    assert_int_equal(status_of(other).registration, LUN_REGISTERED);
    assert_int_not_equal(
        epoch_next(fixture_options("").statedir, fixture_options("").name), 0);
    lun_check_epoch(other);
    assert_int_equal(status_of(other).registration, LUN_FENCED);
    lun_destroy(other, soon());
    lun_destroy(l, soon());
}

static void
test_write_that_is_repeated_on_a_fenced_path_owes_a_fence(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    succeeds(start_write(l, 1000));
    fake_sysfs_put("class/block/sdb/device/state", "running");
    fake_sysfs_put("class/block/sda/device/state", "transport-offline");
    writes_take_ms = 1000;
    fail_a_write(l, EBADE);
    serves_with_new_key(l, fake.keys[1], 2, 0);
}

static void
test_path_that_failed_with_the_twin_is_fenced(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.keys[2] = key_twin(fake.keys[1]);
    succeeds(start_write(l, 1000));
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    lun_destroy(l, soon());
}

static void
test_fenced_path_costs_the_fence_of_the_old_key_no_reset(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    succeeds(start_write(l, 1000));
    fail_a_write(l, EIO);
    resumes_without_a_command(l);
}

static void
test_path_fence_with_a_lost_answer_proves_nothing(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.dying = 1;
    succeeds(start_write(l, 1000));
    fail_a_write(l, EIO);
    serves_with_new_key(l, fake.keys[1], 1, 1);
}

static void
test_blocked_path_is_not_fenced(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "blocked");
    sends_no_register(l);
}

static void
test_first_write_of_a_process_has_the_path_fence(void **state)
{
    struct lun *other = with_failed_path(), *l = process("new", false);

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    succeeds(start_write(l, 1000));
    assert_int_equal(fake.keys[2], 0);
    lun_destroy(l, soon());
    lun_destroy(other, soon());
}

static void
test_fenced_host_reports_no_unfenced_path(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.keys[1] = fake.keys[2] = 0;
    succeeds(start_write(l, 1000));
    assert_false(status_of(l).unfenced_path);
    lun_destroy(l, soon());
}

/* ---- resets that nobody needs ------------------------------------- */

/* keyless: a nexus that has lost its key before; 0: none */
static void
all_hosts_take_new_keys(unsigned keyless)
{
    struct lun *other = beside_another_host();
    struct lun *l = with_failed_write("no-path-fence");

    assert_int_equal(lun_check_registration(other, soon()), 0);
    lun_release(other);
    lun_note_fence(l, LUN_FENCE_REQUESTED);
    fake.keys[keyless] = 0;
    fake.keys[3]++;
    assert_int_equal(lun_register(l, clock_ms() + 60000), 0);
    fake.keys[3]++;
    assert_int_equal(lun_register(other, soon()), 0);
    assert_int_equal(lun_fence_lost_keys(other, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    lun_destroy(l, soon());
    lun_destroy(other, soon());
}

static void
test_new_keys_of_all_hosts_are_no_loss(void **state)
{
    (void)state;
    all_hosts_take_new_keys(0);
}

static void
test_new_keys_are_no_loss_if_the_last_path_had_none(void **state)
{
    (void)state;
    all_hosts_take_new_keys(2);
}

static void
test_path_that_never_had_the_key_costs_an_outage_no_reset(void **state)
{
    struct lun *l = registered_without_sdb("transport-offline");

    (void)state;
    fail_a_write(l, EIO);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.aborts + fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static void
test_path_that_never_had_the_key_costs_a_crash_no_new_key(void **state)
{
    struct lun *other = registered_without_sdb("transport-offline");
    struct lun *l = process("crashed", false);

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    lun_destroy(l, soon());
    l = process("crashed", true);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_check_registration(other, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    lun_destroy(l, soon());
    lun_destroy(other, soon());
}

static void
test_crash_under_an_earlier_key_is_fenced_on_a_keyless_path(void **state)
{
    uint64_t old;

    (void)state;
    lun_destroy(with_failed_write("crashed"), soon());
    old = fake.keys[1];
    fake.keys[1] = fake.keys[2] = 0;
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    serves_with_new_key(map(), old, 0, 1);
    serves_with_new_key(process("crashed", true), old, 0, 1);
}

static void
test_refusing_port_does_not_keep_two_processes_taking_keys(void **state)
{
    struct lun *l[] = {process("one", false), process("two", false)};
    unsigned losses = 0;

    (void)state;
    fake.full = 2;
    fake.keys[4] = key_pack((struct key){7, 1, 1}); /* of a dead session */
    for (unsigned i = 0; i < 8; i++) {
        assert_int_equal(lun_register(l[i % 2], soon()), 0);
        losses += lun_check_registration(l[i % 2], soon()) == -EBADE;
        assert_int_equal(lun_register(l[i % 2], soon()), 0);
        lun_release(l[i % 2]);
    }
    assert_in_range(losses, 0, 1);
    lun_destroy(l[0], soon());
    lun_destroy(l[1], soon());
}

static void
test_new_key_waits_for_the_failed_write_of_another_process(void **state)
{
    struct lun *other = beside_another_host();
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    lun_note_fence(other, LUN_FENCE_REQUESTED);
    assert_int_equal(lun_register(other, soon()), 0);
    assert_int_equal(fake.aborts, 1);
    serves_with_new_key(l, old, 1, 0);
    lun_destroy(other, soon());
}

/* ---- the order of keys -------------------------------------------- */

static void
boots_without_keys(unsigned resets)
{
    uint64_t old = fake.keys[1];

    fake.keys[1] = fake.keys[2] = 0;
    serves_with_new_key(map(), old, 0, resets);
}

static uint64_t
promise_of(struct lun *l)
{
    struct rival r = {0};

    lun_as_victim(l, &r);
    return r.promise;
}

static void
takes_a_new_key(struct lun *l)
{
    lun_note_fence(l, LUN_FENCE_REQUESTED);
    assert_int_equal(lun_register(l, soon()), 0);
}

static void
test_boot_without_a_disk_or_key_for_a_path_takes_a_reset(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    boots_without_keys(1);
}

static void
test_boot_with_all_paths_of_the_ledger_takes_no_reset(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    boots_without_keys(0);
}

static void
test_another_path_under_the_old_name_is_no_evidence(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    fake_sysfs_put("class/block/sdb/diskseq", "9");
    boots_without_keys(1);
}

static void
test_damaged_ledger_is_no_evidence(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    assert_int_equal(truncate(fixture_path("vm1@.ledger"), 60), 0);
    boots_without_keys(1);
}

static void
test_ledger_says_nothing_of_a_key_made_after_a_rollback(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    assert_int_not_equal(epoch_next(fixture_dir, "vm1"), 0);
    boots_without_keys(1);
}

static void
test_old_key_of_a_dead_path_is_removed_without_an_abort(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    takes_a_new_key(l);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.aborts + fake.resets_sent, 0);
    assert_int_equal(promise_of(l), fake.keys[1]);
    lun_destroy(l, soon());
}

static void
test_host_promises_nothing_while_an_earlier_release_runs(void **state)
{
    struct lun *l = beside_another_host();
    struct hostlock old;

    (void)state;
    assert_int_equal(hostlock_open(&old, fixture_dir, NULL, "vm1", "old"), 0);
    assert_int_equal(hostlock_exclusive(&old, 0), 0);
    takes_a_new_key(l);
    assert_int_equal(promise_of(l), 0);
    hostlock_close(&old);
    takes_a_new_key(l);
    assert_int_equal(promise_of(l), fake.keys[1]);
    lun_destroy(l, soon());
}

static void
test_receipt_lasts_until_its_host_has_a_key_again(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    lun_destroy(l, soon());
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_false(lun_lacks_receipt(l, 2));
    fake.keys[3] = key_pack((struct key){7, 2, 2});
    assert_int_equal(lun_check_registration(l, soon()), 0);
    fake.keys[3] = 0;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_true(lun_lacks_receipt(l, 2));
    lun_destroy(l, soon());
}

static void
test_reservation_counts_as_seen_before_the_host_has_a_key(void **state)
{
    struct lun *l;

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake.keys[1] = 0;
    fake.full = 1;
    l = map();
    assert_int_not_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).reservation, LUN_RESERVATION_MADE);
    lun_destroy(l, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_path_that_broke_is_registered_when_it_is_back),
        test(test_path_that_still_has_the_key_ends_no_registration),
        test(test_key_that_is_fenced_between_two_registers_is_never_used),
        test(test_paths_are_not_opened_for_writing),
        test(test_proxy_fences_its_old_key_after_a_failed_write),
        test(test_proxy_whose_paths_all_work_resumes_with_its_key),
        test(test_proxy_resets_if_another_host_took_the_dead_paths_key),
        test(test_proxy_resets_if_linux_has_removed_that_path_too),
        test(test_proxy_waits_for_its_own_fence_over_several_tries),
        test(test_successor_that_finds_no_key_registers_once),
        test(test_successor_of_a_proxy_fences_the_key_that_it_finds),
        test(test_full_disk_keeps_nobody_from_serving),
        test(test_nobody_serves_without_a_lock_that_is_forbidden),
        test(test_path_that_refuses_is_left_alone),
        test(test_other_process_registers_the_path),
        test(test_fence_goes_down_a_path),
        test(test_fence_goes_below_a_map_on_a_map),
        test(test_volume_on_two_luns_is_not_registered),
        test(test_volume_on_two_nvme_namespaces_is_not_registered),
        test(test_volume_is_on_two_luns_though_one_has_lost_its_path),
        test(test_volume_is_on_two_luns_though_one_has_no_path),
        test(test_linux_nvme_target_is_trusted_with_no_fence),
        test(test_second_section_on_one_lun_is_refused),
        test(test_array_with_a_key_for_each_hba),
        test(test_no_fence_goes_through_a_map_without_paths),
        test(test_fence_passes_over_an_unregistered_path),
        test(test_path_that_dies_in_a_fence_leaves_a_reset_due),
        test(test_silent_path_is_passed_over),
        test(test_renamed_linux_target_gets_a_reset),
        test(test_no_process_spends_another_path_on_a_reset),
        test(test_next_reset_waits_for_the_path_that_the_last_one_cost),
        test(test_path_that_stays_lost_holds_no_reset_up_for_ever),
        test(test_lost_path_of_another_array_is_not_waited_for),
        test(test_reset_longer_than_a_fence_may_wait_is_sent_once),
        test(test_lost_keys_cost_no_reset_before_a_fence),
        test(test_host_that_lost_all_paths_meanwhile_preempts_nobody),
        test(test_host_that_cannot_fence_registers_anew),
        test(test_host_that_cannot_reserve_registers_anew),
        test(test_fence_that_cannot_reserve_ends),
        test(test_plugins_share_one_fence_of_the_old_key),
        test(test_fence_that_a_peer_confirmed_is_not_repeated),
        test(test_key_is_replaced_after_a_fence_was_requested),
        test(test_crash_with_all_paths_working_pauses_no_other_process),
        test(test_successor_fences_a_session_that_was_replaced),
        test(test_any_process_fences_the_keys_of_an_unclean_boot),
        test(test_clean_reboot_fences_nothing),
        test(test_unfinished_fence_of_another_process_takes_a_reset),
        test(test_new_keys_that_another_process_followed_are_no_loss),
        test(test_conflict_on_lio_renews_all_registrations_but_the_holders),
        test(test_host_is_unregistered_until_the_array_has_room),
        test(test_host_registers_once_the_keyless_path_is_out_of_use),
        test(test_missing_capability_is_not_taken_for_the_arrays_refusal),
        test(test_late_reading_tells_how_long_the_next_one_needs),
        test(test_slow_abort_costs_no_reset),
        test(test_array_restart_with_all_paths_back_needs_no_reset),
        test(test_hung_reading_does_not_hold_up_a_successor),
        test(test_path_that_returns_after_the_register_is_not_refused),
        test(test_slow_write_fences_the_failed_path_once),
        test(test_removed_path_with_the_receipt_is_fenced),
        test(test_path_fence_needs_a_failed_path_the_option_and_a_proof),
        test(test_refused_path_fence_is_repeated_without_a_reset),
        test(test_unfenced_path_is_reported_until_it_returns),
        test(test_host_fences_a_peer_during_its_own_path_fence),
        test(test_hung_path_fence_is_waited_for_only_briefly),
        test(test_path_fence_does_not_undo_the_fence_of_the_host),
        test(test_fenced_path_returns_without_a_reset),
        test(test_clean_stop_on_lio_needs_no_fence_until_the_next_start),
        test(test_stop_after_a_failed_write_of_another_process_is_not_clean),
        test(test_other_process_notices_the_new_epoch_without_a_command),
        test(test_write_that_is_repeated_on_a_fenced_path_owes_a_fence),
        test(test_path_that_failed_with_the_twin_is_fenced),
        test(test_fenced_path_costs_the_fence_of_the_old_key_no_reset),
        test(test_path_fence_with_a_lost_answer_proves_nothing),
        test(test_blocked_path_is_not_fenced),
        test(test_first_write_of_a_process_has_the_path_fence),
        test(test_fenced_host_reports_no_unfenced_path),
        test(test_new_keys_of_all_hosts_are_no_loss),
        test(test_new_keys_are_no_loss_if_the_last_path_had_none),
        test(test_path_that_never_had_the_key_costs_an_outage_no_reset),
        test(test_path_that_never_had_the_key_costs_a_crash_no_new_key),
        test(test_new_key_waits_for_the_failed_write_of_another_process),
        test(test_crash_under_an_earlier_key_is_fenced_on_a_keyless_path),
        test(test_refusing_port_does_not_keep_two_processes_taking_keys),
        test(test_boot_without_a_disk_or_key_for_a_path_takes_a_reset),
        test(test_boot_with_all_paths_of_the_ledger_takes_no_reset),
        test(test_another_path_under_the_old_name_is_no_evidence),
        test(test_damaged_ledger_is_no_evidence),
        test(test_ledger_says_nothing_of_a_key_made_after_a_rollback),
        test(test_old_key_of_a_dead_path_is_removed_without_an_abort),
        test(test_host_promises_nothing_while_an_earlier_release_runs),
        test(test_receipt_lasts_until_its_host_has_a_key_again),
        test(test_reservation_counts_as_seen_before_the_host_has_a_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
