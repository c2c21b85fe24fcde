/* SPDX-License-Identifier: BSD-3-Clause */
/* What a shutdown must know about device n: does it respond, and is all written?
 *
 * A child process makes each call that can hang.  A later call waits for the same
 * child, so a long outage leaves only two. */
#ifndef DETOUR_DEVICE_PROBE_H
#define DETOUR_DEVICE_PROBE_H

#include "device/driver.h"

/* probe_reads - does a read complete within 10 s?  An error is an answer too. */
bool probe_reads(const struct driver *d, int n);

/* probe_syncs - does the writeback of all the host's dirty pages complete within
 * 10 s?  Those of a volume or file system are not counted for the device below. */
bool probe_syncs(void);

/* probe_completed_writes, probe_writes_in_flight - the kernel's counts; 0 if they
 * cannot be read. */
unsigned long long probe_completed_writes(const struct driver *d, int n);
unsigned long long probe_writes_in_flight(const struct driver *d, int n);

#endif
