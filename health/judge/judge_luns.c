/* SPDX-License-Identifier: BSD-3-Clause */
/* Sums up the checks of judge(): for the host, and for each LUN. */
#include "health/judge/fields.h"
#include "health/judge/judge.h"

static enum level
level_of(const json_t *check)
{
    if (field_is(check, "status", "pass"))
        return LEVEL_PASS;
    return field_is(check, "status", "warn") ? LEVEL_WARN : LEVEL_FAIL;
}

bool
judge_as_wanted(const json_t *checks, const char *lun)
{
    JSON_EACH(c, checks) {
        if (level_of(c) != LEVEL_PASS && !field_true(c, "later") &&
            (!lun || !field_has(c, "lun") || field_is(c, "lun", lun)))
            return false;
    }
    return true;
}

enum level
judge_vms(const json_t *checks, const char *source)
{
    enum level worst = LEVEL_PASS;

    JSON_EACH(c, checks) {
        if (field_is(c, "source", source) && judge_is_felt(c))
            worst = level_worse(worst, level_of(c));
    }
    return worst;
}

bool
judge_is_felt(const json_t *check)
{
    return field_is(check, "aspect", "route") ||
           field_is(check, "aspect", "queue") ||
           field_is(check, "aspect", "peers");
}

enum level
judge_worst(const json_t *checks, const char *lun)
{
    enum level worst = LEVEL_PASS;

    JSON_EACH(c, checks) {
        if (!lun || field_is(c, "lun", lun))
            worst = level_worse(worst, level_of(c));
    }
    return worst;
}

/* The worst off of those checks, all of one LUN, that tell a state. */
static const json_t *
find_state(const json_t *checks)
{
    static const char *const aspects[] = {"route", "process", "proxy"};
    const json_t *best = NULL;

    for (size_t k = 0; k < 3; k++) {
        JSON_EACH(c, checks) {
            if (!field_is(c, "aspect", aspects[k]) ||
                field_is(c, "value", "answers"))
                continue;
            /* a proxy says nothing of where the VMs' I/O goes */
            if (!best || (k < 2 && level_of(c) > level_of(best)))
                best = c;
        }
    }
    return best;
}

/* With no plugin to tell, all there is to know is the proxy's: nothing, when
 * it is silent. */
static bool
proxy_is_silent(const struct picture *p, const struct moment *now)
{
    const struct picture_source *s = picture_find(p, "proxy");

    return s && picture_silent(s, PICTURE_SILENT_MS, now->ms);
}

/* Why the LUN is no better than level: the state's own reason, if it is that
 * bad itself. */
static json_t *
reason_of(const json_t *checks, const json_t *state, enum level level)
{
    if (level_of(state) == level)
        return json_object_get(state, "reason");
    JSON_EACH(c, checks)
        if (level_of(c) == level && field_has(c, "reason"))
            return json_object_get(c, "reason");
    return json_object_get(state, "reason");
}

/* checks: of lun only; NULL: there are none */
static json_t *
summary(const struct picture *p, const json_t *checks, const char *lun,
        const struct moment *now)
{
    const json_t *c = find_state(checks);
    const char *state = field_text(c, "value");
    enum level level = judge_worst(checks, NULL);
    const struct picture_source *s = NULL;
    const char *peer = NULL;

    if (c)
        s = picture_find(p, field_text(c, "source"));
    if (s && field_is(c, "aspect", "route"))
        peer = field_text(json_object_get(s->answer, "route"), "peer");
    if (strcmp(state, "silent") == 0)
        state = "unknown";
    else if (strcmp(state, "absent") == 0)
        state = "off";
    else if (!c)
        state = proxy_is_silent(p, now) ? "unknown" : "off";
    if (!c && strcmp(state, "unknown") == 0)
        level = LEVEL_FAIL;
    return json_pack("{s:s, s:s, s:s, s:O?, s:O?, s:s?, s:O?}", "lun", lun,
                     "status", level_name(level), "state", state, "reason",
                     c ? reason_of(checks, c, level) : NULL, "since_s",
                     json_object_get(c, "since_s"), "peer",
                     peer && *peer ? peer : NULL, "source",
                     json_object_get(c, "source"));
}

static bool
is_ours(const struct config *c, const char *lun)
{
    const struct config_lun *l = config_lun(c, lun);

    return l && config_lun_has(l, c->self);
}

json_t *
judge_luns(const struct picture *p, const json_t *checks,
           const struct moment *now)
{
    const struct config *c = p->config;
    /* By LUN: a search through all checks for each of many LUNs is slow. */
    json_auto_t *of = json_object();
    json_t *luns, *its;
    const char *name;

    JSON_EACH(check, checks) {
        name = field_text(check, "lun");
        if (!*name || field_true(check, "past"))
            continue;
        if (json_array_append(field_list(of, name), check) < 0)
            return NULL;
    }
    luns = json_array();
    for (size_t i = 0; i < c->nluns; i++) {
        name = c->luns[i].name;
        if (is_ours(c, name))
            field_append(&luns,
                         summary(p, json_object_get(of, name), name, now));
    }
    json_object_foreach(of, name, its)
        if (!is_ours(c, name))
            field_append(&luns, summary(p, its, name, now));
    return luns;
}
