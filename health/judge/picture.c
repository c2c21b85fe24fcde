/* SPDX-License-Identifier: BSD-3-Clause */
/* What was last heard of processes and hosts. */
#include "health/judge/picture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/outlook.h"

static void
free_sources(struct picture_source *s, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free(s[i].name);
        json_decref(s[i].answer);
    }
    free(s);
}

int
picture_init(struct picture *p, const struct config *c, uint64_t now_ms)
{
    *p = (struct picture){.config = c};
    snprintf(p->error, sizeof p->error, "not listed yet");
    p->hosts = calloc(c->nhosts + 1, sizeof *p->hosts);
    p->held = calloc(c->nluns + 1, sizeof *p->held);
    if (!p->hosts || !p->held)
        return -ENOMEM;
    for (size_t i = 0; i < c->nhosts; i++) {
        struct picture_source *s = &p->hosts[p->nhosts];

        if (&c->hosts[i] == c->self)
            continue;
        s->name = strdup(c->hosts[i].name);
        if (!s->name)
            return -ENOMEM;
        s->since_ms = now_ms;
        snprintf(s->error, sizeof s->error, "not polled yet");
        p->nhosts++;
    }
    return 0;
}

void
picture_fini(struct picture *p)
{
    free_sources(p->processes, p->nprocesses);
    free_sources(p->hosts, p->nhosts);
    json_decref(p->devices);
    json_decref(p->saved);
    json_decref(p->bypass);
    json_decref(p->stalled_hosts);
    free(p->units);
    free(p->held);
    config_destroy(p->newest);
    *p = (struct picture){.config = NULL};
}

char *
picture_name(const char *path)
{
    const char *name = basename(path);
    size_t len = strlen(name);

    if (len > 5 && strcmp(name + len - 5, ".sock") == 0)
        len -= 5;
    return strndup(name, len);
}

struct picture_source *
picture_find(const struct picture *p, const char *name)
{
    for (size_t i = 0; i < p->nprocesses; i++)
        if (p->processes[i].name && strcmp(p->processes[i].name, name) == 0)
            return &p->processes[i];
    return NULL;
}

static bool
runs(const struct picture *p, const char *unit)
{
    for (size_t i = 0; i < p->nprocesses; i++)
        if (units_is(p->processes[i].name, unit))
            return true;
    return false;
}

/* A plugin that is none of these by its name: with a drop-in that gives it
 * another client= it may be any of them. */
static bool
stranger_runs(const struct picture *p, char (*names)[UNIT_NAME_MAX], size_t n)
{
    for (size_t i = 0; i < p->nprocesses; i++) {
        size_t j = 0;

        while (j < n && !units_is(p->processes[i].name, names[j]))
            j++;
        if (j == n && strncmp(p->processes[i].name, "plugin-", 7) == 0)
            return true;
    }
    return false;
}

int
picture_units(struct picture *p, char (*names)[UNIT_NAME_MAX], size_t n,
              uint64_t now_ms)
{
    struct picture_unit *next = calloc(n + 1, sizeof *next);
    bool unknown = stranger_runs(p, names, n);

    if (!next)
        return -ENOMEM;
    for (size_t i = 0; i < n; i++) {
        strcpy(next[i].name, names[i]);
        if (unknown || runs(p, names[i]))
            continue;
        next[i].missing_ms = now_ms;
        for (size_t j = 0; j < p->nunits; j++)
            if (strcmp(p->units[j].name, names[i]) == 0 &&
                p->units[j].missing_ms)
                next[i].missing_ms = p->units[j].missing_ms;
    }
    free(p->units);
    p->units = next;
    p->nunits = n;
    return 0;
}

int
picture_processes(struct picture *p, char *const *paths, size_t n,
                  uint64_t now_ms)
{
    struct picture_source *next = calloc(n + 1, sizeof *next), *known;

    if (!next)
        return -ENOMEM;
    for (size_t i = 0; i < n; i++) {
        next[i].name = picture_name(paths[i]);
        if (!next[i].name) {
            free_sources(next, i);
            return -ENOMEM;
        }
    }
    for (size_t i = 0; i < n; i++) {
        known = picture_find(p, next[i].name);
        if (known) {
            free(next[i].name);
            next[i] = *known;
            *known = (struct picture_source){.name = NULL};
            continue;
        }
        next[i].since_ms = now_ms;
        snprintf(next[i].error, sizeof next[i].error, "not polled yet");
    }
    free_sources(p->processes, p->nprocesses);
    p->looked_ms = now_ms;
    p->error[0] = '\0';
    p->processes = next;
    p->nprocesses = n;
    return 0;
}

void
picture_heard(struct picture_source *s, json_t *answer, const char *error,
              uint64_t now_ms)
{
    const json_t *probe;

    field_print(s->error, sizeof s->error, "%s", answer ? "" : error);
    s->failures = answer ? 0 : s->failures + 1;
    if (!answer)
        return;
    json_decref(s->answer);
    s->answer = answer;
    s->answered_ms = now_ms;
    if (!json_object_get(answer, "queue"))
        return;
    history_add(&s->stall_ms, judge_stall_ms(answer), now_ms);
    probe = json_object_get(json_object_get(answer, "lun_status"), "probe");
    if (field_has(probe, "us"))
        history_add(&s->probe_us, field_number(probe, "us", 0), now_ms);
}

bool
picture_is_calm(const struct picture *p)
{
    for (size_t i = 0; i < p->nprocesses; i++) {
        const json_t *a = p->processes[i].answer;

        if (!a || p->processes[i].error[0])
            return false;
        if (field_is(a, "process", "plugin") &&
            (outlook_kind(a) != OUTLOOK_FINE ||
             !field_is(judge_verdict(a), "state", "good")))
            return false;
    }
    return p->nprocesses > 0;
}

bool
picture_silent(const struct picture_source *s, uint64_t limit_ms,
               uint64_t now_ms)
{
    return s->error[0] || s->answered_ms == 0 ||
           now_ms > s->answered_ms + limit_ms;
}

json_t *
picture_age(uint64_t then_ms, const struct moment *now)
{
    if (then_ms == 0)
        return json_null();
    return json_real(then_ms < now->ms ? (double)(now->ms - then_ms) / 1000
                                       : 0);
}
