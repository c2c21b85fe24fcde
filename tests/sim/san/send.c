/* SPDX-License-Identifier: BSD-3-Clause */
/* One command on one path: its timeout, its abort and its retries. */
#include "tests/sim/san/adapter.h"
#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"
#include "tests/sim/san/queue.h"

#define COMMAND_TIMEOUT (30 * SECOND)
#define UNBLOCKING      (9 * MS) /* of an empty disk, after a refusal */
#define ABORT_TIMEOUT   (15 * SECOND)

bool
path_await(struct task *t, const bool *flag, uint64_t until)
{
    struct path *p = t->path;

    while (task_is_connected(t) && (!*flag || p->silent_since || p->broken))
        if (!wait_any((const void *[]){t, p}, 2, until))
            return false;
    return true;
}

/* open-iscsi extends the timeout once, to ping the target. */
static uint64_t
command_timeout(void)
{
    return site.transport == SCSI && !site_has_fc() ? 2 * COMMAND_TIMEOUT
                                                    : COMMAND_TIMEOUT;
}

/* returns: false if the command is left to the error handler */
static bool
try_abort(struct task *t)
{
    struct path *p = t->path;

    if (!p->silent_since) {
        /* "Task does not exist": RFC 7143, 11.6.1, and iscsi_eh_abort() */
        if (t->ended && t->silenced && site.no_task && !site_has_fc())
            return false;
        array_abort_task(t);
    }
    if (path_await(t, &t->ended, now + ABORT_TIMEOUT))
        return true;
    if (site_has_fc())
        return false;
    path_break(p);
    return true;
}

/* scsi_abort_command() aborts a command only once. */
static enum outcome
time_out(struct task *t, bool again)
{
    struct path *p = t->path;

    path_trace(p, "a command on %s has timed out", task_disk(t));
    if (site.transport == NVME) {
        path_break(p);
    } else if (again || !try_abort(t)) {
        adapter_recover(p, t->command.lun);
    }
    return task_is_connected(t) ? TIMED_OUT : DISRUPTED;
}

static void
await_dispatch(struct path *p, unsigned lun)
{
    const struct adapter *a = adapter_of(p);

    while (!path_is_offline(p, lun)) {
        if (site.transport == SCSI &&
            (p->state == PATH_BLOCKED || adapter_is_stopped(a) ||
             counters_hold_back(p, lun)))
            wait_any((const void *[]){p, a}, 2, NEVER);
        else if (!queue_has_room(p, lun))
            wait_any((const void *[]){p, queue_news(p->host, lun)}, 2, NEVER);
        else
            return;
    }
}

static enum outcome
send_once(struct path *p, struct command *c, bool has_timed_out)
{
    struct adapter *a = adapter_of(p);
    enum outcome outcome = DISRUPTED;
    struct task *t;

    await_dispatch(p, c->lun);
    if (p->state != PATH_RUNNING || path_is_offline(p, c->lun))
        return OFFLINE;
    a->busy++;
    queue_enter(p, c->lun);
    t = array_submit(p, c);
    if (!path_await(t, &t->answered, now + command_timeout())) {
        outcome = time_out(t, has_timed_out);
    } else if (task_is_connected(t)) {
        outcome = t->outcome;
        *c = t->command;
        path_hear(p);
    }
    if (outcome == DISRUPTED)
        counters_add_error(p, c->lun);
    task_put(t);
    queue_leave(p, c, outcome);
    if (--a->busy == a->failed && a->failed)
        wake(&a->busy);
    if (outcome == WAS_RESET)
        uevent_send(p, c->lun, UEVENT_VOLUME);
    return outcome;
}

enum outcome
path_execute(struct path *p, struct command *c, unsigned retries)
{
    uint64_t too_old = now + (retries + 1) * COMMAND_TIMEOUT;

    for (bool has_timed_out = false;;) {
        enum outcome o = send_once(p, c, has_timed_out);
        bool repeats = o == ABORTED ||
                       (o == DISRUPTED && site.transport == SCSI) ||
                       (o == TIMED_OUT && c->id) || is_attention(o);

        has_timed_out |= o == TIMED_OUT;
        if (c->lot) /* each try has its own luck */
            c->lot += BIT(32);
        if (is_pushback(o) && now >= too_old)
            return TIMED_OUT;
        if (is_pushback(o))
            sleep_for(UNBLOCKING);
        else if (o == IN_TRANSITION && c->id && site.transport == SCSI)
            sleep_for(SECOND);
        else if (!repeats || retries-- == 0)
            return o;
    }
}
