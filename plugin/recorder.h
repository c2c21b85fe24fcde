/* SPDX-License-Identifier: BSD-3-Clause */
/* Leaves one line in the log and one record in statedir for each incident, and
 * counts stalls and restarts. */
#ifndef DETOUR_PLUGIN_RECORDER_H
#define DETOUR_PLUGIN_RECORDER_H

#include <jansson.h>

#include "plugin/parameters.h"

/* recorder_init - continue the incident of a predecessor that left its VMs
 * without a plugin.  Call it before the router starts, and before the socket at
 * control_path is replaced.
 *
 * owns:    p and control_path must outlive the recorder */
void recorder_init(const struct parameters *p, const char *control_path);

/* recorder_start - once the door has a router, and the control socket listens.
 * A failure is only logged. */
void recorder_start(void);

/* recorder_stop - the plugin ends without VMs: log an incident that is not over.
 * Waits for no disk, and the door is not entered any more. */
void recorder_stop(void);

/* recorder_report - add "incident", "incidents", "stalls" and "restarts" to a
 * plugin's status, as docs/api.md describes them.
 * threads: any */
void recorder_report(json_t *status);

#endif
