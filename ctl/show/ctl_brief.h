/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl status --brief: a summary line, the causes, and a row per LUN. */
#ifndef DETOUR_CTL_BRIEF_H
#define DETOUR_CTL_BRIEF_H

#include <jansson.h>
#include <stdio.h>

#include "ctl/base/ctl.h"

/* ctl_brief_sample - the gathered answers by socket name, to be passed to a
 * later ctl_brief_print as before.
 *
 * owns:    a new reference
 */
json_t *ctl_brief_sample(const struct ctl *c);

/* ctl_brief_print - print the gathered answers; diagnosis is ctl_diagnose's.
 *
 * Latency and IOPS cover the time since the sample before, and are "-" for a
 * plugin that is not in it.
 */
void ctl_brief_print(FILE *f, const struct ctl *c, const json_t *diagnosis,
                     const json_t *before);

#endif
