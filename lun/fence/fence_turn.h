/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@@fence-HOST.lock: which process of this host may fence that host now.
 *
 * Side by side, all but one would see the key vanish, and reset the LUN.  That is
 * also all that a missing or damaged file costs.  A turn ends with its process.  It
 * also expires, because that process may be paused. */
#ifndef DETOUR_LUN_FENCE_TURN_H
#define DETOUR_LUN_FENCE_TURN_H

#include <stdbool.h>
#include <stdint.h>

/* A longer turn is cut to this. */
#define FENCE_TURN_MOST_MS 10000

/* fence_turn_take - have the turn for ms from now, unless another process has it.
 * With 0, this ends the caller's turn.  rundir may be NULL.
 *
 * returns: false: another process has it */
bool fence_turn_take(const char *rundir, const char *lun, unsigned host,
                     uint64_t ms);

#endif
