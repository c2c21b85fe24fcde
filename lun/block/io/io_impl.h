/* SPDX-License-Identifier: BSD-3-Clause */
/* The state of this directory, and the calls between its files. */
#ifndef DETOUR_LUN_BLOCK_IO_IMPL_H
#define DETOUR_LUN_BLOCK_IO_IMPL_H

#include <liburing.h>

#include "lun/block/io/cap.h"
#include "lun/block/io/flush.h"
#include "lun/block/io/io.h"
#include "lun/block/io/path_test.h"
#include "lun/buffers.h"

#define BLOCK_WORKERS_MAX 64
#define BLOCK_ZEROES      (128U << 10) /* bytes in one write of zeroes */
#define BLOCK_BYPASS      (1U << 20)   /* most bytes that avoid a hung call */

/* Requests in order of arrival, linked by io.next; zeroed when empty. */
struct block_list {
    struct lun_io *first, *last;
    unsigned n;
};

struct block_io {
    int reaper_epoll, reaper_wake; /* fixed */
    struct job_group *extent_jobs; /* fixed */
    struct hold hold;
    struct direct_flushes direct;
    struct path_test path_test;

    _Atomic uint64_t bulk_ms; /* what this process has announced */
    atomic_uint serving;      /* workers that have a request */
    atomic_uint flushing;     /* those that flush after a write */
    atomic_bool needs_reaper, has_reaper;
    atomic_ulong aio;        /* the submitter's AIO context; 0: none */
    atomic_uint aio_order;   /* orders submitter and reaper; value unused */
    atomic_bool warned_ring; /* that there is no io_uring */

    /* guarded by block.lock */
    struct block_queue *handed_over; /* to the reaper */

    pthread_mutex_t worker_lock;
    pthread_cond_t worker_wanted, submitter_wanted;
    /* guarded by worker_lock */
    struct block_list waiting; /* for a worker */
    struct block_list bulk;    /* trims and zeroes, for their turn */
    bool bulk_busy;            /* a worker has one of those */
    unsigned workers, workers_idle;
    bool worker_stop;
    struct block_list capped; /* for the submitter */
    atomic_bool has_capped;   /* it is not empty; read without the lock */
    struct cap_account cap;   /* needs no lock */
    bool has_submitter;
    struct block_list held; /* writes that Linux has returned, for hold.c */
};

struct block_queue {
    struct block *b;  /* a reference */
    int wake_fd;      /* eventfd: something is done, or an interrupt */
    atomic_uint refs; /* owner, reaper's watch, each request at a worker */
    atomic_bool dead; /* destroyed; written under lock */
    bool has_ring;    /* fixed; false: io_uring is forbidden here */

    bool as_multipath; /* fixed: never use RWF_NOWAIT */

    /* owner only */
    unsigned unsent; /* requests in the ring that the kernel was not told of */
    int poll_fd;     /* -1: nobody asked for it */

    pthread_mutex_t lock;
    /* guarded by lock; the submission side of ring is the owner's */
    struct io_uring ring;
    struct device *device; /* registered in the ring; or NULL */
    unsigned generation;
    bool slot_empty;         /* device is not registered yet */
    unsigned in_async;       /* of in_ring: with IOSQE_ASYNC */
    bool looked;             /* for hold_is_due */
    bool woken;              /* wake_fd is readable */
    bool interrupted;        /* and no reap has ended for it yet */
    bool poll_armed;         /* a poll of wake_fd is in the ring */
    bool owner_waits;        /* in the kernel, and will reap what comes */
    bool watched;            /* by the reaper, which has a reference */
    unsigned in_ring;        /* requests, abandoned ones too */
    unsigned given_up;       /* of these: abandoned */
    unsigned writes, others; /* under way and not abandoned */
    struct lun_io *done, **done_end;
    struct block_queue *next; /* in block_io.handed_over */
};

static inline struct block_request *
block_request(struct lun_io *io)
{
    return (struct block_request *)io;
}

static inline void
block_list_add(struct block_list *l, struct block_request *r)
{
    r->io.next = NULL;
    *(l->first ? &l->last->next : &l->first) = &r->io;
    l->last = &r->io;
    l->n++;
}

/* block_list_enqueue - as block_list_add, but a probe goes first. */
static inline void
block_list_enqueue(struct block_list *l, struct block_request *r)
{
    if (!r->io.probe || !l->first) {
        block_list_add(l, r);
        return;
    }
    r->io.next = l->first;
    l->first = &r->io;
    l->n++;
}

static inline bool
block_unwanted(const struct block_request *r)
{
    return r->abandoned || r->q->dead;
}

/* block_list_take - remove the oldest request; NULL: there is none. */
static inline struct block_request *
block_list_take(struct block_list *l)
{
    struct lun_io *io = l->first;

    if (io) {
        l->first = io->next;
        l->n--;
    }
    return block_request(io);
}

/* ---- block_queue.c ----------------------------------------------- */

/* block_rings_in_order - call it before making a ring, and after ending one.
 * The thread sanitizer does not see liburing unmap, and would take a new ring
 * at an old one's address for the same memory. */
void block_rings_in_order(void);

/* block_ring_register - create the file table.  Every ring that writes needs it.
 *
 * errors:  -errno
 */
int block_ring_register(const struct block *b, struct io_uring *ring);

/* block_queue_drain_locked - take what is finished out of the ring.
 *
 * Abandoned requests are put in *orphans, to be ended without locks.
 * returns: the registration that met a conflict, or 0
 */
uint64_t block_queue_drain_locked(struct block_queue *q,
                                  struct lun_io **orphans);
/* block_queue_settle - the other half: end orphans, tell of the conflict. */
void block_queue_settle(struct block *b, struct lun_io *orphans,
                        uint64_t conflict);

/* block_queue_returned - a worker is done with r; takes its references. */
void block_queue_returned(struct block_request *r, int error);
void block_queue_put(struct block_queue *q);
void block_queue_wake_locked(struct block_queue *q);

/* ---- block_worker.c ---------------------------------------------- */

/* block_worker_give - have r carried out, from r->done on.
 *
 * errors:  -EAGAIN no thread could be made; r is still the caller's
 * owns:    takes the references r->device and one on r->q
 */
int block_worker_give(struct block *b, struct block_request *r);

/* block_worker_take_back - all that wait for a thread, of queue q, or just r
 * when it is not NULL; linked by io.next. */
struct lun_io *block_worker_take_back(struct block *b, struct block_queue *q,
                                      struct block_request *r);
/* block_worker_stop - idle workers end. */
void block_worker_stop(struct block *b);

/* ---- block_bulk.c ------------------------------------------------ */

/* block_bulk_pieces - how r, a trim or zero, is cut into calls.  No lock. */
struct lun_pieces block_bulk_pieces(const struct block_request *r);

/* block_bulk_announce - a large call begins, and may delay commands.  Returns
 * the ticket for block_bulk_withdraw, which follows the call. */
int64_t block_bulk_announce(struct block *b);
void block_bulk_withdraw(struct block *b, int64_t ticket);

/* block_bulk_elsewhere - is another process of the host in a call of any size? */
bool block_bulk_elsewhere(const struct block *b);

/* block_bulk_await_turn - wait for the calls that other processes are in now.
 * returns: false: one of them has lasted so long that it may be hung */
bool block_bulk_await_turn(const struct block *b);

/* These act on count bytes from r->done on, and may block for ever.  A device
 * that cannot trim is no error.  Only the worker that has set bulk_busy may use
 * block_bulk_call.  blocked: avoid the device's lock if possible. */
int block_bulk_call(const struct block_request *r, uint64_t count,
                    bool blocked);
int block_bulk_write_zeroes(const struct block_request *r, uint64_t count);

/* ---- block_async.c ----------------------------------------------- */

/* block_async_admit - may r go to the device now, without passing requests that
 * wait at the cap?  With charge it then counts until block_async_release. */
bool block_async_admit(struct block *b, struct block_request *r, bool charge);
void block_async_release(struct block *b, struct block_request *r);

/* block_async_give - as block_worker_give, for a read or write that starts when
 * the cap allows it. */
int block_async_give(struct block *b, struct block_request *r);

/* block_async_collect - return what AIO has completed; reaper only. */
void block_async_collect(struct block *b);
void block_async_fini(struct block *b);

/* ---- block_reaper.c ---------------------------------------------- */

/* block_reaper_init - all but its thread; errors: -errno. */
int block_reaper_init(struct block *b);

/* block_reaper_need - start its thread, unless it runs.  If that fails, the
 * keeper's block_reaper_retry does it later.  Without b->lock. */
void block_reaper_need(struct block *b);

/* block_reaper_watch - reap what was abandoned, also when the owner does not
 * come again; q->lock is held. */
void block_reaper_watch_locked(struct block_queue *q);

/* block_reaper_take - q is dead: reap all of it, then let go of it. */
void block_reaper_take(struct block_queue *q);
void block_reaper_kick(struct block *b);

/* block_orphans_begin - count orphans up; block_orphan_end - one came back:
 * count it down and free it.  The latter without locks. */
void block_orphans_begin(struct block *b, unsigned writes, unsigned others);
void block_orphan_end(struct block *b, struct block_request *r);

#endif
