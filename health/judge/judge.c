/* SPDX-License-Identifier: BSD-3-Clause */
/* What is wrong on this host: each fact against what it should be. */
#include "health/judge/judge.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/config/config_show.h"
#include "common/file/device_record.h"
#include "health/judge/compare.h"
#include "health/judge/fields.h"
#include "health/judge/judge_answer.h"
#include "health/judge/judge_events.h"
#include "health/judge/judge_setup.h"
#include "health/judge/judge_vhost.h"

/* The checks that follow are about this process or file. */
static void
turn_to(struct bench *b, const char *source, uint64_t heard_ms)
{
    b->source = source;
    b->heard_ms = heard_ms;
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
    bench_add(b, &c);
}

/* The units give their plugin the client "main", or the name of their instance. */
static const char *
advice_if_silent(const char *process, const char *lun, char *advice,
                 size_t room)
{
    static const char plugin[] = "VMs wait while their plugin is stopped or "
                                 "hangs. Check it: systemctl status";
    char prefix[UNIT_NAME_MAX];
    const char *client;

    if (strcmp(process, "proxy") == 0)
        return "Peers cannot fail over through a proxy that is stopped or "
               "hangs. Check it: systemctl status detour-proxy";
    field_print(prefix, sizeof prefix, "plugin-%s-", lun ? lun : "");
    client = strncmp(process, prefix, strlen(prefix)) == 0
                 ? process + strlen(prefix)
                 : "*";
    if (strcmp(client, "main") == 0)
        field_print(advice, room, "%s detour-plugin@%s", plugin, lun);
    else
        field_print(advice, room, "%s 'detour-*@%s.service'", plugin, client);
    return advice;
}

static void
check_process(struct bench *b, const struct picture_source *s)
{
    bool silent = picture_silent(s, PICTURE_SILENT_MS, b->now->ms);
    char text[400], advice[300];
    struct check c = {
        .lun = judge_lun_of(b->p, s),
        .aspect = "process",
        .level = silent ? LEVEL_FAIL : LEVEL_PASS,
        .value = json_string(silent ? "silent" : "answers"),
    };

    turn_to(b, s->name, s->answered_ms);
    if (silent) {
        const char *why = s->error[0] ? s->error : "not polled";

        c.advice = advice_if_silent(s->name, c.lun, advice, sizeof advice);
        c.since_s = picture_age(s->answered_ms, b->now);
        if (s->answered_ms == 0)
            field_print(text, sizeof text, "%s", why);
        else
            field_print(text, sizeof text, "last response %.1f s ago: %s",
                        json_number_value(c.since_s), why);
        c.reason = text;
    }
    bench_add(b, &c);
    if (silent)
        return;
    if (s->outdated[0])
        bench_add(b, &(struct check){
                         .aspect = "version",
                         .level = LEVEL_WARN,
                         .reason = s->outdated,
                         .advice = "Restart its unit. VMs on a plugin's "
                                   "socket need a reconnect delay for that.",
                         .later = true});
    check_configuration(b, c.lun, s->answer);
    if (is_proxy(s))
        judge_answer_proxy(b, s->answer);
    else
        judge_answer_plugin(b, s->answer);
    judge_events_process(b, c.lun, s->answer);
}

/* Every host serves its peers. */
static void
check_proxy_runs(struct bench *b)
{
    turn_to(b, "proxy", 0);
    if (!picture_find(b->p, "proxy"))
        bench_add(
            b,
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
        bench_add(b,
                  &(struct check){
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
    bench_add(b, &c);
}

static void
check_device(struct bench *b, const json_t *device)
{
    const char *name = field_text(device, "name");
    char source[PATH_MAX], advice[400];
    struct check c = {
        .lun = config_lun(b->p->config, name) ? name : NULL,
        .aspect = "device",
        .value = field_value(device, "state"),
        .reason = field_text(device, "reason"),
    };

    if (field_is(device, "state", DEVICE_DISCONNECTED)) {
        c.level = LEVEL_FAIL;
    } else if (field_true(device, "blocked")) {
        c.level = LEVEL_FAIL;
        field_print(advice, sizeof advice,
                    "VMs wait until a plugin serves their device. Check both "
                    "units: systemctl status detour-plugin@%s detour-device@%s",
                    name, name);
        c.advice = advice;
    } else if (!field_is(device, "state", DEVICE_SERVING)) {
        c.level = LEVEL_WARN;
        c.later = field_is(device, "state", DEVICE_UNATTENDED);
    }
    field_print(source, sizeof source, "/dev/detour/%s", name);
    turn_to(b, source, 0);
    bench_add(b, &c);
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
    bench_add(b, &(struct check){.aspect = "size",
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
    bench_add(b, &c);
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
    bench_add(b, &c);
}

json_t *
judge(const struct picture *p, const struct moment *now)
{
    json_auto_t *stalled = compare_stalled_hosts(p, now);
    struct bench b = {
        .p = p, .now = now, .checks = json_array(), .stalled = stalled};

    check_sockets(&b);
    for (size_t i = 0; i < p->nprocesses; i++)
        check_process(&b, &p->processes[i]);
    check_proxy_runs(&b);
    check_units(&b);
    check_size(&b);
    judge_vhost(&b);
    for (size_t i = 0; i < json_array_size(p->devices); i++)
        check_device(&b, json_array_get(p->devices, i));
    for (size_t i = 0; i < p->config->nluns; i++)
        if (p->held[i])
            check_left(&b, p->config->luns[i].name);
    for (size_t i = 0; i < p->ncerts; i++)
        check_cert(&b, &p->certs[i]);
    judge_setup(&b);
    return b.checks;
}
