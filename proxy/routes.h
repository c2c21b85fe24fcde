/* SPDX-License-Identifier: BSD-3-Clause */
/* Tells another host how this host's plugins reach a LUN.  detour-health has the
 * same facts, but anybody can forge its answers. */
#ifndef DETOUR_PROXY_ROUTES_H
#define DETOUR_PROXY_ROUTES_H

#include <jansson.h>

/* routes_report - the answer to "LUN?ask=routes".  The proxy need not serve the LUN.
 *
 *   {"lun", "silent": how many plugins do not answer,
 *    "locked": a process may hold the LUN's lock, also one that has exited,
 *    "plugins": [{"route": {"phase"}, "lun_status": {"id", "verdict": {"state"}},
 *                 "peers": [{"host", "state"}]}]}
 *
 * A plugin has these fields of its /status, with only the peers that are ready.
 * Plugins that agree in them appear once.
 *
 * returns: a new reference; nullptr if the answer would be incomplete
 * threads: any
 */
json_t *routes_report(const char *rundir, const char *lun);

#endif
