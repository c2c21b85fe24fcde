/* SPDX-License-Identifier: BSD-3-Clause */
/* What a host knows of its own access to a LUN, for a peer that has a fault. */
#ifndef DETOUR_EVIDENCE_H
#define DETOUR_EVIDENCE_H

#include <stdbool.h>
#include <stdint.h>

/* Indexes of an array of times.  Each is the latest such moment; 0: never. */
enum evidence {
    EVIDENCE_PROBED,    /* a probe that was sent then has completed */
    EVIDENCE_WHOLE,     /* so has a read on each path that is in use */
    EVIDENCE_IMPAIRED,  /* a path was silent, or had recently failed */
    EVIDENCE_OUTAGE,    /* no path worked */
    EVIDENCE_BUSY,      /* all paths showed life: any delay counted as load */
    EVIDENCE_LOSSY,     /* commands got lost, although the paths worked */
    EVIDENCE_UNWRITTEN, /* those were only writes, and no write completed */
    EVIDENCE_TESTED, /* a test of the paths that began then has lost no read */
    EVIDENCE_WROTE,  /* writes of any process completed promptly */
    EVIDENCE_KINDS,
};

/* A link that has lost commands is not trusted for this long. */
#define EVIDENCE_LOSSY_MS 300000

/* evidence_is_lossy - does the host with these times count as losing commands? */
static inline bool
evidence_is_lossy(const uint64_t *ms, uint64_t now_ms)
{
    return ms[EVIDENCE_LOSSY] &&
           now_ms < ms[EVIDENCE_LOSSY] + EVIDENCE_LOSSY_MS;
}

#endif
