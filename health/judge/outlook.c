/* SPDX-License-Identifier: BSD-3-Clause */
/* The effect of a fault on a plugin's VMs, its cause and the next step. */
#include "health/judge/outlook.h"

#include <string.h>
#include <sys/param.h>

#include "health/judge/compare.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/names.h"

/* Fields in braces are those of facts(). */
static const struct {
    const char *name, *text, *advice;
} messages[] = {
    [OUTLOOK_ARRAY_DOWN] =
        {"array_down",
         "All paths down for {what} on every host{silent}. I/O is "
         "stalled{stall}.",
         "Check the array and the SAN switches, and that no two hosts have the "
         "same initiator name."},
    [OUTLOOK_NO_ROUTE] =
        {"no_route",
         "All paths down for {what}, and no peer has taken over ({obstacle}). "
         "I/O is stalled{stall}.{wait}",
         "{undrain}Restore this host's paths (detourctl paths) or a peer "
         "(detourctl peers)."},
    [OUTLOOK_UNSAVED] =
        {"no_route",
         "All paths down for {what}, and this host cannot save its route: "
         "{obstacle}. I/O is stalled{stall}.",
         "Restore this host's paths (detourctl paths) or its state directory."},
    [OUTLOOK_NEVER_OPENED] =
        {"never_opened",
         "Cannot open {what} ({path_error}). I/O is stalled{stall}.",
         "Correct device in detour.conf, or bring the device online."},
    [OUTLOOK_HUNG] = {"hung", "I/O to {what} does not complete{stall}.{wait}",
                      "{compared}"},
    [OUTLOOK_UNFENCED] =
        {"queued",
         "Writes to {what} are stalled{stall}: the target may still hold older "
         "writes of host {unfenced}, and has not confirmed their abort.",
         "Restore that host's paths; the fence is then repeated. Or make sure "
         "on the target that its commands have ended, and run: detourctl "
         "confirm-dead {unfenced} {lun}"},
    [OUTLOOK_QUEUED] = {"queued",
                        "I/O to {what} is stalled{stall} although local paths "
                        "work{reason}.{wait}",
                        "{look}"},
    [OUTLOOK_PATHS_DOWN] =
        {"paths_down",
         "All paths down for {what}{down}. I/O is redirected through "
         "{peers}.",
         OUTLOOK_CHECK_PATHS},
    [OUTLOOK_PATHS_SLOW] =
        {"paths_slow",
         "Slow paths to {what}. I/O is redirected through {peers} ({since}).",
         "{compared}"},
    [OUTLOOK_DAMPED] =
        {"damped",
         "Flap damping prevents failback of {what}. I/O is redirected through "
         "{peers} ({since}).",
         "Fix the unstable paths, then fail back: detourctl return {lun}"},
    [OUTLOOK_MANUAL] =
        {"manual",
         "I/O to {what} is redirected manually through {peers} ({since}).",
         "{expiry}To fail back: detourctl return {lun}"},
    [OUTLOOK_FAILBACK_DUE] =
        {"failback_due",
         "I/O to {what} is redirected through {peers} ({since}), and local "
         "paths work.",
         "{hold_down}"},
    [OUTLOOK_NO_FAILOVER] =
        {"no_failover",
         "No failover for {what}: no peer is ready ({obstacle}). I/O stalls if "
         "the local paths fail.",
         "{restore_peers}"},
    [OUTLOOK_FINE] = {"fine", "", ""},
};

const char *
outlook_name(enum outlook_kind kind)
{
    return messages[kind].name;
}

bool
outlook_is_stall(const json_t *cause)
{
    for (enum outlook_kind kind = 0; kind <= OUTLOOK_QUEUED; kind++)
        if (field_is(cause, "cause", messages[kind].name))
            return true;
    return false;
}

/* ---- classifying --------------------------------------------------------- */

struct peers {
    size_t n, ready;
    size_t down;           /* reachable, and without a working path too */
    size_t silent; /* not connected, so nothing is known of their paths */
    const json_t *blocked; /* the first that is neither ready nor down */
};

static bool
reports_paths_down(const json_t *peer)
{
    return field_is(peer, "cause", "no_paths") ||
           field_is(peer, "cause", "stalled");
}

static bool
is_silent(const json_t *peer)
{
    bool has_refused =
        *field_text(peer, "cause") && !field_is(peer, "cause", "other");

    return !has_refused && !judge_peer_responds(peer);
}

static struct peers
count_peers(const json_t *plugin)
{
    struct peers o = {0};

    JSON_EACH(peer, json_object_get(plugin, "peers")) {
        o.n++;
        o.silent += is_silent(peer);
        if (field_is(peer, "state", "ready"))
            o.ready++;
        else if (reports_paths_down(peer))
            o.down++;
        else if (!o.blocked)
            o.blocked = peer;
    }
    return o;
}

bool
outlook_has_paths(const json_t *plugin)
{
    const json_t *verdict = judge_verdict(plugin);

    return field_is(verdict, "state", "good") ||
           field_is(verdict, "state", "degraded") ||
           field_is(verdict, "state", "slow");
}

/* The path that says why a LUN was never reached; NULL: it was, or unknown. */
static const json_t *
never_reached(const json_t *plugin)
{
    const json_t *lun = json_object_get(plugin, "lun_status");
    const json_t *path = json_array_get(json_object_get(lun, "paths"), 0);

    return !field_has(lun, "id") && field_has(path, "error") ? path : NULL;
}

static const char *
save_error(const json_t *plugin)
{
    return field_text(json_object_get(plugin, "route"), "save_error");
}

static enum outlook_kind
kind_of_stall(const json_t *plugin)
{
    const struct peers o = count_peers(plugin);

    if (*field_text(json_object_get(plugin, "route"), "unfenced") &&
        (outlook_has_paths(plugin) || o.down < o.n))
        return OUTLOOK_UNFENCED;
    if (outlook_has_paths(plugin))
        return OUTLOOK_QUEUED;
    if (never_reached(plugin))
        return OUTLOOK_NEVER_OPENED;
    if (o.ready > 0 && *save_error(plugin))
        return OUTLOOK_UNSAVED;
    return o.down > 0 && o.down + o.silent == o.n ? OUTLOOK_ARRAY_DOWN
                                                  : OUTLOOK_NO_ROUTE;
}

static enum outlook_kind
kind_of_redirect(const json_t *plugin, const json_t *route)
{
    if (!outlook_has_paths(plugin))
        return OUTLOOK_PATHS_DOWN;
    if (field_true(route, "manual"))
        return OUTLOOK_MANUAL;
    if (field_true(route, "latched"))
        return OUTLOOK_DAMPED;
    return field_is(judge_verdict(plugin), "state", "slow")
               ? OUTLOOK_PATHS_SLOW
               : OUTLOOK_FAILBACK_DUE;
}

/* Do stalled requests wait for the storage, and not for detour?  On an open route,
 * queued requests wait behind those that hang. */
static bool
is_hung(const json_t *plugin)
{
    const json_t *route = json_object_get(plugin, "route");
    const json_t *queue = json_object_get(plugin, "queue");
    bool is_open = (field_is(route, "phase", "local") ||
                    field_is(route, "phase", "redirected")) &&
                   !field_has(route, "unfenced");

    return field_number(queue, "oldest_inflight_ms", 0) >= STALL_WARN_MS &&
           (is_open || field_number(queue, "oldest_held_ms", 0) == 0);
}

enum outlook_kind
outlook_kind(const json_t *plugin)
{
    const json_t *route = json_object_get(plugin, "route");
    const struct peers o = count_peers(plugin);

    if (field_is(route, "phase", "queueing") || judge_is_stuck(plugin))
        return kind_of_stall(plugin);
    if (judge_stall_ms(plugin) >= STALL_WARN_MS &&
        !field_true(plugin, "flushes_suspended")) /* that has its own check */
        return is_hung(plugin) ? OUTLOOK_HUNG : kind_of_stall(plugin);
    if (field_is(route, "phase", "redirected"))
        return kind_of_redirect(plugin, route);
    return field_is(route, "phase", "local") && o.n > 0 && o.ready == 0
               ? OUTLOOK_NO_FAILOVER
               : OUTLOOK_FINE;
}

/* ---- describing ---------------------------------------------------------- */

static json_t *
span(double s, const char *before, const char *after)
{
    if (s < 10)
        return json_sprintf("%s%.1f s%s", before, s, after);
    if (s < 120)
        return json_sprintf("%s%.0f s%s", before, s, after);
    if (s < 7200)
        return json_sprintf("%s%.0f min%s", before, s / 60, after);
    return json_sprintf("%s%.0f h%s", before, s / 3600, after);
}

static double
largest(const json_t *plugins, const char *part, const char *key, double least)
{
    JSON_EACH(plugin, plugins)
        if (field_number(json_object_get(plugin, part), key, 0) > least)
            least = field_number(json_object_get(plugin, part), key, 0);
    return least;
}

/* The route's age would not do: it restarts at each change of peer. */
static json_t *
time_without_paths(const json_t *plugins)
{
    double longest = -1;

    JSON_EACH(plugin, plugins)
        longest =
            MAX(longest, field_number(judge_verdict(plugin), "since_s", -1));
    return longest >= 0 ? span(longest, " (", ")") : json_string("");
}

static json_t *
serving_peers(const json_t *plugins)
{
    char text[NAMES_TEXT_MAX];
    json_auto_t *names = json_array();

    JSON_EACH(plugin, plugins)
        names_add(names, field_text(json_object_get(plugin, "route"), "peer"));
    return json_string(names_print(names, text));
}

static json_t *
pathless_peers(const json_t *plugin)
{
    char text[NAMES_TEXT_MAX];
    json_auto_t *names = json_array();

    JSON_EACH(peer, json_object_get(plugin, "peers"))
        names_add(names, field_text(peer, "host"));
    return json_sprintf("%s %s no paths", names_print(names, text),
                        json_array_size(names) == 1 ? "has" : "have");
}

static json_t *
silent_peers(const json_t *plugin)
{
    char text[NAMES_TEXT_MAX];
    json_auto_t *names = json_array();

    JSON_EACH(peer, json_object_get(plugin, "peers"))
        if (is_silent(peer))
            names_add(names, field_text(peer, "host"));
    if (json_array_size(names) == 0)
        return json_string("");
    return json_sprintf(" that responds (%s %s not)", names_print(names, text),
                        json_array_size(names) == 1 ? "does" : "do");
}

static const char *
restore_peers(const json_t *plugin)
{
    return count_peers(plugin).blocked
               ? "Check the peers' proxies and the network: detourctl peers"
               : "Restore the peers' paths. On each peer, run: detourctl paths";
}

static json_t *
undrain_advice(const json_t *plugin)
{
    const json_t *peer =
        field_find(json_object_get(plugin, "peers"), "cause", "draining");

    if (!peer)
        return json_string("");
    return json_sprintf("If %s can serve, run there: detourctl undrain. ",
                        field_text(peer, "host"));
}

/* Why no peer serves this plugin. */
static json_t *
obstacle(const json_t *plugin)
{
    const struct peers o = count_peers(plugin);

    if (o.ready > 0 && *save_error(plugin))
        return json_string(save_error(plugin));
    if (o.n == 0)
        return json_string("no other host is configured");
    if (o.down == o.n)
        return pathless_peers(plugin);
    if (o.blocked)
        return json_sprintf("%s: %s", field_text(o.blocked, "host"),
                            field_text(o.blocked, "reason"));
    return json_string(field_text(json_object_get(plugin, "route"), "reason"));
}

/* The hold-down runs while all local paths are good. */
static json_t *
hold_down(const json_t *plugins)
{
    double left_s = 0;

    JSON_EACH(plugin, plugins) {
        const json_t *route = json_object_get(plugin, "route");
        double s = field_number(route, "hold_down_s", 0) -
                   field_number(judge_verdict(plugin), "since_s", 0);
        double backoff_s = field_number(route, "backoff_left_s", 0);

        if (field_true(route, "local_protected"))
            return json_string("The local device is write-protected, so there "
                               "is no failback while a peer can write.");
        left_s = MAX(left_s, MAX(s, backoff_s));
    }
    if (left_s <= 0)
        return json_string(
            "Failback is due. If this lasts, see why: detourctl status --long");
    return span(left_s, "Failback is automatic in ", " if the paths stay up.");
}

/* Of manual redirects; nothing unless all of them have a time limit. */
static json_t *
expiry(const json_t *plugins)
{
    JSON_EACH(plugin, plugins)
        if (!field_has(json_object_get(plugin, "route"), "manual_left_s"))
            return json_string("");
    return span(largest(plugins, "route", "manual_left_s", 0),
                "The redirect ends by itself in ", ". ");
}

/* Without a wait, the route holds nothing up, and requests wait only for other
 * requests. */
static const char *
where_to_look(const json_t *wait, const char *compared)
{
    if (!json_is_object(wait))
        return "Requests wait behind slower ones, such as large trims or "
               "zeroes. If this lasts, check the array's load: detourctl "
               "status --long";
    if (field_is(wait, "name", "old-writes"))
        return "Look for hosts that must be fenced first: detourctl status "
               "--long";
    if (field_true(wait, "safety"))
        return "If this lasts, check the paths and the peers: detourctl status "
               "--long";
    return compared;
}

static void
add_wait(json_t *to, const json_t *route)
{
    const json_t *wait = json_object_get(route, "wait");
    const char *name = field_text(wait, "name");
    const char *detail = field_text(wait, "detail");

    json_object_set_new(
        to, "look",
        json_string(where_to_look(wait, field_text(to, "compared"))));
    if (*detail)
        json_object_set_new(to, "reason", json_sprintf(": %s", detail));
    if (*name)
        json_object_set_new(to, "wait",
                            json_sprintf(" Waiting for %s (%s), until %s.",
                                         field_text(wait, "for"), name,
                                         field_text(wait, "until")));
}

/* Durations are the longest of the group; reasons are those of its first. */
static json_t *
facts(const json_t *plugins, const json_t *luns)
{
    const json_t *first = json_array_get(plugins, 0);
    const json_t *path = never_reached(first);
    char what[NAMES_TEXT_MAX];
    double stall_ms = 0;

    JSON_EACH(plugin, plugins)
        stall_ms = MAX(stall_ms, judge_stall_ms(plugin));
    names_count(luns, "LUNs", what);
    return json_pack(
        "{s:o, s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:s, s:o, s:s, s:o}",
        "expiry", expiry(plugins), "what", what, "lun",
        json_string_value(json_array_get(luns, 0)), "since",
        span(largest(plugins, "route", "since_s", 0), "", ""), "hold_down",
        hold_down(plugins), "stall",
        stall_ms > 0 ? span(stall_ms / 1000, " (", ")") : json_string(""),
        "peers", serving_peers(plugins), "obstacle", obstacle(first),
        "restore_peers", restore_peers(first), "path_error",
        json_sprintf("%s: %s", field_text(path, "name"),
                     field_text(path, "error")),
        "unfenced", field_text(json_object_get(first, "route"), "unfenced"),
        "down", time_without_paths(plugins));
}

static void
put_fact(FILE *f, const json_t *o, const char *key)
{
    bool is_advice = strcmp(key, "compared") == 0 || strcmp(key, "look") == 0;
    char text[COMPARE_ADVICE_MAX];

    field_print(text, is_advice ? sizeof text : 200, "%s", field_text(o, key));
    fputs(text, f);
}

static void
fill(char *to, size_t room, const json_t *o, const char *message)
{
    FILE *f = fmemopen(to, room, "w");

    to[0] = '\0';
    if (!f)
        return;
    field_fill(f, o, message, put_fact);
    fclose(f);
}

void
outlook_describe(enum outlook_kind kind, const json_t *plugins,
                 const json_t *luns, const json_t *stalled,
                 struct outlook_words *w)
{
    const json_t *first = json_array_get(plugins, 0);
    json_auto_t *o = facts(plugins, luns);
    char advice[sizeof w->advice];

    if (kind == OUTLOOK_PATHS_SLOW)
        compare_advise_paths(first, stalled, advice);
    else
        compare_advise_stall(first, stalled, advice);
    json_object_set_new(o, "compared", json_string(advice));
    json_object_set_new(o, "silent", silent_peers(first));
    json_object_set_new(o, "undrain", undrain_advice(first));
    add_wait(o, json_object_get(first, "route"));
    fill(w->text, sizeof w->text, o, messages[kind].text);
    fill(advice, sizeof advice, o, messages[kind].advice);
    names_advise(advice, json_array_size(luns) > 1 ? field_text(o, "lun") : "",
                 w->advice, sizeof w->advice);
}

bool
outlook(const json_t *plugin, const json_t *stalled, char *text, size_t len)
{
    enum outlook_kind kind = outlook_kind(plugin);
    struct outlook_words w;
    json_auto_t *plugins = NULL, *luns = NULL;

    *text = '\0';
    if (kind == OUTLOOK_FINE)
        return false;
    plugins = json_pack("[O]", plugin);
    luns = json_pack("[s]", field_text(plugin, "lun"));
    outlook_describe(kind, plugins, luns, stalled, &w);
    field_print(text, len, "%s %s", w.text, w.advice);
    return true;
}
