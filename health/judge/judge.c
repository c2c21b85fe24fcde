/* SPDX-License-Identifier: BSD-3-Clause */
/* What is wrong on this host: each fact against what it should be. */
#include "health/judge/judge.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/config/config_show.h"
#include "common/device_record.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"

/* Where checks are being written to. */
struct bench {
    const struct picture *p;
    const struct moment *now;
    json_t *checks; /* NULL: there was no memory */

    /* of the process that is looked at */
    const char *source;
    uint64_t heard_ms; /* when it answered; 0: never */
};

struct check {
    const char *lun, *aspect;
    enum level level;
    json_t *value; /* taken; NULL: none */
    const char *unit, *reason;
    const char *advice; /* or NULL */
    json_t *since_s;    /* taken; NULL: not known */
    bool later;         /* all works, until something else fails or restarts */
};

/* A negative time is not known. */
static json_t *
seconds(double s)
{
    return s < 0 ? NULL : json_real(s);
}

/* The checks that follow are about this process or file. */
static void
turn_to(struct bench *b, const char *source, uint64_t heard_ms)
{
    b->source = source;
    b->heard_ms = heard_ms;
}

static void
warn_of(struct check *c, const char *reason, const char *advice)
{
    c->level = LEVEL_WARN;
    c->reason = reason;
    c->advice = advice;
}

static void
add(struct bench *b, const struct check *c)
{
    const char *reason = c->reason && *c->reason ? c->reason : NULL;
    const char *advice = c->level == LEVEL_PASS ? NULL : c->advice;

    field_append(
        &b->checks,
        json_pack(
            "{s:s?, s:s, s:s, s:s, s:o?, s:s?, s:s?, s:s?, s:b, s:o?, s:o}",
            "lun", c->lun, "source", b->source, "aspect", c->aspect, "status",
            level_name(c->level), "value", c->value, "unit", c->unit, "reason",
            reason, "advice", advice, "later", (int)c->later, "since_s",
            c->since_s, "age_s", picture_age(b->heard_ms, b->now)));
}

static json_t *
field_value(const json_t *o, const char *key)
{
    return json_incref(json_object_get(o, key));
}

/* ---- what plugin and proxy have in common ------------------------------ */

static const char *
advice_on_paths(const json_t *verdict)
{
    if (field_is(verdict, "state", "lost"))
        return "Check this host's storage ports, cables and switches: "
               "detourctl paths";
    if (field_is(verdict, "state", "slow"))
        return "Check the load on the array and the SAN: detourctl paths";
    return "Restore the failed path before another one fails: detourctl paths";
}

static void
check_paths(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *verdict = json_object_get(status, "verdict");
    const json_t *paths = json_object_get(status, "paths");
    struct check c = {
        .lun = lun,
        .aspect = "paths",
        .level = field_is(verdict, "state", "good") ? LEVEL_PASS : LEVEL_WARN,
        .unit = "good paths",
        .reason = field_text(verdict, "reason"),
        .advice = advice_on_paths(verdict),
        .since_s = seconds(field_number(verdict, "since_s", -1)),
    };

    if (json_is_array(paths))
        c.value = json_integer((json_int_t)field_count(paths, "state", "good"));
    add(b, &c);
}

/* Nothing is said of what is no map, or could not be read. */
static void
check_queueing(struct bench *b, const char *lun, const json_t *status)
{
    json_t *queues =
        json_object_get(json_object_get(status, "map"), "queueing");
    struct check c = {
        .lun = lun, .aspect = "queueing", .later = json_is_true(queues)};

    if (!json_is_boolean(queues))
        return;
    if (json_is_true(queues))
        warn_of(&c, "the multipath device queues I/O when all paths are down",
                "Set no_path_retry fail in multipath.conf.");
    c.value = json_incref(queues);
    add(b, &c);
}

/* Who tells of no probe at all is not waited for. */
static void
check_probe(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *probe = json_object_get(status, "probe");
    double age = field_number(probe, "age_s", -1);
    const char *reason =
        age < 0 || age > JUDGE_PROBE_WARN_S ? "no probe has completed recently"
        : field_number(probe, "stuck", 0) > 0 ? "a probe has timed out"
                                              : NULL;

    if (probe)
        add(b, &(struct check){
                   .lun = lun,
                   .aspect = "probe",
                   .level = reason ? LEVEL_WARN : LEVEL_PASS,
                   .value = field_value(probe, "us"),
                   .unit = "us",
                   .reason = reason,
                   .advice = "Check the paths and the array: detourctl paths",
                   .since_s = seconds(age),
               });
}

/* Without reservations, or on a LUN that is only read, no key is missed. */
static bool
needs_key(const struct picture *p, const char *lun)
{
    const struct config_lun *l = config_lun(p->config, lun);

    if (!l && p->newest) /* it was added later */
        l = config_lun(p->newest, lun);
    return l && l->fence == CONFIG_FENCE_PR && !l->readonly;
}

static void
check_registration(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *r = json_object_get(status, "registration");
    struct check c = {
        .lun = lun,
        .aspect = "registration",
        .value = field_value(r, "state"),
    };

    if (field_is(r, "state", "fenced"))
        warn_of(&c, "this host was fenced",
                "It registers again when its paths work: detourctl paths");
    else if (!field_is(r, "state", "registered") && needs_key(b->p, lun))
        warn_of(&c, "fence = pr, but this host's key is not on the LUN",
                "The process logs why the array refuses the key. If the "
                "array has no reservations, set fence = drain on all hosts.");
    add(b, &c);
}

static void
check_reservation(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *r = json_object_get(status, "reservation");
    const json_t *missing = json_object_get(r, "missing");
    const struct config_lun *l = config_lun(b->p->config, lun);
    char text[2560] = "the LUN is not reserved yet, so failover cannot fence";
    char advice[200];
    struct check c = {
        .lun = lun,
        .aspect = "reservation",
        .level = LEVEL_WARN,
        .reason = text,
        .advice = advice,
        .later = true,
    };

    if (field_is(r, "state", "disabled") && l &&
        l->reserve != CONFIG_RESERVE_NEVER) {
        c.reason = "the target cannot abort a fenced host's writes, so "
                   "failover cannot fence";
        c.advice = "Set fence = drain on all hosts.";
    } else if (field_is(r, "state", "disabled")) {
        c.reason = "reserve = never, so failover cannot fence";
        c.advice =
            "Set reserve = auto or manual, unless detour is being removed.";
    } else if (!field_is(r, "state", "pending")) {
        return;
    }
    if (json_array_size(missing) > 0)
        strcat(text, "; hosts that have not registered: ");
    field_join(text, sizeof text, missing);
    field_print(
        advice, sizeof advice, "%s: detourctl reserve %s",
        json_array_size(missing) == 0
            ? "When no other initiator writes to the LUN"
        : l && l->reserve == CONFIG_RESERVE_MANUAL
            ? "Start detour on these hosts, then"
            : "Start detour on these hosts. If they stay down, add --force to",
        lun);
    c.value = field_value(r, "state");
    add(b, &c);
}

static void
check_orphans(struct bench *b, const char *lun, const json_t *status)
{
    struct check c = {
        .lun = lun,
        .aspect = "orphans",
        .value = field_value(status, "orphans"),
        .unit = "requests",
    };

    if (field_number(status, "orphans", 0) > 0)
        warn_of(
            &c, "timed-out writes may still reach the LUN",
            "Restore the paths, so that the writes complete or are fenced.");
    add(b, &c);
}

static void
check_lun_status(struct bench *b, const char *lun, const json_t *status)
{
    check_paths(b, lun, status);
    check_queueing(b, lun, status);
    check_probe(b, lun, status);
    check_registration(b, lun, status);
    check_reservation(b, lun, status);
    check_orphans(b, lun, status);
}

/* ---- a plugin ---------------------------------------------------------- */

const json_t *
judge_verdict(const json_t *o)
{
    return json_object_get(json_object_get(o, "lun_status"), "verdict");
}

bool
judge_is_stuck(const json_t *plugin)
{
    const json_t *verdict = judge_verdict(plugin);

    return field_is(json_object_get(plugin, "route"), "phase", "local") &&
           field_is(verdict, "state", "lost") &&
           field_number(verdict, "since_s", 0) * 1000 >= JUDGE_HELD_WARN_MS;
}

static enum level
judge_route(const struct bench *b, const json_t *route)
{
    double alarm_s = b->p->config->health.redirect_alarm / 1000.0;
    double since_s = field_number(route, "since_s", 0);

    if (field_is(route, "phase", "local"))
        return LEVEL_PASS;
    if (field_is(route, "phase", "redirected"))
        return alarm_s > 0 && since_s > alarm_s ? LEVEL_FAIL : LEVEL_WARN;
    if (field_is(route, "phase", "opening") ||
        field_is(route, "phase", "returning"))
        return LEVEL_WARN;
    return LEVEL_FAIL; /* queueing, and what we do not understand */
}

static void
check_route(struct bench *b, const char *lun, const json_t *plugin)
{
    const json_t *route = json_object_get(plugin, "route");
    const char *peer = field_text(route, "peer");
    const char *reason = field_text(route, "reason");
    char text[512], how[80] = "";
    struct check c = {
        .lun = lun,
        .aspect = "route",
        .level = judge_route(b, route),
        .value = field_value(route, "phase"),
        .reason = text,
        .since_s = seconds(field_number(route, "since_s", -1)),
    };

    if (!*field_text(route, "phase"))
        reason = "the plugin reports no route";
    if (judge_is_stuck(plugin)) {
        c.level = LEVEL_FAIL;
        reason = "local paths complete no I/O, and no peer is better off";
    }
    if (field_true(route, "manual"))
        field_print(how, sizeof how, ", manually");
    else if (field_true(route, "latched"))
        field_print(how, sizeof how,
                    ", flap damping after %.0f route changes in an hour",
                    field_number(route, "hour_switches", 0));
    if (*peer)
        field_print(text, sizeof text, "through %s%s: %s", peer, how, reason);
    else
        field_print(text, sizeof text, "%s", reason);
    add(b, &c);
}

static void
check_queue(struct bench *b, const char *lun, const json_t *q)
{
    double held_ms = field_number(q, "oldest_held_ms", 0);
    double inflight_ms = field_number(q, "oldest_inflight_ms", 0);
    struct check c = {
        .lun = lun,
        .aspect = "queue",
        .value = field_value(q, "held"),
        .unit = "requests",
    };
    double since_s = held_ms > 0 ? held_ms / 1000 : -1;

    if (held_ms >= JUDGE_HELD_WARN_MS) {
        c.level = held_ms >= JUDGE_HELD_FAIL_MS ? LEVEL_FAIL : LEVEL_WARN;
        c.reason = "requests are queued until a route is available";
    } else if (inflight_ms >= JUDGE_SLOW_WARN_MS) {
        c.level = LEVEL_WARN;
        c.reason = "a request has not completed";
        since_s = inflight_ms / 1000;
    }
    c.since_s = seconds(since_s);
    add(b, &c);
}

static void
check_peers(struct bench *b, const char *lun, const json_t *peers)
{
    const char *stranger = NULL;
    const json_t *misnumbered = field_find(peers, "cause", "numbers");
    size_t ready = 0;
    char text[512];
    struct check c = {
        .lun = lun,
        .aspect = "peers",
        .unit = "ready peers",
        .reason = "no peer is ready for a failover",
        .advice = "Check the peers' proxies and the network: detourctl peers",
        .later = true};

    if (json_array_size(peers) == 0)
        return; /* it has no other host */
    JSON_EACH(peer, peers) {
        if (field_is(peer, "same_lun", "another") ||
            field_is(peer, "same_lun", "other identity"))
            stranger = field_text(peer, "host");
        else if (field_is(peer, "state", "ready"))
            ready++;
    }
    if (stranger) {
        field_print(text, sizeof text, "%s has another LUN under this name",
                    stranger);
        c.reason = text;
        c.advice = "Correct device in detour.conf on one of the two hosts.";
    } else if (misnumbered) {
        field_print(text, sizeof text, "peer %s is not used: %s",
                    field_text(misnumbered, "host"),
                    field_text(misnumbered, "reason"));
        c.reason = text;
        c.advice = "Give the cluster and each host the same number in every "
                   "detour.conf.";
    } else if (ready > 0)
        c.reason = NULL;
    if (c.reason)
        c.level = LEVEL_WARN;
    c.value = json_integer((json_int_t)ready);
    add(b, &c);
}

static void
check_plugin(struct bench *b, const json_t *answer)
{
    const char *lun = field_text(answer, "lun");

    check_route(b, lun, answer);
    check_queue(b, lun, json_object_get(answer, "queue"));
    check_lun_status(b, lun, json_object_get(answer, "lun_status"));
    check_peers(b, lun, json_object_get(answer, "peers"));
}

/* ---- the proxy --------------------------------------------------------- */

json_t *
judge_carried(const json_t *proxy, const char *lun)
{
    json_t *hosts = json_array();

    JSON_EACH(share, json_object_get(proxy, "luns"))
        JSON_EACH(session, json_object_get(share, "sessions"))
            if ((!lun || field_is(share, "lun", lun)) &&
                json_array_size(json_object_get(session, "connections")) > 0)
                names_add(hosts, field_text(session, "host"));
    return hosts;
}

static void
check_proxy(struct bench *b, const json_t *answer)
{
    bool draining = field_true(answer, "draining");

    JSON_EACH(one, json_object_get(answer, "luns")) {
        const char *lun = field_text(one, "lun");
        bool serving = field_is(one, "state", "serving") && !draining;
        struct check c = {
            .lun = lun,
            .aspect = "proxy",
            .level = serving ? LEVEL_PASS : LEVEL_WARN,
            .value = field_value(one, "state"),
            .reason = field_text(one, "reason"),
            .advice = draining || field_true(one, "draining")
                          ? "To serve peers again: detourctl undrain"
                          : "See the proxy's log: journalctl -u detour-proxy",
            .since_s = seconds(field_number(one, "since_s", -1)),
        };

        if (!serving && (!*c.reason || field_is(one, "state", "serving")))
            c.reason =
                draining ? "the proxy is draining" : "no reason is given";
        add(b, &c);
        check_lun_status(b, lun, json_object_get(one, "lun_status"));
    }
}

/* ---- processes and files ----------------------------------------------- */

static bool
is_proxy(const struct picture_source *s)
{
    return strcmp(s->name, "proxy") == 0;
}

const char *
judge_lun_of(const struct picture *p, const struct picture_source *s)
{
    const char *said = field_text(s->answer, "lun");

    if (is_proxy(s))
        return NULL;
    return *said ? said : judge_lun_by_name(p->config, s->name);
}

const char *
judge_lun_by_name(const struct config *c, const char *process)
{
    const char *best = NULL;

    if (strncmp(process, "plugin-", 7) != 0)
        return NULL;
    for (size_t i = 0; i < c->nluns; i++) {
        const char *name = c->luns[i].name;
        size_t len = strlen(name);

        if (strncmp(process + 7, name, len) == 0 && process[7 + len] == '-' &&
            (!best || len > strlen(best)))
            best = name;
    }
    return best;
}

/* Of another release nothing can be said: it may know other keys. */
static void
check_configuration(struct bench *b, const char *lun, const json_t *answer)
{
    const json_t *then = json_object_get(answer, "configuration");
    const struct config *file = b->p->newest ? b->p->newest : b->p->config;
    const struct config_lun *l = lun ? config_lun(file, lun) : NULL;
    char text[400], digest[17];
    struct check c = {
        .lun = lun,
        .aspect = "configuration",
        .advice = "Run systemctl reload for its unit. If the change needs a "
                  "restart, that fails, and this message then says why.",
        .later = true,
    };

    if (!then || !file->self || !field_is(answer, "version", DETOUR_VERSION))
        return;
    snprintf(digest, sizeof digest, "%016" PRIx64, config_digest(file, l));
    if ((lun && !l) || !field_is(then, "digest", digest)) {
        field_print(text, sizeof text, "started with an older %s", file->file);
        c.level = LEVEL_WARN;
        c.reason = text;
        if (field_has(then, "refused")) {
            field_print(text, sizeof text, "the last reload was refused: %s",
                        field_text(then, "refused"));
            c.advice = "Do that, or undo the change.";
        }
    }
    add(b, &c);
}

static void
check_process(struct bench *b, const struct picture_source *s)
{
    bool silent = picture_silent(s, PICTURE_SILENT_MS, b->now->ms);
    char text[400];
    struct check c = {
        .lun = judge_lun_of(b->p, s),
        .aspect = "process",
        .level = silent ? LEVEL_FAIL : LEVEL_PASS,
        .value = json_string(silent ? "silent" : "answers"),
        .advice =
            "Check the service and its log. See DIAGNOSTICS in detourctl(8).",
    };

    turn_to(b, s->name, s->answered_ms);
    if (silent) {
        const char *why = s->error[0] ? s->error : "not polled";

        c.since_s = picture_age(s->answered_ms, b->now);
        if (s->answered_ms == 0)
            field_print(text, sizeof text, "%s", why);
        else
            field_print(text, sizeof text, "last response %.1f s ago: %s",
                        json_number_value(c.since_s), why);
        c.reason = text;
    }
    add(b, &c);
    if (silent)
        return;
    if (s->outdated[0])
        add(b,
            &(struct check){.aspect = "version",
                            .level = LEVEL_WARN,
                            .reason = s->outdated,
                            .advice = "Restart its unit. VMs on a plugin's "
                                      "socket need a reconnect delay for that.",
                            .later = true});
    check_configuration(b, c.lun, s->answer);
    if (is_proxy(s))
        check_proxy(b, s->answer);
    else
        check_plugin(b, s->answer);
}

/* Every host serves its peers. */
static void
check_proxy_runs(struct bench *b)
{
    turn_to(b, "proxy", 0);
    if (!picture_find(b->p, "proxy"))
        add(b,
            &(struct check){
                .aspect = "process",
                .level = LEVEL_WARN,
                .value = json_string("absent"),
                .reason =
                    "not running, so no peer can fail over through this host",
                .advice = "Start it: systemctl start detour-proxy",
                .later = true,
            });
}

/* VMs have no disk, and nobody is there to tell. */
static void
check_units(struct bench *b)
{
    char source[UNIT_NAME_MAX + 20], advice[UNIT_NAME_MAX + 100];

    for (size_t i = 0; i < b->p->nunits; i++) {
        const struct picture_unit *u = &b->p->units[i];

        if (!u->missing_ms ||
            b->now->ms - u->missing_ms < JUDGE_UNIT_MISSING_MS)
            continue;
        snprintf(source, sizeof source, "%s%s",
                 strchr(u->name, '@') ? "" : "detour-plugin@", u->name);
        snprintf(advice, sizeof advice,
                 "Start or disable the unit. Its log: journalctl -u %s",
                 source);
        turn_to(b, source, 0);
        add(b, &(struct check){
                   .lun = config_lun(b->p->config, u->name) ? u->name : NULL,
                   .aspect = "process",
                   .level = LEVEL_FAIL,
                   .value = json_string("absent"),
                   .reason = "enabled but not running",
                   .advice = advice,
                   .since_s = picture_age(u->missing_ms, b->now),
               });
    }
    b->source = NULL;
}

static bool
may_serve(const struct picture *p, const struct picture_source *s,
          const char *lun)
{
    const char *of = judge_lun_of(p, s);

    if (!is_proxy(s) || !s->answer)
        return is_proxy(s) || (of && strcmp(of, lun) == 0);
    return field_find(json_object_get(s->answer, "luns"), "lun", lun) != NULL;
}

/* What a process that has ended left in the kernel; of one that is there it is
 * told by itself. */
static void
check_left(struct bench *b, const char *lun)
{
    const struct check c = {
        .lun = lun,
        .aspect = "orphans",
        .level = LEVEL_WARN,
        .reason = "a process has exited, and its writes are still in flight",
    };

    for (size_t i = 0; i < b->p->nprocesses; i++)
        if (may_serve(b->p, &b->p->processes[i], lun))
            return;
    turn_to(b, "detour-health", b->p->looked_ms);
    add(b, &c);
}

static void
check_device(struct bench *b, const json_t *device)
{
    const char *name = field_text(device, "name");
    char source[PATH_MAX];

    field_print(source, sizeof source, "/dev/detour/%s", name);
    turn_to(b, source, 0);
    add(b, &(struct check){
               .lun = config_lun(b->p->config, name) ? name : NULL,
               .aspect = "device",
               .level = field_is(device, "state", DEVICE_SERVING) ? LEVEL_PASS
                        : field_is(device, "state", DEVICE_DISCONNECTED)
                            ? LEVEL_FAIL
                            : LEVEL_WARN,
               .value = field_value(device, "state"),
               .reason = field_text(device, "reason"),
               .later = field_is(device, "state", DEVICE_UNATTENDED),
           });
    b->source = NULL;
}

bool
judge_too_large(const struct config *c, size_t plugins, char *why, size_t room)
{
    size_t pairs = 0;

    for (size_t i = 0; i < c->nluns; i++)
        pairs += c->luns[i].nhosts;
    if (pairs <= JUDGE_SIZE_MAX && plugins * c->nhosts <= JUDGE_SIZE_MAX)
        return false;
    field_print(why, room,
                "the cluster has %zu hosts and %zu %s; the limit is %d hosts "
                "with %d LUNs or plugins each",
                c->nhosts, pairs > JUDGE_SIZE_MAX ? c->nluns : plugins,
                pairs > JUDGE_SIZE_MAX ? "LUNs" : "plugins on this host",
                JUDGE_HOSTS_MAX, JUDGE_LUNS_MAX);
    return true;
}

static void
check_size(struct bench *b)
{
    const struct picture *p = b->p;
    size_t plugins = p->nprocesses - (picture_find(p, "proxy") != NULL);
    char text[200];

    if (!judge_too_large(p->config, plugins, text, sizeof text))
        return;
    turn_to(b, "detour.conf", 0);
    add(b, &(struct check){.aspect = "size",
                           .level = LEVEL_WARN,
                           .reason = text,
                           .advice = "Split it into several clusters.",
                           .later = true});
}

/* Without a look at their folder nobody knows which processes there are. */
static void
check_sockets(struct bench *b)
{
    const struct picture *p = b->p;
    char text[400];
    struct check c = {
        .aspect = "sockets",
        .value = json_integer((json_int_t)p->nprocesses),
        .unit = "processes",
    };

    turn_to(b, "detour-health", p->looked_ms);
    if (p->error[0] || p->looked_ms + PICTURE_SILENT_MS < b->now->ms) {
        c.level = LEVEL_FAIL;
        field_print(text, sizeof text, "%s: %s", p->config->rundir,
                    p->error[0] ? p->error : "not listed recently");
        c.reason = text;
    }
    add(b, &c);
}

static void
check_cert(struct bench *b, const struct cert *cert)
{
    struct cert copy = *cert;
    char text[300];
    struct check c = {
        .aspect = "certificate",
        .level = certs_judge(&copy, b->now->wall, text, sizeof text),
        .unit = "days left",
        .reason = text,
        .advice = copy.advice,
        .later = true,
    };

    turn_to(b, cert->name, 0);
    /* A file that is missing, or half copied: what runs has read it before. */
    if (!cert->not_after && c.level == LEVEL_FAIL)
        c.level = LEVEL_WARN;
    if (cert->not_after)
        c.value = json_real(difftime(cert->not_after, b->now->wall) / 86400);
    add(b, &c);
}

json_t *
judge(const struct picture *p, const struct moment *now)
{
    struct bench b = {.p = p, .now = now, .checks = json_array()};

    check_sockets(&b);
    for (size_t i = 0; i < p->nprocesses; i++)
        check_process(&b, &p->processes[i]);
    check_proxy_runs(&b);
    check_units(&b);
    check_size(&b);
    for (size_t i = 0; i < json_array_size(p->devices); i++)
        check_device(&b, json_array_get(p->devices, i));
    for (size_t i = 0; i < p->config->nluns; i++)
        if (p->held[i])
            check_left(&b, p->config->luns[i].name);
    for (size_t i = 0; i < p->ncerts; i++)
        check_cert(&b, &p->certs[i]);
    return b.checks;
}
