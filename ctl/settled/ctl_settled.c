/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl settled: waits until nothing is left of what this host's VMs had
 * under way when the command began. */
#include "ctl/base/commands.h"

#include <errno.h>
#include <glob.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/base/sweep.h"
#include "ctl/settled/ctl_stopped.h"
#include "ctl/settled/settled.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"

/* Without --wait: most of what is under way is answered by then. */
#define PATIENCE_S 3
#define LOOK_S     1

#define DEFAULT_STATEDIR "/var/lib/detour"

/* Ages are whole milliseconds, so a request this much newer still counts as old. */
#define ROUNDING_MS 3

struct question {
    uint64_t began_ms;
    struct sweep *devices; /* those that it is about */
    size_t ndevices;
    size_t nplugins; /* at the last look */
};

/* ---- which devices ------------------------------------------------------- */

/* A device has the name of its plugin's unit: a LUN's or a client's. */
static bool
serves(const json_t *answer, const char *device)
{
    const char *name = basename(device);

    return field_is(answer, "lun", name) || field_is(answer, "client", name);
}

static bool
is_served(const struct ctl *c, const char *device)
{
    for (size_t i = 0; i < c->n; i++)
        if (serves(c->calls[i].reply, device))
            return true;
    return false;
}

static bool
differs(const char *asked_for, const char *name)
{
    return asked_for && strcmp(asked_for, name) != 0;
}

/* Each is, unless it has the name of a LUN or plugin that is not. */
static bool
is_asked_about(const struct ctl *c, const char *device)
{
    const char *name = basename(device);
    char socket[PATH_MAX];

    if (!c->config || is_served(c, device))
        return true;
    if (config_lun(c->config, name))
        return !differs(c->lun, name);
    for (size_t i = 0; i < c->config->nluns; i++) {
        const char *lun = c->config->luns[i].name;

        snprintf(socket, sizeof socket, "%s/plugin-%s-%s.sock", c->rundir, lun,
                 name);
        if (access(socket, F_OK) == 0)
            return !differs(c->lun, lun) && !differs(c->client, name);
    }
    return true;
}

static bool
is_whole_disk(const char *device)
{
    char path[64];
    struct stat st;

    if (stat(device, &st) < 0)
        return errno != ENOENT;
    snprintf(path, sizeof path, "/sys/dev/block/%u:%u/partition",
             major(st.st_rdev), minor(st.st_rdev));
    return access(path, F_OK) < 0;
}

/* false: plugins cannot be found, which was told. */
static bool
find_devices(struct ctl *c, struct question *q)
{
    glob_t all;
    int found = glob(SWEEP_FOLDER "*", GLOB_ERR, NULL, &all);

    if (found == GLOB_ABORTED && errno == ENOENT)
        return true;
    if (found != 0 && found != GLOB_NOMATCH)
        ctl_fail(c, "cannot list " SWEEP_FOLDER ": %s", strerror(errno));
    if (found != 0)
        return found == GLOB_NOMATCH;
    if (ctl_gather(c, true, false) == 0)
        q->devices = text_array(all.gl_pathc, sizeof *q->devices);
    for (char **path = all.gl_pathv; q->devices && *path; path++)
        if (is_whole_disk(*path) && is_asked_about(c, *path))
            strcpy(q->devices[q->ndevices++].path, *path);
    globfree(&all);
    return q->devices != NULL;
}

/* ---- a look -------------------------------------------------------------- */

static json_t *
line_of(const char *process, bool is, const char *why)
{
    return json_pack("{s:s, s:b, s:s*}", "process", process, "settled", (int)is,
                     "reason", is ? NULL : why);
}

static bool
one_began_after(const struct ctl *c, uint64_t then_ms)
{
    double ago_s = (double)(clock_ms() - then_ms) / 1000;

    for (size_t i = 0; i < c->n; i++)
        if (field_number(c->calls[i].reply, "uptime_s", ago_s) < ago_s)
            return true;
    return false;
}

/* All that a plugin was sent until its device was swept may be older than the
 * question.  A device that has nobody's name may be anybody's. */
static json_t *
judge_plugin(const struct ctl *c, const struct question *q,
             const struct ctl_call *call, uint64_t asked_ms)
{
    const char *process = basename(call->socket_path);
    uint64_t old_ms = q->began_ms;
    char why[sizeof call->error] = "";
    bool device = false;

    if (call->status != 200)
        return line_of(process, false, call->error);
    for (size_t i = 0; i < q->ndevices; i++) {
        const struct sweep *s = &q->devices[i];

        if (!serves(call->reply, s->path) && is_served(c, s->path))
            continue;
        device = true;
        if (s->ended_ms > old_ms)
            old_ms = s->ended_ms;
    }
    return line_of(process,
                   settled(call->reply,
                           (double)(asked_ms - old_ms) - ROUNDING_MS, device,
                           why, sizeof why),
                   why);
}

static json_t *
judge_device(const struct sweep *s)
{
    char why[200] = "the kernel may still hold requests; check that its plugin "
                    "and detour-device are running";

    if (s->error == -EOPNOTSUPP)
        strcpy(why,
               "its I/O scheduler may hold writes back: see detourctl check");
    else if (s->error)
        snprintf(why, sizeof why, "cannot read the device: %s",
                 strerror(-s->error));
    else if (clock_ms() - s->began_ms < (SWEEP_PAUSE_S + LOOK_S) * 1000ul)
        snprintf(why, sizeof why,
                 "checking the kernel's queue takes %d s; use a longer --wait",
                 SWEEP_PAUSE_S + LOOK_S);
    return line_of(s->path, s->ended_ms != 0, why);
}

/* With --rundir no configuration was read, but the plugins know. */
static const char *
find_statedir(const struct ctl *c)
{
    if (c->config)
        return c->config->statedir;
    for (size_t i = 0; i < c->n; i++) {
        const json_t *o = json_object_get(c->calls[i].reply, "configuration");

        if (*field_text(o, "statedir"))
            return field_text(o, "statedir");
    }
    return DEFAULT_STATEDIR;
}

/* As file times show it.  If the clock was stepped forward since, files of this
 * boot are older than the uptime suggests, but not older than the lock file
 * that the first process created (common/control/unix_socket.c). */
static time_t
boot_time(const struct ctl *c)
{
    struct timespec up = {0};
    char path[PATH_MAX];
    struct stat st;
    time_t booted;

    clock_gettime(CLOCK_BOOTTIME, &up);
    booted = time(NULL) - up.tv_sec - 1;
    snprintf(path, sizeof path, "%s/.control.lock", c->rundir);
    return stat(path, &st) == 0 && st.st_mtime < booted ? st.st_mtime : booted;
}

/* Asks all anew; NULL: they cannot be found, which was told. */
static json_t *
look(struct ctl *c, struct question *q)
{
    const struct timespec rounding = clock_timespec(ROUNDING_MS);
    uint64_t asked_ms;
    json_t *lines;

    for (size_t i = 0; i < q->ndevices; i++)
        sweep_step(&q->devices[i]);
    nanosleep(&rounding, NULL);
    asked_ms = clock_ms();
    if (ctl_gather(c, true, false) < 0)
        return NULL;
    /* A plugin that ends leaves its requests to the kernel again. */
    for (size_t i = 0; i < q->ndevices; i++)
        if (c->n < q->nplugins || one_began_after(c, q->devices[i].began_ms))
            sweep_cancel(&q->devices[i]);
    q->nplugins = c->n;
    lines = ctl_stopped(c, find_statedir(c), boot_time(c));
    for (size_t i = 0; i < c->n; i++)
        json_array_append_new(lines,
                              judge_plugin(c, q, &c->calls[i], asked_ms));
    for (size_t i = 0; c->n > 0 && i < q->ndevices; i++)
        json_array_append_new(lines, judge_device(&q->devices[i]));
    return lines;
}

/* ---- the answer ---------------------------------------------------------- */

/* Nobody there is no yes: what a plugin that ended had under way is unknown. */
static bool
all_settled(const json_t *lines)
{
    JSON_EACH(line, lines)
        if (!field_true(line, "settled"))
            return false;
    return json_array_size(lines) > 0;
}

static int
tell(const struct ctl *c, json_t *lines)
{
    if (c->json)
        return ctl_dump(stdout,
                        json_pack("{s:b, s:O}", "settled",
                                  (int)all_settled(lines), "lines", lines),
                        JSON_INDENT(2));
    JSON_EACH(line, lines)
        printf("%s: %s%s\n", field_text(line, "process"),
               field_has(line, "reason") ? "not settled: " : "settled",
               field_text(line, "reason"));
    return 0;
}

int
ctl_settled(struct ctl *c)
{
    struct question q = {.began_ms = clock_ms()};
    uint64_t wait_s = c->wait_s ? c->wait_s : PATIENCE_S;
    json_auto_t *lines = NULL;

    ctl_hold_signals();
    if (!find_devices(c, &q))
        return CTL_CANNOT;
    if (q.ndevices > 0 && !c->wait_s)
        wait_s += SWEEP_PAUSE_S + LOOK_S;
    do {
        json_decref(lines);
        lines = look(c, &q);
    } while (lines && !all_settled(lines) &&
             clock_ms() < q.began_ms + wait_s * 1000 && ctl_pause(LOOK_S));
    for (size_t i = 0; i < q.ndevices; i++)
        sweep_cancel(&q.devices[i]);
    free(q.devices);
    if (!lines)
        return CTL_CANNOT;
    if (json_array_size(lines) == 0 && !c->json)
        ctl_none_found(c, "plugin");
    else if (tell(c, lines) < 0)
        return CTL_CANNOT;
    return all_settled(lines) ? CTL_AS_WANTED : CTL_NOT_AS_WANTED;
}
