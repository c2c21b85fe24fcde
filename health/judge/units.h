/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugins that systemd is to start on this host. */
#ifndef DETOUR_HEALTH_UNITS_H
#define DETOUR_HEALTH_UNITS_H

#include <stdbool.h>
#include <stddef.h>

#define UNITS_MAX     1000
#define UNIT_NAME_MAX 128

/* units_enabled - the instances of detour-plugin@.service that are enabled:
 * "vm7" of detour-plugin@vm7.service.  Those of detour-vhost@.service keep their
 * prefix.  sysroot stands before /etc, or is "".
 *
 * returns: how many of names are filled, at most UNITS_MAX
 * errors:  -errno
 */
int units_enabled(const char *sysroot, char (*names)[UNIT_NAME_MAX]);

/* units_is - can this process ("plugin-LUN-CLIENT") be that instance?  It names
 * the LUN, or with a drop-in of its own the client. */
bool units_is(const char *process, const char *name);

#endif
