/* SPDX-License-Identifier: BSD-3-Clause */
/* Requests of threads that wait for one at a time: nbdkit's workers.
 *
 * A worker borrows an event loop and runs it itself.  One loop always exists,
 * so a process that has run out of descriptors or memory can still serve. */
#include "plugin/io/request.h"

#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/limit.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "plugin/io/loop.h"

#define EXTENTS_MS 500  /* then a range counts as allocated */
#define RETRY_MS   1000 /* to create a loop */
#define PENDING    1    /* is no answer */

struct seat {
    struct loop_request r; /* the first: the loop hands it back */
    struct loop *loop;
    int answer;
    struct seat *next;
};

static pthread_mutex_t seats_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t vacated = PTHREAD_COND_INITIALIZER;
static struct seat *vacant; /* guarded by seats_lock */

/* returns: NULL: none became vacant by deadline_ms */
static struct seat *
take_seat(uint64_t deadline_ms)
{
    struct seat *s;

    SCOPED_LOCK(&seats_lock);
    while (!vacant && deadline_ms &&
           wait_cond(&vacated, &seats_lock, deadline_ms))
        ;
    s = vacant;
    if (s)
        vacant = s->next;
    return s;
}

static struct seat *
create_seat(struct router *r)
{
    static _Atomic uint64_t retry_ms; /* each failure is logged */
    struct seat *s = clock_ms() < retry_ms ? NULL : calloc(1, sizeof *s);

    if (!s || (s->loop = loop_create(r, 0)))
        return s;
    retry_ms = clock_ms() + RETRY_MS;
    free(s);
    return NULL;
}

static void
vacate(struct seat *s)
{
    SCOPED_LOCK(&seats_lock);
    s->next = vacant;
    vacant = s;
    pthread_cond_signal(&vacated);
}

void
request_reset(struct router *r)
{
    struct seat *fresh = r ? create_seat(r) : NULL, *s;

    while ((fresh || !r) && (s = take_seat(0))) {
        loop_destroy(s->loop);
        free(s);
    }
    if (fresh)
        vacate(fresh);
}

static void
answered(struct loop_request *r, int answer)
{
    ((struct seat *)r)->answer = answer;
}

static int
run_in(struct seat *s, const struct request *q, unsigned limit_ms)
{
    loop_set_limit(s->loop, limit_ms);
    s->r.request = *q;
    s->r.done = answered;
    s->answer = PENDING;
    loop_submit(s->loop, &s->r);
    while (s->answer == PENDING)
        loop_turn(s->loop, CLOCK_NEVER);
    return s->answer;
}

int
request_run(struct router *r, const struct request *q, unsigned limit_ms)
{
    uint64_t until_ms = limit_ms ? clock_ms() + limit_ms : CLOCK_NEVER;
    struct gate *g = router_gate(r);
    struct seat *s = take_seat(0);
    int answer = 0;

    /* This wait is outside the gate, so the gate's rules are applied here. */
    while (!s && answer == 0 && !(s = create_seat(r))) {
        s = take_seat(clock_ms() + RETRY_MS);
        if (q->client_gone && q->client_gone(q))
            answer = -ECANCELED;
        else if (!s && clock_ms() >= until_ms && gate_is_held(g) &&
                 !gate_is_sealed(g))
            answer = -EIO;
    }
    if (answer == 0)
        answer = run_in(s, q, limit_ms);
    if (s)
        vacate(s);
    return answer;
}

/* A VM may cause thousands of them a second. */
bool
request_complaint(const char *lun, const struct request *q, int e,
                  char text[REQUEST_COMPLAINT_MAX])
{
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
             "lun %s: %s of %llu bytes at %llu: %s%s", lun,
             latency_op_name(q->op), (unsigned long long)q->count,
             (unsigned long long)q->offset,
             e == -ECANCELED
                 ? "dropped: the request was queued, and its client is gone"
                 : strerror(-e),
             more);
    return true;
}

struct question {
    struct link_call call; /* the first: the link hands it back */
    sem_t done;
    int error;
};

static void
peer_answered(struct link_call *c, int error, bool sent)
{
    struct question *q = (struct question *)c;

    (void)sent;
    q->error = error;
    sem_post(&q->done);
}

static int
extents_of_peer(struct session *s, uint64_t offset, uint64_t count,
                struct lun_extent *extents, size_t max)
{
    struct question q = {.call.command = {.offset = offset,
                                          .count = count,
                                          .extents = extents,
                                          .max_extents = max},
                         .call.done = peer_answered};

    sem_init(&q.done, 0, 0);
    session_start(s, &q.call);
    while (sem_wait(&q.done) < 0)
        ;
    sem_destroy(&q.done);
    return q.error < 0 ? q.error : (int)q.call.command.n_extents;
}

int
request_extents(struct router *r, uint64_t offset, uint64_t count,
                struct lun_extent *extents, size_t max)
{
    struct gate_request rq = {.offset = offset, .count = count};
    struct gate *g = router_gate(r);
    int n = gate_try(g, &rq, 0);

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
