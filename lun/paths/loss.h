/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds a request that is lost although the paths work.  No I/O or clock.
 *
 * Once a request is the oldest one, it has no other to wait for.  It is lost when
 * it has then waited for LOSS_MS without an explanation:
 *
 *   explanation                                     that time
 *   ----------------------------------------------  ------------
 *   a path completes no command                     is paused
 *   the host runs a large trim, or a write's flush  is paused
 *   a path fails, or the host logs in again         starts again
 *   a queue is full; for a write, one that moves    starts again
 *
 * The grace of busy.h lengthens that time.  A trim or zero gets the longest grace.
 * A flush is never lost, because no peer can show that its own would be faster.
 * Nor is any request before io_timeout. */
#ifndef DETOUR_LUN_PATHS_LOSS_H
#define DETOUR_LUN_PATHS_LOSS_H

#include "lun/lun.h"

/* Longer than the recommended fast_io_fail_tmo, for which a path that has failed
 * keeps its requests. */
#define LOSS_MS 7000

struct loss_sample {
    uint64_t oldest_ms; /* when the oldest request in flight was sent; or 0 */
    enum lun_op op;     /* of that request */
    struct lun_life life;
    bool backlog;        /* as in struct lun_status */
    bool read_is_late;   /* a probe, or a read of one path */
    bool slow_work;      /* such a trim or flush runs */
    uint64_t changed_ms; /* when a path last failed, or the host logged in */
    unsigned grace_ms;   /* by busy_step */
};

/* Starts zeroed, but for the timeouts.  All is about the oldest request. */
struct loss {
    unsigned timeout_ms; /* probe_timeout */
    unsigned io_timeout_ms;

    bool overtaken; /* each path has completed a later command, unexplained */
    bool doubtful;  /* it is overtaken, and has waited for LUN_PROMPT_MS */
    bool lost;
    /* It is a lost write, no write has been prompt since, and no read was late.
     * The array may be holding the writes of all hosts. */
    bool only_writes;

    /* private */
    uint64_t oldest_ms;
    uint64_t unexplained_ms, sampled_ms;
    bool read_was_late;
};

/* loss_step - take a sample. */
void loss_step(struct loss *l, const struct loss_sample *s, uint64_t now_ms);

#endif
