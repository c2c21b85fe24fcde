/* SPDX-License-Identifier: BSD-3-Clause */
/* The running kernel, against what this release knows of it. */
#include "common/linux/kernel.h"
#include "ctl/check/check.h"
#include "ctl/system/disk.h"
#include "ctl/system/driver.h"
#include "ctl/system/text.h"

static void
check_driver(struct check *k, const struct config_lun *l, const char *release)
{
    TEXT *disk = disk_of_detour(k->sysroot, l->name);
    bool crashes = kernel_ublk_add_crashes(release);
    bool uses_ublk = disk ? text_starts(disk, "ublkb")
                          : l->driver == CONFIG_DRIVER_UBLK ||
                                (l->driver == CONFIG_DRIVER_AUTO && !crashes);

    if (crashes && l->driver == CONFIG_DRIVER_UBLK)
        check_named(k, "ublk-crash", CHECK_WARNING, l->name,
                    "Set driver = auto, or boot another kernel.",
                    "driver = ublk, but Linux %s can crash when it creates a "
                    "ublk device.",
                    release);
    else if (crashes && l->driver == CONFIG_DRIVER_AUTO && !uses_ublk)
        check_add(k, CHECK_NOTE, l->name, "",
                  "driver = auto selects nbd, because Linux %s can crash when "
                  "it creates a ublk device.",
                  release);
    if (uses_ublk && l->ublk_threads > 1 && !l->ublk_deep &&
        kernel_ublk_threads_can_block(release))
        check_named(
            k, "ublk-threads", CHECK_WARNING, l->name,
            "Remove ublk_threads, or boot Linux 7.0.10 or later.",
            "ublk_threads = %u, but Linux %s can block the device until "
            "a reboot if the plugin dies while its threads start.",
            l->ublk_threads, release);
}

void
check_kernel(struct check *k)
{
    TEXT *release = text_line("%s/proc/sys/kernel/osrelease", k->sysroot);

    if (kernel_is_untested(release))
        check_add(k, CHECK_NOTE, "kernel",
                  "Look for a newer release of detour.",
                  "Linux %s is newer than " KERNEL_NEWEST_TESTED
                  ", the last series with which this release was tested.",
                  release);
    if (k->config && driver_is_slower(k->sysroot, k->config))
        check_add(k, CHECK_NOTE, "driver", DRIVER_ADVICE, DRIVER_SLOWER);
    for (size_t i = 0; i < k->nluns; i++)
        check_driver(k, k->luns[i].config, release);
}
