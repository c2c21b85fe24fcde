/* SPDX-License-Identifier: BSD-3-Clause */
/* A host's recent incidents, from those that its processes report. */
#include "health/judge/incidents.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/file/incident_file.h"
#include "common/stall.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"

/* One fault reaches all of a host's plugins within this time. */
#define TOGETHER_S 10

/* Its texts belong to the picture. */
struct entry {
    double began_s, ended_s, wait_ms;
    const char *cause, *about;
    size_t process;
    bool ongoing, interrupted, is_proxy;
};

struct entries {
    struct entry *all;
    size_t n;
};

static void
add_plugin(struct entries *e, const json_t *answer, size_t process, bool silent)
{
    JSON_EACH(one, json_object_get(answer, "incidents")) {
        double began_s = field_number(one, "time", 0);
        bool ongoing = field_true(one, "ongoing");

        e->all[e->n++] = (struct entry){
            .began_s = began_s,
            .ended_s = began_s + field_number(one, "duration_s", 0),
            .wait_ms = field_number(one, "longest_wait_ms", 0),
            .cause = field_text(one, "cause"),
            .about = field_text(answer, "lun"),
            .process = process,
            .ongoing = ongoing && !silent,
            .interrupted =
                field_true(one, "interrupted") || (ongoing && silent),
        };
    }
}

/* The proxy knows only the time of its last crash. */
static void
add_proxy(struct entries *e, const json_t *answer, const struct moment *now)
{
    double age_s =
        field_number(json_object_get(answer, "restarts"), "age_s", -1);

    if (age_s >= 0 && age_s < INCIDENT_SHOWN_S)
        e->all[e->n++] = (struct entry){
            .began_s = (double)now->wall - age_s,
            .ended_s = (double)now->wall - age_s,
            .cause = "the proxy was restarted after a crash",
            .about = "proxy",
            .is_proxy = true,
        };
}

static int
by_time(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;

    return (x->began_s > y->began_s) - (x->began_s < y->began_s);
}

/* Does first[n] belong to the n before it?  Two of one process never do. */
static bool
belongs(const struct entry *first, size_t n)
{
    if (first->is_proxy || first[n].is_proxy ||
        first[n].began_s > first->began_s + TOGETHER_S)
        return false;
    for (size_t i = 0; i < n; i++)
        if (first[i].process == first[n].process)
            return false;
    return true;
}

static json_t *
join(const struct entry *first, size_t n)
{
    const struct entry *worst = first;
    json_auto_t *luns = json_array();
    double ended_s = first->began_s;
    char about[NAMES_TEXT_MAX];
    bool ongoing = false, interrupted = false;

    for (const struct entry *e = first; e < first + n; e++) {
        if (e->wait_ms > worst->wait_ms)
            worst = e;
        ended_s = MAX(ended_s, e->ended_s);
        ongoing |= e->ongoing;
        interrupted |= e->interrupted;
        names_add(luns, e->about);
    }
    return json_pack("{s:f, s:f, s:f, s:s, s:s, s:b, s:o*, s:s}", "time",
                     first->began_s, "duration_s", ended_s - first->began_s,
                     "longest_wait_ms", worst->wait_ms, "status",
                     level_name(stall_level(worst->wait_ms)), "cause",
                     worst->cause, "ongoing", ongoing, "interrupted",
                     interrupted ? json_true() : nullptr, "about",
                     names_count(luns, "LUNs", about));
}

/* Of incidents beyond the limit, the oldest harmless one goes first, so that a
 * crash loop does not hide a freeze. */
static void
drop_one(json_t *all)
{
    size_t at = 0;

    JSON_EACH(one, all) {
        if (one_i < INCIDENTS_MAX / 2 && field_is(one, "status", "pass")) {
            at = one_i;
            break;
        }
    }
    json_array_remove(all, at);
}

json_t *
incidents(const struct picture *p, const char *lun, const struct moment *now)
{
    size_t room = 1;
    struct entries e = {0};
    json_t *all;

    for (size_t i = 0; i < p->nprocesses; i++)
        room += 1 + json_array_size(
                        json_object_get(p->processes[i].answer, "incidents"));
    e.all = calloc(room, sizeof *e.all);
    if (!e.all)
        return NULL;
    for (size_t i = 0; i < p->nprocesses; i++) {
        const json_t *answer = p->processes[i].answer;

        if (field_is(answer, "process", "proxy"))
            add_proxy(&e, answer, now);
        else if (!lun || field_is(answer, "lun", lun))
            add_plugin(
                &e, answer, i,
                picture_silent(&p->processes[i], PICTURE_SILENT_MS, now->ms));
    }
    qsort(e.all, e.n, sizeof *e.all, by_time);
    all = json_array();
    for (size_t i = 0, n; all && i < e.n; i += n) {
        for (n = 1; i + n < e.n && belongs(&e.all[i], n);)
            n++;
        field_append(&all, join(&e.all[i], n));
        if (json_array_size(all) > INCIDENTS_MAX)
            drop_one(all);
    }
    free(e.all);
    return all;
}

const char *
incidents_lasted(const json_t *incident, bool host_answers)
{
    bool ongoing = field_true(incident, "ongoing");

    if (ongoing && host_answers)
        return "ongoing for";
    if (ongoing || field_true(incident, "interrupted"))
        return "lasted at least";
    return "lasted";
}
