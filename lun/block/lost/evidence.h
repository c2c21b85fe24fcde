/* SPDX-License-Identifier: BSD-3-Clause */
/* Which evidence a write waits for, after Linux has returned it.  Pure functions. */
#ifndef DETOUR_LUN_BLOCK_LOST_EVIDENCE_H
#define DETOUR_LUN_BLOCK_LOST_EVIDENCE_H

#include "lun/block/lost/disks.h"

enum lost_next {
    LOST_OVER,  /* no copy of it can take effect any more */
    LOST_WAIT,  /* it stays held */
    LOST_FENCE, /* SCSI: the host must fence its old key */
};

/* Where a fence stalls other hosts, a path first gets so long to log in.  A connection
 * that a reset has made this host close needs about half of it. */
constexpr unsigned LOST_LOGIN_MS = 6000;

struct lost_scsi_write {
    struct lost_exposure exposure;
    bool
        fenced; /* a peer has fenced the registration under which it was sent */
    bool
        answered; /* it has succeeded, or got a final error; its owner waits for it */
    uint64_t held_ms;

    bool paused; /* this host has closed the connection of an exposed disk */
    bool stalls_others; /* a fence would */
    bool cannot_save;   /* the state directory would refuse a new key */
};

enum lost_next lost_next_on_scsi(const struct lost_scsi_write *w);

/* One write, or all those of a predecessor. */
struct lost_nvme_write {
    uint64_t lost_ms; /* the last loss while it was in flight; 0: none */
    uint32_t epoch;   /* of its key; 0: it had none */
};

struct lost_nvme_view {
    uint32_t aborted; /* the last epoch whose abort has completed; or 0 */
    uint64_t
        ordered_ms; /* it covers no later loss; 0: it covers the whole key */
    uint64_t quiesce_ms;
    uint64_t now_ms;
};

/* The host takes no new key while it has a write in flight, and an abort on NVMe covers
 * all commands of a host.  So the abort of a later key counts too. */
enum lost_next lost_next_on_nvme(const struct lost_nvme_write *w,
                                 const struct lost_nvme_view *v);

#endif
