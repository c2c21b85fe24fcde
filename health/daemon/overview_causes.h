/* SPDX-License-Identifier: BSD-3-Clause */
/* The causes of all hosts, merged where they are the same. */
#ifndef DETOUR_HEALTH_OVERVIEW_CAUSES_H
#define DETOUR_HEALTH_OVERVIEW_CAUSES_H

#include <jansson.h>

/* overview_causes - what is wrong in a documents_cluster, in which any value
 * may be of any type.
 *
 * Hosts share an entry only if their texts differ in nothing but durations,
 * which become ranges.  The same rule merges their advice into steps.  So each
 * sentence is true for every host that it names.
 *
 * returns: a new array, the most urgent first, of
 *            {"status", "hosts": names, "text",
 *             "about": as in causes(), if all these hosts have the same,
 *             "steps": [{"hosts": where to take it, "advice"}]}
 *          Hosts that do not respond have the status "unknown", and their
 *          steps have no hosts.  Without memory, parts are missing.
 */
json_t *overview_causes(const json_t *cluster);

#endif
