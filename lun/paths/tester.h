/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides when the paths are tested for a peer that loses commands, and records the
 * result as evidence.  A host that is no better than that peer runs no test. */
#ifndef DETOUR_LUN_PATHS_TESTER_H
#define DETOUR_LUN_PATHS_TESTER_H

#include "lun/paths/survey.h"

/* Starts zeroed, but for the name.  One thread at a time. */
struct tester {
    const char *name; /* of the LUN, for log lines */

    /* private */
    uint64_t began_ms; /* 0: no test runs */
    uint64_t next_ms;  /* none begins before then */
};

/* tester_step - begin a test if one is wanted and may pass, and collect its result.
 * Never blocks.
 *
 * evidence_ms: of this host, by enum evidence; gets EVIDENCE_TESTED or _LOSSY */
void tester_step(struct tester *t, struct lun *l, const struct survey *s,
                 bool wanted, uint64_t *evidence_ms);

#endif
