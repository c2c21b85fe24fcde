/* SPDX-License-Identifier: BSD-3-Clause */
/* What a process sees of the SAN: /dev, /sys and uevents. */
#ifndef DETOUR_TESTS_SIM_SAN_DEVICE_H
#define DETOUR_TESTS_SIM_SAN_DEVICE_H

#include <sys/sysmacros.h>

#include "lun/disk/uevent.h"
#include "tests/sim/host.h"
#include "tests/sim/os/fs.h"

#define LUN_SIZE BIT(36)
#define WWID     "600a0980383036000000000000000001"
#define MAP_DEV  makedev(254, 0)

static inline const char *
map_name(void)
{
    return site.transport == NVME ? "nvme0n1" : "dm-0";
}

static inline dev_t
path_dev(const struct path *p)
{
    return makedev(8, 16 * p->index);
}

/* blockdev_find - has the current host a block device whose name starts the
 * text?  *path is NULL for the multipath device. */
bool blockdev_find(const char *text, struct path **path);

/* As the system calls. */
int blockdev_open(const char *path);
int sysfs_open(const char *path);
void sysfs_list(const char *path, struct listing *l);
int dm_ioctl(struct file *control, unsigned long request, void *arg);
int passthrough_ioctl(struct path *path, unsigned long request, void *arg);

#define INQUIRY_DATA "\0\0\6\2\37\0\0\0SIM     ARRAY           0001"
#define VPD_83                                                                 \
    "\0\x83\0\x14\1\3\0\x10\x60\x0a\x09\x80\x38\x30\x36\0\0\0\0\0\0\0\0\1"

/* uevent_send - tell the processes of the path's host. */
void uevent_send(const struct path *p, enum uevent_kind kind);

#endif
