/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl's commands that only look. */
#include "ctl/base/commands.h"

#include <stdio.h>
#include <sys/param.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config_last.h"
#include "common/listen.h"
#include "common/printable.h"
#include "ctl/base/ctl_print.h"
#include "ctl/show/ctl_brief.h"
#include "ctl/show/ctl_cluster.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/incidents.h"
#include "health/judge/judge.h"

#define WATCH_INTERVAL_S 1
#define SAMPLE_MS        500
#define INCIDENTS_SHOWN  3

/* A detour.conf that was copied, with the other host's line. */
static void
print_mistaken(const struct config *config)
{
    if (!config)
        return;
    for (size_t i = 0; i < config->self->naddresses; i++)
        if (listen_is_ours(config->self->addresses[i]))
            return;
    printf("This host has no address of %s: check host in [self].\n",
           config->self->name);
}

static void
print_devices(const struct ctl *c, const json_t *devices)
{
    JSON_EACH(d, devices)
        if ((!c->lun && !c->client) ||
            field_is(d, "name", c->client ? c->client : c->lun))
            printf("/dev/detour/%s: %s, %s driver (/dev/%s)\n",
                   field_text(d, "name"), field_text(d, "state"),
                   field_text(d, "driver"),
                   *field_text(d, "disk") ? field_text(d, "disk") : "-");
}

/* Each answer, or why there is none. */
static void
print_answers(const struct ctl *c, enum ctl_part part)
{
    for (struct ctl_call *call = c->calls; call < c->calls + c->n; call++) {
        printable_make(call->error); /* a peer's words may be in it */
        if (call->status == 200)
            ctl_print_status(stdout, call->reply, c->lun, part);
        else
            printf("%s: %s\n", basename(call->socket_path), call->error);
    }
}

static void
print_long(const struct ctl *c, const json_t *diagnosis)
{
    const json_t *causes = json_object_get(diagnosis, "causes");

    ctl_print_causes(stdout, causes);
    if (json_array_size(causes) > 0)
        puts("");
    print_answers(c, CTL_ALL);
    print_devices(c, json_object_get(diagnosis, "devices"));
}

static void
print_accepted(const json_t *checks)
{
    json_auto_t *names = json_array();
    TEXT *text = NULL;

    JSON_EACH(check, checks)
        if (field_is(check, "aspect", "setup") &&
            field_is(check, "status", "pass"))
            text_add(names, "%s", field_text(check, "value"));
    text = text_join(names, SIZE_MAX);
    if (*text)
        printf("Accepted findings: %s. See detourctl check.\n", text);
}

static void
print_incident(const json_t *incident)
{
    double age_s = (double)time(NULL) - field_number(incident, "time", 0);

    fputs("  ", stdout);
    field_span(stdout, MAX(age_s, 0), FIELD_SPACED);
    printf(" ago, %s: %s; longest wait %.1f s; %s ",
           field_text(incident, "about"), field_text(incident, "cause"),
           field_number(incident, "longest_wait_ms", 0) / 1000,
           incidents_lasted(incident, true));
    field_span(stdout, field_number(incident, "duration_s", 0), FIELD_SPACED);
    puts("");
}

static void
print_incidents(const json_t *incidents)
{
    size_t n = json_array_size(incidents);

    if (n == 0)
        return;
    puts("\nRecent incidents (all: detourctl events):");
    for (size_t i = n - MIN(n, INCIDENTS_SHOWN); i < n; i++)
        print_incident(json_array_get(incidents, i));
}

/* Prints what was gathered; before is an earlier ctl_brief_sample, or NULL. */
static int
show(struct ctl *c, const json_t *before)
{
    json_auto_t *diagnosis = NULL;

    if (c->n == 0)
        return ctl_none_found(c, "process of detour");
    if (!c->json) {
        print_mistaken(c->config);
        for (size_t i = 0; i < c->n; i++)
            ctl_scrub(c->calls[i].reply);
    }
    diagnosis = text_need(ctl_diagnose(c, c->config));
    if (c->json && ctl_print_json(c, diagnosis) < 0)
        return CTL_CANNOT;
    if (c->brief)
        ctl_brief_print(stdout, c, diagnosis, before);
    else if (!c->json)
        print_long(c, diagnosis);
    if (!c->json) {
        print_incidents(json_object_get(diagnosis, "incidents"));
        print_accepted(json_object_get(diagnosis, "checks"));
    }
    return judge_as_wanted(json_object_get(diagnosis, "checks"), c->lun)
               ? CTL_AS_WANTED
               : CTL_NOT_AS_WANTED;
}

/* Rates take a second sample.  It is left out if the first was slow, so that
 * nobody waits twice for a hung process. */
int
ctl_show_status(struct ctl *c)
{
    uint64_t began_ms = clock_ms();
    json_auto_t *before = NULL;
    int err = ctl_gather(c, true, true);

    if (err == 0 && c->n > 0 && c->brief &&
        clock_ms() - began_ms < CTL_TIMEOUT_MS) {
        before = ctl_brief_sample(c);
        usleep(SAMPLE_MS * 1000);
        err = ctl_gather(c, true, true);
    }
    return err < 0 ? CTL_CANNOT : show(c, before);
}

static int
run_part(struct ctl *c, enum ctl_part part)
{
    if (ctl_gather(c, true, part == CTL_PATHS) < 0)
        return CTL_CANNOT;
    if (c->n == 0)
        return ctl_none_found(c, part == CTL_PATHS ? "process of detour"
                                                   : "plugin");
    if (!c->json)
        print_answers(c, part);
    return ctl_conclude(c);
}

int
ctl_show_paths(struct ctl *c)
{
    return run_part(c, CTL_PATHS);
}

int
ctl_show_peers(struct ctl *c)
{
    return run_part(c, CTL_PEERS);
}

static void
print_queue(const struct ctl *c, const struct ctl_call *call)
{
    json_int_t pid, oldest_ms, answered;

    if (json_unpack(call->reply, "{s:I, s:{s:I, s:I}}", "pid", &pid, "queue",
                    "oldest_ms", &oldest_ms, "answered", &answered) == 0)
        printf("%lld %lld %lld %s\n", pid, oldest_ms, answered,
               basename(call->socket_path));
    else
        ctl_fail(c, "%s: %s", basename(call->socket_path),
                 call->status == 200 ? CTL_INVALID : call->error);
}

int
ctl_show_queues(struct ctl *c)
{
    if (ctl_gather(c, true, false) < 0)
        return CTL_CANNOT;
    if (c->n == 0)
        return ctl_none_found(c, "plugin");
    for (size_t i = 0; i < c->n; i++)
        print_queue(c, &c->calls[i]);
    return ctl_conclude(c);
}

int
ctl_show_watch(struct ctl *c)
{
    bool screen = isatty(STDOUT_FILENO) && !c->json;
    char text[32];
    struct tm tm;
    int result;

    ctl_hold_signals();
    do {
        json_auto_t *before = ctl_brief_sample(c);
        time_t now = time(NULL);
        int err = ctl_gather(c, true, true);

        if (screen)
            fputs("\033[H\033[J", stdout);
        if (!c->json && localtime_r(&now, &tm)) {
            strftime(text, sizeof text, "%F %T", &tm);
            printf("%s\n", text);
        }
        result = err < 0 ? CTL_CANNOT : show(c, before);
        if (!screen && !c->json)
            puts("");
        fflush(stdout);
    } while (result != CTL_CANNOT && !ferror(stdout) &&
             ctl_pause(WATCH_INTERVAL_S));
    return result;
}

int
ctl_show_cluster(struct ctl *c)
{
    json_auto_t *cluster = NULL;

    /* nobody special may ask: the host's key and devices are not looked at */
    c->config = config_last_observe(config_load_health, c->config_file, stderr);
    cluster = c->config ? ctl_cluster_ask(c->config, stderr) : NULL;

    if (!cluster)
        return CTL_CANNOT;
    if (!c->json)
        ctl_cluster_print(stdout, cluster, c->brief);
    else if (ctl_dump(stdout, json_incref(cluster), JSON_INDENT(2)) < 0)
        return CTL_CANNOT;
    return ctl_cluster_as_wanted(cluster) ? CTL_AS_WANTED : CTL_NOT_AS_WANTED;
}
