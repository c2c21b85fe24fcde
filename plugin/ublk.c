/* SPDX-License-Identifier: BSD-3-Clause */
/* The ublk driver's requests, from its ring to the event loop and back.
 *
 * Threads: one serves the device.  The driver wants all of a queue's commands
 * from the same one, and copies data in its context, whenever it is in the
 * kernel: so it may sleep in loop_poll, which the driver's ring wakes.
 *
 * That ring never carries I/O of the LUN, and the device's descriptor is in no
 * other one: the next process can have the device only when this one has let go
 * of both, and I/O may hang for ever.
 *
 * On an ordinary device the driver copies a write before it reports it, so each
 * slot has a resident buffer.  On a deep one, requests wait for a shared buffer.
 * Small ones pass large ones that wait, unless they overlap: the gate orders writes
 * as it gets them.  A read of sector 0 passes nothing: when such a read of
 * ctl/sweep.h has completed, the gate must know all older writes. */
#include "plugin/ublk.h"

#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "lun/error.h"
#include "plugin/clients.h"
#include "plugin/door.h"
#include "plugin/front.h"
#include "plugin/ublk_pool.h"

#define DEPTH_MAX 4096        /* the driver's */
#define IO_MAX    (32u << 20) /* ours: lun_io_get */

#define SMALL_IO (UBLK_POOL_MOST / UBLK_DEEP) /* each slot can have one */

/* Who asks lives as long as the host does, and so does process 1. */
#define HOST_PID 1

struct slot {
    struct front_request r; /* the first: front.h hands it back */
    uint16_t tag;
    struct ublk_pool *pool; /* of its buffer; NULL: it has its own, or none */
    STAILQ_ENTRY(slot) entry;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t moved;
    /* guarded by lock */
    bool serves, ended; /* there is a thread; it has nothing more to do */
    int begun;          /* how it began: 0, -errno; 1: not yet */
    struct ublk_device device;
    struct front front;
    /* the thread's own */
    struct flush_client *client;
    struct io_uring ring;
    int fd; /* -1: it has let go of the device */
    const struct ublk_request *asked;
    struct slot *slots;
    STAILQ_HEAD(, slot) waiting;   /* taken from the ring, and not started */
    STAILQ_HEAD(, slot) aside;     /* older ones that the waiting may pass */
    struct ublk_pool small, large; /* of a deep device */
    unsigned lost;                 /* slots that the driver has taken back */
} u = {.lock = PTHREAD_MUTEX_INITIALIZER,
       .moved = PTHREAD_COND_INITIALIZER,
       .fd = -1};

/* ---- words --------------------------------------------------------------- */

bool
ublk_parse(const char *name, struct ublk_device *d)
{
    char same[64];

    if (sscanf(name, UBLK_EXPORT, &d->number, &d->depth, &d->max_io) != 3 ||
        d->depth > DEPTH_MAX || d->max_io > IO_MAX ||
        (d->depth >= UBLK_DEEP && d->max_io < SMALL_IO))
        return false;
    snprintf(same, sizeof same, UBLK_EXPORT, d->number, d->depth, d->max_io);
    return strcmp(same, name) == 0;
}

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

static size_t
size_of_asked(void)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);

    return (u.device.depth * sizeof *u.asked + page - 1) / page * page;
}

/* The ring has room for each slot. */
static void
tell(const struct slot *s, uint32_t what, int result)
{
    struct io_uring_sqe *sqe = io_uring_get_sqe(&u.ring);
    const struct ublk_command c = {.tag = s->tag,
                                   .result = result,
                                   .addr = (uintptr_t)s->r.r.request.data};

    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, u.fd, NULL, 0, 0);
    sqe->cmd_op = what;
    memcpy(sqe->cmd, &c, sizeof c);
    io_uring_sqe_set_data64(sqe, s->tag);
}

static bool
has_left(void)
{
    return u.fd < 0;
}

static void
let_go(void)
{
    if (has_left())
        return;
    io_uring_queue_exit(&u.ring);
    if (u.asked)
        munmap((void *)(uintptr_t)u.asked, size_of_asked());
    u.asked = NULL;
    close(u.fd);
    u.fd = -1;
}

/* All at once, since a driver that has heard of some slots only would wait for
 * the others, and take no other server.  The map comes last: it keeps the
 * device for this process. */
static int
take_device(void)
{
    struct io_uring_cqe *cqe;
    char path[32];
    void *map;
    int e;

    snprintf(path, sizeof path, "/dev/ublkc%u", u.device.number);
    u.fd = open(path, O_RDWR | O_CLOEXEC);
    if (u.fd < 0)
        return -errno;
    e = io_uring_queue_init(u.device.depth, &u.ring, IORING_SETUP_COOP_TASKRUN);
    if (e < 0) {
        close(u.fd);
        u.fd = -1;
        return e;
    }
    for (unsigned i = 0; i < u.device.depth; i++)
        tell(&u.slots[i], UBLK_FETCH, 0);
    e = io_uring_submit(&u.ring);
    if (e >= 0 && io_uring_peek_cqe(&u.ring, &cqe) == 0 && cqe->res < 0)
        e = cqe->res;
    if (e < 0)
        return e;
    map = mmap(NULL, size_of_asked(), PROT_READ, MAP_SHARED | MAP_POPULATE,
               u.fd, 0);
    if (map == MAP_FAILED)
        return -errno;
    u.asked = map;
    return 0;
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
is_deep(void)
{
    return u.device.depth >= UBLK_DEEP;
}

/* A failure of our own must not reach the VM.  The driver has no answer that
 * means "send it again", but it resends all requests to the next plugin. */
static _Noreturn void
restart(const char *what, int error)
{
    log_error("/dev/ublkb%u: %s: %s: exiting, to be restarted", u.device.number,
              what, strerror(error));
    _exit(EXIT_FAILURE);
}

/* A write's data from a deep device, or a read's data to it. */
static void
copy(const struct slot *s)
{
    const struct request *q = &s->r.r.request;
    ssize_t n = q->op == LUN_WRITE
                    ? pread(u.fd, q->data, q->count, UBLK_DATA_AT(s->tag))
                    : pwrite(u.fd, q->data, q->count, UBLK_DATA_AT(s->tag));

    if (n != (ssize_t)q->count)
        restart("cannot copy the data of a request", n < 0 ? errno : EFAULT);
}

/* The buffer is a new one if the request was abandoned on the way.  The driver
 * takes a read's data from the address in the answer. */
static void
answered(struct front_request *r, int answer)
{
    struct slot *s = (struct slot *)r;
    struct request *q = &r->r.request;

    if (q->lends && !q->data)
        restart("cannot replace a request's buffer", ENOMEM);
    if (s->pool) {
        if (answer == 0 && q->op == LUN_READ && !has_left())
            copy(s);
        ublk_pool_put(s->pool, q->data);
        s->pool = NULL;
        q->data = NULL;
    }
    /* These are the plugin's words, not the LUN's: its successor answers. */
    if (!has_left() && answer != -ESHUTDOWN && answer != -ECANCELED)
        tell(s, UBLK_ANSWER, result_of(q, answer));
}

static bool
client_gone(const struct request *q)
{
    (void)q;
    return has_left();
}

/* returns: false: it must wait for a buffer */
static bool
begin(struct slot *s)
{
    struct request *q = &s->r.r.request;
    int e;

    *q = (struct request){.data = q->data,
                          .room = u.device.max_io,
                          .client = u.client,
                          .client_gone = client_gone};
    e = translate(&u.asked[s->tag], q);
    if (e == 0 && is_deep() && (q->op == LUN_READ || q->op == LUN_WRITE)) {
        s->pool = q->count <= SMALL_IO ? &u.small : &u.large;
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
        front_submit(&u.front, &s->r);
    return true;
}

static bool
overlaps_one_aside(const struct ublk_request *r)
{
    const struct slot *s;

    STAILQ_FOREACH(s, &u.aside, entry) {
        const struct ublk_request *older = &u.asked[s->tag];

        if (older->first_sector < r->first_sector + r->sectors &&
            r->first_sector < older->first_sector + older->sectors)
            return true;
    }
    return false;
}

static bool
belongs_aside(const struct slot *s)
{
    struct request q = {0};

    if (!is_deep() || translate(&u.asked[s->tag], &q) < 0 || q.op == LUN_FLUSH)
        return false;
    if (q.op == LUN_READ)
        return q.count > SMALL_IO || q.offset == 0;
    return (q.op == LUN_WRITE && q.count > SMALL_IO) ||
           overlaps_one_aside(&u.asked[s->tag]);
}

/* returns: false: all have started, or must wait for a buffer */
static bool
advance_one(void)
{
    struct slot *s = STAILQ_FIRST(&u.waiting);

    if (!STAILQ_EMPTY(&u.aside) && begin(STAILQ_FIRST(&u.aside))) {
        STAILQ_REMOVE_HEAD(&u.aside, entry);
    } else if (s && belongs_aside(s)) {
        STAILQ_REMOVE_HEAD(&u.waiting, entry);
        STAILQ_INSERT_TAIL(&u.aside, s, entry);
    } else if (s && begin(s)) {
        STAILQ_REMOVE_HEAD(&u.waiting, entry);
    } else {
        return false;
    }
    return true;
}

/* returns: 0: none has come or started */
static unsigned
take_requests(void)
{
    struct io_uring_cqe *cqe;
    unsigned head, n = 0;

    io_uring_for_each_cqe(&u.ring, head, cqe)
    {
        n++;
        if (cqe->res < 0) /* the device is being ended */
            u.lost++;
        else
            STAILQ_INSERT_TAIL(&u.waiting, &u.slots[cqe->user_data], entry);
    }
    io_uring_cq_advance(&u.ring, n);
    while (advance_one())
        n++;
    return n;
}

/* ---- the thread ---------------------------------------------------------- */

static void
send_answers(void)
{
    if (!has_left() && io_uring_sq_ready(&u.ring) > 0)
        io_uring_submit(&u.ring);
}

/* returns: when to do it again */
static uint64_t
trim_pools(void)
{
    uint64_t now_ms = clock_ms();
    uint64_t small_ms = ublk_pool_trim(&u.small, now_ms);
    uint64_t large_ms = ublk_pool_trim(&u.large, now_ms);

    return MIN(small_ms, large_ms);
}

/* The depth limits how many turns in a row can go without a poll. */
static void
turn(enum front_order order)
{
    struct pollfd fds[1 + LOOP_FDS] = {{.fd = -1, .events = POLLIN}};

    if (order == FRONT_STOP)
        let_go();
    if (order == FRONT_SERVE)
        fds[0].fd = u.ring.ring_fd;
    if (order != FRONT_SERVE || take_requests() == 0)
        loop_poll(u.front.loop, fds, 1, is_deep() ? trim_pools() : CLOCK_NEVER);
    /* The LUN can work on new requests while we copy the data of old ones. */
    if (order == FRONT_SERVE)
        take_requests();
    loop_turn(u.front.loop, 0);
    send_answers();
    if (u.lost == u.device.depth)
        front_stop(&u.front);
}

/* A device counts as a connection of a client's, which lasts as long as it is
 * served. */
static int
arrive(void)
{
    int e = take_device();

    if (e < 0)
        return e;
    door_enter();
    u.client = clients_join(HOST_PID);
    door_leave();
    return u.client ? 0 : -ENOMEM;
}

static void
part(void)
{
    door_enter();
    clients_leave(u.client);
    door_leave();
    log_info("/dev/ublkb%u is no longer served", u.device.number);
}

static void *
serve(void *unused)
{
    int e = arrive();

    LOCKED(&u.lock, u.begun = e, pthread_cond_broadcast(&u.moved));
    if (e == 0)
        front_run(&u.front);
    let_go();
    if (e == 0)
        part();
    LOCKED(&u.lock, u.ended = true, pthread_cond_broadcast(&u.moved));
    return unused;
}

/* ---- others -------------------------------------------------------------- */

static void
free_slots(void)
{
    for (unsigned i = 0; i < u.device.depth; i++)
        free(u.slots[i].r.r.request.data);
    free(u.slots);
    ublk_pool_fini(&u.small);
    ublk_pool_fini(&u.large);
}

/* Resident now, since there may be no memory when they are written to. */
static bool
make_buffers(void)
{
    size_t room = u.device.max_io;

    if (is_deep())
        return ublk_pool_init(&u.small, room, SMALL_IO) == 0 &&
               ublk_pool_init(&u.large, room, room) == 0;
    for (unsigned i = 0; i < u.device.depth; i++) {
        u.slots[i].r.r.request.data = ublk_pool_allocate(room, room);
        if (!u.slots[i].r.r.request.data)
            return false;
    }
    return true;
}

static int
make_slots(void)
{
    u.slots = calloc(u.device.depth, sizeof *u.slots);
    if (!u.slots)
        return -ENOMEM;
    for (unsigned i = 0; i < u.device.depth; i++)
        u.slots[i].tag = (uint16_t)i;
    STAILQ_INIT(&u.waiting);
    STAILQ_INIT(&u.aside);
    if (make_buffers())
        return 0;
    free_slots();
    return -ENOMEM;
}

static void
join_ended_locked(void)
{
    if (!u.serves || !u.ended)
        return;
    free_slots();
    u.serves = false;
}

static int
start_locked(const struct ublk_device *d)
{
    int e;

    u.device = *d;
    e = make_slots();
    if (e < 0)
        return e;
    u.front = (struct front){.turn = turn, .completed = answered};
    u.lost = 0;
    u.ended = false;
    u.begun = 1;
    e = thread_start(NULL, serve, NULL); /* see lun_queue_fd */
    if (e < 0) {
        free_slots();
        return e;
    }
    u.serves = true;
    while (u.begun > 0 || (u.begun < 0 && !u.ended))
        pthread_cond_wait(&u.moved, &u.lock);
    join_ended_locked();
    return u.begun;
}

int
ublk_serve(const struct ublk_device *d)
{
    SCOPED_LOCK(&u.lock);
    join_ended_locked();
    if (d->depth == 0) {
        if (u.serves && u.device.number == d->number)
            front_stop(&u.front);
        return 0;
    }
    if (u.serves)
        return u.device.number == d->number && !u.front.stops ? 0 : -EBUSY;
    return start_locked(d);
}

void
ublk_end(void)
{
    SCOPED_LOCK(&u.lock);
    front_stop(&u.front);
    while (u.serves && !u.ended)
        pthread_cond_wait(&u.moved, &u.lock);
    join_ended_locked();
}
