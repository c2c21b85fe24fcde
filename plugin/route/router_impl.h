/* SPDX-License-Identifier: BSD-3-Clause */
/* What the parts of the router share: its state, and who guards what.
 *
 * Each file calls only those below it:
 *
 *   router_start.c     starts and stops the router
 *   router_status.c    answers status queries
 *   router.c           the router's thread: passes events to route.c
 *   router_move.c      leaves one route and opens the next
 *   router_drill.c     admits a drill, and keeps its result
 *   router_suspects.c  saves, asks and forgets suspects
 *   router_lun.c       the LUN's size, identity and write protection
 *   router_events.c    errors and commands from other threads
 *
 * router.route.served_by says who carries the I/O, unless the route was left.
 * These follow it:
 *
 *   gate.route      where a request goes now; nowhere while the gate is held
 *   router.session  the connections to served_by, if that is a peer
 *   router.shown    a copy of router.route for other threads, a step behind
 *   the state file  served_by, its successor and all suspects, written first
 */
#ifndef DETOUR_PLUGIN_ROUTER_IMPL_H
#define DETOUR_PLUGIN_ROUTER_IMPL_H

#include <pthread.h>

#include "common/clock.h"
#include "common/limit.h"
#include "common/scoped.h"
#include "common/timers.h"
#include "lun/keys/pending.h"
#include "lun/paths/monitor.h"
#include "lun/paths/recorded.h"
#include "plugin/route/peers/peers.h"
#include "plugin/route/decide/protection.h"
#include "plugin/route/router.h"
#include "common/file/state.h"
#include "plugin/route/decide/suspects.h"
#include "common/link/tlsdir.h"

/* a peer that was ordered stays connected this long */
#define ASKED_MS 60000

/* One order, one report for each opening of the gate (its sender holds the
 * gate, so that there is no second one); what is left over is looked at between
 * two moves. */
#define EVENTS_MAX 8

/* An event for the route: posted, noticed, or how a move ended. */
struct news {
    struct route_event ev;
    uint64_t serial; /* of the gate's opening it is about; 0: an order */
    char why[320];   /* ev.why may point here */
};

/* Without reservations: a suspect is asked, aside from the route, whether what
 * we sent it has come back.  Its proxy answers a GO under a higher generation
 * only then (docs/internals/design.md section 5, "Sessions", step 3). */
struct drain {
    struct session *asked; /* NULL: nobody is */
    int peer;
    uint64_t serial;  /* of the gate's last opening then */
    uint64_t next_ms; /* not again before */
};

/* Another try to fence an unfenced suspect, beside the route. */
struct retry {
    const struct config_host *host; /* NULL: none is running */
    struct session *asked;          /* NULL: a thread tries the local paths */
    pthread_t thread;
    atomic_int error; /* of that thread; -EINPROGRESS */
    bool dead_path;   /* at the last look */
    bool local;       /* the route was, at the last look */
    bool disturbs;    /* the host is alive, so that a fence pauses its VMs */
    uint64_t serial;  /* of the last opening whose writes this try covers */
    uint64_t began_ms, next_ms;
    unsigned turn, failures;
};

/* A move of the route that is under way. */
enum move_step {
    MOVE_PREPARE,
    MOVE_LEAVE,
    MOVE_ARRIVE
};
struct move {
    enum route_do act; /* ROUTE_DO_NOTHING: none is */
    enum move_step step;
    bool prepared;         /* before the old route is left */
    struct session *asked; /* to a peer; NULL: not yet */
    bool fences_us;        /* that peer was asked to fence this host */
    bool renumbered;       /* it knew a higher generation, once */
    bool sent;             /* this step's errand is */
    bool may_postpone;     /* route_may_postpone_failback */
    uint64_t drain_ms;     /* what is under way may take so long; 0: not yet */
    uint64_t latency_ms;   /* the drain's highest; the gate's can expire */
    uint64_t stalled_ms;   /* when it last saw gate_writes_stall; 0: never */
};

/* Our own LUN is asked to register us, and then to fence the suspects that are
 * not us.  It may take long over that: a thread waits for it, not the router.
 */
struct errand {
    pthread_t thread;
    bool sent; /* until its end was heard of: the rest is the thread's */
    const struct config_host *fence[SUSPECTS_MAX];
    size_t nfence;
    bool insists;                /* no route serves meanwhile */
    unsigned least_ms;           /* for which it insists */
    uint64_t due_ms; /* on a LUN without latency it would be over by then */
    int error;
    const struct config_host *at; /* who could not be fenced */
    unsigned late_registers,
        late_fences; /* in a row that had too little time */
    atomic_bool done;
};

struct drill {
    /* router's thread only */
    bool moving, fences; /* the present move is a drill's; with a fence */
    int peer;
    uint64_t end_ms;     /* of running, at the latest */
    atomic_bool running; /* router_in_drill; any thread reads */
    /* guarded by router.lock */
    unsigned count;  /* of orders that have ended */
    char error[320]; /* of the last one; "": it passed */
};

struct router {
    struct router_options opt;
    struct route_options route_opt;
    struct gate gate;
    struct latency latency;
    struct lun *lun;
    struct monitor *monitor;
    struct peers *peers;
    struct state_file *state_file;
    struct pending pending;
    int pending_error; /* of the last try to open it */
    struct tlsdir *tls_dir;
    pthread_t thread;
    bool have_thread;
    struct drill drill;

    /* router's thread only */
    struct route route;
    struct session *session; /* of the route, if a peer serves */
    uint64_t key_asked_ms;   /* since when requests wait for a key; or 0 */
    uint64_t down_ms;        /* when Linux was last seen without a path */
    uint64_t wait_ms;        /* since when wait has had its value */
    bool cost_known, fence_cheap,
        fence_stalls_all;    /* quirk.h, during this fault */
    unsigned news_ms;        /* route_news_ms after the last step */
    struct move move;
    struct errand errand;
    uint64_t register_next_ms; /* while redirected: not again before */
    int register_error;        /* and what came of it last, as was told */
    struct parting *parting;   /* sessions that were left; see parting.h */
    struct state state;
    struct recorded recorded;
    bool local_on_disk;    /* whatever a successor finds, it has local set */
    _Atomic uint64_t saving_ms; /* since when a save is running; or 0 */
    atomic_int save_error; /* of the last try to save state; any thread reads */
    uint64_t save_ms;      /* of that try */
    struct drain drain;
    struct retry retry;
    bool doubts_local; /* as in gate_facts */
    /* Peers that were read-only, and those of them that became writable at
     * lifted_ms, with no local probe since. */
    uint64_t were_readonly, lifted, lifted_ms;
    struct protection protection; /* written under lock */
    struct limit repeats; /* of a request that found no connection */
    struct limit tries;   /* lines about tries to open a route */

    /* suspects_always_fenced: writes need not be tracked */
    atomic_bool always_fences;
    _Atomic enum wait_reason wait;
    atomic_bool spares_others;   /* route_spares_others */
    _Atomic unsigned latency_ms; /* of local probes */
    _Atomic unsigned reserve_ms; /* monitor_reserve_ms */
    _Atomic uint32_t block_size; /* of the LUN; 0: nobody was told yet */
    /* of the gate's opening that own paths failed in last */
    _Atomic uint64_t failed_serial;

    pthread_mutex_t lock;
    pthread_cond_t wake;  /* the router's thread */
    pthread_cond_t known; /* router_get_lun */
    /* guarded by lock */
    bool changed, closing;
    uint64_t closing_ms; /* when closing was set */
    struct news events[EVENTS_MAX];
    size_t nevents;
    int asked_peer; /* the last one that a command named; or ROUTE_SELF */
    uint64_t asked_ms;        /* when */
    struct route shown;       /* copy of route */
    struct suspects suspects; /* the router's thread writes, and reads freely */
    char dead[STATE_NAME_MAX]; /* by order: to be forgotten; "": nobody */
    char dead_by[64];          /* whose order */
    struct peers_lun want;     /* identity and size to ask peers for */
    bool writable_at_peers, readonly_at_peers; /* router_learn_protection */
    /* What the open session carries; UINT64_MAX: there is none.  The LUN may
     * have grown since it was opened. */
    uint64_t session_size;
    struct route_peer shown_peers[ROUTE_PEERS_MAX];
    uint64_t started_ms;
};

static inline const char *
router_lun_name(const struct router *r)
{
    return r->opt.lun->name;
}

/* ---- router_events.c ----------------------------------------------------- */

/* router_reopen - hold the gate, and have the route left and opened again,
 * which fences.  The router's thread only.
 *
 * returns: false: the gate was not open */
bool router_reopen(struct router *r, const char *why);

/* router_has_order - does an order to redirect wait for the end of a move? */
bool router_has_order(struct router *r);

/* router_is_closing - are we told to end?  threads: any */
bool router_is_closing(struct router *r);

/* router_poke - something has changed: the router's thread looks again. opaque:
 * a struct router; threads: any */
void router_poke(void *opaque);
void router_poke_locked(struct router *r);

/* ---- router.c ------------------------------------------------------------ */

/* router_publish_writes - open r->pending, unless the proxy can read it already.
 * threads: the router's, or while there is none */
void router_publish_writes(struct router *r);

/* router_thread - for thread_start; ends when closing is set. */
void *router_thread(void *opaque);

/* ---- router_move.c; the router's thread only ----------------------------- */

/* router_begin_move - what route_step has decided; router_move does it.  The
 * gate is held, unless the present route may serve until the next one is ready.
 */
void router_begin_move(struct router *r, enum route_do act);

/* router_move - do what can be done now of the move that is under way.
 *
 * returns: true: it is over, and n tells how; false: call again when there are
 *          news, or in 100 ms */
bool router_move(struct router *r, struct news *n);

/* router_tend_asides - what goes on beside the route, while it does not move: a
 * peer that was left answers the last flush; and when we are redirected and our
 * paths work we get the right to write back, so that the return is quick. */
void router_tend_asides(struct router *r, const struct route_view *view);

/* router_end_moves - leave the route for good; what is under way gets up to 1
 * s.
 */
void router_end_moves(struct router *r);

/* router_peers_to_keep - peers to stay connected to, whoever else is ready:
 * without reservations only a suspect itself can clear the suspicion, an
 * order names one, and a last flush must not wait for a dead one. */
uint64_t router_peers_to_keep(struct router *r);

/* ---- router_drill.c ------------------------------------------------------ */

/* router_drill_note - sees each event before the route does, and marks those of
 * a drill.  The router's thread only.
 *
 * returns: false: ev orders a drill that is refused, and must be dropped */
bool router_drill_note(struct router *r, struct route_event *ev,
                       const struct route_view *view);

/* router_drill_status - {"count", "error"}.  threads: any */
json_t *router_drill_status(struct router *r);

/* ---- router_lun.c -------------------------------------------------------- */

/* router_learn - size and identity, from our own paths first; what they say is
 * kept for the successor.  The router's thread only. */
void router_learn(struct router *r, const struct lun_status *st);

/* router_weigh_protection - step r->protection; before router_learn. */
void router_weigh_protection(struct router *r, const struct lun_status *st);

/* router_learn_protection - without local paths, only peers can tell that the
 * array has changed a write protection.  It is lifted if a read-only peer
 * becomes writable, and imposed if our open session's peer becomes read-only
 * and no other can write.  The router's thread only. */
void router_learn_protection(struct router *r, const struct route_view *view,
                             const struct verdict *local);

/* router_want - what peers are measured by now; keys is room for what *want
 * points at.  threads: any */
void router_want(struct router *r, const struct monitor_status *m,
                 struct lun_keys *keys, struct peers_lun *want);

/* router_keep_proofs - have on disk what was found out of the peers' LUNs.  The
 * router's thread only, while it has time. */
void router_keep_proofs(struct router *r);

/* router_write_state - state_save of r->state; status shows if it hangs. */
int router_write_state(struct router *r);

/* ---- router_suspects.c; the router's thread only, or before it is ------- */

/* router_inherit_suspects - from r->state, what a predecessor left. */
void router_inherit_suspects(struct router *r);

/* router_host - a peer or ROUTE_SELF, as suspects.h describes hosts. */
struct suspect router_host(const struct router *r, int peer);

/* router_save_move - put on disk the suspects, who carries the I/O, and who is
 * about to (to).
 *
 * errors:  as state_save, and logged when it is not that of the last try */
int router_save_move(struct router *r, int to);

/* router_save_carrier - the same when no move is under way.
 *
 * local: the local paths stay on record, though no route uses them */
int router_save_carrier(struct router *r, bool local);

/* router_weigh_own_writes - follow whether local writes that Linux has returned may
 * still take effect. */
void router_weigh_own_writes(struct router *r);

/* router_tend_suspects - between two moves: choose between fencing and waiting,
 * carry out confirm-dead, and see whose writes have ended. */
void router_tend_suspects(struct router *r, const struct route_view *view);

/* router_ask_suspects - without reservations: ask a suspect that the route
 * does not lead to whether our writes have come back. */
void router_ask_suspects(struct router *r, const struct route_view *view);

/* router_writes_ended - the writes that went to the named host in the opening
 * serial, or before, have ended.  So have a predecessor's. */
void router_writes_ended(struct router *r, const char *name, uint64_t serial);

/* ---- router_unfenced.c; the router's thread only ------------------------- */

/* router_fence_failed - suspects_fence_failed, logged and saved. */
bool router_fence_failed(struct router *r, int to);

/* router_retry_fences - between two moves: act on suspects_needs_retry.
 * router_end_retries - stop that. */
void router_retry_fences(struct router *r, const struct route_view *view);
void router_end_retries(struct router *r);

#endif
