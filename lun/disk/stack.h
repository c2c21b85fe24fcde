/* SPDX-License-Identifier: BSD-3-Clause */
/* What the layers of a block device say in sysfs: volumes, the multipath device
 * and its disks.  Each has its own copy of the LUN's properties.
 *
 * These calls can block while Linux changes a queue, so no event loop makes them.
 */
#ifndef DETOUR_LUN_STACK_H
#define DETOUR_LUN_STACK_H

#include "common/link/view.h"
#include "lun/disk/sysfs.h"

/* What the disks take. */
struct stack_limits {
    bool commands; /* SCSI or NVMe commands from this process */
    /* Where they take less than a multipath device gives them: */
    uint64_t transfer; /* bytes in a read or write; 0: no lower limit */
    bool lower_discard, lower_zeroes;
};

/* stack_passes_flushes - does every layer pass on flushes and FUA right now?
 * False if that cannot be read. */
bool stack_passes_flushes(const char *name);

/* stack_read - the view and limits of a whole device.  The view is unknown if no
 * disk could be read. */
struct lun_view stack_read(const char *name, struct stack_limits *limits);

/* stack_each_lun - call visit for each multipath device that name is or rests on,
 * and for each disk outside of those. */
void stack_each_lun(const char *name,
                    void (*visit)(const char *lun, void *opaque), void *opaque);

#endif
