/* SPDX-License-Identifier: BSD-3-Clause */
/* Reports a LUN's sizes on this host, and rescans it, for detourctl grow. */
#ifndef DETOUR_PROXY_SHARE_SIZE_H
#define DETOUR_PROXY_SHARE_SIZE_H

#include <jansson.h>
#include <stdbool.h>

#include "proxy/share/share.h"

/* share_size_ask - with rescan, start one unless "unable".  Never blocks on the
 * device.
 *
 * returns: a new object, or NULL without memory:
 *            "size"        bytes, as the proxy serves the LUN
 *            "kernel"      of its kernel device; 0: it has none
 *            "device"      of /dev/detour/LUN; 0: there is none
 *            "rescanning"  a rescan has not completed
 *            "error"       why the last one failed, or ""
 *            "unable"      why none can start, or ""
 * threads: any
 */
json_t *share_size_ask(struct share *s, bool rescan);

#endif
