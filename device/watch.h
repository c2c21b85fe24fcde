/* SPDX-License-Identifier: BSD-3-Clause */
/* A thread that keeps the device's partitions (partitions.h) and claims
 * (claims.h) up to date.  Both can block, and must not delay the next plugin. */
#ifndef DETOUR_DEVICE_WATCH_H
#define DETOUR_DEVICE_WATCH_H

#include "device/driver.h"

/* watch_start - start the thread; a failure is logged.
 *
 * config, socket_path: detour.conf, and the plugin's NBD socket
 * owns:    the strings must last until the process exits
 */
void watch_start(const char *lun, const char *config, const char *socket_path);

/* watch_device - the device is number n of d; n < 0: there is none.  Call it
 * again for each new plugin, whose LUN may have another path. */
void watch_device(const struct driver *d, int n);

#endif
