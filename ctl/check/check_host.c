/* SPDX-License-Identifier: BSD-3-Clause */
/* Settings of the host: sysctls, how long transports wait, nbdkit. */
#include <stdlib.h>
#include <string.h>

#include "ctl/check/check.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"

/* nbdkit before it aborts when a client vanishes amid replies. */
#define NBDKIT_MAJOR 1
#define NBDKIT_MINOR 34

/* ---- sysctls ------------------------------------------------------------- */

/* Twice the default.  The limit of device/dirty.h does not apply under LVM. */
#define HIGH_DIRTY_RATIO 40

static bool
needs_ublk(const struct check *k)
{
    for (size_t i = 0; i < k->nluns; i++) {
        const struct config_lun *l = k->luns[i].config;
        TEXT *disk = disk_of_detour(k->sysroot, l->name);

        if (l->driver == CONFIG_DRIVER_UBLK ||
            (disk && text_starts(disk, "ublkb")))
            return true;
    }
    return false;
}

static void
check_io_uring(struct check *k)
{
    static const char advice[] = "Set kernel.io_uring_disabled to 0 or 1 with "
                                 "sysctl and in /etc/sysctl.d.";
    TEXT *value = text_line("%s/proc/sys/kernel/io_uring_disabled", k->sysroot);

    if (*value == '2' && needs_ublk(k))
        check_named(k, "io-uring", CHECK_PROBLEM, "sysctl", advice,
                    "kernel/io_uring_disabled is 2: ublk needs io_uring, so "
                    "VMs freeze when their plugin restarts");
    else if (*value == '2')
        check_named(k, "io-uring-speed", CHECK_WARNING, "sysctl", advice,
                    "kernel/io_uring_disabled is 2: io_uring is disabled, so "
                    "each request costs more CPU time");
    else if (*value == '1')
        check_add(k, CHECK_NOTE, "sysctl", "",
                  "kernel/io_uring_disabled is 1: only privileged processes "
                  "may use io_uring. Run detour as root or in "
                  "kernel.io_uring_group, or each request costs more CPU time");
}

static void
check_sysctls(struct check *k)
{
    TEXT *ratio = text_line("%s/proc/sys/vm/dirty_ratio", k->sysroot);
    TEXT *panic = text_line("%s/proc/sys/kernel/hung_task_panic", k->sysroot);

    if (strtol(ratio, NULL, 10) >= HIGH_DIRTY_RATIO)
        check_named(
            k, "dirty-ratio", CHECK_WARNING, "sysctl",
            "Set vm.dirty_ratio=20 with sysctl and in /etc/sysctl.d.",
            "vm/dirty_ratio is %s: buffered writes to logical volumes on "
            "detour's block device can use up the memory that is needed "
            "to write them",
            ratio);
    if (*panic == '1')
        check_named(
            k, "hung-task-panic", CHECK_PROBLEM, "sysctl",
            "Set kernel.hung_task_panic=0 with sysctl and in /etc/sysctl.d.",
            "kernel/hung_task_panic is 1: a task that blocks on a dead path "
            "crashes the host and all its VMs");
    check_io_uring(k);
}

/* ---- transports ---------------------------------------------------------- */

static const struct transport {
    const char *class, *timer; /* in /sys/class; seconds, or "off" */
    const char *advice;
    int login_s; /* after a connection reset, the next login comes so late */
} transports[] = {
    {"iscsi_session", "recovery_tmo",
     "Set fast_io_fail_tmo in multipath.conf, or "
     "node.session.timeo.replacement_timeout in iscsid.conf.",
     2},
    {"fc_remote_ports", "fast_io_fail_tmo",
     "Set fast_io_fail_tmo in multipath.conf.", 0},
    {"nvme", "fast_io_fail_tmo",
     "Write 5 to that file. To keep the value after a reboot, add the udev "
     "rule from \"NVMe over fabrics\" in docs/san.md. For an nvmeof storage of "
     "Proxmox VE, run pvesm set STORAGE --fast-io-fail-tmo 5 instead.",
     0},
};

json_t *
check_parents(const struct check *k)
{
    json_t *names = json_array();

    for (size_t i = 0; i < k->nluns; i++) {
        TEXT *top = disk_name(k->sysroot, k->luns[i].config->device);

        if (top)
            disk_add_parents(names, k->sysroot, top);
    }
    return names;
}

static void
check_transport(struct check *k, const struct transport *t, const json_t *names)
{
    enum check_level level = CHECK_WARNING;

    /* Without a fence, a failover waits for the writes on the dead paths. */
    for (size_t i = 0; i < k->nluns; i++)
        if (k->luns[i].config->fence == CONFIG_FENCE_DRAIN)
            level = CHECK_RISK;
    TEXT_EACH(name, names) {
        TEXT *path =
            text_format("/sys/class/%s/%s/%s", t->class, name, t->timer);
        TEXT *value = text_line("%s%s", k->sysroot, path);
        bool never = strcmp(value, "off") == 0 || value[0] == '-';

        if (never || atoi(value) * 1000L > CHECK_GUEST_MS)
            check_named(k, "transport-timeout", level, "transport", t->advice,
                        "%s is %s: I/O on a dead path waits %s%s. Some guests "
                        "time out after 30 s.",
                        path, value, never ? "indefinitely" : value,
                        never ? "" : " s");
        else if (*value && t->login_s > 0 && atoi(value) <= t->login_s)
            check_add(k, CHECK_NOTE, "transport", t->advice,
                      "%s is %s: a connection reset fails the path before it "
                      "logs in again. 5 avoids that.",
                      path, value);
    }
}

/* ---- counters ------------------------------------------------------------ */

/* returns: the files queue/iostats of the paths below a device */
static json_t *
counter_switches(const struct check *k, const char *top)
{
    json_auto_t *below = disk_below(k->sysroot, top);
    json_t *files = json_array();

    TEXT_EACH(name, below) {
        json_auto_t *found = nullptr;
        unsigned subsystem, namespace;

        if (sscanf(name, "nvme%un%u", &subsystem, &namespace) == 2)
            found = text_glob(k->sysroot,
                              "/sys/class/nvme/*/nvme%uc*n%u/queue/iostats",
                              subsystem, namespace);
        else if (strncmp(name, "sd", 2) == 0)
            found = text_glob(k->sysroot, "/sys/class/block/%s/queue/iostats",
                              name);
        json_array_extend(files, found);
    }
    return files;
}

static void
check_counters(struct check *k, const struct config_lun *l)
{
    TEXT *top = disk_name(k->sysroot, l->device);
    json_auto_t *files = top ? counter_switches(k, top) : nullptr;

    TEXT_EACH(file, files) {
        TEXT *value = text_line("%s%s", k->sysroot, file);

        if (*value == '0')
            check_named(k, "iostats", CHECK_WARNING, l->name,
                        "Write 1 to that file. Find the udev rule or tuned "
                        "profile that changed it.",
                        "%s is 0: hung writes may cause no failover, and other "
                        "failovers can take 5 s longer.",
                        file);
    }
}

/* ---- nbdkit -------------------------------------------------------------- */

static void
check_nbdkit(struct check *k)
{
    FILE *f = popen("nbdkit --version 2>/dev/null", "re");
    unsigned major = 0, minor = 0;
    int n = f ? fscanf(f, "nbdkit %u.%u", &major, &minor) : 0;

    if (f)
        pclose(f);
    if (n != 2)
        check_named(k, "no-nbdkit", CHECK_WARNING, "nbdkit", "Install nbdkit.",
                    "nbdkit is not in PATH, so this host cannot serve VMs.");
    else if (major < NBDKIT_MAJOR ||
             (major == NBDKIT_MAJOR && minor < NBDKIT_MINOR))
        check_add(
            k, CHECK_NOTE, "nbdkit",
            "Upgrade to nbdkit 1.34 or later, if clients use nbdkit's own "
            "socket (LUN.nbd).",
            "version %u.%u can abort when a client disconnects with requests "
            "in flight. The plugin's other VMs then pause until it restarts.",
            major, minor);
}

void
check_host(struct check *k)
{
    json_auto_t *parents = check_parents(k);

    check_kernel(k);
    check_sysctls(k);
    for (size_t i = 0; i < sizeof transports / sizeof transports[0]; i++)
        check_transport(k, &transports[i], parents);
    check_lost_path_timers(k);
    for (size_t i = 0; i < k->nluns; i++)
        check_counters(k, k->luns[i].config);
    check_nbdkit(k);
}
