/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservation commands on a device, each a job with a deadline.
 *
 * None goes through a map.  Since Linux 6.1 dm sends PREEMPT AND ABORT on as
 * PREEMPT and says that it was carried out (dm_pr_preempt() in drivers/md/dm.c,
 * also in 6.12); a REGISTER that fails on one path it takes back from all; what
 * comes by SG_IO it sends down one path and tries no other.  So each is sent to
 * the disks below, of which one after the other is tried until one has done it.
 */
#ifndef DETOUR_LUN_BLOCK_PR_H
#define DETOUR_LUN_BLOCK_PR_H

#include "lun/block/base/base.h"
#include "lun/disk/disk.h"
#include "lun/disk/pr_block.h"

/* block_pr_create - for b->pr; NULL: no memory.  The caller frees it. */
struct block_pr *block_pr_create(void);

/* block_pr_status_locked - add how long reservation commands take. */
void block_pr_status_locked(const struct block *b, struct lun_status *st);

/* block_pr_answered_last - did this path complete the last command?  No lock. */
bool block_pr_answered_last(struct block *b, const char *path);

/* The rest return 0 or -errno: those of pr_block.h, -ENOLINK without a device or a
 * path, -ETIMEDOUT when the last job was left behind.
 *
 * Where a path was lost in the middle, what it had been sent may have happened:
 * the next one's -EBADE, for a key that is gone, proves nothing about an abort.
 * An error is therefore never one path's alone: -EBADE says that each path that
 * answered met a conflict. */

/* block_pr_look - the keys and the reservation. */
int block_pr_look(void *b, struct lun_keys *keys, uint64_t deadline_ms);

/* block_pr_test_write - as lun_test_write. */
int block_pr_test_write(void *b, uint64_t deadline_ms);

/* block_pr_one_lun - errors: -EOPNOTSUPP the device spans several LUNs. */
int block_pr_one_lun(struct block *b);

/* block_pr_send - disk_command on one path, or with "" on the device itself.
 * block_pr_is_lio - does that path lead to Linux's SCSI target?
 *
 * Neither is a job: they wait for as long as Linux does. */
int block_pr_send(struct block *b, const char *path, enum disk_command what,
                  uint64_t first, uint64_t second);
bool block_pr_is_lio(struct block *b, const char *path);

int block_pr_reserve(struct block *b, uint64_t key, uint64_t deadline_ms);

/* block_pr_remove - PREEMPT without an abort. */
int block_pr_remove(struct block *b, uint64_t own, uint64_t victim,
                    uint64_t deadline_ms);

/* block_pr_clear - no key and no reservation is left. */
int block_pr_clear(struct block *b, uint64_t own, uint64_t deadline_ms);

/* As in lun/backend.h.  A reset tries the next path when one fails, but not when
 * it is silent (lun/block/key/reset.h). */
void block_pr_preempt(void *b, const struct lun_via *via,
                      const uint64_t *victims, size_t n, int *results);
int block_pr_await_abort(void *b, uint64_t victim, uint64_t seen_ms,
                         uint64_t deadline_ms);
int block_pr_reset(void *b, const struct lun_via *via, unsigned number);

#endif
