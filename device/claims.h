/* SPDX-License-Identifier: BSD-3-Clause */
/* Keeps the LUN's own device busy while detour's device has volumes or mounts.
 *
 * wipefs, mkfs and pvcreate refuse a device that they cannot open exclusively.
 * An O_EXCL descriptor of ours would also lock out LVM and kpartx.  But all of
 * device mapper counts as one holder (_dm_claim_ptr in drivers/md/dm.c).  So a
 * claim is a tiny read-only mapping, which the kernel removes when we exit. */
#ifndef DETOUR_DEVICE_CLAIMS_H
#define DETOUR_DEVICE_CLAIMS_H

/* The host's mounts.  The unit's own namespace hides some. */
#define CLAIMS_MOUNTS "/proc/1/mounts"

/* claims_update - claim path and its partitions if their counterparts on disk
 * ("ublkb0") are in use, and release all others.
 *
 * path:    the LUN's own device; anything but a block device gets no claim
 * errors:  logged; a later call tries again
 * threads: one; it may block in the kernel
 */
void claims_update(const char *lun, const char *path, const char *disk);

#endif
