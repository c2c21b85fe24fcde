/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks this host's plugins for their status, over their control sockets. */
#ifndef DETOUR_PROXY_PLUGINS_H
#define DETOUR_PROXY_PLUGINS_H

#include <jansson.h>

/* plugins_status - the /status at each socket whose name fits the LUN, or null if
 * there is no answer.  A name can also fit another LUN.  Takes at most a second.
 *
 * returns: a new array; nullptr if rundir cannot be listed, or memory runs out
 * threads: any
 */
json_t *plugins_status(const char *rundir, const char *lun);

#endif
