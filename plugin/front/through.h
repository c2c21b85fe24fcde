/* SPDX-License-Identifier: BSD-3-Clause */
/* Block devices that are marked "write through", so that Linux drops their flushes.
 *
 * detour-device marks a device when it creates it for a LUN without a cache.  If the
 * LUN may have a cache after all, the plugin makes the mark true:
 *
 * - A new write gets FUA.
 * - A write that was in flight is flushed before it is acknowledged.
 * - A thread flushes the writes that were acknowledged earlier.
 * - A failed or suspended flush (lun/flushes.h) fails or holds the next write.
 *
 * After that flush, the plugin asks detour-device to remove the mark.  A volume can
 * keep a copy of it, so detour-device waits until nothing uses the device.  These
 * rules end with a device's first flush after the report of that removal.  A flush
 * alone may come from another volume, and a report from another device.
 *
 * plugin/io/attempt.c applies the rules for writes; this module is that thread.
 * docs/internals/fencing.md has the argument. */
#ifndef DETOUR_PLUGIN_THROUGH_H
#define DETOUR_PLUGIN_THROUGH_H

#include "common/nbd/through.h"
#include "lun/flushes.h"

/* through_init - call it first, in the process that serves. */
void through_init(const char *rundir);

/* through_note_client - c has just joined, as a client of that kind.  Call it
 * inside door.h.
 *
 * errors:  -errno: no thread can be started, so c must not be served */
[[nodiscard]] int through_note_client(struct flush_client *c,
                                      enum through_client kind);

/* through_join_lun - f belongs to the router that is, or will next be, behind
 * door.h. */
void through_join_lun(struct flushes *f);

/* through_stop - end the thread, after router_close. */
void through_stop(void);

#endif
