/* SPDX-License-Identifier: BSD-3-Clause */
/* What the parts of the router share: its state, and who guards what.
 *
 * router.c steps, router_move.c performs, router_start.c begins and ends it,
 * router_order.c takes orders, router_status.c tells, router_lun.c knows the
 * LUN's looks, router_suspects.c through whom writes of ours may still travel.
 *
 * Who carries the I/O?  One place leads, the others follow it:
 *
 *  router.route     served_by, unless left: this leads.  phase and peer are
 * what is decided, and may be ahead of it while the route moves gate.route
 * where a request goes that enters now; nowhere while held router.session   the
 * connections to served_by, where that is a peer router.shown     a copy of
 * router.route for other threads, a step behind peer.serves      so that
 * connections which stand by to it are asked oftener on disk          everybody
 * who may hold writes of ours: served_by, who is about to take over, and
 * suspects; written before it is true
 */
#ifndef DETOUR_PLUGIN_ROUTER_IMPL_H
#define DETOUR_PLUGIN_ROUTER_IMPL_H

#include <pthread.h>

#include "common/clock.h"
#include "common/limit.h"
#include "common/scoped.h"
#include "common/timers.h"
#include "lun/paths/monitor.h"
#include "lun/paths/recorded.h"
#include "plugin/route/peers.h"
#include "plugin/route/router.h"
#include "plugin/route/state.h"
#include "common/link/tlsdir.h"

/* the first try to register or fence; a stop waits for it */
#define REGISTER_MS 1000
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

/* A suspect that is no peer for this LUN any more: a predecessor left writes
 * with it, and the configuration was changed since. */
struct stray {
    char name[STATE_NAME_MAX];
    const struct config_host *host; /* NULL: no section [host] either */
};

/* Without reservations: a suspect is asked, aside from the route, whether what
 * we sent it has come back.  Its proxy answers a GO under a higher generation
 * only then (docs/design.md section 5, "Sessions", step 3). */
struct drain {
    struct session *asked; /* NULL: nobody is */
    int peer;
    uint64_t serial;  /* of the gate's last opening then */
    uint64_t next_ms; /* not again before */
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
    bool renumbered;       /* it knew a higher generation, once */
    bool sent;             /* this step's errand is */
    uint64_t drain_ms;     /* what is under way may take so long; 0: not yet */
};

/* Our own LUN is asked to register us, and then to fence the suspects that are
 * not us.  It may take long over that: a thread waits for it, not the router.
 */
struct errand {
    pthread_t thread;
    bool sent; /* until its end was heard of: the rest is the thread's */
    bool fences;
    bool insists; /* no route serves meanwhile */
    int error;
    const struct config_host *at; /* who could not be fenced */
    unsigned late_registers,
        late_fences; /* in a row that had too little time */
    atomic_bool done;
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
    struct tlsdir *tls_dir;
    pthread_t thread;
    bool have_thread;

    /* router's thread only */
    struct route route;
    struct session *session; /* of the route, if a peer serves */
    struct move move;
    struct errand errand;
    uint64_t register_next_ms; /* while redirected: not again before */
    int register_error;        /* and what came of it last, as was told */
    struct parting *parting;   /* sessions that were left; see parting.h */
    struct state state;
    struct recorded recorded;
    struct state saved; /* the last one that was saved, if saved_ok */
    bool saved_ok;
    bool local_on_disk; /* whatever a successor finds, it has local set */
    int save_error;     /* of the last try to put state on disk; 0: none */
    struct drain drain;
    bool reserved;    /* we or a peer have seen the LUN's reservation */
    uint64_t keyless; /* bit i: peer i writes, or wrote for us, without a key */
    bool keyless_inherited; /* the same for a predecessor's suspects */
    struct limit tries;     /* lines about tries to open a route */

    /* route_opt.reservations is set for good: writes need not be tracked */
    atomic_bool always_fences;
    _Atomic unsigned latency_ms; /* of local probes */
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
    int asked_peer; /* an order named it and it was not ready; or ROUTE_SELF */
    uint64_t asked_ms;                    /* when */
    struct route shown;                   /* copy of route */
    struct stray strays[STATE_HOSTS_MAX]; /* written by the router's thread */
    size_t nstrays;
    char dead[STATE_NAME_MAX]; /* by order: to be forgotten; "": nobody */
    char dead_by[64];          /* whose order */
    struct peers_lun want;     /* identity and size to ask peers for */
    /* Peers that were read-only, and those of them that have become writable
     * while the local paths were down; written by the router's thread. */
    uint64_t were_readonly, lifted;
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

/* router_patience_ms - time for a registration or a fence on local paths, of
 * which late in a row had too little. */
static inline unsigned
router_patience_ms(const struct router *r, unsigned late, unsigned most_ms)
{
    return clock_patience_ms(REGISTER_MS, late, most_ms) +
           TIMERS_FENCE_COMMANDS * r->latency_ms;
}

/* router_post - append an event for the router's thread.
 *
 * An order replaces the one that waits.  A report must not be lost: its
 * sender has held the gate.  threads: any; r->lock not held
 */
void router_post(struct router *r, const struct news *n);

/* router_is_closing - are we told to end?  threads: any */
bool router_is_closing(struct router *r);

/* router_poke - something has changed: the router's thread looks again. opaque:
 * a struct router; threads: any */
void router_poke(void *opaque);

/* ---- router.c ------------------------------------------------------------ */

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
 * without reservations only a suspect itself can clear the suspicion, and an
 * order names one. */
uint64_t router_peers_to_keep(struct router *r);

/* ---- router_lun.c -------------------------------------------------------- */

/* router_learn - size and identity, from our own paths first; what they say is
 * kept for the successor.  The router's thread only. */
void router_learn(struct router *r, const struct lun_status *st);

/* router_learn_protection - without local paths, only peers can tell that the
 * array has lifted a write protection.  A peer that was always writable proves
 * nothing: the LUN may be read-only for this host alone.  The router's thread
 * only. */
void router_learn_protection(struct router *r, const struct route_view *view);

/* router_want - what peers are measured by now; keys is room for what *want
 * points at.  threads: any */
void router_want(struct router *r, const struct monitor_status *m,
                 struct lun_keys *keys, struct peers_lun *want);

/* router_keep_proofs - have on disk what was found out of the peers' LUNs.  The
 * router's thread only, while it has time. */
void router_keep_proofs(struct router *r);

/* ---- router_fencing.c; the router's thread only ------------------------- */

/* router_choose_fencing - with fence = pr, set route_opt.reservations: can
 * suspects be fenced now, or must they be waited for?  Between two moves. */
void router_choose_fencing(struct router *r, const struct route_view *view);

/* router_is_keyless - may a write that was sent without a key be in flight at a
 * suspect or one of peers? */
bool router_is_keyless(const struct router *r, uint64_t peers);

/* router_forget_fenced - a route is about to open; if that took fencing all
 * suspects, no write has to wait for their ranges. */
void router_forget_fenced(struct router *r);

/* ---- router_suspects.c; the router's thread only, or before it is ------- */

/* router_inherit_suspects - from r->state, what a predecessor left. */
void router_inherit_suspects(struct router *r);

/* router_judge_strays - set route.stray anew for route_opt.reservations. */
void router_judge_strays(struct router *r);

/* router_has_suspects - is there anybody to wait for? */
bool router_has_suspects(const struct router *r);

/* router_bit - of a peer's index, ROUTE_SELF: none, in a set of peers. */
static inline uint64_t
router_bit(int peer)
{
    return peer == ROUTE_SELF ? 0 : UINT64_C(1) << peer;
}

/* router_save - put on disk who may hold writes of ours, and whom we use or
 * are about to use: our own paths (local), a set of peers.
 *
 * errors:  as state_save, and logged when it is not that of the last try */
int router_save(struct router *r, bool local, uint64_t peers);

/* router_settled - the route is open and has cleared suspects, or a move came
 * to nothing: save who carries the I/O, and nobody else. */
void router_settled(struct router *r);

/* router_add_fences - whom the peer that is asked has to fence.
 *
 * errors:  -E2BIG more suspects than an export's name holds */
int router_add_fences(struct router *r, struct peers_request *rq);

/* router_must_fence - coming home, is there anybody to be fenced but us? */
bool router_must_fence(const struct router *r);

/* router_fence_suspects - fence them ourselves.  The errand's thread only.
 *
 * errors:  as lun_fence; *which: at whom it failed */
int router_fence_suspects(struct router *r, const struct config_host **which);

/* router_tend_suspects - carry out confirm-dead; without reservations see
 * whose writes have come back. */
void router_tend_suspects(struct router *r);

/* router_ask_suspects - without reservations: ask a suspect that the route
 * does not lead to whether our writes have come back. */
void router_ask_suspects(struct router *r, const struct route_view *view);

#endif
