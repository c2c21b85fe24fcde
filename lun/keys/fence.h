/* SPDX-License-Identifier: BSD-3-Clause */
/* The rules of a fence: the next step, from a reading of the LUN's keys.
 *
 * A host is fenced when it has no key, and each key that it had was removed by
 * our own PREEMPT AND ABORT or was followed by our own LUN RESET.  A key that
 * is gone for another reason proves nothing, because its abort may not have
 * completed.  "Our own" includes the other processes of this host, and a peer
 * that reports a completed fence for the same reading of the keys.
 * docs/fencing.md has the argument.
 *
 * NVMe has no LUN RESET, but its abort covers all commands of the key's host.
 * One abort of ours is therefore enough there, and nothing else is.
 *
 * Pure functions, shared by both backends.  tests/model/lost_keys.pml and
 * memory.pml are the models.
 */
#ifndef DETOUR_LUN_FENCE_H
#define DETOUR_LUN_FENCE_H

#include "lun/keys/key.h"
#include "lun/keys/witness.h"
#include "lun/lun.h"

/* Host numbers begin with 1. */
#define FENCE_NO_HOST 0

/* A bit for each host number. */
struct fence_hosts {
    uint64_t bits[(KEY_HOST_MAX + 64) / 64];
};

/* A fence suspects a key that vanished this long before it began.  Without a
 * limit, each host with one dead path would cost a LUN RESET when it lost the
 * other.  The time is Linux's timeout for a disk command. */
#define FENCE_MISSING_MS 30000

/* Registrations that a host has lost and not replaced.  Preempting its other ones
 * aborts nothing that was sent under those. */
struct fence_missing {
    uint32_t n;
    uint32_t seen_s; /* when the last was missed */
    /* Until then no new key makes up for a reset that has not completed. */
    uint32_t reset_s;
};

/* What a process knows between its fences.  Starts zeroed, but for cluster and
 * witnesses. */
struct fence_memory {
    unsigned cluster;
    struct witnesses witnesses;
    struct lun_keys keys;         /* the last reading */
    uint64_t nexus;               /* that sent the aborts and resets below */
    struct fence_hosts fenced;    /* and without a key ever since */
    struct fence_hosts adopted;   /* likewise, by another process */
    struct fence_hosts resetting; /* without a key since reset_no was chosen */
    struct fence_hosts recalled;  /* what preceded first_ms is accounted for */
    uint64_t first_ms;            /* of the first reading */
    uint64_t refill_ms;           /* see lun_refill_ms */
    unsigned lapses; /* times that reservation or PRGENERATION were lost */
    unsigned gaps;   /* times that a key could come and go between readings */
    unsigned reset_no;
    bool reset_counts;  /* no gap or other nexus since then */
    uint64_t reset_key; /* our key then, which counts as no key above */
    struct fence_missing missing[KEY_HOST_MAX + 1]; /* by host number */
    unsigned losses[KEY_HOST_MAX + 1]; /* registrations, replaced or not */
};

/* A completed fence, for the host's other processes. */
struct fence_result {
    unsigned host; /* or FENCE_NO_HOST */
    /* of a reading at which that host was fenced */
    uint32_t generation;
    uint64_t keys_sum;
};

enum fence_step {
    FENCE_PREEMPT, /* the victims; report each to fence_preempted */
    FENCE_RESET,   /* report its completion to fence_was_reset */
    FENCE_WAIT,    /* for wait_ms */
    FENCE_DONE,
    FENCE_UNREGISTERED, /* the nexus has no key, so it cannot fence */
    FENCE_IMPOSSIBLE,   /* it would take a LUN RESET, and there is none */
};

/* One fence.  Starts zeroed, but for the first three fields. */
struct fence {
    unsigned host;    /* FENCE_NO_HOST: only the reset after lost keys */
    bool accounted;   /* every key that the host has lost was aborted by us */
    bool no_new_keys; /* the caller keeps the host from registering */

    bool unrivalled; /* our own host's: it waits for no peer any more */

    /* the arguments of the last step */
    uint64_t victims[LUN_KEYS_MAX]; /* ascending, like epochs */
    size_t nvictims;
    unsigned wait_ms;
    unsigned reset_no; /* an earlier reset with this number is good enough */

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
    bool unaborted; /* we have removed a key without an abort */
    bool aborted;   /* an abort has succeeded, on a target with abort_only */
};

/* fence_follow - take note of a reading, whoever asked for it.  One that a
 * newer reading has overtaken is ignored. */
void fence_follow(struct fence_memory *m, const struct lun_keys *keys);

/* fence_lacks_history - may host have lost a registration just before this
 * process first read the keys?  The sign is that another host has more paths.
 * fence_history - how many registrations host has had lately; 0 if unknown.
 * fence_recall - had is the greatest fence_history of the other proxies. */
bool fence_lacks_history(const struct fence_memory *m, unsigned host);
unsigned fence_history(const struct fence_memory *m, unsigned host,
                       uint64_t now_ms);
void fence_recall(struct fence_memory *m, unsigned host, unsigned had);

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
 * preemption was not reported as done; or 0.  Ask lun/keys/aborts.h about it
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

/* fence_holds - is host fenced, by the last reading? */
bool fence_holds(const struct fence_memory *m, unsigned host);

/* fence_result_of - what others may learn from a fence that is done. */
struct fence_result fence_result_of(const struct fence *f,
                                    const struct fence_memory *m);

/* fence_proof - the same for any host, if fence_holds. */
struct fence_result fence_proof(const struct fence_memory *m, unsigned host);

/* fence_may_have_rival - could another host's fence explain why the last step
 * was FENCE_RESET or FENCE_IMPOSSIBLE? */
bool fence_may_have_rival(const struct fence *f);

/* fence_adopt - another process's recent result counts, if the last reading
 * shows the same keys and PRGENERATION.  A fence that has begun ignores it,
 * because it may have seen a key vanish that the other process never saw.
 *
 * returns: whether it counts */
bool fence_adopt(struct fence_memory *m, const struct fence_result *r);

#endif
