/* SPDX-License-Identifier: BSD-3-Clause */
/* The status page's time line of each host's incidents. */
#include "health/daemon/page_timeline.h"

#include <sys/param.h>
#include <time.h>

#include "common/file/incident_file.h"
#include "health/daemon/markup.h"
#include "health/judge/fields.h"
#include "health/judge/incidents.h"
#include "health/judge/names.h"

/* Of more hosts, those without an incident share one line. */
#define HOSTS_APART 8
/* A short incident is drawn this wide, in percent of the day. */
#define LEAST_WIDTH 0.6

static const json_t *
incidents_of(const json_t *host)
{
    return json_object_get(json_object_get(host, "answer"), "incidents");
}

static bool
is_shown(const json_t *incident, size_t i, double now_s)
{
    double began_s = field_number(incident, "time", 0);

    return i < INCIDENTS_MAX && began_s > 0 &&
           began_s < now_s + INCIDENT_SHOWN_S &&
           began_s + field_number(incident, "duration_s", 0) >
               now_s - INCIDENT_SHOWN_S;
}

static void
describe(FILE *f, const json_t *host, const json_t *incident)
{
    time_t began = (time_t)field_number(incident, "time", 0);
    char text[32] = "";
    struct tm tm;

    if (gmtime_r(&began, &tm))
        strftime(text, sizeof text, "%H:%M:%S", &tm);
    markup(f, "%s UTC, %s: %s; longest wait ", text,
           field_text(incident, "about"), field_text(incident, "cause"));
    field_span(f, field_number(incident, "longest_wait_ms", 0) / 1000,
               FIELD_SPACED);
    fprintf(f, "; %s ",
            incidents_lasted(incident, field_true(host, "answers")));
    field_span(f, field_number(incident, "duration_s", 0), FIELD_SPACED);
}

/* The height repeats the colour: the longer VMs have waited, the taller. */
static void
write_bar(FILE *f, const json_t *host, const json_t *incident, double now_s)
{
    const char *level = markup_level(incident);
    double age_s = now_s - field_number(incident, "time", 0);
    double left = 100 - 100 * age_s / INCIDENT_SHOWN_S;
    double right =
        left + 100 * field_number(incident, "duration_s", 0) / INCIDENT_SHOWN_S;
    int height = 40;

    if (strcmp(level, "pass") != 0)
        height = strcmp(level, "warn") == 0 ? 70 : 100;
    left = MIN(MAX(left, 0), 100 - LEAST_WIDTH);
    right = MIN(MAX(right, left + LEAST_WIDTH), 100);
    fprintf(f,
            "<rect class=\"wait-%s\" x=\"%.2f%%\" width=\"%.2f%%\" y=\"%d%%\" "
            "height=\"%d%%\"><title>",
            level, left, right - left, 100 - height, height);
    describe(f, host, incident);
    fputs("</title></rect>", f);
}

static void
write_line(FILE *f, const json_t *host, double now_s)
{
    fputs("<svg role=\"img\" aria-label=\"incidents of the last day\">", f);
    for (int percent = 25; percent < 100; percent += 25)
        fprintf(f, "<line x1=\"%d%%\" x2=\"%d%%\" y2=\"100%%\"/>", percent,
                percent);
    JSON_EACH(incident, incidents_of(host))
        if (is_shown(incident, incident_i, now_s))
            write_bar(f, host, incident, now_s);
    fputs("</svg>", f);
}

static size_t
count_shown(const json_t *incidents, double now_s)
{
    size_t n = 0;

    JSON_EACH(incident, incidents)
        n += is_shown(incident, incident_i, now_s);
    return n;
}

static void
write_host(FILE *f, const json_t *host, double now_s)
{
    const json_t *incidents = incidents_of(host);
    const char *name = field_text(host, "host");
    size_t n = count_shown(incidents, now_s);

    markup(f, "<details id=\"incidents-%s\"><summary><span>%s <small>", name,
           name);
    if (!incidents || !field_true(host, "answers"))
        fputs("unknown", f);
    else if (n == 0)
        fputs("none", f);
    else
        fprintf(f, "%zu&nbsp;incident%s", n, n == 1 ? "" : "s");
    fputs("</small></span>", f);
    write_line(f, host, now_s);
    fputs("</summary><ul>\n", f);
    for (size_t i = json_array_size(incidents); i-- > 0;) {
        if (!is_shown(json_array_get(incidents, i), i, now_s))
            continue;
        fputs("<li>", f);
        describe(f, host, json_array_get(incidents, i));
        fputs("</li>\n", f);
    }
    fputs("</ul></details>\n", f);
}

void
page_timeline_write(FILE *f, const json_t *cluster)
{
    const json_t *hosts = json_object_get(cluster, "hosts");
    json_auto_t *quiet = json_array();
    char names[NAMES_TEXT_MAX];
    struct tm tm = {0};
    double now_s;

    if (!strptime(field_text(cluster, "time"), "%Y-%m-%dT%H:%M:%SZ", &tm))
        return;
    now_s = (double)timegm(&tm);
    fputs("<h2>Incidents of the last day</h2>\n<div class=\"timeline\">\n", f);
    JSON_EACH(host, hosts) {
        if (json_array_size(hosts) > HOSTS_APART &&
            field_true(host, "answers") && incidents_of(host) &&
            count_shown(incidents_of(host), now_s) == 0)
            names_add(quiet, field_text(host, "host"));
        else
            write_host(f, host, now_s);
    }
    fputs("<div class=\"axis quiet\"><span>24 h ago</span><span>12 h ago</span>"
          "<span>now</span></div>\n",
          f);
    if (json_array_size(quiet) > 0)
        markup(f, "<p>None on %s.</p>\n", names_print(quiet, names));
    fputs("<p class=\"quiet\">A VM's longest wait: "
          "<span class=\"wait-pass\">▂</span>&nbsp;under&nbsp;5&nbsp;s "
          "<span class=\"wait-warn\">▅</span>&nbsp;under&nbsp;30&nbsp;s "
          "<span class=\"wait-fail\">█</span>&nbsp;longer. "
          "Select a host for its list.</p></div>\n",
          f);
}
