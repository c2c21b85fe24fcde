/* SPDX-License-Identifier: BSD-3-Clause */
/* socket=PATH: the plugin's own NBD server on a Unix socket.  One thread serves
 * all connections from an event loop (front.h).  One for the process. */
#ifndef DETOUR_PLUGIN_SOCKET_H
#define DETOUR_PLUGIN_SOCKET_H

#include <jansson.h>

/* socket_listen - create the socket, with mode 0660; NULL or a second call does
 * nothing.  A socket file on which nobody listens is replaced.
 *
 * errors:  -EADDRINUSE another process listens there; -ENOTSOCK path is not a
 *          socket; others as bind(2)
 * owns:    path must stay until socket_stop */
int socket_listen(const char *path);

/* socket_start - serve it, if there is one, with the router of fronts_join_lun.
 *
 * errors:  -errno
 * threads: starts its own, so call it after a fork */
int socket_start(void);

/* socket_status - how many connections it has, and has refused or dropped
 * before they had negotiated.  threads: any */
json_t *socket_status(void);

/* socket_stop - disconnect the clients and remove the socket, if there is one.
 * The router must be closed, so that no request waits. */
void socket_stop(void);

#endif
