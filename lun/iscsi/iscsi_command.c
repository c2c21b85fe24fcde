/* SPDX-License-Identifier: BSD-3-Clause */
/* A request as SCSI commands: one for a read or a write, several for a long
 * trim or zero, a SYNCHRONIZE CACHE behind those that need it.
 *
 * Everything here runs in the path's thread, without the lock.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "lun/flushes.h"
#include "lun/iscsi/iscsi_impl.h"

#define CDB_FUA   0x08 /* byte 1 of READ and WRITE */
#define CDB_UNMAP 0x08 /* byte 1 of WRITE SAME */

/* ---- building ----------------------------------------------------------- */

static void
cdb_blocks16(struct iscsi_command *c, uint8_t opcode, uint8_t flags,
             uint64_t lba, uint32_t blocks)
{
    c->cdb[0] = opcode;
    c->cdb[1] = flags;
    scsi_set_uint64(&c->cdb[2], lba);
    scsi_set_uint32(&c->cdb[10], blocks);
    c->cdb_len = 16;
}

static void
build_data(struct iscsi_command *c, const struct iscsi_info *info,
           const struct iscsi_request *r)
{
    uint64_t at = r->io.offset + r->done;
    bool write = r->io.op == LUN_WRITE;
    bool fua = write && (r->io.flags & LUN_FUA) && info->fua;

    cdb_blocks16(c, write ? SCSI_OPCODE_WRITE16 : SCSI_OPCODE_READ16,
                 fua ? CDB_FUA : 0, at / info->block_size,
                 (uint32_t)(r->step / info->block_size));
    c->dir = write ? SCSI_XFER_WRITE : SCSI_XFER_READ;
    c->data = (unsigned char *)r->io.data + r->done;
    c->len = r->step;
}

/* One descriptor; SBC-4 5.35. */
static void
build_unmap(struct iscsi_command *c, const struct iscsi_info *info,
            struct iscsi_request *r)
{
    unsigned char *list = r->list;

    memset(list, 0, sizeof(r->list));
    scsi_set_uint16(&list[0], sizeof(r->list) - 2);
    scsi_set_uint16(&list[2], 16);
    scsi_set_uint64(&list[8], (r->io.offset + r->done) / info->block_size);
    scsi_set_uint32(&list[16], (uint32_t)(r->step / info->block_size));
    c->cdb[0] = SCSI_OPCODE_UNMAP;
    scsi_set_uint16(&c->cdb[7], sizeof(r->list));
    c->cdb_len = 10;
    c->dir = SCSI_XFER_WRITE;
    c->data = list;
    c->len = sizeof(r->list);
}

/* WRITE SAME where the target has it and reservations guard it; else plain
 * writes of zeroes. */
static void
build_zero(struct iscsi_command *c, const struct iscsi_lun *l,
           struct iscsi_request *r)
{
    const struct iscsi_info *info = &l->info;
    bool unmap = info->same_unmap && !(r->io.flags & LUN_NO_HOLE);

    c->dir = SCSI_XFER_WRITE;
    c->data = l->zeroes;
    cdb_blocks16(c, r->same ? SCSI_OPCODE_WRITE_SAME16 : SCSI_OPCODE_WRITE16,
                 r->same && unmap ? CDB_UNMAP : 0,
                 (r->io.offset + r->done) / info->block_size,
                 (uint32_t)(r->step / info->block_size));
    c->len = r->same ? info->block_size : r->step;
}

/* The whole LUN; SBC-4 5.33 and 5.34. */
static void
build_sync(struct iscsi_command *c, bool is16)
{
    c->dir = SCSI_XFER_NONE;
    if (is16) {
        cdb_blocks16(c, SCSI_OPCODE_SYNCHRONIZECACHE16, 0, 0, 0);
    } else {
        c->cdb[0] = SCSI_OPCODE_SYNCHRONIZECACHE10;
        c->cdb_len = 10;
    }
}

static uint64_t
smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static void
build(struct iscsi_command *c, const struct iscsi_lun *l,
      struct iscsi_request *r)
{
    const struct iscsi_info *info = &l->info;
    uint64_t left = r->io.count - r->done;

    memset(c, 0, sizeof(*c));
    r->same = r->sync16 = false;
    r->step = left;
    if (r->syncing) {
        r->step = 0;
        r->sync16 = !l->sync16_refused;
        build_sync(c, r->sync16);
    } else if (r->io.op == LUN_TRIM) {
        r->step = smaller(left, info->unmap_max);
        build_unmap(c, info, r);
    } else if (r->io.op == LUN_ZERO) {
        r->same = !l->same_refused &&
                  !(info->plain_only && l->opt->fence == LUN_FENCE_PR);
        r->step = smaller(left, r->same ? info->same_max : ISCSI_ZERO_MAX);
        build_zero(c, l, r);
    } else {
        r->step = smaller(left, info->max_io);
        build_data(c, info, r);
    }
}

/* ---- answers ------------------------------------------------------------ */

/* What concerns more than the command itself. */
static void
take_news(struct iscsi_path *p, const struct sense_verdict *v)
{
    struct iscsi_lun *l = p->lun;

    log_debug("lun %s: path %s: %s", l->opt->name, p->portal, v->text);
    if (v->news & SENSE_RESET)
        iscsi_path_doubt(p);
    if (v->news & SENSE_UNSURE)
        iscsi_same_doubt(p);
    if (v->news & SENSE_LOST) {
        l->losses++;
        flushes_lose(lun_flushes(l->owner), -EREMOTEIO);
    }
    if (v->news & SENSE_KEYS)
        LOCKED(&l->lock, l->check_keys = true;
               pthread_cond_broadcast(&l->changed));
}

/* RFC 7143 11.4.7.2: a length of two bytes leads the sense data.  libiscsi's
 * own reading of them takes a deferred error for the command's, and what is not
 * there for what lies in memory. */
static struct sense_verdict
judge_check_condition(const struct scsi_data *in)
{
    size_t told;

    if (!in->data || in->size < 2)
        return sense_judge_data(NULL, 0);
    told = scsi_get_uint16(in->data);
    return sense_judge_data(in->data + 2, smaller(told, (size_t)in->size - 2));
}

struct sense_verdict
iscsi_command_verdict(struct iscsi_path *p, int status,
                      const struct scsi_task *task)
{
    struct sense_verdict v;

    if (status == SCSI_STATUS_CHECK_CONDITION)
        v = judge_check_condition(&task->datain);
    else
        v = sense_judge_status((uint8_t)status);
    if (v.news)
        take_news(p, &v);
    return v;
}

static void
finish(struct iscsi_request *r, int error)
{
    r->result = error;
    TAILQ_INSERT_TAIL(&r->path->finished, r, finished);
}

static bool
needs_sync(const struct iscsi_lun *l, const struct iscsi_request *r)
{
    if (r->syncing || !(r->io.flags & LUN_FUA) || !lun_op_writes(r->io.op))
        return false;
    return r->io.op != LUN_WRITE || !l->info.fua;
}

/* The cache was flushed.  If the target has lost acknowledged writes meanwhile,
 * a request that is to be durable begins anew, since it may be one of them;
 * a LUN_FLUSH learns of it from flushes.h. */
static void
synced(struct iscsi_path *p, struct iscsi_request *r)
{
    if (r->io.op == LUN_FLUSH || r->losses == p->lun->losses) {
        finish(r, 0);
    } else if (++r->retries > ISCSI_RETRIES_MAX) {
        finish(r, -EREMOTEIO);
    } else {
        r->done = 0;
        r->syncing = false;
        iscsi_command_start(p, r);
    }
}

/* A command was carried out: the next one, or the end. */
static void
advance(struct iscsi_path *p, struct iscsi_request *r)
{
    r->done += r->step;
    r->tries = 0;
    if (r->syncing) {
        synced(p, r);
    } else if (r->done < r->io.count) {
        iscsi_command_start(p, r);
    } else if (needs_sync(p->lun, r)) {
        r->syncing = true;
        iscsi_command_start(p, r);
    } else {
        finish(r, 0);
    }
}

static void
complain(struct iscsi_path *p, const struct iscsi_request *r, const char *why)
{
    unsigned withheld;

    if (limit_allow(&p->complaints, clock_ms(), &withheld))
        log_warning("lun %s: path %s: request at %llu, %llu bytes: %s",
                    p->lun->opt->name, p->portal,
                    (unsigned long long)r->io.offset,
                    (unsigned long long)r->io.count, why);
}

static void
failed(struct iscsi_path *p, struct iscsi_request *r,
       const struct sense_verdict *v)
{
    bool unknown = v->error == -EOPNOTSUPP || v->error == -EINVAL;

    if (r->same && (unknown || v->action == SENSE_RETRY)) {
        p->lun->same_refused = true; /* write zeroes instead */
        iscsi_command_start(p, r);
    } else if (r->sync16 && unknown) {
        p->lun->sync16_refused = true; /* the shorter one, which is older */
        iscsi_command_start(p, r);
    } else if (r->syncing && v->error == -EOPNOTSUPP) {
        advance(p, r); /* neither of them: there is no cache (as Linux' sd) */
    } else {
        if (v->error != -EBADE)
            complain(p, r, v->text);
        r->io.flush_failed = r->syncing;
        finish(r, v->error);
    }
}

static void
again(struct iscsi_path *p, struct iscsi_request *r,
      const struct sense_verdict *v)
{
    if (++r->tries > ISCSI_TRIES_MAX) {
        iscsi_path_trouble(p, "does not stop to answer \"%s\"", v->text);
    } else if (v->action == SENSE_RETRY &&
               (r->syncing || ++r->retries > ISCSI_RETRIES_MAX)) {
        /* of a flush the first answer counts: what could not be written may
         * be given up by the next one */
        failed(p, r, v);
    } else if (v->action != SENSE_LATER) {
        iscsi_command_start(p, r);
    } else {
        r->resume_ms = clock_ms() + ISCSI_PAUSE_MS;
        p->waiting++;
    }
}

/* With GOOD, a residual says that not all data was transferred, or more wanted:
 * what became of the rest is unknown, and Linux repeats it
 * (scsi_finish_command(), scsi_io_completion()).  Of an UNMAP or a WRITE SAME
 * it believes GOOD alone (sd_done()), since there are targets that do not count
 * their lists: tgtd always has a residual for an UNMAP.  That is right for a
 * trim, which promises nothing of what is read afterwards, but not for zeroes.
 */
static bool
incomplete(const struct iscsi_request *r, const struct scsi_task *task)
{
    return task->residual_status != SCSI_RESIDUAL_NO_RESIDUAL &&
           task->residual > 0 && !r->syncing && r->io.op != LUN_TRIM;
}

static void
answered(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct iscsi_request *r = opaque;
    struct iscsi_path *p = r->path;
    struct scsi_task *task = r->task;
    bool whole = !incomplete(r, task);
    struct sense_verdict v;

    (void)data;
    r->task = NULL;
    if (p->closing || status > 0xFF) {
        /* no answer: it counts as still in the target */
        if (!p->closing)
            iscsi_path_trouble(p, "%s", iscsi_get_error(ctx));
        scsi_free_scsi_task(task);
        return;
    }
    p->heard_ms = clock_ms();
    v = iscsi_command_verdict(p, status, task);
    scsi_free_scsi_task(task);
    r->in_target = false;
    if (v.action == SENSE_DONE && !whole)
        v = (struct sense_verdict){SENSE_RETRY, -EREMOTEIO, 0,
                                   "good, but not all data was transferred"};
    if (iscsi_same_first(p, NULL) && v.action != SENSE_LATER &&
        (v.action == SENSE_DONE || !r->syncing))
        v = (struct sense_verdict){SENSE_AGAIN, 0, 0,
                                   "perhaps another LUN has answered"};
    switch (v.action) {
    case SENSE_DONE:
        advance(p, r);
        break;
    case SENSE_FAIL:
        failed(p, r, &v);
        break;
    case SENSE_RETRY:
    case SENSE_AGAIN:
    case SENSE_LATER:
        again(p, r, &v);
        break;
    case SENSE_PATH: /* another path takes it when this one has ended */
        LOCKED(&p->lun->lock, p->refused_ms = p->heard_ms);
        iscsi_path_trouble(p, "%s", v.text);
        break;
    }
}

/* ---- sending ------------------------------------------------------------ */

struct scsi_task *
iscsi_command_send(const struct iscsi_path *p, const struct iscsi_command *c,
                   iscsi_command_cb cb, void *opaque)
{
    struct iscsi_data out = {.size = c->len, .data = c->data};
    struct scsi_task *task = scsi_create_task(
        (int)c->cdb_len, (unsigned char *)c->cdb, c->dir, (int)c->len);

    if (!task)
        return NULL;
    if ((c->dir == SCSI_XFER_READ &&
         scsi_task_add_data_in_buffer(task, (int)c->len, c->data) != 0) ||
        iscsi_scsi_command_async(p->ctx, p->number, task, cb,
                                 c->dir == SCSI_XFER_WRITE ? &out : NULL,
                                 opaque) != 0) {
        scsi_free_scsi_task(task);
        return NULL;
    }
    return task;
}

void
iscsi_command_start(struct iscsi_path *p, struct iscsi_request *r)
{
    struct iscsi_command c;

    r->resume_ms = 0;
    if (iscsi_same_first(p, NULL)) {
        r->resume_ms = 1;
        p->waiting++;
        return;
    }
    if (r->io.op == LUN_FLUSH)
        r->syncing = true;
    if (r->done == 0 && !r->syncing)
        r->losses = p->lun->losses;
    build(&c, p->lun, r);
    r->task = iscsi_command_send(p, &c, answered, r);
    if (!r->task) {
        /* nothing left: it goes to another path */
        iscsi_path_trouble(p, "cannot send: %s", iscsi_get_error(p->ctx));
        return;
    }
    r->in_target = true;
    r->sent_ms = clock_ms();
}
