/* SPDX-License-Identifier: BSD-3-Clause */
/* Ends a chase in which slow writes make each next route late.
 *
 * Leaving a late route aborts its writes.  If they are slow on any host, the next
 * route is late for the same reason, and they would never complete.  So a late route
 * gets CHASE_FIRST_MS in these cases, and twice as long after each further move:
 *
 * - One of its requests has already been moved from a late route.
 * - Two late routes have just been left, or one that had seemed busy.  The slow
 *   writes may be those of another plugin, which share the host's queues and key.
 *
 * A request counts as lost only once.  If it seems lost again, it is slow on any
 * host, and gets CHASE_LINUX_MS.
 *
 * A route that has failed is still left at once.
 *
 * Waiting never makes a stale write possible.  No I/O, clock or thread. */
#ifndef DETOUR_PLUGIN_CHASE_H
#define DETOUR_PLUGIN_CHASE_H

#include <stdbool.h>
#include <stdint.h>

#include "plugin/route/decide/fault.h"

#define CHASE_FIRST_MS  8000
#define CHASE_MOST_MS   32000 /* beyond Linux's timeout for a command */
#define CHASE_FORGET_MS 60000

/* Linux aborts and repeats a command after 30 s, or twice that over iSCSI. */
constexpr unsigned CHASE_LINUX_MS = 60000;
/* For how long a request is remembered that seemed lost, but was only slow. */
constexpr unsigned CHASE_SLOW_MS = 3600000;

/* All zeroes: nothing has happened. */
struct chase {
    unsigned moves;      /* from a late route, in this chase */
    bool fled;           /* no planned move has followed them */
    bool seemed_busy;    /* the last of those routes did */
    bool seemed_lossy;   /* and it seemed to lose commands */
    uint64_t arrived_ms; /* when the last move of any kind ended */
    uint64_t slow_ms;    /* when such a slow request last completed; or 0 */
};

/* chase_arrived - another route serves.
 *
 * fault:     of the one before; of kind FAULT_NONE for a planned move
 * waited_ms: the age of the oldest request, with its earlier attempts */
void chase_arrived(struct chase *c, const struct fault_state *fault,
                   uint64_t waited_ms, uint64_t now_ms);

/* chase_recovered - the route's fault has ended without a move, and no path was silent.
 *
 * oldest_ms: the age of the oldest request in flight */
void chase_recovered(struct chase *c, const struct fault_state *fault,
                     uint64_t oldest_ms, uint64_t now_ms);

/* chase_expects_slow - has a recent request seemed lost, and been only slow? */
bool chase_expects_slow(const struct chase *c, uint64_t now_ms);

/* chase_patience_ms - for how long the route may be late before it is left. */
uint64_t chase_patience_ms(const struct chase *c,
                           const struct fault_state *fault, uint64_t waited_ms,
                           uint64_t now_ms);

#endif
