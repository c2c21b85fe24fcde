/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads from a SCSI array whether its write cache is volatile.
 *
 * Linux reads that only at a rescan, and discards flushes until then.  detour reads
 * it when it opens the device, after a unit attention, when a path returns, and once
 * a minute.  NVMe needs none of this: Linux flushes whenever the controller has a
 * cache, even one that is turned off. */
#ifndef DETOUR_LUN_BLOCK_DISKS_CACHE_H
#define DETOUR_LUN_BLOCK_DISKS_CACHE_H

#include "lun/block/base/base.h"
#include "lun/disk/uevent.h"

struct block_cache {
    /* the keeper's own */
    struct job_group *jobs;
    struct job_call *reading; /* or nullptr */
    uint64_t sent_ms;
    unsigned covers;   /* changes when reading was sent */
    unsigned failures; /* in a row */
    unsigned turn;     /* chooses the path */
    uint64_t path_ms;  /* when the newest good path appeared */

    /* guarded by block.lock */
    uint64_t due_ms;
    unsigned changes; /* that the array has announced; opening counts as one */
    unsigned known;   /* of these, how many the last reading has covered */
    bool is_volatile; /* by that reading */
};

/* block_cache_init - errors: -ENOMEM.  block_cache_fini - also after that. */
int block_cache_init(struct block *b);
void block_cache_fini(struct block *b);

/* block_cache_open_locked - b->device is new.  Keeper only. */
void block_cache_open_locked(struct block *b);

/* block_cache_hear - take note of ev, if it is a unit attention of one of the
 * LUN's disks.  No lock. */
void block_cache_hear(struct block *b, const struct uevent *ev);

/* block_cache_tend - start or collect a reading.  Keeper only. */
void block_cache_tend(struct block *b);

/* block_cache_locked - b->facts.view.cache, corrected by the array's word.  It is
 * not "none" while a change has yet to be read. */
enum view_cache block_cache_locked(const struct block *b);

#endif
