/* SPDX-License-Identifier: BSD-3-Clause */
/* When may a peer be fenced whose connection broke with writes in flight?
 *
 * A new session at the same peer needs no fence, and a fence stalls that host's
 * own VMs.  So the peer is spared for a while if it is probably healthy:
 *
 *   the connection           the fence waits
 *   -----------------------  ------------------------------------------------
 *   was closed by the proxy  only while that proxy is registering again, so
 *                            that one fence does not cause the next
 *   fell silent              until another peer has answered since
 *   ... as did all others    SPARE_ISOLATED_MS after they are back, because
 *                            this host's own network was at fault
 *   ... again and again      1, 2, 4, ... s, after SPARE_FREE losses that ended
 *                            in a fence or were this host's own fault
 *
 * Waiting never makes a stale write possible: requests are queued meanwhile.
 * No I/O, no clock, no thread. */
#ifndef DETOUR_PLUGIN_SPARE_H
#define DETOUR_PLUGIN_SPARE_H

#include <stdbool.h>
#include <stdint.h>

#define SPARE_ASK_MS      500
#define SPARE_RECOVERY_MS 3000 /* open-iscsi logs in again after 2 s */
#define SPARE_ISOLATED_MS 3000
#define SPARE_FREE        2
#define SPARE_MOST_MS 16000
/* Such losses are forgotten after so long without one. */
#define SPARE_FORGET_MS 300000

/* All zeroes: nothing has happened. */
struct spare {
    uint64_t lost_ms;   /* when the connection broke; 0: a route serves */
    bool silent;        /* the last one that broke fell silent */
    bool recovering; /* a peer has refused since, because it is registering */
    bool isolated;      /* since then, no other peer was ready at some time */
    uint64_t ready_ms;  /* since when another peer has been ready; 0: none is */
    unsigned strikes;   /* silent losses with a fence, or with an isolation */
    uint64_t strike_ms; /* the last of them */
};

/* A move that would fence the peer. */
struct spare_move {
    bool home;         /* to local paths; otherwise to another peer, */
    uint64_t heard_ms; /* which last answered then, */
    uint64_t lag_ms;   /* and whose commands take so long */
    bool damped;       /* flap damping is on: repeated losses back off */
    bool recovering;   /* the peer to be fenced is registering again */
};

/* spare_lost - the connection to the peer that served has broken. */
void spare_lost(struct spare *s, bool silent, uint64_t now_ms);

/* spare_refused - a peer has refused a session, because it is registering again. */
void spare_refused(struct spare *s);

/* spare_look - is any other peer ready?  Call before spare_holds. */
void spare_look(struct spare *s, bool others_ready, uint64_t now_ms);

/* spare_is_asking - is another peer about to answer?  It goes before local
 * paths, which the route had left or not yet trusted again. */
bool spare_is_asking(const struct spare *s, uint64_t now_ms);

/* spare_holds - must the move wait? */
bool spare_holds(const struct spare *s, const struct spare_move *move,
                 uint64_t now_ms);

/* spare_arrived - a route serves again; fenced: a peer was, on the way. */
void spare_arrived(struct spare *s, bool fenced, uint64_t now_ms);

#endif
