/* SPDX-License-Identifier: BSD-3-Clause */
/* Requests that may block, carried out by threads of the library. */
#include <errno.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/thread.h"
#include "lun/block/io/io_impl.h"
#include "lun/block/io/reader.h"

/* Any thread gives work; workers take it.  There are as many as were needed
 * at once lately, BLOCK_WORKERS_MAX at most; when so many are stuck, further
 * requests wait, and are taken back unsent when they are abandoned.  A probe gets
 * one beyond that limit, or slow flushes would look like silent paths.
 *
 * On a dm-multipath map the reads and writes of owners that wait for one
 * request at a time come here too (block_async.c has the others).
 *
 * Trims and zeroes have a list of their own and occupy one worker, because the
 * kernel would run them one by one anyway.  They take turns, one system call
 * each (block_bulk.c). */

#define IDLE_MS       10000 /* then a worker ends */
#define PROBE_WORKERS 8     /* beyond the limit; abandoned probes keep theirs */

/* ---- the work ---------------------------------------------------- */

static ssize_t
read_some(const struct block_request *r, struct reader *reader,
          const struct iovec *v, off_t at)
{
    return r->q->has_ring && !r->device->file
               ? reader_read(reader, r->device->fd, v, at)
               : preadv2(r->device->fd, v, 1, at, 0);
}

static int
transfer(struct block_request *r, struct reader *reader)
{
    struct lun_io *io = &r->io;
    int flags = io->op == LUN_WRITE && (io->flags & LUN_FUA) ? RWF_DSYNC : 0;

    while (r->done < io->count && !block_unwanted(r)) {
        uint64_t most = r->device->max_transfer ?: io->count;
        struct iovec v = {io->data + r->done, MIN(io->count - r->done, most)};
        off_t at = (off_t)(io->offset + r->done);
        ssize_t n = io->op == LUN_READ
                        ? read_some(r, reader, &v, at)
                        : pwritev2(r->device->fd, &v, 1, at, flags);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        if (n == 0) /* a file that shrank, a full one */
            return io->op == LUN_READ ? -EIO : -ENOSPC;
        r->done += (uint64_t)n;
        if (io->op == LUN_READ && r->done < io->count)
            r->done =
                device_pad(r->device, io->data, io->offset, io->count, r->done);
    }
    return 0;
}

static int
flush_if_asked(struct block_request *r, int err)
{
    return !err && (r->io.flags & LUN_FUA) ? block_flush(r) : err;
}

static int
carry_out(struct block_request *r, struct reader *reader)
{
    int err;

    if (r->io.op == LUN_ZERO)
        return flush_if_asked(r, block_bulk_write_zeroes(r, r->io.count));
    if (r->io.op == LUN_FLUSH)
        return block_flush(r);
    err = transfer(r, reader);
    if (!err && !block_unwanted(r) && block_flush_is_due(r, r->device))
        return block_flush(r);
    return err;
}

/* ---- trims and zeroes -------------------------------------------- */

static bool
is_plain_trim(const struct block_request *r)
{
    return r->io.op == LUN_TRIM && r->io.flags == 0 && r->done == 0;
}

/* Takes the waiting trims that adjoin *lowest, on either side: nbdkit's threads
 * and a peer's connections reorder them.  Returns the bytes of all.
 * Zeroes are not joined, because one's final error would fail the others. */
static uint64_t
join_trims(struct block *b, const struct block_request **lowest, uint64_t most,
           struct block_list *joined)
{
    uint64_t count = (*lowest)->io.count, before;
    struct block_request *next;

    SCOPED_LOCK(&b->io->worker_lock);
    do {
        struct block_list kept = {0};

        before = count;
        while ((next = block_list_take(&b->io->bulk))) {
            const struct block_request *r = *lowest;
            bool precedes = next->io.offset + next->io.count == r->io.offset;
            bool joins =
                is_plain_trim(next) && next->device == r->device &&
                (precedes || next->io.offset == r->io.offset + count) &&
                count + next->io.count <= most;

            if (joins)
                next->io.queued = false;
            block_list_add(joins ? joined : &kept, next);
            count += joins ? next->io.count : 0;
            if (joins && precedes)
                *lowest = next;
        }
        b->io->bulk = kept;
    } while (count > before);
    return count;
}

/* returns: true if r needs another turn */
static bool
take_turn(struct block *b, struct block_request *r)
{
    struct lun_pieces pieces = block_bulk_pieces(r);
    uint64_t count =
        lun_piece(pieces, r->io.offset + r->done, r->io.count - r->done);
    struct block_list joined = {0};
    const struct block_request *lowest = r;
    bool blocked = count <= BLOCK_BYPASS && !block_bulk_await_turn(b);
    int err;

    if (block_unwanted(r)) {
        block_queue_returned(r, 0);
        return false;
    }
    if (b->unsure)
        return true;
    if (is_plain_trim(r) && count == r->io.count)
        count = join_trims(b, &lowest, blocked ? LUN_BULK_SMALL : pieces.most,
                           &joined);
    err = b->other ? -ENOLINK : block_bulk_call(lowest, count, blocked);
    r->done += count;
    if (!err && r->done < r->io.count && !block_unwanted(r))
        return true;
    block_queue_returned(r, flush_if_asked(r, err));
    while ((r = block_list_take(&joined)))
        block_queue_returned(r, err);
    return false;
}

/* QEMU turns a guest's writes of zeroes into zero requests.  These must not wait
 * for another trim or zero, which may be slow or hang, so they are written as
 * data meanwhile. */
static bool
takes_turns_locked(const struct block *b, const struct lun_io *io)
{
    if (io->op != LUN_ZERO)
        return io->op == LUN_TRIM;
    return io->count > BLOCK_ZEROES ||
           !(b->io->bulk_busy || b->io->bulk.first || block_bulk_elsewhere(b));
}

/* ---- the workers ------------------------------------------------- */

static bool
bulk_is_due_locked(const struct block *b)
{
    return b->io->bulk.first && !b->io->bulk_busy;
}

static bool
probe_is_due_locked(const struct block *b)
{
    return b->io->waiting.first && b->io->waiting.first->probe;
}

/* Requests that a worker could take now. */
static unsigned
due_locked(const struct block *b)
{
    return b->io->waiting.n + bulk_is_due_locked(b);
}

/* returns: false: the worker is to end */
static bool
await_work_locked(struct block *b)
{
    uint64_t deadline_ms = clock_ms() + IDLE_MS;
    bool more = true;

    b->io->workers_idle++;
    while (!b->io->worker_stop && (b->unsure || (due_locked(b) == 0 && more)))
        more = wait_cond(&b->io->worker_wanted, &b->io->worker_lock,
                         b->unsure ? CLOCK_NEVER : deadline_ms);
    b->io->workers_idle--;
    return due_locked(b) > 0;
}

/* returns: true if r is a zero that needs a turn after all, because a full thin
 * pool has room only for zeroes that unmap */
static bool
serve(struct block *b, struct block_request *r, struct reader *reader)
{
    int err = b->other ? -ENOLINK : carry_out(r, reader);

    if (err == -ENOSPC && r->io.op == LUN_ZERO && !r->io.flush_failed)
        return true;
    block_queue_returned(r, err);
    return false;
}

static void *
work(void *opaque)
{
    struct block *b = opaque;
    struct reader reader = {0};

    pthread_mutex_lock(&b->io->worker_lock);
    while (await_work_locked(b)) {
        bool bulk = bulk_is_due_locked(b) && !probe_is_due_locked(b), again;
        struct block_request *r =
            block_list_take(bulk ? &b->io->bulk : &b->io->waiting);

        if (!r) /* The list is never empty here, but gcc 14 would warn. */
            break;
        r->io.queued = false;
        b->io->bulk_busy |= bulk;
        pthread_mutex_unlock(&b->io->worker_lock);
        b->io->serving++;
        again = bulk ? take_turn(b, r) : serve(b, r, &reader);
        b->io->serving--;
        pthread_mutex_lock(&b->io->worker_lock);
        b->io->bulk_busy &= !bulk;
        if (again) {
            r->io.queued = r->done == 0;
            block_list_add(&b->io->bulk, r);
        }
        if (b->io->workers > BLOCK_WORKERS_MAX && !probe_is_due_locked(b)) {
            pthread_cond_signal(&b->io->worker_wanted);
            break;
        }
    }
    b->io->workers--;
    pthread_mutex_unlock(&b->io->worker_lock);
    reader_fini(&reader);
    block_thread_end(b);
    return NULL;
}

/* returns: false when there is no worker at all and none could be made */
static bool
provide_worker_locked(struct block *b, const struct lun_io *io)
{
    unsigned most = BLOCK_WORKERS_MAX + (io->probe ? PROBE_WORKERS : 0);

    if (b->io->workers_idle > due_locked(b)) { /* not all of them spoken for */
        pthread_cond_signal(&b->io->worker_wanted);
        return true;
    }
    if (b->io->workers < most && block_thread(b, work) == 0)
        b->io->workers++;
    return b->io->workers > 0;
}

int
block_worker_give(struct block *b, struct block_request *r)
{
    bool bulk, provided;

    SCOPED_LOCK(&b->io->worker_lock);
    bulk = takes_turns_locked(b, &r->io);
    provided = bulk && (b->io->bulk_busy || b->io->bulk.first);
    if (!provided && !provide_worker_locked(b, &r->io))
        return -EAGAIN;
    r->io.queued = r->done == 0;
    block_list_enqueue(bulk ? &b->io->bulk : &b->io->waiting, r);
    return 0;
}

/* Linux may have repeated what has been sent of it. */
static bool
is_written(const struct block_request *r)
{
    return lun_op_writes(r->io.op) && r->done > 0;
}

static void
take_back_from(struct block_list *list, const struct block_queue *q,
               const struct block_request *r, struct block_list *taken)
{
    struct block_list kept = {0};
    struct block_request *each;

    while ((each = block_list_take(list))) {
        bool takes = each->q == q && (!r || each == r) && !is_written(each);

        block_list_add(takes ? taken : &kept, each);
    }
    *list = kept;
}

struct lun_io *
block_worker_take_back(struct block *b, struct block_queue *q,
                       struct block_request *r)
{
    struct block_list taken = {0};

    SCOPED_LOCK(&b->io->worker_lock);
    take_back_from(&b->io->waiting, q, r, &taken);
    take_back_from(&b->io->bulk, q, r, &taken);
    take_back_from(&b->io->capped, q, r, &taken);
    b->io->has_capped = b->io->capped.first != NULL;
    if (b->io->capped.first) /* a smaller request may be the first now */
        pthread_cond_signal(&b->io->submitter_wanted);
    return taken.first;
}

void
block_worker_resume(struct block *b)
{
    SCOPED_LOCK(&b->io->worker_lock);
    pthread_cond_broadcast(&b->io->worker_wanted);
}

void
block_worker_stop(struct block *b)
{
    SCOPED_LOCK(&b->io->worker_lock);
    b->io->worker_stop = true;
    pthread_cond_signal(&b->io->submitter_wanted);
    pthread_cond_broadcast(&b->io->worker_wanted);
}
