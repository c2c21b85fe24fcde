/* SPDX-License-Identifier: BSD-3-Clause */
/* The locks that order the writes of a host's processes.
 *
 *   the process lock  a process waits for its predecessor of the same name
 *   the host lock     shared by all that may write; a new key needs it exclusively
 *
 * Both are files (common/file/hostlock.h), which a process holds for as long as it
 * has a thread.  But a write in a ring can outlast all threads, and keeps only
 * one thing open: the file description through which it was sent.  So each lock
 * also has a device lock, a record lock on one byte of device.write_fd, and a
 * ring writes only through that description.  A lock is free if both parts are.
 * docs/internals/fencing.md has the argument.
 *
 * threads: any.  block_locks.lock is taken last.
 */
#ifndef DETOUR_LUN_BLOCK_LOCKS_H
#define DETOUR_LUN_BLOCK_LOCKS_H

#include <pthread.h>

#include "lun/disk/device.h"
#include "common/file/hostlock.h"

struct block;

enum device_lock {
    DEVICE_LOCK_HOST,
    DEVICE_LOCK_PROCESS,
    DEVICE_LOCKS
};

struct block_locks {
    /* fixed after block_locks_open */
    bool used;           /* there is a run directory */
    bool expects_writes; /* the predecessor has not stopped cleanly */
    off_t bytes[DEVICE_LOCKS];

    pthread_mutex_t lock;
    /* guarded by lock */
    bool held[DEVICE_LOCKS];
    struct device *devices; /* references to all that may be in use */
    bool absent; /* Linux has no such device, and so no request for it */
};

/* block_locks_init - before any other call; block_locks_fini needs no more.
 * block_locks_open - open the files, and try to take the process lock.
 *
 * errors:  -errno, after a message
 */
void block_locks_init(struct block *b);
int block_locks_open(struct block *b, const struct lun_options *opt);
void block_locks_fini(struct block *b);

/* block_locks_open_device - device_open for b, with the device locks that b
 * holds.  May block; no lock. */
struct device *block_locks_open_device(struct block *b, bool readonly);

/* block_locks_prune - close the devices that nobody else uses.  May block; no
 * lock, and only for the thread that opens them. */
void block_locks_prune(struct block *b);

/* block_write_fd - the descriptor through which a ring may write to d.
 *
 * returns: -1 if none has the locks.  A thread must then make the call.
 */
int block_write_fd(const struct block *b, const struct device *d);

/* block_succeed - wait until the predecessor's writes have completed, and take the
 * process lock.  Without block.lock.
 *
 * A process whose predecessor has stopped cleanly does not wait for its device to
 * open.  It calls this again before it writes.
 *
 * errors:  -ETIMEDOUT, or what flock gave
 */
[[nodiscard]] int block_succeed(struct block *b, uint64_t deadline_ms);

/* As hostlock_shared, hostlock_exclusive and hostlock_drop, for the host lock. */
[[nodiscard]] int block_host_shared(struct block *b, uint64_t deadline_ms);
[[nodiscard]] int block_host_exclusive(struct block *b, uint64_t deadline_ms);
void block_host_drop(struct block *b);

/* block_locks_drop - release both locks, although hung reads may keep their
 * descriptions open.  No write may be in flight, or follow. */
void block_locks_drop(struct block *b);

#endif
