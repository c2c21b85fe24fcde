/* SPDX-License-Identifier: BSD-3-Clause */
/* Has the hosts fenced that detourctl gone would otherwise wait for. */
#ifndef DETOUR_CTL_HA_CTL_FENCE_H
#define DETOUR_CTL_HA_CTL_FENCE_H

#include <stdint.h>

#include "ctl/gone/decide/gone.h"

/* What one command keeps between its rounds.  The caller sets the first field, and
 * zeroes the rest. */
struct ctl_fence {
    uint64_t began_ms;
    uint64_t incomplete_ms; /* an answer was missing in each look since; or 0 */
    uint64_t
        since_ms[CONFIG_HOSTS_MAX]; /* a target in each round since; or 0 */
    bool
        fencing[CONFIG_HOSTS_MAX]; /* its fence was running in the last round */
};

enum ctl_fence_outlook {
    CTL_FENCE_OPEN,
    CTL_FENCE_SOON, /* a fence is still to come, and nothing else is waited for */
    CTL_FENCE_QUIESCE,  /* without a fence, the quiesce time will do */
    CTL_FENCE_HOPELESS, /* only an administrator can end the wait */
};

/* ctl_fence - request the fences that gone_fence.h calls for, and wait a moment
 * for them.  Their results change lines, or add to them.  A host that is clear
 * because it is fenced has "fenced": true.  Sets unheard_s and heard of words.
 *
 * shapes:  words and lines as in gone_lines, asked for at asked_ms
 */
enum ctl_fence_outlook ctl_fence(struct ctl_fence *f, const struct gone *g,
                                 struct gone_word *words, uint64_t asked_ms,
                                 json_t *lines);

#endif
