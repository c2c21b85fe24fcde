/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's end: nbdkit quits, or a signal asks for it. */
#ifndef DETOUR_PLUGIN_ENDING_H
#define DETOUR_PLUGIN_ENDING_H

#include <stdbool.h>

#include "common/control/control.h"

/* ending_start - watch for the end, until ending_stop.
 *
 * When nbdkit quits, requests that wait are let go.  From here on SIGTERM,
 * SIGINT and SIGHUP are not nbdkit's: while clients are connected they hand
 * over to a successor (router_hand_over) and end the process.
 *
 * The router is the one behind door.h.  lun is its name, for the log.
 *
 * errors:  -1 and a message; nbdkit exits then, and ending_stop is not needed
 * owns:    control and lun must outlive ending_stop
 * threads: starts its own, so call it after a fork; one for the process
 */
int ending_start(struct control *control, const char *lun);

/* ending_stop - give the signals back to nbdkit, stop the thread and close the
 * router; nothing without ending_start. */
void ending_stop(void);

/* ending_hold - whoever asks for the end waits until ending_go_on, so the
 * router may be replaced in between; false: it has begun.  The time that a
 * process has for its end goes on. */
bool ending_hold(void);
void ending_go_on(void);

#endif
