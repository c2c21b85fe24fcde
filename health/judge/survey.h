/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the facts about the host's setup that judge() needs.  Nothing here
 * opens a LUN, runs a program or waits for a peer. */
#ifndef DETOUR_HEALTH_SURVEY_H
#define DETOUR_HEALTH_SURVEY_H

#include <jansson.h>

#include "common/config/config.h"

/* survey_save - replace the saved result of the periodic check.
 *
 * shapes:  findings is an array of {"about", "text", "advice"}
 * errors:  -errno
 */
int survey_save(const char *rundir, json_t *findings);

/* survey_saved - that result as a new {"findings", "age_s"}.  A damaged file
 * has no age.
 *
 * returns: NULL if none was saved
 */
json_t *survey_saved(const char *rundir);

/* survey_bypass - a new object: for each LUN, the names of the LVM volumes that
 * are active on its own device or on a partition of it.  NULL without memory.
 *
 * returns: NULL if a look-up has failed
 */
json_t *survey_bypass(const struct config *c);

#endif
