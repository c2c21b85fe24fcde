/* SPDX-License-Identifier: BSD-3-Clause */
/* Has the hosts fenced that detourctl gone would otherwise wait for. */
#ifndef DETOUR_CTL_HA_CTL_FENCE_H
#define DETOUR_CTL_HA_CTL_FENCE_H

#include <stdint.h>

#include "ctl/gone/decide/gone.h"

/* What one command keeps between its rounds.  The caller sets the first two
 * fields, and zeroes the rest. */
struct ctl_fence {
    uint64_t began_ms;
    double start_s;         /* as in gone_view */
    uint64_t incomplete_ms; /* an answer was missing in each look since; or 0 */
    uint64_t
        since_ms[CONFIG_HOSTS_MAX];     /* a target in each round since; or 0 */
    uint64_t runs_ms[CONFIG_HOSTS_MAX]; /* its plugins were first heard; or 0 */
    /* A look first showed a heartbeat from after the question; or 0. */
    uint64_t heard_ms[CONFIG_HOSTS_MAX];
    bool
        fencing[CONFIG_HOSTS_MAX]; /* its fence was running in the last round */
};

/* ctl_fence - request the fences that gone_fence.h calls for, and wait a moment
 * for them.  Their results change lines, or add to them:
 *
 *   "fenced": true   the host is clear because it is fenced
 *   "warning"        it is clear, but there is no evidence that its writes have ended
 *
 * shapes:  words and lines as in gone_lines, asked for at asked_ms
 * returns: whether a fence is still to come, and nothing else is waited for
 */
bool ctl_fence(struct ctl_fence *f, const struct gone *g,
               const struct gone_word *words, uint64_t asked_ms, json_t *lines);

#endif
