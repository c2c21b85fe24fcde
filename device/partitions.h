/* SPDX-License-Identifier: BSD-3-Clause */
/* The partitions of a ublk device.
 *
 * Linux never scans a device whose first server lacked CAP_SYS_ADMIN, but root
 * may add partitions to it: ublk_ctrl_start_dev() in drivers/block/ublk_drv.c.
 * partx --update would remove and add unchanged partitions, under a VM that is
 * just starting. */
#ifndef DETOUR_DEVICE_PARTITIONS_H
#define DETOUR_DEVICE_PARTITIONS_H

#define PARTITIONS_MAX 256 /* their numbers are lower: DISK_MAX_PARTS */

/* partitions_update - give /dev/ublkbN the partitions of its GPT or MBR.  Those
 * that are in use stay as they are.  Blocks until the LUN responds.
 *
 * errors:  -errno; a table that cannot be read changes nothing
 */
int partitions_update(int n);

#endif
