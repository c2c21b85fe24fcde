/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl's commands share: whom to ask, waiting, telling failures. */
#include "ctl/base/ctl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/device_record.h"
#include "ctl/base/ctl_print.h"
#include "ctl/system/text.h"
#include "health/judge/causes.h"
#include "health/judge/compare.h"
#include "health/judge/fields.h"
#include "health/judge/incidents.h"
#include "health/judge/judge.h"
#include "health/judge/judge_vhost.h"
#include "health/judge/survey.h"

/* ---- waiting ------------------------------------------------------------- */

const sigset_t *
ctl_hold_signals(void)
{
    static sigset_t ends;

    sigemptyset(&ends);
    sigaddset(&ends, SIGINT);
    sigaddset(&ends, SIGTERM);
    sigaddset(&ends, SIGHUP);
    sigprocmask(SIG_BLOCK, &ends, NULL);
    return &ends;
}

bool
ctl_pause(unsigned seconds)
{
    const sigset_t *ends = ctl_hold_signals();
    uint64_t end_ms = clock_ms() + 1000 * (uint64_t)seconds, now_ms;

    while ((now_ms = clock_ms()) < end_ms) {
        struct timespec left = clock_timespec(end_ms - now_ms);

        if (sigtimedwait(ends, NULL, &left) >= 0)
            return false;
    }
    return true;
}

/* ---- asking -------------------------------------------------------------- */

static bool
is_proxy_socket(const char *path)
{
    return strcmp(basename(path), "proxy.sock") == 0;
}

/* Of a process that does not say only the file's name is known, and both
 * parts of plugin-LUN-CLIENT.sock may hold a '-': rather one too many, unless
 * it is the name of another LUN. */
static bool
may_serve(const struct ctl *c, const struct ctl_call *call)
{
    const char *name = basename(call->socket_path);
    const char *by_name = c->config ? judge_lun_by_name(c->config, name) : NULL;
    char prefix[256], suffix[256];

    if (call->status == 200)
        return ctl_serves(call->reply, c->lun, c->client);
    if (is_proxy_socket(call->socket_path))
        return !c->client;
    if (c->lun && by_name && strlen(by_name) > strlen(c->lun))
        return false;
    snprintf(prefix, sizeof prefix, "plugin-%s-", c->lun ? c->lun : "");
    snprintf(suffix, sizeof suffix, "-%s.sock", c->client ? c->client : "");
    return (!c->lun || text_starts(name, prefix)) &&
           (!c->client || text_ends(name, suffix));
}

void
ctl_forget(struct ctl *c)
{
    for (size_t i = 0; i < c->n; i++)
        ctl_call_fini(&c->calls[i]);
    for (size_t i = 0; c->sockets && c->sockets[i]; i++)
        free(c->sockets[i]);
    free(c->sockets);
    free(c->calls);
    c->sockets = NULL;
    c->calls = NULL;
    c->n = 0;
}

int
ctl_gather(struct ctl *c, bool plugins, bool proxies)
{
    size_t asked = 0;
    int n, err;

    ctl_forget(c);
    n = ctl_find(c->rundir, &c->sockets);
    if (n < 0) {
        fprintf(stderr, "detourctl: %s: %s\n", c->rundir, strerror(-n));
        return n;
    }
    c->calls = text_array((size_t)n, sizeof *c->calls);
    for (int i = 0; i < n; i++)
        if (is_proxy_socket(c->sockets[i]) ? proxies : plugins)
            c->calls[asked++].socket_path = c->sockets[i];
    err = ctl_ask(c->calls, asked);
    for (size_t i = 0; i < asked; i++)
        if (may_serve(c, &c->calls[i]))
            c->calls[c->n++] = c->calls[i];
        else
            ctl_call_fini(&c->calls[i]);
    return err;
}

/* ---- judging ------------------------------------------------------------- */

/* Whoever asks does not want to wait until they are missing for long, nor to
 * hear that one is because it asked for others: p gets all processes here. */
static int
look_for_units(struct picture *p, const struct ctl *c, uint64_t now_ms)
{
    static char names[UNITS_MAX][UNIT_NAME_MAX];
    int enabled = units_enabled(c->sysroot, names);
    size_t n = 0;
    int err;

    while (c->sockets[n])
        n++;
    err = picture_processes(p, c->sockets, n, now_ms);
    if (err < 0)
        return err;
    p->units_unknown = enabled < 0;
    return picture_units(p, names, enabled < 0 ? 0 : (size_t)enabled,
                         now_ms - JUDGE_UNIT_MISSING_MS);
}

/* A rebuild may keep the version, so the process's mapped files count too. */
static void
note_old_code(struct picture_source *s)
{
    const char *version = field_text(s->answer, "version");
    TEXT *maps =
        text_read("/proc/%.0f/maps", field_number(s->answer, "pid", 0));

    if (s->answer && strcmp(version, DETOUR_VERSION) != 0)
        field_print(s->outdated, sizeof s->outdated,
                    "it runs version %s, but " DETOUR_VERSION " is installed",
                    version);
    else if (maps && (strstr(maps, "/nbdkit-detour-plugin.so (deleted)") ||
                      strstr(maps, "/detour-proxy (deleted)")))
        field_print(s->outdated, sizeof s->outdated,
                    "its program was replaced or removed after it started");
}

/* Only this host's detour-health knows the other hosts' vhost-user disks, and
 * whether their VMs are stalled.
 *
 * returns: its summary; NULL if that is not needed or not available */
static json_t *
ask_health(const struct ctl *c, const struct config *config)
{
    struct ctl_call call = {.config = config, .path = "/status?summary"};
    json_t *summary;

    for (size_t i = 0; config && config->nhosts > 1 && i < c->n; i++)
        if (field_has(c->calls[i].reply, "vhost") ||
            compare_is_needed(c->calls[i].reply))
            call.address = ctl_health_of(config, config->self)->addresses[0];
    if (c->without_health || !call.address || ctl_ask(&call, 1) < 0)
        return NULL;
    summary = json_incref(call.reply);
    ctl_call_fini(&call);
    return summary;
}

json_t *
ctl_diagnose(const struct ctl *c, const struct config *config)
{
    const struct config unknown = {.rundir = c->rundir};
    const struct moment now = {clock_ms(), time(NULL)};
    FREED char **paths = text_array(c->n, sizeof *paths);
    json_auto_t *health = ask_health(c, config);
    json_t *checks, *all;
    struct picture p;

    for (size_t i = 0; i < c->n; i++)
        paths[i] = (char *)c->calls[i].socket_path;
    if (picture_init(&p, config ? config : &unknown, now.ms) < 0 ||
        (config && look_for_units(&p, c, now.ms) < 0) ||
        picture_processes(&p, paths, c->n, now.ms) < 0)
        text_need(NULL);
    for (size_t i = 0; i < c->n; i++) {
        picture_heard(&p.processes[i],
                      c->calls[i].status == 200 ? json_incref(c->calls[i].reply)
                                                : NULL,
                      c->calls[i].error, now.ms);
        note_old_code(&p.processes[i]);
    }
    p.devices = device_record_list(c->rundir, c->sysroot);
    p.saved = survey_saved(c->rundir);
    if (config) {
        p.ncerts = certs_read(config, p.certs);
        p.bypass = survey_bypass(config);
        p.bypass_unknown = !p.bypass;
    }
    p.stalled_hosts = field_value(health, "stalled_hosts");
    checks = judge(&p, &now);
    all = json_pack("{s:o, s:o, s:O, s:o}", "checks", checks, "causes",
                    causes(&p, checks, c->lun, &now), "devices", p.devices,
                    "incidents", incidents(&p, c->lun, &now));
    JSON_EACH(cause, json_object_get(health, "causes"))
        if (field_is(cause, "cause", JUDGE_VHOST_HOSTS))
            json_array_append(json_object_get(all, "causes"), cause);
    ctl_scrub(all);
    picture_fini(&p);
    return all;
}

/* ---- printing ------------------------------------------------------------ */

int
ctl_dump(FILE *f, json_t *o, size_t format)
{
    int err = o ? json_dumpf(o, f, format | JSON_ENSURE_ASCII) : -1;

    json_decref(o);
    fputc('\n', f);
    return err;
}

int
ctl_print_json(const struct ctl *c, const json_t *diagnosis)
{
    json_t *all = json_array();

    for (const struct ctl_call *call = c->calls; call < c->calls + c->n; call++)
        json_array_append_new(
            all, json_pack("{s:s, s:i, s:s*, s:O*}", "socket",
                           call->socket_path, "status", (int)call->status,
                           "error", call->error[0] ? call->error : NULL,
                           "answer", call->reply));
    return ctl_dump(stdout,
                    json_pack("{s:o, s:o, s:O*, s:O*}", "processes", all,
                              "devices", device_record_list(c->rundir, ""),
                              "causes", json_object_get(diagnosis, "causes"),
                              "incidents",
                              json_object_get(diagnosis, "incidents")),
                    JSON_INDENT(2) | JSON_REAL_PRECISION(12));
}

/* ---- commands ------------------------------------------------------------ */

int
ctl_fail(const struct ctl *c, const char *fmt, ...)
{
    va_list ap;

    fprintf(stderr, "detourctl: %s: ", c->command);
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fputs("\n", stderr);
    return CTL_CANNOT;
}

bool
ctl_confirm(const struct ctl *c, const char *question, const char *verb)
{
    char answer[16];

    if (c->yes)
        return true;
    if (c->json || !isatty(STDIN_FILENO)) {
        ctl_fail(c, "nothing was changed; add --yes to %s", verb);
        return false;
    }
    printf("%s [y/N] ", question);
    fflush(stdout);
    return fgets(answer, sizeof answer, stdin) &&
           text_matches("^ *[Yy]([Ee][Ss])?[ \r]*\n$", answer);
}

int
ctl_conclude(const struct ctl *c)
{
    if (c->json && ctl_print_json(c, NULL) < 0)
        return CTL_CANNOT;
    for (size_t i = 0; i < c->n; i++)
        if (c->calls[i].status != 200)
            return CTL_NOT_AS_WANTED;
    return CTL_AS_WANTED;
}

int
ctl_none_found(const struct ctl *c, const char *what)
{
    struct config *config =
        c->lun ? config_load_text(c->config_file, NULL) : NULL;

    if (c->json)
        ctl_print_json(c, NULL);
    if (config && !config_lun(config, c->lun))
        fprintf(stderr, "detourctl: %s has no LUN %s\n", c->config_file,
                c->lun);
    else
        fprintf(stderr, "detourctl: %s: no %s%s%s%s%s is running\n", c->rundir,
                what, c->lun ? " for LUN " : "", c->lun ? c->lun : "",
                c->client ? " with client " : "", c->client ? c->client : "");
    config_destroy(config);
    return CTL_NOT_AS_WANTED;
}
