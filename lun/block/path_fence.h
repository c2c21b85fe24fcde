/* SPDX-License-Identifier: BSD-3-Clause */
/* The fence of single failed paths below a multipath device.
 *
 * dm-multipath repeats a failed path's write on another path, and the array may
 * still hold the first copy.  So a write that was slow completes only after
 * these steps, if a path has failed:
 *
 *   1. Each working path replaces the host's key by its twin (lun/keys/key.h).
 *   2. The key, which only failed paths have now, is preempted and aborted.
 *   3. Each working path replaces the twin by the key.
 *   4. The twin is preempted and aborted, in case a path has failed with it.
 *
 * The working paths are registered throughout, so all other I/O continues.
 * Each command names the key that its path must have.  However late it arrives,
 * it therefore cannot undo a peer's fence, and the write can stop waiting for
 * it.  tests/model/one_path.pml is the model. */
#ifndef DETOUR_LUN_BLOCK_PATH_FENCE_H
#define DETOUR_LUN_BLOCK_PATH_FENCE_H

#include <stdatomic.h>
#include <time.h>

#include "lun/lun.h"

/* Transports give a path up after a second or more. */
#define PATH_FENCE_SLOW_MS 500
/* How long a write waits for the fence; longer if reading the keys is slow. */
#define PATH_FENCE_WAIT_MS      2500
#define PATH_FENCE_WAIT_MOST_MS 10000

struct block;
struct block_request;

/* Starts zeroed. */
struct path_fence {
    atomic_bool on; /* it is configured, and prove has recorded that it works */
    bool running;   /* a thread serves block.slow; guarded by worker_lock */
    /* A write was acknowledged without the fence.  Ends when a fence completes,
     * or the path returns. */
    atomic_bool missed;

    /* path_fence_review only */
    struct timespec recorded; /* when prove's file was changed */
    struct lun_array array;
    uint64_t review_ms; /* when the array's revision is read again */
};

/* path_fence_review - follow prove's record, the array's revision, and the paths
 * that a fence has missed.
 *
 * threads: lun_check_registration
 */
void path_fence_review(struct block *b, uint64_t deadline_ms);

/* path_fence_covers - has a completed fence taken key from all paths that do not
 * work now?  record is the locked file of BLOCK_OWN_TURN. */
bool path_fence_covers(struct block *b, int record, uint64_t key);

/* path_fence_give - as block_worker_give, for a slow write that the kernel has
 * completed with r->io.error.  It is returned with that result. */
int path_fence_give(struct block *b, struct block_request *r);

#endif
