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

static const struct sysctl {
    const char *name; /* below /proc/sys */
    const char *bad;
    enum check_level level;
    const char *hurts, *advice;
} sysctls[] = {
    {"kernel/hung_task_panic", "1", CHECK_PROBLEM,
     "a task that blocks on a dead path crashes the host and all its VMs",
     "Set kernel.hung_task_panic=0 with sysctl and in /etc/sysctl.d."},
    {"kernel/io_uring_disabled", "2", CHECK_WARNING,
     "io_uring is disabled, so each request costs more CPU time",
     "Set kernel.io_uring_disabled to 0 or 1 with sysctl and in "
     "/etc/sysctl.d."},
    {"kernel/io_uring_disabled", "1", CHECK_NOTE,
     "only privileged processes may use io_uring. Run detour as root or in "
     "kernel.io_uring_group, or each request costs more CPU time",
     ""},
};

static void
check_sysctls(struct check *k)
{
    TEXT *ratio = text_line("%s/proc/sys/vm/dirty_ratio", k->sysroot);

    if (strtol(ratio, NULL, 10) >= HIGH_DIRTY_RATIO)
        check_add(k, CHECK_WARNING, "sysctl",
                  "Set vm.dirty_ratio=20 with sysctl and in /etc/sysctl.d.",
                  "vm/dirty_ratio is %s: buffered writes to logical volumes on "
                  "detour's block device can use up the memory that is needed "
                  "to write them",
                  ratio);
    for (size_t i = 0; i < sizeof sysctls / sizeof sysctls[0]; i++) {
        const struct sysctl *s = &sysctls[i];
        TEXT *value = text_line("%s/proc/sys/%s", k->sysroot, s->name);

        if (strcmp(value, s->bad) == 0)
            check_add(k, s->level, "sysctl", s->advice, "%s is %s: %s", s->name,
                      value, s->hurts);
    }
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
     "Use nvme connect --fast_io_fail_tmo, or write the value to that file.",
     0},
};

/* Adds the names of the devices above a disk in /sys/devices.  Its session,
 * remote port or controller is one of them.  An NVMe multipath device has a
 * hidden disk below each of its controllers instead. */
static void
add_parents(json_t *names, const char *root, const char *disk)
{
    TEXT *link = text_format("%s/sys/class/block/%s", root, disk);
    TEXT *real = realpath(link, NULL);
    json_auto_t *hidden = NULL;
    char *rest = real;
    const char *name;

    while ((name = strsep(&rest, "/"))) {
        text_add(names, "%s", name);
        if (!hidden && text_matches("^nvme[0-9]+n[0-9]+$", name))
            hidden = text_glob(root, "/sys/class/nvme/*/%.*sc*%s",
                               (int)(strrchr(name, 'n') - name), name,
                               strrchr(name, 'n'));
    }
    TEXT_EACH(path, hidden) {
        name = path + strlen("/sys/class/nvme/");
        text_add(names, "%.*s", (int)strcspn(name, "/"), name);
    }
}

json_t *
check_parents(const struct check *k)
{
    json_t *names = json_array();

    for (size_t i = 0; i < k->nluns; i++) {
        TEXT *top = disk_name(k->sysroot, k->luns[i].config->device);
        json_auto_t *disks = top ? disk_below(k->sysroot, top) : NULL;

        TEXT_EACH(disk, disks)
            add_parents(names, k->sysroot, disk);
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
            check_add(k, level, "transport", t->advice,
                      "%s is %s: I/O on a dead path waits %s%s. A Linux guest "
                      "times out after 30 s.",
                      path, value, never ? "indefinitely" : value,
                      never ? "" : " s");
        else if (*value && t->login_s > 0 && atoi(value) <= t->login_s)
            check_add(k, CHECK_NOTE, "transport", t->advice,
                      "%s is %s: a connection reset fails the path before it "
                      "logs in again. 5 avoids that.",
                      path, value);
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
        check_add(k, CHECK_WARNING, "nbdkit", "Install nbdkit.",
                  "nbdkit is not in PATH, so this host cannot serve VMs.");
    else if (major < NBDKIT_MAJOR ||
             (major == NBDKIT_MAJOR && minor < NBDKIT_MINOR))
        check_add(
            k, CHECK_NOTE, "nbdkit", "Upgrade to nbdkit 1.34 or later.",
            "version %u.%u can abort when a client disconnects with requests "
            "in flight. The plugin's other VMs then pause until it restarts.",
            major, minor);
}

void
check_host(struct check *k)
{
    json_auto_t *parents = check_parents(k);

    check_sysctls(k);
    for (size_t i = 0; i < sizeof transports / sizeof transports[0]; i++)
        check_transport(k, &transports[i], parents);
    check_nbdkit(k);
}
