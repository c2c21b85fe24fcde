/* SPDX-License-Identifier: BSD-3-Clause */
/* What a process knows between its fences.  A completed fence holds for as long as
 * PRGENERATION shows that its host has had no key.
 *
 * Pure functions.  tests/model/memory.pml is the model. */
#ifndef DETOUR_LUN_KEYS_MEMORY_H
#define DETOUR_LUN_KEYS_MEMORY_H

#include "lun/fence/reading.h"

/* Host numbers begin with 1. */
#define FENCE_NO_HOST 0

/* A bit for each host number. */
struct fence_hosts {
    uint64_t bits[(KEY_HOST_MAX + 64) / 64];
};

static inline bool
fence_hosts_have(const struct fence_hosts *set, unsigned host)
{
    return (set->bits[host / 64] >> host % 64 & 1) != 0;
}

static inline void
fence_hosts_put(struct fence_hosts *set, unsigned host, bool in)
{
    set->bits[host / 64] &= ~(UINT64_C(1) << host % 64);
    set->bits[host / 64] |= (uint64_t)in << host % 64;
}

/* Starts zeroed, but for cluster. */
struct fence_memory {
    unsigned cluster;
    struct lun_keys keys;         /* the last reading */
    uint64_t nexus;               /* that sent the aborts and resets below */
    struct fence_hosts fenced;    /* and without a key ever since */
    struct fence_hosts adopted;   /* likewise, by another process */
    struct fence_hosts resetting; /* without a key since reset_no was chosen */
    uint64_t first_ms;            /* of the first reading */
    uint64_t refill_ms;           /* see lun_refill_ms */
    unsigned lapses; /* times that reservation or PRGENERATION were lost */
    unsigned gaps;   /* times that a key could come and go between readings */
    unsigned reset_no;
    bool reset_counts;  /* no gap or other nexus since then */
    uint64_t reset_key; /* our key then, which counts as no key above */
    uint32_t lost_s[KEY_HOST_MAX + 1]; /* when a host last lost a key */
    unsigned losses[KEY_HOST_MAX + 1]; /* registrations, replaced or not */
};

/* A completed fence, for the host's other processes. */
struct fence_result {
    unsigned host; /* or FENCE_NO_HOST */
    /* of a reading at which that host was fenced */
    uint32_t generation;
    uint64_t keys_sum;
};

/* fence_follow - take note of a reading, whoever asked for it.  One that a
 * newer reading has overtaken is ignored. */
void fence_follow(struct fence_memory *m, const struct lun_keys *keys);

/* fence_is_overtaken - would fence_follow ignore keys? */
bool fence_is_overtaken(const struct fence_memory *m,
                        const struct lun_keys *keys);

/* fence_forget_own_commands - this process's aborts and resets prove nothing now.
 * fence_forget_hosts_with_keys - nor does anything for a host that m->keys lists. */
void fence_forget_own_commands(struct fence_memory *m);
void fence_forget_hosts_with_keys(struct fence_memory *m);

/* fence_holds - is host fenced, by the last reading? */
bool fence_holds(const struct fence_memory *m, unsigned host);

/* fence_proof - what others may learn about host, if fence_holds. */
struct fence_result fence_proof(const struct fence_memory *m, unsigned host);

/* fence_adopt - another process's recent result counts, if the last reading
 * shows the same keys and PRGENERATION.  A fence that has begun ignores it,
 * because it may have seen a key vanish that the other process never saw.
 *
 * returns: whether it counts */
bool fence_adopt(struct fence_memory *m, const struct fence_result *r);

#endif
