/* SPDX-License-Identifier: BSD-3-Clause */
/* The mark "write through" of device n, by which Linux drops its flushes.
 * plugin/front/through.h explains it. */
#ifndef DETOUR_DEVICE_THROUGH_H
#define DETOUR_DEVICE_THROUGH_H

#include "device/driver.h"

/* through_set - give a device the mark, or remove it.  Nothing may use the device
 * yet.
 *
 * errors:  -errno */
[[nodiscard]] int through_set(const struct driver *d, int n, bool marked);

/* through_is_set - true, too, if that is unknown after two seconds. */
bool through_is_set(const struct driver *d, int n);

/* through_follow - remove the mark if the plugin of s asks for that, and nothing uses
 * the device.  Call it every second. */
void through_follow(const struct driver *d, int n, const char *rundir,
                    const struct served *s);

#endif
