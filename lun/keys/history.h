/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks for a host whose key promises nothing (lun/keys/fence.h).
 *
 * Earlier releases and iscsi:// register first, and end their old writes afterwards.
 * An abort of such a host's present keys can miss those writes.  This module looks
 * for signs of them in earlier readings.  It can only add a LUN RESET to a fence.
 *
 * Pure functions.  tests/model/missing.pml and lost_keys.pml are the models. */
#ifndef DETOUR_LUN_KEYS_HISTORY_H
#define DETOUR_LUN_KEYS_HISTORY_H

#include "lun/keys/memory.h"

/* A fence suspects a key that vanished this long before it began.  Without a
 * limit, each host with one dead path would cost a LUN RESET when it lost the
 * other.  The time is Linux's timeout for a disk command. */
#define FENCE_MISSING_MS 30000

struct history_doubts {
    bool earlier_abort; /* the host has lost a key whose abort may be running */
    bool lost_keys;     /* the array has lost all keys: lun/keys/witness.h */
};

/* history_doubts - why an abort of the keys that host has now may not be enough. */
struct history_doubts history_doubts(const struct fence_memory *m,
                                     unsigned host,
                                     const struct lun_keys *keys);

/* history_follow - now is about to replace m->keys.
 * history_note_reset - a fence of host needs a LUN RESET.
 * history_note_fence - a fence of host has completed. */
void history_follow(struct fence_memory *m, const struct lun_keys *now);
void history_note_reset(struct fence_memory *m, unsigned host, uint64_t now_ms);
void history_note_fence(struct fence_memory *m, unsigned host);

/* history_is_short - may host have lost a registration just before this
 * process first read the keys?  The sign is that another host has more paths.
 * history_registrations - how many registrations host has had lately; 0 if unknown.
 * history_recall - had is the greatest history_registrations of the other proxies. */
bool history_is_short(const struct fence_memory *m, unsigned host);
unsigned history_registrations(const struct fence_memory *m, unsigned host,
                               uint64_t now_ms);
void history_recall(struct fence_memory *m, unsigned host, unsigned had);

#endif
