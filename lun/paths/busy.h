/* SPDX-License-Identifier: BSD-3-Clause */
/* For how long late paths count as busy, and not as broken.  No I/O or clock.
 *
 *   every path in use has lately            commands may be late for
 *   --------------------------------------  -----------------------------------
 *   completed I/O, been refused by the      BUSY_LEAST_MS, or twice the slowest
 *   array, or had no room for a probe       request of the last minute
 *   ... and its queue is full but moves     BUSY_MOST_MS
 *   ... and a full queue has stalled for    BUSY_MOST_MS
 *       seconds, twice within five minutes
 *   ... but the usual load has filled it    no longer than usual
 *
 * A brisk load fills the queue of a silent path before the first probe.  A full
 * queue then counts only if the port answers another LUN. */
#ifndef DETOUR_LUN_PATHS_BUSY_H
#define DETOUR_LUN_PATHS_BUSY_H

#include "lun/lun.h"

#define BUSY_LEAST_MS 5000
#define BUSY_MOST_MS  20000

struct busy_sample {
    struct lun_life life;
    uint64_t oldest_ms;   /* when the oldest request in flight was sent; or 0 */
    uint64_t answered_ms; /* when one last completed; or 0 */
    uint64_t prompt; /* counts those that took under a second; 0: unknown */
};

/* Starts zeroed, but for timeout_ms. */
struct busy {
    unsigned timeout_ms; /* probe_timeout */

    /* private */
    uint64_t oldest_ms;
    uint64_t slowest_ms, slowest_at_ms;
    uint64_t worked_ms; /* of the last sample */
    uint64_t
        stall_began_ms;     /* a full queue has completed nothing since; or 0 */
    uint64_t long_stall_ms; /* when the last long one ended */
    bool stalls_recur;      /* that one had followed another */
    uint64_t prompt, counted_ms;
    uint64_t brisk_ms; /* when the load last was */
};

/* busy_step - take a sample.
 *
 * returns: for how many ms commands may be late; 0: some path shows no life */
unsigned busy_step(struct busy *b, const struct busy_sample *s,
                   uint64_t now_ms);

#endif
