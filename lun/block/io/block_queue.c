/* SPDX-License-Identifier: BSD-3-Clause */
/* One owner's requests: its ring, what is done, what was abandoned. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#if __has_include(<valgrind/valgrind.h>)
#include <valgrind/valgrind.h>
#else
#define RUNNING_ON_VALGRIND 0
#endif

#include "common/clock.h"
#include "common/log.h"
#include "common/rules.h"
#include "common/linux/submitters.h"
#include "lun/block/io/io_impl.h"
#include "lun/block/key/key.h"
#include "lun/buffers.h"
#include "lun/disk/quirk.h"
#include "lun/error.h"

/* The owner fills the ring's submission side without a lock.  Completions
 * are taken out under q->lock, by the owner when it reaps, or by the reaper
 * when something was abandoned and the owner is elsewhere, perhaps for ever.
 * What the reaper finds for the owner goes to the done list, as what workers
 * finish does, and wake_fd tells. */

#define RING_ENTRIES 128
#define DATA_WAKE    0 /* user_data of the poll on wake_fd */

/* A ring's first registered files. */
enum {
    SLOT_READS, /* and flushes */
    SLOT_WRITES,
    DEVICE_SLOTS
};

/* Kernel threads that submit for an owner.  One takes a whole batch for one
 * wake-up; by default the kernel would start up to four for each CPU. */
#define ASYNC_THREADS 1

/* ---- life -------------------------------------------------------- */

void
block_rings_in_order(void)
{
#ifdef __SANITIZE_THREAD__
    static atomic_uint order;

    order++;
#endif
}

/* Before Linux 7.4, the table keeps the lock files until the ring's last request
 * has completed: io_ring_ctx_free() in io_uring/io_uring.c.  Unlike the device
 * locks, they also hold back a successor that opens another device node. */
int
block_ring_register(const struct block *b, struct io_uring *ring)
{
    const int files[] = {
        [SLOT_READS] = -1,         [SLOT_WRITES] = -1,
        b->lock_of_host.fds[0],    b->lock_of_host.fds[1],
        b->lock_of_process.fds[0], b->lock_of_process.fds[1],
    };

    return io_uring_register_files(ring, files, sizeof files / sizeof *files);
}

/* errors:  -errno */
static int
fill_slots(struct block_queue *q, int read_fd, int write_fd)
{
    int fds[DEVICE_SLOTS] = {[SLOT_READS] = read_fd, [SLOT_WRITES] = write_fd};
    int n = io_uring_register_files_update(&q->ring, 0, fds, DEVICE_SLOTS);

    if (n < 0)
        return n;
    return n == DEVICE_SLOTS ? 0 : -ENOMEM;
}

static int
make_ring(struct block_queue *q)
{
    /* Not SINGLE_ISSUER, and so not DEFER_TASKRUN: a queue may move between
     * threads, and the reaper takes completions out. */
    unsigned flags = IORING_SETUP_CLAMP | IORING_SETUP_SUBMIT_ALL |
                     IORING_SETUP_COOP_TASKRUN | IORING_SETUP_TASKRUN_FLAG;
    /* Bounded and unbounded workers.  Linux 6.17 counts a request on a
     * registered file as unbounded: io_prep_async_work(). */
    unsigned threads[2] = {ASYNC_THREADS, ASYNC_THREADS};
    int err;

    block_rings_in_order();
    err = io_uring_queue_init(RING_ENTRIES, &q->ring, flags);
    if (err == -EINVAL) /* before Linux 5.19 */
        err = io_uring_queue_init(RING_ENTRIES, &q->ring, IORING_SETUP_CLAMP);
    if (err)
        return err;
    if (!(q->ring.features & IORING_FEAT_EXT_ARG) ||
        !(q->ring.features & IORING_FEAT_NODROP))
        err = -ENOSYS; /* before Linux 5.11 */
    else
        err = block_ring_register(q->b, &q->ring);
    /* Linux before 5.15 refuses the limit, and gets no ring.  A queue moves
     * between threads, and 5.12 and 5.13 hold back the completions of a thread
     * that has exited: io_req_task_work_add_fallback() in fs/io_uring.c. */
    if (!err &&
        io_uring_register_iowq_max_workers(&q->ring, threads) == -EINVAL)
        err = -ENOSYS;
    if (err)
        io_uring_queue_exit(&q->ring);
    return err;
}

/* Many systems forbid io_uring (kernel.io_uring_disabled, a container's system
 * call filter), are too old, or lack the memory for a ring.  Whatever the
 * reason, our threads then do it all, for more CPU time. */
static void
warn_of_no_ring(struct block_queue *q, int why)
{
    if (!atomic_exchange(&q->b->io->warned_ring, true))
        log_warning(
            "lun %s: io_uring is not available (%s): using threads, which "
            "costs more CPU time: check %s",
            q->b->name, strerror(-why),
            why == -ENOMEM || why == -EMFILE
                ? "the limits on locked memory and open files"
                : "kernel.io_uring_disabled, or the container's system call "
                  "filter");
}

void *
block_queue_create(void *opaque)
{
    struct block *b = opaque;
    struct block_queue *q = calloc(1, sizeof *q);
    const char *nowait = getenv(LUN_NOWAIT_VARIABLE);
    int err;

    if (!q)
        return NULL;
    q->b = b;
    q->refs = 1;
    q->poll_fd = -1;
    q->as_multipath = nowait && strcmp(nowait, "0") == 0;
    q->done_end = &q->done;
    q->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (q->wake_fd < 0) {
        err = -errno;
        log_error("lun %s: cannot create an I/O queue: %s", b->name,
                  strerror(-err));
        free(q);
        errno = -err;
        return NULL;
    }
    err = make_ring(q);
    q->has_ring = err == 0;
    if (err)
        warn_of_no_ring(q, err);
    pthread_mutex_init(&q->lock, NULL);
    block_get(b);
    return q;
}

/* The last one: nothing is under way, nobody watches. */
void
block_queue_put(struct block_queue *q)
{
    if (--q->refs > 0)
        return;
    if (q->has_ring)
        io_uring_queue_exit(&q->ring);
    block_rings_in_order();
    close(q->wake_fd);
    device_put(q->device);
    pthread_mutex_destroy(&q->lock);
    block_put(q->b);
    free(q);
}

/* A request that came back and was not reaped, or was never sent. */
static void
free_list(struct lun_io *io)
{
    while (io) {
        struct lun_io *next = io->next;

        buffers_free(io->data);
        free(io);
        io = next;
    }
}

/* What cannot be sent now (out of memory in the kernel) is tried again each
 * time the owner comes by. */
static void
send_unsent(struct block_queue *q)
{
    if (q->unsent > 0 && io_uring_submit(&q->ring) >= 0)
        q->unsent = 0;
}

/* ---- telling the owner ------------------------------------------- */

void
block_queue_wake_locked(struct block_queue *q)
{
    if (q->woken)
        return;
    q->woken = true;
    eventfd_write(q->wake_fd, 1); /* cannot be full */
}

static void
unwake_locked(struct block_queue *q)
{
    uint64_t n;

    if (q->woken)
        eventfd_read(q->wake_fd, &n);
    q->woken = false;
}

void
block_queue_interrupt(void *opaque)
{
    struct block_queue *q = opaque;

    SCOPED_LOCK(&q->lock);
    q->interrupted = true;
    block_queue_wake_locked(q);
}

static int
add_to_epoll(int epoll_fd, int fd)
{
    struct epoll_event ev = {.events = EPOLLIN};

    return epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &ev);
}

int
block_queue_fd(void *opaque)
{
    struct block_queue *q = opaque;
    int fd;

    send_unsent(q);
    if (q->poll_fd >= 0)
        return q->poll_fd;
    fd = epoll_create1(EPOLL_CLOEXEC);
    if (fd >= 0 && ((q->has_ring && add_to_epoll(fd, q->ring.ring_fd) < 0) ||
                    add_to_epoll(fd, q->wake_fd) < 0)) {
        close(fd);
        fd = -1;
    }
    q->poll_fd = fd;
    return fd;
}

/* ---- completion -------------------------------------------------- */

static void
count_locked(struct block_queue *q, const struct lun_io *io, bool up)
{
    unsigned *n = lun_op_writes(io->op) ? &q->writes : &q->others;

    *n = up ? *n + 1 : *n - 1;
}

/* The registration that met a conflict, or 0. */
static uint64_t
conflict_of(const struct block_request *r, int error)
{
    return error == -EBADE && !r->has_copy ? r->io.registration_no : 0;
}

/* dm-multipath passes a path error up only when it has no path left.  That says
 * nothing about the data, unless it is how LIO reports a failure of its disk. */
static bool
is_no_answer(const struct device *d, int error)
{
    return d && d->multipath && lun_error_class(error) == LUN_CLASS_PATH &&
           !quirk_is_lio("", d->id);
}

/* RWF_DSYNC does not tell which half has failed, unless there is no room to
 * write to. */
static bool
may_be_flush(const struct block_request *r, int error)
{
    const struct device *d = r->q->device;

    return r->where != BLOCK_OWNER && r->io.op == LUN_WRITE &&
           (r->io.flags & LUN_FUA) && error != 0 && error != -ENOSPC &&
           error != -EDQUOT && d && !d->fua;
}

/* The array may still hold it: lun/block/machine/machine.h.  That goes for an abandoned
 * write that conflicts too: dm-multipath may have repeated it, and the fence that
 * has taken the key may never complete. */
static void
note_given_up(const struct block_request *r, int error)
{
    struct block *b = r->q->b;
    bool may_be_held = lun_error_class(error) == LUN_CLASS_PATH ||
                       (error == -EBADE && block_unwanted(r) && !r->has_copy);
    uint64_t disks = error == -EBADE ? 0 : r->copies;

    if (b->drains || !lun_op_writes(r->io.op) || error >= 0 || !may_be_held ||
        r->ticket.over)
        return;
    key_owner_note(b->key, (struct key_event){.kind = KEY_EV_WRITE_FAILED,
                                              .no = r->io.registration_no,
                                              .disks = disks});
}

/* It has come back to an owner who wants it. */
static uint64_t
done_locked(struct block_request *r, int error)
{
    struct block_queue *q = r->q;

    r->io.error = error;
    /* After a path error the kernel has given up, but the array may not.
     * Without fences, an EIO has to be taken for the array's answer. */
    r->io.ended = r->where == BLOCK_OWNER || r->ticket.over ||
                  lun_error_class(error) != LUN_CLASS_PATH ||
                  (q->b->drains && error == -EIO);
    r->io.ended &= !r->has_copy;
    if (!r->io.ended)
        note_given_up(r, error);
    r->io.flush_failed |= may_be_flush(r, error);
    r->io.flush_failed &= !is_no_answer(q->device, error);
    r->io.next = NULL;
    r->where = BLOCK_DONE;
    *q->done_end = &r->io;
    q->done_end = &r->io.next;
    count_locked(q, &r->io, false);
    q->b->inflight--;
    cohort_leave(&q->b->requests, r->cohort);
    lun_tally_end(&r->io);
    return conflict_of(r, error);
}

static int
give_locked(struct block_request *r,
            int (*give)(struct block *b, struct block_request *r))
{
    struct block_queue *q = r->q;
    int err;

    if (!q->device)
        return -ENOLINK;
    r->device = device_get(q->device);
    r->where = BLOCK_WORKER;
    q->refs++;
    err = give(q->b, r);
    if (err) {
        q->refs--; /* not the last: the owner has one */
        device_put(r->device);
        r->device = NULL;
    }
    return err;
}

/* Linux may have repeated the write: lun/block/io/hold.h.  One that was abandoned
 * counts too, because its end lets newer writes pass.
 *
 * returns: true if r comes back later, by block_queue_returned */
static bool
hold_locked(struct block_request *r, int error)
{
    struct block_queue *q = r->q;

    if (!hold_is_due(r, error, &q->looked))
        return false;
    r->io.error = error;
    r->where = BLOCK_WORKER;
    q->refs++;
    hold_give(q->b, r);
    return true;
}

/* Does a kernel thread carry out this request of the ring? */
static bool
is_async(const struct block_request *r)
{
    return r->shares > 0 || r->io.op == LUN_FLUSH;
}

/* -EBADF: the slot was emptied before a kernel thread came to the request. */
static bool
was_not_started(int res)
{
    return res == -EAGAIN || res == -EINTR || res == -ECANCELED ||
           res == -EBADF;
}

/* The kernel's answer to a request that is wanted.
 * returns: the registration that met a conflict, or 0 */
static uint64_t
answer_locked(struct block_request *r, int res)
{
    struct block_queue *q = r->q;
    bool again = false;
    int err = res;

    if (was_not_started(res)) {
        again = true;
    } else if (r->io.op == LUN_FLUSH) {
        return done_locked(r, res); /* a second one would hide a failure */
    } else if (res == -EOPNOTSUPP) {
        again = true;
        if (q->device)
            q->device->no_nowait = true;
    } else if (res > 0) {
        r->done += (uint64_t)res;
        if (r->io.op == LUN_READ && r->done < r->io.count && q->device)
            r->done = device_pad(q->device, r->io.data, r->io.offset,
                                 r->io.count, r->done);
        again = r->done < r->io.count || block_flush_is_due(r, q->device);
        err = 0;
    } else if (res == 0) { /* a file that shrank, a full one */
        err = r->io.op == LUN_READ ? -EIO : -ENOSPC;
    }
    if (again) {
        err = give_locked(r, block_worker_give);
        if (!err)
            return 0;
    }
    return hold_locked(r, err) ? 0 : done_locked(r, err);
}

uint64_t
block_queue_drain_locked(struct block_queue *q, struct lun_io **orphans)
{
    struct io_uring_cqe *cqe;
    uint64_t conflict = 0, c;
    unsigned batch =
        0; /* these had completed before the last look at the paths */

    while (q->has_ring && io_uring_peek_cqe(&q->ring, &cqe) == 0) {
        struct block_request *r = io_uring_cqe_get_data(cqe);
        int res = cqe->res;

        if (batch == 0) {
            batch = io_uring_cq_ready(&q->ring);
            q->looked = false;
        }
        batch--;
        io_uring_cqe_seen(&q->ring, cqe);
        if (!r) { /* DATA_WAKE */
            q->poll_armed = false;
            continue;
        }
        q->in_ring--;
        q->in_async -= is_async(r);
        block_async_release(q->b, r);
        if (r->io.op == LUN_FLUSH && res < 0 && !was_not_started(res)) {
            r->io.flush_failed = true; /* also for lun_unreaped */
            r->io.error = res;
        }
        if (r->abandoned || q->dead) {
            if (r->abandoned)
                q->given_up--;
            if (hold_locked(r, MIN(res, 0)))
                continue;
            note_given_up(r, res);
            c = conflict_of(r, res);
            r->io.next = *orphans;
            *orphans = &r->io;
        } else {
            c = answer_locked(r, res);
        }
        if (c)
            conflict = c;
    }
    return conflict;
}

void
block_queue_settle(struct block *b, struct lun_io *orphans, uint64_t conflict)
{
    while (orphans) {
        struct lun_io *next = orphans->next;

        block_orphan_end(b, block_request(orphans));
        orphans = next;
    }
    if (conflict)
        key_owner_tell(b->key,
                       (struct key_event){.kind = KEY_EV_WRITE_CONFLICTED,
                                          .no = conflict});
}

void
block_queue_returned(struct block_request *r, int error)
{
    struct block_queue *q = r->q;
    uint64_t conflict = 0;
    bool orphan;

    device_put(r->device);
    r->device = NULL;
    pthread_mutex_lock(&q->lock);
    q->looked = false;
    if (hold_locked(r, error)) {
        pthread_mutex_unlock(&q->lock);
        block_queue_put(q);
        return;
    }
    orphan = r->abandoned || q->dead;
    if (!orphan) { /* the owner's from here on */
        conflict = done_locked(r, error);
        block_queue_wake_locked(q);
    } else {
        note_given_up(r, error);
        r->io.error = error;
        r->io.next = NULL;
        conflict = conflict_of(r, error);
    }
    pthread_mutex_unlock(&q->lock);
    block_queue_settle(q->b, orphan ? &r->io : NULL, conflict);
    block_queue_put(q);
}

/* ---- submitting -------------------------------------------------- */

static struct io_uring_sqe *
get_sqe(struct block_queue *q)
{
    struct io_uring_sqe *sqe = io_uring_get_sqe(&q->ring);

    if (sqe)
        return sqe;
    send_unsent(q);
    return io_uring_get_sqe(&q->ring);
}

/* Make the queue's device the present one; errors: -ENOLINK. */
static int
follow_device_locked(struct block_queue *q)
{
    unsigned generation = q->b->generation;

    if (q->device && q->generation == generation)
        return 0;
    /* what was meant for the old one must not reach the slot's new one
     * before it is known to be the same LUN */
    send_unsent(q);
    if (q->has_ring && !q->slot_empty && fill_slots(q, -1, -1) < 0)
        return -ENOLINK;
    q->slot_empty = true;
    device_put(q->device);
    q->device = block_device(q->b);
    q->generation = generation;
    return q->device ? 0 : -ENOLINK;
}

/* A request with IOSQE_ASYNC looks the slot up only when a kernel thread comes
 * to it.  So the slot stays empty while there is one for an earlier device. */
static bool
ring_is_ready_locked(struct block_queue *q)
{
    const struct device *d = q->device;

    if (q->has_ring && q->slot_empty && q->in_async == 0)
        q->slot_empty =
            fill_slots(q, d->fd, q->b->locks.used ? d->write_fd : d->fd) < 0;
    return q->has_ring && !q->slot_empty;
}

static void
prepare_transfer(struct io_uring_sqe *sqe, const struct block_request *r)
{
    const struct lun_io *io = &r->io;

    if (io->op == LUN_READ)
        io_uring_prep_read(sqe, SLOT_READS, io->data, (unsigned)io->count,
                           io->offset);
    else
        io_uring_prep_write(sqe, SLOT_WRITES, io->data, (unsigned)io->count,
                            io->offset);
    sqe->rw_flags = r->shares ? 0 : RWF_NOWAIT;
    if (io->op == LUN_WRITE && (io->flags & LUN_FUA))
        sqe->rw_flags |= RWF_DSYNC;
}

static bool
put_in_ring_locked(struct block_queue *q, struct block_request *r)
{
    struct io_uring_sqe *sqe;

    if (r->io.op == LUN_WRITE && block_write_fd(q->b, q->device) < 0)
        return false;
    sqe = get_sqe(q);
    if (!sqe)
        return false;
    submitters_join();
    if (r->io.op == LUN_FLUSH)
        io_uring_prep_fsync(sqe, SLOT_READS, IORING_FSYNC_DATASYNC);
    else
        prepare_transfer(sqe, r);
    sqe->flags |= IOSQE_FIXED_FILE | (is_async(r) ? IOSQE_ASYNC : 0);
    io_uring_sqe_set_data(sqe, r);
    r->where = BLOCK_RING;
    q->in_ring++;
    q->in_async += is_async(r);
    q->unsent++;
    return true;
}

/* A read or write on a device that refuses RWF_NOWAIT. */
static int
start_capped_locked(struct block_queue *q, struct block_request *r)
{
    bool event_loop = q->poll_fd >= 0;
    bool by_worker = !event_loop || (!q->has_ring && r->io.op == LUN_WRITE);

    if (by_worker && (r->io.probe || block_async_admit(q->b, r, false)))
        return give_locked(r, block_worker_give);
    if (!by_worker && ring_is_ready_locked(q) &&
        block_async_admit(q->b, r, true)) {
        if (put_in_ring_locked(q, r))
            return 0;
        block_async_release(q->b, r);
    }
    return give_locked(r, block_async_give);
}

/* Without a write cache, Linux completes a flush at once.  An event loop's kernel
 * thread can then make the call between its reads and writes, which saves waking
 * a worker.  The call is never skipped: Linux may have just learnt of a cache. */
static bool
is_quick_flush(const struct block_queue *q, const struct block_request *r)
{
    bool linux_discards = r->flush_ticket == 0;

    return r->io.op == LUN_FLUSH && r->io.cache == VIEW_CACHE_NONE &&
           linux_discards && q->poll_fd >= 0 && !q->b->unsure;
}

static int
start_locked(struct block_queue *q, struct block_request *r)
{
    bool moves = r->io.op == LUN_READ || r->io.op == LUN_WRITE;
    int err = follow_device_locked(q);
    const struct device *d = q->device;

    if (err)
        return err;
    if (d->own_log && lun_op_writes(r->io.op))
        r->io.flags |= LUN_FUA;
    r->flush_ticket = d->flush_ticket;
    if (is_quick_flush(q, r) && ring_is_ready_locked(q) &&
        put_in_ring_locked(q, r))
        return 0;
    if (!moves || q->b->unsure ||
        (d->max_transfer && r->io.count > d->max_transfer))
        return give_locked(r, block_worker_give);
    /* File systems that refuse it (FUSE, tmpfs) complete no I/O in the
     * background: they need a thread for each request. */
    if (q->as_multipath || d->multipath ||
        (!d->file && (d->no_nowait || !q->has_ring)))
        return start_capped_locked(q, r);
    if (!d->no_nowait && ring_is_ready_locked(q) && put_in_ring_locked(q, r))
        return 0;
    return give_locked(r, block_worker_give);
}

void
block_submit(void *opaque, struct lun_io *io)
{
    struct block_queue *q = opaque;
    struct block_request *r = block_request(io);
    bool alone;
    int err;

    r->q = q;
    r->done = 0;
    r->has_copy = false;
    r->copies = WRITER_ANY_DISK;
    hold_begin(q->b, r);
    lun_tally_begin(io);
    q->b->inflight++;
    r->cohort = cohort_join(&q->b->requests);
    pthread_mutex_lock(&q->lock);
    count_locked(q, io, true);
    err = io->error ? io->error : start_locked(q, r);
    if (err) {
        done_locked(r, err);
        block_queue_wake_locked(q);
    }
    alone = q->in_ring == 1;
    pthread_mutex_unlock(&q->lock);
    /* An owner that does not poll comes to block_reap next, which sends and
     * waits in one system call.  An idle device does not wait for a batch. */
    if (q->poll_fd >= 0 && alone)
        send_unsent(q);
}

/* ---- reaping ----------------------------------------------------- */

static size_t
pop_done_locked(struct block_queue *q, struct lun_io **ios, size_t max)
{
    size_t n = 0;

    while (n < max && q->done) {
        struct lun_io *io = q->done;

        q->done = io->next;
        if (!q->done)
            q->done_end = &q->done;
        io->next = NULL;
        block_request(io)->where = BLOCK_OWNER;
        ios[n++] = io;
    }
    return n;
}

/* returns: false when there is no room for it; then the owner must not wait
 * for long */
static bool
arm_wake_locked(struct block_queue *q)
{
    struct io_uring_sqe *sqe;

    if (q->poll_armed || !q->has_ring)
        return true;
    sqe = get_sqe(q);
    if (!sqe)
        return false;
    io_uring_prep_poll_add(sqe, q->wake_fd, POLLIN);
    io_uring_sqe_set_data64(sqe, DATA_WAKE);
    q->poll_armed = true;
    q->unsent++;
    return true;
}

/* Sends what is unsent, and sleeps until something comes. */
static void
wait_in_kernel(struct block_queue *q, int left_ms)
{
    struct __kernel_timespec ts = {.tv_sec = left_ms / 1000,
                                   .tv_nsec = left_ms % 1000 * 1000000LL};
    struct io_uring_cqe *cqe;

    /* valgrind 3.19 lets no other thread run during io_uring_enter */
    if (!q->has_ring || RUNNING_ON_VALGRIND) {
        struct pollfd fd = {
            .fd = q->has_ring ? q->ring.ring_fd : q->wake_fd,
            .events = POLLIN,
        };

        send_unsent(q);
        poll(&fd, 1, left_ms);
        return;
    }
    if (io_uring_submit_and_wait_timeout(&q->ring, &cqe, 1,
                                         left_ms < 0 ? NULL : &ts, NULL) >= 0 ||
        io_uring_sq_ready(&q->ring) == 0)
        q->unsent = 0;
}

static size_t
collect(struct block_queue *q, struct lun_io **ios, size_t max, bool may_wait)
{
    struct lun_io *orphans = NULL;
    uint64_t conflict;
    size_t n;

    pthread_mutex_lock(&q->lock);
    q->owner_waits = false;
    conflict = block_queue_drain_locked(q, &orphans);
    unwake_locked(q);
    n = pop_done_locked(q, ios, max);
    if (q->done)
        block_queue_wake_locked(q); /* more than max: stays readable */
    if (n == 0) {
        q->owner_waits = may_wait && !q->interrupted && arm_wake_locked(q);
        q->interrupted = false;
    }
    pthread_mutex_unlock(&q->lock);
    block_queue_settle(q->b, orphans, conflict);
    return n;
}

size_t
block_reap(void *opaque, struct lun_io **ios, size_t max, uint64_t deadline_ms)
{
    struct block_queue *q = opaque;
    size_t n;

    if (deadline_ms == 0)
        send_unsent(q);
    for (;;) {
        uint64_t now_ms = clock_ms();

        n = collect(q, ios, max, max > 0 && now_ms < deadline_ms);
        if (!q->owner_waits)
            break;
        wait_in_kernel(q, clock_left_ms(deadline_ms, now_ms));
    }
    send_unsent(q);
    return n;
}

/* ---- abandoning -------------------------------------------------- */

static void
forget_done_locked(struct block_queue *q, const struct lun_io *io)
{
    struct lun_io **p = &q->done;

    while (*p != io)
        p = &(*p)->next;
    *p = io->next;
    if (!*p)
        q->done_end = p;
}

/* Never sent: as if it had come back. */
static void
unsent_locked(struct block_queue *q, struct lun_io *list)
{
    for (struct lun_io *io = list; io; io = io->next) {
        struct block_request *r = block_request(io);

        count_locked(q, io, false);
        q->b->inflight--;
        cohort_leave(&q->b->requests, r->cohort);
        lun_tally_end(io);
        device_put(r->device);
        r->device = NULL;
        q->refs--; /* not the last: the owner has one */
    }
}

bool
block_recall(void *opaque, struct lun_io *io)
{
    struct block_queue *q = opaque;
    struct block_request *r = block_request(io);

    SCOPED_LOCK(&q->lock);
    if (r->where != BLOCK_WORKER || !block_worker_take_back(q->b, q, r))
        return false;
    unsent_locked(q, io);
    r->where = BLOCK_OWNER;
    return true;
}

void
block_abandon(void *opaque, struct lun_io *io)
{
    struct block_queue *q = opaque;
    struct block_request *r = block_request(io);
    struct lun_io *mine = NULL;

    send_unsent(q);
    pthread_mutex_lock(&q->lock);
    if (r->where == BLOCK_DONE) {
        forget_done_locked(q, io);
        lun_unreaped(q->b->lun, io);
        io->next = NULL;
        mine = io;
    } else if (r->where == BLOCK_WORKER) {
        mine = block_worker_take_back(q->b, q, r);
        unsent_locked(q, mine);
    }
    if (!mine) {
        r->abandoned = true;
        count_locked(q, io, false);
        block_orphans_begin(q->b, lun_op_writes(io->op),
                            !lun_op_writes(io->op));
        if (r->where == BLOCK_RING) {
            q->given_up++;
            block_reaper_watch_locked(q);
        }
    }
    pthread_mutex_unlock(&q->lock);
    free_list(mine);
}

void
block_queue_destroy(void *opaque)
{
    struct block_queue *q = opaque;
    struct lun_io *unsent, *done;
    bool reaper;

    send_unsent(q);
    pthread_mutex_lock(&q->lock);
    unsent = block_worker_take_back(q->b, q, NULL);
    unsent_locked(q, unsent);
    done = q->done;
    q->done = NULL;
    q->dead = true;
    block_orphans_begin(q->b, q->writes, q->others);
    reaper = q->watched || q->in_ring > 0;
    pthread_mutex_unlock(&q->lock);
    free_list(unsent);
    free_list(done);
    if (q->poll_fd >= 0)
        close(q->poll_fd);
    if (reaper)
        block_reaper_take(q); /* and the owner's reference */
    else
        block_queue_put(q);
}
