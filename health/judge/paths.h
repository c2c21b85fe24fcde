/* SPDX-License-Identifier: BSD-3-Clause */
/* The state of each path, as people are told it. */
#ifndef DETOUR_HEALTH_PATHS_H
#define DETOUR_HEALTH_PATHS_H

#include <jansson.h>

/* paths_as_shown - a process's lun_status, in which only a path that works is
 * "good".
 *
 * A process calls a path good while its link is up.  Such a path becomes
 *
 *   "stalled"   if it completes no commands, and is out of use
 *   "lossy"     if it is the verdict's lossy_path
 *   "unusable"  if all paths are lost
 *
 * with an error and without since_s.  A good verdict then becomes "degraded".
 *
 * returns: a new reference; lun_status itself if nothing changes or memory runs
 *          out, and NULL if that is NULL
 */
json_t *paths_as_shown(const json_t *lun_status);

#endif
