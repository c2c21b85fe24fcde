/* SPDX-License-Identifier: BSD-3-Clause */
/* Which SCSI disks may hold a write that Linux has taken away from them.
 *
 * A transport blocks a disk when its connection ends, and fails its commands after
 * fast_io_fail_tmo.  dm-multipath then repeats them on another disk.  An iSCSI disk
 * runs again only after a login, which ends the old commands (RFC 7143, 6.3.5).  A
 * Fibre Channel port can return with its old login (lpfc_disc_set_adisc()), and tgt
 * keeps the old session beside the new one (quirk_keeps_sessions).
 *
 * Pure functions.  Times are those of clock_real_ms. */
#ifndef DETOUR_LUN_BLOCK_LOST_DISKS_H
#define DETOUR_LUN_BLOCK_LOST_DISKS_H

#include "lun/block/base/path_set.h"

/* A disk that is not hasty stays blocked for a second or more before its commands fail.
 * So two samples that are closer than this cannot miss that, and a quicker write was
 * not repeated. */
constexpr unsigned LOST_DISK_MS = 900;

enum lost_state {
    LOST_RUNNING,
    LOST_BLOCKED, /* Linux keeps its commands */
    LOST_AWAY,    /* Linux fails them */
};

struct lost_disk {
    /* as sampled */
    char name[SYSFS_NAME_MAX];
    enum lost_state state;
    bool keeps_login; /* its old commands can outlive its return */
    bool hasty;       /* it does not stay blocked: fast_io_fail_tmo is 0 */
    uint64_t errors;  /* ioerr_cnt; only with keeps_login */

    uint64_t usable_ms;  /* it has sent no later write to the array */
    uint64_t exposed_ms; /* it may hold the writes until then; 0: none */
};

/* Starts zeroed. */
struct lost_disks {
    uint64_t sampled_ms;
    uint64_t removed_ms; /* exposed_ms of the disks that Linux has removed */
    uint64_t removed;    /* the last of those, by path_bit */
    size_t n;
    struct lost_disk disks[LUN_PATH_MAX];
};

/* lost_disks_follow - take a sample, which has sampled_ms and the sampled fields. */
void lost_disks_follow(struct lost_disks *t, const struct lost_disks *sample);

struct lost_exposure {
    bool any;
    uint64_t disks;  /* by path_bit */
    bool may_log_in; /* logins can end all of it */
};

/* lost_disks_exposure - where a write of sent_ms may be.  Linux must have returned it
 * before the last sample. */
struct lost_exposure lost_disks_exposure(const struct lost_disks *t,
                                         uint64_t sent_ms);

/* lost_disks_used_since - the disks, by path_bit, that Linux may have given such a
 * write to.  If it has failed the write, any of them may hold it. */
uint64_t lost_disks_used_since(const struct lost_disks *t, uint64_t sent_ms);

#endif
