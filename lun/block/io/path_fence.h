/* SPDX-License-Identifier: BSD-3-Clause */
/* Slow writes wait for the fence of single failed paths.
 *
 * dm-multipath repeats a failed path's write on another path, and the array may
 * still hold the first copy.  So a write that was slow completes only after the
 * key's owner has fenced the failed paths (lun/block/machine/machine_paths.c), or
 * has taken too long.  A slow write that conflicts comes here with any setting.
 * On NVMe a fast one does too. */
#ifndef DETOUR_LUN_BLOCK_PATH_FENCE_H
#define DETOUR_LUN_BLOCK_PATH_FENCE_H

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "lun/lun.h"

/* SCSI transports give a path up after a second or more. */
#define PATH_FENCE_SLOW_MS 500
/* How long a write waits for the fence; longer if reading the keys is slow. */
#define PATH_FENCE_WAIT_MS      2500
#define PATH_FENCE_WAIT_MOST_MS 10000

struct block;
struct block_request;

struct path_fence {
    bool running; /* a thread serves block_io.slow; guarded by worker_lock */

    pthread_mutex_t lock;     /* guards the rest */
    struct timespec recorded; /* when prove's file was changed */
    struct lun_array array;
    uint64_t review_ms; /* when the array's revision is read again */
};

/* path_fence_give - as block_worker_give, for a slow write that the kernel has
 * completed with r->io.error.  It is returned with that result. */
int path_fence_give(struct block *b, struct block_request *r);

#endif
