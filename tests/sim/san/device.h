/* SPDX-License-Identifier: BSD-3-Clause */
/* What a process sees of the SAN: /dev, /sys and uevents. */
#ifndef DETOUR_TESTS_SIM_SAN_DEVICE_H
#define DETOUR_TESTS_SIM_SAN_DEVICE_H

#include <sys/sysmacros.h>

#include "lun/disk/uevent.h"
#include "tests/sim/host.h"
#include "tests/sim/os/fs.h"

#define LUN_SIZE  BIT(36)
#define MAP_MAJOR 254

/* Both end with the LUN's number, from 1. */
#define WWID_START "600a098038303600000000000000000"
#define VPD_83_START                                                           \
    "\0\x83\0\x14\1\3\0\x10\x60\x0a\x09\x80\x38\x30\x36\0\0\0\0\0\0\0\0"

struct vpd_83 {
    char bytes[sizeof VPD_83_START];
};

static inline struct vpd_83
vpd_83_of(unsigned lun)
{
    struct vpd_83 page = {VPD_83_START};

    page.bytes[sizeof page - 1] = (char)(lun + 1);
    return page;
}

static inline const char *
map_name(unsigned lun)
{
    static const char *const names[][LUNS_MAX] = {
        [SCSI] = {"dm-0", "dm-1", "dm-2", "dm-3", "dm-4"},
        [NVME] = {"nvme0n1", "nvme0n2", "nvme0n3", "nvme0n4", "nvme0n5"}};

    return names[site.transport][lun];
}

static inline dev_t
path_dev(const struct path *p, unsigned lun)
{
    return makedev(8, 16 * (lun * PATHS_MAX + p->index));
}

/* A block device of the current host. */
struct node {
    struct path *path; /* NULL: the multipath device */
    unsigned lun;
};

static inline struct node
node_of_disk(unsigned minor)
{
    return (struct node){&current->host->paths[minor / 16 % PATHS_MAX],
                         minor / 16 / PATHS_MAX};
}

/* blockdev_find - is there one whose name starts the text? */
bool blockdev_find(const char *text, struct node *found);

/* As the system calls. */
int blockdev_open(const char *path);
int sys_open(const char *path);
void sysfs_list(const char *path, struct listing *l);
int dm_ioctl(struct file *control, unsigned long request, void *arg);
int passthrough_ioctl(struct node d, unsigned long request, void *arg);

#define INQUIRY_OF(names) "\0\0\6\2\37\0\0\0" names "0001"
#define INQUIRY_DATA                                                           \
    (site_is_scst()  ? INQUIRY_OF("SCST_BIOARRAY           ")                  \
     : site_is_tgt() ? INQUIRY_OF("IET     VIRTUAL-DISK    ")                  \
                     : INQUIRY_OF("SIM     ARRAY           "))
#define INQUIRY_SIZE 36

/* uevent_send - tell the processes of the path's host. */
void uevent_send(const struct path *p, unsigned lun, enum uevent_kind kind);

#endif
