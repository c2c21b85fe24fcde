/* SPDX-License-Identifier: BSD-3-Clause */
/* The data path of a kernel device: queues, and the threads that serve them.
 *
 * Threads.  Owners submit and reap on their queues.  The reaper, the workers, the
 * submitter and the holder (lun/block/block.h) run only here.
 *
 * Why workers.  A request that io_uring cannot start without waiting (flush,
 * trim, zero, a file system that must allocate, a device without free tags)
 * goes to a kernel thread of the thread that submitted it, and that thread
 * can then not exit before the request is done: io_wq_put_and_exit() in
 * io_uring/io-wq.c.  A caller's thread would be lost to a hung device.  So
 * reads and writes carry RWF_NOWAIT, and what comes back with -EAGAIN, like
 * all the others, is done by a thread of ours.  Where io_uring is forbidden,
 * all is.  The exception is an event loop's reads and writes on a device that
 * refuses RWF_NOWAIT: block_async.c.  Nobody waits for such a thread to exit.
 */
#ifndef DETOUR_LUN_BLOCK_IO_H
#define DETOUR_LUN_BLOCK_IO_H

#include "lun/block/base/base.h"
#include "lun/block/io/hold.h"

enum block_where {
    BLOCK_OWNER,  /* not submitted, or reaped */
    BLOCK_RING,   /* in io_uring */
    BLOCK_WORKER, /* with a worker or the submitter, or waiting for one */
    BLOCK_DONE,   /* in the queue's done list */
};

struct block_request {
    struct lun_io io;
    struct block_queue *q;
    uint64_t done;         /* bytes read or written so far */
    uint64_t flush_ticket; /* the device's, when it was submitted */
    bool has_copy;         /* a failed path that is not fenced may hold it */
    uint64_t copies;       /* which, also after a path error; by path_bit */
    struct hold_ticket ticket;
    struct device *device;  /* while with a worker */
    unsigned shares;        /* of the cap, while it is in the kernel */
    unsigned cohort;        /* its ticket, while it is in flight */
    enum block_where where; /* guarded by q->lock */
    atomic_bool abandoned;  /* written under q->lock */
};

/* block_io_init - set b->io; errors: -errno.  Threads start when they are needed.
 * block_io_stop - after b->stop: idle threads exit.
 * block_io_fini - also after a failed init. */
int block_io_init(struct block *b);
void block_io_stop(struct block *b);
void block_io_fini(struct block *b);

/* As in lun/backend.h. */
void *block_queue_create(void *b);
void block_queue_destroy(void *q);
int block_queue_fd(void *q);
void block_queue_interrupt(void *q);
void block_submit(void *q, struct lun_io *io);
size_t block_reap(void *q, struct lun_io **ios, size_t max,
                  uint64_t deadline_ms);
void block_abandon(void *q, struct lun_io *io);
bool block_recall(void *q, struct lun_io *io);
int block_extents(void *b, uint64_t offset, uint64_t count,
                  struct lun_extent *extents, size_t max, uint64_t deadline_ms);

/* block_worker_resume - the device is not unsure any more. */
void block_worker_resume(struct block *b);

/* block_bulk_unguarded_locked - could a fenced host's UNMAP or WRITE SAME still
 * change data (quirk_plain_only)?  Then neither is sent. */
bool block_bulk_unguarded_locked(const struct block *b);

/* block_bulk_ms - lun_status.bulk_ms, from what the host's processes announced. */
uint64_t block_bulk_ms(const struct block *b);

/* block_io_status - fill in the fields of st that are about this directory.  Takes no lock. */
void block_io_status(const struct block *b, struct lun_status *st);

/* path_test_step - as lun_test_paths.  The monitor only. */
int path_test_step(void *opaque, bool start);

/* block_async_measure - set the cap for d and the free memory.  No lock. */
void block_async_measure(struct block *b, const struct device *d);

/* block_reaper_retry - start the reaper, if an earlier attempt has failed.  No lock. */
void block_reaper_retry(struct block *b);

/* hold_tend - start judging the predecessor's writes when Linux has returned them.
 * No lock. */
void hold_tend(struct block *b);

#endif
