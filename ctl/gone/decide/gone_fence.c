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
    double heard_s, alive_s, older_s, unfinished_s;
    double aborted; /* the last epoch whose abort has completed */
    double last;    /* on NVMe, the last one that it was recently seen with */
    double stopped; /* and the last one that it has marked at a clean stop */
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
    struct facts f = {.heard_s = NEVER_S,
                      .alive_s = NEVER_S,
                      .older_s = NEVER_S,
                      .unfinished_s = NEVER_S};

    for (size_t i = 0; i < LUN_MEMBERS_MAX; i++) {
        const struct gone_report *answer = answer_of(v, i);
        const struct gone_report_host *h;

        if (!answer || !answer->knows_targets)
            continue;
        h = &answer->hosts[target];
        f.key |= i == fencer && h->key;
        f.was_off |= h->off && answer == last_fence(v);
        f.older_s = MIN(f.older_s, h->older_s);
        f.aborted = MAX(f.aborted, h->aborted);
        f.last = MAX(f.last, h->last);
        f.stopped = MAX(f.stopped, h->stopped);
        f.alive_s = MIN(f.alive_s, h->alive_s);
        f.fenced |= h->fenced;
        f.heard_s = MIN(f.heard_s, h->heard_s);
        f.unfinished_s = MIN(f.unfinished_s, h->unfinished_s);
    }
    return f;
}

double
gone_unheard_s(const struct gone_view *v, size_t target)
{
    return facts_of(v, 0, target).heard_s;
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

/* It does not answer, and nobody has reported it as off. */
static bool
is_only_silent(const struct gone_target *t)
{
    return (t->cause == GONE_SILENT || t->cause == GONE_REFUSES) && !t->off;
}

/* ---- evidence without a new fence ---------------------------------------- */

/* Is there a sign that writes have outlived the target's key? */
static bool
is_in_doubt(const struct gone_target *t, const struct facts *f, double fence_s)
{
    if (f->unfinished_s < fence_s)
        return true;
    if (f->key || f->fenced)
        return false;
    if (t->cause == GONE_STUCK)
        return t->blocks && t->idle_s < fence_s;
    return f->last > MAX(f->aborted, f->stopped);
}

/* The named hosts that cannot have sent a write since the last fence. */
static size_t
count_off_ever_since(const struct gone_view *v, size_t fencer)
{
    size_t n = 0;

    for (size_t i = 0; i < v->ntargets; i++) {
        struct facts f = facts_of(v, fencer, i);

        n += v->targets[i].cause == GONE_OFF && f.was_off && !f.key;
    }
    return n;
}

static bool
is_outdated(const struct gone_view *v, size_t fencer, size_t target)
{
    const struct gone_target *t = &v->targets[target];
    struct facts f = facts_of(v, fencer, target);
    double fence_s = fence_age_s(last_fence(v));

    if (isinf(fence_s) || is_in_doubt(t, &f, fence_s))
        return false;
    if (t->cause == GONE_STUCK)
        return t->idle_s >= fence_s;
    return t->carries_for > 0 &&
           count_off_ever_since(v, fencer) == t->carries_for;
}

static enum gone_step
evidence_about(const struct gone_view *v, size_t fencer, size_t target)
{
    const struct gone_target *t = &v->targets[target];
    struct facts f = facts_of(v, fencer, target);

    if (v->returned)
        return GONE_NOTHING;
    if (v->quiesce_s > 0 && t->off_s >= v->quiesce_s)
        return GONE_QUIESCED;
    if (is_only_silent(t) && t->sole && !t->blocks && !t->pending &&
        (f.alive_s <= v->after_s ||
         (f.heard_s <= v->after_s && !rule_kept(RULE_LIFE))) &&
        !fence_is(answer_of(v, fencer), GONE_FENCE_RUNNING))
        return GONE_LIVES;
    return is_outdated(v, fencer, target) ? GONE_OUTDATED : GONE_NOTHING;
}

static bool
find_cleared(const struct gone_view *v, struct gone_decision *d)
{
    for (d->cleared = 0; d->cleared < v->ntargets; d->cleared++) {
        d->step = evidence_about(v, d->fencer, d->cleared);
        if (d->step != GONE_NOTHING)
            return true;
    }
    return false;
}

/* ---- when to fence ------------------------------------------------------- */

/* What speaks against a fence at this moment. */
struct objections {
    bool early;      /* a target may still answer, or prove that it lives */
    bool rejected;   /* one that needs a fence is known to run */
    bool unreserved; /* one may live, and the LUN has no reservation */
    size_t keys;     /* targets with a key */
    size_t silent;   /* those of them that are only silent */
    size_t recent;   /* of those: heard within GONE_SWITCH_S */
    size_t repeated; /* of those: they seem to have outlived the last fence */
    double seen_s;   /* the shortest of the silent ones */
    uint64_t without_key; /* bit i: target i */
};

/* Heartbeats can be about another LUN, or of a plugin that has followed an unclean
 * boot.  Those prove nothing, so only a report of a write is waited for without end.
 *
 * returns: GONE_NOTHING if no target's heartbeats are waited for */
static enum gone_step
await_heartbeats(const struct gone_view *v)
{
    enum gone_step step = GONE_NOTHING;

    for (size_t i = 0; i < v->ntargets; i++) {
        const struct gone_target *t = &v->targets[i];
        struct facts f = facts_of(v, 0, i);
        bool unproven = f.alive_s > v->after_s;

        if (!t->resends || !is_only_silent(t) || f.heard_s >= v->quiet_s)
            continue;
        if (t->pending ||
            (unproven && f.older_s < v->quiet_s && t->seen_s >= 2 * v->quiet_s))
            return GONE_STALLED;
        if (unproven && t->seen_s < 2 * v->quiet_s && rule_kept(RULE_LIFE))
            step = GONE_WATCH;
    }
    return step;
}

static bool
is_early(const struct gone_view *v, const struct gone_target *t,
         const struct facts *f)
{
    if (t->cause == GONE_OFF || t->off)
        return false;
    /* The proxy of a host that is heard may only be busy. */
    if (t->cause == GONE_SILENT && f->heard_s <= v->after_s &&
        t->seen_s < 2 * GONE_PATIENCE_S)
        return true;
    return t->seen_s < GONE_PATIENCE_S;
}

/* Will it take a new key before it writes again, whatever the LUN allows? */
static bool
has_lost_power(const struct gone_target *t)
{
    return t->cause == GONE_OFF || t->off ||
           (t->cause == GONE_STUCK && !t->blocks);
}

static struct objections
find_objections(const struct gone_view *v, double fence_s,
                struct gone_decision *d)
{
    struct objections o = {.seen_s = NEVER_S};

    for (size_t i = 0; i < v->ntargets; i++) {
        const struct gone_target *t = &v->targets[i];
        struct facts f = facts_of(v, d->fencer, i);
        bool doubt = is_in_doubt(t, &f, fence_s);

        d->keyless |= doubt;
        o.early |= doubt && !t->off && t->seen_s < GONE_PATIENCE_S;
        o.unreserved |= d->unreserved && !has_lost_power(t) &&
                        (f.key || doubt || t->cause == GONE_STUCK);
        o.rejected |= t->rejects && (f.key || doubt);
        o.without_key |= (uint64_t)!f.key << i;
        if (!f.key)
            continue;
        o.keys++;
        o.early |= is_early(v, t, &f);
        if (!is_only_silent(t))
            continue;
        o.silent++;
        o.recent += f.heard_s < GONE_SWITCH_S;
        /* One that was heard again and has gone quiet may have just died. */
        o.repeated += f.heard_s > fence_s || f.heard_s < v->quiet_s;
        o.seen_s = MIN(o.seen_s, t->seen_s);
    }
    return o;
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

static enum gone_step
step_for_targets(const struct gone_view *v, double fence_s,
                 struct gone_decision *d)
{
    struct objections o = find_objections(v, fence_s, d);
    bool isolated = v->alone && o.silent > 1;

    if (o.early)
        return GONE_WATCH;
    if (o.rejected)
        return GONE_REJECTED;
    if (o.unreserved)
        return GONE_UNRESERVED;
    if (isolated && (!v->cheap || o.recent > 0))
        return GONE_ALONE;
    if (isolated && o.seen_s < GONE_ALONE_S)
        return GONE_WATCH;
    if ((isolated || !v->cheap) && o.keys > 0 && o.repeated == o.keys &&
        fence_s < spacing_s(v))
        return GONE_SPACED;
    /* The objections are about hosts with a key, and the report can be seconds old. */
    d->saw_no_key = o.without_key;
    return GONE_ORDER;
}

/* ---- the step ------------------------------------------------------------ */

static bool
any_is(const struct gone_view *v, enum gone_cause cause)
{
    for (size_t i = 0; i < v->ntargets; i++)
        if (v->targets[i].cause == cause)
            return true;
    return false;
}

static bool
lun_has_no_fences(const struct gone_view *v)
{
    for (size_t i = 0; i < LUN_MEMBERS_MAX; i++)
        if (answer_of(v, i) && answer_of(v, i)->no_fences)
            return true;
    return false;
}

/* Without fences, a host's own writes end within the quiesce time of its death.  One
 * that is only silent has either died before the question, or has not left the VM. */
static bool
any_is_quiescing(const struct gone_view *v)
{
    for (size_t member = 0; member < LUN_MEMBERS_MAX; member++) {
        const struct gone_report *answer = answer_of(v, member);

        for (size_t i = 0; answer && answer->no_fences && i < v->ntargets;
             i++) {
            const struct gone_target *t = &v->targets[i];
            double waited_s = t->off ? t->off_s : v->after_s;

            if (t->cause != GONE_STUCK && answer->hosts[i].key &&
                waited_s < v->quiesce_s)
                return true;
        }
    }
    return false;
}

struct gone_decision
gone_fence_decide(const struct gone_view *v)
{
    struct gone_decision d = {.fencer = choose_fencer(v)};
    const struct gone_report *answer = answer_of(v, d.fencer);
    double fence_s = fence_age_s(last_fence(v));
    enum gone_step heard = await_heartbeats(v);
    bool outlasts_return =
        !v->scsi && (fence_is(answer, GONE_FENCE_RUNNING) ||
                     fence_is(answer, GONE_FENCE_FAILED));

    d.unreserved = answer && answer->unreserved;
    if (v->incomplete && v->incomplete_s < GONE_ANSWERS_S &&
        v->after_s < fence_s && !v->returned) {
        d.step = GONE_WATCH;
    } else if (v->ntargets == 0 || (v->returned && !outlasts_return)) {
        d.step = GONE_NOTHING;
    } else if (heard != GONE_NOTHING && !lun_has_no_fences(v)) {
        d.step = heard;
    } else if (!v->returned &&
               (fence_s <= v->after_s || !rule_kept(RULE_GONE_FENCE))) {
        d.step = GONE_FENCED;
    } else if (find_cleared(v, &d)) {
        return d;
    } else if (lun_has_no_fences(v)) {
        d.step = any_is_quiescing(v) ? GONE_QUIESCING : GONE_NOTHING;
    } else if (any_is(v, GONE_NOT_ASKED)) {
        d.step = GONE_OWN_FAULT;
    } else if (!v->returned && any_is(v, GONE_UNVERIFIED)) {
        d.step = GONE_NO_TLS;
    } else if (fence_is(answer, GONE_FENCE_RUNNING)) {
        d.step = GONE_RUNNING;
    } else if (!v->returned && (!answer || *answer->unable)) {
        d.step = GONE_FAILED;
        d.why = answer ? answer->unable : NULL;
        d.refused = true;
    } else if (fence_is(answer, GONE_FENCE_FAILED)) {
        d.step = GONE_FAILED;
        d.why = answer->fence_error;
    } else {
        d.step = step_for_targets(v, fence_s, &d);
    }
    return d;
}
