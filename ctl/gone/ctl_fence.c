/* SPDX-License-Identifier: BSD-3-Clause */
/* Has the hosts fenced that detourctl gone would otherwise wait for. */
#include "ctl/gone/ctl_fence.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/link/query.h"
#include "common/timers.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/gone/decide/gone_fence.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "lun/disk/quirk.h"

/* The next round would wait for the silent hosts again. */
#define POLL_FOR_MS 3000
#define POLL_US     100000
/* By this much a heartbeat may be late. */
#define QUIET_SLACK_MS 1500

#define HOLDS_OWN     "the array may still hold its last writes"
#define HOLDS_CARRIED "the array may still hold writes that it has carried"
#define OR_FORCE                                                               \
    "if that host has been off for ten minutes, run detourctl gone --any "     \
    "--force"

/* A LUN with targets. */
struct task {
    const struct config_lun *lun;
    struct gone_view view;
    struct gone_decision decision;
};

struct round {
    struct ctl_fence *f;
    const struct gone *g;
    struct gone_word *words;
    json_t *lines;
    json_t *index; /* of lines, by LUN and peer */
    uint64_t asked_ms;
    bool is_target[CONFIG_HOSTS_MAX];
    struct task *tasks;
    struct export_name *names; /* the query of each task */
    size_t n;
};

/* ---- the lines ----------------------------------------------------------- */

static void
index_line(json_t *index, json_t *line)
{
    const char *lun = field_text(line, "lun");

    if (!json_object_get(index, lun))
        json_object_set_new(index, lun, json_object());
    if (json_object_set(json_object_get(index, lun), field_text(line, "peer"),
                        line) < 0)
        text_need(NULL);
}

static json_t *
find_line(const struct round *r, const struct config_lun *l,
          const struct config_host *h)
{
    return json_object_get(json_object_get(r->index, l->name), h->name);
}

/* The one command that releases the start, once those hosts are off.  The caller
 * frees it. */
static char *
release_command(const struct gone_view *v)
{
    char *command = text_format("detourctl gone");

    for (size_t i = 0; i < v->ntargets; i++) {
        TEXT *before = command;

        command = v->targets[i].cause == GONE_STUCK
                      ? text_format("%s", before)
                      : text_format("%s %s", before, v->targets[i].host->name);
    }
    return command;
}

/* The caller frees it. */
static char *
advice_of(const struct task *task, const struct gone_target *t)
{
    TEXT *command = release_command(&task->view);

    switch (task->decision.step) {
    case GONE_SPACED:
        return text_format("it has registered again since its last fence: "
                           "restore its network, "
                           "or wait up to 8 minutes; if it is off, run %s",
                           command);
    case GONE_ALONE:
        return text_format("no other host responds: restore this host's "
                           "network; if they are all off, run %s",
                           command);
    case GONE_UNRESERVED:
        if (t->cause == GONE_STUCK)
            return text_format("the LUN is not reserved: restore that host's "
                               "paths, or run detourctl reserve %s",
                               task->lun->name);
        return text_format("the LUN is not reserved: restore that host; if it "
                           "is off, run %s",
                           command);
    case GONE_REJECTED:
        return text_format(t->rejects ? "check its clock, then its CRL: run "
                                        "detourctl check there"
                                      : "first repair TLS with the other peer");
    case GONE_NO_TLS:
        return text_format(
            "TLS works with no host: check this host's clock, or "
            "renew the certificates or the CRL that detourctl "
            "check names");
    case GONE_OWN_FAULT:
        return text_format("its fence waits until this host can ask all peers");
    case GONE_QUIESCING:
        return text_format("its NVMe target cannot fence: wait %.0f s",
                           task->view.quiesce_s);
    case GONE_FAILED:
        return text_format("remove that cause; " OR_FORCE);
    case GONE_STALLED:
        return text_format("a host without a proxy reports a stalled write: "
                           "run detourctl status there");
    default:
        return text_format("wait until it is fenced");
    }
}

/* The caller frees it. */
static char *
reason_of(const struct task *task, const struct gone_target *t,
          const json_t *line)
{
    const struct gone_decision *d = &task->decision;
    const char *risk = t->carrier ? HOLDS_CARRIED : HOLDS_OWN;
    TEXT *failure = d->why
                        ? text_format("%s cannot fence it (%s)",
                                      task->lun->hosts[d->fencer]->name, d->why)
                        : text_format("no proxy accepts a request to fence it");

    if (d->step == GONE_REJECTED && t->rejects)
        return text_format("it runs, but refuses this host's TLS certificate");
    if (d->step != GONE_FAILED)
        return text_format("%s%s",
                           t->blocks || t->cause == GONE_OFF ||
                                   t->cause == GONE_STUCK
                               ? ""
                               : "its proxy does not answer, and ",
                           t->blocks ? field_text(line, "reason") : risk);
    if (t->blocks)
        return text_format("%s, and %s", field_text(line, "reason"), failure);
    return text_format("%s: %s", failure, risk);
}

static json_t *
changes(const struct task *task, const struct gone_target *t,
        const json_t *line)
{
    enum gone_step step = task->decision.step;

    if (step == GONE_QUIESCED)
        return json_pack("{s:b}", "off", 1);
    if (step == GONE_FENCED || step == GONE_OUTDATED)
        return json_pack("{s:b, s:b, s:b, s:n, s:n}", "clear", 1, "fenced", 1,
                         "stale", 0, "reason", "advice");
    TEXT *reason = reason_of(task, t, line);
    TEXT *advice = advice_of(task, t);

    if (step == GONE_FAILED && t->blocks)
        return json_pack("{s:s}", "reason", reason);
    return json_pack("{s:b, s:s, s:s}", "clear", 0, "reason", reason, "advice",
                     advice);
}

/* Writes the task's decision into the line of this target. */
static void
update_line(struct round *r, const struct task *task, size_t target)
{
    const struct gone_target *t = &task->view.targets[target];
    struct gone_word *w = &r->words[t->host - r->g->config->hosts];
    json_t *line = find_line(r, task->lun, t->host);

    w->unheard_s = MIN(w->unheard_s, gone_unheard_s(&task->view, target));
    w->heard |= w->unheard_s < task->view.quiet_s;
    if (!line) {
        line = text_need(gone_clear_line(t->host->name, task->lun->name));
        if (json_array_append_new(r->lines, line) < 0)
            text_need(NULL);
        index_line(r->index, line);
    }
    if (json_object_update_new(line, changes(task, t, line)) < 0)
        text_need(NULL);
}

/* ---- whom ---------------------------------------------------------------- */

static void
add_targets(struct round *r, bool off)
{
    struct task *task = &r->tasks[r->n];
    struct export_name *name = &r->names[r->n];

    for (size_t i = 0; i < task->lun->nhosts; i++) {
        const struct config_host *h = task->lun->hosts[i];
        size_t at = (size_t)(h - r->g->config->hosts);
        const struct gone_word *w = &r->words[at];
        uint64_t seen_ms = MAX(r->asked_ms, w->failed_ms);
        struct gone_target t;
        bool is_target = gone_target_of(r->g, r->words, at, task->lun,
                                        find_line(r, task->lun, h), &t);

        if (task->view.returned)
            is_target = r->f->fencing[at];
        if (!is_target || (t.cause == GONE_OFF || w->off) != off)
            continue;
        if (!r->f->since_ms[at])
            r->f->since_ms[at] = r->asked_ms;
        r->is_target[at] |= !task->view.returned;
        t.seen_s = (double)(seen_ms - r->f->since_ms[at]) / 1000;
        task->view.targets[task->view.ntargets++] = t;
        snprintf(name->fence[name->nfence++], EXPORT_WORD_MAX, "%u:%s",
                 h->number, h->name);
        name->noff += off;
    }
}

/* As this host's proxy knows it. */
static void
describe_array(const struct round *r, struct task *task)
{
    const struct config *c = r->g->config;
    const struct gone_share *own =
        gone_answer_share(r->words[c->self - c->hosts].proxy, task->lun->name);

    if (!own)
        return;
    task->view.scsi =
        own->array.vendor[0] && strcmp(own->array.vendor, "NVMe") != 0;
    /* Over iscsi://, each fence ends with a LUN RESET. */
    task->view.cheap = config_lun_is_kernel(task->lun) &&
                       quirk_cheap_abort(&own->array, own->id, c->statedir);
}

/* Hosts can have different timeouts, so the longest counts. */
static double
quiesce_s(const struct round *r, const struct config_lun *l)
{
    double longest_s = 0;

    for (size_t i = 0; i < r->g->config->nhosts; i++) {
        const struct gone_share *s =
            gone_answer_share(r->words[i].proxy, l->name);

        if (s && !*s->defect)
            longest_s = MAX(longest_s, s->quiesce_s);
    }
    return longest_s;
}

static void
add_task(struct round *r, const struct config_lun *l)
{
    const struct config *c = r->g->config;
    struct task *task = &r->tasks[r->n];
    unsigned heartbeat_ms = MIN(l->timers.standby_interval * TIMERS_CALM_FACTOR,
                                TIMERS_STANDBY_MOST_MS);

    task->lun = l;
    task->view.quiet_s = (heartbeat_ms + QUIET_SLACK_MS) / 1000.0;
    task->view.returned = false;
    task->view.alone = true;
    for (size_t i = 0; i < c->nhosts; i++)
        task->view.alone &= !r->words[i].proxy || &c->hosts[i] == c->self;
    snprintf(r->names[r->n].lun, EXPORT_WORD_MAX, "%s", l->name);
    r->names[r->n].ask = EXPORT_ASK_FENCED;
    add_targets(r, true);
    add_targets(r, false);
    if (task->view.ntargets == 0) {
        task->view.returned = true;
        add_targets(r, false);
    }
    if (task->view.ntargets == 0)
        return;
    describe_array(r, task);
    if (l->reserve != CONFIG_RESERVE_NEVER)
        task->view.quiesce_s = quiesce_s(r, l);
    r->n++;
}

static void
drop_target(struct round *r, size_t i, size_t at)
{
    struct gone_view *v = &r->tasks[i].view;
    struct export_name *name = &r->names[i];
    size_t behind = v->ntargets - at - 1;

    memmove(&v->targets[at], &v->targets[at + 1], behind * sizeof *v->targets);
    memmove(&name->fence[at], &name->fence[at + 1],
            behind * sizeof *name->fence);
    v->ntargets--;
    name->nfence--;
    name->noff -= at < name->noff;
}

/* Leaves a host that is clear out of a fence that other targets may still need.
 * returns: whether there was one, so that the answers no longer fit */
static bool
drop_cleared(struct round *r, size_t i)
{
    struct task *task = &r->tasks[i];
    enum gone_step step = task->decision.step;

    if (step == GONE_QUIESCED || step == GONE_OUTDATED)
        update_line(r, task, task->decision.cleared);
    else if (step != GONE_LIVES)
        return false;
    task->decision.step = GONE_NOTHING;
    if (task->view.ntargets == 1)
        return false;
    drop_target(r, i, task->decision.cleared);
    return true;
}

/* A proxy refuses a request that names its own host.  If all proxies refuse, the
 * hosts that answer are left out, so that one of them can fence the others.
 * returns: as drop_cleared */
static bool
drop_stuck(struct round *r, size_t i)
{
    const struct task *task = &r->tasks[i];
    const struct gone_view *v = &task->view;
    size_t stuck = 0;

    for (size_t at = 0; at < v->ntargets; at++)
        stuck += v->targets[at].cause == GONE_STUCK;
    if (!task->decision.refused || stuck == 0 || stuck == v->ntargets)
        return false;
    for (size_t at = v->ntargets; at-- > 0;) {
        if (v->targets[at].cause != GONE_STUCK)
            continue;
        update_line(r, task, at);
        drop_target(r, i, at);
    }
    return true;
}

static void
note_fences(const struct round *r)
{
    memset(r->f->fencing, 0, sizeof r->f->fencing);
    for (const struct task *task = r->tasks; task < r->tasks + r->n; task++)
        for (size_t i = 0; i < task->view.ntargets; i++)
            r->f->fencing[task->view.targets[i].host - r->g->config->hosts] |=
                task->decision.step == GONE_RUNNING ||
                (task->view.returned && task->decision.step == GONE_FAILED);
}

/* ---- asking -------------------------------------------------------------- */

/* Takes json, which may be NULL. */
static void
take_answer(struct gone_view *v, size_t member, json_t *json)
{
    v->answers[member] = gone_report_parse(json, v->ntargets);
    v->incomplete |= !v->answers[member];
    json_decref(json);
}

static void
take_answers(struct round *r, size_t i, const struct query *queries, size_t n)
{
    const struct config *c = r->g->config;
    struct gone_view *v = &r->tasks[i].view;
    const struct config_lun *l = r->tasks[i].lun;

    v->id = "";
    v->incomplete = false;
    for (size_t m = 0; m < l->nhosts; m++) {
        free(v->answers[m]);
        v->answers[m] = NULL;
        for (size_t k = 0; k < n; k++)
            if (queries[k].host == l->hosts[m])
                take_answer(v, m, query_json(&queries[k], i));
        if (l->hosts[m] != c->self || !r->words[c->self - c->hosts].proxy)
            continue;
        take_answer(v, m, ctl_proxies_ask_own(c, &r->names[i]));
        if (v->answers[m])
            v->id = v->answers[m]->id;
    }
}

static void
look_once(struct round *r)
{
    const struct config *c = r->g->config;
    FREED struct query *queries = text_array(c->nhosts, sizeof *queries);
    uint64_t asked_ms = clock_ms();
    double after_s = (double)(asked_ms - r->f->began_ms) / 1000;
    uint64_t since_ms = r->f->incomplete_ms ? r->f->incomplete_ms : clock_ms();
    size_t n = 0;

    for (size_t i = 0; i < c->nhosts; i++)
        if (r->words[i].proxy && &c->hosts[i] != c->self)
            queries[n++] = (struct query){
                .host = &c->hosts[i], .names = r->names, .nnames = r->n};
    query_ask(c, queries, n);
    for (size_t i = 0; i < n; i++)
        if (!queries[i].texts && queries[i].failure == QUERY_NOT_ASKED)
            since_ms = clock_ms(); /* the others must never do */
    r->f->incomplete_ms = 0;
    for (size_t i = 0; i < r->n; i++) {
        struct gone_view *v = &r->tasks[i].view;

        take_answers(r, i, queries, n);
        if (v->incomplete)
            r->f->incomplete_ms = since_ms;
        v->incomplete_s = (double)(clock_ms() - since_ms) / 1000;
        v->after_s = after_s;
        r->tasks[i].decision = gone_fence_decide(v);
    }
    for (size_t i = 0; i < n; i++)
        json_decref(queries[i].texts);
}

static void
look(struct round *r)
{
    for (bool again = true; again;) {
        look_once(r);
        again = false;
        for (size_t i = 0; i < r->n; i++)
            again |= drop_cleared(r, i) || drop_stuck(r, i);
    }
}

/* The next look shows what has come of it. */
static void
order(const struct round *r, const struct config_host *fencer)
{
    const struct config *c = r->g->config;
    FREED struct export_name *names = text_array(r->n, sizeof *names);
    struct query q = {.host = fencer, .names = names};

    for (size_t i = 0; i < r->n; i++) {
        const struct gone_decision *d = &r->tasks[i].decision;
        struct export_name *name = &names[q.nnames];

        if (d->step != GONE_ORDER ||
            r->tasks[i].lun->hosts[d->fencer] != fencer)
            continue;
        *name = r->names[i];
        name->ask = d->unreserved ? EXPORT_ASK_ABORT : EXPORT_ASK_FENCE;
        name->keyless = d->keyless;
        name->saw_no_key = d->saw_no_key;
        if (fencer == c->self)
            json_decref(ctl_proxies_ask_own(c, name));
        else
            q.nnames++;
    }
    query_ask(c, &q, q.nnames > 0);
    json_decref(q.texts);
}

static bool
any_is(const struct round *r, enum gone_step step)
{
    for (size_t i = 0; i < r->n; i++)
        if (r->tasks[i].decision.step == step)
            return true;
    return false;
}

static void
run_tasks(struct round *r)
{
    const struct config *c = r->g->config;
    uint64_t end_ms;

    look(r);
    end_ms = clock_ms() + POLL_FOR_MS;
    while ((any_is(r, GONE_ORDER) || any_is(r, GONE_RUNNING)) &&
           clock_ms() < end_ms) {
        for (size_t i = 0; i < c->nhosts; i++)
            order(r, &c->hosts[i]);
        usleep(POLL_US);
        look(r);
    }
}

/* ---- the result ---------------------------------------------------------- */

/* A proxy that is stopping or starting can break a handshake too. */
static bool
is_hopeless(const struct task *task)
{
    for (size_t i = 0; i < task->view.ntargets; i++)
        if (task->decision.step == GONE_NO_TLS &&
            task->view.targets[i].cause == GONE_UNVERIFIED &&
            task->view.targets[i].seen_s >= GONE_PATIENCE_S)
            return true;
    return false;
}

static bool
awaits_quiesce(const struct task *task)
{
    const struct gone_view *v = &task->view;

    for (size_t i = 0; i < v->ntargets; i++)
        if (task->decision.step != GONE_NOTHING &&
            task->decision.step != GONE_FENCED && !v->returned &&
            (v->targets[i].cause == GONE_OFF || v->targets[i].off) &&
            v->targets[i].off_s < v->quiesce_s)
            return true;
    return false;
}

static enum ctl_fence_outlook
outlook_of(const struct round *r)
{
    size_t pending = 0, unclear = 0;

    for (const struct task *task = r->tasks; task < r->tasks + r->n; task++) {
        enum gone_step step = task->decision.step;

        if (is_hopeless(task))
            return CTL_FENCE_HOPELESS;
        if (step == GONE_QUIESCING || awaits_quiesce(task))
            return CTL_FENCE_QUIESCE;
        if (step == GONE_WATCH || step == GONE_ORDER || step == GONE_RUNNING ||
            step == GONE_NO_TLS)
            pending += task->view.ntargets;
    }
    JSON_EACH(line, r->lines)
        unclear += !field_true(line, "clear") && !field_true(line, "stale");
    return pending > 0 && unclear <= pending ? CTL_FENCE_SOON : CTL_FENCE_OPEN;
}

enum ctl_fence_outlook
ctl_fence(struct ctl_fence *f, const struct gone *g, struct gone_word *words,
          uint64_t asked_ms, json_t *lines)
{
    const struct config *c = g->config;
    FREED struct task *tasks = text_array(c->nluns, sizeof *tasks);
    FREED struct export_name *names = text_array(c->nluns, sizeof *names);
    json_auto_t *index = text_need(json_object());
    struct round r = {f,     g,        words,          lines,
                      index, asked_ms, .tasks = tasks, .names = names};

    JSON_EACH(line, lines)
        index_line(index, line);
    for (const struct config_lun *l = c->luns; l < c->luns + c->nluns; l++)
        if (gone_concerns(g, l) && l->fence == CONFIG_FENCE_PR && !l->readonly)
            add_task(&r, l);
    for (size_t i = 0; i < c->nhosts; i++)
        if (!r.is_target[i])
            f->since_ms[i] = 0;
    if (r.n > 0)
        run_tasks(&r);
    note_fences(&r);
    for (struct task *task = tasks; task < tasks + r.n; task++) {
        for (size_t i = 0; i < task->view.ntargets; i++)
            if (task->decision.step != GONE_NOTHING)
                update_line(&r, task, i);
        for (size_t m = 0; m < LUN_MEMBERS_MAX; m++)
            free(task->view.answers[m]);
    }
    return outlook_of(&r);
}
