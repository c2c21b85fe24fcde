/* SPDX-License-Identifier: BSD-3-Clause */
/* Settings of iSCSI sessions with which LIO delays a fence, or undoes it. */
#include <stdlib.h>
#include <string.h>

#include "ctl/check/check.h"
#include "lun/disk/sysfs.h"

/* From a disk, by way of its SCSI device and target. */
#define SESSIONS  "device/../../iscsi_session"
#define VALUE_MAX 256 /* an iSCSI name has 223 bytes at most */

static const struct setting {
    const char *name; /* of a session's attribute */
    long least, most; /* what hurts */
    enum check_level level;
    const char *hurts, *advice;
} settings[] = {
    {"immediate_data", 1, 1, CHECK_RISK,
     "a fence during a long write can take more than a minute",
     "Set ImmediateData=No on the target or on all hosts, and log in again."},
    {"fast_abort", 1, 1, CHECK_WARNING,
     "a fence during a write fails one of this host's paths",
     "Set node.session.iscsi.FastAbort = No, and log in again."},
    {"lu_reset_tmo", 1, 9, CHECK_WARNING,
     "a fence that waits for an unresponsive host fails one of this host's "
     "paths",
     "Set node.session.err_timeo.lu_reset_timeout = 15, and log in again."},
};

struct session {
    const char *disk;
    char name[SYSFS_NAME_MAX]; /* "": the disk is not reached over iSCSI */
};

static void
note_name(const char *name, void *opaque)
{
    struct session *s = opaque;

    snprintf(s->name, sizeof s->name, "%s", name);
}

static bool
read_value(const struct session *s, const char *name, char value[VALUE_MAX])
{
    char attribute[3 * SYSFS_NAME_MAX];

    snprintf(attribute, sizeof attribute, SESSIONS "/%s/%s", s->name, name);
    return sysfs_read(s->disk, attribute, value, VALUE_MAX) == 0;
}

static void
check_settings(struct check *k, const char *lun, const struct session *session)
{
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        const struct setting *s = &settings[i];
        char text[VALUE_MAX];
        long value;

        if (!read_value(session, s->name, text))
            continue;
        value = strtol(text, NULL, 10);
        if (value >= s->least && value <= s->most)
            check_add(k, s->level, lun, s->advice,
                      "%s of a session with LIO is %ld: %s", s->name, value,
                      s->hurts);
    }
}

/* Does a REGISTER of one session let the other write?  fencing.md, "LIO
 * grants write access per initiator". */
static bool
share_right(const struct session *a, const struct session *b)
{
    static const char *const parts[] = {"initiatorname", "targetname", "tpgt"};
    char of_a[VALUE_MAX], of_b[VALUE_MAX];

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        if (!read_value(a, parts[i], of_a) || !read_value(b, parts[i], of_b) ||
            strcmp(of_a, of_b) != 0)
            return false;
    return strcmp(a->name, b->name) != 0;
}

void
check_lio(struct check *k, const char *lun, const char *device)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    struct session sessions[LUN_PATH_MAX];
    size_t n = sysfs_disks(device, disks, LUN_PATH_MAX);
    bool shared = false;

    if (n == 0)
        snprintf(disks[n++], SYSFS_NAME_MAX, "%s", device);
    for (size_t i = 0; i < n && i < LUN_PATH_MAX; i++) {
        sessions[i] = (struct session){.disk = disks[i]};
        sysfs_each(disks[i], SESSIONS, note_name, &sessions[i]);
        check_settings(k, lun, &sessions[i]);
        for (size_t j = 0; j < i && !shared; j++)
            shared = share_right(&sessions[i], &sessions[j]);
    }
    if (shared)
        check_add(
            k, CHECK_RISK, lun,
            "Give each path its own portal group on the target.",
            "Two paths share a portal group of LIO. After a fence, registering "
            "one path lets stale writes through on the other.");
}
