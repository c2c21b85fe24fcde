/* SPDX-License-Identifier: BSD-3-Clause */
/* What a target tells of the LUN: asked by each path once it has logged in, and
 * again whenever it may be another LUN by now.
 *
 * Any unit attention may be all that tells of another volume behind the same
 * number (REPORTED LUNS DATA HAS CHANGED, INQUIRY DATA HAS CHANGED, a power on
 * that hides them), and they are rare.  Until the target has answered, the path
 * sends nothing else, and what it is answered is not believed but asked again
 * afterwards: commands that had left before the unit attention came may have
 * reached the other volume.  A path that shows another LUN fails, and has the
 * others ask as well: a unit attention is told to one command, and those behind
 * it would reach the other volume.
 *
 * Runs in the path's thread, step after step; at a login as a whole within
 * max(probe_timeout, ISCSI_LOGIN_MIN_MS).
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lun/disk/identity.h"
#include "lun/disk/quirk.h"
#include "lun/iscsi/iscsi_impl.h"

#define VPD_IDENTIFICATION 0x83
#define VPD_BLOCK_LIMITS   0xB0
#define VPD_PROVISIONING   0xB2
#define VPD_MAX            1024
#define MODE_HEADER        4
#define CAPACITY_LEN       32
#define GROUPS_MAX         4096 /* bytes that tell of groups of ports */

/* ---- asking ------------------------------------------------------------- */

/* Copies the answer, which has room for max bytes; returns how many of them are
 * valid. */
static int
ask(struct iscsi_path *p, const char *name, const uint8_t *cdb, size_t cdb_len,
    uint8_t *answer, size_t max, uint64_t deadline_ms)
{
    struct iscsi_control *c = iscsi_control_create(name, cdb, cdb_len, max);
    int r;

    if (!c) {
        iscsi_path_trouble(p, "out of memory");
        return -ENOMEM;
    }
    r = iscsi_control_here(p, c, deadline_ms);
    if (r == 0 && max > 0) {
        r = (int)c->in_len;
        memcpy(answer, c->in, max);
    }
    iscsi_control_put(p->lun, c);
    return r;
}

static int
inquire(struct iscsi_path *p, uint8_t page, uint8_t answer[VPD_MAX],
        uint64_t deadline_ms)
{
    const uint8_t cdb[6] = {SCSI_OPCODE_INQUIRY, page != 0, page, VPD_MAX >> 8,
                            VPD_MAX & 0xFF};
    int n;

    memset(answer, 0, VPD_MAX);
    n = ask(p, "INQUIRY", cdb, sizeof(cdb), answer, VPD_MAX, deadline_ms);
    return n >= 4 && page != 0 && answer[1] != page ? -EPROTO : n;
}

/* ---- which LUN it is ---------------------------------------------------- */

/* The port's group: SPC-4 7.8.6, association 01b, type 5. */
static void
learn_group(const uint8_t *page, size_t len, struct iscsi_info *info)
{
    for (size_t at = 4; at + 8 <= len; at += 4 + (size_t)page[at + 3])
        if ((page[at + 1] & 0x3F) == 0x15 && page[at + 3] == 4) {
            info->grouped = true;
            info->group = scsi_get_uint16(&page[at + 6]);
        }
}

static int
learn_identity(struct iscsi_path *p, struct iscsi_info *info,
               uint64_t deadline_ms)
{
    uint8_t page[VPD_MAX];
    int n = inquire(p, VPD_IDENTIFICATION, page, deadline_ms);

    if (n < 4 || identity_from_vpd83(page, (size_t)n, info->id) < 0) {
        iscsi_path_trouble(p, "the LUN tells no identity (VPD page 83h)");
        return -ENXIO;
    }
    learn_group(page, (size_t)n, info);
    return 0;
}

static int
learn_capacity(struct iscsi_path *p, struct iscsi_info *info,
               uint64_t deadline_ms)
{
    static const uint8_t cdb[16] = {[0] = SCSI_OPCODE_SERVICE_ACTION_IN,
                                    [1] = SCSI_READCAPACITY16,
                                    [13] = CAPACITY_LEN};
    uint8_t a[CAPACITY_LEN];
    int n = ask(p, "READ CAPACITY (16)", cdb, sizeof(cdb), a, sizeof(a),
                deadline_ms);
    uint32_t bytes = n < 12 ? 0 : scsi_get_uint32(&a[8]);
    uint64_t last = n < 12 ? 0 : scsi_get_uint64(&a[0]);

    if (bytes < 512 || bytes > 65536 || (bytes & (bytes - 1)) != 0 ||
        last >= INT64_MAX / bytes) {
        iscsi_path_trouble(p, "READ CAPACITY (16) failed or is not understood");
        return -ENXIO;
    }
    info->block_size = bytes;
    info->size = (last + 1) * bytes;
    info->preferred = bytes << (a[13] & 0xF);
    if (info->preferred > 65536 || info->preferred < bytes)
        info->preferred = bytes;
    info->provisioned = a[14] & 0x80;
    info->reads_zeroes = a[14] & 0x40;
    return 0;
}

/* Which ports serve the LUN best (ALUA, SPC-4 5.15.2).  Most arrays have one
 * controller that owns a LUN, and pass on what comes in at the others:
 * "active/non-optimized".  Whoever does not answer all that has no better
 * ports, as Linux has it (scsi_dh_alua). */
static int
learn_access(struct iscsi_path *p, struct iscsi_info *info,
             uint64_t deadline_ms)
{
    static const uint8_t cdb[12] = {SCSI_OPCODE_MAINTENANCE_IN,
                                    0x0A, [8] = GROUPS_MAX >> 8};
    uint8_t a[GROUPS_MAX];
    int n = info->grouped ? ask(p, "REPORT TARGET PORT GROUPS", cdb,
                                sizeof(cdb), a, sizeof(a), deadline_ms)
                          : 0;

    for (int at = 4; at + 8 <= n; at += 8 + 4 * a[at + 7])
        if (scsi_get_uint16(&a[at + 2]) == info->group)
            info->indirect = (a[at] & 0xF) != 0; /* 0: optimized */
    return p->trouble[0] != '\0' ? -ENOLINK : 0;
}

static int
learn_lun(struct iscsi_path *p, struct iscsi_info *info, uint64_t deadline_ms)
{
    int err = learn_identity(p, info, deadline_ms);

    if (!err)
        err = learn_capacity(p, info, deadline_ms);
    return err ? err : learn_access(p, info, deadline_ms);
}

/* ---- what else it is ---------------------------------------------------- */

static uint64_t
or_else(uint64_t value, uint64_t when_zero)
{
    return value ? value : when_zero;
}

/* SBC-4 6.6.4 and 6.6.6; a target without these pages has no limits that it
 * would tell, and no thin provisioning. */
static int
learn_limits(struct iscsi_path *p, struct iscsi_info *info,
             uint64_t deadline_ms)
{
    uint8_t a[VPD_MAX];
    uint64_t most = UINT32_MAX;
    int n = inquire(p, VPD_BLOCK_LIMITS, a, deadline_ms);
    uint64_t unmap = 0;
    uint64_t same = 0;
    uint64_t transfer = 0;

    if (n >= 16)
        transfer = scsi_get_uint32(&a[8]);
    if (n >= 44) {
        unmap = scsi_get_uint32(&a[20]);
        same = scsi_get_uint64(&a[36]);
    }
    transfer = or_else(transfer, most) * info->block_size;
    info->max_io = transfer < ISCSI_MAX_IO ? (uint32_t)transfer : ISCSI_MAX_IO;
    same = or_else(same < most ? same : most, most);
    /* A long one holds up everything behind it: SBC-4 sets no limit. */
    info->same_max = same * info->block_size;
    if (info->same_max > ISCSI_MAX_IO)
        info->same_max = ISCSI_MAX_IO;
    info->unmap_max = or_else(unmap, most) * info->block_size;
    if (p->trouble[0] != '\0' || !info->provisioned)
        return p->trouble[0] != '\0' ? -ENOLINK : 0;
    n = inquire(p, VPD_PROVISIONING, a, deadline_ms);
    if (n >= 6) {
        info->unmap = a[5] & 0x80;
        info->same_unmap = (a[5] & 0x40) && info->reads_zeroes;
    }
    return p->trouble[0] != '\0' ? -ENOLINK : 0;
}

static const uint8_t mode_sense[6] = {SCSI_OPCODE_MODESENSE6, 0x08, 0x3F, 0,
                                      MODE_HEADER};

/* Write protection and DPOFUA stand in the header of every mode page; n is
 * its length, or -errno.  A target that refuses the command has neither; one
 * that answers with a conflict (tgtd) tells only those that are registered. */
static void
parse_mode(const uint8_t *header, int n, struct iscsi_info *info)
{
    info->mode_known = n != -EBADE;
    if (n < 3)
        return;
    info->readonly = header[2] & 0x80;
    info->fua = header[2] & 0x10;
}

static int
learn(struct iscsi_path *p, struct iscsi_info *info, uint64_t deadline_ms)
{
    uint8_t a[VPD_MAX], mode[MODE_HEADER] = {0};
    int n = inquire(p, 0, a, deadline_ms), err;

    if (n < 0 || p->trouble[0] != '\0')
        return -ENOLINK;
    if (n < 36 || a[0] != 0) { /* SPC-5 6.6.2: a disk, and connected */
        iscsi_path_trouble(p, "LUN %u is not a disk (peripheral byte 0x%02x)",
                           p->number & 0x3FFF, a[0]);
        return -ENXIO;
    }
    info->plain_only = quirk_plain_only(a, (size_t)n);
    memcpy(info->inquiry, a, sizeof(info->inquiry));
    err = learn_lun(p, info, deadline_ms);
    if (!err)
        err = learn_limits(p, info, deadline_ms);
    if (err)
        return err;
    n = ask(p, "MODE SENSE (6)", mode_sense, sizeof(mode_sense), mode,
            sizeof(mode), deadline_ms);
    parse_mode(mode, n, info);
    return p->trouble[0] != '\0' ? -ENOLINK : 0;
}

/* From the start after each unit attention. */
static int
learn_surely(struct iscsi_path *p, struct iscsi_info *info,
             uint64_t deadline_ms,
             int (*what)(struct iscsi_path *, struct iscsi_info *, uint64_t))
{
    int err;

    do {
        p->doubted = false;
        *info = (struct iscsi_info){.size = 0};
        err = what(p, info, deadline_ms);
    } while (!err && p->doubted);
    if (!err)
        p->unsure = false;
    return err;
}

/* Persistent reservations let this command in, only the older ones do not (as
 * core_scsi3_pr_seq_non_holder() of Linux has it), and these do not say whose
 * they are. */
static int
see_ready(struct iscsi_path *p, uint64_t deadline_ms)
{
    static const uint8_t cdb[6];
    int err = ask(p, "TEST UNIT READY", cdb, sizeof(cdb), NULL, 0, deadline_ms);

    if (err < 0)
        iscsi_path_trouble(p, "%s",
                           err == -EBADE
                               ? "another host holds the LUN with RESERVE (6)"
                               : "the LUN is not ready");
    return err;
}

int
iscsi_setup(struct iscsi_path *p, struct iscsi_info *info)
{
    unsigned probe_ms = p->lun->opt->probe_timeout_ms;
    uint64_t deadline_ms =
        p->attempt_ms +
        (probe_ms > ISCSI_LOGIN_MIN_MS ? probe_ms : ISCSI_LOGIN_MIN_MS);
    int err = iscsi_login(p, deadline_ms);

    if (!err)
        err = see_ready(p, deadline_ms);
    return err < 0 ? err : learn_surely(p, info, deadline_ms, learn);
}

bool
iscsi_setup_same_locked(struct iscsi_path *p, const struct iscsi_info *info)
{
    struct iscsi_lun *l = p->lun;
    const char *expected = l->known ? l->info.id : l->opt->expected_id;

    if (expected && strcmp(expected, info->id) != 0) {
        l->wrong_id |= !l->known;
        iscsi_path_trouble(p, "shows LUN %s, not %s: refused", info->id,
                           expected);
    } else if (l->known && info->block_size != l->info.block_size) {
        iscsi_path_trouble(p, "shows blocks of %u bytes, not %u: refused",
                           info->block_size, l->info.block_size);
    } else {
        return true;
    }
    return false;
}

/* The size may have grown, or shrunk, and the LUN moved to another controller.
 */
void
iscsi_setup_again(struct iscsi_path *p)
{
    struct iscsi_lun *l = p->lun;
    struct iscsi_info shown;
    bool same;
    bool changed;

    if (learn_surely(p, &shown, clock_ms() + ISCSI_KEEPER_MS, learn_lun))
        return;
    pthread_mutex_lock(&l->lock);
    same = iscsi_setup_same_locked(p, &shown);
    changed = same && l->info.size != shown.size;
    l->strangers += !same;
    p->indirect = shown.indirect;
    if (changed)
        l->info.size = shown.size;
    pthread_mutex_unlock(&l->lock);
    if (changed)
        lun_changed(l->owner);
}

int
iscsi_setup_mode(const struct iscsi_via *via)
{
    struct iscsi_lun *l = via->path->lun;
    struct iscsi_control *c;
    int err;

    if (LOCKED(&l->lock, l->info.mode_known))
        return 0;
    c = iscsi_control_create("MODE SENSE (6)", mode_sense, sizeof(mode_sense),
                             MODE_HEADER);
    if (!c)
        return -ENOMEM;
    err = iscsi_control_run(via->path, via->nexus, c, via->deadline_ms);
    if (err != -ENOLINK && err != -ETIMEDOUT && err != -EBADE) {
        LOCKED(&l->lock,
               parse_mode(c->in, err ? err : (int)c->in_len, &l->info));
        err = 0;
    }
    iscsi_control_put(l, c);
    return err;
}
