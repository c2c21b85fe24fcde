/* SPDX-License-Identifier: BSD-3-Clause */
/* The disks below a device: which exist, which work, and whether they still lead
 * to the same LUN.  doubt.h has the pure decisions about the last question.
 * pause.h announces when this host stops one of them itself.  fail_path.h takes
 * one out of use.
 *
 * threads: any, unless stated.  Each command to a disk has a thread of its own.
 */
#ifndef DETOUR_LUN_BLOCK_DISKS_H
#define DETOUR_LUN_BLOCK_DISKS_H

#include "lun/block/base/base.h"
#include "lun/block/disks/pause.h"

/* block_disks_init - set b->disks; errors: -ENOMEM.
 * block_disks_fini - also after a failed init.  Afterwards no command in flight
 * touches b. */
int block_disks_init(struct block *b, const struct lun_options *opt);
void block_disks_fini(struct block *b);

/* path_reads_step - as lun_read_paths.  The monitor only. */
struct lun_path_reads path_reads_step(void *opaque, bool send,
                                      uint64_t probe_ms);

/* ---- block_paths.c ----------------------------------------------- */

struct dm_map;
struct multipathd_map;

/* block_paths_gather - the paths below d, with what the kernel's map and
 * multipathd say of them (either may be NULL), into seen.
 *
 * Paths are those in sysfs; one counts as failed when sysfs or the map says
 * so.  A device without paths of its own is one, in the state whole and, for
 * a disk, in that of its sysfs entry.  Reads memory of the kernel only.
 */
void block_paths_gather(const struct device *d, const struct lun_path *whole,
                        const struct dm_map *map,
                        const struct multipathd_map *daemon,
                        struct path_set *seen);
size_t block_get_paths(void *b, struct lun_path *paths, size_t max);
/* block_slaves_has - is the name in the list? */
bool block_slaves_has(const struct block_slaves *s, const char *name);
/* block_path_good - does sysfs say so? */
bool block_path_good(const char *name);
/* block_has_given_up - has dm-multipath failed this path?  Its disk can still be
 * running, although its port answers no command.  Takes the lock. */
bool block_has_given_up(struct block *b, const char *disk);

/* block_good_disks - the disks at the bottom of d that are good: where what is
 * about reservations has to go.  None that dm-multipath has failed, or that
 * block_same_avoids.  No lock.
 *
 * returns: false when d is no map, but a disk itself
 */
bool block_good_disks(struct block *b, const struct device *d,
                      struct block_slaves *good);

/* block_same_avoids - does I/O continue without this disk, which may be another
 * volume?  It must get no reservation command or reset either.  No lock. */
bool block_same_avoids(struct block *b, const char *disk);

/* ---- block_same.c ------------------------------------------------ */

/* block_disks_of - those below d, or the one that it is a part of.  d may be NULL.
 * block_all_disks - the same for the device; the last answer if sysfs fails.  No lock. */
struct block_slaves block_disks_of(const struct device *d);
struct block_slaves block_all_disks(struct block *b);

/* block_disk_is_paused - pause_stops.
 * block_is_paused_locked - the same for any disk of the device, now or so recently
 * that its commands may still be late. */
bool block_disk_is_paused(const struct block *b, const char *disk);
bool block_is_paused_locked(struct block *b);

/* block_same_has_doubts - has any disk yet to confirm the LUN?  No lock. */
bool block_same_has_doubts(struct block *b);

/* block_same_doubt - the disk at this address ("3:0:0:1"), if it is one of
 * ours, may be another volume; "3:0:0:": all of that target.  "": any may, as
 * events were lost, which closes nothing until one has shown it. */
void block_same_doubt(struct block *b, const char *address);

/* block_same_open_locked - the disks of a new device must confirm;
 * block_same_lose_locked - it is gone: the next one is asked if it was doubted;
 * block_same_tend - ask the doubted disks, and act on answers and silence.
 * Keeper only. */
void block_same_open_locked(struct block *b);
void block_same_lose_locked(struct block *b);
void block_same_tend(struct block *b);

/* block_same_wait - until it is sure which volume the device is.
 *
 * errors:  -ENOLINK  another one;  -ETIMEDOUT
 */
int block_same_wait(struct block *b, uint64_t deadline_ms);

#endif
