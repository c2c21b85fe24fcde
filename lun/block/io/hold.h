/* SPDX-License-Identifier: BSD-3-Clause */
/* A write that may have been on a lost path is not over until there is evidence.
 *
 * Linux repeats such a write on another path, and the array may execute the first copy
 * later.  So the write stays in flight here, whatever Linux has answered.  Everything
 * above waits for writes in flight: overlapping ones, a peer's session, a new key and
 * a migration.
 *
 *   transport      evidence
 *   -------------  ---------------------------------------------------------------
 *   all            a peer's completed abort of this host's key
 *   iSCSI          a new login of that path
 *   SCSI           the host's fence of its old key.  The write then ends like a
 *                  conflict that left a copy, and its owner sends it again.
 *   NVMe           the quiesce time.  Meanwhile a peer is asked for the abort.
 *
 * On NVMe the same holds for the writes of a crashed predecessor or an earlier boot.
 * On SCSI those are the key machine's doubts.  tests/model/ has the model.
 */
#ifndef DETOUR_LUN_BLOCK_HOLD_H
#define DETOUR_LUN_BLOCK_HOLD_H

#include <stdatomic.h>

#include "lun/block/lost/evidence.h"

struct block;
struct block_request;

/* The part of a request that this module uses. */
struct hold_ticket {
    bool due;         /* it is a write that has yet to be judged */
    bool over;        /* on NVMe: no copy of it is left */
    uint64_t sent_ms; /* clock_real_ms */
    uint64_t held_ms; /* likewise; 0: no lost path is known to have it */
    unsigned losses;  /* lost_count_before */
    struct lost_nvme_write nvme;
};

struct hold {
    bool running; /* a thread serves block_io.held; guarded by worker_lock */
    atomic_uint waiting;       /* as lun_status.held */
    atomic_ulong total;        /* as lun_status.held_total */
    _Atomic uint64_t abort_ms; /* as in lun_status */

    struct lost_nvme_write inherited; /* that thread's own */
};

/* hold_begin - r is about to be submitted. */
void hold_begin(struct block *b, struct block_request *r);

/* hold_is_due - Linux has returned r with error.  Must it go to hold_give?  Its queue's
 * lock is held.
 *
 * looked: whether the controllers were read after Linux returned r; is updated
 */
bool hold_is_due(struct block_request *r, int error, bool *looked);

/* hold_give - r comes back by block_queue_returned, with r->io.error or as a conflict.
 * It has r->has_copy if the host must fence its old key.
 *
 * owns:    takes a reference on r->q
 */
void hold_give(struct block *b, struct block_request *r);

#endif
