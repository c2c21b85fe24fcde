/* SPDX-License-Identifier: BSD-3-Clause */
/* Hosts with one path each to a LUN with reservations.  A test also
 * includes the headers below that wrap functions: see tests/tests.mk. */
#ifndef DETOUR_TESTS_HOSTS_FIXTURE_H
#define DETOUR_TESTS_HOSTS_FIXTURE_H

#include "tests/unit/lun/lun_fixture.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/file.h>

#include "lun/disk/kept.h"
#include "lun/flushes.h"
#include "lun/keys/epoch.h"
#include "lun/keys/key.h"
#include "tests/unit/lun/block/fake_pr.h"

#include "lun/disk/pr_block.h"

#define MIB (1u << 20)

static atomic_uint notified;

static inline void
notify(void *opaque)
{
    (void)opaque;
    notified++;
}

/* How many REGISTERs left; one of them may still be held. */
static inline unsigned
registers_sent(void)
{
    unsigned n;

    pthread_mutex_lock(&fake.lock);
    n = fake.registers;
    pthread_mutex_unlock(&fake.lock);
    return n;
}

static inline int
setup(void **state)
{
    fake_reset();
    return fixture_setup(state);
}

/* A process of a host; hosts have a state folder and a lock of their own. */
static inline struct lun *
process_with(unsigned host, enum lun_reserve reserve)
{
    static unsigned number;
    char folder[192], disk[16], name[16];
    struct lun_options opt;

    snprintf(disk, sizeof disk, "disk%u", host);
    snprintf(folder, sizeof folder, "%s/host%u", fixture_dir, host);
    mkdir(folder, 0700);
    opt = fixture_options(fixture_file(disk, MIB));
    opt.rundir = opt.statedir = folder;
    snprintf(name, sizeof name, "process%u", number++);
    opt.process = name;
    opt.host_number = host;
    opt.fence = LUN_FENCE_PR;
    opt.reserve = reserve;
    opt.members[opt.nmembers++].number = 1;
    opt.members[opt.nmembers++].number = 2;
    opt.notify = notify;
    return fixture_lun(&opt);
}

static inline struct lun *
process(unsigned host)
{
    return process_with(host, LUN_RESERVE_NOW);
}

static inline struct lun *
registered(unsigned host)
{
    struct lun *l = process(host);

    assert_int_equal(lun_register(l, soon()), 0);
    return l;
}

static inline uint32_t
epoch_of(struct lun *l)
{
    struct key k;

    assert_true(key_unpack(status_of(l).key, &k));
    return k.epoch;
}

static inline int
write_under(struct lun *l, uint64_t registration_no)
{
    struct lun_queue *q = lun_queue_create(l);
    struct lun_io *io = request(q, LUN_WRITE, 0, 4096, 1);
    int err;

    io->registration_no = registration_no;
    assert_true(lun_run(q, io, soon()));
    err = io->error;
    lun_io_put(io);
    lun_queue_destroy(q);
    return err;
}

static inline bool
told(struct lun *l, uint64_t key, uint64_t since_ms)
{
    struct lun_keys k;
    bool found = false;

    assert_true(lun_get_keys(l, &k));
    assert_true(k.asked_ms >= since_ms && k.answered_ms >= k.asked_ms);
    for (size_t i = 0; i < k.n; i++)
        found |= k.keys[i] == key;
    return found;
}

#define test(f) cmocka_unit_test_setup_teardown(f, setup, fixture_teardown)

#endif
