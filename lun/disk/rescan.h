/* SPDX-License-Identifier: BSD-3-Clause */
/* Makes the kernel and multipathd take up the size of a LUN that has grown. */
#ifndef DETOUR_LUN_RESCAN_H
#define DETOUR_LUN_RESCAN_H

#include <stddef.h>

/* rescan_disk - rescan a SCSI disk, or each path of a multipath device, which
 * is then resized if all paths agree on a larger size.
 *
 * name is the kernel's.  Other kinds of device are left alone.  May block for
 * as long as a path hangs.
 *
 * errors:  -errno, and why says what failed
 */
int rescan_disk(const char *name, char *why, size_t len);

#endif
