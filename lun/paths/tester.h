/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides when the paths are tested, and records the result as evidence.
 *
 * A test shows a peer that loses commands whether this host is better.  A host that
 * is known not to be runs none.  A test also shows whether one of this host's
 * requests is only slow, and whether a path that kept failing has recovered. */
#ifndef DETOUR_LUN_PATHS_TESTER_H
#define DETOUR_LUN_PATHS_TESTER_H

#include "lun/paths/survey.h"

/* Starts zeroed, but for the name.  One thread at a time. */
struct tester {
    const char *name; /* of the LUN, for log lines */
    /* When the last test began that had no lost or failed read; or 0.  It may have
     * stopped early on a busy array. */
    uint64_t faultless_ms;

    /* private */
    const char *why;    /* for the log; nullptr: no test runs */
    uint64_t began_ms;  /* of the last one */
    uint64_t next_ms;   /* none begins before then */
    uint64_t shared_ms; /* none begins for a peer before then */
};

struct tester_need {
    bool peer_asks;
    bool path_fails;     /* repeatedly, although its link is up */
    uint64_t request_ms; /* when a request was sent that may be lost; or 0 */
};

/* tester_step - begin a test if one is needed and may pass, and collect its result.
 * Never blocks.
 *
 * evidence_ms: of this host, by enum evidence; gets EVIDENCE_TESTED or _LOSSY */
void tester_step(struct tester *t, struct lun *l, const struct survey *s,
                 const struct tester_need *need, uint64_t *evidence_ms);

#endif
