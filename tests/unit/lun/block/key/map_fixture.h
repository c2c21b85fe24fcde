/* SPDX-License-Identifier: BSD-3-Clause */
/* A host with a multipath device on a LUN with reservations.  A test also
 * includes the headers below that wrap functions: see tests/tests.mk. */
#ifndef DETOUR_TESTS_MAP_FIXTURE_H
#define DETOUR_TESTS_MAP_FIXTURE_H

#include <glob.h>
#include <stdatomic.h>

#include "tests/unit/lun/disk/fake_sysfs.h"

#include "common/link/rival.h"
#include "common/scoped.h"
#include "lun/block/key/reset.h"
#include "lun/disk/device.h"
#include "lun/disk/kept.h"
#include "lun/keys/epoch.h"
#include "common/file/hostlock.h"
#include "lun/keys/key.h"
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

/* A smaller zero is written as data while the last one's worker is still leaving. */
#define ZERO_BYTES (256 << 10)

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

static inline int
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

static inline struct lun *
map(void)
{
    struct lun_options opt = fixture_options(fixture_file("map", MIB));

    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    return fixture_lun(&opt);
}

/* Registered, over sda alone. */
static inline struct lun *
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

/* Registered on both paths; host 2 is there as well, on a path of its own. */
static inline struct lun *
beside_another_host(void)
{
    struct lun *l = map();

    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[1], fake.keys[2]);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    return l;
}

/* loses_its_path: its session has been given up for it. */
static inline void
end_reset(bool loses_its_path)
{
    SCOPED_LOCK(&fake.lock);
    fake.hold_resets = false;
    fake.dropped = loses_its_path ? fake.reset_nexus : 0;
    pthread_cond_broadcast(&fake.moved);
}

static inline struct lun *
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

static inline void
fail_a_write(struct lun *l, int error)
{
    struct lun_queue *q = lun_queue_create(l);
    struct lun_io *io = lun_io_get(q, 0);
    bool ends = error == EBADE && writes_take_ms == 0;

    lun_io_set(io, &(struct lun_command){.op = LUN_ZERO, .count = ZERO_BYTES},
               1);
    writes_fail = error;
    assert_true(lun_run(q, io, soon()));
    writes_fail = 0;
    assert_int_equal(io->ended, ends);
    eventually(status_of(l).registration != LUN_REGISTERED);
    lun_io_put(io);
    lun_queue_destroy(q);
}

static inline struct lun *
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
static inline struct lun *
proxy_with_failed_write(const char *sdb)
{
    struct lun *l = with_failed_write("proxy");

    fake_sysfs_put("class/block/sdb/device/state", sdb);
    return l;
}

static inline void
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

static inline void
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

#define test(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

#endif
