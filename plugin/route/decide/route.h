/* SPDX-License-Identifier: BSD-3-Clause */
/* Where the VMs' I/O goes: the decision, apart from doing it.
 *
 * A pure function of (state, event, view, time), design.md section 4.  The
 * router (router_move.c) performs what is decided here and tells how it ended.
 *
 *   route_choice.h             chooses the next route
 *   wait.h                     the reasons to wait instead
 *   fault.h, latch.h, spare.h  what those reasons remember
 *   suspects.h                 the hosts that may hold stale writes
 *
 * threads: none.  Nothing in this directory locks, waits or reads a clock.
 */
#ifndef DETOUR_PLUGIN_ROUTE_H
#define DETOUR_PLUGIN_ROUTE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "plugin/route/decide/chase.h"
#include "plugin/route/decide/fault.h"
#include "plugin/route/decide/latch.h"
#include "plugin/route/decide/spare.h"
#include "plugin/route/decide/wait.h"

#define ROUTE_PEERS_MAX 64
#define ROUTE_SELF      (-1) /* this host, where a peer's index may stand */

/* route_bit - the set of one peer; empty for any other host. */
static inline uint64_t
route_bit(int peer)
{
    return peer < 0 ? 0 : UINT64_C(1) << peer;
}

/* A peer whose fence has timed out gets this long to become ready again. */
#define ROUTE_FENCER_MS 3000
/* It is given up this long after its first timeout.  Another peer could overlook
 * an abort that still waits, so this is twice Linux's command timeout. */
#define ROUTE_FENCE_MS 60000

/* Paths that first work this soon after the start were logging in, and have not
 * failed.  A login may take 15 s. */
#define ROUTE_LOGIN_MS 20000
/* For the commands between a login and the first probe, on a slow array. */
#define ROUTE_SETUP_MS 5000

struct suspects;

/* While a decision waits for news of the peers, they are asked this often. */
#define ROUTE_REFRESH_MS 100
/* The same while a fault is new: one question starts a probe, and the next one
 * fetches its result. */
#define ROUTE_HURRY_MS 15

enum route_phase {
    ROUTE_QUEUEING,   /* nowhere to go: requests wait */
    ROUTE_OPENING,    /* asking a peer: requests wait, but see ROUTE_DO_OPEN */
    ROUTE_REDIRECTED, /* through a peer */
    ROUTE_RETURNING,  /* getting the right to write here: likewise */
    ROUTE_LOCAL,      /* over our own paths */
};
#define ROUTE_PHASES 5

struct route_options {
    size_t npeers;
    unsigned failback_after_ms, failback_max_ms, failback_jitter_ms;
    unsigned settle_ms;    /* at start, how long our own paths may take */
    unsigned retry_ms;     /* QUEUEING: pause between two rounds of asking */
    unsigned switch_limit; /* latch.h */
    unsigned probe_interval_ms, probe_timeout_ms;
    unsigned queue_limit; /* ms; if not 0, a stall this long queues requests */
    unsigned spread;      /* which of several equal peers to take */
};

/* What a peer that is ready says about the LUN's reservation. */
enum route_reservation {
    ROUTE_RESERVATION_UNKNOWN,
    ROUTE_RESERVATION_MADE,
    ROUTE_RESERVATION_LACKING,
    ROUTE_RESERVATION_NO_KEYS, /* fence = drain */
};

/* What is known of a peer now. */
struct route_peer {
    bool ready;        /* a fresh parked connection, and it would serve */
    bool slow;         /* its own paths are */
    bool silent;       /* a connection to it gets no answers */
    bool stalled;      /* it says that no command completes there */
    bool no_paths;     /* it says that its own paths do not work */
    bool recovering;   /* it says that it is registering again */
    bool readonly;     /* it says that it would serve only reads */
    bool fenced_us;    /* it says that its host has fenced ours */
    bool tests;        /* it can give EVIDENCE_TESTED */
    uint64_t heard_ms; /* when it last said that it would serve; 0: never */
    uint64_t lag_ms;   /* how long its commands took then: verdict_lag_ms */
    uint64_t evidence_ms[EVIDENCE_KINDS];
    enum route_reservation reservation;
};

/* What is known of the world now. */
struct route_view {
    bool local_usable;      /* verdict good or degraded */
    bool local_lost;        /* verdict lost */
    bool local_fenced;      /* our registration is gone */
    bool local_slow;        /* usable, and a peer that is not slow is better */
    uint64_t local_good_ms; /* since when it has been usable, and not slow where
                               that counts; 0: it is not */
    uint64_t local_steady_ms; /* the same at any constant latency */
    unsigned local_orphans;   /* writes of ours that have not come back */
    bool local_registered;    /* we could write there at once */
    bool own_initiator;       /* lun_status.own_initiator */
    bool local_logged_in;     /* lun_status.logged_in */
    bool local_nvme;
    bool local_failing;      /* lost, but the target answers: VERDICT_FAILING */
    uint64_t local_wait_ms;  /* verdict_wait_ms; 0 with local_lost: gone */
    uint64_t local_lag_ms;   /* verdict_lag_ms */
    uint64_t local_probe_ms; /* when the oldest probe in flight left, or 0 */
    bool local_blocked;      /* lost, but dm-multipath still waits for a path */
    bool local_returning;    /* lost, but Linux has just regained a path */
    bool local_responds; /* a kernel device has a path that responds promptly */
    bool local_reconnects; /* lun_status.reconnecting */
    bool local_aborting;   /* the fence of this host's old key is late */
    /* Since when requests wait for a kernel device's key, or 0; and when the
     * array last worked on any key. */
    uint64_t key_asked_ms, key_changed_ms;
    bool fence_costly;     /* a failover fences, and that is not proven cheap */
    bool fence_stalls_all; /* and it drops the commands of every host */
    bool fence_blocks_lun; /* no command runs while it waits for a held write */
    bool can_reconnect;    /* lun_status.can_reconnect */
    uint64_t local_abort_ms; /* lun_status.abort_ms */
    bool local_holds;        /* lun_status.held */
    bool unsaved;          /* the state directory is not writable */
    bool local_dead_path;  /* Linux has given up a path, or blocks it */
    bool local_one_path;   /* one path is silent, and another one works */
    uint64_t local_evidence_ms[EVIDENCE_KINDS];
    uint64_t oldest_ms;    /* age of the oldest request in flight; 0: none */
    uint64_t waited_ms;    /* the same with queued ones, and earlier attempts */
    bool hung;             /* a request is older than a drain would allow */
    bool held; /* somebody met trouble on the route, and will tell of it */
    const struct route_peer *peers; /* options.npeers of them */
    const struct suspects *suspects;
};

enum route_event_kind {
    ROUTE_EV_TICK,        /* time passed, or the view changed */
    ROUTE_EV_LOCAL_ERROR, /* a request came back with a path error */
    ROUTE_EV_FENCED,      /* a write met a reservation conflict */
    ROUTE_EV_PEER_LOST,   /* a connection of the route broke */
    ROUTE_EV_PEER_ERROR,  /* the peer answered with a path error */
    ROUTE_EV_PEER_DRAINS, /* the peer asks us to leave */
    ROUTE_EV_OPENED,      /* ROUTE_DO_OPEN ended well */
    ROUTE_EV_REFUSED,     /* ROUTE_DO_OPEN did not */
    ROUTE_EV_HOME,        /* ROUTE_DO_HOME ended well */
    ROUTE_EV_HOME_FAILED, /* ROUTE_DO_HOME did not */
    ROUTE_EV_REDIRECT,    /* an order; peer: whom, or ROUTE_SELF for any */
    ROUTE_EV_RETURN,      /* an order */
};
#define ROUTE_EVENTS 12

struct route_event {
    enum route_event_kind kind;
    int peer;          /* ROUTE_EV_REDIRECT */
    const char *why;   /* for people, or NULL */
    uint64_t for_ms;   /* ROUTE_EV_REDIRECT: ends by itself; 0: never */
    bool drill, fence; /* router_order; drill: also the failure of one */
    /* ROUTE_EV_REFUSED: */
    bool unanswered; /* the peer has not said no, and may be asked again */
    bool fencing;    /* its fence has timed out, and may still complete */
    bool recovering; /* it is registering again */
    bool stopped;    /* requests were stopped for the move: none can stay */
    bool called_off; /* no fence has begun, and a local path works */
};

/* All that a decision looks at beside the route itself. */
struct scene {
    const struct route_options *opt;
    const struct route_view *view;
    const struct route_event *ev; /* NULL outside route_step */
    uint64_t now_ms;
};

enum route_do {
    ROUTE_DO_NOTHING,
    /* Leave the present route (cleanly if r->leave_clean), then open one to
     * r->peer under r->generation, fencing the suspects.  With none, and
     * cleanly, it may be asked for first: while requests still flow, so that
     * the present route is the one to stay on should that fail. */
    ROUTE_DO_OPEN,
    /* Leave the present route likewise, fence the suspects that are not us,
     * register, and serve here. */
    ROUTE_DO_HOME,
};

/* Others may read the fields; only route.c, route_choice.c and wait.c write them. */
struct route {
    enum route_phase phase;
    uint64_t since_ms; /* of the phase */
    char reason[192];  /* of the last change, for people */
    char failure[192]; /* of the last try to open a route; "": one has opened */
    int peer;          /* OPENING, REDIRECTED: index; else ROUTE_SELF */
    int served_by;     /* who carried the I/O last; ROUTE_SELF: us */
    uint64_t generation; /* the last one used */
    bool left;           /* the last route was: nobody carries the I/O */
    /* since_ms and redirected_ms as they were before the move */
    uint64_t stayed_since_ms, stayed_redirected_ms;
    bool leave_clean; /* let what is under way finish before leaving */
    bool manual;      /* redirected by order: no return by itself */
    int wanted;       /* by order: this peer first; ROUTE_SELF: any */
    /* of a manual redirection: when it ends by itself; 0: it does not */
    uint64_t manual_until_ms;

    bool pace;            /* this round looks for peers that are not slow */
    uint64_t bar_ms;      /* this round looks for a route that is better than
                             one that has kept us waiting so long; 0: any */
    uint64_t stalled_ms;  /* since when the route completes nothing; or 0 */
    struct chase chase;   /* may a late route be left yet? */
    struct spare spare;   /* may a peer that was lost be fenced yet? */
    uint64_t tried;       /* bit i: peer i was asked in this round */
    bool was_registered;  /* at the last step */
    bool tried_home;      /* in this round */
    uint64_t retry_at_ms; /* QUEUEING: when the next round begins */
    uint64_t spent_ms, counted_ms; /* of WAIT_BUDGET_MS, and until when */
    bool had_choice;               /* a peer could have served then */
    struct wait_account local_waits, peer_waits; /* the latter: of served_by */
    bool called_off;               /* a failover was, during this fault */
    struct fault_state fault;
    struct fault_peer outages[ROUTE_PEERS_MAX];
    /* The route has failed by this event, and the next one depends on evidence
     * that is on its way.  Only ticks may come until this is ROUTE_EV_TICK. */
    enum route_event_kind deferred;
    char deferred_why[192];
    uint64_t fencing_ms; /* when the fencer first timed out */
    uint64_t fencer_ms;  /* until then, only the fencer is asked */
    int fencer; /* asked again before others: route_event.fencing; or ROUTE_SELF */
    bool shared;    /* the last failover followed an outage of that peer too */
    bool sent_away; /* an order caused it, so home_ms ignores its failback */
    uint64_t hold_down_ms;
    /* Since when the local paths have been late but steady, and the serving
     * peer's about as late; or 0. */
    uint64_t both_late_ms;
    uint64_t home_ms; /* of the start or the last failback; 0: none */
    /* The wait after a failed failback, which doubles until one succeeds.  It is not
     * the hold-down, because the local paths have already passed that. */
    uint64_t backoff_ms;
    uint64_t backoff_until_ms;
    bool starting; /* the local paths may still be logging in: no hold-down */
    bool quiet;    /* RETURNING: from a peer that served well */
    bool ordered;  /* an order began the move that is under way */
    bool unhurried;     /* RETURNING: only because its time has come */
    struct latch latch; /* shut: no return by itself */
    uint64_t started_ms;

    /* told, and never looked at here */
    unsigned long changes;                             /* of phase */
    unsigned long entered[ROUTE_PHASES][ROUTE_EVENTS]; /* by what event */
    uint64_t redirected_ms; /* in all, but for the present stay */
};

/* route_init - begin at now_ms: QUEUEING, nothing known.
 *
 * generation: the last one that a predecessor may have used */
void route_init(struct route *r, const struct route_options *opt,
                uint64_t generation, uint64_t now_ms);

/* route_renumber - begin a generation above both the last one and seen. */
void route_renumber(struct route *r, uint64_t seen);

/* route_step - what to do about an event.
 *
 * r->phase is changed to what it is while the action is performed (OPENING,
 * RETURNING) or, where nothing is to be done, to where it ends.  After an
 * action the caller must step again with its result.  Unless the phase is LOCAL
 * and the paths are well, a tick must come every ROUTE_REFRESH_MS.
 */
enum route_do route_step(struct route *r, const struct route_options *opt,
                         const struct route_view *view,
                         const struct route_event *ev, uint64_t now_ms);

/* route_wait - why requests wait now. */
enum wait_reason route_wait(const struct route *r, const struct scene *s);

/* route_spend - charge the time since the last call or step to the budget.
 * route_may_wait - does the budget still allow this wait? */
void route_spend(struct route *r, const struct scene *s);
bool route_may_wait(const struct route *r, enum wait_reason why);

/* route_left - the present route has been left, until the next arrival. */
void route_left(struct route *r);

/* route_news_ms - how often the peers are to be asked; 0: no decision waits for
 * what they say.  Ticks must come at least as often. */
unsigned route_news_ms(const struct route *r, const struct route_options *opt,
                       const struct route_view *view, uint64_t now_ms);

/* route_peers_to_test - the peer whose paths are to be tested now, as a set. */
uint64_t route_peers_to_test(const struct route *r, const struct scene *s);

/* route_spares_others - does the route wait for Linux without a limit, because a
 * fence would stall every host? */
bool route_spares_others(const struct route *r, const struct scene *s);

/* route_may_postpone_failback - if the requests in flight outlast the drain, is the
 * peer to keep them?  Otherwise they are abandoned, and the peer is fenced. */
[[nodiscard]] bool route_may_postpone_failback(const struct route *r,
                                               const struct scene *s);

/* route_others_are_late - has a peer outside the route had a silent or failed path
 * during the present fault? */
bool route_others_are_late(const struct route *r, const struct scene *s);

/* route_is_last_resort - the target fails all our probes, and the peers have
 * had time to show that they do better.  Requests may still succeed on local
 * paths, or get their errors there. */
bool route_is_last_resort(const struct route_options *opt,
                          const struct route_view *view);

/* route_hold_down_ms - how long our own paths must be good before a return. */
uint64_t route_hold_down_ms(const struct route *r,
                            const struct route_options *opt);

/* route_holds - do requests wait in this phase, once the route before it was
 * left? */
static inline bool
route_holds(enum route_phase p)
{
    return p != ROUTE_LOCAL && p != ROUTE_REDIRECTED;
}

/* route_may_enter - can k be what brings the route to p?  To be counted from 0
 * on, before it has happened. */
bool route_may_enter(enum route_phase p, enum route_event_kind k);
const char *route_event_name(enum route_event_kind k);
const char *route_phase_name(enum route_phase p);

#endif
