/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's side of its control socket: status and orders. */
#ifndef DETOUR_PLUGIN_ORDERS_H
#define DETOUR_PLUGIN_ORDERS_H

#include "common/control/control.h"
#include "plugin/parameters.h"

/* orders_listen - control_start, for the router behind door.h.  It answers
 * GET /status and POST /redirect, /return, /confirm-dead, /confirm-loss and /reload
 * with 200,
 * or with 400, 404, 405, 409 or 500 and {"error": text}.
 *
 * errors:  NULL and errno
 * owns:    p, which /reload changes, must stay until control_stop
 * threads: starts control's, which never blocks on the device, but for some
 *          seconds in /reload
 */
struct control *orders_listen(const char *path, struct parameters *p);

#endif
