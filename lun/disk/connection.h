/* SPDX-License-Identifier: BSD-3-Clause */
/* The TCP connection below a disk of Linux's software iSCSI initiator.  Offloaded
 * iSCSI, iSER and other transports have none. */
#ifndef DETOUR_LUN_CONNECTION_H
#define DETOUR_LUN_CONNECTION_H

#include <stdbool.h>

/* connection_is_tcp - does the disk ("sda") belong to that initiator? */
bool connection_is_tcp(const char *disk);

/* connection_port - the local port, which changes with each login.
 *
 * returns: 0 if the disk has no such connection, or is not running
 */
unsigned connection_port(const char *disk);

/* connection_close - close it.  iscsid logs in again, and the disk stays.
 *
 * errors:  -ESTALE it no longer has this port; those of tcp_close
 */
int connection_close(const char *disk, unsigned port);

#endif
