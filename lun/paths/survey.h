/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides when each path is read by itself, and keeps the results.
 *
 * A probe takes the path that Linux chooses.  So a late probe does not show
 * that all paths are silent, and a prompt one does not show that none is. */
#ifndef DETOUR_LUN_PATHS_SURVEY_H
#define DETOUR_LUN_PATHS_SURVEY_H

#include "lun/lun.h"

/* Starts zeroed, but for timeout_ms.  One thread at a time. */
struct survey {
    unsigned timeout_ms; /* probe_timeout */
    uint64_t probe_ms;   /* the caller's: as for lun_read_paths */

    uint64_t answer_ms; /* a path answered then, while another was silent */
    uint64_t whole_ms;  /* each path in use has completed a read sent since */
    uint64_t silent_ms; /* when such a path got a read that still hangs; or 0 */
    bool impaired;      /* such a path's read is overdue, or has just failed */
    uint64_t next_ms;   /* when the next step is due; 0: none is */
    struct lun_life life;
    uint64_t moving_ms; /* as in lun_path_reads */
    uint64_t sent_ms;   /* when reads were last sent, and life was sampled */

    /* private */
    uint64_t round_ms; /* the oldest read that a peer waits for; 0: none */
};

/* survey_step - collect reads, and send those that are due.  Never blocks.
 *
 * oldest_ms: when the oldest probe or request in flight was sent, or 0
 * asked:     a peer wants evidence */
void survey_step(struct survey *s, struct lun *l, uint64_t oldest_ms,
                 bool asked);

/* survey_one_path - is one path silent, while another one works? */
bool survey_one_path(const struct survey *s, uint64_t now_ms);

#endif
