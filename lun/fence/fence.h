/* SPDX-License-Identifier: BSD-3-Clause */
/* The rules of a fence: the next step, from a reading of the LUN's keys.
 *
 * Only the abort of a host's one ordinary key is a complete fence.  Anything else
 * needs the result of another process's fence, or a LUN RESET.
 * docs/internals/fencing.md has the argument.
 *
 * - On a kernel device, a host takes its next ordinary key only when its old writes
 *   are over.  Until then it has a temporary key, and writes nothing
 *   (lun/block/machine/machine_clear.c).
 * - iscsi:// has a key for each session, and cannot keep that order.  All its keys
 *   are therefore temporary.
 * - Without a reservation, a path can write without a key, so no abort is complete.
 * - A key that is gone without our abort proves nothing, because another abort may
 *   not have completed.  Nor does our abort, if another key may have come and gone
 *   since.  Only the host's promise that it has had no other key rules that out.
 *
 * NVMe has no LUN RESET, but its abort covers all commands of the key's host.
 * One abort of ours is therefore enough there, and nothing else is.
 *
 * Pure functions, shared by both backends.  tests/model/key_order.pml is the model.
 */
#ifndef DETOUR_LUN_FENCE_H
#define DETOUR_LUN_FENCE_H

#include "lun/fence/memory.h"
#include "lun/fence/shared_reset.h"

enum fence_step {
    FENCE_PREEMPT, /* the victims; report each to fence_preempted */
    FENCE_RESET,   /* report its completion to fence_was_reset */
    FENCE_WAIT,    /* for wait_ms */
    FENCE_DONE,
    FENCE_UNREGISTERED, /* the nexus has no key, so it cannot fence */
    FENCE_IMPOSSIBLE,   /* it would take a LUN RESET, and there is none */
};

/* One fence.  Starts zeroed, but for the first six fields. */
struct fence {
    unsigned host;  /* FENCE_NO_HOST: it only reads the keys */
    bool accounted; /* every key that the host has lost was aborted by us */
    bool keyless;   /* on SCSI, the host may have written without its key */

    /* A host's fence of its own old keys, under its exclusive lock. */
    bool no_new_keys;
    uint64_t doubted; /* the key whose abort completes it; or 0 */
    bool unrivalled;  /* no peer's fence is worth waiting for */

    uint64_t ordinary; /* the last ordinary key that we have aborted; or 0 */
    uint64_t promise;  /* set by the caller: the host's last key, as of now */

    /* the arguments of the last step */
    uint64_t victims[LUN_KEYS_MAX]; /* ascending, like epochs */
    size_t nvictims;
    unsigned wait_ms;
    unsigned reset_no; /* an earlier reset with this number is good enough */

    struct shared_reset shared; /* the runner's, with no_new_keys */

    /* private */
    struct lun_keys expected; /* the last reading, after our own preemptions */
    uint64_t nexus, own;
    uint64_t conflict; /* a victim whose PREEMPT met a reservation conflict */
    unsigned repeats;  /* readings in a row with the same victims */
    unsigned lapses, gaps;
    unsigned losses; /* the memory's, after our own preemptions */
    bool followed;   /* these counts belong to the last reading */
    bool begun, resumed, was_reset;
    bool preempted; /* a preemption was sent that did not meet a conflict */
    bool
        owes_reset; /* we have removed a key without an abort, or a session's */
    bool aborted;   /* an abort has succeeded, on a target with abort_only */
};

/* fence_next - the next step.  Every step but FENCE_DONE is followed by
 * another reading.
 *
 * shapes:  keys were read through nexus, whose key is own, and were given to
 *          fence_follow.  The LUN has been reserved since, if it was not.
 */
enum fence_step fence_next(struct fence *f, struct fence_memory *m,
                           const struct lun_keys *keys, uint64_t nexus,
                           uint64_t own);

/* fence_preempted - result: 0 the key was removed and its commands aborted,
 * 1 it was only removed, -EBADE conflict, any other -errno unknown. */
void fence_preempted(struct fence *f, uint64_t victim, int result);

/* fence_next_vanished - a victim of the last step that keys lacks, although its
 * preemption was not reported as done; or 0.  Ask lun/fence/aborts.h about it
 * before fence_next.
 * fence_aborted_late - our abort of that victim has succeeded after all. */
uint64_t fence_next_vanished(const struct fence *f,
                             const struct lun_keys *keys);
void fence_aborted_late(struct fence *f, uint64_t victim);

/* fence_resume - f has failed, and is to serve a new request for its host.  Its
 * aborts still count if that host has lost no other key since. */
void fence_resume(struct fence *f);

/* fence_was_reset - the LUN RESET of the last step has completed. */
void fence_was_reset(struct fence *f, struct fence_memory *m);

/* fence_shares_reset - another host's LUN RESET has done the work of the last step. */
void fence_shares_reset(struct fence *f);

/* fence_result_of - what others may learn from a fence that is done. */
struct fence_result fence_result_of(const struct fence *f,
                                    const struct fence_memory *m);

/* fence_meets_temporary_keys - are the last step's victims only temporary keys of a
 * kernel device?  Waiting for that host's ordinary key may then save a LUN RESET. */
bool fence_meets_temporary_keys(const struct fence *f);

/* fence_wants_promise - could one make the last step, a FENCE_RESET, needless? */
bool fence_wants_promise(const struct fence *f);

/* fence_may_have_rival - could another host's fence explain why the last step
 * was FENCE_RESET or FENCE_IMPOSSIBLE? */
bool fence_may_have_rival(const struct fence *f);

#endif
