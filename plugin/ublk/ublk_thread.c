/* SPDX-License-Identifier: BSD-3-Clause */
/* The ublk driver's requests, from a thread's ring to its event loop and back.
 *
 * The driver wants all of a tag's commands from the same thread, and copies data
 * in its context, whenever it is in the kernel: so it may sleep in loop_poll,
 * which the driver's ring wakes.
 *
 * That ring never carries I/O of the LUN, and the device's descriptor is only in
 * such rings: the next process can have the device only when this one has let go
 * of them all, and I/O may hang for ever.
 *
 * On an ordinary device the driver copies a write before it reports it, so each
 * slot has a resident buffer.  On a deep one, which has one thread, requests wait
 * for a shared buffer.  Small ones pass large ones that wait, unless they overlap:
 * the gate orders writes as it gets them.
 *
 * A read of sector 0 passes nothing: when such a read of ctl/base/sweep.h has completed,
 * the gate must know all older writes.  Other threads may still have some in their
 * rings, so the read waits at a barrier until each thread has emptied its ring. */
#include "plugin/ublk/ublk_thread.h"

#include <errno.h>
#include <liburing.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/linux/submitters.h"
#include "lun/arena.h"
#include "lun/buffers.h"
#include "plugin/front/front.h"

/* The threads take this many tags each, in turn.  Linux gives a VM adjacent tags:
 * shorter runs wake more threads for a batch, and longer ones leave a busy VM on
 * one thread. */
#define TAG_RUN 8U

struct slot {
    struct front_request r; /* the first: front.h hands it back */
    struct ublk_thread *thread;
    uint16_t tag;
    struct ublk_pool *pool; /* of its buffer; NULL: it has its own, or none */
    uint64_t barrier;       /* that its request waits for; 0: none */
    STAILQ_ENTRY(slot) entry;
};

struct ublk_thread {
    struct front front; /* the first: front.h hands it back */
    struct ublk_queue *queue;
    _Atomic uint64_t passed; /* the last barrier; other threads read it */
    struct io_uring ring;
    bool has_ring;
    STAILQ_HEAD(, slot) waiting; /* taken from the ring, and not started */
    STAILQ_HEAD(, slot) aside;   /* older ones that the waiting may pass */
    struct arena *arena; /* of an ordinary device: a buffer for each slot */
    struct ublk_pool small, large; /* of a deep device */
    unsigned lost;                 /* slots that the driver has taken back */
    unsigned nslots;
    struct slot slots[];
};

/* What the kernel asks for, as a request; its data and client are left alone.
 * errors: -EOPNOTSUPP */
static int
translate(const struct ublk_request *r, struct request *q)
{
    switch (r->op & UBLK_OP_MASK) {
    case UBLK_READ:
        q->op = LUN_READ;
        break;
    case UBLK_WRITE:
        q->op = LUN_WRITE;
        break;
    case UBLK_FLUSH:
        q->op = LUN_FLUSH;
        break;
    case UBLK_DISCARD:
        q->op = LUN_TRIM;
        break;
    case UBLK_ZERO:
        q->op = LUN_ZERO;
        break;
    default:
        return -EOPNOTSUPP;
    }
    q->flags = (r->op & UBLK_OP_FUA) ? LUN_FUA : 0;
    if (q->op == LUN_ZERO && (r->op & UBLK_OP_NO_UNMAP))
        q->flags |= LUN_NO_HOLE;
    q->offset = q->op == LUN_FLUSH ? 0 : r->first_sector * 512;
    q->count = q->op == LUN_FLUSH ? 0 : (uint64_t)r->sectors * 512;
    return 0;
}

/* ---- the driver's ring --------------------------------------------------- */

/* The ring has room for each slot. */
static void
tell(const struct slot *s, uint32_t what, int result)
{
    struct ublk_thread *t = s->thread;
    struct io_uring_sqe *sqe = io_uring_get_sqe(&t->ring);
    const struct ublk_command c = {.tag = s->tag,
                                   .result = result,
                                   .addr = (uintptr_t)s->r.r.request.data};

    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, t->queue->fd, NULL, 0, 0);
    sqe->cmd_op = what;
    memcpy(sqe->cmd, &c, sizeof c);
    io_uring_sqe_set_data64(sqe, (uint64_t)(s - t->slots));
}

static bool
has_left(const struct ublk_thread *t)
{
    return !t->has_ring;
}

int
ublk_thread_prepare(struct ublk_thread *t)
{
    int e = io_uring_queue_init(t->nslots, &t->ring, IORING_SETUP_COOP_TASKRUN);

    if (e < 0)
        return e;
    t->has_ring = true;
    t->queue->rings++;
    return 0;
}

int
ublk_thread_fetch(struct ublk_thread *t)
{
    struct io_uring_cqe *cqe;
    int e;

    for (unsigned i = 0; i < t->nslots; i++)
        tell(&t->slots[i], UBLK_FETCH, 0);
    e = io_uring_submit(&t->ring);
    if (e >= 0 && io_uring_peek_cqe(&t->ring, &cqe) == 0)
        e = cqe->res;
    return MIN(e, 0);
}

void
ublk_thread_leave(struct ublk_thread *t)
{
    struct ublk_queue *q = t->queue;

    if (has_left(t))
        return;
    io_uring_queue_exit(&t->ring);
    t->has_ring = false;
    if (--q->rings > 0)
        return;
    if (q->asked)
        munmap((void *)(uintptr_t)q->asked, q->asked_size);
    if (q->fd >= 0)
        close(q->fd);
}

/* ---- the barrier --------------------------------------------------------- */

static bool
is_sweep(const struct slot *s)
{
    const struct ublk_request *r = &s->thread->queue->asked[s->tag];

    return (r->op & UBLK_OP_MASK) == UBLK_READ && r->first_sector == 0;
}

static bool
all_have_passed(const struct ublk_queue *q, uint64_t barrier)
{
    for (unsigned i = 0; i < q->nthreads; i++)
        if (q->threads[i]->passed < barrier)
            return false;
    return true;
}

/* Each thread either has yet to pass it, or may have a read that waits for t. */
static void
pass_barrier(struct ublk_thread *t, uint64_t barrier)
{
    t->passed = barrier;
    for (unsigned i = 0; i < t->queue->nthreads; i++)
        front_wake(&t->queue->threads[i]->front);
}

/* ---- requests ------------------------------------------------------------ */

/* What the LUN said, as the block layer understands it: see
 * errno_to_blk_status() in block/blk-core.c. */
static int
result_of(const struct request *q, int answer)
{
    if (answer == 0)
        return q->op == LUN_READ || q->op == LUN_WRITE ? (int)q->count : 0;
    return answer == -ENOSPC || answer == -EOPNOTSUPP ? answer : -EIO;
}

static bool
is_deep(const struct ublk_thread *t)
{
    return t->queue->device.depth >= UBLK_DEEP;
}

/* A failure of our own must not reach the VM.  The driver has no answer that
 * means "send it again", but it resends all requests to the next plugin. */
static _Noreturn void
restart(const struct ublk_thread *t, const char *what, int error)
{
    log_error("/dev/ublkb%u: %s: %s: exiting, to be restarted",
              t->queue->device.number, what, strerror(error));
    submitters_exit(EXIT_FAILURE);
}

/* A write's data from a deep device, or a read's data to it. */
static void
copy(const struct slot *s)
{
    const struct ublk_thread *t = s->thread;
    const struct request *q = &s->r.r.request;
    ssize_t n =
        q->op == LUN_WRITE
            ? pread(t->queue->fd, q->data, q->count, UBLK_DATA_AT(s->tag))
            : pwrite(t->queue->fd, q->data, q->count, UBLK_DATA_AT(s->tag));

    if (n != (ssize_t)q->count)
        restart(t, "cannot copy the data of a request", n < 0 ? errno : EFAULT);
}

/* A slot returns to its own buffer once the LUN has released that. */
static void
regain_buffer(struct slot *s)
{
    struct request *q = &s->r.r.request;
    char *own = arena_take(s->thread->arena, (size_t)(s - s->thread->slots));

    if (!own)
        return;
    if (q->op == LUN_READ)
        memcpy(own, q->data, q->count);
    free(q->data);
    q->data = own;
}

/* The buffer is a new one if the request was abandoned on the way.  The driver
 * takes a read's data from the address in the answer. */
static void
answered(struct front_request *r, int answer)
{
    struct slot *s = (struct slot *)r;
    const struct ublk_thread *t = s->thread;
    struct request *q = &r->r.request;

    if (q->lends && !q->data)
        restart(t, "cannot replace a request's buffer", ENOMEM);
    if (t->arena)
        regain_buffer(s);
    if (s->pool) {
        if (answer == 0 && q->op == LUN_READ && !has_left(t))
            copy(s);
        ublk_pool_put(s->pool, q->data);
        s->pool = NULL;
        q->data = NULL;
    }
    /* These are the plugin's words, not the LUN's: its successor answers. */
    if (!has_left(t) && answer != -ESHUTDOWN && answer != -ECANCELED)
        tell(s, UBLK_ANSWER, result_of(q, answer));
}

static bool
client_gone(const struct request *q)
{
    return has_left(((const struct slot *)q)->thread);
}

/* returns: false: it must wait for a buffer or a barrier */
static bool
begin(struct slot *s)
{
    struct ublk_thread *t = s->thread;
    struct request *q = &s->r.r.request;
    int e;

    if (s->barrier && !all_have_passed(t->queue, s->barrier))
        return false;
    *q = (struct request){.data = q->data,
                          .room = t->queue->device.max_io,
                          .client = t->queue->client,
                          .client_gone = client_gone};
    e = translate(&t->queue->asked[s->tag], q);
    if (e == 0 && is_deep(t) && (q->op == LUN_READ || q->op == LUN_WRITE)) {
        s->pool = q->count <= UBLK_SMALL_IO ? &t->small : &t->large;
        q->data = ublk_pool_get(s->pool, clock_ms());
        if (!q->data)
            return false;
        if (q->op == LUN_WRITE)
            copy(s);
    }
    q->lends = q->data != NULL;
    if (e < 0)
        answered(&s->r, e);
    else
        front_submit(&t->front, &s->r);
    return true;
}

static bool
overlaps_one_aside(const struct ublk_thread *t, const struct ublk_request *r)
{
    const struct slot *s;

    STAILQ_FOREACH(s, &t->aside, entry) {
        const struct ublk_request *older = &t->queue->asked[s->tag];

        if (older->first_sector < r->first_sector + r->sectors &&
            r->first_sector < older->first_sector + older->sectors)
            return true;
    }
    return false;
}

static bool
belongs_aside(const struct slot *s)
{
    const struct ublk_thread *t = s->thread;
    struct request q = {0};

    if (is_sweep(s))
        return true;
    if (!is_deep(t) || translate(&t->queue->asked[s->tag], &q) < 0 ||
        q.op == LUN_FLUSH)
        return false;
    if (q.op == LUN_READ)
        return q.count > UBLK_SMALL_IO;
    return (q.op == LUN_WRITE && q.count > UBLK_SMALL_IO) ||
           overlaps_one_aside(t, &t->queue->asked[s->tag]);
}

/* returns: false: all have started, or must wait for a buffer or a barrier */
static bool
advance_one(struct ublk_thread *t)
{
    struct slot *s = STAILQ_FIRST(&t->waiting);

    if (!STAILQ_EMPTY(&t->aside) && begin(STAILQ_FIRST(&t->aside))) {
        STAILQ_REMOVE_HEAD(&t->aside, entry);
    } else if (s && belongs_aside(s)) {
        STAILQ_REMOVE_HEAD(&t->waiting, entry);
        STAILQ_INSERT_TAIL(&t->aside, s, entry);
    } else if (s && begin(s)) {
        STAILQ_REMOVE_HEAD(&t->waiting, entry);
    } else {
        return false;
    }
    return true;
}

/* returns: 0: none has come or started */
static unsigned
take_requests(struct ublk_thread *t)
{
    struct ublk_queue *q = t->queue;
    uint64_t barrier = q->barriers; /* read before the ring */
    bool at_barrier = barrier > t->passed;
    struct io_uring_cqe *cqe;
    unsigned head, n = 0;

    if (at_barrier) /* the driver fills the ring only in a system call of ours */
        io_uring_get_events(&t->ring);
    io_uring_for_each_cqe(&t->ring, head, cqe)
    {
        struct slot *s = &t->slots[cqe->user_data];

        n++;
        if (cqe->res < 0) { /* the device is being ended */
            t->lost++;
            continue;
        }
        s->barrier = q->nthreads > 1 && is_sweep(s) ? ++q->barriers : 0;
        STAILQ_INSERT_TAIL(&t->waiting, s, entry);
    }
    io_uring_cq_advance(&t->ring, n);
    while (advance_one(t))
        n++;
    if (at_barrier)
        pass_barrier(t, barrier);
    return n;
}

/* ---- the thread ---------------------------------------------------------- */

static void
send_answers(struct ublk_thread *t)
{
    if (!has_left(t) && io_uring_sq_ready(&t->ring) > 0)
        io_uring_submit(&t->ring);
}

/* returns: when to do it again */
static uint64_t
trim_pools(struct ublk_thread *t)
{
    uint64_t now_ms = clock_ms();
    uint64_t small_ms = ublk_pool_trim(&t->small, now_ms);
    uint64_t large_ms = ublk_pool_trim(&t->large, now_ms);

    return MIN(small_ms, large_ms);
}

/* The depth limits how many turns in a row can go without a poll. */
static void
turn(struct front *f, enum front_order order)
{
    struct ublk_thread *t = (struct ublk_thread *)f;
    struct pollfd fds[1 + LOOP_FDS] = {{.fd = -1, .events = POLLIN}};

    if (order == FRONT_STOP)
        ublk_thread_leave(t);
    if (order == FRONT_SERVE)
        fds[0].fd = t->ring.ring_fd;
    if (order != FRONT_SERVE || take_requests(t) == 0)
        loop_poll(f->loop, fds, 1, is_deep(t) ? trim_pools(t) : CLOCK_NEVER);
    /* The LUN can work on new requests while we copy the data of old ones. */
    if (order == FRONT_SERVE)
        take_requests(t);
    loop_turn(f->loop, 0);
    send_answers(t);
    if (t->lost == t->nslots)
        front_stop(f);
}

void
ublk_thread_run(struct ublk_thread *t)
{
    front_run(&t->front);
}

void
ublk_thread_stop(struct ublk_thread *t)
{
    front_stop(&t->front);
}

/* ---- its memory ---------------------------------------------------------- */

/* Resident now, since there may be no memory when they are written to. */
static bool
make_buffers(struct ublk_thread *t)
{
    size_t room = t->queue->device.max_io;

    if (is_deep(t))
        return ublk_pool_init(&t->small, room, UBLK_SMALL_IO) == 0 &&
               ublk_pool_init(&t->large, room, room) == 0;
    t->arena = arena_create(t->nslots, room);
    if (!t->arena)
        return false;
    for (unsigned i = 0; i < t->nslots; i++)
        t->slots[i].r.r.request.data = arena_take(t->arena, i);
    return true;
}

static unsigned
thread_of(const struct ublk_queue *q, unsigned tag)
{
    unsigned run = MIN(TAG_RUN, q->device.depth / q->nthreads);

    return tag / run % q->nthreads;
}

struct ublk_thread *
ublk_thread_create(struct ublk_queue *q, unsigned index)
{
    size_t most_slots = q->device.depth / q->nthreads + TAG_RUN;
    struct ublk_thread *t =
        calloc(1, sizeof *t + most_slots * sizeof *t->slots);

    if (!t)
        return NULL;
    t->front.turn = turn;
    t->front.completed = answered;
    t->queue = q;
    STAILQ_INIT(&t->waiting);
    STAILQ_INIT(&t->aside);
    for (unsigned tag = 0; tag < q->device.depth; tag++)
        if (thread_of(q, tag) == index)
            t->slots[t->nslots++] =
                (struct slot){.thread = t, .tag = (uint16_t)tag};
    if (make_buffers(t))
        return t;
    ublk_thread_destroy(t);
    return NULL;
}

void
ublk_thread_destroy(struct ublk_thread *t)
{
    if (!t)
        return;
    for (unsigned i = 0; i < t->nslots; i++)
        buffers_free(t->slots[i].r.r.request.data);
    arena_destroy(t->arena);
    ublk_pool_fini(&t->small);
    ublk_pool_fini(&t->large);
    free(t);
}
