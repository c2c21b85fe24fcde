/* SPDX-License-Identifier: BSD-3-Clause */
/* The one definition of a stall: a VM's request has made no progress for so
 * long, wherever it waits.  The alert rules and the dashboard repeat the times.
 */
#ifndef DETOUR_COMMON_STALL_H
#define DETOUR_COMMON_STALL_H

#include "common/level.h"

#define STALL_WARN_MS 5000
#define STALL_FAIL_MS 30000 /* a Linux guest's SCSI disk times out */

/* stall_level - how bad a wait of this length is. */
static inline enum level
stall_level(double wait_ms)
{
    if (wait_ms >= STALL_FAIL_MS)
        return LEVEL_FAIL;
    return wait_ms >= STALL_WARN_MS ? LEVEL_WARN : LEVEL_PASS;
}

#endif
