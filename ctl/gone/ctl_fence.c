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

#define SPACED                                                                 \
    "it may have written since its last fence: restore the silent hosts, "     \
    "name those that are powered off in detourctl gone, or wait up to 8 "      \
    "minutes for the next fence"
#define ALONE                                                                  \
    "no other host responds: restore this host's network, or name the "        \
    "hosts that are powered off in detourctl gone"
#define HOLDS_OWN     ": the array may still hold its last writes"
#define HOLDS_CARRIED ": the array may still hold writes that it has carried"
#define WAIT_OWN                                                               \
    "remove that cause; without --strict, this wait ends within 30 seconds"
#define WAIT_CARRIED                                                           \
    "remove that cause; without --strict, this wait ends within 5 minutes"
#define STARTING "a host may be booting: wait for its proxy to start"
#define SPARED                                                                 \
    "it does not respond and was not fenced, because it may be running VMs: "  \
    "before you restart one of those, power it off and run detourctl gone "

/* A LUN with targets. */
struct task {
    const struct config_lun *lun;
    struct gone_view view;
    struct gone_decision decision;
};

struct round {
    struct ctl_fence *f;
    const struct gone *g;
    const struct gone_word *words;
    json_t *lines;
    uint64_t asked_ms;
    bool is_target[CONFIG_HOSTS_MAX];
    struct task *tasks;
    struct export_name *names; /* the query of each task */
    size_t n;
};

static json_t *
find_line(const json_t *lines, const struct config_lun *l,
          const struct config_host *h)
{
    JSON_EACH(line, lines)
        if (field_is(line, "peer", h->name) && field_is(line, "lun", l->name))
            return line;
    return NULL;
}

static void
update_line(json_t *lines, const struct config_lun *l,
            const struct config_host *h, json_t *changes)
{
    json_t *line = find_line(lines, l, h);

    if (!line) {
        line = text_need(gone_clear_line(h->name, l->name));
        json_array_append_new(lines, line);
    }
    json_object_update_new(line, text_need(changes));
}

static json_t *
changes_without_fence(const struct task *task, size_t target,
                      const json_t *line)
{
    const struct gone_decision *d = &task->decision;
    const struct gone_target *t = &task->view.targets[target];
    const char *risk = t->carrier ? HOLDS_CARRIED : HOLDS_OWN;
    TEXT *failure = d->why
                        ? text_format("%s cannot fence it (%s)",
                                      task->lun->hosts[d->fencer]->name, d->why)
                        : text_format("no proxy accepts a request to fence it");

    if (t->blocks)
        return json_pack("{s:s++}", "reason", field_text(line, "reason"),
                         ", and ", failure);
    if (gone_fence_gives_up(&task->view, d, target))
        return json_pack("{s:s+}", "warning", failure, risk);
    return json_pack("{s:b, s:s+, s:s}", "clear", 0, "reason", failure, risk,
                     "advice", t->carrier ? WAIT_CARRIED : WAIT_OWN);
}

static json_t *
changes(const struct task *task, size_t target, const json_t *line)
{
    const struct gone_decision *d = &task->decision;
    const struct gone_target *t = &task->view.targets[target];

    if (d->step == GONE_FENCED)
        return json_pack("{s:b, s:b, s:b, s:n, s:n}", "clear", 1, "fenced", 1,
                         "stale", 0, "reason", "advice");
    if (d->step != GONE_FAILED)
        return json_pack("{s:b, s:s, s:s}", "clear", 0, "reason",
                         t->blocks ? field_text(line, "reason")
                                   : "the array may still hold its writes",
                         "advice",
                         d->step == GONE_SPACED  ? SPACED
                         : d->step == GONE_ALONE ? ALONE
                         : d->step == GONE_STARTING
                             ? STARTING
                             : "wait until it is fenced");
    return changes_without_fence(task, target, line);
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
                                        find_line(r->lines, task->lun, h), &t);

        if (task->view.returned)
            is_target = r->f->fencing[at];
        if (!is_target || (t.cause == GONE_OFF || w->off) != off)
            continue;
        if (!r->f->since_ms[at])
            r->f->since_ms[at] = r->asked_ms;
        r->is_target[at] |= !task->view.returned;
        t.seen_s = w->off ? GONE_ALONE_S
                          : (double)(seen_ms - r->f->since_ms[at]) / 1000;
        if (r->f->runs_ms[at])
            t.runs_s = (double)(r->asked_ms - r->f->runs_ms[at]) / 1000;
        task->view.targets[task->view.ntargets++] = t;
        snprintf(name->fence[name->nfence++], EXPORT_WORD_MAX, "%u:%s",
                 h->number, h->name);
        name->noff += off;
    }
}

static bool
aborts_are_cheap(const struct round *r, const struct config_lun *l)
{
    const struct config *c = r->g->config;
    const struct gone_share *own =
        gone_answer_share(r->words[c->self - c->hosts].proxy, l->name);

    return own && quirk_cheap_abort(&own->array, own->id, c->statedir);
}

static void
add_task(struct round *r, const struct config_lun *l)
{
    const struct config *c = r->g->config;
    const struct gone_answer *own = r->words[c->self - c->hosts].proxy;
    struct task *task = &r->tasks[r->n];
    unsigned heartbeat_ms = MIN(l->timers.standby_interval * TIMERS_CALM_FACTOR,
                                TIMERS_STANDBY_MOST_MS);

    task->lun = l;
    task->view.quiet_s = (heartbeat_ms + QUIET_SLACK_MS) / 1000.0;
    task->view.start_s = r->f->start_s;
    task->view.uptime_s = own ? own->uptime_s : 0;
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
    task->view.cheap = aborts_are_cheap(r, l);
    r->n++;
}

static void
drop_target(struct round *r, size_t i, size_t at)
{
    struct gone_view *v = &r->tasks[i].view;
    struct export_name *name = &r->names[i];

    v->targets[at] = v->targets[--v->ntargets];
    memmove(name->fence[at], name->fence[--name->nfence], EXPORT_WORD_MAX);
}

/* Leaves a spared or covered host out of a fence that other targets may still need.
 * returns: whether there was one, so that the answers no longer fit */
static bool
drop_spared(struct round *r, size_t i)
{
    struct task *task = &r->tasks[i];
    struct gone_view *v = &task->view;
    size_t at = task->decision.spared;

    if (task->decision.step == GONE_SPARED)
        update_line(
            r->lines, task->lun, v->targets[at].host,
            json_pack("{s:s+}", "warning", SPARED, v->targets[at].host->name));
    else if (task->decision.step != GONE_COVERED)
        return false;
    task->decision.step = GONE_NOTHING;
    if (v->ntargets == 1)
        return false;
    drop_target(r, i, at);
    return true;
}

/* A proxy refuses a request that names its own host.  If all proxies refuse, the
 * hosts that answer are left out, so that one of them can fence the others.
 * returns: as drop_spared */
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
        const struct gone_target *t = &v->targets[at];

        if (t->cause != GONE_STUCK)
            continue;
        update_line(r->lines, task->lun, t->host,
                    changes(task, at, find_line(r->lines, task->lun, t->host)));
        drop_target(r, i, at);
    }
    return true;
}

static void
note_plugins(const struct round *r, const struct task *task)
{
    const struct gone_target *t = &task->view.targets[task->decision.spared];
    uint64_t *runs_ms;

    if (!task->decision.plugins_run)
        return;
    runs_ms = &r->f->runs_ms[t->host - r->g->config->hosts];
    if (!*runs_ms)
        *runs_ms = clock_ms(); /* a round can wait long for that host */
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
    v->self = LUN_MEMBERS_MAX;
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
        v->self = m;
        if (v->answers[m])
            v->id = v->answers[m]->id;
    }
}

/* asked_ms: when the answers were asked for */
static void
note_heartbeats(const struct round *r, struct gone_view *v, uint64_t asked_ms)
{
    for (size_t i = 0; i < v->ntargets; i++) {
        struct gone_target *t = &v->targets[i];
        uint64_t *heard_ms = &r->f->heard_ms[t->host - r->g->config->hosts];

        if (!*heard_ms && gone_fence_has_heard(v, i))
            *heard_ms = clock_ms();
        if (*heard_ms && *heard_ms < asked_ms)
            t->first_heard_s = (double)(asked_ms - *heard_ms) / 1000;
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
    r->f->incomplete_ms = 0;
    for (size_t i = 0; i < r->n; i++) {
        struct gone_view *v = &r->tasks[i].view;

        take_answers(r, i, queries, n);
        if (v->incomplete)
            r->f->incomplete_ms = since_ms;
        v->incomplete_s = (double)(clock_ms() - since_ms) / 1000;
        v->after_s = after_s;
        note_heartbeats(r, v, asked_ms);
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
            again |= drop_spared(r, i) || drop_stuck(r, i);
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
        name->ask = EXPORT_ASK_FENCE;
        name->keyless = d->keyless;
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

/* returns: how many lines now wait for the fence */
static size_t
report(const struct task *task, json_t *lines)
{
    for (size_t i = 0; i < task->view.ntargets; i++) {
        const struct gone_target *t = &task->view.targets[i];

        update_line(lines, task->lun, t->host,
                    changes(task, i, find_line(lines, task->lun, t->host)));
    }
    return task->decision.step == GONE_FENCED ||
                   task->decision.step == GONE_SPACED ||
                   task->decision.step == GONE_ALONE ||
                   task->decision.step == GONE_FAILED
               ? 0
               : task->view.ntargets;
}

bool
ctl_fence(struct ctl_fence *f, const struct gone *g,
          const struct gone_word *words, uint64_t asked_ms, json_t *lines)
{
    const struct config *c = g->config;
    FREED struct task *tasks = text_array(c->nluns, sizeof *tasks);
    FREED struct export_name *names = text_array(c->nluns, sizeof *names);
    struct round r = {
        f, g, words, lines, asked_ms, .tasks = tasks, .names = names};
    size_t pending = 0, unclear = 0;

    for (size_t i = 0; i < c->nluns; i++)
        if (gone_concerns(g, &c->luns[i]) &&
            c->luns[i].fence == CONFIG_FENCE_PR)
            add_task(&r, &c->luns[i]);
    for (size_t i = 0; i < c->nhosts; i++)
        if (!r.is_target[i])
            f->since_ms[i] = f->runs_ms[i] = 0;
    if (r.n > 0)
        run_tasks(&r);
    note_fences(&r);
    for (size_t i = 0; i < r.n; i++) {
        note_plugins(&r, &tasks[i]);
        if (tasks[i].decision.step != GONE_NOTHING)
            pending += report(&tasks[i], lines);
        for (size_t m = 0; m < LUN_MEMBERS_MAX; m++)
            free(tasks[i].view.answers[m]);
    }
    JSON_EACH(line, lines)
        unclear += !field_true(line, "clear") && !field_true(line, "stale");
    return pending > 0 && unclear <= pending;
}
