/* SPDX-License-Identifier: BSD-3-Clause */
/* The event loop: each request is in one list, by what it waits for.
 *
 *   held      the gate's leave to go inside: COURSE_ENTER
 *   paused    the same, not before course.resume_ms
 *   local     our own LUN
 *   (none)    a peer, whose link keeps it, and tells from loop_poll or a thread
 *   settling  a completed flush: until no other one's failure is in doubt
 *   done      loop_turn's end, where it is answered: never earlier, so that the
 *             caller may submit the next one from there
 */
#include "plugin/io/loop.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/scoped.h"
#include "plugin/route/peers/lanes.h"
#include "plugin/route/peers/peers.h"
#include "plugin/io/failures.h"

#define REAP_MAX 64 /* at once */

#define CLIENT_LOOK_MS 1000 /* has the client of a held request gone? */
#define LIMIT_LOOK_MS  100  /* has one been held, or hung, for too long? */
#define PAUSE_LOOK_MS  25   /* has a pause ended? */
#define QUEUED_LOOK_MS 40   /* has the client of a queued write gone? */

/* Larger requests are left to the links' threads, which share the TLS work. */
#define POLLED_MAX (128u << 10)
/* So is each large one (lanes.h) that finds this many requests at the peer. */
static constexpr unsigned POLLED_BUSY = 2;

TAILQ_HEAD(requests, loop_request);

struct loop {
    struct router *router;
    struct gate *gate;
    unsigned limit_ms;
    struct lun_queue *queue;
    struct requests held, paused, local, settling, done;
    uint64_t paused_ms;      /* the next look at paused */
    uint64_t queued_ms;      /* the next look at local's queued writes; or 0 */
    bool has_written;        /* since the last such look */
    int queue_fd;            /* for loop_poll; -1: that is not used */
    bool unsent;             /* something was submitted since lun_reap */
    unsigned at_peer;        /* requests; they keep session open */
    struct session *session; /* valid while at_peer is not 0 */
    pthread_mutex_t lock;
    struct requests heard; /* peers have answered; guarded by lock */
};

/* The loop whose links this thread is reading now; it needs no wake-up. */
static _Thread_local const struct loop *reading;

struct loop *
loop_create(struct router *r, unsigned limit_ms)
{
    struct loop *l = calloc(1, sizeof *l);

    if (!l)
        return NULL;
    l->queue = lun_queue_create(router_own_lun(r));
    if (!l->queue) {
        free(l);
        return NULL;
    }
    l->router = r;
    l->gate = router_gate(r);
    l->limit_ms = limit_ms;
    TAILQ_INIT(&l->held);
    TAILQ_INIT(&l->paused);
    TAILQ_INIT(&l->local);
    TAILQ_INIT(&l->settling);
    TAILQ_INIT(&l->done);
    TAILQ_INIT(&l->heard);
    pthread_mutex_init(&l->lock, NULL);
    l->queue_fd = -1;
    return l;
}

void
loop_set_limit(struct loop *l, unsigned limit_ms)
{
    l->limit_ms = limit_ms;
}

void
loop_destroy(struct loop *l)
{
    if (!l)
        return;
    lun_queue_destroy(l->queue);
    pthread_mutex_destroy(&l->lock);
    free(l);
}

/* ---- one request: on to the next wait ----------------------------------- */

/* From a thread of the link's, or our own. */
static void
peer_answered(struct link_call *call, int error, bool sent)
{
    struct loop_request *r =
        (struct loop_request *)((char *)call -
                                offsetof(struct loop_request, call));
    struct loop *l = r->loop;

    SCOPED_LOCK(&l->lock);
    r->heard = (struct course_event){
        .kind = COURSE_CAME, .error = error, .sent = sent};
    TAILQ_INSERT_TAIL(&l->heard, r, entry);
    if (reading != l)
        lun_queue_interrupt(l->queue);
}

/* A write may be queued only after lun_submit, when a full device refuses it. */
static void
watch_write(struct loop *l)
{
    l->has_written = true;
    if (l->queued_ms == 0)
        l->queued_ms = clock_ms() + QUEUED_LOOK_MS;
}

static bool
is_polled(const struct loop *l, const struct lun_command *c)
{
    if (l->queue_fd < 0 || c->count > POLLED_MAX)
        return false;
    return l->at_peer < POLLED_BUSY || !lanes_is_large(c);
}

static void
advance(struct loop *l, struct loop_request *r)
{
    struct attempt *a = &r->attempt;

    switch (attempt_advance(a, l->limit_ms)) {
    case ATTEMPT_GATE:
        TAILQ_INSERT_TAIL(&l->held, r, entry);
        break;
    case ATTEMPT_PAUSE:
        TAILQ_INSERT_TAIL(&l->paused, r, entry);
        break;
    case ATTEMPT_LUN:
        TAILQ_INSERT_TAIL(&l->local, r, entry);
        a->io->opaque = r;
        lun_submit(l->queue, a->io);
        if (a->rq.writes)
            watch_write(l);
        l->unsent = true;
        break;
    case ATTEMPT_PEER:
        r->call = (struct link_call){.command = attempt_command(a),
                                     .done = peer_answered};
        r->call.polled = is_polled(l, &r->call.command);
        l->at_peer++;
        l->session = a->rq.route.session;
        session_start(l->session, &r->call);
        break;
    case ATTEMPT_DOUBTS:
        TAILQ_INSERT_TAIL(&l->settling, r, entry);
        break;
    case ATTEMPT_DONE:
        TAILQ_INSERT_TAIL(&l->done, r, entry);
        break;
    }
}

void
loop_submit(struct loop *l, struct loop_request *r)
{
    r->loop = l;
    r->attempt = (struct attempt){
        .router = l->router, .q = &r->request, .rq.queue = l->queue};
    attempt_begin(&r->attempt);
    advance(l, r);
}

/* ---- all of them -------------------------------------------------------- */

/* A request that goes on may come back into the list that it was in: so each
 * list is taken away before it is gone through. */

static struct loop_request *
take_first(struct requests *list)
{
    struct loop_request *r = TAILQ_FIRST(list);

    if (r)
        TAILQ_REMOVE(list, r, entry);
    return r;
}

static void
retry_held(struct loop *l)
{
    struct requests held = TAILQ_HEAD_INITIALIZER(held);
    struct loop_request *r;

    TAILQ_CONCAT(&held, &l->held, entry);
    if (!TAILQ_EMPTY(&l->paused) && clock_ms() >= l->paused_ms) {
        TAILQ_CONCAT(&held, &l->paused, entry);
        l->paused_ms = clock_ms() + PAUSE_LOOK_MS;
    }
    while ((r = take_first(&held)))
        advance(l, r);
}

/* The route is being cut, or there is none, and the limit has passed. */
static void
give_up_hung(struct loop *l)
{
    struct requests local = TAILQ_HEAD_INITIALIZER(local);
    bool cut = gate_is_cut(l->gate);
    struct loop_request *r;

    if (!cut && l->limit_ms == 0)
        return;
    TAILQ_CONCAT(&local, &l->local, entry);
    while ((r = take_first(&local))) {
        if (cut || gate_limit_passed(l->gate, &r->attempt.rq, l->limit_ms)) {
            attempt_abandon(&r->attempt);
            advance(l, r);
        } else {
            TAILQ_INSERT_TAIL(&l->local, r, entry);
        }
    }
}

/* On a busy array, a write can wait for seconds before the kernel gets it. */
static void
recall_queued(struct loop *l)
{
    struct requests local = TAILQ_HEAD_INITIALIZER(local);
    bool look_again = l->has_written;
    struct loop_request *r;

    if (l->queued_ms == 0 || clock_ms() < l->queued_ms)
        return;
    TAILQ_CONCAT(&local, &l->local, entry);
    while ((r = take_first(&local))) {
        if (attempt_recall(&r->attempt, QUEUED_LOOK_MS)) {
            advance(l, r);
        } else {
            TAILQ_INSERT_TAIL(&l->local, r, entry);
            look_again |= attempt_is_queued(&r->attempt);
        }
    }
    l->has_written = false;
    l->queued_ms = look_again ? clock_ms() + QUEUED_LOOK_MS : 0;
}

static void
hear_peers(struct loop *l)
{
    struct requests heard = TAILQ_HEAD_INITIALIZER(heard);
    struct loop_request *r;

    pthread_mutex_lock(&l->lock);
    TAILQ_CONCAT(&heard, &l->heard, entry);
    pthread_mutex_unlock(&l->lock);
    while ((r = take_first(&heard))) {
        l->at_peer--;
        attempt_step(&r->attempt, &r->heard);
        advance(l, r);
    }
}

static void
settle(struct loop *l)
{
    struct loop_request *r;

    while ((r = TAILQ_FIRST(&l->settling)) && attempt_is_settled(&r->attempt)) {
        TAILQ_REMOVE(&l->settling, r, entry);
        TAILQ_INSERT_TAIL(&l->done, r, entry);
    }
}

static unsigned
answer(struct loop *l)
{
    struct requests done = TAILQ_HEAD_INITIALIZER(done);
    struct loop_request *r;
    unsigned n = 0;

    TAILQ_CONCAT(&done, &l->done, entry);
    while ((r = take_first(&done))) {
        int e = attempt_end(&r->attempt);

        if (e == 0 && attempt_add_flush(&r->attempt)) {
            advance(l, r);
            continue;
        }
        /* The last words of a process that ends are not the LUN's. */
        if (e < 0 && !r->attempt.course.lost && gate_is_sealed(l->gate))
            continue;
        /* A misaligned request is the client's own mistake. */
        if (e < 0 && (e != -EINVAL || r->attempt.entered) &&
            (e != -ENOSPC || !r->request.waits_for_space))
            failures_note(r->attempt.course.op, e);
        r->done(r, e);
        n++;
    }
    return n;
}

static uint64_t
next_look(const struct loop *l, uint64_t deadline_ms)
{
    uint64_t look = CLOCK_NEVER;

    if (!TAILQ_EMPTY(&l->done))
        return 0;
    if (!TAILQ_EMPTY(&l->settling))
        look = clock_ms() + FLUSHES_SETTLE_MS;
    else if (!TAILQ_EMPTY(&l->paused))
        look = l->paused_ms;
    else if (l->limit_ms && !(TAILQ_EMPTY(&l->held) && TAILQ_EMPTY(&l->local)))
        look = clock_ms() + LIMIT_LOOK_MS;
    else if (!TAILQ_EMPTY(&l->held))
        look = clock_ms() + CLIENT_LOOK_MS;
    if (l->queued_ms && l->queued_ms < look)
        look = l->queued_ms;
    return look < deadline_ms ? look : deadline_ms;
}

static void
push_to_peer(struct loop *l)
{
    if (l->at_peer > 0 && l->queue_fd >= 0)
        session_push(l->session);
}

void
loop_poll(struct loop *l, struct pollfd *fds, size_t n, uint64_t deadline_ms)
{
    uint64_t until_ms = l->unsent ? 0 : next_look(l, deadline_ms);
    struct pollfd *links = fds + n + 1;
    size_t nlinks = 0;

    if (l->queue_fd < 0)
        l->queue_fd = lun_queue_fd(l->queue);
    if (l->queue_fd < 0 && until_ms > 0) /* out of descriptors */
        until_ms = clock_ms() + 1;
    fds[n] = (struct pollfd){.fd = l->queue_fd, .events = POLLIN};
    push_to_peer(l);
    if (l->at_peer > 0)
        nlinks = session_poll_begin(l->session, links);
    for (size_t i = 0; i < n; i++)
        fds[i].revents = 0;
    poll(fds, n + 1 + nlinks, clock_left_ms(until_ms, clock_ms()));
    reading = l;
    if (nlinks > 0)
        session_poll_end(l->session, links, nlinks);
    reading = NULL;
}

unsigned
loop_turn(struct loop *l, uint64_t deadline_ms)
{
    struct lun_io *ios[REAP_MAX];
    size_t n = lun_reap(l->queue, ios, REAP_MAX, next_look(l, deadline_ms));

    l->unsent = false;
    for (size_t i = 0; i < n; i++) {
        struct loop_request *r = ios[i]->opaque;

        TAILQ_REMOVE(&l->local, r, entry);
        attempt_came(&r->attempt);
        advance(l, r);
    }
    /* The interrupt of a cut may have come with those answers. */
    if (n == 0 || gate_is_cut(l->gate))
        give_up_hung(l);
    recall_queued(l);
    push_to_peer(l); /* while the session is certain to be open */
    hear_peers(l);
    retry_held(l);
    settle(l);
    return answer(l);
}

struct lun_queue *
loop_queue(const struct loop *l)
{
    return l->queue;
}
