/* SPDX-License-Identifier: BSD-3-Clause */
/* What is wrong on this host, as one message for each cause. */
#ifndef DETOUR_HEALTH_CAUSES_H
#define DETOUR_HEALTH_CAUSES_H

#include <jansson.h>

#include "health/judge/picture.h"

/* causes - group the checks of judge() that do not pass.
 *
 * Checks that only follow from another one are left out: with all paths down,
 * a LUN's probes, registration and proxy state are no faults of their own.
 * lun, unless NULL, leaves out the checks of other LUNs.
 *
 * returns: an array, the worst first, of
 *            {"status": "warn" or "fail",
 *             "cause": an outlook_name(), or a check's aspect,
 *             "about": names of LUNs, or else of processes or files, in
 *                      natural order,
 *             "text", "advice" (may be ""), "past": true if its checks are}
 * errors:  NULL: out of memory
 */
json_t *causes(const struct picture *p, const json_t *checks, const char *lun,
               const struct moment *now);

#endif
