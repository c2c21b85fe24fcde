/* SPDX-License-Identifier: BSD-3-Clause */
/* /dev/detour/NAME: which disk it is, and whether it is as it should be. */
#include <stdlib.h>

#include "ctl/base/sweep.h"
#include "ctl/check/check.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"

void
check_disks(struct check *k)
{
    for (size_t i = 0; i < k->nluns; i++) {
        const struct check_lun *l = &k->luns[i];
        TEXT *name = disk_of_detour(k->sysroot, l->config->name);
        TEXT *disk =
            name ? text_format("%s/sys/block/%s", k->sysroot, name) : NULL;
        TEXT *size = name ? text_line("%s/size", disk) : NULL;
        unsigned long long sectors;

        if (!name)
            continue;
        if (!sweep_is_in_order(disk))
            check_named(
                k, "scheduler", CHECK_WARNING, l->config->name,
                "Write mq-deadline (ublk: none) to its queue/scheduler. "
                "Find the udev rule or tuned profile that changed it.",
                "/dev/detour/%s has an I/O scheduler with which "
                "detourctl settled cannot succeed.",
                l->config->name);
        sectors = strtoull(size, NULL, 10);
        if (sectors > 0 && sectors < l->size / 512)
            check_add(
                k, CHECK_WARNING, l->config->name,
                "If this lasts over a minute, as with ublk before Linux 6.16, "
                "restart its detour-device when it is unused.",
                "The LUN has grown to %llu bytes, but /dev/detour/%s has %llu.",
                (unsigned long long)l->size, l->config->name, sectors * 512);
    }
}
