/* SPDX-License-Identifier: BSD-3-Clause */
/* Writes that stopped plugins left in flight, from their state files. */
#ifndef DETOUR_HEALTH_CTL_STOPPED_H
#define DETOUR_HEALTH_CTL_STOPPED_H

#include <jansson.h>
#include <time.h>

#include "ctl/base/ctl.h"

/* ctl_stopped - one line for each state file that may stand for stale writes
 * and whose plugin is not among those that answered ctl_gather:
 *
 *   {"process": the file's path, "settled": false, "reason"}
 *
 * A file or directory that cannot be read gets a line too.  Only files of
 * c->lun and c->client count.  Writes on local paths do not count if they were
 * recorded before the time booted.
 *
 * owns:    a new reference
 */
json_t *ctl_stopped(const struct ctl *c, const char *statedir, time_t booted);

#endif
