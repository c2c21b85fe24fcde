/* SPDX-License-Identifier: BSD-3-Clause */
/* Signs that a fault is ending by itself, so that a move would only cost a fence. */
#ifndef DETOUR_PLUGIN_RECOVERY_H
#define DETOUR_PLUGIN_RECOVERY_H

#include "lun/paths/monitor.h"

/* recovery_of_key - is this host waiting for an array that works through
 * registrations?  After a loss of keys, all hosts queue for them.  Each call asks
 * the monitor for a reading of the keys.
 *
 * since_ms: when requests began to wait; a minute later the answer is no
 * threads:  any */
bool recovery_of_key(struct lun *l, struct monitor *monitor, uint64_t since_ms);

/* recovery_of_path - has Linux regained a path that the verdict lacks?  An outage
 * can begin and end between two looks of a peer.
 *
 * down_ms: kept by the caller, from 0 */
bool recovery_of_path(struct lun *l, const struct verdict *v,
                      uint64_t *down_ms);

/* recovery_of_request - may a LUN RESET have dropped a request of this age, which
 * Linux has yet to repeat? */
bool recovery_of_request(const struct monitor_status *m, uint64_t age_ms);

#endif
