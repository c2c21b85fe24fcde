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
/* For how long a move that did not help is remembered. */
constexpr unsigned CHASE_FUTILE_MS = 3600000;

/* All zeroes: nothing has happened. */
struct chase {
    unsigned moves;      /* from a late route, in this chase */
    bool fled;           /* no planned move has followed them */
    bool seemed_busy;    /* the last of those routes did */
    uint64_t arrived_ms; /* when the last move of any kind ended */
    /* If the route has fled from a lost request: how long that had waited; or 0. */
    uint64_t lost_after_ms;
    uint64_t futile_ms; /* when the next route was last just as late; or 0 */
};

/* chase_arrived - another route serves.
 *
 * fault:     of the one before; of kind FAULT_NONE for a planned move
 * waited_ms: the age of the oldest request, with its earlier attempts */
void chase_arrived(struct chase *c, const struct fault_state *fault,
                   uint64_t waited_ms, uint64_t now_ms);

/* chase_note_wait - the route has had its oldest request for oldest_ms. */
void chase_note_wait(struct chase *c, uint64_t oldest_ms, uint64_t now_ms);

/* chase_was_futile - has a recent move for a lost request not helped? */
bool chase_was_futile(const struct chase *c, uint64_t now_ms);

/* chase_patience_ms - for how long the route may be late before it is left. */
uint64_t chase_patience_ms(const struct chase *c,
                           const struct fault_state *fault, uint64_t waited_ms,
                           uint64_t now_ms);

#endif
