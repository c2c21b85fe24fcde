/* SPDX-License-Identifier: BSD-3-Clause */
/* Commands of the backend's own: asked for by any thread, sent by a path's.
 *
 * A control is meant for one nexus and is never sent on another one: a
 * REGISTER that wandered to a later login would let old writes in.
 */
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "common/thread.h"
#include "lun/iscsi/iscsi_impl.h"

/* TEST UNIT READYs in flight: with ISCSI_DEPTH they must fit a target's window.
 */
#define TESTS_MAX 12
/* between the tries of a control while its path serves */
#define PAUSE_MAX_MS 100

struct iscsi_control *
iscsi_control_create(const char *name, const uint8_t *cdb, size_t cdb_len,
                     size_t in_max)
{
    struct iscsi_control *c = calloc(1, sizeof(*c) + in_max);

    if (!c)
        return NULL;
    c->name = name;
    c->refs = 1;
    if (cdb_len > 0)
        memcpy(c->command.cdb, cdb, cdb_len);
    c->command.cdb_len = cdb_len;
    c->command.dir = in_max > 0 ? SCSI_XFER_READ : SCSI_XFER_NONE;
    c->command.data = c->in;
    c->command.len = c->in_max = in_max;
    c->lun_reset = cdb_len == 0;
    return c;
}

static void
put_locked(struct iscsi_control *c)
{
    if (--c->refs == 0)
        free(c);
}

void
iscsi_control_put(struct iscsi_lun *l, struct iscsi_control *c)
{
    if (!c)
        return;
    SCOPED_LOCK(&l->lock);
    put_locked(c);
}

/* ---- answers, in the path's thread -------------------------------------- */

static void
done_locked(struct iscsi_path *p, struct iscsi_control *c, int error)
{
    if (c->reset_no == p->lun->reset_open)
        p->lun->reset_open = 0;
    if (c->reset_no && !error)
        p->lun->reset_done = c->reset_no;
    if (c->victim)
        aborts_ended(&p->lun->aborts, c->victim, error, clock_ms());
    c->error = error;
    c->done = true;
    pthread_cond_broadcast(&p->lun->changed);
    put_locked(c);
}

static void
finish(struct iscsi_path *p, struct iscsi_control *c, int error)
{
    STAILQ_REMOVE(&p->issued, c, iscsi_control, link);
    SCOPED_LOCK(&p->lun->lock);
    done_locked(p, c, error);
}

static void
send_again(struct iscsi_path *p, struct iscsi_control *c)
{
    STAILQ_REMOVE(&p->issued, c, iscsi_control, link);
    iscsi_control_start(p, c);
}

static void
judge(struct iscsi_path *p, struct iscsi_control *c)
{
    enum sense_action action = c->verdict.action;
    bool spent =
        ++c->tries > (c->optional ? ISCSI_RETRIES_MAX : ISCSI_TRIES_MAX);

    if (!c->optional && (action == SENSE_PATH || (spent && c->of_path))) {
        iscsi_path_trouble(p, "%s: %s", c->name, c->verdict.text);
    } else if (action == SENSE_DONE || action == SENSE_FAIL || c->once ||
               (action == SENSE_RETRY && c->tries > ISCSI_RETRIES_MAX)) {
        finish(p, c, c->verdict.error);
    } else if (spent) {
        finish(p, c, -ETIMEDOUT);
    } else if (action == SENSE_AGAIN || action == SENSE_RETRY) {
        send_again(p, c);
    } else {
        c->resume_ms =
            clock_ms() + clock_patience_ms(ISCSI_PAUSE_MS,
                                           p->serving ? c->tries - 1 : 0,
                                           PAUSE_MAX_MS);
    }
}

/* A command that changes the LUN may have been carried out before its abort,
 * and its caller has to find out. */
static void
aborted(struct iscsi_path *p, struct iscsi_control *c)
{
    enum iscsi_abort why = c->task.abort;

    if (c->once || c->command.dir == SCSI_XFER_WRITE ||
        why == ISCSI_ABORT_STALLED ||
        (why == ISCSI_ABORT_TIMEOUT && (!c->of_path || c->optional)))
        finish(p, c, -ETIMEDOUT);
    else if (why == ISCSI_ABORT_TIMEOUT)
        iscsi_path_trouble(p, "%s: no answer", c->name);
    else
        send_again(p, c);
}

static void
ended(struct iscsi_task *t, const struct sense_verdict *v,
      const struct scsi_task *scsi)
{
    struct iscsi_control *c =
        (struct iscsi_control *)((char *)t -
                                 offsetof(struct iscsi_control, task));
    struct iscsi_path *p = c->path;

    if (!v || (t->abort == ISCSI_ABORT_FAILED && t->writes)) {
        aborted(p, c);
        return;
    }
    if (v->action == SENSE_DONE)
        p->control_ms = p->heard_ms - t->sent_ms;
    c->verdict = *v;
    c->refused = v->news & SENSE_REFUSED;
    c->in_len = c->in_max;
    if (scsi->residual_status == SCSI_RESIDUAL_UNDERFLOW)
        c->in_len -= scsi->residual < c->in_len ? scsi->residual : c->in_len;
    /* what changes the LUN is looked at by a command that only reads */
    if (iscsi_same_first(p, c) && c->in_max > 0 && v->action != SENSE_LATER)
        c->verdict = (struct sense_verdict){
            SENSE_AGAIN, 0, 0, "the response may be from a different LUN"};
    judge(p, c);
}

/* The reset of a LUN ends the commands of every nexus; those of this one may
 * go without an answer. */
static void
reset_answered(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct iscsi_control *c = opaque;
    struct iscsi_path *p = c->path;
    bool done = iscsi_task_function_done(status, data);

    if (p->closing)
        return;
    if (status != SCSI_STATUS_GOOD) {
        iscsi_path_trouble(p, "LUN RESET: %s", iscsi_get_error(ctx));
        return;
    }
    p->heard_ms = clock_ms();
    if (done)
        iscsi_task_cleared(p, c->task.number, ISCSI_ABORT_CLEARED);
    finish(p, c, done ? 0 : -EOPNOTSUPP);
}

/* ---- sending, in the path's thread -------------------------------------- */

/* Not libiscsi's own LUN RESET call: that one cancels all other commands of the
 * context, which then count as unanswered for nothing. */
static int
send_reset(struct iscsi_path *p, struct iscsi_control *c)
{
    c->task.number = ++p->last_task;
    c->task.sent_ms = clock_ms();
    return iscsi_task_mgmt_async(p->ctx, p->number, ISCSI_TM_LUN_RESET,
                                 0xffffffff, 0, reset_answered, c);
}

void
iscsi_control_start(struct iscsi_path *p, struct iscsi_control *c)
{
    int err;

    c->path = p;
    c->resume_ms = iscsi_same_first(p, c);
    STAILQ_INSERT_TAIL(&p->issued, c, link);
    if (c->resume_ms != 0)
        return;
    c->task.ended = ended;
    err = c->lun_reset ? send_reset(p, c)
                       : iscsi_task_send(p, &c->task, &c->command);
    if (err)
        iscsi_path_trouble(p, "cannot send %s: %s", c->name,
                           iscsi_get_error(p->ctx));
}

void
iscsi_control_resume(struct iscsi_path *p, uint64_t now_ms)
{
    struct iscsi_control *c;
    struct iscsi_control *next;

    for (c = STAILQ_FIRST(&p->issued); c; c = next) {
        next = STAILQ_NEXT(c, link);
        if (c->resume_ms == 0 || c->resume_ms > now_ms ||
            iscsi_same_first(p, c))
            continue;
        if (LOCKED(&p->lun->lock, c->refs == 1))
            finish(p, c, -ETIMEDOUT); /* nobody waits for it any more */
        else
            send_again(p, c);
    }
}

void
iscsi_control_test(struct iscsi_path *p)
{
    static const uint8_t cdb[6] = {SCSI_OPCODE_TESTUNITREADY};
    struct iscsi_control *c;
    unsigned tests = 0;

    STAILQ_FOREACH(c, &p->issued, link)
        tests += c->once;
    if (tests >= TESTS_MAX)
        return;
    c = iscsi_control_create("TEST UNIT READY", cdb, sizeof(cdb), 0);
    if (!c)
        return;
    c->of_path = c->once = true;
    iscsi_control_start(p, c);
}

void
iscsi_control_stalled(struct iscsi_path *p)
{
    struct iscsi_control *c;
    struct iscsi_control *next;

    for (c = STAILQ_FIRST(&p->issued); c; c = next) {
        next = STAILQ_NEXT(c, link);
        if (c->of_path || (c->lun_reset && c->resume_ms == 0))
            continue;
        if (c->task.scsi)
            iscsi_task_abort(&c->task, ISCSI_ABORT_STALLED);
        else
            finish(p, c, -ETIMEDOUT);
    }
}

bool
iscsi_control_resetting(struct iscsi_path *p, uint64_t now_ms)
{
    const struct iscsi_control *c;

    STAILQ_FOREACH(c, &p->issued, link) {
        if (!c->lun_reset || c->task.sent_ms == 0 || p->info.plain_only)
            continue;
        if (now_ms >= c->task.sent_ms + ISCSI_COMMAND_MS)
            iscsi_path_trouble(p, "LUN RESET: no answer");
        return true;
    }
    return false;
}

uint64_t
iscsi_control_next_ms(struct iscsi_path *p)
{
    struct iscsi_control *c;
    uint64_t next_ms = CLOCK_NEVER;

    STAILQ_FOREACH(c, &p->issued, link)
        if (c->resume_ms != 0 && c->resume_ms < next_ms &&
            !iscsi_same_first(p, c))
            next_ms = c->resume_ms;
    return next_ms;
}

void
iscsi_control_fail_all_locked(struct iscsi_path *p)
{
    struct iscsi_control *c;

    STAILQ_CONCAT(&p->issued, &p->controls);
    while ((c = STAILQ_FIRST(&p->issued))) {
        STAILQ_REMOVE_HEAD(&p->issued, link);
        done_locked(p, c, -ENOLINK);
    }
}

/* ---- asking ------------------------------------------------------------- */

int
iscsi_control_here(struct iscsi_path *p, struct iscsi_control *const *c,
                   size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!c[i])
            continue;
        c[i]->refs++; /* nobody else knows it yet */
        c[i]->of_path = true;
        iscsi_control_start(p, c[i]);
    }
    for (size_t i = 0; i < n; i++)
        while (c[i] && !c[i]->done && p->trouble[0] == '\0')
            iscsi_path_serve(p);
    return p->trouble[0] == '\0' ? 0 : -ENOLINK;
}

void
iscsi_control_post(struct iscsi_path *p, uint64_t nexus,
                   struct iscsi_control *c)
{
    SCOPED_LOCK(&p->lun->lock);
    if (!p->nexus || p->nexus->id != nexus || p->lun->stopping) {
        c->done = true;
        c->error = -ENOLINK;
        return;
    }
    if (c->reset_no)
        p->lun->reset_open = c->reset_no;
    if (c->victim)
        aborts_sent(&p->lun->aborts, c->victim, clock_ms());
    c->refs++;
    STAILQ_INSERT_TAIL(&p->controls, c, link);
    iscsi_path_wake(p);
}

/* What only reads waits for no disk, and may be asked elsewhere.  Reading the
 * keys can take far longer than the path's last command. */
static uint64_t
patience_locked(const struct iscsi_path *p, const struct iscsi_control *c)
{
    unsigned keys_ms = MIN(3 * (p->lun->keys_ms / 2), ISCSI_SLOW_KEYS_MS);
    uint64_t ms = MAX(3 * p->control_ms, keys_ms);

    if (c->in_max == 0 || ms > ISCSI_COMMAND_MS)
        return CLOCK_NEVER;
    return clock_ms() + clock_patience_ms((unsigned)MAX(ms, ISCSI_ASK_MS),
                                          p->silent, ISCSI_COMMAND_MS);
}

int
iscsi_control_wait(struct iscsi_path *p, struct iscsi_control *c,
                   uint64_t deadline_ms)
{
    struct iscsi_lun *l = p->lun;
    uint64_t ask_ms;
    int err;

    SCOPED_LOCK(&l->lock);
    ask_ms = patience_locked(p, c);
    while (!c->done && !(p->stalled_ms && c->in_max > 0) &&
           wait_cond(&l->changed, &l->lock, MIN(ask_ms, deadline_ms)))
        ;
    err = c->done ? c->error : -ETIMEDOUT;
    /* a caller's short deadline says nothing about the path */
    if (err == -ETIMEDOUT)
        p->silent += c->done || clock_ms() >= ask_ms;
    else if (err != -ENOLINK)
        p->silent = 0;
    return err;
}

int
iscsi_control_run(struct iscsi_path *p, uint64_t nexus, struct iscsi_control *c,
                  uint64_t deadline_ms)
{
    iscsi_control_post(p, nexus, c);
    return iscsi_control_wait(p, c, deadline_ms);
}
