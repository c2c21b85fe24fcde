/* SPDX-License-Identifier: BSD-3-Clause */
/* A limit on the dirty pages of an nbd device.
 *
 * With a high vm.dirty_ratio, writeback through the socket falls behind until
 * the OOM killer runs (seen on Linux 7.3).  All of detour's nbd devices together
 * then get no more dirty pages than the default ratio would allow.  The kernel
 * throttles by the topmost device, so logical volumes escape the limit, and
 * "detourctl check" warns.
 *
 * source:  Linux Documentation/ABI/testing/sysfs-class-bdi
 */
#ifndef DETOUR_DEVICE_DIRTY_H
#define DETOUR_DEVICE_DIRTY_H

/* dirty_limit - make the limit of /dev/nbdN follow vm.dirty_ratio.  Near the
 * default, the device's settings are left alone. */
void dirty_limit(int n);

/* dirty_unlimit - undo that once it is unused, or its next user inherits it. */
void dirty_unlimit(int n);

#endif
