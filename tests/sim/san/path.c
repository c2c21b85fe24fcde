/* SPDX-License-Identifier: BSD-3-Clause */
/* The initiator.  README.md lists the sources of these rules. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"

#define COMMAND_TIMEOUT (30 * SECOND)
#define ABORT_TIMEOUT   (15 * SECOND)
#define FIRST_LOGIN     (2100 * MS)
#define NVME_RECONNECT  (10 * SECOND)

static bool
is_refused(const struct path *p)
{
    return p->faults[DROP] || p->faults[RESTART];
}

void
path_changed(struct path *p)
{
    bool silent = p->faults[CUT] || p->faults[UNPLUG] || p->faults[RESTART];

    p->silent_since = silent ? p->silent_since ?: now : 0;
    if (is_refused(p)) {
        p->broken = true;
        array_end_session(p);
    }
    wake(p);
}

static void
enter(struct path *p, enum path_state state)
{
    static const char *const names[] = {"removed", "running", "blocked",
                                        "offline"};
    bool disk_changes = p->state == PATH_ABSENT || state == PATH_ABSENT;

    p->state = state;
    if (now > SECOND)
        trace("%s is %s", p->name, names[state]);
    judge_paths(p->host);
    if (disk_changes) {
        p->disk_changed = now;
        for (unsigned lun = 0; lun < LUNS; lun++)
            multipath_set(p, lun, state == PATH_ABSENT);
        uevent_send(p, UEVENT_DEVICE);
    }
    if (site.transport == NVME && state == PATH_RUNNING)
        uevent_send(p, UEVENT_NVME);
    wake(p);
    wake(p->host);
}

/* An idle connection is pinged after half of the time. */
static uint64_t
ping_deadline(const struct path *p)
{
    uint64_t interval = site.noop_s * SECOND / 2;

    if (!p->silent_since)
        return NEVER;
    return p->silent_since - (p->silent_since - p->heard) % interval +
           2 * interval;
}

static void
lose_connection(struct path *p)
{
    p->connection++;
    array_changed();
}

static void
log_in(struct path *p, uint64_t attempt)
{
    uint64_t offline = now + site.fast_io_fail_s * SECOND;

    for (;; attempt += site.transport == NVME ? NVME_RECONNECT : SECOND) {
        if (p->state == PATH_BLOCKED && offline < attempt) {
            sleep_for(MAX(offline, now) - now);
            enter(p, PATH_OFFLINE);
        }
        sleep_for(MAX(attempt, now) - now);
        if (!p->silent_since && !is_refused(p))
            break;
        if (p->state == PATH_OFFLINE && site.dev_loss_s &&
            now > offline + site.dev_loss_s * SECOND)
            enter(p, PATH_ABSENT);
    }
    array_end_session(p);
    p->broken = false;
    p->heard = now;
    p->host->has_map = true;
    enter(p, PATH_RUNNING);
}

static void *
run_session(void *arg)
{
    struct path *p = arg;

    log_in(p, now);
    for (;;) {
        while ((!p->broken || p->silent_since) && now < ping_deadline(p))
            wait_on(p, ping_deadline(p));
        lose_connection(p);
        p->held_ops = 0;
        p->blocked = now;
        enter(p, PATH_BLOCKED);
        log_in(p, now + dice(300 * MS) +
                      (site.transport == NVME ? NVME_RECONNECT : FIRST_LOGIN));
    }
    return NULL;
}

void
path_boot(struct path *p, struct host *h)
{
    p->host = h;
    p->index = (unsigned)(p - h->paths);
    snprintf(p->name, sizeof p->name,
             site.transport == NVME ? "nvme0c%cn1" : "sd%c",
             (site.transport == NVME ? '0' : 'a') + (int)p->index);
    memset(p->in_map, 0, sizeof p->in_map);
    spawn(h->kernel, run_session, p);
    if (site.transport == SCSI)
        spawn(h->kernel, multipath_check, p);
}

void
path_power_off(struct path *p)
{
    p->state = PATH_ABSENT;
    lose_connection(p);
}

/* ---- commands ---- */

/* returns: false if the time has come first */
static bool
await(struct task *t, const bool *flag, uint64_t until)
{
    struct path *p = t->path;

    while (task_is_connected(t) && (!*flag || p->silent_since || p->broken))
        if (!wait_any((const void *[]){t, p}, 2, until))
            return false;
    return true;
}

static enum outcome
time_out(struct task *t)
{
    struct path *p = t->path;

    trace("a command on %s has timed out", p->name);
    if (site.transport == SCSI && t->command.op != OP_RESET) {
        if (!p->silent_since)
            array_abort_task(t);
        if (await(t, &t->ended, now + ABORT_TIMEOUT) && task_is_connected(t))
            return TIMED_OUT;
    }
    p->broken |= task_is_connected(t);
    wake(p);
    await(t, &(bool){false}, NEVER);
    return DISRUPTED;
}

static enum outcome
send_once(struct path *p, struct command *c)
{
    /* open-iscsi extends the timeout once, to ping the target. */
    bool patient = site.transport == SCSI && c->op != OP_RESET;
    enum outcome outcome = DISRUPTED;
    struct task *t;

    while (p->state == PATH_BLOCKED && patient) {
        p->held_ops |= c->lun == DETOUR ? BIT(c->op) : 0;
        wait_on(p, NEVER);
    }
    if (p->state != PATH_RUNNING)
        return OFFLINE;
    t = array_submit(p, c);
    if (!await(t, &t->answered, now + COMMAND_TIMEOUT * (1 + patient))) {
        outcome = time_out(t);
    } else if (task_is_connected(t)) {
        outcome = t->outcome;
        *c = t->command;
        p->heard = now;
    }
    task_put(t);
    if (outcome == WAS_RESET)
        uevent_send(p, UEVENT_VOLUME);
    return outcome;
}

enum outcome
path_execute(struct path *p, struct command *c, unsigned retries)
{
    for (;;) {
        enum outcome o = send_once(p, c);
        bool repeats = o == ABORTED ||
                       (o == DISRUPTED && site.transport == SCSI) ||
                       (o == TIMED_OUT && c->id) || (o & 0xFF0000) == ATTENTION;

        if (o == IN_TRANSITION && c->id && site.transport == SCSI)
            sleep_for(SECOND);
        else if (!repeats || retries-- == 0)
            return o;
    }
}
