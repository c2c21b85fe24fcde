/* SPDX-License-Identifier: BSD-3-Clause */
/* Carries out the decisions of lun/block/machine/, and sends all reservation
 * commands.
 *
 *   owner.h     takes events, and runs the state machine
 *   actions.h   carries out one decision
 *   block_pr.h  sends one command over the disks; reset.h: a LUN RESET
 *
 * threads: any.  Only the owner's thread changes this host's key.
 */
#ifndef DETOUR_LUN_BLOCK_KEY_H
#define DETOUR_LUN_BLOCK_KEY_H

#include "lun/block/key/actions.h"
#include "lun/block/key/block_pr.h"
#include "lun/block/key/owner.h"

/* block_key_mark_locked - bring lun/keys/writer_mark.h up to date.  key: the one that
 * the process will write with; 0: it has no write in the kernel. */
void block_key_mark_locked(struct block *b, uint64_t key);

/* block_drop_lock_locked - let go of the host's lock if that is wanted and
 * no orphan, REGISTERs included, is left: another process that registered
 * anew would give it back the right to write. */
void block_drop_lock_locked(struct block *b);

/* key_report_reading - give the owner a reading of the keys, and wait until
 * deadline_ms for its check of the paths.  no: the registration before the reading.
 *
 * errors:  those of key_of_epoch
 */
int key_report_reading(struct block *b, uint64_t no,
                       const struct lun_keys *keys, uint64_t deadline_ms);

/* block_look - as look in lun/backend.h.  The owner gets the reading too. */
int block_look(void *b, struct lun_keys *keys, uint64_t deadline_ms);

#endif
