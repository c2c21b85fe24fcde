/* SPDX-License-Identifier: BSD-3-Clause */
/* NVMe commands through the kernel's passthrough ioctls.  They block as the
 * device does. */
#ifndef DETOUR_LUN_NVME_COMMAND_H
#define DETOUR_LUN_NVME_COMMAND_H

#include <linux/nvme_ioctl.h>
#include <linux/pr.h>
#include <stdint.h>
#include <sys/ioctl.h>

#include "lun/disk/pr_block.h"

/* The reservation types "write exclusive" under which registrants write. */
#define NVME_REGISTRANTS_ONLY 3
#define NVME_ALL_REGISTRANTS  5

/* nvme_command_namespace - the namespace ID of fd; 0: it is no namespace. */
uint32_t nvme_command_namespace(int fd);

/* nvme_command_run - send c; request is NVME_IOCTL_IO_CMD or _ADMIN_CMD.
 *
 * errors:  -EBADE reservation conflict; -EOPNOTSUPP unknown command or field;
 *          -EPROTOTYPE the host identifier has the other format;
 *          -ENOLINK no usable path; -EIO any other status; -errno of the ioctl
 * source:  NVMe Base Specification 2.0, 3.3.3.2.1 (status codes)
 */
int nvme_command_run(int fd, unsigned long request,
                     struct nvme_passthru_cmd *c);

/* nvme_command_flush - a Flush, with the errors of sg_flush.
 *
 * source:  NVMe Base Specification 2.0, 7.1
 */
int nvme_command_flush(int fd, uint32_t nsid);

struct nvme_timers {
    uint32_t kato_ms; /* the keep alive timeout that the target really uses */
    uint32_t cqt_ms;  /* Command Quiesce Time; 0: it reports none */
};

/* nvme_command_timers - from Get Features and Identify, of one controller.
 *
 * errors:  as nvme_command_run
 * source:  NVMe Base Specification 2.1: feature 0Fh; Identify Controller
 */
int nvme_command_timers(int fd, struct nvme_timers *t);

/* nvme_command_report - all of s, from a Reservation Report.
 *
 * errors:  as nvme_command_run; -E2BIG more than LUN_KEYS_MAX keys;
 *          -ENOMEM
 * source:  NVMe Base Specification 2.0, 7.5
 */
int nvme_command_report(int fd, uint32_t nsid, struct lun_keys *s);

/* nvme_command_register - a Reservation Register as Linux makes it of r, but
 * without asking the target to keep it through a power loss.  A new key of 0
 * unregisters.
 *
 * errors:  as nvme_command_run
 * source:  NVMe Base Specification 2.0, 7.3
 */
int nvme_command_register(int fd, uint32_t nsid,
                          const struct pr_registration *r);

#endif
