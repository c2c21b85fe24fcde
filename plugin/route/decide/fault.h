/* SPDX-License-Identifier: BSD-3-Clause */
/* The present fault of the route, and which peers are known not to share it.
 *
 * Hosts notice a common fault at different times, and recover at different
 * times.  In between, one of them looks better than the others.  So:
 *
 *   the fault                  a peer counts if, since the fault began,
 *   -------------------------  ------------------------------------------------
 *   any                        it has completed a probe
 *   may be a single path's,    it has also completed a read on each of its
 *   which Linux will give up   paths, and none was silent or had just failed
 *   took its access too        the old route has had time to recover as well
 *
 * Waiting never makes a stale write possible.  No I/O, clock or thread. */
#ifndef DETOUR_PLUGIN_FAULT_H
#define DETOUR_PLUGIN_FAULT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/link/evidence.h"

/* An array does not drop all its connections in the same instant. */
#define FAULT_SPREAD_MS 10
/* The peers' evidence is expected this soon after the first question. */
#define FAULT_ASK_MS 500

/* After a shared outage the old route gets twice the outage's length, within
 * these limits.  open-iscsi logs in every 2 s.  After a longer outage TCP has
 * backed off, and multipathd takes up to 5 s more to reinstate a path.  A lost NVMe
 * controller gets the most, because it stays away for 10 s after any outage
 * (NVMF_DEF_RECONNECT_DELAY in drivers/nvme/host/fabrics.h). */
#define FAULT_GRACE_LEAST_MS 3000
#define FAULT_GRACE_MOST_MS  15000

enum fault_level {
    FAULT_NONE,
    FAULT_LATE, /* commands do not complete in time */
    FAULT_GONE, /* the paths or the connection have failed */
};

/* All zeroes: the route serves. */
struct fault_state {
    enum fault_level kind; /* the worst so far */
    uint64_t began_ms;
    uint64_t noticed_ms; /* when it became of this kind */
    uint64_t fresh_ms;   /* older evidence does not count */
    bool loses;          /* it is late, and loses commands on paths that work */
    bool nvme;           /* the route is a local NVMe device */
};

/* The last outage that a peer shared.  All zeroes: there was none. */
struct fault_peer {
    uint64_t outage_ms;     /* when it last had no access */
    uint64_t ready_ms;      /* when it was last ready after such an outage */
    uint64_t grace_ms;      /* when the old route's time to recover ends */
    uint64_t long_grace_ms; /* the same while it is recovering; never reduced */
};

/* fault_note - the route has a fault, and has kept us waiting for wait_ms.
 *
 * hung_ms: when a command was sent that still hangs; or 0 */
void fault_note(struct fault_state *f, enum fault_level kind, uint64_t wait_ms,
                uint64_t hung_ms, uint64_t now_ms);

/* fault_note_peer - the peer last had no access at outage_ms. */
void fault_note_peer(const struct fault_state *f, struct fault_peer *p,
                     uint64_t outage_ms, bool ready, uint64_t now_ms);

/* fault_is_shared - has the peer lost its access during the present fault? */
bool fault_is_shared(const struct fault_state *f, const struct fault_peer *p);

/* fault_is_new - may the peers' first evidence still be on its way? */
bool fault_is_new(const struct fault_state *f, uint64_t now_ms);

/* fault_in_grace - does the last row still rule the peer out?
 *
 * recovering: a path of the old route is back.  It then gets twice the time,
 *             even if it has served in between: its other paths follow, and
 *             all hosts queue for the array's reservation commands. */
bool fault_in_grace(const struct fault_state *f, const struct fault_peer *p,
                    bool recovering, uint64_t now_ms);

#endif
