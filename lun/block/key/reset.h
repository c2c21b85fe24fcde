/* SPDX-License-Identifier: BSD-3-Clause */
/* LUN RESETs over a kernel's disks, one for each LUN at a time.
 *
 * A target may keep a reset waiting for a host that has fallen silent
 * (docs/san.md, "LIO").  Meanwhile Linux sends nothing else over that
 * session or adapter (scsi_ioctl_reset()), and in the end it drops the session
 * (iscsi_eh_device_reset()).  A reset over the next path would wait as well,
 * and so a healthy host would lose all its paths to another host's outage. */
#ifndef DETOUR_LUN_RESET_H
#define DETOUR_LUN_RESET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "lun/disk/disk.h"

/* A reset that fails later than this has been waiting at the target. */
#define RESET_SLOW_MS 1000
/* Its path is waited for so long, since it may have died of something else.
 * LIO has been seen to take 77 s. */
#define RESET_LOST_MS 90000

struct reset_order {
    const char *rundir, *lun;
    unsigned host;     /* this one's number */
    const char *disk;  /* its name in sysfs */
    bool may_wait;     /* the target is known to keep resets waiting */
    unsigned number;   /* not 0; nothing is sent if *done has it */
    atomic_uint *done; /* set to number when the reset has completed */
};

/* reset_in_turn - sg_reset_lun, when no other of this host is open for the LUN.
 *
 * With may_wait, a reset that failed slowly stays open until its path answers
 * again.  The call blocks for all that time: deadline_ms only ends the wait for
 * its turn.  Where no lock can be made in rundir, it is sent at once.
 *
 * errors:  -ETIMEDOUT nothing was sent; those of sg_reset_lun
 * threads: any, of any process
 */
int reset_in_turn(struct disk disk, const struct reset_order *o,
                  uint64_t deadline_ms);

#endif
