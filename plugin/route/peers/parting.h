/* SPDX-License-Identifier: BSD-3-Clause */
/* The last flush on a session that is left in good order.
 *
 * The peer may know of lost writes, and the array reports a loss only once,
 * perhaps to this very flush.  The VMs' flushes on the next route therefore
 * complete only after it (lun/flushes.h).  Nothing else waits for it.
 *
 * One thread calls these functions.  A list of partings starts as NULL. */
#ifndef DETOUR_PLUGIN_PARTING_H
#define DETOUR_PLUGIN_PARTING_H

#include <stdint.h>

struct flushes;
struct parting;
struct session;

/* parting_begin - flush s, a session with that peer, and add it to *list.
 *
 * owns:    s; it is closed by parting_tend or parting_end */
void parting_begin(struct parting **list, struct session *s, int peer,
                   struct flushes *f);

/* parting_tend - close the sessions whose flush has ended, and break those
 * whose peer has stopped responding or has taken FLUSHES_END_MS.  Does not
 * wait. */
void parting_tend(struct parting **list);

/* parting_peers - one bit for each peer with such a session.  Only its standby
 * connections show whether it responds. */
uint64_t parting_peers(const struct parting *list);

/* parting_end - close all sessions at once. */
void parting_end(struct parting **list);

#endif
