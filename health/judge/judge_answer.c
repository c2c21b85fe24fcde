/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of what a plugin or the proxy reports in its /status. */
#include "health/judge/judge_answer.h"

#include <sys/param.h>

#include "health/judge/compare.h"
#include "health/judge/fields.h"
#include "health/judge/judge_events.h"
#include "health/judge/judge_setup.h"
#include "health/judge/judge_views.h"
#include "health/judge/names.h"
#include "health/judge/outlook.h"
#include "health/judge/paths.h"

/* A negative time is not known. */
static json_t *
seconds(double s)
{
    return s < 0 ? NULL : json_real(s);
}

static void
warn_of(struct check *c, const char *reason, const char *advice)
{
    c->level = LEVEL_WARN;
    c->reason = reason;
    c->advice = advice;
}

/* ---- what plugin and proxy have in common ------------------------------ */

/* Only a plugin hears the peers, so the proxy borrows one of the same LUN. */
static const char *
advice_if_late(const struct bench *b, const char *lun, char *advice)
{
    for (size_t i = 0; i < b->p->nprocesses; i++) {
        const struct picture_source *s = &b->p->processes[i];

        if (field_is(s->answer, "lun", lun) &&
            !picture_silent(s, PICTURE_SILENT_MS, b->now->ms))
            return compare_advise_paths(s->answer, b->stalled, advice);
    }
    return "If other hosts report this too, check the array, and otherwise "
           "this host's links: detourctl cluster";
}

/* One cable has another disk for each LUN.  So only the advice names the path, and
 * the LUNs share one cause. */
static const char *
advice_on_paths(const struct bench *b, const char *lun, const json_t *status,
                char advice[COMPARE_ADVICE_MAX])
{
    const json_t *verdict = json_object_get(status, "verdict");
    json_auto_t *bad = json_array();
    char names[NAMES_TEXT_MAX];

    JSON_EACH(path, json_object_get(status, "paths"))
        if (field_is(path, "state", "failed") ||
            field_is(path, "state", "stalled"))
            names_add(bad, field_text(path, "name"));
    if (field_is(verdict, "state", "lost"))
        return OUTLOOK_CHECK_PATHS;
    if (field_has(verdict, "lossy_path")) {
        field_print(advice, COMPARE_ADVICE_MAX,
                    "Check that path's optics, cable and adapter. To take it "
                    "out of use until then: multipathd fail path %s",
                    field_text(verdict, "lossy_path"));
        return advice;
    }
    if (field_has(verdict, "paths_removed"))
        return "Restore the missing paths. If they were removed on purpose: "
               "detourctl accept-paths";
    if (json_array_size(bad) == 0)
        return advice_if_late(b, lun, advice);
    field_print(advice, COMPARE_ADVICE_MAX,
                "Restore path%s %.250s of %s before another one fails: "
                "detourctl paths",
                json_array_size(bad) > 1 ? "s" : "", names_print(bad, names),
                lun);
    return advice;
}

static void
check_paths(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *verdict = json_object_get(status, "verdict");
    const json_t *paths = json_object_get(status, "paths");
    char advice[COMPARE_ADVICE_MAX];
    struct check c = {
        .lun = lun,
        .aspect = "paths",
        .level = field_is(verdict, "state", "good") ? LEVEL_PASS : LEVEL_WARN,
        .unit = "good paths",
        .reason = field_text(verdict, "reason"),
        .since_s = seconds(field_number(verdict, "since_s", -1)),
    };

    if (c.level != LEVEL_PASS)
        c.advice = advice_on_paths(b, lun, status, advice);
    if (json_is_array(paths))
        c.value = json_integer((json_int_t)field_count(paths, "state", "good"));
    bench_add(b, &c);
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
    bench_add(b, &c);
}

/* A calm process lets up to nine intervals pass between two probes. */
static double
probe_limit_s(const struct bench *b, const char *lun)
{
    const struct config_lun *l = lun ? config_lun(b->p->config, lun) : NULL;

    return MAX(JUDGE_PROBE_WARN_S,
               l ? 10 * (l->timers.probe_interval / 1000.0) : 0);
}

/* Who tells of no probe at all is not waited for. */
static void
check_probe(struct bench *b, const char *lun, const json_t *status)
{
    const json_t *probe = json_object_get(status, "probe");
    double age = field_number(probe, "age_s", -1);
    bool lost = field_is(json_object_get(status, "verdict"), "state", "lost");
    const char *reason =
        age < 0 || age > probe_limit_s(b, lun)
            ? "no probe has completed recently"
        : field_number(probe, "stuck", 0) > 0 ? "a probe has timed out"
        : lost ? "no probe has succeeded since the paths were lost"
               : NULL;
    char advice[COMPARE_ADVICE_MAX];

    if (probe)
        bench_add(b,
                  &(struct check){
                      .lun = lun,
                      .aspect = "probe",
                      .level = reason ? LEVEL_WARN : LEVEL_PASS,
                      .value = field_value(probe, "us"),
                      .unit = "us",
                      .reason = reason,
                      .advice = reason ? advice_if_late(b, lun, advice) : NULL,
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
check_registration(struct bench *b, const char *lun, const json_t *status,
                   bool drained)
{
    const json_t *r = json_object_get(status, "registration");
    struct check c = {
        .lun = lun,
        .aspect = "registration",
        .value = field_value(r, "state"),
    };
    const char *path = json_string_value(json_object_get(r, "keyless_path"));
    char text[160], advice[200];

    field_print(text, sizeof text,
                "the array refuses to register path %s, so the local paths "
                "cannot be used",
                path ? path : "");
    field_print(advice, sizeof advice,
                "Check the array's limit on registrations, or remove that "
                "path: multipathd del path %s",
                path ? path : "");
    if (path)
        warn_of(&c, text, advice);
    else if (field_is(r, "state", "fenced"))
        warn_of(&c, "this host was fenced, or a path lacks its key",
                "It registers again when its paths work: detourctl paths");
    else if (!field_is(r, "state", "registered") && !drained &&
             needs_key(b->p, lun))
        warn_of(&c, "fence = pr, but this host's key is not on the LUN",
                "If this lasts, the process logs why.");
    bench_add(b, &c);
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
    } else if (field_is(r, "state", "disabled") && field_true(r, "held")) {
        c.reason = "reserve = never, but the array still holds the reservation "
                   "and rejects writes of hosts without a key";
        c.advice = "To remove it, run detourctl unreserve. To keep it, set "
                   "reserve = auto or manual.";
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
            : "Start detour on these hosts. If they have been down for ten "
              "minutes, add --force to",
        lun);
    c.value = field_value(r, "state");
    bench_add(b, &c);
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
    bench_add(b, &c);
}

/* drained: it is the status of a proxy that has released its registration. */
static void
check_lun_status(struct bench *b, const char *lun, const json_t *reported,
                 bool drained)
{
    json_auto_t *status = paths_as_shown(reported);

    check_paths(b, lun, status);
    check_queueing(b, lun, status);
    check_probe(b, lun, status);
    check_registration(b, lun, status, drained);
    check_reservation(b, lun, status);
    check_orphans(b, lun, status);
    judge_setup_bypass(b, lun, status);
    judge_events_paths(b, lun, status);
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
           field_number(verdict, "since_s", 0) * 1000 >= JUDGE_STUCK_MS;
}

double
judge_stall_ms(const json_t *plugin)
{
    return field_number(json_object_get(plugin, "queue"), "stall_ms", 0);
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
    bench_add(b, &c);
}

static void
check_queue(struct bench *b, const char *lun, const json_t *plugin)
{
    double stall_ms = judge_stall_ms(plugin);
    struct check c = {
        .lun = lun,
        .aspect = "queue",
        .level = stall_level(stall_ms),
        .value = field_value(json_object_get(plugin, "queue"), "held"),
        .unit = "requests",
        .since_s = seconds(stall_ms > 0 ? stall_ms / 1000 : -1),
    };

    if (c.level != LEVEL_PASS)
        c.reason = "a request has not completed";
    bench_add(b, &c);
}

static const struct error_words {
    const char *errors, *meaning, *advice;
} error_words[] = {
    {"ENOSPC EDQUOT", "the storage is out of space",
     "Extend the array's pool or free space in it, then resume paused VMs."},
    {"EROFS EPERM", "the LUN is write-protected",
     "Check the LUN's access mode and its pool on the array."},
    {"ENODATA EILSEQ", "the array reports a medium or integrity error",
     "Check the array's log. The plugin's log has the offsets."},
    {NULL, "the storage returned an error, or queue_limit expired",
     "Check the logs of the plugin, the kernel and the array."},
};

static void
check_errors(struct bench *b, const char *lun, const json_t *errors)
{
    const char *error = field_text(errors, "error");
    const struct error_words *w = error_words;
    double age_s = field_number(errors, "age_s", -1);
    bool past = age_s >= JUDGE_ERROR_FAIL_S;
    char text[200];

    if (age_s < 0 || age_s >= JUDGE_ERROR_WARN_S)
        return;
    while (w->errors && !(*error && strstr(w->errors, error)))
        w++;
    field_print(text, sizeof text, "a VM's %s failed with %s %.0f s ago: %s",
                field_text(errors, "operation"), error, age_s, w->meaning);
    bench_add(b, &(struct check){
                     .lun = lun,
                     .aspect = "errors",
                     .level = past ? LEVEL_WARN : LEVEL_FAIL,
                     .value = field_value(errors, "count"),
                     .unit = "requests",
                     .reason = text,
                     .advice = w->advice,
                     .later = past,
                     .past = past,
                 });
}

static void
check_suspension(struct bench *b, const char *lun, const json_t *plugin)
{
    char advice[300];

    if (!field_true(plugin, "flushes_suspended"))
        return;
    field_print(advice, sizeof advice,
                "Kill this LUN's VMs on all hosts, unless the array's log "
                "shows that it lost nothing. Then run: detourctl confirm-loss "
                "%s",
                lun);
    bench_add(b, &(struct check){
                     .lun = lun,
                     .aspect = "lost_cache",
                     .level = LEVEL_FAIL,
                     .reason = "the array has failed a flush of its volatile "
                               "cache, so the block device's flushes wait",
                     .advice = advice,
                 });
}

static void
check_listeners(struct bench *b, const char *lun, const json_t *lost)
{
    char text[600] =
        "no VM can connect, because these files were removed or replaced: ";

    if (json_array_size(lost) == 0)
        return;
    field_join(text, sizeof text, lost);
    bench_add(b, &(struct check){
                     .lun = lun,
                     .aspect = "listeners",
                     .level = LEVEL_FAIL,
                     .reason = text,
                     .advice = "Restart the plugin's unit. VMs on its sockets "
                               "need a reconnect delay for that.",
                 });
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
    bench_add(b, &c);
}

static bool
is_connected(const json_t *links, const char *address)
{
    JSON_EACH(link, links)
        if ((!address || field_is(link, "address", address)) &&
            (field_is(link, "state", "parked") ||
             field_is(link, "state", "live")))
            return true;
    return false;
}

bool
judge_peer_responds(const json_t *peer)
{
    return field_is(peer, "state", "ready") ||
           is_connected(json_object_get(peer, "links"), nullptr);
}

/* returns: an address that is down although another one of the peer works */
static const char *
lost_address(const json_t *links)
{
    JSON_EACH(link, links)
        if (field_number(link, "down_s", 0) >= JUDGE_LINK_WARN_S &&
            !is_connected(links, field_text(link, "address")) &&
            is_connected(links, NULL))
            return field_text(link, "address");
    return NULL;
}

static void
check_links(struct bench *b, const char *lun, const json_t *peers)
{
    char text[NAMES_TEXT_MAX + 100], names[NAMES_TEXT_MAX];
    json_auto_t *addresses = json_array();

    JSON_EACH(peer, peers) {
        const char *address = lost_address(json_object_get(peer, "links"));

        if (address)
            names_add(addresses, address);
    }
    if (json_array_size(addresses) == 0)
        return;
    field_print(text, sizeof text,
                "no connection to %s, but another network reaches each peer",
                names_print(addresses, names));
    bench_add(b, &(struct check){.lun = lun,
                                 .aspect = "links",
                                 .level = LEVEL_WARN,
                                 .reason = text,
                                 .advice = "Restore that network before the "
                                           "other one fails: detourctl peers",
                                 .later = true});
}

static void
check_saving(struct bench *b, const char *lun, const json_t *route)
{
    char text[256];

    if (!field_has(route, "save_error"))
        return;
    field_print(text, sizeof text,
                "failover and failback are blocked, because this host cannot "
                "save the route: %s",
                field_text(route, "save_error"));
    bench_add(b, &(struct check){.lun = lun,
                                 .aspect = "statedir",
                                 .level = LEVEL_WARN,
                                 .reason = text,
                                 .advice = "Keep statedir on a local disk that "
                                           "is writable and has free space."});
}

void
judge_answer_plugin(struct bench *b, const json_t *answer)
{
    const char *lun = field_text(answer, "lun");

    check_route(b, lun, answer);
    check_saving(b, lun, json_object_get(answer, "route"));
    check_queue(b, lun, answer);
    check_errors(b, lun, json_object_get(answer, "errors"));
    check_suspension(b, lun, answer);
    check_listeners(b, lun, json_object_get(answer, "lost_sockets"));
    check_lun_status(b, lun, json_object_get(answer, "lun_status"), false);
    check_peers(b, lun, json_object_get(answer, "peers"));
    check_links(b, lun, json_object_get(answer, "peers"));
    judge_views(b, lun, json_object_get(answer, "lun_status"),
                json_object_get(answer, "peers"));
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
check_starts(struct bench *b, const char *lun, const json_t *share)
{
    const char *plugin = field_text(share, "stopped_plugin");
    const char *peer = field_text(share, "start_waits_for");
    char text[200];
    struct check c = {.lun = lun, .aspect = "starts"};

    if (*plugin) {
        field_print(text, sizeof text,
                    "other hosts wait for a write that the stopped plugin %s "
                    "has left here",
                    plugin);
        warn_of(&c, text, "Start that plugin, which ends its old writes");
    } else if (*peer) {
        field_print(text, sizeof text, "%s may still have writes in flight",
                    peer);
        warn_of(&c, text,
                "For the reason and the next step: detourctl gone --any");
    } else {
        return;
    }
    bench_add(b, &c);
}

static void
check_forced(struct bench *b, const char *lun, const char *peer)
{
    char text[160];
    struct check c = {.lun = lun, .aspect = "forced"};

    if (!*peer)
        return;
    field_print(text, sizeof text,
                "after detourctl gone --force, starts do not wait for %s",
                peer);
    warn_of(&c, text,
            "That ends within ten minutes. After a repair, end it at once: "
            "detourctl gone --any");
    bench_add(b, &c);
}

void
judge_answer_proxy(struct bench *b, const json_t *answer)
{
    bool draining = field_true(answer, "draining");

    if (field_true(answer, "statedir_low"))
        bench_add(b, &(struct check){
                         .aspect = "statedir",
                         .level = LEVEL_WARN,
                         .reason = "its file system is nearly full, and "
                                   "failover needs space there",
                         .advice = "Free space on the file system of statedir.",
                         .later = true});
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
        bench_add(b, &c);
        check_starts(b, lun, one);
        check_forced(b, lun, field_text(one, "forced"));
        check_lun_status(b, lun, json_object_get(one, "lun_status"),
                         field_is(one, "state", "drained"));
        judge_views(b, lun, json_object_get(one, "lun_status"), NULL);
    }
}
