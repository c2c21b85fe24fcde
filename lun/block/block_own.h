/* SPDX-License-Identifier: BSD-3-Clause */
/* A host's fence of its own old keys, on a kernel device.
 *
 * The array may still hold a write that the kernel has failed, or that a
 * crashed process or an earlier boot has sent.  A process that knows of such a
 * write owes a fence, and counts as unregistered.  It registers a new key on
 * the paths that work; the initiator has ended their old commands.  The old key
 * is then left on dead paths only, and is fenced like another host's.
 *
 * A peer's fence of the whole host does as well.  tests/model/own_key.pml is
 * the model. */
#ifndef DETOUR_LUN_BLOCK_OWN_H
#define DETOUR_LUN_BLOCK_OWN_H

#include <stdatomic.h>

#include "lun/keys/fence.h"

/* The lock by which a host's processes take turns at fencing its keys, and the
 * bytes of that file that block_own.c uses. */
#define BLOCK_OWN_TURN   "@own"
#define BLOCK_OWN_RECORD 16

struct block;

struct block_own {
    /* fixed after block_own_init */
    char *statedir;         /* NULL with LUN_FENCE_DRAIN */
    uint64_t inherited_key; /* the host's key when this process started */

    /* any thread; registrations by number, 0: none */
    _Atomic uint64_t failed_no;   /* the last one with a failed write */
    _Atomic uint64_t conflict_no; /* the same, if its key is still there */
    _Atomic uint64_t retired_no;  /* the last one whose fence was requested */
    _Atomic uint64_t fenced_no;   /* this and all earlier ones are fenced */
    atomic_bool crashed;          /* a predecessor may have left writes */
    atomic_bool rebooted;         /* an earlier boot may have */

    /* lun_register only */
    bool fencing; /* fence has begun, and the next try goes on with it */
    struct fence fence;
    uint64_t failed_key; /* of failed_no */
    size_t ndisks;       /* that may have had the old key */
};

/* block_own_init - learn what earlier processes and boots have left.
 *
 * errors:  -errno
 * owns:    the caller frees b->own.statedir, also after an error
 */
int block_own_init(struct block *b);

/* block_own_leave - the process ends with no write in the kernel.  Where a
 * fence would cost a LUN RESET, the host's last process registers key_stopped,
 * which can take a second. */
void block_own_leave(struct block *b, const char *process);

/* block_own_owes - is a fence owed?  Any thread, with or without a lock. */
bool block_own_owes(const struct block *b);

/* block_own_tend - notice that another process has fenced the earlier boots.
 * Any thread, without a lock. */
void block_own_tend(struct block *b);

/* block_own_review - drop what is owed for a predecessor, if keys and paths
 * show that it cannot have left a write.  Also settles conflict_no.
 *
 * shapes:  key is the host's; keys were read under the host's lock
 * threads: lun_register
 */
void block_own_review(struct block *b, uint64_t key,
                      const struct lun_keys *keys, uint64_t deadline_ms);

/* block_own_forbids_locked - must key be replaced before the next write? */
bool block_own_forbids_locked(const struct block *b, uint64_t key);

/* block_own_fence - fence all keys of this host but the one that was just
 * adopted, if that is owed.  A first try may outlast deadline_ms by 3 s.
 *
 * shapes:  keys is the reading in which that key was found
 * errors:  those of lun_fence
 * threads: lun_register
 */
int block_own_fence(struct block *b, const struct lun_keys *keys,
                    uint64_t deadline_ms);

/* block_own_note_fence - as lun_note_fence. */
void block_own_note_fence(void *opaque, enum lun_fence_news news);

#endif
