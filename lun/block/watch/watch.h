/* SPDX-License-Identifier: BSD-3-Clause */
/* The watcher: one thread that follows the kernel's events and the paths.
 *
 *   block_watch.c  keeps block.paths and block.map up to date
 *   queueing.h     decides when a multipath device must stop queueing; pure
 *   reconnect.h    ends commands that the array has dropped
 *   evidence.h     decides which disks have such commands; pure
 *
 * threads: any may call these.  The rest of the directory is the watcher's.
 */
#ifndef DETOUR_LUN_BLOCK_WATCH_H
#define DETOUR_LUN_BLOCK_WATCH_H

#include "lun/block/base/base.h"

/* block_watch_init - set b->watch and b->reconnect; errors: -errno.
 * block_watch_fini - also after a failed init. */
int block_watch_init(struct block *b);
void block_watch_fini(struct block *b);

/* block_watch_start - start the thread, which ends with b->stop; errors: -errno.
 * block_watch_kick - make it read the paths now. */
int block_watch_start(struct block *b);
void block_watch_kick(struct block *b);

/* As in lun/backend.h. */
bool block_paths_are_down(void *b);
bool block_get_map(void *b, struct lun_map *map);
void block_fail_queued(void *b, bool fail);

/* reconnect_note_key - the registration may have ended.
 * reconnect_note_fence - a peer has confirmed this host's fence. */
void reconnect_note_key(struct block *b);
void reconnect_note_fence(struct block *b);

/* reconnect_is_active - will a connection probably be closed soon? */
bool reconnect_is_active(const struct block *b);

/* reconnect_is_possible - has a disk had a connection that this host may close? */
bool reconnect_is_possible(const struct block *b);

#endif
