/* SPDX-License-Identifier: BSD-3-Clause */
/* An NVMe namespace behind a nexus of the kernel's; for nexus_disk.c. */
#ifndef DETOUR_LUN_NEXUS_NVME_H
#define DETOUR_LUN_NEXUS_NVME_H

#include "lun/disk/sysfs.h"
#include "ctl/nexus/nexus.h"

struct nexus_nvme {
    uint32_t nsid; /* 0: the disk is no NVMe namespace */
    struct lun_array names;
    char wwid[LUN_ID_MAX];
};

/* nexus_nvme_describe - the block device name, as sysfs has it. */
struct nexus_nvme nexus_nvme_describe(const char *name);

/* nexus_nvme_paths - the devices through which the multipath namespace head is
 * reached.
 *
 * A registration belongs to a host identifier, and the kernel chooses the path
 * of what is sent to head.  So where the controllers have different host
 * identifiers, they are named themselves, two different ones first.
 *
 * returns: how many; -EINVAL and, in why, the reason
 */
int nexus_nvme_paths(const char *head, char disks[NEXUS_MAX][SYSFS_NAME_MAX],
                     char why[200]);

/* nexus_nvme_run - carry the SCSI command c out as its NVMe counterpart, and
 * set status, sense and data as a SCSI disk would.  Blocks.
 *
 * errors:  -ENOLINK no answer; -EOPNOTSUPP c is a LOGICAL UNIT RESET
 */
int nexus_nvme_run(const struct nexus_nvme *ns, int fd,
                   struct nexus_command *c);

#endif
