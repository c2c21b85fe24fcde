/* SPDX-License-Identifier: BSD-3-Clause */
/* Persistent reservations on a kernel block device: one call, one command.
 * All of them block as the device does. */
#ifndef DETOUR_LUN_PR_BLOCK_H
#define DETOUR_LUN_PR_BLOCK_H

#include "lun/lun.h"

/* pr_block_read_keys, pr_block_read_reservation - fill their part of s;
 * the generation is that of the keys.
 *
 * Through the block layer's ioctls where the kernel has them, else with
 * PERSISTENT RESERVE IN over SG_IO or an NVMe Reservation Report.
 *
 * errors:  -EOPNOTSUPP no reservations here; -E2BIG more keys than
 *          LUN_KEYS_MAX; -ENOMEM; -EBADE, path errors
 * source:  SPC-4 6.15, linux/pr.h
 */
int pr_block_read_keys(int fd, struct lun_keys *s);
int pr_block_read_reservation(int fd, struct lun_keys *s);

/* pr_block_read_both - as those two in that order.  at_once sends them side by
 * side, which costs a thread and halves the time on a slow array. */
int pr_block_read_both(int fd, struct lun_keys *s, bool at_once);

/* pr_block_register - REGISTER AND IGNORE EXISTING KEY.  The key is to
 * survive a power loss (APTPL), unless the target refuses that. */
int pr_block_register(int fd, uint64_t key);

/* pr_block_replace - change the key of this nexus, perhaps to the same one.
 * That never makes a registration, however late it arrives.
 *
 * errors:  -EBADE the nexus does not have key; else as the others
 */
int pr_block_replace(int fd, uint64_t key, uint64_t by);

/* pr_block_reserve - RESERVE, write exclusive, registrants only; on most NVMe targets
 * all of them hold it. */
int pr_block_reserve(int fd, uint64_t key);

/* pr_block_clear - CLEAR: no key and no reservation is left. */
int pr_block_clear(int fd, uint64_t own);

/* pr_block_preempt - remove the victim's key, with its commands (abort) or
 * without; the kernel calls our own key old and the victim's new.
 *
 * errors:  -EOPNOTSUPP the target refuses this form
 *          -EAGAIN it has failed for now, perhaps with the key removed
 */
int pr_block_preempt(int fd, uint64_t own, uint64_t victim, bool abort);

#endif
