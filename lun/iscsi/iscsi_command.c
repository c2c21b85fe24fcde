/* SPDX-License-Identifier: BSD-3-Clause */
/* A request as SCSI commands: one for a read or a write, several for a long
 * trim or zero, a SYNCHRONIZE CACHE behind those that need it.
 *
 * A command that fails is tried a few times on each path.  A request's failure
 * is not a path's failure, so nothing here fails a path.  If the target's
 * answer is not final, the request then comes back with -EBUSY, and its owner
 * decides how long it waits (lun/course.h).
 *
 * Everything here runs in the path's thread, which does not hold the lock.
 */
#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "common/log.h"
#include "lun/disk/kept.h"
#include "lun/disk/quirk.h"
#include "lun/iscsi/iscsi_impl.h"

#define CDB_FUA    0x08 /* byte 1 of READ and WRITE */
#define CDB_UNMAP  0x08 /* byte 1 of WRITE SAME */
#define PATH_TRIES 4 /* of one command on one path, after 10, 40 and 160 ms */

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
           struct iscsi_request *r)
{
    uint64_t at = r->io.offset + r->done;
    bool write = r->io.op == LUN_WRITE;
    bool fua = write && (r->io.flags & LUN_FUA) && info->fua;

    r->cached |= !fua;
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
build_zero(struct iscsi_command *c, const struct iscsi_path *p,
           struct iscsi_request *r)
{
    const struct iscsi_info *info = &p->info;
    bool unmap = info->same_unmap && !(r->io.flags & LUN_NO_HOLE);

    c->dir = SCSI_XFER_WRITE;
    c->data = p->lun->zeroes;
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

static void
build(struct iscsi_command *c, const struct iscsi_path *p,
      struct iscsi_request *r)
{
    const struct iscsi_lun *l = p->lun;
    const struct iscsi_info *info = &p->info;
    uint64_t left = r->io.count - r->done;

    memset(c, 0, sizeof(*c));
    r->same = r->sync16 = false;
    r->step = left;
    c->lengthy = r->syncing || r->io.op == LUN_TRIM || r->io.op == LUN_ZERO;
    if (r->syncing) {
        r->step = 0;
        r->sync16 = !l->sync16_refused;
        build_sync(c, r->sync16);
    } else if (r->io.op == LUN_TRIM) {
        r->step = MIN(left, info->unmap_max);
        build_unmap(c, info, r);
    } else if (r->io.op == LUN_ZERO) {
        r->same = !l->same_refused &&
                  !(info->plain_only && l->opt->fence == LUN_FENCE_PR);
        r->step = MIN(left, r->same ? info->same_max : ISCSI_ZERO_MAX);
        build_zero(c, p, r);
    } else {
        r->step = MIN(left, info->max_io);
        build_data(c, info, r);
    }
}

/* ---- answers ------------------------------------------------------------ */

static void
finish(struct iscsi_request *r, int error)
{
    r->result = error;
    TAILQ_INSERT_TAIL(&r->path->finished, r, finished);
}

static bool
needs_sync(const struct iscsi_request *r)
{
    if (r->syncing || !(r->io.flags & LUN_FUA) || !lun_op_writes(r->io.op))
        return false;
    return r->io.op != LUN_WRITE || r->cached;
}

static bool
may_have_cache(const struct iscsi_info *info)
{
    return info->write_cache || !info->mode_read;
}

/* A command was carried out: the next one, or the end.  If the target has lost
 * acknowledged writes meanwhile, a request that is to be durable may be one of
 * them.  A LUN_FLUSH learns of the loss from flushes.h. */
static void
advance(struct iscsi_path *p, struct iscsi_request *r)
{
    r->done += r->step;
    r->tries = 0;
    if ((r->io.op == LUN_WRITE || r->io.op == LUN_ZERO) &&
        !(r->io.flags & LUN_FUA) && may_have_cache(&p->info))
        iscsi_task_unflushed(p->lun, ISCSI_UNFLUSHED_ADD);
    if (r->syncing) {
        bool lost = r->io.op != LUN_FLUSH && r->losses != p->lun->losses;

        finish(r, lost ? -EBUSY : 0);
    } else if (r->done < r->io.count || needs_sync(r)) {
        r->syncing = r->done == r->io.count;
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

/* An optional command that the target does not take has a substitute. */
static bool
substitute(struct iscsi_path *p, struct iscsi_request *r,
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
        return false;
    }
    return true;
}

/* Is it an answer that dm-multipath passes up?  LIO's error for any failure of
 * its disk is none, but a flush that gets it from LIO may have lost data. */
static bool
is_final(const struct iscsi_request *r, const struct sense_verdict *v)
{
    const struct iscsi_info *info = &r->path->info;

    if (v->error == -EIO) {
        struct lun_array a = kept_names(info->inquiry, sizeof(info->inquiry));

        return r->syncing && v->action == SENSE_FAIL &&
               quirk_is_lio(a.vendor, info->id);
    }
    return v->action == SENSE_FAIL || v->action == SENSE_RETRY;
}

static void
fail(struct iscsi_path *p, struct iscsi_request *r,
     const struct sense_verdict *v)
{
    r->tries = 0;
    if (substitute(p, r, v))
        return;
    if (v->error != -EBADE)
        complain(p, r, v->text);
    r->io.flush_failed = r->syncing && is_final(r, v);
    finish(r, is_final(r, v) ? v->error : -EBUSY);
}

static void
pause_request(struct iscsi_path *p, struct iscsi_request *r, unsigned ms)
{
    r->resume_ms = clock_ms() + ms;
    p->waiting++;
}

/* Hands r to a path that it has not tried, if there is one. */
static void
move_or_fail(struct iscsi_path *p, struct iscsi_request *r,
             const struct sense_verdict *v)
{
    r->tried |= 1U << p->index;
    r->moves = LOCKED(&p->lun->lock, iscsi_route_elsewhere_locked(p->lun, r));
    if (r->moves)
        finish(r, 0);
    else
        fail(p, r, v);
}

/* Of a flush the first final answer counts, because the next flush may succeed
 * without the data.  A hardware error may be that of one port. */
static void
retry(struct iscsi_path *p, struct iscsi_request *r,
      const struct sense_verdict *v)
{
    bool repeats = v->action != SENSE_FAIL && v->action != SENSE_PATH;

    if (v->action == SENSE_PATH) {
        p->challenged = true; /* it fails if TEST UNIT READY gets that too */
        LOCKED(&p->lun->lock, iscsi_route_avoid_locked(p, ISCSI_SHUN_MS));
    }
    if (is_final(r, v) && (r->syncing || (!repeats && v->error != -EREMOTEIO)))
        fail(p, r, v);
    else if (!repeats || (++r->tries >= PATH_TRIES && !p->unsure))
        move_or_fail(p, r, v);
    else if (v->action == SENSE_AGAIN && (r->tries == 1 || p->unsure))
        iscsi_command_start(p, r);
    else
        pause_request(p, r, (unsigned)ISCSI_PAUSE_MS << 2 * (r->tries - 1));
}

/* Unless it timed out, it waits for the next round.  There it is dropped if it
 * was abandoned, or moved if the path is stalled. */
static void
aborted(struct iscsi_path *p, struct iscsi_request *r)
{
    static const struct sense_verdict timeout = {SENSE_LATER, 0, 0,
                                                 "timed out and was aborted"};

    if (r->task.abort == ISCSI_ABORT_TIMEOUT)
        move_or_fail(p, r, &timeout);
    else
        pause_request(p, r, 0);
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

/* Must v be known to come from our LUN?  A failed flush is believed anyway. */
static bool
needs_identity(const struct iscsi_request *r, const struct sense_verdict *v)
{
    return v->action == SENSE_DONE ||
           (!r->syncing &&
            (v->action == SENSE_FAIL || v->action == SENSE_RETRY));
}

static void
ended(struct iscsi_task *t, const struct sense_verdict *v,
      const struct scsi_task *scsi)
{
    static const struct sense_verdict partial = {
        SENSE_RETRY, -EIO, 0, "good, but not all data was transferred"};
    struct iscsi_request *r =
        (struct iscsi_request *)((char *)t -
                                 offsetof(struct iscsi_request, task));
    struct iscsi_path *p = r->path;

    r->in_target = false;
    if (!v) {
        aborted(p, r);
        return;
    }
    if (v->action == SENSE_DONE) {
        p->request_ms = p->heard_ms - t->sent_ms;
        v = incomplete(r, scsi) ? &partial : v;
    }
    if (needs_identity(r, v) && iscsi_same_first(p, NULL))
        iscsi_command_start(p, r);
    else if (v->action == SENSE_DONE)
        advance(p, r);
    else
        retry(p, r, v);
}

/* ---- sending ------------------------------------------------------------ */

void
iscsi_command_start(struct iscsi_path *p, struct iscsi_request *r)
{
    static const struct sense_verdict attentions = {
        SENSE_AGAIN, 0, 0, "a unit attention on every try"};
    struct iscsi_command c;

    r->resume_ms = 0;
    if (r->io.pause_ms > 0 || iscsi_same_first(p, NULL)) {
        pause_request(p, r, r->io.pause_ms);
        r->io.pause_ms = 0;
        return;
    }
    if (r->tries >= PATH_TRIES) { /* it has waited for the verification */
        move_or_fail(p, r, &attentions);
        iscsi_path_wake(p);
        return;
    }
    if (r->io.op == LUN_FLUSH)
        r->syncing = true;
    if (r->done == 0 && !r->syncing)
        r->losses = p->lun->losses;
    build(&c, p, r);
    r->task.ended = ended;
    if (iscsi_task_send(p, &r->task, &c) < 0) {
        /* nothing left: it goes to another path */
        iscsi_path_trouble(p, "cannot send: %s", iscsi_get_error(p->ctx));
        return;
    }
    r->in_target = true;
}
