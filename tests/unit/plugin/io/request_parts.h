/* SPDX-License-Identifier: BSD-3-Clause */
/* A world for tests of VMs' requests.
 *
 * The gate is the real one.  The LUN, the session and the router are played
 * here: a script of answers, and of the routes that are opened when one is
 * reported broken. */
#ifndef DETOUR_TESTS_REQUEST_PARTS_H
#define DETOUR_TESTS_REQUEST_PARTS_H

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/clock.h"
#include "lun/backend.h"
#include "lun/buffers.h"
#include "plugin/io/request.h"
#include "plugin/route/peers/peers.h"

#define KiB  1024u
#define DISK (256 * KiB)
#define MANY 32

/* What happens to the next request that reaches the LUN or the session. */
struct answer {
    int error;
    bool unsent;       /* session: with -ENOTCONN */
    bool flush_failed; /* LUN: it is that of a flush */
    bool ended;        /* LUN: as lun_io's */
};

/* What was reported to the router. */
struct report {
    enum route_event_kind kind;
    uint64_t serial;
    int error;
    bool dirty;
};

static struct {
    struct gate gate;
    char disk[DISK];
    uint32_t block_size, max_io;
    struct session_limits limits;

    struct answer answers[MANY];
    size_t nanswers, next_answer;
    enum gate_where routes[MANY]; /* opened one after the other */
    size_t nroutes, next_route;
    struct report reports[MANY];
    size_t nreports;

    struct lun_io ios[MANY]; /* as submitted, without data */
    size_t nios;
    atomic_size_t submitted; /* the same count, for another thread */
    struct lun_command commands[MANY];
    size_t ncommands;
    unsigned queues_made, queues_gone, ios_out, abandoned;
    atomic_uint no_queues; /* so many times none can be made */
    bool hold_after_first; /* the gate, when a request has come back */
    unsigned stray_interrupts;
    unsigned hang_each; /* endless: of so many requests to the LUN one hangs,
                           and nothing is noted */
    bool extents_inside;
    int extents_result;
    bool by_range;
    struct lun_io left; /* the last that was abandoned */
    bool keeps_buffer;  /* of that one: the test frees it */
    bool peer_is_slow;  /* session_start: call is answered by the test */
    struct link_call *_Atomic call;
    struct flushes flushes;
    struct flush_client client; /* whose requests run() makes */
} t;

static atomic_uint hanging; /* requests that hang and are waited for */

static struct router *const router = (struct router *)(void *)&t;
static struct session *const the_session = (struct session *)(void *)&t.disk;

struct lun_queue {
    struct lun_io *first; /* under way, oldest first */
    bool interrupted;
    int wake_fd; /* 0: nobody has asked for it */
    pthread_mutex_t lock;
    pthread_cond_t cond;
};

/* ---- the router --------------------------------------------------------- */

bool __wrap_router_by_range(const struct router *r);
bool __wrap_router_in_drill(const struct router *r);
struct latency *__wrap_router_latency(struct router *r);
struct gate *__wrap_router_gate(struct router *r);
struct lun *__wrap_router_own_lun(struct router *r);
uint32_t __wrap_router_block_size(struct router *r);
void __wrap_router_report_error(struct router *r, enum route_event_kind kind,
                                uint64_t serial, int error);

struct gate *
__wrap_router_gate(struct router *r)
{
    assert_ptr_equal(r, router);
    return &t.gate;
}

bool
__wrap_router_by_range(const struct router *r)
{
    assert_ptr_equal(r, router);
    return t.by_range;
}

bool
__wrap_router_in_drill(const struct router *r)
{
    assert_ptr_equal(r, router);
    return false;
}

struct latency *
__wrap_router_latency(struct router *r)
{
    static struct latency latency;

    (void)r;
    return &latency;
}

struct lun *
__wrap_router_own_lun(struct router *r)
{
    (void)r;
    return NULL;
}

uint32_t
__wrap_router_block_size(struct router *r)
{
    (void)r;
    return t.block_size;
}

static inline void
open_next(void)
{
    enum gate_where where = t.routes[t.next_route++];

    if (where == GATE_CLOSED)
        gate_close(&t.gate);
    else if (where == GATE_LOCAL)
        gate_open_local(&t.gate, 40 + t.next_route);
    else
        gate_open_peer(&t.gate, 0, the_session);
}

void
__wrap_router_report_error(struct router *r, enum route_event_kind kind,
                           uint64_t serial, int error)
{
    (void)r;
    assert_true(t.nreports < MANY);
    t.reports[t.nreports++] =
        (struct report){kind, serial, error, gate_dirty(&t.gate)};
    assert_true(gate_drain(&t.gate, 1)); /* who reports has left */
    if (gate_hold_serial(&t.gate, serial) && t.next_route < t.nroutes)
        open_next();
}

/* ---- the LUN ------------------------------------------------------------ */

struct lun_queue *__wrap_lun_queue_create(struct lun *l);
void __wrap_lun_queue_destroy(struct lun_queue *q);
void __wrap_lun_queue_interrupt(struct lun_queue *q);
int __wrap_lun_queue_fd(struct lun_queue *q);
struct lun_io *__wrap_lun_io_get(struct lun_queue *q, size_t room);
void __wrap_lun_io_put(struct lun_io *io);
void __wrap_lun_submit(struct lun_queue *q, struct lun_io *io);
size_t __wrap_lun_reap(struct lun_queue *q, struct lun_io **ios, size_t max,
                       uint64_t deadline_ms);
void __wrap_lun_abandon(struct lun_io *io);
bool __wrap_lun_recall(struct lun_io *io);
struct lun_pieces __wrap_lun_pieces(struct lun *l, enum lun_op op);
struct flushes *__wrap_lun_flushes(struct lun *l);
int __wrap_lun_extents(struct lun *l, uint64_t offset, uint64_t count,
                       struct lun_extent *extents, size_t max,
                       uint64_t deadline_ms);

struct lun_queue *
__wrap_lun_queue_create(struct lun *l)
{
    struct lun_queue *q;

    (void)l;
    if (t.no_queues > 0 && t.no_queues--)
        return NULL;
    q = calloc(1, sizeof *q);
    pthread_mutex_init(&q->lock, NULL);
    pthread_cond_init(&q->cond, NULL);
    t.queues_made++;
    return q;
}

void
__wrap_lun_queue_destroy(struct lun_queue *q)
{
    if (!q)
        return;
    if (q->wake_fd)
        close(q->wake_fd);
    pthread_cond_destroy(&q->cond);
    pthread_mutex_destroy(&q->lock);
    t.queues_gone++;
    free(q);
}

void
__wrap_lun_queue_interrupt(struct lun_queue *q)
{
    pthread_mutex_lock(&q->lock);
    q->interrupted = true;
    if (q->wake_fd)
        eventfd_write(q->wake_fd, 1);
    pthread_cond_signal(&q->cond);
    pthread_mutex_unlock(&q->lock);
}

int
__wrap_lun_queue_fd(struct lun_queue *q)
{
    pthread_mutex_lock(&q->lock);
    if (!q->wake_fd)
        q->wake_fd = eventfd(1, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_unlock(&q->lock);
    return q->wake_fd;
}

struct lun_io *
__wrap_lun_io_get(struct lun_queue *q, size_t room)
{
    struct lun_io *io = calloc(1, sizeof *io);

    io->data = room ? malloc(room) : NULL;
    io->queue = q;
    t.ios_out++;
    return io;
}

static inline void
free_io(struct lun_io *io)
{
    buffers_free(io->data);
    free(io);
}

void
__wrap_lun_io_put(struct lun_io *io)
{
    t.ios_out--;
    free_io(io);
}

static inline const struct answer *
next_answer(void)
{
    static const struct answer good;

    return t.next_answer < t.nanswers ? &t.answers[t.next_answer++] : &good;
}

#define HANGS 1 /* an answer that does not come */

void
__wrap_lun_submit(struct lun_queue *q, struct lun_io *io)
{
    const struct answer *a = next_answer();
    struct lun_io **end = &q->first;

    assert_true(t.nios < MANY || t.hang_each);
    t.ios[t.nios++ % MANY] = *io;
    lun_tally_begin(io);
    io->error = t.hang_each && t.nios % t.hang_each == 0 ? HANGS : a->error;
    io->flush_failed =
        a->error != 0 && (io->op == LUN_FLUSH || a->flush_failed);
    io->ended = a->ended;
    io->next = NULL;
    while (*end)
        end = &(*end)->next;
    *end = io;
    t.submitted++;
}

static inline void
unlink_io(struct lun_queue *q, const struct lun_io *io)
{
    struct lun_io **p = &q->first;

    while (*p != io)
        p = &(*p)->next;
    *p = io->next;
}

/* The oldest that does not hang has come back; NULL: there is none. */
static inline struct lun_io *
take_answered(struct lun_queue *q)
{
    struct lun_io *io = q->first;

    while (io && io->error == HANGS)
        io = io->next;
    if (!io)
        return NULL;
    unlink_io(q, io);
    if (io->error == 0 && io->op == LUN_WRITE)
        memcpy(t.disk + io->offset, io->data, io->count);
    if (io->error == 0 && io->op == LUN_READ)
        memcpy(io->data, t.disk + io->offset, io->count);
    lun_tally_end(io);
    return io;
}

/* For an interrupt, or to look at the clock again. */
static inline void
wait_a_little(struct lun_queue *q)
{
    struct timespec ts;

    clock_gettime(CLOCK_REALTIME, &ts);
    ts.tv_nsec += 5000000;
    ts.tv_sec += ts.tv_nsec / 1000000000;
    ts.tv_nsec %= 1000000000;
    pthread_cond_timedwait(&q->cond, &q->lock, &ts);
}

size_t
__wrap_lun_reap(struct lun_queue *q, struct lun_io **ios, size_t max,
                uint64_t deadline_ms)
{
    struct lun_io *io;

    assert_true(max > 0);
    if (t.stray_interrupts > 0 && t.stray_interrupts--)
        return 0;
    pthread_mutex_lock(&q->lock);
    io = take_answered(q);
    if (q->wake_fd && io) /* there may be more */
        eventfd_write(q->wake_fd, 1);
    else if (q->wake_fd)
        eventfd_read(q->wake_fd, &(eventfd_t){0});
    atomic_fetch_add(&hanging, !io);
    while (!io && !q->interrupted && clock_ms() < deadline_ms)
        wait_a_little(q);
    q->interrupted = false;
    pthread_mutex_unlock(&q->lock);
    if (!io)
        return 0;
    if (t.hold_after_first)
        gate_hold(&t.gate);
    *ios = io;
    return 1;
}

void
__wrap_lun_abandon(struct lun_io *io)
{
    unlink_io(io->queue, io);
    t.abandoned++;
    t.left = *io;
    if (t.keeps_buffer)
        io->data = NULL;
    t.ios_out--;
    free_io(io);
}

bool
__wrap_lun_recall(struct lun_io *io)
{
    if (!io->queued)
        return false;
    unlink_io(io->queue, io);
    lun_tally_end(io);
    return true;
}

struct lun_pieces
__wrap_lun_pieces(struct lun *l, enum lun_op op)
{
    (void)l;
    (void)op;
    return (struct lun_pieces){.most = t.max_io};
}

struct flushes *
__wrap_lun_flushes(struct lun *l)
{
    (void)l;
    return &t.flushes;
}

int
__wrap_lun_extents(struct lun *l, uint64_t offset, uint64_t count,
                   struct lun_extent *extents, size_t max, uint64_t deadline_ms)
{
    struct gate_stats st;

    (void)l;
    (void)offset;
    (void)max;
    assert_true(deadline_ms != CLOCK_NEVER);
    gate_get_stats(&t.gate, &st);
    t.extents_inside = st.inside > 0;
    extents[0] = (struct lun_extent){.count = count, .hole = true};
    return t.extents_result;
}

/* ---- the session -------------------------------------------------------- */

void __wrap_session_start(struct session *s, struct link_call *c);
const struct session_limits *__wrap_session_limits(const struct session *s);

static inline int
peer_answers(struct session *s, struct lun_command *c, bool *sent)
{
    const struct answer *a = next_answer();

    assert_ptr_equal(s, the_session);
    assert_true(t.ncommands < MANY || t.hang_each);
    t.commands[t.ncommands++ % MANY] = *c;
    *sent = !a->unsent;
    if (a->error == 0 && c->op == LUN_WRITE)
        memcpy(t.disk + c->offset, c->data, c->count);
    if (a->error == 0 && c->op == LUN_READ && !c->extents)
        memcpy(c->data, t.disk + c->offset, c->count);
    if (a->error == 0 && c->extents) {
        c->extents[0] = (struct lun_extent){c->count / 2, true};
        c->extents[1] = (struct lun_extent){c->count / 2, false};
        c->n_extents = 2;
    }
    return a->error;
}

void
__wrap_session_start(struct session *s, struct link_call *c)
{
    bool sent;
    int e = peer_answers(s, &c->command, &sent);

    if (t.peer_is_slow)
        t.call = c;
    else
        c->done(c, e, sent);
}

const struct session_limits *
__wrap_session_limits(const struct session *s)
{
    assert_ptr_equal(s, the_session);
    return &t.limits;
}

/* ---- helpers ------------------------------------------------------------ */

static inline int
setup(void **state)
{
    (void)state;
    memset(&t, 0, sizeof t);
    atomic_store(&hanging, 0);
    gate_init(&t.gate);
    flushes_init(&t.flushes, "disk");
    flushes_join(&t.flushes, &t.client);
    t.block_size = 512;
    t.limits = (struct session_limits){.size = UINT64_MAX,
                                       .max_io = 1u << 20,
                                       .can_trim = true,
                                       .can_zero = true};
    for (size_t i = 0; i < DISK; i++)
        t.disk[i] = (char)(i * 7 / 5);
    return 0;
}

static inline int
teardown(void **state)
{
    struct gate_stats st;

    (void)state;
    request_reset(NULL);
    gate_get_stats(&t.gate, &st);
    assert_int_equal(st.inside, 0);
    assert_true(TAILQ_EMPTY(&t.gate.requests)); /* every request was finished */
    assert_int_equal(t.ios_out, 0);
    assert_int_equal(t.queues_made, t.queues_gone);
    gate_fini(&t.gate);
    assert_int_equal(t.flushes.doubts, 0);
    flushes_fini(&t.flushes);
    return 0;
}

#define ROUTES(...)                                                            \
    do {                                                                       \
        const enum gate_where list[] = {__VA_ARGS__};                          \
        memcpy(t.routes, list, sizeof list);                                   \
        t.nroutes = sizeof list / sizeof *list;                                \
        open_next();                                                           \
    } while (0)

#define ANSWERS(...)                                                           \
    do {                                                                       \
        const struct answer list[] = {__VA_ARGS__};                            \
        memcpy(t.answers, list, sizeof list);                                  \
        t.nanswers = sizeof list / sizeof *list;                               \
    } while (0)

static char buffer[DISK];

static inline int
run_flags(enum lun_op op, unsigned flags, uint64_t offset, uint64_t count)
{
    struct request q = {
        .op = op, .flags = flags, .offset = offset, .count = count};

    q.data = buffer;
    q.client = &t.client;
    return request_run(router, &q, 0);
}

static inline int
run(enum lun_op op, uint64_t offset, uint64_t count)
{
    return run_flags(op, 0, offset, count);
}

/* Exactly these reports came; each of an own opening, dirty as told. */
static inline void
assert_report(size_t i, enum route_event_kind kind, bool dirty)
{
    assert_true(i < t.nreports);
    assert_int_equal(t.reports[i].kind, kind);
    assert_int_equal(t.reports[i].dirty, dirty);
    assert_int_equal(t.reports[i].serial, i + 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
