/* SPDX-License-Identifier: BSD-3-Clause */
/* The short form of /status that the hosts of a large cluster exchange.
 *
 * With 32 hosts and 256 plugins, one host's /status has about 6 MB.  No host
 * could keep 31 of them, nor send them on as /cluster. */
#ifndef DETOUR_HEALTH_SUMMARY_H
#define DETOUR_HEALTH_SUMMARY_H

#include <jansson.h>
#include <stdbool.h>

#include "health/judge/picture.h"

/* All hosts' whole /status documents together stay within this.  Each host
 * keeps them, and sends them on as /cluster. */
#define SUMMARY_CLUSTER_BYTES (2u << 20)

/* summary_needed - would this host's /status exceed its share of that?  An
 * estimate from the numbers of hosts, LUNs and processes. */
bool summary_needed(const struct picture *p);

/* summary_of - a /status with "summary": true and
 *
 *   - of each process only name, answers, lun and, in answer, which LUNs it has
 *     and where its vhost-user disk is
 *   - of checks only those of detour-health itself
 *   - no outlook and no devices; causes has their faults
 *
 * detourctl release needs no more than this.
 *
 * errors:  NULL: out of memory, or status is NULL
 * owns:    takes status
 */
json_t *summary_of(json_t *status);

#endif
