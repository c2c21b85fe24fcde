/* SPDX-License-Identifier: BSD-3-Clause */
/* The owner of a host's key in this process: the state machine, and the one
 * thread that carries out its decisions.  All other threads send events.
 *
 * The thread runs only while there is work.  A device can block it forever.  The
 * owner's lock is taken last, after those of a queue and of the block. */
#ifndef DETOUR_LUN_BLOCK_KEY_OWNER_H
#define DETOUR_LUN_BLOCK_KEY_OWNER_H

#include "lun/block/machine/machine.h"

struct block;
struct key_owner;

/* key_owner_create - NULL: no memory.  It takes no reference on b.
 * key_owner_destroy - NULL is fine. */
struct key_owner *key_owner_create(struct block *b);
void key_owner_destroy(struct key_owner *k);

/* key_owner_note - an event that needs no action and no notification, so the
 * caller may hold locks.
 * key_owner_tell - any event, without a lock.  Neither waits. */
void key_owner_note(struct key_owner *k, struct key_event ev);
void key_owner_tell(struct key_owner *k, struct key_event ev);

/* key_owner_ask - tell it KEY_EV_REGISTER, KEY_EV_READING or KEY_EV_STOP, and
 * wait until ev.deadline_ms for what follows from that.
 *
 * errors:  of the registration; -ETIMEDOUT
 */
int key_owner_ask(struct key_owner *k, struct key_event ev);

/* key_owner_close - begin no more work, and end all waits; NULL is fine. */
void key_owner_close(struct key_owner *k);

/* What the backend needs to know beyond lun_status. */
struct key_view {
    uint64_t no;          /* of the present or last registration */
    uint64_t key;         /* 0 unless that stands; a fence may still be owed */
    unsigned causes;      /* of the fence that is owed */
    uint64_t doubted;     /* the key that it is owed for; or 0 */
    uint64_t disks;       /* as in key_debt */
    uint64_t requested;   /* the key when a peer's fence was last requested */
    uint64_t fenced_no;   /* as in key_debt */
    bool needs_lock;      /* key_machine_needs_lock */
    bool registering;     /* a REGISTER may be in flight */
};

/* key_owner_view, key_owner_status - any thread, with or without locks. */
struct key_view key_owner_view(struct key_owner *k);
void key_owner_status(struct key_owner *k, struct lun_status *st);

#endif
