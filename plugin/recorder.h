/* SPDX-License-Identifier: BSD-3-Clause */
/* Leaves one line in the log and one record in statedir for each incident. */
#ifndef DETOUR_PLUGIN_RECORDER_H
#define DETOUR_PLUGIN_RECORDER_H

#include <jansson.h>

#include "plugin/parameters.h"

/* recorder_init - continue the incident of a predecessor that left its VMs
 * without a plugin.  Call it before the router starts, and before the socket at
 * control_path is replaced.
 *
 * owns:    p must outlive the recorder */
void recorder_init(const struct parameters *p, const char *control_path);

/* recorder_start - once the door has a router.  A failure is only logged. */
void recorder_start(void);

/* recorder_stop - the plugin ends without VMs: log an incident that is not over.
 * Waits for no disk, and the door is not entered any more. */
void recorder_stop(void);

/* recorder_last - a copy of this process's last record, or JSON's null.
 * threads: any */
json_t *recorder_last(void);

#endif
