/* SPDX-License-Identifier: BSD-3-Clause */
/* When detourctl gone has hosts fenced, and by which proxy. */
#include "ctl/gone/decide/gone_fence.h"

#include <math.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rules.h"

#define NEVER_S ((double)INFINITY)

/* What all proxies together know about a target. */
struct facts {
    bool key, fenced;
    bool was_off;    /* at the last fence */
    bool heard_here; /* lately, by the proxy of this host */
    double heard_s, unfinished_s;
    double aborted; /* the last epoch whose abort has completed */
};

static const struct gone_report *
answer_of(const struct gone_view *v, size_t member)
{
    const struct gone_report *answer = v->answers[member];

    if (answer && *answer->id && *v->id && strcmp(answer->id, v->id) != 0)
        return NULL;
    return answer;
}

static bool
fence_is(const struct gone_report *answer, enum gone_fence_state state)
{
    return answer && answer->fence == state;
}

static double
fence_age_s(const struct gone_report *answer)
{
    return fence_is(answer, GONE_FENCE_DONE) ? answer->fence_age_s : NEVER_S;
}

/* The answer with the last completed fence of all targets, or NULL. */
static const struct gone_report *
last_fence(const struct gone_view *v)
{
    const struct gone_report *last = NULL;

    for (size_t i = 0; i < LUN_MEMBERS_MAX; i++)
        if (fence_age_s(answer_of(v, i)) < fence_age_s(last))
            last = answer_of(v, i);
    return last;
}

static struct facts
facts_of(const struct gone_view *v, size_t fencer, size_t target)
{
    struct facts f = {.heard_s = NEVER_S, .unfinished_s = NEVER_S};

    for (size_t i = 0; i < LUN_MEMBERS_MAX; i++) {
        const struct gone_report *answer = answer_of(v, i);
        const struct gone_report_host *h;

        if (!answer || !answer->knows_targets)
            continue;
        h = &answer->hosts[target];
        f.key |= i == fencer && h->key;
        f.was_off |= h->off && answer == last_fence(v);
        f.heard_here |= i == v->self && h->heard_s < v->quiet_s;
        f.aborted = MAX(f.aborted, h->aborted);
        f.fenced |= h->fenced;
        f.heard_s = MIN(f.heard_s, h->heard_s);
        f.unfinished_s = MIN(f.unfinished_s, h->unfinished_s);
    }
    return f;
}

static int
fitness(const struct gone_report *answer)
{
    if (!answer)
        return 0;
    if (*answer->unable)
        return 1;
    return (answer->ready ? 4 : 2) + fence_is(answer, GONE_FENCE_RUNNING);
}

/* All askers choose the same proxy.  Two would each see the other take a key,
 * and reset the LUN. */
static size_t
choose_fencer(const struct gone_view *v)
{
    size_t best = 0;

    for (size_t i = 1; i < LUN_MEMBERS_MAX; i++)
        if (fitness(answer_of(v, i)) > fitness(answer_of(v, best)))
            best = i;
    return best;
}

enum need {
    NEED_NONE,
    NEED_UNCLEAR, /* it was heard a moment ago, and may be heard again */
    NEED_FENCE,
};

/* One heartbeat after the question can be a dead host's last, which the network has
 * delayed.  It takes a later one, or the host's refusal of our connection. */
static bool
is_alive(const struct gone_view *v, const struct gone_target *t,
         const struct facts *f)
{
    if (t->port_closed)
        return f->heard_s <= v->after_s;
    return f->heard_s < t->first_heard_s;
}

static enum need
unless_heard(const struct gone_view *v, const struct gone_target *t,
             const struct facts *f)
{
    if (is_alive(v, t, f))
        return NEED_NONE;
    return f->heard_s < v->quiet_s ? NEED_UNCLEAR : NEED_FENCE;
}

/* Does the fence of fence_s ago fall short because of this target?  One that
 * has no key counts too, since it may have written through another target. */
static enum need
need_of(const struct gone_view *v, const struct gone_target *t,
        const struct facts *f, double fence_s)
{
    /* Perhaps only its proxy is stopped, or only this host cannot reach it. */
    bool may_be_well =
        t->cause == GONE_REFUSES || (t->cause == GONE_SILENT && !f->heard_here);

    if (may_be_well && !t->blocks && v->ntargets == 1 && isinf(fence_s))
        return unless_heard(v, t, f);
    if (isinf(fence_s) || (t->cause == GONE_OFF && f->key))
        return NEED_FENCE;
    if (t->cause == GONE_STUCK || t->dated)
        return t->idle_s < fence_s ? NEED_FENCE : NEED_NONE;
    return f->heard_s < fence_s ? unless_heard(v, t, f) : NEED_NONE;
}

/* Is there a sign that writes have outlived the target's key? */
static bool
is_in_doubt(const struct gone_target *t, const struct facts *f, double fence_s)
{
    return f->unfinished_s < fence_s ||
           (t->cause == GONE_STUCK && (t->blocks || t->epoch > 0) && !f->key &&
            !f->fenced && t->idle_s < fence_s);
}

/* May a target other than this one have died since the last fence? */
static bool
other_may_have_died(const struct gone_view *v, size_t fencer, size_t target)
{
    for (size_t i = 0; i < v->ntargets; i++) {
        struct facts f = facts_of(v, fencer, i);
        bool lives =
            v->targets[i].cause == GONE_STUCK || f.heard_s <= v->after_s;

        if (i != target && !lives && (!f.was_off || f.key))
            return true;
    }
    return false;
}

static double
spacing_s(const struct gone_view *v)
{
    const struct gone_report *last = last_fence(v);
    double repeats = last ? last->repeats : 0;

    return clock_patience_ms(GONE_SPACING_MS, (unsigned)MIN(repeats, 32),
                             GONE_SPACING_MOST_MS) /
           1000.0;
}

static bool
is_only_silent(const struct gone_target *t)
{
    return (t->cause == GONE_SILENT || t->cause == GONE_REFUSES) && !t->off;
}

/* Is this host's own network the likelier cause? */
static bool
is_isolated(const struct gone_view *v)
{
    size_t silent = 0;

    for (size_t i = 0; i < v->ntargets; i++)
        silent += is_only_silent(&v->targets[i]);
    return v->alone && silent > 1;
}

/* The step towards a fence, unless that could stall a host that is well. */
static enum gone_step
unless_costly(const struct gone_view *v, enum gone_step step,
              struct gone_decision *d)
{
    for (size_t i = 0; i < v->ntargets && !v->cheap; i++) {
        if (!is_only_silent(&v->targets[i]) || !facts_of(v, d->fencer, i).key)
            continue;
        d->spared = i;
        if (!v->targets[i].blocks)
            return GONE_SPARED;
        if (is_isolated(v))
            return GONE_ALONE;
    }
    return step;
}

static enum gone_step
step_for_targets(const struct gone_view *v, double fence_s,
                 struct gone_decision *d)
{
    double patience_s = is_isolated(v) ? GONE_ALONE_S : GONE_PATIENCE_S;
    enum need need = NEED_NONE;
    bool keys = false, early = false, carried = false;

    for (size_t i = 0; i < v->ntargets; i++) {
        const struct gone_target *t = &v->targets[i];
        struct facts f = facts_of(v, d->fencer, i);
        bool doubt = is_in_doubt(t, &f, fence_s);

        if (t->cause == GONE_UNVERIFIED) {
            d->spared = i;
            return GONE_SPARED;
        }
        need = MAX(need, doubt ? NEED_FENCE : need_of(v, t, &f, fence_s));
        early |= f.key && t->cause != GONE_OFF && t->seen_s < patience_s;
        /* A host that is heard lives, and its proxy may only be busy. */
        early |= t->cause == GONE_SILENT && f.heard_s <= v->after_s &&
                 t->seen_s < 2 * GONE_PATIENCE_S;
        early |= doubt && t->seen_s < GONE_PATIENCE_S;
        keys |= f.key;
        carried |= f.key && t->blocks && t->cause != GONE_STUCK &&
                   other_may_have_died(v, d->fencer, i);
        d->keyless |= doubt;
    }
    if (!keys && !d->keyless)
        return GONE_ORDER; /* it costs one reading of the keys */
    if (need == NEED_NONE && carried && fence_s < spacing_s(v))
        return GONE_SPACED;
    if (need == NEED_NONE && !carried)
        return isinf(fence_s) ? GONE_NOTHING : GONE_FENCED;
    return unless_costly(
        v, need == NEED_UNCLEAR || early ? GONE_WATCH : GONE_ORDER, d);
}

/* If its plugins are heard, the proxy either follows at once or was stopped. */
static bool
may_be_booting(const struct gone_view *v, size_t fencer, size_t target)
{
    struct facts f = facts_of(v, fencer, target);
    double quiet_s = isinf(f.heard_s) ? v->uptime_s : f.heard_s;

    return v->targets[target].port_closed && f.key && quiet_s < GONE_REBOOT_S &&
           v->after_s < v->start_s &&
           v->targets[target].runs_s < GONE_PATIENCE_S;
}

static bool
find_covered(const struct gone_view *v, struct gone_decision *d)
{
    for (size_t i = 0; i < v->ntargets; i++) {
        double epoch = v->targets[i].epoch;

        if (epoch > 0 && facts_of(v, d->fencer, i).aborted >= epoch) {
            d->spared = i;
            return true;
        }
    }
    return false;
}

/* A refusal matters only if the targets need a fence. */
static void
decide_refused(const struct gone_view *v, double fence_s,
               struct gone_decision *d)
{
    const struct gone_report *answer = answer_of(v, d->fencer);

    d->step = step_for_targets(v, fence_s, d);
    if (d->step == GONE_NOTHING || d->step == GONE_SPARED ||
        d->step == GONE_FENCED)
        return;
    d->step = GONE_FAILED;
    d->why = answer ? answer->unable : NULL;
    d->refused = true;
}

/* ---- without a fence ----------------------------------------------------- */

/* Is there a proxy that might ever fence the targets? */
static bool
any_knows_targets(const struct gone_view *v)
{
    for (size_t i = 0; i < LUN_MEMBERS_MAX; i++)
        if (answer_of(v, i) && answer_of(v, i)->knows_targets)
            return true;
    return false;
}

static bool
refusal_may_pass(const struct gone_view *v)
{
    for (size_t i = 0; i < LUN_MEMBERS_MAX; i++)
        if (answer_of(v, i) && answer_of(v, i)->unable_s < GONE_OWN_S)
            return true;
    return false;
}

/* The age of the target's last write.  It is not the command's own time, because
 * callers repeat short commands, on any host. */
static double
age_s(const struct gone_view *v, size_t fencer, size_t target)
{
    const struct gone_target *t = &v->targets[target];
    struct facts f = facts_of(v, fencer, target);

    if (t->dated)
        return t->idle_s;
    if (t->cause == GONE_STUCK || is_alive(v, t, &f))
        return NEVER_S;
    return isinf(f.heard_s) ? v->uptime_s : f.heard_s;
}

bool
gone_fence_gives_up(const struct gone_view *v, const struct gone_decision *d,
                    size_t target)
{
    const struct gone_target *t = &v->targets[target];
    double bound_s = t->carrier ? GONE_CARRIER_S : GONE_OWN_S;

    if (t->blocks)
        return false;
    if (v->after_s >= bound_s || !any_knows_targets(v))
        return true;
    if (d->refused && refusal_may_pass(v))
        return false;
    return age_s(v, d->fencer, target) >= bound_s;
}

/* ---- the step ------------------------------------------------------------ */

bool
gone_fence_has_heard(const struct gone_view *v, size_t target)
{
    return facts_of(v, choose_fencer(v), target).heard_s <= v->after_s;
}

struct gone_decision
gone_fence_decide(const struct gone_view *v)
{
    struct gone_decision d = {.fencer = choose_fencer(v)};
    const struct gone_report *answer = answer_of(v, d.fencer);
    double fence_s = fence_age_s(last_fence(v));
    bool pending = fence_is(answer, GONE_FENCE_RUNNING) ||
                   fence_is(answer, GONE_FENCE_FAILED);

    if (v->incomplete && v->incomplete_s < GONE_ANSWERS_S &&
        v->after_s < fence_s && !v->returned) {
        d.step = GONE_WATCH;
    } else if (v->ntargets == 0 || (v->returned && !pending)) {
        d.step = GONE_NOTHING;
    } else if (!v->returned &&
               (fence_s <= v->after_s || !rule_kept(RULE_GONE_FENCE))) {
        d.step = GONE_FENCED;
    } else if (find_covered(v, &d)) {
        d.step = GONE_COVERED;
    } else if (fence_is(answer, GONE_FENCE_RUNNING)) {
        d.step = GONE_RUNNING;
    } else if (!v->returned && (!answer || *answer->unable)) {
        decide_refused(v, fence_s, &d);
    } else if (fence_is(answer, GONE_FENCE_FAILED)) {
        d.step = GONE_FAILED;
        d.why = answer->fence_error;
    } else {
        d.step = step_for_targets(v, fence_s, &d);
        if ((d.step == GONE_SPARED || d.step == GONE_NOTHING) &&
            may_be_booting(v, d.fencer, d.spared)) {
            d.step = GONE_STARTING;
            d.plugins_run = gone_fence_has_heard(v, d.spared);
        }
    }
    return d;
}
