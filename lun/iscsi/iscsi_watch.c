/* SPDX-License-Identifier: BSD-3-Clause */
/* Whether a path completes commands.  An answer to a ping does not prove that,
 * and latency does not disprove it.
 *
 * A path is quiet while it has work and completes nothing.  With the default
 * timers, from the start of the quiet:
 *
 *    62 ms   All paths ping at the full rate again.  A healthy array has such
 *            delays too, so that ends soon after the delay.
 *   250 ms   It sends a TEST UNIT READY, and more at growing intervals.  That
 *            command depends on no block.  It also collects the unit attention
 *            of a reset that has dropped the other commands (TAS = 0).  The full
 *            rate of pings now stays for a minute, as after a login.
 *   500 ms   The other paths are asked to send one as well.
 *   750 ms   If another path has completed a later command meanwhile, this one
 *            is stalled: its commands are aborted and its requests move.  The
 *            session stays.  A slow array stalls no path, as all are slow.
 *   30 s     The path fails.
 *
 * Everything here runs in the path's thread.
 */
#include "common/log.h"
#include "common/timers.h"
#include "lun/iscsi/iscsi_impl.h"

/* A path that was stalled is avoided for this many times as long. */
#define AVOID_FACTOR 10

void
iscsi_watch_completed(struct iscsi_path *p, const struct iscsi_task *t)
{
    struct iscsi_watch *w = &p->watch;

    w->completions++;
    w->quiet_ms = w->first_test_ms = w->overtaken_ms = 0;
    if (t->sent_ms > p->proof_ms)
        p->proof_ms = t->sent_ms;
}

/* ---- testing ------------------------------------------------------------ */

static void
alert_for(struct iscsi_lun *l, uint64_t now_ms, uint64_t duration_ms)
{
    bool wake;

    SCOPED_LOCK(&l->lock);
    /* A path takes its long rest up to an interval before the calm begins. */
    wake =
        l->calm_ms <= now_ms + MIN(l->opt->probe_interval_ms, duration_ms / 2);
    l->calm_ms = MAX(l->calm_ms, now_ms + duration_ms);
    if (!wake)
        return;
    for (size_t i = 0; i < l->npaths; i++)
        if (l->paths[i].nexus)
            iscsi_path_wake(&l->paths[i]);
}

void
iscsi_watch_alert(struct iscsi_lun *l, uint64_t now_ms)
{
    alert_for(l, now_ms, TIMERS_CALM_MS);
}

static void
challenge_others(const struct iscsi_path *p)
{
    struct iscsi_lun *l = p->lun;

    SCOPED_LOCK(&l->lock);
    for (size_t i = 0; i < l->npaths; i++)
        if (i != p->index && l->paths[i].nexus) {
            l->paths[i].challenged = true;
            iscsi_path_wake(&l->paths[i]);
        }
}

static bool
test_is_due(const struct iscsi_path *p, uint64_t now_ms)
{
    const struct iscsi_watch *w = &p->watch;
    uint64_t every_ms = p->lun->opt->probe_interval_ms;

    if (w->quiet_ms == 0 || now_ms - w->quiet_ms < every_ms)
        return false;
    every_ms = MAX(every_ms, (now_ms - w->quiet_ms) / 3);
    return now_ms - w->test_ms >= MAX(every_ms, p->control_ms / 4);
}

/* A LUN RESET is no command, and has a deadline of its own. */
static bool
has_work(const struct iscsi_path *p)
{
    const struct iscsi_control *c;

    STAILQ_FOREACH(c, &p->issued, link)
        if (!c->lun_reset)
            return true;
    return p->nsent > 0 || p->stalled_ms;
}

void
iscsi_watch_tend(struct iscsi_path *p, uint64_t now_ms)
{
    const struct lun_options *opt = p->lun->opt;
    struct iscsi_watch *w = &p->watch;
    bool work = has_work(p);
    bool due;

    if (!work)
        w->quiet_ms = w->first_test_ms = w->overtaken_ms = 0;
    else if (w->quiet_ms == 0)
        w->quiet_ms = now_ms;
    if (work && now_ms - w->quiet_ms >= opt->probe_interval_ms)
        iscsi_watch_alert(p->lun, now_ms);
    else if (work && now_ms - w->quiet_ms >= opt->probe_interval_ms / 4)
        alert_for(p->lun, now_ms, opt->probe_timeout_ms);
    if (work && now_ms - w->quiet_ms >= ISCSI_COMMAND_MS) {
        iscsi_path_trouble(p, "answers pings, but completed no command in %u s",
                           ISCSI_COMMAND_MS / 1000);
        return;
    }
    due = test_is_due(p, now_ms);
    if (!due && !(p->challenged && now_ms - w->test_ms >= ISCSI_PAUSE_MS))
        return;
    p->challenged = false;
    w->test_ms = now_ms;
    iscsi_control_test(p);
    if (due && w->first_test_ms == 0)
        w->first_test_ms = now_ms;
    else if (due && p->serving && !p->stalled_ms)
        challenge_others(p);
}

/* ---- comparing with the other paths ------------------------------------- */

/* Another path that has completed a command sent after since_ms; or NULL. */
static const struct iscsi_path *
better_locked(const struct iscsi_path *p, uint64_t since_ms)
{
    const struct iscsi_lun *l = p->lun;

    for (size_t i = 0; i < l->npaths; i++) {
        const struct iscsi_path *other = &l->paths[i];

        if (other != p && other->nexus && !other->stalled_ms &&
            other->proof_ms > since_ms)
            return other;
    }
    return NULL;
}

/* When the whole array resumes after a pause, one path is always the first.
 * So the other one gets time to follow. */
static bool
has_stalled_locked(struct iscsi_path *p, uint64_t now_ms)
{
    const struct lun_options *opt = p->lun->opt;
    struct iscsi_watch *w = &p->watch;
    const struct iscsi_path *other =
        w->first_test_ms ? better_locked(p, w->first_test_ms) : NULL;

    if (!other)
        return false;
    if (w->overtaken_ms == 0)
        w->overtaken_ms = now_ms;
    return now_ms - w->quiet_ms >= opt->probe_timeout_ms &&
           now_ms - w->overtaken_ms >=
               MAX(opt->probe_interval_ms / 2, 2 * other->control_ms);
}

bool
iscsi_watch_compare_locked(struct iscsi_path *p, uint64_t now_ms)
{
    struct iscsi_watch *w = &p->watch;

    if (!p->stalled_ms) {
        if (!p->nexus || !has_stalled_locked(p, now_ms))
            return false;
        p->stalled_ms = now_ms;
        w->stalled_at = w->completions;
    } else if (w->completions != w->stalled_at || !better_locked(p, 0)) {
        iscsi_route_avoid_locked(p, AVOID_FACTOR * (now_ms - p->stalled_ms));
        p->stalled_ms = 0;
    } else {
        return false;
    }
    pthread_cond_broadcast(&p->lun->changed);
    return p->stalled_ms != 0;
}

void
iscsi_watch_stalled(struct iscsi_path *p)
{
    struct iscsi_request *r;
    unsigned withheld;

    if (limit_allow(&p->complaints, clock_ms(), &withheld))
        log_warning("lun %s: path %s: completes no commands; its I/O moves to "
                    "the other paths",
                    p->lun->opt->name, p->portal);
    TAILQ_FOREACH(r, &p->sent, link)
        if (r->task.scsi)
            iscsi_task_abort(&r->task, ISCSI_ABORT_STALLED);
    iscsi_control_stalled(p);
}
