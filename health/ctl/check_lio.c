/* SPDX-License-Identifier: BSD-3-Clause */
/* Settings of iSCSI sessions with which LIO keeps a fence waiting. */
#include <stdlib.h>

#include "health/ctl/check.h"
#include "lun/sysfs.h"

/* From a disk, by way of its SCSI device and target. */
#define SESSIONS "device/../../iscsi_session"

static const struct setting {
    const char *name; /* of a session's attribute */
    long least, most; /* what hurts */
    const char *hurts, *advice;
} settings[] = {
    {"immediate_data", 1, 1,
     "a fence that meets a long write may take more than a minute",
     "set ImmediateData=No at the target or on all hosts, and log in anew "
     "(docs/multipath.md, LIO)"},
    {"fast_abort", 1, 1, "a fence costs this host a path while it writes",
     "set node.session.iscsi.FastAbort = No, and log in anew"},
    {"lu_reset_tmo", 1, 9,
     "a fence that has to wait for a silent host costs this host a path",
     "set node.session.err_timeo.lu_reset_timeout = 15, and log in anew"},
};

struct visit {
    struct check *k;
    const char *lun, *disk;
};

static void
check_session(const char *session, void *opaque)
{
    const struct visit *v = opaque;

    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        const struct setting *s = &settings[i];
        char attribute[3 * SYSFS_NAME_MAX], text[32];
        long value;

        snprintf(attribute, sizeof attribute, SESSIONS "/%s/%s", session,
                 s->name);
        if (sysfs_read(v->disk, attribute, text, sizeof text) < 0)
            continue;
        value = strtol(text, NULL, 10);
        if (value >= s->least && value <= s->most)
            check_add(v->k, CHECK_WARNING, v->lun, s->advice,
                      "%s of a session with LIO is %ld: %s", s->name, value,
                      s->hurts);
    }
}

void
check_lio(struct check *k, const char *lun, const char *device)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    size_t n = sysfs_disks(device, disks, LUN_PATH_MAX);

    if (n == 0)
        sysfs_each(device, SESSIONS, check_session,
                   &(struct visit){k, lun, device});
    for (size_t i = 0; i < n && i < LUN_PATH_MAX; i++)
        sysfs_each(disks[i], SESSIONS, check_session,
                   &(struct visit){k, lun, disks[i]});
}
