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
    json_t *c;
    size_t i;

    json_array_foreach(checks, i, c) {
        if (level_of(c) != LEVEL_PASS &&
            !json_is_true(json_object_get(c, "later")) &&
            (!lun || !field_has(c, "lun") || field_is(c, "lun", lun)))
            return false;
    }
    return true;
}

enum level
judge_vms(const json_t *checks, const char *source)
{
    enum level worst = LEVEL_PASS;
    json_t *c;
    size_t i;

    json_array_foreach(checks, i, c) {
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
    json_t *c;
    size_t i;

    json_array_foreach(checks, i, c) {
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
    json_t *c;
    size_t i;

    for (size_t k = 0; k < 3; k++) {
        json_array_foreach(checks, i, c) {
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
    json_t *c;
    size_t i;

    if (level_of(state) == level)
        return json_object_get(state, "reason");
    json_array_foreach(checks, i, c)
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

/* The checks of each LUN, by its name: to look through all of them for each LUN
 * takes long where there are many.  NULL without memory. */
static json_t *
by_lun(const json_t *checks)
{
    json_t *all = json_object(), *list, *c;
    size_t i;

    json_array_foreach(checks, i, c) {
        const char *lun = field_text(c, "lun");

        if (!*lun)
            continue;
        list = json_object_get(all, lun);
        if (!list) {
            list = json_array();
            if (json_object_set_new(all, lun, list) < 0)
                goto failed;
        }
        if (json_array_append(list, c) < 0)
            goto failed;
    }
    return all;

failed:
    json_decref(all);
    return NULL;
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
    json_t *luns = json_array(), *of = by_lun(checks), *its;
    const char *name;

    if (!of)
        goto failed;
    for (size_t i = 0; i < c->nluns; i++) {
        name = c->luns[i].name;
        if (is_ours(c, name) &&
            json_array_append_new(
                luns, summary(p, json_object_get(of, name), name, now)) < 0)
            goto failed;
    }
    json_object_foreach(of, name, its)
        if (!is_ours(c, name) &&
            json_array_append_new(luns, summary(p, its, name, now)) < 0)
            goto failed;
    json_decref(of);
    return luns;

failed:
    json_decref(of);
    json_decref(luns);
    return NULL;
}
