/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts how often a service has started without an orderly stop before.
 *
 * A file in rundir holds the count while the service runs.  An orderly stop
 * removes that file, so the count then begins again. */
#ifndef DETOUR_COMMON_RESTARTS_H
#define DETOUR_COMMON_RESTARTS_H

#include <jansson.h>
#include <stdbool.h>

/* restarts_has_crashed - has the last process with this control socket left its
 * file? */
bool restarts_has_crashed(const char *control_path);

/* restarts_begin - this process now owns that socket.  A failure is only logged.
 * restarts_end - it stops as it was asked to.  Call it before the socket is
 * given up.
 *
 * owns:    control_path must last until then */
void restarts_begin(const char *control_path);
void restarts_end(void);

/* restarts_status - the count, as recent_json has it.  threads: any */
json_t *restarts_status(void);

#endif
