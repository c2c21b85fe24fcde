/* SPDX-License-Identifier: BSD-3-Clause */
/* A host's recent incidents, from those that its processes report. */
#ifndef DETOUR_HEALTH_INCIDENTS_H
#define DETOUR_HEALTH_INCIDENTS_H

#include "health/judge/picture.h"

#define INCIDENTS_MAX 50

/* incidents - the newest of the last day, the oldest first.  Incidents of several
 * plugins that began together are one, with the cause of its longest wait.
 *
 * lun, unless NULL, leaves out the other LUNs' plugins.
 *
 * returns: a new array of
 *            {"time": seconds since 1970, "duration_s", "longest_wait_ms",
 *             "status": the stall_level of that wait, "cause", "ongoing",
 *             "interrupted": true if its end is not known,
 *             "about": "vm1", "40 LUNs" or "proxy"}
 * errors:  NULL: out of memory
 */
json_t *incidents(const struct picture *p, const char *lun,
                  const struct moment *now);

/* incidents_lasted - the words before the duration of one of them. */
const char *incidents_lasted(const json_t *incident, bool host_answers);

#endif
