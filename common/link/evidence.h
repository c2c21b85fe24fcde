/* SPDX-License-Identifier: BSD-3-Clause */
/* What a host knows of its own access to a LUN, for a peer that has a fault. */
#ifndef DETOUR_EVIDENCE_H
#define DETOUR_EVIDENCE_H

/* Indexes of an array of times.  Each is the latest such moment; 0: never. */
enum evidence {
    EVIDENCE_PROBED,   /* a probe that was sent then has completed */
    EVIDENCE_WHOLE,    /* so has a read on each path that is in use */
    EVIDENCE_IMPAIRED, /* a path was silent, or had recently failed */
    EVIDENCE_OUTAGE,   /* no path worked */
    EVIDENCE_BUSY,     /* all paths showed life: any delay counted as load */
    EVIDENCE_KINDS,
};

#endif
