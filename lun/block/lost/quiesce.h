/* SPDX-License-Identifier: BSD-3-Clause */
/* The quiesce time: how long a lost NVMe controller may still execute a write.
 *
 * It is three keep alive timeouts, and the Command Quiesce Time (NVMe Base
 * Specification 2.1, 9.6.2).  sysfs has only the timeout that the host asked for, so the
 * target is asked.  The result is kept in the state directory, because a host can boot
 * without paths. */
#ifndef DETOUR_LUN_BLOCK_LOST_QUIESCE_H
#define DETOUR_LUN_BLOCK_LOST_QUIESCE_H

#include "lun/block/base/base.h"

struct quiesce {
    /* fixed */
    char *statedir;
    uint64_t unknown_cqt_ms; /* for a target that reports none */
    struct job_group *jobs;

    /* any thread */
    _Atomic uint64_t kato_ms;      /* in sysfs */
    _Atomic uint64_t by_target_ms; /* the last result */
    atomic_uint controllers;       /* their digest */
    atomic_uint asked;             /* that digest at the last result; or 0 */

    /* the watcher's own */
    struct job_call *question;
    unsigned asking;
};

/* quiesce_init - errors: -ENOMEM.  quiesce_fini - also after a failure. */
int quiesce_init(struct quiesce *q, struct block *b);
void quiesce_fini(struct quiesce *q);

/* quiesce_follow - sysfs shows this keep alive timeout, and live controllers with this
 * digest.  kato_ms is 0 without controllers. */
void quiesce_follow(struct quiesce *q, uint64_t kato_ms, uint16_t controllers);

/* quiesce_tend - ask the target whenever its controllers have changed.  Never waits.
 * The watcher only. */
void quiesce_tend(struct quiesce *q, struct block *b);

/* quiesce_ms - as lost_quiesce_ms. */
uint64_t quiesce_ms(const struct quiesce *q);

#endif
