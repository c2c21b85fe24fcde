/* SPDX-License-Identifier: BSD-3-Clause */
/* The steps of a request that need no waiting. */
#include "plugin/io/attempt.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rules.h"
#include "lun/arena.h"
#include "lun/buffers.h"
#include "plugin/route/peers/peers.h"

static int
check(struct router *r, struct request *q)
{
    uint32_t block_size = router_block_size(r);

    /* nothing known yet: the LUN will tell */
    if (q->op == LUN_FLUSH || block_size == 0)
        return 0;
    if (q->op == LUN_TRIM)
        lun_fit_trim(block_size, &q->offset, &q->count);
    if (q->offset % block_size || q->count % block_size)
        return -EINVAL;
    return 0;
}

static struct flushes *
flushes_of(const struct attempt *a)
{
    return lun_flushes(router_own_lun(a->router));
}

/* A peer has the same LUN.  If we have never seen it, the peer cuts our pieces
 * further. */
static struct lun_pieces
bulk_pieces(const struct attempt *a)
{
    struct lun_pieces p = lun_pieces(router_own_lun(a->router), a->q->op);

    return p.most ? p : (struct lun_pieces){LUN_BULK_MAX, PACE_LEAST};
}

static struct lun_pieces
paced_pieces(const struct attempt *a)
{
    uint64_t window = gate_window(router_gate(a->router), &a->rq);
    struct lun_pieces p = bulk_pieces(a);

    p.most = MIN(p.most, window);
    return p;
}

/* While there is no cache, FUA would gain nothing, and each failed write would
 * count as a failed flush. */
static unsigned
flags_for(struct attempt *a)
{
    const struct request *q = a->q;

    a->through = (q->op == LUN_WRITE || q->op == LUN_ZERO) && q->client &&
                 q->client->mark != FLUSH_UNMARKED;
    if (!a->through)
        return q->flags;
    a->cache_changes = flushes_of(a)->cache_changes;
    if (flushes_of(a)->cache == VIEW_CACHE_NONE)
        return q->flags;
    return q->flags | LUN_FUA;
}

void
attempt_begin(struct attempt *a)
{
    struct request *q = a->q;
    int e = check(a->router, q);
    unsigned flags = flags_for(a);

    a->begun_us = clock_us();
    course_begin(&a->course, q->op, flags, q->offset, q->count);
    if (e < 0 || (q->op == LUN_TRIM && q->count == 0)) {
        course_answer(&a->course, e);
        return;
    }
    if (q->op == LUN_FLUSH) {
        enum flush_mark ending = FLUSH_MARKED_UNTIL_FLUSH;

        atomic_compare_exchange_strong(&q->client->mark, &ending,
                                       FLUSH_UNMARKED);
        flushes_begin(flushes_of(a), &a->flush, q->client);
    }
    a->rq.writes = lun_op_writes(q->op);
    if (a->rq.writes && q->client && !(flags & LUN_FUA))
        a->writes_ended = flushes_write(flushes_of(a), q->client);
    a->rq.offset = q->offset;
    a->rq.count = q->count;
    a->rq.op = q->op;
    if (lun_op_is_bulk(q->op))
        a->rq.piece = MIN(q->count, bulk_pieces(a).most);
}

static struct course_route
describe(const struct attempt *a)
{
    const struct session_limits *most;

    if (a->rq.route.where == GATE_LOCAL)
        return (struct course_route){
            .local = true,
            .size = a->rq.facts.size,
            .test_size = LUN_BUFFER_ALIGN,
            .max_io = lun_pieces(router_own_lun(a->router), LUN_WRITE).most,
            .failing = a->rq.facts.failing,
            .serial = a->rq.route.serial,
        };
    most = session_limits(a->rq.route.session);
    return (struct course_route){.max_io = most->max_io,
                                 .can_trim = most->can_trim,
                                 .can_zero = most->can_zero,
                                 .final_errors = most->final_errors,
                                 .drill = router_in_drill(a->router),
                                 .serial = a->rq.route.serial};
}

/* It may run on another host by now: what it has written there is newer than
 * what was held here. */
static bool
has_vanished(const struct attempt *a)
{
    return a->q->client_gone && rule_kept(RULE_VANISHED) &&
           a->q->client_gone(a->q);
}

/* returns: false: it is held */
static bool
enter(struct attempt *a, bool pauses, unsigned limit_ms)
{
    int e = gate_try(router_gate(a->router), &a->rq, limit_ms);

    if ((e == 0 || (e == -EAGAIN && !a->rq.deferred)) && a->rq.waited &&
        has_vanished(a))
        e = -ECANCELED;
    if (e == -EAGAIN && pauses && limit_ms &&
        clock_ms() >= a->course.waits_ms + limit_ms)
        e = -EIO;
    a->entered = e == 0;
    if (e == 0)
        attempt_step(a, &(struct course_event){.kind = COURSE_ENTERED,
                                               .route = describe(a)});
    else if (e != -EAGAIN)
        course_answer(&a->course, e);
    return e != -EAGAIN;
}

/* Without reservations: what becomes of a write that is not answered is made
 * while it can still fail.  returns: false: no memory */
static bool
prepare(struct attempt *a)
{
    if (a->rq.writes && !a->rq.orphan && router_by_range(a->router)) {
        a->rq.orphan = orphan_create();
        return a->rq.orphan != NULL;
    }
    return true;
}

struct lun_command
attempt_command(const struct attempt *a)
{
    static char zeroes[COURSE_ZEROES_MAX]; /* never written to */
    struct lun_command c = course_command(&a->course);

    if (a->course.state == COURSE_SEND &&
        (c.op == LUN_READ || c.op == LUN_WRITE))
        c.data = a->course.writes_zeroes
                     ? zeroes
                     : a->q->data + (c.offset - a->q->offset);
    return c;
}

/* returns: false: no memory */
static bool
make_io(struct attempt *a)
{
    struct lun_command c = attempt_command(a);
    size_t room = c.op == LUN_READ || c.op == LUN_WRITE ? c.count : 0;
    bool lent = a->q->lends && c.data == a->q->data && room == a->q->count;
    struct lun_io *io = lun_io_get(a->rq.queue, lent ? 0 : room);

    if (!io)
        return false;
    lun_io_set(io, &c, a->rq.route.registration_no);
    io->tally = a->rq.orphan ? a->rq.orphan->tally : NULL;
    if (lent) {
        io->data = c.data;
        io->room = room;
    } else if (c.data && c.op == LUN_WRITE) {
        memcpy(io->data, c.data, c.count);
    }
    a->io = io;
    return true;
}

/* A look is taken also while the route is being left in good order: who drains
 * it waits for us. */
static bool
may_start(const struct attempt *a)
{
    struct gate *g = router_gate(a->router);

    return a->course.state == COURSE_LOOK ? !gate_is_cut(g)
                                          : gate_is_open_to(g, &a->rq);
}

/* A zero or trim in many pieces may take minutes.  By then a VM that was killed
 * may run on another host. */
static bool
goes_on_for_long(const struct course *c)
{
    return c->state == COURSE_SEND && lun_op_is_bulk(c->op) &&
           (c->writes_zeroes || c->piece_offset > c->offset);
}

/* Sizes the piece of a trim or zero that follows ev. */
static void
pace(struct attempt *a, struct course_event *ev)
{
    struct course *c = &a->course;

    if (ev->kind == COURSE_ENTERED) {
        ev->route.bulk = paced_pieces(a);
    } else if (ev->kind == COURSE_CAME && ev->error == 0 &&
               c->state == COURSE_SEND) {
        const struct lun_command piece = course_command(c);

        gate_note_piece(router_gate(a->router), &a->rq, &piece);
        c->route.bulk = paced_pieces(a);
    }
}

void
attempt_step(struct attempt *a, const struct course_event *ev)
{
    static const enum route_event_kind events[] = {
        [COURSE_LOCAL_ERROR] = ROUTE_EV_LOCAL_ERROR,
        [COURSE_FENCED] = ROUTE_EV_FENCED,
        [COURSE_PEER_LOST] = ROUTE_EV_PEER_LOST,
        [COURSE_PEER_ERROR] = ROUTE_EV_PEER_ERROR,
        [COURSE_PEER_DRAINS] = ROUTE_EV_PEER_DRAINS,
    };
    struct course_event timed = *ev;
    struct course_step s;

    timed.now_ms = clock_ms();
    if (lun_op_is_bulk(a->course.op))
        pace(a, &timed);
    if (a->course.op == LUN_FLUSH && a->course.state == COURSE_SEND &&
        ev->kind == COURSE_CAME && ev->error == 0 &&
        flushes_must_wait(flushes_of(a), &a->flush))
        timed.kind = COURSE_SUSPENDED;
    s = course_next(&a->course, &timed);
    a->rq.not_before_ms = a->course.resume_ms;
    if (s.flush_error && s.running < 0 && !a->course.route.local)
        flushes_gather(flushes_of(a));
    course_note_flushes(&s, flushes_of(a));
    flushes_return(flushes_of(a), &a->flush);
    if (s.notes)
        gate_note_answer(router_gate(a->router), &a->rq);
    if (s.leaves) /* else gate_finish does */
        gate_leave(router_gate(a->router), &a->rq, s.dirty);
    if (s.report)
        router_report_error(a->router, events[s.report], a->rq.route.serial,
                            s.error);
    if (goes_on_for_long(&a->course) && a->q->client_gone &&
        a->q->client_gone(a->q))
        course_answer(&a->course, -ECANCELED);
}

enum attempt_wait
attempt_advance(struct attempt *a, unsigned limit_ms)
{
    while (a->course.state != COURSE_DONE) {
        if (a->course.state == COURSE_ENTER) {
            bool pauses =
                a->course.resume_ms && a->course.resume_ms > clock_ms();

            if (!enter(a, pauses, limit_ms))
                return pauses ? ATTEMPT_PAUSE : ATTEMPT_GATE;
        } else if ((a->course.route.local || goes_on_for_long(&a->course)) &&
                   !may_start(a)) {
            attempt_step(a, &(struct course_event){.kind = COURSE_STOPPED});
        } else if (!prepare(a) || (a->course.route.local && !make_io(a))) {
            attempt_step(a, &(struct course_event){.kind = COURSE_NO_ROOM});
        } else if (a->course.route.local) {
            return ATTEMPT_LUN;
        } else {
            if (course_command(&a->course).op == LUN_FLUSH)
                flushes_send(flushes_of(a), &a->flush);
            return ATTEMPT_PEER;
        }
    }
    gate_finish(router_gate(a->router), &a->rq);
    if (a->course.op == LUN_FLUSH &&
        (a->course.answer == 0 || a->course.lost) &&
        flushes_complete(flushes_of(a), &a->flush, a->course.answer))
        return ATTEMPT_DOUBTS;
    return ATTEMPT_DONE;
}

bool
attempt_is_settled(struct attempt *a)
{
    bool settled = flushes_is_settled(flushes_of(a), &a->flush);

    if (!settled && !a->withheld)
        gate_withhold(router_gate(a->router), &a->rq);
    if (settled && a->withheld)
        gate_release(router_gate(a->router), &a->rq);
    a->withheld = !settled;
    return settled;
}

static void
release_io(struct attempt *a)
{
    if (a->io->data == a->q->data) /* it was lent */
        a->io->data = NULL;
    lun_io_put(a->io);
}

void
attempt_came(struct attempt *a)
{
    struct lun_io *io = a->io;
    const struct course_event ev = {.kind = COURSE_CAME,
                                    .error = io->error,
                                    .ended = io->ended,
                                    .flush_failed = io->flush_failed};
    char *data = attempt_command(a).data;

    if (data && a->course.op == LUN_READ && io->error == 0 && data != io->data)
        memcpy(data, io->data, io->count);
    release_io(a);
    attempt_step(a, &ev);
}

bool
attempt_is_queued(const struct attempt *a)
{
    return lun_op_writes(a->io->op) && a->io->queued;
}

bool
attempt_recall(struct attempt *a, unsigned age_ms)
{
    if (!attempt_is_queued(a) || clock_us() < a->begun_us + age_ms * 1000ULL)
        return false;
    if (!has_vanished(a) || !lun_recall(a->io))
        return false;
    release_io(a);
    course_answer(&a->course, -ECANCELED);
    return true;
}

/* The device may keep a buffer that was lent to it, so the request gets a new one.
 * If it never had the request, an arena's buffer is idle again but stays resident.
 * Keeping both would make a failover need more memory than the cap allows. */
static void
abandon_lent(struct request *q, struct lun_io *io)
{
    size_t number = 0;
    struct arena *arena = arena_find(q->data, &number);
    char *released;

    q->data = buffers_get(&(struct buffers){0}, q->room ? q->room : q->count);
    if (q->data && q->op == LUN_WRITE)
        memcpy(q->data, io->data, q->count);
    lun_abandon(io);
    released = arena ? arena_take(arena, number) : NULL;
    if (released) {
        free(q->data);
        q->data = released;
    }
}

void
attempt_abandon(struct attempt *a)
{
    struct request *q = a->q;
    bool lent = q->data && q->data == a->io->data;

    if (lent)
        abandon_lent(q, a->io);
    else
        lun_abandon(a->io);
    attempt_step(a, &(struct course_event){.kind = COURSE_GIVEN_UP});
    if (lent && !q->data)
        course_answer(&a->course, -ENOMEM);
}

/* A flush covers what others have written as well, and so do its failures. */
static void
hear_of_flushes(struct attempt *a)
{
    struct course *c = &a->course;
    int e;

    if (c->op != LUN_FLUSH || (c->answer < 0 && !c->lost))
        return;
    e = flushes_end(flushes_of(a), &a->flush, true);
    c->lost = e < 0;
    if (c->answer == 0)
        c->answer = e;
}

int
attempt_end(struct attempt *a)
{
    const struct course *c = &a->course;

    orphan_destroy(a->rq.orphan); /* it did not become one */
    if (a->writes_ended)
        ++*a->writes_ended;
    hear_of_flushes(a);
    if (a->entered)
        latency_note(router_latency(a->router), a->rq.route.where == GATE_PEER,
                     c->op, clock_us() - a->begun_us,
                     c->answer < 0 ? 0 : c->count);
    /* A trim is advice: that the LUN refuses it changes nothing.  The failure
     * of its flush concerns other writes. */
    return c->op == LUN_TRIM && a->entered && !c->lost ? 0 : c->answer;
}

/* A write without FUA may have entered a cache, and so may one whose FUA was
 * dropped while the host believed that there was none. */
static bool
may_be_cached(const struct attempt *a)
{
    const struct flushes *f = flushes_of(a);

    if (f->cache == VIEW_CACHE_NONE)
        return false;
    return !(a->course.flags & LUN_FUA) || f->cache_changes != a->cache_changes;
}

bool
attempt_add_flush(struct attempt *a)
{
    if (!a->through || !(may_be_cached(a) ||
                         flushes_are_troubled(flushes_of(a), a->q->client)))
        return false;
    *a = (struct attempt){.router = a->router,
                          .q = a->q,
                          .rq = {.queue = a->rq.queue, .op = LUN_FLUSH},
                          .begun_us = clock_us()};
    course_begin(&a->course, LUN_FLUSH, 0, 0, 0);
    flushes_begin(flushes_of(a), &a->flush, a->q->client);
    return true;
}
