/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the label of an LVM physical volume from a device.
 *
 * udev's record and the page cache miss what another host has written, and
 * LVM's tools do not read a device that the filter rejects. */
#ifndef DETOUR_CTL_SYSTEM_LVM_LABEL_H
#define DETOUR_CTL_SYSTEM_LVM_LABEL_H

#define LVM_UUID_SIZE 39 /* with six dashes and the NUL */

/* lvm_label_read - the UUID of the physical volume on the device at path, as
 * LVM and udev print it; "" if there is none, and after an error.
 *
 * errors:  those of open and read; -ETIMEDOUT after TOOL_TIMEOUT_MS
 * source:  LVM's struct label_header and struct pv_header
 */
int lvm_label_read(const char *path, char uuid[LVM_UUID_SIZE]);

#endif
