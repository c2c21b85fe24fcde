/* SPDX-License-Identifier: BSD-3-Clause */
/* Makes a block device read-only while its LUN is write-protected.
 *
 * Neither driver can change the flag that a device was created with.  So this
 * is the flag of "blockdev --setro".  A file DISK.readonly in the run directory
 * tells ours from the administrator's, which is never cleared.  It is named
 * after the disk because /dev/nbdN keeps the flag for its next user. */
#ifndef DETOUR_DEVICE_PROTECTION_H
#define DETOUR_DEVICE_PROTECTION_H

#include "device/driver.h"

/* protection_follow - begin to set or clear the flag of d's device n, if that
 * is needed.  Call it regularly.  It never waits: opening a device can block,
 * so a child process does that.  The first failure is logged. */
void protection_follow(const struct driver *d, int n, const char *rundir,
                       bool readonly);

#endif
