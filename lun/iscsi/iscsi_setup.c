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
 * Everything is read again each time: write protection, limits and size may
 * have changed.  The questions are sent together, so that a slow array costs
 * its latency once.  Runs in the path's thread.
 */
#include <errno.h>
#include <string.h>

#include "lun/disk/identity.h"
#include "lun/disk/quirk.h"
#include "lun/disk/sg.h"
#include "lun/iscsi/iscsi_impl.h"

#define VPD_IDENTIFICATION 0x83
#define VPD_BLOCK_LIMITS   0xB0
#define VPD_PROVISIONING   0xB2
#define VPD_MAX            1024
#define MODE_MAX           252
#define CAPACITY_LEN       32
#define GROUPS_MAX         4096 /* bytes that tell of groups of ports */

/* ---- asking ------------------------------------------------------------- */

enum question {
    Q_READY,
    Q_STANDARD,
    Q_IDENTITY,
    Q_CAPACITY,
    Q_LIMITS, /* I/O can do without this answer and the following ones */
    Q_MODE,
    Q_GROUPS,       /* only of a port that is in a group */
    Q_PROVISIONING, /* only of a thin LUN */
    QUESTIONS
};

#define INQUIRY(page)                                                          \
    {                                                                          \
        "INQUIRY", {SCSI_OPCODE_INQUIRY, (page) != 0, page, VPD_MAX >> 8}, 6,  \
            VPD_MAX                                                            \
    }

static const struct {
    const char *name;
    uint8_t cdb[16];
    size_t cdb_len, max;
} questions[QUESTIONS] = {
    [Q_READY] = {"TEST UNIT READY", {SCSI_OPCODE_TESTUNITREADY}, 6, 0},
    [Q_STANDARD] = INQUIRY(0),
    [Q_IDENTITY] = INQUIRY(VPD_IDENTIFICATION),
    [Q_CAPACITY] = {"READ CAPACITY (16)",
                    {SCSI_OPCODE_SERVICE_ACTION_IN,
                     SCSI_READCAPACITY16, [13] = CAPACITY_LEN},
                    16,
                    CAPACITY_LEN},
    [Q_LIMITS] = INQUIRY(VPD_BLOCK_LIMITS),
    [Q_MODE] = {"MODE SENSE (6)",
                {SCSI_OPCODE_MODESENSE6, 0x08, 0x3F, 0, MODE_MAX},
                6,
                MODE_MAX},
    [Q_GROUPS] = {"REPORT TARGET PORT GROUPS",
                  {SCSI_OPCODE_MAINTENANCE_IN, 0x0A, [8] = GROUPS_MAX >> 8},
                  12,
                  GROUPS_MAX},
    [Q_PROVISIONING] = INQUIRY(VPD_PROVISIONING),
};

/* NULL: not asked yet. */
struct answers {
    struct iscsi_control *to[QUESTIONS];
};

static struct iscsi_control *
create(enum question q)
{
    return iscsi_control_create(questions[q].name, questions[q].cdb,
                                questions[q].cdb_len, questions[q].max);
}

/* Asks what has no answer yet and applies to a LUN like this one.  An optional
 * question that was given up is asked again, as the LUN may be ready by now. */
static int
ask(struct iscsi_path *p, const struct iscsi_info *like, struct answers *a)
{
    struct iscsi_control *asked[QUESTIONS] = {NULL};

    for (enum question q = 0; q < QUESTIONS; q++) {
        if (q >= Q_LIMITS && a->to[q] && a->to[q]->error == -ETIMEDOUT) {
            iscsi_control_put(p->lun, a->to[q]);
            a->to[q] = NULL;
        }
        if (a->to[q] || (q == Q_GROUPS && !like->grouped) ||
            (q == Q_PROVISIONING && !like->provisioned))
            continue;
        a->to[q] = asked[q] = create(q);
        if (!asked[q])
            return iscsi_path_trouble(p, "out of memory");
        asked[q]->optional = q >= Q_LIMITS;
    }
    return iscsi_control_here(p, asked, QUESTIONS);
}

/* How many bytes of an answer are valid, or -errno. */
static int
length(const struct iscsi_control *c)
{
    const uint8_t *cdb = c->command.cdb;

    if (c->error)
        return c->error;
    if (cdb[0] == SCSI_OPCODE_INQUIRY && cdb[1] && c->in[1] != cdb[2])
        return -EPROTO; /* another page */
    return (int)c->in_len;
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
learn_identity(struct iscsi_path *p, const struct iscsi_control *c,
               struct iscsi_info *info)
{
    const uint8_t *page = c->in;
    int n = length(c);

    if (n < 4 || identity_from_vpd83(page, (size_t)n, info->id) < 0)
        return iscsi_path_trouble(p, "the LUN reports no WWID (VPD page 83h)");
    learn_group(page, (size_t)n, info);
    return 0;
}

static int
learn_capacity(struct iscsi_path *p, const struct iscsi_control *c,
               struct iscsi_info *info)
{
    const uint8_t *a = c->in;
    int n = length(c);
    uint32_t bytes = n < 12 ? 0 : scsi_get_uint32(&a[8]);
    uint64_t last = n < 12 ? 0 : scsi_get_uint64(&a[0]);

    if (bytes < 512 || bytes > 65536 || (bytes & (bytes - 1)) != 0 ||
        last >= INT64_MAX / bytes)
        return iscsi_path_trouble(
            p, "READ CAPACITY (16) failed or is not understood");
    info->block_size = bytes;
    info->size = (last + 1) * bytes;
    info->preferred = bytes << (a[13] & 0xF);
    if (info->preferred > 65536 || info->preferred < bytes)
        info->preferred = bytes;
    info->topology.physical = info->preferred;
    info->provisioned = a[14] & 0x80;
    info->reads_zeroes = a[14] & 0x40;
    return 0;
}

/* Which ports serve the LUN best (ALUA, SPC-4 5.15.2).  Most arrays have one
 * controller that owns a LUN, and pass on what comes in at the others:
 * "active/non-optimized".  Whoever does not answer all that has no better
 * ports, as Linux has it (scsi_dh_alua). */
static void
learn_access(const struct iscsi_control *c, struct iscsi_info *info)
{
    const uint8_t *a = c->in;
    int n = length(c);

    for (int at = 4; at + 8 <= n; at += 8 + 4 * a[at + 7])
        if (scsi_get_uint16(&a[at + 2]) == info->group)
            info->indirect = (a[at] & 0xF) != 0; /* 0: optimized */
}

/* ---- what else it is ---------------------------------------------------- */

static uint64_t
or_else(uint64_t value, uint64_t when_zero)
{
    return value ? value : when_zero;
}

/* A 32-bit count of blocks, in bytes; 0 if it does not fit. */
static uint32_t
bytes_of(const uint8_t *field, const struct iscsi_info *info)
{
    uint64_t bytes = (uint64_t)scsi_get_uint32(field) * info->block_size;

    return bytes <= UINT32_MAX ? (uint32_t)bytes : 0;
}

/* SBC-4 6.6.4 and 6.6.6; a target without these pages has no limits that it
 * would tell, and no thin provisioning. */
static void
learn_limits(const struct iscsi_control *c, struct iscsi_info *info)
{
    const uint8_t *a = c->in;
    uint64_t most = UINT32_MAX;
    int n = length(c);
    uint64_t unmap = 0;
    uint64_t same = 0;
    uint64_t transfer = 0;

    if (n < 0 && info->max_io != 0)
        return; /* what was read before stays */
    info->topology.optimal = n >= 16 ? bytes_of(&a[12], info) : 0;
    info->topology.discard = n >= 32 ? bytes_of(&a[28], info) : 0;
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
    info->same_max = MIN(same * info->block_size, ISCSI_MAX_IO);
    info->unmap_max = or_else(unmap, most) * info->block_size;
}

static void
learn_provisioning(const struct iscsi_control *c, struct iscsi_info *info)
{
    if (length(c) >= 6) {
        info->unmap = c->in[5] & 0x80;
        info->same_unmap = (c->in[5] & 0x40) && info->reads_zeroes;
    }
}

/* Write protection and DPOFUA stand in the header of the mode pages; n is
 * their length, or -errno.  A target that refuses the command has neither; one
 * that answers with a conflict (tgtd) tells only those that are registered. */
static void
parse_mode(const uint8_t *header, int n, struct iscsi_info *info)
{
    int cache;

    info->mode_known = n != -EBADE;
    info->mode_read = n >= 3;
    if (!info->mode_read)
        return;
    info->readonly = header[2] & 0x80;
    info->fua = header[2] & 0x10;
    cache = sg_mode_has_cache(header, n);
    if (cache >= 0)
        info->write_cache = cache;
}

/* Persistent reservations let TEST UNIT READY in, only the older ones do not
 * (as core_scsi3_pr_seq_non_holder() of Linux has it), and these do not say
 * whose they are.  A path that serves is not failed for its answer. */
static int
learn_disk(struct iscsi_path *p, const struct answers *a,
           struct iscsi_info *info)
{
    const uint8_t *data = a->to[Q_STANDARD]->in;
    int ready = p->serving ? 0 : a->to[Q_READY]->error;
    int n = length(a->to[Q_STANDARD]);

    if (ready == -EBADE)
        return iscsi_path_trouble(
            p, "another host holds the LUN with RESERVE (6)");
    if (ready < 0 || n < 0)
        return iscsi_path_trouble(p, "the LUN is not ready");
    if (n < 36 || data[0] != 0) /* SPC-5 6.6.2: a disk, connected */
        return iscsi_path_trouble(
            p, "LUN %u is not a disk (peripheral byte 0x%02x)",
            p->number & 0x3FFF, data[0]);
    info->plain_only = quirk_plain_only(data, (size_t)n);
    memcpy(info->inquiry, data, sizeof(info->inquiry));
    return 0;
}

/* Begins with what is known, so that a page that fails once changes nothing. */
static int
learn(struct iscsi_path *p, struct answers *a, struct iscsi_info *info)
{
    int err = ask(p, &p->info, a);

    if (err || p->doubted)
        return err;
    *info = p->info;
    info->grouped = info->indirect = false;
    err = learn_disk(p, a, info);
    if (!err)
        err = learn_identity(p, a->to[Q_IDENTITY], info);
    if (!err)
        err = learn_capacity(p, a->to[Q_CAPACITY], info);
    if (!err)
        err = ask(p, info, a);
    if (err)
        return err;
    learn_limits(a->to[Q_LIMITS], info);
    parse_mode(a->to[Q_MODE]->in, length(a->to[Q_MODE]), info);
    if (info->grouped)
        learn_access(a->to[Q_GROUPS], info);
    if (info->provisioned)
        learn_provisioning(a->to[Q_PROVISIONING], info);
    else
        info->unmap = info->same_unmap = false;
    return 0;
}

/* From the start after each unit attention. */
static int
learn_surely(struct iscsi_path *p, struct iscsi_info *info)
{
    int err;

    do {
        struct answers a = {{NULL}};

        p->doubted = false;
        err = learn(p, &a, info);
        for (enum question q = 0; q < QUESTIONS; q++)
            iscsi_control_put(p->lun, a.to[q]);
    } while (!err && p->doubted);
    if (!err)
        p->unsure = false;
    return err;
}

/* The first command of a session collects a unit attention on most targets, and
 * what is sent with it would have to be sent again. */
int
iscsi_setup(struct iscsi_path *p, struct iscsi_info *info)
{
    struct iscsi_control *first = create(Q_READY);
    int err = iscsi_login(p);

    if (!err)
        p->lun->logged_in = true;
    if (!err && first) {
        first->once = true;
        err = iscsi_control_here(p, &first, 1);
    }
    iscsi_control_put(p->lun, first);
    return err ? err : learn_surely(p, info);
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

void
iscsi_setup_adopt_locked(struct iscsi_lun *l, const struct iscsi_info *info)
{
    struct iscsi_info before = l->info;

    l->info = *info;
    if (info->mode_read)
        return;
    l->info.mode_read = before.mode_read;
    l->info.readonly = before.readonly;
    l->info.fua = before.fua;
    l->info.write_cache = before.write_cache;
}

void
iscsi_setup_again(struct iscsi_path *p)
{
    struct iscsi_lun *l = p->lun;
    struct iscsi_info shown;
    bool same;

    if (learn_surely(p, &shown))
        return;
    pthread_mutex_lock(&l->lock);
    same = iscsi_setup_same_locked(p, &shown);
    l->strangers += !same;
    p->indirect = shown.indirect;
    if (same)
        iscsi_setup_adopt_locked(l, &shown);
    pthread_cond_broadcast(&l->changed);
    pthread_mutex_unlock(&l->lock);
    if (same)
        lun_changed(l->owner);
}

int
iscsi_setup_mode(const struct lun_via *via)
{
    struct iscsi_lun *l = via->path->lun;
    struct iscsi_control *c = create(Q_MODE);
    int err;

    if (!c)
        return -ENOMEM;
    err = iscsi_control_run(via->path, via->nexus, c, via->deadline_ms);
    if (err != -ENOLINK && err != -ETIMEDOUT && err != -EBADE) {
        struct iscsi_info info;

        pthread_mutex_lock(&l->lock);
        info = l->info;
        parse_mode(c->in, length(c), &info);
        iscsi_setup_adopt_locked(l, &info);
        pthread_mutex_unlock(&l->lock);
        err = 0;
    }
    iscsi_control_put(l, c);
    return err;
}
