/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl events: what changed, when and why, from what processes say now.
 *
 * An event is {"time", "process", "lun", "what", "state", "reason"}, where lun
 * may be null and what is "process", "route", "verdict", "serving",
 * "path NAME" or "incident".  Incidents come from files, and have more fields. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/file/incident_file.h"
#include "ctl/base/commands.h"
#include "ctl/base/ctl_colour.h"
#include "ctl/base/ctl_print.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/picture.h"

#define FOLLOW_INTERVAL_S 1

/* Of one process. */
struct source {
    const char *name;
    double now_s; /* since 1970 */
    json_t *to;
};

static void
add(const struct source *s, const char *lun, const char *what,
    const char *state, double since_s, const char *reason)
{
    if (since_s >= 0)
        json_array_append_new(
            s->to,
            text_need(json_pack("{s:f, s:s, s:s?, s:s, s:s, s:s}", "time",
                                s->now_s - since_s, "process", s->name, "lun",
                                lun, "what", what, "state",
                                *state ? state : "-", "reason", reason)));
}

static void
add_field(const struct source *s, const char *lun, const char *what,
          const json_t *o, const char *state, const char *reason)
{
    add(s, lun, what, field_text(o, state), field_number(o, "since_s", -1),
        field_text(o, reason));
}

static void
add_lun(const struct source *s, const char *lun, const json_t *st)
{
    char what[160];

    add_field(s, lun, "verdict", json_object_get(st, "verdict"), "state",
              "reason");
    JSON_EACH(p, json_object_get(st, "paths")) {
        field_print(what, sizeof what, "path %s", field_text(p, "name"));
        add_field(s, lun, what, p, "state", "error");
    }
}

/* The last change of each thing that a process reports.  lun, if not NULL,
 * leaves out a proxy's other LUNs. */
static void
add_process(const struct source *s, const json_t *status, const char *lun)
{
    add(s, NULL, "process", "started", field_number(status, "uptime_s", -1),
        "");
    if (!field_is(status, "process", "proxy")) {
        lun = field_text(status, "lun");
        add_field(s, lun, "route", json_object_get(status, "route"), "phase",
                  "reason");
        add_lun(s, lun, json_object_get(status, "lun_status"));
        return;
    }
    JSON_EACH(one, json_object_get(status, "luns")) {
        const char *its = field_text(one, "lun");

        if (lun && strcmp(lun, its) != 0)
            continue;
        add_field(s, its, "serving", one, "state", "reason");
        add_lun(s, its, json_object_get(one, "lun_status"));
    }
}

static bool
is_pattern(const char *name)
{
    return name && strpbrk(name, "*?[{/\\");
}

/* Without a configuration, a process must name the state directory. */
static void
add_incidents(const struct ctl *c, json_t *all)
{
    const char *dir = c->config ? c->config->statedir : "";
    json_auto_t *files = NULL;

    for (size_t i = 0; !*dir && i < c->n; i++)
        dir = field_text(json_object_get(c->calls[i].reply, "configuration"),
                         "statedir");
    if (*dir && !is_pattern(c->lun) && !is_pattern(c->client))
        files = text_glob(dir, "/" INCIDENT_FILE, c->lun ? c->lun : "*",
                          c->client ? c->client : "*");
    TEXT_EACH(file, files) {
        TEXT *path = text_format("%s%s", dir, file);
        json_auto_t *incidents = incident_file_read(path);

        json_array_extend(all, incidents);
    }
}

static json_t *
events_now(const struct ctl *c)
{
    json_t *all = json_array();
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    for (size_t i = 0; i < c->n; i++) {
        TEXT *name = text_need(picture_name(c->calls[i].socket_path));
        const struct source s = {
            name, (double)now.tv_sec + (double)now.tv_nsec / 1e9, all};

        if (c->calls[i].status == 200)
            add_process(&s, c->calls[i].reply, c->lun);
        else
            add(&s, NULL, "process", "silent", 0, c->calls[i].error);
    }
    add_incidents(c, all);
    ctl_scrub(all);
    return all;
}

static int
by_time(const void *a, const void *b)
{
    double x = field_number(*(json_t *const *)a, "time", 0);
    double y = field_number(*(json_t *const *)b, "time", 0);

    return x < y ? -1 : x > y;
}

/* Nothing is said of a process' start when it was silent for a moment only:
 * then its uptime is longer. */
static bool
is_news(json_t *seen, json_t *e)
{
    double which =
        field_is(e, "what", "incident") ? field_number(e, "time", 0) : 0;
    TEXT *key = text_format("%s/%s/%s/%f", field_text(e, "process"),
                            field_text(e, "lun"), field_text(e, "what"), which);
    const json_t *old = json_object_get(seen, key);
    bool news = !field_is(old, "state", field_text(e, "state")) ||
                !field_is(old, "reason", field_text(e, "reason"));

    json_object_set(seen, key, e);
    return news;
}

/* The events that differ from those in seen, the oldest first. */
static json_t *
find_news(const struct ctl *c, json_t *seen)
{
    json_auto_t *events = events_now(c);
    size_t n = json_array_size(events);
    FREED json_t **sorted = text_array(n, sizeof(json_t *));
    json_t *news = json_array();

    JSON_EACH(e, events)
        sorted[e_i] = e;
    qsort(sorted, n, sizeof(json_t *), by_time);
    for (size_t i = 0; i < n; i++)
        if (is_news(seen, sorted[i]))
            json_array_append(news, sorted[i]);
    return news;
}

static void
print_event(const json_t *e)
{
    time_t t = (time_t)field_number(e, "time", 0);
    const char *lun = field_text(e, "lun"), *reason = field_text(e, "reason");
    char text[32] = "-";
    struct tm tm;

    if (localtime_r(&t, &tm))
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &tm);
    printf("%s  %s %s%s%s: %s%s%s\n", text, field_text(e, "process"), lun,
           *lun ? " " : "", field_text(e, "what"),
           ctl_colour(field_text(e, "state")), *reason ? ": " : "", reason);
}

int
ctl_show_events(struct ctl *c)
{
    json_auto_t *seen = json_object();

    if (c->follow)
        ctl_hold_signals();
    do {
        json_auto_t *news = NULL;

        if (ctl_gather(c, true, true) < 0)
            return CTL_CANNOT;
        news = find_news(c, seen);
        if (c->n == 0 && !c->follow && json_array_size(news) == 0)
            return ctl_none_found(c, "process of detour");
        if (c->json && !c->follow)
            ctl_dump(stdout, json_pack("{s:O}", "events", news),
                     JSON_INDENT(2));
        JSON_EACH(e, news)
            if (!c->json)
                print_event(e);
            else if (c->follow)
                ctl_dump(stdout, json_incref(e), JSON_COMPACT);
        if (fflush(stdout) != 0 || ferror(stdout))
            return CTL_CANNOT;
    } while (c->follow && ctl_pause(FOLLOW_INTERVAL_S));
    return c->n > 0 || c->follow ? CTL_AS_WANTED : CTL_NOT_AS_WANTED;
}
