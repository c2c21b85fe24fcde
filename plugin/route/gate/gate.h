/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the VMs' requests wait for a route, enter it and leave it.
 *
 * Three rules are kept here.  A request enters only while the gate is open,
 * and the route may change only when everybody who entered has left.  A
 * write, trim or zero waits until every older one that overlaps it has been
 * answered, so that a request of a connection that is gone cannot take
 * effect after a newer one of the connection that replaced it (design.md
 * section 3, "No ghost").  And without reservations it waits until no orphan
 * (orphans.h) overlaps it, its own from an earlier try included: other hosts
 * may write after its answer, and must not be overwritten by that orphan.
 *
 * The gate also counts the writes that leave a route unfinished.  After the
 * first, no write enters that route any more, because only the opening of the
 * next one fences.
 *
 * Trims and zeroes wait here for their turn (pace.h), where they hold nothing
 * that other requests need, on this host or at a peer.
 *
 * threads: those of the requests enter and leave; the router opens and closes.
 */
#ifndef DETOUR_PLUGIN_GATE_H
#define DETOUR_PLUGIN_GATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "lun/paths/monitor.h"
#include "lun/lun.h"
#include "plugin/route/gate/footprint.h"
#include "plugin/route/gate/orphans.h"
#include "plugin/route/gate/pace.h"
#include "plugin/route/decide/suspects.h"

struct session; /* peers.h */

enum gate_where {
    GATE_HELD,
    GATE_LOCAL,
    GATE_PEER,
    GATE_CLOSED
};

/* What a request needs to know in order to judge its errors. */
struct gate_facts {
    uint64_t size;       /* of the LUN, bytes */
    uint64_t stalled_ms; /* since when the open route completes nothing; or 0 */
    bool suspects;       /* a host may hold an abandoned write */
    bool failing; /* local paths fail all probes, and no peer is better */
    bool
        fenced; /* suspects_always_fenced: ranges are kept in case a fence fails */
    bool doubts_local; /* a local write is not over when Linux returns it */
};

/* What the gate is open to. */
struct gate_route {
    enum gate_where where;
    uint64_t serial;          /* grows with every opening; never 0 */
    uint64_t registration_no; /* GATE_LOCAL */
    struct session *session;  /* GATE_PEER */
    int peer;                 /* GATE_PEER: its index; else ROUTE_SELF */
};

/* One request of a VM; where it lies must stay until gate_finish. */
struct gate_request {
    /* set by the caller before gate_try, first time zeroed */
    bool writes; /* WRITE, TRIM, ZERO */
    uint64_t offset, count;
    enum lun_op op;
    uint64_t
        piece; /* of a trim or zero: the most bytes that it sends at once */
    uint64_t not_before_ms;  /* it is held until then, without an interrupt */
    struct lun_queue *queue; /* interrupted when there is news; or NULL */
    /* fence = drain, and it writes: what becomes of it when gate_leave is told
     * that it is dirty, and then belongs to the gate; else NULL */
    struct orphan *orphan;
    /* the gate's own, guarded by its lock */
    TAILQ_ENTRY(gate_request) entry;  /* in requests or withheld */
    TAILQ_ENTRY(gate_request) write;  /* in writes */
    TAILQ_ENTRY(gate_request) waiter; /* in waiters, while it is held */
    bool listed, held, inside;
    bool alone;           /* it is known to overlap no older write */
    bool deferred;        /* it is held for its turn */
    uint64_t begun_ms;    /* first gate_try: how long the VM waits */
    uint64_t lag_ms;      /* of clock_ms behind clock_real_ms, then */
    uint64_t entered_ms;  /* last entry into the route, or last piece */
    uint64_t progress_ms; /* its arrival, its turn, or its last piece */
    /* read by the caller after gate_try */
    struct gate_route route;
    struct gate_facts facts;
    bool waited; /* it was held, or had been inside before */
};

TAILQ_HEAD(gate_requests, gate_request);

struct gate {
    pthread_mutex_t lock;
    pthread_cond_t drained; /* nobody is inside; sealed: one less goes on */
    /* fixed: told, with lock held, that nobody is inside a gate that is held */
    void (*emptied)(void *opaque);
    void (*entered)(void *opaque); /* likewise: see gate_watch */
    void *opaque;
    /* guarded by lock */
    struct gate_route route;
    struct gate_facts facts;
    uint64_t took_ms, took_until_ms; /* gate_latency_ms, and when it expires */
    uint64_t held_ms; /* when its route was last lost or stalled; 0: never */
    struct gate_requests requests; /* every one of a VM, oldest first */
    struct gate_requests withheld; /* by gate_withhold */
    struct gate_requests writes;   /* those among them, likewise */
    struct gate_requests waiters;  /* those that are held */
    struct orphans orphans;
    struct pace trims, zeroes;
    unsigned inside, held;
    struct unfinished unfinished; /* since the last opening */
    bool sealed;
    bool watched;             /* see gate_watch */
    uint64_t longest_wait_ms; /* of any request, ever */
    uint64_t recent_wait_ms;  /* gate_take_wait_ms */
    unsigned long answered;
    /* When the oldest write began that is listed or abandoned, for
     * lun/keys/pending.h; or NULL. */
    _Atomic uint64_t *pending_ms;
    uint64_t abandoned_ms;      /* the same of the abandoned ones alone; or 0 */
    struct footprint footprint; /* of writes */
    /* Written under lock, and read without it.  footprint and padding keep them out
     * of the cache lines that each request changes. */
    _Atomic enum gate_where where; /* as route.where */
    atomic_bool cut; /* since the last opening: whoever waits shall give up */
    char padding[128];
    /* by itself */
    atomic_uint_fast64_t local_answer_ms;          /* 0: never */
    atomic_uint_fast64_t local_write_ms;           /* the same for LUN_WRITE */
    atomic_uint_fast64_t local_took[SLOW_BUCKETS]; /* answers, by slow_bucket */
};

/* gate_init, gate_fini - held at first.  Nobody may wait at gate_fini. */
void gate_init(struct gate *g);
void gate_fini(struct gate *g);

/* gate_try - go inside, if there is a route, and no older write and no orphan
 * overlaps rq.
 *
 * limit_ms: a request fails that has waited so long for a route, or an orphan,
 *           since it began or the last route was lost or stalled, whichever was
 *           later; 0: never
 *
 * errors:  -EAGAIN     it is held, in its place before younger requests: try
 *                      again when rq->queue is interrupted or limit_ms may have
 *                      passed, or give it up with gate_finish
 *          -EIO        limit_ms passed (the caller still owes gate_finish)
 *          -ESHUTDOWN  the gate was closed
 * threads: any; rq belongs to the gate until gate_finish
 */
int gate_try(struct gate *g, struct gate_request *rq, unsigned limit_ms);

/* gate_window - pace_window for rq, a trim or zero. */
uint64_t gate_window(struct gate *g, const struct gate_request *rq);

/* gate_note_piece - a piece of rq, a trim or zero, has succeeded.  If another
 * one follows, rq's time in the route begins again. */
void gate_note_piece(struct gate *g, struct gate_request *rq,
                     const struct lun_command *piece);

/* gate_is_open_to - may rq, which is inside, start something?  false: its route
 * is being left. */
bool gate_is_open_to(struct gate *g, const struct gate_request *rq);

/* gate_leave - out of the route; dirty: it was not answered and may still
 * take effect.
 *
 * owns: rq->orphan, if any, is the gate's with dirty, and NULL afterwards;
 *       unless it came back over our own paths, with an error */
void gate_leave(struct gate *g, struct gate_request *rq, bool dirty);

/* gate_finish - the VM is answered; younger overlapping writes may go.
 *
 * Leaves the route as gate_leave does, dirty false, if rq is still inside. */
void gate_finish(struct gate *g, struct gate_request *rq);

/* gate_withhold - after gate_finish: the VM does not get its answer yet.  rq holds
 * up nothing, but its wait counts as a stall until gate_release. */
void gate_withhold(struct gate *g, struct gate_request *rq);
void gate_release(struct gate *g, struct gate_request *rq);

/* gate_open_local, gate_open_peer - let requests in.  Nobody may be inside. */
void gate_open_local(struct gate *g, uint64_t registration_no);
void gate_open_peer(struct gate *g, int peer, struct session *session);

/* gate_publish - keep this g->pending_ms up to date from now on, or none.  The time
 * that it holds counts as that of an abandoned write. */
void gate_publish(struct gate *g, _Atomic uint64_t *pending_ms);

/* gate_set_facts - for the requests that enter from now on. */
void gate_set_facts(struct gate *g, const struct gate_facts *facts);

/* gate_latency_ms - the longest that a route took for a recent request. */
uint64_t gate_latency_ms(struct gate *g);

/* gate_serial - of the last opening; 0: there was none.  threads: any */
uint64_t gate_serial(struct gate *g);

/* gate_clear - nothing is under way any more that left by way of peer in the
 * opening serial or before; let in who waited for it.
 *
 * returns: how many of that peer are left */
unsigned gate_clear(struct gate *g, int peer, uint64_t serial);

/* gate_settle - the same for writes that the local paths have returned. */
static inline unsigned
gate_settle(struct gate *g)
{
    return gate_clear(g, ROUTE_SELF, 0);
}

/* gate_hold - let nobody in; returns at once. */
void gate_hold(struct gate *g);

/* gate_resume - undo gate_hold, if requests are still inside and none was
 * abandoned.
 *
 * returns: whether it is open again */
bool gate_resume(struct gate *g);

/* gate_hold_serial - the same, if the opening is still the one of serial.
 *
 * returns: true: it was and it was open
 */
bool gate_hold_serial(struct gate *g, uint64_t serial);

/* gate_drain - wait until nobody is inside; false when deadline_ms came. */
bool gate_drain(struct gate *g, uint64_t deadline_ms);

/* gate_cut - hold, and interrupt everybody who is inside. */
void gate_cut(struct gate *g);

/* gate_is_cut - shall those who wait inside give up?  For telling a cut from
 * an interrupt that was meant for an earlier request on the same queue. */
bool gate_is_cut(struct gate *g);

/* gate_is_held - is nobody let in now?  Not when it is closed. */
bool gate_is_held(struct gate *g);

/* gate_limit_passed - is nobody let in now, and for so long that gate_try
 * would fail for rq, which is inside? */
bool gate_limit_passed(struct gate *g, const struct gate_request *rq,
                       unsigned limit_ms);

/* gate_unfinished - the writes that have left the last opening as dirty. */
struct unfinished gate_unfinished(struct gate *g);

static inline bool
gate_dirty(struct gate *g)
{
    return gate_unfinished(g).writes > 0;
}

/* gate_close - for ever: whoever waits or comes gets -ESHUTDOWN.  Nothing where
 * it is sealed. */
void gate_close(struct gate *g);

/* gate_seal - for ever: whoever waits or comes waits until the process ends,
 * and gate_open_* do nothing.  Those inside go on. */
void gate_seal(struct gate *g);

/* gate_still - sealed: wait until every request is held or finished, inside or
 * not; false when deadline_ms came. */
bool gate_still(struct gate *g, uint64_t deadline_ms);

/* gate_is_sealed - has gate_seal been called? */
bool gate_is_sealed(struct gate *g);

/* gate_note_answer - our own LUN answered rq, which is inside, and not with a
 * path error. */
void gate_note_answer(struct gate *g, const struct gate_request *rq);

/* gate_writes_stall - has a write been inside for ms, with no write answered
 * since it reached that age?  For the local route. */
bool gate_writes_stall(struct gate *g, unsigned ms);

/* gate_local_requests - those answers, and what is still inside. */
struct monitor_requests gate_local_requests(struct gate *g);

/* gate_watch - call g->entered once, when a request enters the local route.
 *
 * returns: false if a request is inside; there will be no call then
 */
bool gate_watch(struct gate *g);

/* gate_take_wait_ms - the longest wait of the requests that were answered since
 * the last call.  Of a trim or zero, only the last piece counts. */
uint64_t gate_take_wait_ms(struct gate *g);

struct gate_stats {
    unsigned inside, held; /* without those that wait for their turn */
    uint64_t oldest_inside_ms, oldest_held_ms; /* ages; 0: nobody */
    uint64_t stalled_ms; /* as oldest_inside_ms, but with earlier attempts */
    uint64_t oldest_ms;  /* of either kind, since it came */
    /* The longest that a request has made no progress, wherever it waits.  A
     * trim or zero that waits for its turn progresses with those before it. */
    uint64_t no_progress_ms;
    uint64_t longest_wait_ms;
    unsigned long answered;
    unsigned orphans; /* ranges that writes wait for */
    bool dirty;       /* since the last opening a write was not answered */
};

/* gate_get_stats - how things are at this moment.  The ages include our own
 * pauses: detourctl settled compares them with its time.  threads: any */
void gate_get_stats(struct gate *g, struct gate_stats *st);

#endif
