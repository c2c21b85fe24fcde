/* SPDX-License-Identifier: BSD-3-Clause */
/* What is wrong on this host, as one message for each cause. */
#include "health/judge/causes.h"

#include "health/judge/compare.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/names.h"
#include "health/judge/outlook.h"

/* The plugins of one outlook_kind. */
struct effect {
    json_t *plugins, *luns;
    enum level level;
};

struct grouping {
    const char *only;      /* a LUN, or NULL */
    const json_t *stalled; /* as compare_stalled_hosts */
    struct effect effects[OUTLOOK_FINE];
    json_t *kinds;  /* process name: its outlook_kind, unless that is fine */
    json_t *down;   /* LUN with all paths down: true if an effect reports it */
    json_t *groups; /* key: {"check": the first, "about": names, "reasons",
                     *       "varies": the others have other advice} */
    bool failed;    /* out of memory */
};

static void
note(struct grouping *g, int result)
{
    g->failed |= result < 0;
}

static bool
is_selected(const struct grouping *g, const json_t *o)
{
    return !g->only || !field_has(o, "lun") || field_is(o, "lun", g->only);
}

/* ---- effects on VMs ------------------------------------------------------ */

static void
add_plugin(struct grouping *g, const struct picture_source *s)
{
    enum outlook_kind kind = outlook_kind(s->answer);
    const char *lun = field_text(s->answer, "lun");

    if (kind == OUTLOOK_FINE || !is_selected(g, s->answer))
        return;
    note(g, json_array_append(g->effects[kind].plugins, s->answer));
    note(g, names_add(g->effects[kind].luns, lun));
    note(g, json_object_set_new(g->kinds, s->name, json_integer(kind)));
    if (field_is(judge_verdict(s->answer), "state", "lost"))
        note(g, json_object_set_new(g->down, lun, json_true()));
}

/* A failed HBA also affects the LUNs that no VM of this host uses. */
static void
add_proxy(struct grouping *g, const json_t *answer)
{
    struct effect *e = &g->effects[OUTLOOK_PATHS_DOWN];
    bool join = json_array_size(e->plugins) > 0;

    JSON_EACH(share, json_object_get(answer, "luns")) {
        const char *lun = field_text(share, "lun");

        if (!field_is(judge_verdict(share), "state", "lost") ||
            !is_selected(g, share) || json_object_get(g->down, lun))
            continue;
        note(g, json_object_set_new(g->down, lun, json_boolean(join)));
        if (join)
            note(g, names_add(e->luns, lun));
    }
}

/* ---- other checks -------------------------------------------------------- */

static bool
follows_from_paths(const struct grouping *g, const json_t *check)
{
    const json_t *down = json_object_get(g->down, field_text(check, "lun"));

    if (!down)
        return false;
    if (field_is(check, "aspect", "paths"))
        return json_is_true(down);
    if (field_is(check, "aspect", "proxy"))
        return strncmp(field_text(check, "value"), "drain", 5) != 0;
    return field_is(check, "aspect", "probe") ||
           field_is(check, "aspect", "registration") ||
           field_is(check, "aspect", "orphans");
}

/* Returns whether the check is reported by its plugin's effect. */
static bool
joins_effect(struct grouping *g, const json_t *check)
{
    const json_t *kind = json_object_get(g->kinds, field_text(check, "source"));
    json_int_t k = json_integer_value(kind);

    if (kind && field_is(check, "aspect", "stalls"))
        return k <= OUTLOOK_QUEUED; /* the stall goes on */
    if (!kind || !judge_is_felt(check))
        return false;
    /* The messages about redirected I/O say nothing of the other peers. */
    if (field_is(check, "aspect", "peers") && k >= OUTLOOK_PATHS_DOWN &&
        k != OUTLOOK_NO_FAILOVER)
        return false;
    if (field_is(check, "status", "fail"))
        g->effects[k].level = LEVEL_FAIL;
    return true;
}

static bool
is_about_lun(const json_t *check)
{
    return field_has(check, "lun") && !field_is(check, "aspect", "process") &&
           !field_is(check, "aspect", "restarts") &&
           !field_is(check, "aspect", "device");
}

static const char *
subject(const json_t *check)
{
    return field_text(check, is_about_lun(check) ? "lun" : "source");
}

/* Its reason, in words that fit the other subjects of a group too. */
static json_t *
general_reason(const json_t *check)
{
    char reason[400];

    names_mask(field_text(check, "reason"), subject(check),
               is_about_lun(check) ? "LUN" : "NAME", reason, sizeof reason);
    return json_string(reason);
}

static void
add_check(struct grouping *g, json_t *check)
{
    char reason[600], key[700];
    json_t *group;

    names_key(field_text(check, "reason"), subject(check), reason,
              sizeof reason);
    field_print(key, sizeof key, "%s %s %d %s", field_text(check, "status"),
                field_text(check, "aspect"), is_about_lun(check), reason);
    if (!json_object_get(g->groups, key))
        note(g, json_object_set_new(
                    g->groups, key,
                    json_pack("{s:O, s:[]}", "check", check, "about")));
    group = json_object_get(g->groups, key);
    note(g, names_add(json_object_get(group, "about"), subject(check)));
    if (!field_is(json_object_get(group, "check"), "advice",
                  field_text(check, "advice")))
        note(g, json_object_set_new(group, "varies", json_true()));
    note(g, json_array_append_new(field_list(group, "reasons"),
                                  general_reason(check)));
}

/* ---- messages ------------------------------------------------------------ */

static const char *
title(const json_t *check)
{
    static const char *const titles[][2] = {
        {"route", "Route change for "},
        {"queue", "Slow I/O on "},
        {"errors", "I/O errors on "},
        {"lost_cache", "Lost writes on "},
        {"listeners", "Missing socket for "},
        {"paths", "Path fault on "},
        {"probe", "Slow probes on "},
        {"queueing", "Multipath queueing on "},
        {"registration", "No registration on "},
        {"reservation", "No reservation on "},
        {"orphans", "Abandoned writes on "},
        {"peers", "Peer fault on "},
        {"links", "A peer network is down for "},
        {"stalls", "Recent stalls on "},
        {"restarts", "Repeated restarts of "},
        {"path_failures", "Unstable path to "},
        {"view", "Hosts disagree about "},
        {"proxy", "The proxy does not serve "},
        {"starts", "VM starts are blocked on "},
        {"forced", "VM starts are forced on "},
        {"configuration", "Outdated configuration for "},
        {"statedir", "State directory of "},
        {"version", "Old code in "},
        {"certificate", "TLS file "},
        {"setup", "Setup fault in "},
        {"bypass", "Volumes bypass detour on "},
        {"vhost", "Stopped disk on "},
        {"vhost_setup", "Misconfigured disk on "},
        {"vhost_hosts", "Hosts disagree about a disk on "},
    };

    if (field_is(check, "value", "disabled"))
        return "Reservation disabled on ";
    if (field_is(check, "value", "silent"))
        return "No response from ";
    for (size_t i = 0; i < sizeof titles / sizeof titles[0]; i++)
        if (field_is(check, "aspect", titles[i][0]))
            return titles[i][1];
    return "";
}

static json_t *
message(const char *status, const char *cause, json_t *about,
        const struct outlook_words *w, json_t *past)
{
    return json_pack("{s:s, s:s, s:O, s:s, s:s, s:O*}", "status", status,
                     "cause", cause, "about", about, "text", w->text, "advice",
                     w->advice, "past", past);
}

static json_t *
effect_message(const struct grouping *g, enum outlook_kind kind)
{
    const struct effect *e = &g->effects[kind];
    struct outlook_words w;

    outlook_describe(kind, e->plugins, e->luns, g->stalled, &w);
    return message(level_name(e->level), outlook_name(kind), e->luns, &w, NULL);
}

static json_t *
group_message(const json_t *group)
{
    const json_t *check = json_object_get(group, "check");
    json_t *about = json_object_get(group, "about");
    bool several = json_array_size(about) > 1;
    char what[NAMES_TEXT_MAX], reason[400];
    struct outlook_words w;

    if (field_is(check, "aspect", "certificate") ||
        field_is(check, "aspect", "device") ||
        (field_is(check, "aspect", "setup") && !is_about_lun(check)))
        names_print(about, what);
    else
        names_count(about, is_about_lun(check) ? "LUNs" : "processes", what);
    if (several)
        names_ranges(json_object_get(group, "reasons"), reason, sizeof reason);
    else
        field_print(reason, sizeof reason, "%s", field_text(check, "reason"));
    field_print(w.advice, sizeof w.advice, "%s%s", field_text(check, "advice"),
                several && field_true(group, "varies") ? NAMES_LIKEWISE : "");
    field_print(w.text, sizeof w.text, "%s%s: %s%s", title(check), what, reason,
                *reason && reason[strlen(reason) - 1] == '.' ? "" : ".");
    return message(field_text(check, "status"), field_text(check, "aspect"),
                   about, &w, json_object_get(check, "past"));
}

static void
add_groups(struct grouping *g, enum level level, bool past, json_t *all)
{
    const char *key;
    json_t *group;

    json_object_foreach(g->groups, key, group) {
        const json_t *check = json_object_get(group, "check");

        if (field_is(check, "status", level_name(level)) &&
            field_true(check, "past") == past)
            note(g, json_array_append_new(all, group_message(group)));
    }
}

static void
add_messages(struct grouping *g, enum level level, json_t *all)
{
    for (enum outlook_kind k = 0; k < OUTLOOK_FINE; k++)
        if (json_array_size(g->effects[k].plugins) > 0 &&
            g->effects[k].level == level)
            note(g, json_array_append_new(all, effect_message(g, k)));
    add_groups(g, level, false, all);
    add_groups(g, level, true, all);
}

static void
group_all(struct grouping *g, const struct picture *p, const json_t *checks,
          const struct moment *now)
{
    const json_t *proxy = NULL;

    for (size_t k = 0; k < p->nprocesses; k++) {
        const struct picture_source *s = &p->processes[k];

        if (picture_silent(s, PICTURE_SILENT_MS, now->ms))
            continue;
        if (field_is(s->answer, "process", "plugin"))
            add_plugin(g, s);
        else
            proxy = s->answer;
    }
    add_proxy(g, proxy);
    JSON_EACH(check, checks)
        if (!field_is(check, "status", "pass") && is_selected(g, check) &&
            !joins_effect(g, check) && !follows_from_paths(g, check))
            add_check(g, check);
}

json_t *
causes(const struct picture *p, const json_t *checks, const char *lun,
       const struct moment *now)
{
    json_auto_t *kinds = json_object(), *down = json_object(),
                *groups = json_object();
    json_auto_t *stalled = compare_stalled_hosts(p, now);
    struct grouping g = {.only = lun,
                         .stalled = stalled,
                         .kinds = kinds,
                         .down = down,
                         .groups = groups};
    json_t *all = json_array();

    for (size_t k = 0; k < OUTLOOK_FINE; k++)
        g.effects[k] = (struct effect){json_array(), json_array(), LEVEL_WARN};
    group_all(&g, p, checks, now);
    add_messages(&g, LEVEL_FAIL, all);
    add_messages(&g, LEVEL_WARN, all);
    for (size_t k = 0; k < OUTLOOK_FINE; k++) {
        json_decref(g.effects[k].plugins);
        json_decref(g.effects[k].luns);
    }
    if (!g.failed)
        return all;
    json_decref(all);
    return NULL;
}
