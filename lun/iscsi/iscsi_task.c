/* SPDX-License-Identifier: BSD-3-Clause */
/* The SCSI commands in flight on a session, each with a deadline.
 *
 * A command ends in one of three ways:
 *
 *   1. The target completes it.
 *   2. The target confirms an ABORT TASK for it.  The command cannot take
 *      effect any more, so its owner may send it again on the same session.
 *      That needs no fence and disturbs no other host.
 *   3. The session ends, for example because an abort was refused or timed out.
 *      A write then waits until the session is fenced (iscsi_fence.c).
 *
 * A command that is believed lost is never sent again without 2 or 3: it may
 * only be slow, and would then land on top of newer data.  The same goes for a
 * command that fails by its iSCSI response code, which does not complete it.
 *
 * Everything here runs in the path's thread, without the lock.
 *
 * source:  RFC 7143 11.4.3, 11.5 and 11.6; SAM-5 5.6 and 7.2
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/log.h"
#include "lun/flushes.h"
#include "lun/iscsi/iscsi_pr.h"
#include "lun/wall_clock.h"

/* ---- completion --------------------------------------------------------- */

/* RFC 7143 11.4.7.2: a length of two bytes leads the sense data.  libiscsi's
 * own reading of them takes a deferred error for the command's, and what is not
 * there for what lies in memory. */
static struct sense_verdict
judge(int status, const struct scsi_data *in)
{
    size_t told, there;

    if (status != SCSI_STATUS_CHECK_CONDITION)
        return sense_judge_status((uint8_t)status);
    if (!in->data || in->size < 2)
        return sense_judge_data(NULL, 0);
    told = scsi_get_uint16(in->data);
    there = (size_t)in->size - 2;
    return sense_judge_data(in->data + 2, told < there ? told : there);
}

/* Some arrays greet every new session with a power-on.  A session that is older
 * than the unflushed writes shows that the array ran, if it still answers. */
static bool
find_older_session(const struct iscsi_path *p, struct flushes *f)
{
    struct iscsi_lun *l = p->lun;

    SCOPED_LOCK(&l->lock);
    for (size_t i = 0; i < l->npaths && !p->serving; i++) {
        struct iscsi_path *other = &l->paths[i];

        if (other->nexus && other->written <= f->flushed) {
            if (!other->vouch_ms)
                flushes_doubt(f);
            other->vouch_ms = clock_ms();
            return true;
        }
    }
    return false;
}

/* Creates the file if necessary, and sets its time. */
static void
stamp(const char *path, int64_t ms)
{
    struct timespec t = {ms / 1000, ms % 1000 * 1000000};
    SCOPED_FD fd = shared_open(path, O_WRONLY | O_CREAT, 0644);

    if (fd >= 0)
        (void)futimens(fd, (struct timespec[]){t, t});
}

/* An array may report a power-on to only one session of a host, so the time of
 * the last report is that of a file.  It concerns p if it is not older than the
 * last answer on p's previous session. */
static bool
share_power_on(const struct iscsi_path *p, bool reported)
{
    const struct lun_options *opt = p->lun->opt;
    char path[PATH_MAX];
    struct stat st;

    if (!opt->rundir)
        return reported;
    snprintf(path, sizeof(path), "%s/%s.power-on", opt->rundir, opt->name);
    if (reported)
        stamp(path, wall_ms());
    return reported || (p->served_ms && stat(path, &st) == 0 &&
                        wall_ms() - wall_ms_of(st.st_mtim) <=
                            (int64_t)(clock_real_ms() - p->served_ms) + 2);
}

static void
name_unflushed(const struct lun_options *opt, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s.%s.unflushed", opt->rundir, opt->name,
             opt->process);
}

static void
name_power_loss(const struct lun_options *opt, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s.power-loss", opt->rundir, opt->name);
}

void
iscsi_task_unflushed(struct iscsi_lun *l, enum iscsi_unflushed what)
{
    struct flushes *f = lun_flushes(l->owner);
    char path[PATH_MAX];

    if ((what == ISCSI_UNFLUSHED_ADD && f->written++ > 0) || !l->opt->rundir)
        return;
    name_unflushed(l->opt, path);
    if (what == ISCSI_UNFLUSHED_INHERIT)
        f->written += access(path, F_OK) == 0;
    else if (what == ISCSI_UNFLUSHED_SEEN)
        (void)utimensat(AT_FDCWD, path, NULL, AT_SYMLINK_NOFOLLOW);
    else if (what == ISCSI_UNFLUSHED_CLOSE && f->written > 0 &&
             f->flushed == f->written)
        unlink(path);
    else if (what == ISCSI_UNFLUSHED_ADD &&
             mknod(path, S_IFREG | 0600, 0) < 0 &&
             (!shared_reclaimed() || mknod(path, S_IFREG | 0600, 0) < 0) &&
             errno != EEXIST)
        log_warning("lun %s: cannot create %s: %s; after a restart, a lost "
                    "array cache may go unreported",
                    l->opt->name, path, strerror(errno));
}

static void
lose_cache(struct iscsi_lun *l, struct flushes *f)
{
    l->losses++;
    flushes_cover(f, f->written); /* the other paths report it too */
    flushes_presume_lost(f, -EREMOTEIO);
}

/* returns: by clock_real_ms, the last answer on any session that has ended; 0 if
 * there is none, or a session from before then is still there */
static uint64_t
outage_ms(struct iscsi_lun *l)
{
    uint64_t ms = 0;

    SCOPED_LOCK(&l->lock);
    for (size_t i = 0; i < l->npaths; i++)
        ms = MAX(ms, l->paths[i].served_ms);
    for (size_t i = 0; i < l->npaths; i++)
        if (l->paths[i].nexus && l->paths[i].login_ms <= ms)
            return 0;
    return ms;
}

/* A starting process cannot tell a power loss from a greeting.  A process that
 * has lost its sessions to it can, and records when the array last answered. */
static void
record_power_loss(const struct iscsi_path *p)
{
    uint64_t answered_ms = p->serving ? clock_real_ms() : outage_ms(p->lun);
    char path[PATH_MAX];
    struct stat st;
    int64_t ms;

    if (!p->lun->opt->rundir || answered_ms == 0)
        return;
    ms = wall_ms() - (int64_t)(clock_real_ms() - answered_ms);
    name_power_loss(p->lun->opt, path);
    if (stat(path, &st) < 0 || wall_ms_of(st.st_mtim) < ms)
        stamp(path, ms);
}

/* Was a loss recorded after the predecessor last knew that the array ran? */
static bool
missed_power_loss(struct iscsi_lun *l)
{
    char path[PATH_MAX];
    struct stat unflushed, loss;

    if (!l->opt->rundir || LOCKED(&l->lock, l->known))
        return false;
    name_unflushed(l->opt, path);
    if (stat(path, &unflushed) < 0)
        return false;
    name_power_loss(l->opt, path);
    return stat(path, &loss) == 0 &&
           wall_ms_of(loss.st_mtim) > wall_ms_of(unflushed.st_mtim);
}

void
iscsi_task_logged_in(struct iscsi_path *p)
{
    if (missed_power_loss(p->lun))
        lose_cache(p->lun, lun_flushes(p->lun->owner));
    iscsi_task_power_on(p, false);
    iscsi_task_unflushed(p->lun, ISCSI_UNFLUSHED_SEEN);
}

void
iscsi_task_power_on(struct iscsi_path *p, bool reported)
{
    struct flushes *f = lun_flushes(p->lun->owner);

    if (reported)
        record_power_loss(p);
    if (share_power_on(p, reported) && f->flushed != f->written &&
        !find_older_session(p, f))
        lose_cache(p->lun, f);
}

void
iscsi_task_vouch(struct iscsi_path *p, uint64_t sent_ms)
{
    struct iscsi_lun *l = p->lun;
    struct flushes *f;
    bool due;

    LOCKED(&l->lock, due = p->vouch_ms && p->vouch_ms < sent_ms,
           p->vouch_ms = due ? 0 : p->vouch_ms);
    if (!due)
        return;
    f = lun_flushes(l->owner); /* a session of ctl/nexus has no owner */
    if (sent_ms == CLOCK_NEVER && !l->stopping && f->flushed != f->written)
        lose_cache(l, f);
    flushes_judge(f, 0);
}

/* What concerns more than the command itself. */
static void
take_news(const struct iscsi_task *t, const struct sense_verdict *v)
{
    struct iscsi_path *p = t->path;
    struct iscsi_lun *l = p->lun;

    log_debug("lun %s: path %s: %s", l->opt->name, p->portal, v->text);
    if (v->news & SENSE_UNSURE)
        iscsi_same_doubt(p);
    if (v->news & SENSE_RESET)
        iscsi_task_cleared(p, t->number, ISCSI_ABORT_CLEARED);
    if (v->news & SENSE_DROPPED)
        iscsi_task_cleared(p, t->number, ISCSI_ABORT_DROPPED);
    if (v->news & SENSE_POWER)
        iscsi_task_power_on(p, true);
    if (v->news & SENSE_LOST) {
        l->losses++;
        flushes_lose(lun_flushes(l->owner), -EREMOTEIO);
    }
    if (v->news & SENSE_KEYS)
        LOCKED(&l->lock, l->check_keys = true;
               pthread_cond_broadcast(&l->changed));
}

/* Only a range of blocks has a fixed length. */
static bool
lacks_data(const struct iscsi_task *t, const struct scsi_task *scsi)
{
    size_t least = scsi->cdb[0] == SCSI_OPCODE_READ16 ? t->reply.len
                                                      : MIN(t->reply.len, 1);

    return t->reply.received < least &&
           (scsi->residual_status != SCSI_RESIDUAL_UNDERFLOW ||
            scsi->residual == 0);
}

static void
completed(struct iscsi_task *t, int status, const struct scsi_task *scsi)
{
    struct iscsi_path *p = t->path;
    struct sense_verdict v = judge(status, &scsi->datain);

    if (lacks_data(t, scsi) && v.action == SENSE_DONE)
        v = (struct sense_verdict){SENSE_RETRY, -EIO, 0,
                                   "good, but no data has arrived"};
    p->heard_ms = clock_ms();
    if (v.news)
        take_news(t, &v);
    if (v.action == SENSE_DONE || v.action == SENSE_FAIL ||
        v.action == SENSE_RETRY)
        iscsi_watch_completed(p, t);
    t->ended(t, &v, scsi);
}

static void
ended(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    static const struct sense_verdict failed = {
        SENSE_RETRY, -EIO, 0, "target failure (iSCSI response code)"};
    struct iscsi_task *t = opaque;
    struct iscsi_path *p = t->path;
    struct scsi_task *scsi = t->scsi;
    bool aborted = p->abort.task == t && p->abort.confirmed &&
                   status == SCSI_STATUS_CANCELLED;

    (void)data;
    t->scsi = NULL;
    TAILQ_REMOVE(&p->tasks, t, link);
    iscsi_reply_remove(&t->reply);
    if (p->abort.task == t)
        p->abort.task = NULL;
    if (p->closing)
        ; /* it counts as still in the target */
    else if (aborted && t->abort == ISCSI_ABORT_FAILED)
        t->ended(t, &failed, scsi);
    else if (aborted)
        t->ended(t, NULL, NULL);
    else if (status > 0xFF)
        iscsi_path_trouble(p, "%s", iscsi_get_error(ctx));
    else
        completed(t, status, scsi);
    scsi_free_scsi_task(scsi);
}

/* ---- sending ------------------------------------------------------------ */

struct scsi_task *
iscsi_command_send(const struct iscsi_path *p, const struct iscsi_command *c,
                   struct iscsi_reply *reply, iscsi_command_cb cb, void *opaque)
{
    struct iscsi_data out = {.size = c->len, .data = c->data};
    struct scsi_task *task = scsi_create_task(
        (int)c->cdb_len, (unsigned char *)c->cdb, c->dir, (int)c->len);

    if (!task)
        return NULL;
    /* Without a buffer, libiscsi refuses the receiver's empty Data-In PDUs. */
    if ((c->dir == SCSI_XFER_READ &&
         scsi_task_add_data_in_buffer(task, (int)c->len, c->data) != 0) ||
        iscsi_scsi_command_async(p->ctx, p->number, task, cb,
                                 c->dir == SCSI_XFER_WRITE ? &out : NULL,
                                 opaque) != 0) {
        scsi_free_scsi_task(task);
        return NULL;
    }
    *reply = (struct iscsi_reply){
        .tag = task->itt,
        .data = c->data,
        .len = c->dir == SCSI_XFER_READ ? c->len : 0,
    };
    iscsi_receiver_add(p->receiver, reply);
    return task;
}

int
iscsi_task_send(struct iscsi_path *p, struct iscsi_task *t,
                const struct iscsi_command *c)
{
    t->scsi = iscsi_command_send(p, c, &t->reply, ended, t);
    if (!t->scsi)
        return -ENOMEM;
    t->path = p;
    t->number = ++p->last_task;
    t->sent_ms = clock_ms();
    t->deadline_ms =
        t->sent_ms + (c->lengthy ? ISCSI_LENGTHY_MS : ISCSI_COMMAND_MS);
    t->writes = c->dir == SCSI_XFER_WRITE;
    t->abort = ISCSI_ABORT_NONE;
    TAILQ_INSERT_TAIL(&p->tasks, t, link);
    return 0;
}

/* ---- aborting ----------------------------------------------------------- */

void
iscsi_task_abort(struct iscsi_task *t, enum iscsi_abort why)
{
    if (t->abort == ISCSI_ABORT_NONE || t->abort == ISCSI_ABORT_DROPPED)
        t->abort = why;
}

/* tgt completes every command in a reset.  An abort would also take the place
 * of the reset that waits for the command, which then never completes
 * (abort_cmd() in usr/target.c). */
void
iscsi_task_cleared(struct iscsi_path *p, uint64_t number, enum iscsi_abort how)
{
    struct iscsi_task *t;

    TAILQ_FOREACH(t, &p->tasks, link)
        if (t->number < number && !p->info.plain_only)
            iscsi_task_abort(t, how);
}

static void
abort_answered(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct iscsi_path *p = opaque;

    (void)ctx;
    if (p->closing)
        return;
    p->heard_ms = clock_ms();
    if (iscsi_task_function_done(status, data) || !p->abort.task)
        p->abort.confirmed = true;
    else
        iscsi_path_trouble(p, "a command is lost, and ABORT TASK is refused");
}

bool
iscsi_task_function_done(int status, const void *data)
{
    enum {
        COMPLETE = 0,
        NO_TASK = 1
    };
    uint32_t response;

    if (status != SCSI_STATUS_GOOD || !data)
        return false;
    memcpy(&response, data, sizeof(response));
    return response == COMPLETE || response == NO_TASK;
}

/* libiscsi sends an abort ahead of the commands that it has queued, and keeps
 * the queued data of a task that is cancelled.  So both wait until nothing is
 * queued, and no new request is taken meanwhile. */
static bool
all_sent(struct iscsi_path *p)
{
    iscsi_path_flush(p);
    p->abort.waits = iscsi_out_queue_length(p->ctx) > 0 ||
                     (iscsi_which_events(p->ctx) & POLLOUT);
    return !p->abort.waits && p->trouble[0] == '\0';
}

static struct iscsi_task *
next_to_abort(struct iscsi_path *p, uint64_t now_ms)
{
    struct iscsi_task *t;

    TAILQ_FOREACH(t, &p->tasks, link) {
        if (t->reply.failure != 0)
            iscsi_task_abort(t, ISCSI_ABORT_FAILED);
        if (now_ms >= t->deadline_ms)
            iscsi_task_abort(t, ISCSI_ABORT_TIMEOUT);
        if (t->abort != ISCSI_ABORT_NONE)
            return t;
    }
    return NULL;
}

/* After a reset, which is trusted on every array, an abort only confirms that
 * the command is gone.  Any other abort of a write has to end it. */
static void
begin_abort(struct iscsi_path *p, struct iscsi_task *t)
{
    if (t->writes && t->abort != ISCSI_ABORT_CLEARED &&
        !iscsi_reserve_aborts(p->lun)) {
        if (t->abort == ISCSI_ABORT_TIMEOUT)
            iscsi_path_trouble(p, "a write timed out");
        else if (t->abort == ISCSI_ABORT_FAILED)
            iscsi_path_trouble(p, "a write failed with iSCSI response %02Xh",
                               t->reply.failure);
        else if (t->abort == ISCSI_ABORT_ABANDONED)
            LOCKED(&p->lun->lock,
                   iscsi_path_drop_locked(p, ISCSI_RENEW,
                                          "it holds abandoned writes"));
        t->abort = ISCSI_ABORT_NONE;
        return;
    }
    if (iscsi_task_mgmt_abort_task_async(p->ctx, t->scsi, abort_answered, p))
        iscsi_path_trouble(p, "cannot send ABORT TASK: %s",
                           iscsi_get_error(p->ctx));
    p->abort.task = t;
    p->abort.sent = true;
}

/* One abort at a time: a target need not accept more (RFC 7143 4.2.2.1). */
void
iscsi_task_tend(struct iscsi_path *p, uint64_t now_ms)
{
    struct iscsi_task *t;

    if (p->abort.confirmed && (!p->abort.task || all_sent(p))) {
        if (p->abort.task)
            iscsi_scsi_cancel_task(p->ctx, p->abort.task->scsi);
        p->abort = (struct iscsi_aborting){0};
        iscsi_path_wake(p);
    }
    if (p->abort.since_ms && now_ms - p->abort.since_ms >= ISCSI_ABORT_MS)
        iscsi_path_trouble(p, "ABORT TASK: no answer");
    if (p->abort.sent || p->trouble[0] != '\0')
        return;
    t = iscsi_control_resetting(p, now_ms) ? NULL : next_to_abort(p, now_ms);
    if (t && p->abort.since_ms == 0)
        p->abort.since_ms = now_ms;
    if (t && !all_sent(p))
        return;
    if (t)
        begin_abort(p, t);
    if (!p->abort.sent)
        p->abort = (struct iscsi_aborting){0};
}
