/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl's commands share: whom to ask, waiting, telling failures. */
#include "ctl/ctl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/device_record.h"
#include "common/printable.h"
#include "ctl/ctl_print.h"
#include "ctl/system/text.h"
#include "health/judge/causes.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"

/* ---- waiting ------------------------------------------------------------- */

void
ctl_hold_signals(sigset_t *ends)
{
    sigemptyset(ends);
    sigaddset(ends, SIGINT);
    sigaddset(ends, SIGTERM);
    sigaddset(ends, SIGHUP);
    sigprocmask(SIG_BLOCK, ends, NULL);
}

bool
ctl_pause(const sigset_t *ends, unsigned seconds)
{
    uint64_t end_ms = clock_ms() + 1000 * (uint64_t)seconds, now_ms;

    while ((now_ms = clock_ms()) < end_ms) {
        struct timespec left = clock_timespec(end_ms - now_ms);

        if (sigtimedwait(ends, NULL, &left) >= 0)
            return false;
    }
    return true;
}

/* ---- asking -------------------------------------------------------------- */

const char *
ctl_base_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash ? slash + 1 : path;
}

static bool
is_proxy_socket(const char *path)
{
    return strcmp(ctl_base_name(path), "proxy.sock") == 0;
}

/* Of a process that does not say only the file's name is known, and both
 * parts of plugin-LUN-CLIENT.sock may hold a '-': rather one too many, unless
 * it is the name of another LUN. */
static bool
may_serve(const struct ctl *c, const struct ctl_call *call)
{
    const char *name = ctl_base_name(call->socket_path);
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
    return (!c->lun || strncmp(name, prefix, strlen(prefix)) == 0) &&
           (!c->client ||
            (strlen(name) > strlen(suffix) &&
             strcmp(name + strlen(name) - strlen(suffix), suffix) == 0));
}

void
ctl_drop(struct ctl *c, size_t i)
{
    ctl_call_fini(&c->calls[i]);
    memmove(&c->calls[i], &c->calls[i + 1],
            (c->n - i - 1) * sizeof c->calls[0]);
    c->n--;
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
    int n = ctl_find(c->rundir, &c->sockets), err;

    if (n < 0) {
        fprintf(stderr, "detourctl: %s: %s\n", c->rundir, strerror(-n));
        return n;
    }
    c->calls = calloc((size_t)n + 1, sizeof *c->calls);
    if (!c->calls)
        return -ENOMEM;
    for (int i = 0; i < n; i++) {
        if (!(is_proxy_socket(c->sockets[i]) ? proxies : plugins))
            continue;
        c->calls[c->n++] = (struct ctl_call){
            .socket_path = c->sockets[i],
            .method = "GET",
            .path = "/status",
        };
    }
    err = ctl_ask(c->calls, c->n);
    for (size_t i = c->n; err == 0 && i-- > 0;)
        if (!may_serve(c, &c->calls[i]))
            ctl_drop(c, i);
    return err;
}

/* ---- judging ------------------------------------------------------------- */

/* Whoever asks does not want to wait until they are missing for long, nor to
 * hear that one is because it asked for others. */
static int
look_for_units(struct picture *p, const struct ctl *c, uint64_t now_ms)
{
    char(*names)[UNIT_NAME_MAX] = calloc(UNITS_MAX, sizeof *names);
    struct picture all;
    size_t n = 0;
    int err = picture_init(&all, p->config, now_ms);

    while (c->sockets[n])
        n++;
    if (err == 0)
        err = picture_processes(&all, c->sockets, n, now_ms);
    n = names ? units_enabled(c->sysroot ? c->sysroot : "", names) : 0;
    if (err == 0)
        err = names ? picture_units(&all, names, n,
                                    now_ms - JUDGE_UNIT_MISSING_MS)
                    : -ENOMEM;
    if (err == 0) {
        p->units = all.units;
        p->nunits = all.nunits;
        all.units = NULL;
        all.nunits = 0;
    }
    picture_fini(&all);
    free(names);
    return err;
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

static int
paint(struct picture *p, const struct ctl *c, uint64_t now_ms)
{
    char **paths = calloc(c->n + 1, sizeof *paths);
    int err = paths ? 0 : -ENOMEM;

    for (size_t i = 0; err == 0 && i < c->n; i++)
        paths[i] = (char *)c->calls[i].socket_path;
    if (err == 0)
        err = picture_processes(p, paths, c->n, now_ms);
    free(paths);
    for (size_t i = 0; err == 0 && i < c->n; i++) {
        picture_heard(&p->processes[i],
                      c->calls[i].status == 200 ? json_incref(c->calls[i].reply)
                                                : NULL,
                      c->calls[i].error, now_ms);
        note_old_code(&p->processes[i]);
    }
    return err;
}

static json_t *
diagnose(const struct picture *p, const char *lun, const struct moment *now)
{
    json_t *checks = judge(p, now);
    json_t *grouped = checks ? causes(p, checks, lun, now) : NULL;
    json_t *all = json_pack("{s:o, s:o, s:O}", "checks", checks, "causes",
                            grouped, "devices", p->devices);

    ctl_scrub(all);
    return all;
}

json_t *
ctl_diagnose(const struct ctl *c, const struct config *config)
{
    const struct config unknown = {.rundir = c->rundir};
    const struct moment now = {clock_ms(), time(NULL)};
    struct picture p;
    json_t *all = NULL;
    int err = picture_init(&p, config ? config : &unknown, now.ms);

    if (err == 0)
        err = paint(&p, c, now.ms);
    if (err == 0 && config)
        err = look_for_units(&p, c, now.ms);
    p.devices = device_record_list(c->rundir, c->sysroot ? c->sysroot : "");
    if (err == 0)
        all = diagnose(&p, c->lun, &now);
    picture_fini(&p);
    return all;
}

/* ---- printing ------------------------------------------------------------ */

static json_t *
as_json(const struct ctl *c)
{
    json_t *all = json_array();

    for (size_t i = 0; i < c->n; i++) {
        const struct ctl_call *call = &c->calls[i];

        json_array_append_new(
            all, json_pack("{s:s, s:i, s:s*, s:O*}", "socket",
                           call->socket_path, "status", (int)call->status,
                           "error", call->error[0] ? call->error : NULL,
                           "answer", call->reply));
    }
    return json_pack("{s:o, s:o}", "processes", all, "devices",
                     device_record_list(c->rundir, ""));
}

int
ctl_dump(FILE *f, json_t *o, size_t format)
{
    int err = o ? json_dumpf(o, f, format | JSON_ENSURE_ASCII) : -1;

    json_decref(o);
    fputc('\n', f);
    return err;
}

int
ctl_print_json(const struct ctl *c)
{
    return ctl_dump(stdout, as_json(c),
                    JSON_INDENT(2) | JSON_REAL_PRECISION(12));
}

void
ctl_print_failure(const struct ctl_call *call)
{
    char text[sizeof call->error];

    /* a peer's words may be in it */
    strcpy(text, call->error);
    printable_make(text);
    printf("%s: %s\n", ctl_base_name(call->socket_path), text);
}

/* ---- commands ------------------------------------------------------------ */

/* Was the name mistyped? */
static bool
is_unknown_lun(const struct ctl *c)
{
    FILE *errors = fopen("/dev/null", "we");
    struct config *config =
        c->lun && errors ? config_load_text(c->config_file, errors) : NULL;
    bool unknown = config && !config_lun(config, c->lun);

    config_destroy(config);
    if (errors)
        fclose(errors);
    return unknown;
}

int
ctl_none_found(const struct ctl *c, const char *what)
{
    if (c->json)
        ctl_print_json(c);
    if (is_unknown_lun(c)) {
        fprintf(stderr, "detourctl: %s has no LUN %s\n", c->config_file,
                c->lun);
        return CTL_NOT_AS_WANTED;
    }
    fprintf(stderr, "detourctl: %s: no %s%s%s%s%s is running\n", c->rundir,
            what, c->lun ? " for LUN " : "", c->lun ? c->lun : "",
            c->client ? " with client " : "", c->client ? c->client : "");
    return CTL_NOT_AS_WANTED;
}
