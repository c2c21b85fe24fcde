/* SPDX-License-Identifier: BSD-3-Clause */
/* Requests: enter the route, do it there, and again elsewhere when the route
 * was to blame.
 *
 * Threads: nbdkit's workers.  Each keeps a lun_queue, made at its first
 * request and again after one was abandoned on it.
 */
#include "plugin/io/request.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/limit.h"
#include "common/link/link.h"
#include "common/scoped.h"
#include "plugin/io/attempt.h"
#include "plugin/route/peers.h"

#define EXTENTS_MS 500 /* then a range counts as allocated */

#define LIMIT_LOOK_MS 100 /* once the limit has passed: has the route gone? */

#define CLIENT_LOOK_MS 1000 /* of one that is held: is its client there? */

/* What a worker keeps from one request to the next. */
struct own {
    LIST_ENTRY(own) entry;   /* in owns */
    struct lun_queue *queue; /* or NULL */
};

static pthread_key_t own_key;

static pthread_mutex_t own_lock = PTHREAD_MUTEX_INITIALIZER;
static bool handed_over;      /* guarded by own_lock */
static LIST_HEAD(, own) owns; /* of all workers; guarded by own_lock */

static void
drop_own(void *opaque)
{
    struct own *o = opaque;

    if (!o)
        return;
    pthread_mutex_lock(&own_lock);
    if (!handed_over) /* or the LUN may be gone */
        lun_queue_destroy(o->queue);
    LIST_REMOVE(o, entry);
    pthread_mutex_unlock(&own_lock);
    free(o);
}

int
request_thread_init(void)
{
    return -pthread_key_create(&own_key, drop_own);
}

void
request_thread_fini(void)
{
    request_thread_end();
    pthread_key_delete(own_key);
}

void
request_hand_over(void)
{
    SCOPED_LOCK(&own_lock);
    handed_over = true;
}

void
request_thread_end(void)
{
    struct own *o = pthread_getspecific(own_key);

    pthread_setspecific(own_key, NULL);
    drop_own(o);
}

void
request_leave_lun(void)
{
    struct own *o;

    SCOPED_LOCK(&own_lock);
    LIST_FOREACH(o, &owns, entry)
    {
        lun_queue_destroy(o->queue);
        o->queue = NULL;
    }
}

static struct own *
thread_own(void)
{
    struct own *o = pthread_getspecific(own_key);

    if (!o) {
        o = calloc(1, sizeof *o);
        pthread_setspecific(own_key, o);
        if (o) {
            SCOPED_LOCK(&own_lock);
            LIST_INSERT_HEAD(&owns, o, entry);
        }
    }
    return o;
}

static struct lun_queue *
thread_queue(struct router *r)
{
    struct own *o = thread_own();

    if (o && !o->queue)
        o->queue = lun_queue_create(router_own_lun(r));
    return o ? o->queue : NULL;
}

static void
forget_queue(struct lun_queue *q)
{
    thread_own()->queue = NULL;
    lun_queue_destroy(q);
}

/* ---- on our own paths -------------------------------------------------- */

/* Wait for io until it is done or the route is cut.  An interrupt that was
 * meant for an earlier request is passed over.  A route that was lost is not
 * cut before there is another one; so the limit of those who are held counts
 * here too. */
static bool
wait_local(struct attempt *a, struct lun_queue *queue)
{
    struct gate *g = router_gate(a->router);
    uint64_t until = a->limit_ms ? a->rq.begun_ms + a->limit_ms : CLOCK_NEVER;
    struct lun_io *done;

    while (lun_reap(queue, &done, 1, until) == 0) {
        if (gate_is_cut(g))
            return false;
        if (clock_ms() < until)
            continue;
        if (gate_limit_passed(g, &a->rq, a->limit_ms))
            return false;
        until = clock_ms() + LIMIT_LOOK_MS;
    }
    return true;
}

/* false: it was given up, and the queue with it. */
static bool
run_io(struct attempt *a, struct lun_queue *queue, struct lun_io *io)
{
    lun_submit(queue, io);
    if (wait_local(a, queue))
        return true;
    lun_abandon(io);
    /* Nobody may interrupt the queue while it goes. */
    gate_wait_on(router_gate(a->router), &a->rq, NULL);
    forget_queue(queue);
    return false;
}

static struct course_event
ask_lun(struct attempt *a)
{
    static const struct course_event no_room = {.kind = COURSE_NO_ROOM},
                                     stopped = {.kind = COURSE_STOPPED},
                                     given_up = {.kind = COURSE_GIVEN_UP};
    struct lun_queue *queue = thread_queue(a->router);
    struct lun_io *io = queue ? attempt_io(a, queue) : NULL;

    if (!io)
        return no_room;
    if (!attempt_may_start(a, queue)) {
        lun_io_put(io);
        return stopped;
    }
    return run_io(a, queue, io) ? attempt_came(a, io) : given_up;
}

/* ---- through a peer ---------------------------------------------------- */

static struct course_event
ask_peer(const struct attempt *a)
{
    struct link_command c = attempt_command(a);
    struct course_event ev = {.kind = COURSE_CAME};

    ev.error = session_run(a->rq.route.session, &c, &ev.sent);
    return ev;
}

/* ---- all of it --------------------------------------------------------- */

static int
enter(struct attempt *a)
{
    int e;

    do
        e = gate_enter(router_gate(a->router), &a->rq, a->limit_ms);
    while (e == -EAGAIN && !attempt_vanished(a));
    return e == -EAGAIN ? -ECANCELED : e;
}

static struct course_event
take_turn(struct attempt *a)
{
    if (a->course.state == COURSE_ENTER)
        return attempt_entered(a, enter(a));
    if (!attempt_prepare(a))
        return (struct course_event){.kind = COURSE_NO_ROOM};
    return a->course.route.local ? ask_lun(a) : ask_peer(a);
}

int
request_run(struct router *r, const struct request *asked, unsigned limit_ms)
{
    struct request q = *asked;
    struct attempt a = {.router = r, .q = &q, .limit_ms = limit_ms};
    struct gate *g = router_gate(r);
    int answer;

    a.rq.look_ms = q.client_gone ? CLIENT_LOOK_MS : 0;
    attempt_begin(&a);
    while (a.course.state != COURSE_DONE) {
        struct course_event ev = take_turn(&a);

        attempt_step(&a, &ev);
    }
    gate_finish(g, &a.rq);
    if (attempt_must_settle(&a))
        flushes_settle(lun_flushes(router_own_lun(r)));
    answer = attempt_end(&a);
    /* The last words of a process that ends are not the LUN's: the VM asks its
     * successor. */
    if (answer < 0 && !a.course.lost)
        gate_stay_if_sealed(g);
    return answer;
}

/* A VM may cause thousands of them a second. */
bool
request_complaint(const char *lun, const struct request *q, int e,
                  char text[REQUEST_COMPLAINT_MAX])
{
    static const char *const names[] = {
        [LUN_READ] = "read", [LUN_WRITE] = "write", [LUN_FLUSH] = "flush",
        [LUN_TRIM] = "trim", [LUN_ZERO] = "zero",
    };
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static struct limit lines = {.burst = 20, .every_ms = 1000};
    unsigned withheld = 0;
    char more[64] = "";

    if (!LOCKED(&lock, limit_allow(&lines, clock_ms(), &withheld)))
        return false;
    if (withheld > 0)
        snprintf(more, sizeof more, "; %u more failures were not logged",
                 withheld);
    snprintf(text, REQUEST_COMPLAINT_MAX,
             "lun %s: %s of %llu bytes at %llu: %s%s", lun, names[q->op],
             (unsigned long long)q->count, (unsigned long long)q->offset,
             e == -ECANCELED
                 ? "dropped: the request was queued, and its client is gone"
                 : strerror(-e),
             more);
    return true;
}

static int
extents_of_peer(struct session *s, uint64_t offset, uint64_t count,
                struct lun_extent *extents, size_t max)
{
    struct link_extent ext[64];
    struct link_command c = {
        .op = LINK_EXTENTS,
        .offset = offset,
        .count = count,
        .extents = ext,
        .max_extents = max < 64 ? max : 64,
    };
    bool sent;
    int e = session_run(s, &c, &sent);

    if (e < 0)
        return e;
    for (size_t i = 0; i < c.n_extents; i++) {
        extents[i].count = ext[i].count;
        /* NBD_STATE_HOLE and NBD_STATE_ZERO together: lun.h's hole */
        extents[i].hole = (ext[i].flags & 3) == 3;
    }
    return (int)c.n_extents;
}

int
request_extents(struct router *r, uint64_t offset, uint64_t count,
                struct lun_extent *extents, size_t max)
{
    struct gate_request rq = {.offset = offset, .count = count};
    struct gate *g = router_gate(r);
    int n = gate_enter(g, &rq, 1);

    if (n == 0 && rq.route.where == GATE_PEER) {
        n = extents_of_peer(rq.route.session, offset, count, extents, max);
        gate_leave(g, &rq, false);
    } else if (n == 0) {
        /* Not inside: it changes nothing, and nobody can interrupt it. */
        gate_leave(g, &rq, false);
        n = lun_extents(router_own_lun(r), offset, count, extents, max,
                        clock_ms() + EXTENTS_MS);
    }
    gate_finish(g, &rq);
    if (n == -ESHUTDOWN || n > 0)
        return n;
    extents[0] = (struct lun_extent){.count = count, .hole = false};
    return 1;
}
