/* SPDX-License-Identifier: BSD-3-Clause */
/* Advice for late I/O, from a comparison with the other hosts.
 *
 * There are two witnesses.  A peer's proxy reports how long its probes take.
 * Probes are reads, so the other hosts' VMs count too: detour-health hears when
 * they are stalled. */
#ifndef DETOUR_HEALTH_COMPARE_H
#define DETOUR_HEALTH_COMPARE_H

#include "health/judge/picture.h"

#define COMPARE_ADVICE_MAX 400

/* compare_is_needed - is the I/O of this process late, so that the other hosts
 * matter?  answer is its status, or NULL. */
bool compare_is_needed(const json_t *answer);

/* compare_stalled_hosts - a new object: for each LUN, the names of the other
 * hosts whose VMs are stalled on it.  NULL without memory. */
json_t *compare_stalled_hosts(const struct picture *p,
                              const struct moment *now);

/* compare_advise_paths - the next step if this plugin's local paths are late.
 * compare_advise_stall - the same for its requests, which a peer may carry.
 *
 * stalled: as compare_stalled_hosts, or NULL
 * returns: advice */
const char *compare_advise_paths(const json_t *plugin, const json_t *stalled,
                                 char advice[COMPARE_ADVICE_MAX]);
const char *compare_advise_stall(const json_t *plugin, const json_t *stalled,
                                 char advice[COMPARE_ADVICE_MAX]);

#endif
