/* SPDX-License-Identifier: BSD-3-Clause */
/* Which paths were lost, and when.  lun/block/io/hold.h holds the writes that they
 * may have.
 *
 *   disks.h        SCSI disks; pure
 *   controllers.h  NVMe controllers
 *   quiesce.h      how long a lost controller may execute writes
 *   state_check.h  could the host save a new key?
 *   evidence.h     what a held write waits for; pure
 *
 * Times are those of clock_real_ms, which the processes of one boot share.
 *
 * threads: any, also under a queue's lock, unless stated
 */
#ifndef DETOUR_LUN_BLOCK_LOST_H
#define DETOUR_LUN_BLOCK_LOST_H

#include "lun/block/base/base.h"
#include "lun/block/lost/disks.h"

/* lost_init - set b->lost; errors: -ENOMEM.  lost_fini - also after a failure. */
int lost_init(struct block *b);
void lost_fini(struct block *b);

/* lost_open - d is about to become the device.  The keeper, without a lock. */
void lost_open(struct block *b, const struct device *d);

/* lost_tend - sample the paths, if that is due or there are news.  The watcher,
 * without a lock.
 *
 * returns: the clock_ms at which it is due again
 */
uint64_t lost_tend(struct block *b, bool news);

/* lost_sample - sample them for a write that is being judged.  No lock.
 *
 * returns: false if sysfs has failed, so that nothing may be concluded
 */
bool lost_sample(struct block *b);

/* lost_may_be_repeated - has Linux had the time to repeat a write of sent_ms? */
bool lost_may_be_repeated(const struct block *b, uint64_t sent_ms);

/* lost_exposure_of - lost_disks_exposure, and whether this host has stopped one of
 * those disks itself (lun/block/disks/pause.h).  No lock. */
struct lost_exposure lost_exposure_of(struct block *b, uint64_t sent_ms,
                                      bool *paused);

/* lost_used_since - lost_disks_used_since. */
uint64_t lost_used_since(struct block *b, uint64_t sent_ms);

/* ---- NVMe ---------------------------------------------------------------- */

/* lost_count_before - the losses so far, for a write that is about to be sent.
 * lost_count_after - the same after Linux has returned it, by a new look.
 * lost_count - the same without a look. */
unsigned lost_count_before(struct block *b, uint64_t now_ms);
unsigned lost_count_after(struct block *b);
unsigned lost_count(const struct block *b);

/* lost_last_ms - when this process noticed the last loss. */
uint64_t lost_last_ms(struct block *b);

/* lost_last_on_host_ms - the same for all processes of this host.  The boot counts as
 * a loss, and so does a time in which none of them has watched.  No lock. */
uint64_t lost_last_on_host_ms(struct block *b);

/* lost_quiesce_ms - how long after its loss a controller may execute a write.
 * CLOCK_NEVER: there is no bound.  0: the LUN is not known to be on NVMe. */
uint64_t lost_quiesce_ms(const struct block *b);

/* lost_has_controller - is one live? */
bool lost_has_controller(struct block *b);

#endif
