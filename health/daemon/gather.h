/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks this host's processes, and the other hosts, again and again. */
#ifndef DETOUR_HEALTH_GATHER_H
#define DETOUR_HEALTH_GATHER_H

#include "health/judge/picture.h"

struct gather;

/* gather_start - keep a picture of what c's processes and hosts say.
 *
 * Two threads: one for processes, one for hosts, so that a network that hangs
 * makes no process look silent.  When is told in health/judge/picture.h.
 * Returns when the processes have been asked once.
 *
 * errors:  NULL and errno
 * owns:    c must live until gather_stop
 */
struct gather *gather_start(const struct config *c);

/* gather_stop - returns within twice PICTURE_HOST_TIMEOUT_MS; NULL is fine. */
void gather_stop(struct gather *g);

/* gather_lock, gather_unlock - look at the picture, for as long as it takes
 * to write it down.
 *
 * threads: any, one at a time
 */
const struct picture *gather_lock(struct gather *g);
void gather_unlock(struct gather *g);

/* gather_read_hosts - bring the picture's hosts up to date.  Without this call
 * their answers may be of any age.
 *
 * threads: between gather_lock and gather_unlock
 */
void gather_read_hosts(struct gather *g);

/* gather_rests_since - has no process been asked since since_ms?  A rest lasts
 * one interval of health/judge/picture.h.
 *
 * threads: any
 */
bool gather_rests_since(const struct gather *g, uint64_t since_ms);

#endif
