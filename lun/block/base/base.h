/* SPDX-License-Identifier: BSD-3-Clause */
/* The lowest layer of the block backend: the state that all layers share.
 *
 *   base.c      references, threads and notifications
 *   locks.h     the locks of the host's processes
 *   job.h       calls that may hang; map_job.h: those for device mapper
 *   path_set.h  lists of paths
 *   cohort.h    counts the requests in flight by their age
 *
 * threads: any
 */
#ifndef DETOUR_LUN_BLOCK_BASE_H
#define DETOUR_LUN_BLOCK_BASE_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>

#include "common/scoped.h"
#include "lun/backend.h"
#include "lun/block/base/cohort.h"
#include "lun/block/base/job.h"
#include "lun/block/base/locks.h"
#include "lun/block/base/path_set.h"
#include "lun/disk/device.h"
#include "common/file/hostlock.h"

struct block;

/* The only calls from a lower layer to a higher one.  None is made with a lock. */
struct block_hooks {
    void (*changed)(struct block *b);    /* before the LUN's user is notified */
    void (*identified)(struct block *b); /* block.unsure has ended */
    void (*release)(struct block *b);    /* after the last reference */
};

struct block {
    /* fixed after block_create */
    const struct block_hooks *hooks;
    const struct lun_options *opt; /* not after block_close */
    bool drains;                   /* LUN_FENCE_DRAIN */
    char *name, *path, *expected_id;
    bool want_readonly;
    bool brief; /* as in lun_options */
    unsigned host_number;
    /* none without rundir */
    struct hostlock lock_of_host;    /* shared by the host's processes */
    struct hostlock lock_of_process; /* of those with our name */
    struct block_locks locks;        /* their device locks */
    char *statedir;                  /* NULL with LUN_FENCE_DRAIN */
    bool holds_writes;               /* lun_options.path_fence */
    bool may_inherit; /* an earlier process or boot has not stopped cleanly */
    struct job_group *jobs, *identity_jobs, *state_jobs;

    /* The state of each layer, which no other layer can see. */
    struct block_io *io;
    struct block_watch *watch;
    struct reconnect_shared *reconnect;
    struct key_owner *key;
    struct block_pr *pr;
    struct block_lost *lost;
    struct block_disks *disks;

    /* lun_register's own: claim.h; -1: none yet */
    int claim;
    bool told_claimed;
    bool told_preceded; /* by the keeper */
    bool many_paths;    /* the keeper has logged that there are too many */

    _Atomic uint64_t last_key;            /* of a registration */
    atomic_uint refs;
    atomic_uint inflight;
    struct cohort requests;
    atomic_uint generation;           /* of device */
    atomic_bool on_nvme; /* it is known to be, and holds_writes or fences */
    /* written under lock, block_same.c */
    atomic_bool unsure; /* it may be another volume: nothing is to be sent */
    atomic_bool other;  /* it is another volume */

    pthread_mutex_t lock;
    pthread_cond_t moved; /* something below changed */
    /* guarded by lock */
    struct lun *lun;       /* NULL: destroyed, tell nobody */
    unsigned notifying;    /* threads between block_enter and block_leave */
    struct device *device; /* NULL: not there (any more) */
    char id[LUN_ID_MAX];   /* of the first device seen; "" before */
    struct lun_path path_state; /* of the device as a whole */
    struct path_set paths;      /* below it; n 0: not looked at yet */
    struct lun_map map;         /* name "": there is none, or not read yet */
    bool fail_queued;           /* the own paths are given up */
    bool look_now;              /* at the device, before its time */
    uint64_t size;
    uint32_t block_size;
    struct device_facts facts; /* of the last device */
    bool readonly, wrong_id;
    bool stop;
    bool drop_lock;   /* as soon as nothing of ours may still take effect */
    bool marked;      /* block_key_mark_locked has written */
    unsigned threads; /* of the backend, all kinds */
    unsigned orphans, orphan_reads;
    bool preceded; /* by a process whose writes may be in the kernel still:
                      see block_succeed; never set again */
    bool inherits; /* an NVMe controller may have such writes: io/hold.h */
};

struct block *block_get(struct block *b);
void block_put(void *b);

/* block_thread - start a detached thread that calls main(b) and then
 * block_thread_end; errors: -errno.  It is named after the caller's file. */
#define block_thread(b, main) block_thread_in(__FILE__, b, main)
int block_thread_in(const char *file, struct block *b, void *(*main)(void *));
void block_thread_end(struct block *b);

/* block_changed - lun_changed, unless the LUN is being destroyed; hold no
 * lock. */
void block_changed(struct block *b);

/* block_enter - keep b->lun and b->opt until block_leave, for a thread of the
 * backend.  lun_close waits for that.  No lock.
 *
 * returns: false if they are gone
 */
bool block_enter(struct block *b);
void block_leave(struct block *b);

/* block_device - a reference on the device; NULL: there is none now, or it is
 * another volume. */
struct device *block_device(struct block *b);

#endif
