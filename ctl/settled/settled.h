/* SPDX-License-Identifier: BSD-3-Clause */
/* Has what a plugin's VMs had under way come to an end?  Judged from what the
 * plugin says; no I/O, no clock. */
#ifndef DETOUR_HEALTH_SETTLED_H
#define DETOUR_HEALTH_SETTLED_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

/* settled - is nothing left that this plugin had begun before the question?
 *
 * Then what ran on its LUN and was stopped may be started on another host: no
 * write of that time can take effect any more.  What only waited for a route is
 * no matter: of a client that is gone it is never sent.  But one that used a
 * block device leaves it to the kernel, which lives on.
 *
 * answer:   a plugin's /status
 * device:   it is served as a block device, too
 * after_ms: how long after the question the answer was asked for; with a
 *           device: after the kernel had passed on all that it held then
 * why:      what is left, for people; unchanged when it is settled
 */
bool settled(const json_t *answer, double after_ms, bool device, char *why,
             size_t room);

#endif
