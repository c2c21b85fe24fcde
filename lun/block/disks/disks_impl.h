/* SPDX-License-Identifier: BSD-3-Clause */
/* The state of this directory. */
#ifndef DETOUR_LUN_BLOCK_DISKS_IMPL_H
#define DETOUR_LUN_BLOCK_DISKS_IMPL_H

#include "lun/block/disks/cache.h"
#include "lun/block/disks/disks.h"
#include "lun/block/disks/doubt.h"
#include "lun/block/disks/path_reads.h"

struct block_disks {
    /* fixed */
    struct block_answers *answers;
    struct job_group *read_jobs;
    struct hostlock pauses; /* pause_open */
    char *rundir;           /* nullptr: there is none */

    struct block_cache cache;

    /* the monitor's own */
    struct path_reads path_reads;

    /* guarded by block.lock */
    char told[LUN_ID_MAX]; /* the name of the first disks; "": none so far */
    struct doubts doubts;  /* disks that must confirm that name */
    struct block_slaves listed; /* the last complete listing */
    uint64_t resumed_ms; /* when the last pause has surely been made up for */
};

/* block_same_init - errors: -ENOMEM.  After block_same_fini, which also follows
 * a failed init, no question in flight touches b. */
int block_same_init(struct block *b, unsigned probe_timeout_ms);
void block_same_fini(struct block *b);

#endif
