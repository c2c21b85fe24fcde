/* SPDX-License-Identifier: BSD-3-Clause */
/* The causes of all hosts, merged where they are the same. */
#include "health/daemon/overview_causes.h"

#include "health/judge/fields.h"
#include "health/judge/names.h"
#include "health/judge/outlook.h"

static constexpr size_t HOST_CAUSES_MAX = 50;
/* More than any text or advice of causes() has. */
static constexpr size_t WORDS_MAX = 1000;

/* ---- collecting ---------------------------------------------------------- */

/* Adds a host's words to their group in groups, {"hosts", "words"}, and returns
 * that group.  Words of different kinds share none. */
static json_t *
join(json_t *groups, const char *kind, const char *words, const char *host)
{
    char cut[WORDS_MAX], alike[WORDS_MAX], key[WORDS_MAX + 20];
    json_t *group;

    field_print(cut, sizeof cut, "%s", words);
    names_key(cut, "", alike, sizeof alike);
    field_print(key, sizeof key, "%s %s", kind, alike);
    if (!json_object_get(groups, key))
        json_object_set_new(groups, key, json_object());
    group = json_object_get(groups, key);
    if (host)
        names_add(field_list(group, "hosts"), host);
    json_array_append_new(field_list(group, "words"), json_string(cut));
    return group;
}

static void
add_cause(json_t *groups, json_t *cause, const char *host)
{
    const char *status = field_text(cause, "status");
    const char *advice = field_text(cause, "advice");
    json_t *group = join(groups, status, field_text(cause, "text"), host);
    json_t *about = json_object_get(cause, "about");

    if (!field_has(group, "cause"))
        json_object_update_new(group,
                               json_pack("{s:O, s:O*, s:{}}", "cause", cause,
                                         "about", about, "steps"));
    if (!json_equal(json_object_get(group, "about"), about))
        json_object_del(group, "about");
    if (*advice)
        join(json_object_get(group, "steps"), "", advice,
             strcmp(status, "unknown") == 0 ? nullptr : host);
}

static json_t *
cause_of_silence(const json_t *host)
{
    const char *name = field_text(host, "host");

    if (json_is_false(json_object_get(host, "unreachable")))
        return json_pack(
            "{s:s, s:s, s:o}", "status", "unknown", "text",
            "No response from detour-health.", "advice",
            json_sprintf("If this lasts, run on %s: systemctl status "
                         "detour-health",
                         name));
    return json_pack(
        "{s:s, s:s, s:s, s:o}", "status", "unknown", "cause", "unreachable",
        "text", "No response on any address.", "advice",
        json_sprintf("Check %s, its network and its services. If it is dead, "
                     "power it off. Before you restart its VMs by hand, run on "
                     "their new host: detourctl gone %s",
                     name, name));
}

static void
add_host(json_t *groups, const json_t *host)
{
    const char *name = field_text(host, "host");

    if (!field_true(host, "answers")) {
        json_auto_t *cause = cause_of_silence(host);

        add_cause(groups, cause, name);
        return;
    }
    JSON_EACH(cause, json_object_get(json_object_get(host, "answer"), "causes"))
        if (cause_i < HOST_CAUSES_MAX)
            add_cause(groups, cause, name);
}

/* ---- merging ------------------------------------------------------------- */

static json_t *
merged_words(const json_t *group)
{
    const json_t *hosts = json_object_get(group, "hosts");
    const char *only = json_array_size(hosts) == 1
                           ? json_string_value(json_array_get(hosts, 0))
                           : nullptr;
    char ranges[WORDS_MAX], named[WORDS_MAX];

    names_ranges(json_object_get(group, "words"), ranges, sizeof ranges);
    names_this_host(ranges, only, named, sizeof named);
    return json_string(named);
}

static json_t *
merged_cause(const json_t *group)
{
    json_t *steps = json_array(), *step;
    const char *key;

    json_object_foreach(json_object_get(group, "steps"), key, step)
        json_array_append_new(steps, json_pack("{s:O*, s:o}", "hosts",
                                               json_object_get(step, "hosts"),
                                               "advice", merged_words(step)));
    return json_pack("{s:s, s:O, s:o, s:O*, s:o}", "status",
                     field_text(json_object_get(group, "cause"), "status"),
                     "hosts", json_object_get(group, "hosts"), "text",
                     merged_words(group), "about",
                     json_object_get(group, "about"), "steps", steps);
}

enum urgency {
    UNREACHABLE,
    LONG_STALL,
    STALL,
    FAILURE,
    WARNING,
    PAST,
    URGENCIES,
};

static enum urgency
urgency_of(const json_t *cause)
{
    if (field_is(cause, "cause", "unreachable"))
        return UNREACHABLE;
    if (outlook_is_stall(cause))
        return field_is(cause, "status", "fail") ? LONG_STALL : STALL;
    if (field_is(cause, "status", "fail"))
        return FAILURE;
    return field_true(cause, "past") ? PAST : WARNING;
}

json_t *
overview_causes(const json_t *cluster)
{
    const json_t *hosts = json_object_get(cluster, "hosts");
    const json_t *own = field_find(hosts, "host", field_text(cluster, "host"));
    json_auto_t *groups = json_object();
    json_t *all = json_array(), *group;
    const char *key;

    if (own)
        add_host(groups, own);
    JSON_EACH(host, hosts)
        if (host != own)
            add_host(groups, host);
    for (enum urgency urgency = 0; urgency < URGENCIES; urgency++)
        json_object_foreach(groups, key, group)
            if (urgency_of(json_object_get(group, "cause")) == urgency)
                json_array_append_new(all, merged_cause(group));
    return all;
}
