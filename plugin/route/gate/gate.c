/* SPDX-License-Identifier: BSD-3-Clause */
/* The gate: one lock, lists in order of age, no I/O.
 *
 * Several event loops share the lock.  A request takes it twice, to enter and to
 * finish, and usually neither reads the clock nor walks a list under it.
 *
 * Threads: event loops enter, leave and finish; the router opens, holds,
 * cuts and drains; the monitor asks for the oldest.
 */
#include "plugin/route/gate/gate.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rules.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "plugin/route/decide/route.h"

void
gate_init(struct gate *g)
{
    /* Sleeping costs more than the lock is held for. */
    pthread_mutexattr_t spins;

    memset(g, 0, sizeof *g);
    TAILQ_INIT(&g->requests);
    TAILQ_INIT(&g->withheld);
    TAILQ_INIT(&g->writes);
    TAILQ_INIT(&g->waiters);
    pthread_mutexattr_init(&spins);
    pthread_mutexattr_settype(&spins, PTHREAD_MUTEX_ADAPTIVE_NP);
    pthread_mutex_init(&g->lock, &spins);
    pthread_mutexattr_destroy(&spins);
    pthread_cond_init(&g->drained, NULL);
}

void
gate_fini(struct gate *g)
{
    orphans_fini(&g->orphans);
    pthread_cond_destroy(&g->drained);
    pthread_mutex_destroy(&g->lock);
}

/* Of two times, where 0 is none. */
static uint64_t
earlier(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms && (!b_ms || a_ms < b_ms) ? a_ms : b_ms;
}

static void
publish_locked(struct gate *g)
{
    const struct gate_request *rq = TAILQ_FIRST(&g->writes);
    uint64_t listed_ms = rq ? rq->begun_ms + rq->lag_ms : 0;

    if (g->pending_ms)
        atomic_store_explicit(g->pending_ms,
                              earlier(listed_ms, g->abandoned_ms),
                              memory_order_relaxed);
}

void
gate_publish(struct gate *g, _Atomic uint64_t *pending_ms)
{
    SCOPED_LOCK(&g->lock);
    g->pending_ms = pending_ms;
    if (pending_ms)
        g->abandoned_ms = earlier(g->abandoned_ms, *pending_ms);
    publish_locked(g);
}

static void
list_locked(struct gate *g, struct gate_request *rq)
{
    rq->listed = true;
    TAILQ_INSERT_TAIL(&g->requests, rq, entry);
    if (!rq->writes)
        return;
    TAILQ_INSERT_TAIL(&g->writes, rq, write);
    rq->alone = footprint_add(&g->footprint, rq->offset, rq->count);
    publish_locked(g);
}

static void
unlist_locked(struct gate *g, struct gate_request *rq)
{
    rq->listed = false;
    TAILQ_REMOVE(&g->requests, rq, entry);
    if (!rq->writes)
        return;
    TAILQ_REMOVE(&g->writes, rq, write);
    footprint_remove(&g->footprint, rq->offset, rq->count);
    publish_locked(g);
}

static bool
overlap(const struct gate_request *a, const struct gate_request *b)
{
    return a->offset < b->offset + b->count && b->offset < a->offset + a->count;
}

/* May an older write still change what rq writes? */
static bool
overlapped_locked(const struct gate *g, const struct gate_request *rq)
{
    const struct gate_request *o = rq;

    if (!rq->writes)
        return false;
    if (g->unfinished.writes > 0 ||
        orphans_overlap(&g->orphans, rq->offset, rq->count))
        return true;
    if (rq->alone)
        return false;
    while ((o = TAILQ_PREV(o, gate_requests, write))) {
        if (overlap(o, rq))
            return true;
    }
    return false;
}

static struct pace *
pace_of(struct gate *g, const struct gate_request *rq)
{
    return rq->op == LUN_TRIM ? &g->trims : &g->zeroes;
}

/* Do older requests fill the window?  Much larger ones do not count, so a VM's
 * trim does not wait until a whole volume is discarded.  Each waiting request
 * asks at every turn of its loop, so the clock is read last. */
static bool
must_defer_locked(struct gate *g, const struct gate_request *rq)
{
    const struct gate_request *o = rq;
    const struct pace *pace = pace_of(g, rq);
    uint64_t bytes = 0;
    unsigned n = 0;

    if (!lun_op_is_bulk(rq->op) || g->route.where == GATE_HELD ||
        g->route.where == GATE_CLOSED)
        return false;
    while ((o = TAILQ_PREV(o, gate_requests, write))) {
        if (o->op != rq->op || !(o->inside || o->deferred) ||
            o->count / 2 > rq->count)
            continue;
        bytes += o->piece;
        if (++n == PACE_REQUESTS || bytes >= pace_widest(pace))
            return true;
    }
    return bytes >= pace_window(pace, clock_ms());
}

/* Wakes the loops of the requests that are inside, or of the others. */
static void
wake_locked(const struct gate *g, bool inside)
{
    const struct lun_queue *last = NULL;
    const struct gate_request *rq;

    TAILQ_FOREACH(rq, &g->requests, entry) {
        if (rq->inside != inside || !rq->queue || rq->queue == last)
            continue;
        lun_queue_interrupt(rq->queue);
        last = rq->queue;
    }
}

/* Wakes the loops of the requests that may have waited for this write. */
static void
wake_followers_locked(const struct gate *g, const struct gate_request *write)
{
    const struct lun_queue *last = NULL;
    const struct gate_request *rq;

    TAILQ_FOREACH(rq, &g->waiters, waiter) {
        bool follows = rq->deferred ? rq->op == write->op : overlap(rq, write);

        if (!follows || !rq->queue || rq->queue == last)
            continue;
        lun_queue_interrupt(rq->queue);
        last = rq->queue;
    }
}

static void
set_where_locked(struct gate *g, enum gate_where where)
{
    g->route.where = where;
    g->where = where;
}

/* Was it open? */
static bool
hold_locked(struct gate *g)
{
    if (g->route.where == GATE_HELD || g->route.where == GATE_CLOSED)
        return false;
    set_where_locked(g, GATE_HELD);
    g->held_ms = g->facts.stalled_ms ? g->facts.stalled_ms : clock_ms();
    return true;
}

/* What rq has waited for while a route worked does not count, nor does the
 * wait for an older write that is on its way; for an orphan it does. */
static uint64_t
limit_locked(const struct gate *g, const struct gate_request *rq,
             unsigned limit_ms)
{
    if (limit_ms == 0 || (g->route.where != GATE_HELD &&
                          !orphans_overlap(&g->orphans, rq->offset, rq->count)))
        return CLOCK_NEVER;
    return (rq->begun_ms > g->held_ms ? rq->begun_ms : g->held_ms) + limit_ms;
}

/* 0: it may go inside; -EAGAIN: not before the gate moves; -ESHUTDOWN */
static int
ask_locked(const struct gate *g, const struct gate_request *rq)
{
    if (g->route.where == GATE_CLOSED)
        return -ESHUTDOWN;
    if (rq->not_before_ms && clock_ms() < rq->not_before_ms)
        return -EAGAIN;
    return g->route.where == GATE_HELD || overlapped_locked(g, rq) ? -EAGAIN
                                                                   : 0;
}

static void
arrive_locked(struct gate *g, struct gate_request *rq)
{
    rq->waited = rq->listed;
    if (!rq->listed)
        list_locked(g, rq);
    TAILQ_INSERT_TAIL(&g->waiters, rq, waiter);
    rq->held = true;
    g->held++;
    if (g->sealed)
        pthread_cond_broadcast(&g->drained);
}

/* For an invariant, so it shares nothing with overlapped_locked. */
static bool
writes_alone_locked(const struct gate *g, const struct gate_request *rq)
{
    const struct gate_request *o;

    TAILQ_FOREACH(o, &g->requests, entry)
        if (o->inside && o->writes &&
            MAX(o->offset, rq->offset) <
                MIN(o->offset + o->count, rq->offset + rq->count))
            return false;
    return g->unfinished.writes == 0;
}

/* It waits no longer; r: 0 if it goes inside. */
static int
end_wait_locked(struct gate *g, struct gate_request *rq, int r)
{
    rq->held = rq->deferred = false;
    g->held--;
    TAILQ_REMOVE(&g->waiters, rq, waiter);
    if (r == 0) {
        INVARIANT(g->route.where == GATE_LOCAL || g->route.where == GATE_PEER);
        INVARIANT(!rq->writes || writes_alone_locked(g, rq));
        g->inside++;
        rq->inside = true;
        rq->entered_ms = rq->waited ? clock_ms() : rq->begun_ms;
        rq->route = g->route;
        rq->facts = g->facts;
        if (g->watched && g->route.where == GATE_LOCAL) {
            g->watched = false;
            g->entered(g->opaque);
        }
    }
    return r;
}

int
gate_try(struct gate *g, struct gate_request *rq, unsigned limit_ms)
{
    int r = -EAGAIN;
    bool deferred;

    if (!rq->listed) { /* no other thread knows it yet */
        rq->begun_ms = rq->progress_ms = clock_ms();
        rq->lag_ms = clock_real_ms() - rq->begun_ms;
    }
    SCOPED_LOCK(&g->lock);
    if (!rq->held)
        arrive_locked(g, rq);
    deferred = must_defer_locked(g, rq);
    if (rq->deferred && !deferred)
        rq->progress_ms = clock_ms();
    rq->deferred = deferred;
    if (!g->sealed && !rq->deferred) {
        uint64_t limit = limit_locked(g, rq, limit_ms);

        r = ask_locked(g, rq);
        if (r == -EAGAIN && limit != CLOCK_NEVER && clock_ms() >= limit)
            r = -EIO;
    }
    if (r != -EAGAIN)
        return end_wait_locked(g, rq, r);
    rq->waited = true;
    return r;
}

bool
gate_is_open_to(struct gate *g, const struct gate_request *rq)
{
    return g->where == rq->route.where;
}

static void
keep_orphan_locked(struct gate *g, struct gate_request *rq)
{
    struct orphan *o = g->facts.fenced ? orphan_create_untallied() : rq->orphan;

    if (o && g->facts.doubts_local) {
        lun_tally_put(o->tally);
        o->tally = NULL;
    }
    g->unfinished.listed += o && !o->tally;
    if (!o)
        return;
    if (o->tally && rq->route.peer == ROUTE_SELF &&
        lun_tally_count(o->tally) == 0)
        return; /* it came back, though with a path error */
    if (o == rq->orphan)
        rq->orphan = NULL;
    o->offset = rq->offset;
    o->count = rq->count;
    o->carrier = rq->route.peer;
    o->serial = rq->route.serial;
    orphans_add(&g->orphans, o);
}

static void
leave_locked(struct gate *g, struct gate_request *rq, bool dirty)
{
    INVARIANT(rq->inside && rq->route.serial == g->route.serial);
    rq->inside = false;
    g->unfinished.writes += dirty;
    if (dirty) {
        keep_orphan_locked(g, rq);
        g->abandoned_ms = earlier(g->abandoned_ms, rq->begun_ms + rq->lag_ms);
    }
    if (--g->inside > 0)
        return;
    pthread_cond_broadcast(&g->drained);
    if (g->emptied && g->route.where == GATE_HELD)
        g->emptied(g->opaque);
}

void
gate_leave(struct gate *g, struct gate_request *rq, bool dirty)
{
    SCOPED_LOCK(&g->lock);
    leave_locked(g, rq, dirty);
}

/* A latency counts until a request that is just as slow could have renewed it.
 * A shorter one that counts for longer replaces it, or both would end together. */
static void
note_latency_locked(struct gate *g, uint64_t entered_ms, uint64_t now_ms)
{
    uint64_t took_ms = now_ms - entered_ms;
    uint64_t until_ms = now_ms + 2 * took_ms;

    if (until_ms < g->took_until_ms)
        return;
    g->took_ms = took_ms;
    g->took_until_ms = until_ms;
}

uint64_t
gate_window(struct gate *g, const struct gate_request *rq)
{
    SCOPED_LOCK(&g->lock);
    return pace_window(pace_of(g, rq), clock_ms());
}

void
gate_note_piece(struct gate *g, struct gate_request *rq,
                const struct lun_command *piece)
{
    uint64_t now_ms = clock_ms();

    SCOPED_LOCK(&g->lock);
    pace_note(pace_of(g, rq), piece, rq->entered_ms, now_ms);
    if (piece->offset + piece->count == rq->offset + rq->count)
        return;
    if (rq->route.where == GATE_LOCAL)
        gate_note_answer(g, rq);
    note_latency_locked(g, rq->entered_ms, now_ms);
    rq->entered_ms = rq->progress_ms = now_ms;
}

uint64_t
gate_latency_ms(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    return clock_ms() < g->took_until_ms ? g->took_ms : 0;
}

void
gate_set_facts(struct gate *g, const struct gate_facts *facts)
{
    SCOPED_LOCK(&g->lock);
    g->facts = *facts;
    if (!facts->suspects && g->unfinished.writes == 0 && g->orphans.n == 0) {
        g->abandoned_ms = 0;
        publish_locked(g);
    }
}

/* Counts all our pauses since rq began. */
static uint64_t
age_ms(const struct gate_request *rq, uint64_t since_ms, uint64_t real_ms)
{
    return real_ms - MIN(since_ms + rq->lag_ms, real_ms);
}

void
gate_finish(struct gate *g, struct gate_request *rq)
{
    uint64_t now_ms = clock_ms(), real_ms = clock_real_ms();

    SCOPED_LOCK(&g->lock);
    if (rq->inside)
        leave_locked(g, rq, false);
    if (rq->held) /* given up */
        end_wait_locked(g, rq, -ECANCELED);
    if (rq->listed) {
        unlist_locked(g, rq);
        g->longest_wait_ms =
            MAX(g->longest_wait_ms, age_ms(rq, rq->begun_ms, real_ms));
        g->recent_wait_ms =
            MAX(g->recent_wait_ms, age_ms(rq, rq->progress_ms, real_ms));
        if (rq->entered_ms)
            note_latency_locked(g, rq->entered_ms, now_ms);
        g->answered++;
        if (rq->writes)
            wake_followers_locked(g, rq);
        if (g->sealed)
            pthread_cond_broadcast(&g->drained);
    }
}

void
gate_withhold(struct gate *g, struct gate_request *rq)
{
    SCOPED_LOCK(&g->lock);
    TAILQ_INSERT_TAIL(&g->withheld, rq, entry);
}

void
gate_release(struct gate *g, struct gate_request *rq)
{
    uint64_t waited_ms = age_ms(rq, rq->progress_ms, clock_real_ms());

    SCOPED_LOCK(&g->lock);
    TAILQ_REMOVE(&g->withheld, rq, entry);
    g->recent_wait_ms = MAX(g->recent_wait_ms, waited_ms);
}

static void
open_to(struct gate *g, const struct gate_route *to)
{
    SCOPED_LOCK(&g->lock);
    if (g->route.where != GATE_CLOSED && !g->sealed) {
        uint64_t serial = g->route.serial + 1;

        INVARIANT(g->inside == 0);
        g->route = *to;
        set_where_locked(g, to->where);
        g->route.serial = serial;
        g->unfinished = (struct unfinished){0};
        g->trims = g->zeroes = (struct pace){0};
        g->cut = false;
        g->facts.stalled_ms = 0;
        wake_locked(g, false);
    }
}

void
gate_open_local(struct gate *g, uint64_t registration_no)
{
    open_to(g, &(struct gate_route){.where = GATE_LOCAL,
                                    .registration_no = registration_no,
                                    .peer = ROUTE_SELF});
}

void
gate_open_peer(struct gate *g, int peer, struct session *session)
{
    open_to(g, &(struct gate_route){
                   .where = GATE_PEER, .session = session, .peer = peer});
}

uint64_t
gate_serial(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    return g->route.serial;
}

unsigned
gate_clear(struct gate *g, int peer, uint64_t serial)
{
    SCOPED_LOCK(&g->lock);
    if (orphans_clear(&g->orphans, peer, serial) > 0)
        wake_locked(g, false);
    return orphans_count(&g->orphans, peer);
}

void
gate_hold(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    hold_locked(g);
}

bool
gate_resume(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    if (g->route.where != GATE_HELD || g->inside == 0 ||
        g->unfinished.writes > 0 || g->cut || g->sealed)
        return false;
    set_where_locked(g, g->route.peer == ROUTE_SELF ? GATE_LOCAL : GATE_PEER);
    wake_locked(g, false);
    return true;
}

bool
gate_hold_serial(struct gate *g, uint64_t serial)
{
    SCOPED_LOCK(&g->lock);
    return g->route.serial == serial && hold_locked(g);
}

bool
gate_drain(struct gate *g, uint64_t deadline_ms)
{
    SCOPED_LOCK(&g->lock);
    while (g->inside > 0 && wait_cond(&g->drained, &g->lock, deadline_ms))
        ;
    return g->inside == 0;
}

void
gate_cut(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    hold_locked(g);
    g->cut = true;
    wake_locked(g, true);
}

bool
gate_is_cut(struct gate *g)
{
    return g->cut;
}

bool
gate_is_held(struct gate *g)
{
    return g->where == GATE_HELD;
}

bool
gate_limit_passed(struct gate *g, const struct gate_request *rq,
                  unsigned limit_ms)
{
    if (!gate_is_held(g)) /* an idle loop asks for each of its requests */
        return false;
    SCOPED_LOCK(&g->lock);
    return g->route.where == GATE_HELD &&
           clock_ms() >= limit_locked(g, rq, limit_ms);
}

struct unfinished
gate_unfinished(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    return g->unfinished;
}

void
gate_close(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    if (!g->sealed)
        set_where_locked(g, GATE_CLOSED);
    wake_locked(g, false);
}

void
gate_seal(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    g->sealed = true;
    hold_locked(g);
}

static bool
is_still_locked(const struct gate *g)
{
    const struct gate_request *rq;
    unsigned listed = 0;

    TAILQ_FOREACH(rq, &g->requests, entry)
        listed++;
    return listed == g->held;
}

bool
gate_still(struct gate *g, uint64_t deadline_ms)
{
    SCOPED_LOCK(&g->lock);
    while (!is_still_locked(g) && wait_cond(&g->drained, &g->lock, deadline_ms))
        ;
    return is_still_locked(g);
}

bool
gate_is_sealed(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    return g->sealed;
}

/* A loop that was preempted must not set the time back. */
static void
advance_time(atomic_uint_fast64_t *time_ms, uint64_t now_ms)
{
    uint_fast64_t was_ms = *time_ms;

    while (was_ms < now_ms &&
           !atomic_compare_exchange_weak(time_ms, &was_ms, now_ms))
        ;
}

void
gate_note_answer(struct gate *g, const struct gate_request *rq)
{
    uint64_t now = clock_ms();

    advance_time(&g->local_answer_ms, now);
    if (rq->op == LUN_WRITE)
        advance_time(&g->local_write_ms, now);
    atomic_fetch_add_explicit(&g->local_took[slow_bucket(now - rq->entered_ms)],
                              1, memory_order_relaxed);
}

bool
gate_writes_stall(struct gate *g, unsigned ms)
{
    uint64_t now = clock_ms(), oldest_ms = now;
    const struct gate_request *rq;

    SCOPED_LOCK(&g->lock);
    TAILQ_FOREACH(rq, &g->writes, write)
        if (rq->inside && rq->entered_ms < oldest_ms)
            oldest_ms = rq->entered_ms;
    return now >= oldest_ms + ms && g->local_write_ms < oldest_ms + ms;
}

struct monitor_requests
gate_local_requests(struct gate *g)
{
    struct monitor_requests r = {.answered_ms = g->local_answer_ms};
    const struct gate_request *rq;

    for (unsigned i = 0; i < SLOW_BUCKETS; i++)
        r.took[i] = g->local_took[i];
    SCOPED_LOCK(&g->lock);
    TAILQ_FOREACH(rq, &g->requests, entry)
        if (rq->inside && g->route.peer == ROUTE_SELF &&
            (r.oldest_ms == 0 || rq->entered_ms < r.oldest_ms)) {
            r.oldest_ms = rq->entered_ms;
            r.oldest_op = rq->op;
        }
    return r;
}

bool
gate_watch(struct gate *g)
{
    SCOPED_LOCK(&g->lock);
    g->watched = g->inside == 0;
    return g->watched;
}

uint64_t
gate_take_wait_ms(struct gate *g)
{
    return EXCHANGED(&g->lock, g->recent_wait_ms, 0);
}

void
gate_get_stats(struct gate *g, struct gate_stats *st)
{
    const struct gate_request *rq;
    uint64_t now;

    SCOPED_LOCK(&g->lock);
    now = clock_real_ms();
    *st = (struct gate_stats){
        .inside = g->inside,
        .held = g->held,
        .answered = g->answered,
        .orphans = g->orphans.n,
        .dirty = g->unfinished.writes > 0,
    };
    TAILQ_FOREACH(rq, &g->requests, entry) {
        uint64_t *oldest =
            rq->inside ? &st->oldest_inside_ms : &st->oldest_held_ms;
        uint64_t since_ms = rq->inside ? rq->entered_ms : rq->begun_ms;

        if (rq->deferred)
            st->held--;
        else
            *oldest = MAX(*oldest, age_ms(rq, since_ms, now));
        if (!rq->deferred)
            st->no_progress_ms =
                MAX(st->no_progress_ms, age_ms(rq, rq->progress_ms, now));
        if (rq->inside)
            st->stalled_ms =
                MAX(st->stalled_ms, age_ms(rq, rq->progress_ms, now));
        st->oldest_ms = MAX(st->oldest_ms, age_ms(rq, rq->begun_ms, now));
    }
    TAILQ_FOREACH(rq, &g->withheld, entry)
        st->no_progress_ms =
            MAX(st->no_progress_ms, age_ms(rq, rq->progress_ms, now));
    st->longest_wait_ms = MAX(g->longest_wait_ms, st->oldest_held_ms);
}
