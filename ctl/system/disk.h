/* SPDX-License-Identifier: BSD-3-Clause */
/* The host's block devices, as /sys and /dev show them; none is opened.
 *
 * root is a directory that stands for "/", or "".  A name is the kernel's:
 * "dm-3".  The caller owns all results. */
#ifndef DETOUR_CTL_SYSTEM_DISK_H
#define DETOUR_CTL_SYSTEM_DISK_H

#include <jansson.h>
#include <stdbool.h>

/* disk_name - the name of the device at a path; NULL: the path is missing. */
char *disk_name(const char *root, const char *path);

/* disk_attribute - a line of sysfs, such as "dm/uuid", or "". */
char *disk_attribute(const char *root, const char *name, const char *attribute);

/* disk_wwid - multipath's WWID of a multipath device; NULL for any other. */
char *disk_wwid(const char *root, const char *name);

/* disk_partition - its number if name is a partition, also one of kpartx; or 0.
 */
unsigned disk_partition(const char *root, const char *name);

/* disk_parts - a list of name and its partitions. */
json_t *disk_parts(const char *root, const char *name);

/* disk_holders - a list of the devices built directly on name, other than its
 * partitions and detour-device's claim. */
json_t *disk_holders(const char *root, const char *name);

/* disk_below - a list of name and all that it is built on, from the top. */
json_t *disk_below(const char *root, const char *name);

/* disk_add_parents - add to a list the names in the sysfs paths of disk_below,
 * such as "host3", "session1", "rport-7:0-2" and "nvme2". */
void disk_add_parents(json_t *names, const char *root, const char *name);

/* disk_links - an object with the list of paths below /dev for each name. */
json_t *disk_links(const char *root);

/* disk_of_detour - the name of /dev/detour/LUN; NULL: there is no such device.
 */
char *disk_of_detour(const char *root, const char *lun);

#endif
