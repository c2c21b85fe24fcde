/* SPDX-License-Identifier: BSD-3-Clause */
/* A SCSI host of Linux: one iSCSI session, or an HBA port with all its paths.
 * Error recovery and resets stop all of it.  The control has adapters of its own. */
#ifndef DETOUR_TESTS_SIM_SAN_ADAPTER_H
#define DETOUR_TESTS_SIM_SAN_ADAPTER_H

#include "tests/sim/host.h"

/* Its address is woken when it may accept commands again. */
struct adapter {
    unsigned busy;   /* commands that have been sent */
    unsigned failed; /* those of them that wait for error recovery */
    uint64_t failed_paths[LUNS]; /* sets */
    unsigned recoveries;         /* counts those that have ended */
    bool resetting;              /* for SG_SCSI_RESET */
};

/* adapter_of - the one that carries the path's commands. */
struct adapter *adapter_of(const struct path *p);

static inline bool
adapter_is_stopped(const struct adapter *a)
{
    return a->failed || a->resetting;
}

/* adapter_await - wait while detour's adapter is stopped, as open and ioctl do. */
void adapter_await(const struct path *p);

/* adapter_recover - hand a command that cannot be aborted to the error handler,
 * and wait until that has dealt with all such commands. */
void adapter_recover(struct path *p, unsigned lun);

/* adapter_reset_lun - SG_SCSI_RESET.  false: it has failed. */
bool adapter_reset_lun(struct path *p, unsigned lun);

#endif
