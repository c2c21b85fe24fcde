/* SPDX-License-Identifier: BSD-3-Clause */
/* Advice for late I/O, from a comparison with the other hosts. */
#include "health/judge/compare.h"

#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/names.h"

/* A peer whose commands take so long is not prompt. */
#define PEER_LATE_MS 200

/* A fence removes the keys first, and resets the LUN within this time. */
static constexpr unsigned RESET_FOLLOWS_MS = 3000;

#define OWN_PARTS                                                              \
    "its cables, optics and switch ports, the SAN's MTU, iscsid, multipathd "  \
    "and its own load"

bool
compare_is_needed(const json_t *answer)
{
    const json_t *verdict = judge_verdict(answer);

    return judge_stall_ms(answer) >= STALL_WARN_MS ||
           field_is(verdict, "state", "degraded") ||
           field_is(verdict, "state", "slow");
}

/* A host without a route has a fault of its own. */
static bool
is_stall(const json_t *cause)
{
    return field_is(cause, "cause", "hung") ||
           field_is(cause, "cause", "queued") ||
           field_is(cause, "cause", "array_down");
}

static void
add_host(json_t *stalled, const struct picture_source *host)
{
    JSON_EACH(cause, json_object_get(host->answer, "causes")) {
        if (!is_stall(cause))
            continue;
        JSON_EACH(lun, json_object_get(cause, "about"))
            if (json_is_string(lun))
                names_add(field_list(stalled, json_string_value(lun)),
                          host->name);
    }
}

json_t *
compare_stalled_hosts(const struct picture *p, const struct moment *now)
{
    json_t *stalled;

    if (p->stalled_hosts)
        return json_incref(p->stalled_hosts);
    stalled = json_object();
    for (size_t i = 0; stalled && i < p->nhosts; i++)
        if (!picture_silent(&p->hosts[i], PICTURE_HOST_SILENT_MS, now->ms))
            add_host(stalled, &p->hosts[i]);
    return stalled;
}

static bool
is_late(const json_t *peer)
{
    return field_true(peer, "slow") || field_is(peer, "cause", "stalled") ||
           field_number(peer, "lag_ms", 0) >= PEER_LATE_MS;
}

/* returns: false if no other host suffers, and advice is unchanged */
static bool
blame_array(const json_t *plugin, const json_t *stalled, char *advice)
{
    json_auto_t *hosts = json_array();
    char names[NAMES_TEXT_MAX];

    JSON_EACH(host, json_object_get(stalled, field_text(plugin, "lun")))
        if (json_is_string(host))
            names_add(hosts, json_string_value(host));
    JSON_EACH(peer, json_object_get(plugin, "peers"))
        if (is_late(peer))
            names_add(hosts, field_text(peer, "host"));
    if (json_array_size(hosts) == 0)
        return false;
    field_print(advice, COMPARE_ADVICE_MAX,
                "I/O is late on %.200s too. Check the array, its load and the "
                "SAN switches.",
                names_print(hosts, names));
    return true;
}

static bool
is_redirected(const json_t *plugin)
{
    return field_is(json_object_get(plugin, "route"), "phase", "redirected");
}

static const char *
price_of_redirect(const json_t *plugin)
{
    const json_t *route = json_object_get(plugin, "route");

    if (field_true(json_object_get(route, "wait"), "spares_others"))
        return ", which pauses the other hosts too";
    return "";
}

/* A fence drops only the commands that were sent before its end. */
static bool
follows_a_fence(const json_t *plugin)
{
    double age_s = field_number(judge_verdict(plugin), "peer_fence_age_s", -1);
    double stall_ms = judge_stall_ms(plugin);

    return age_s >= 0 && (stall_ms < STALL_WARN_MS ||
                          stall_ms + RESET_FOLLOWS_MS >= age_s * 1000);
}

const char *
compare_advise_paths(const json_t *plugin, const json_t *stalled,
                     char advice[COMPARE_ADVICE_MAX])
{
    if (follows_a_fence(plugin)) {
        field_print(advice, COMPARE_ADVICE_MAX,
                    "Another host was fenced, which can drop this host's "
                    "commands until Linux repeats them. A redirect could pause "
                    "the other hosts again. If this lasts, check the array.");
        return advice;
    }
    if (blame_array(plugin, stalled, advice))
        return advice;
    if (!field_find(json_object_get(plugin, "peers"), "state", "ready"))
        field_print(advice, COMPARE_ADVICE_MAX,
                    "No peer is ready for a comparison. Check the array, and "
                    "this host: " OWN_PARTS ".");
    else if (is_redirected(plugin))
        field_print(advice, COMPARE_ADVICE_MAX,
                    "The peers are prompt, so check this host: " OWN_PARTS ".");
    else
        field_print(advice, COMPARE_ADVICE_MAX,
                    "The peers are prompt, so check this host: " OWN_PARTS
                    ". To use a peer meanwhile%s: detourctl redirect %s",
                    price_of_redirect(plugin), field_text(plugin, "lun"));
    return advice;
}

/* returns: a ready peer that does not carry the I/O, or NULL */
static const json_t *
another_peer(const json_t *plugin, const char *carrier)
{
    JSON_EACH(peer, json_object_get(plugin, "peers"))
        if (field_is(peer, "state", "ready") &&
            !field_is(peer, "host", carrier))
            return peer;
    return nullptr;
}

const char *
compare_advise_stall(const json_t *plugin, const json_t *stalled,
                     char advice[COMPARE_ADVICE_MAX])
{
    const char *carrier = field_text(json_object_get(plugin, "route"), "peer");
    const json_t *other = another_peer(plugin, carrier);
    char redirect[COMPARE_ADVICE_MAX] = "";

    if (!is_redirected(plugin))
        return compare_advise_paths(plugin, stalled, advice);
    if (blame_array(plugin, stalled, advice))
        return advice;
    if (other)
        field_print(redirect, sizeof redirect,
                    " To use another peer%s: detourctl redirect %s %s",
                    price_of_redirect(plugin), field_text(plugin, "lun"),
                    field_text(other, "host"));
    field_print(advice, COMPARE_ADVICE_MAX,
                "Check the paths of %s, which carries the I/O, and the network "
                "to it.%s",
                carrier, redirect);
    return advice;
}
