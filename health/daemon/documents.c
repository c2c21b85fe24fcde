/* SPDX-License-Identifier: BSD-3-Clause */
/* What is known and what is thought of it, as JSON. */
#include "health/daemon/documents.h"

#include <stdio.h>
#include <string.h>

#include "common/control/ctl_client.h"
#include "health/judge/causes.h"
#include "health/judge/compare.h"
#include "health/judge/fields.h"
#include "health/judge/incidents.h"
#include "health/judge/outlook.h"

/* RFC 3339, in UTC. */
static json_t *
time_text(time_t t)
{
    char text[32];
    struct tm tm;

    if (!gmtime_r(&t, &tm))
        return json_null();
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &tm);
    return json_string(text);
}

/* ---- /status ----------------------------------------------------------- */

static json_t *
processes(const struct picture *p, const struct moment *now)
{
    json_t *a = json_array();

    for (size_t i = 0; a && i < p->nprocesses; i++) {
        const struct picture_source *s = &p->processes[i];
        bool silent = picture_silent(s, PICTURE_SILENT_MS, now->ms);

        field_append(&a,
                     json_pack("{s:s, s:b, s:o, s:o, s:o, s:s?, s:s?, s:O?}",
                               "name", s->name, "answers", (int)!silent,
                               "age_s", picture_age(s->answered_ms, now),
                               "asked_s", picture_age(s->asked_ms, now),
                               "known_s", picture_age(s->since_ms, now),
                               "error", s->error[0] ? s->error : NULL, "lun",
                               judge_lun_of(p, s), "answer", s->answer));
    }
    return a;
}

static json_t *
certificates(const struct picture *p)
{
    json_t *a = json_array();

    for (size_t i = 0; a && i < p->ncerts; i++) {
        const struct cert *c = &p->certs[i];

        field_append(&a, json_pack("{s:s, s:s, s:o, s:o, s:s?}", "name",
                                   c->name, "path", c->path, "not_after",
                                   c->not_after ? json_integer(c->not_after)
                                                : json_null(),
                                   "renew_after",
                                   c->due ? json_integer(c->due) : json_null(),
                                   "error", c->error[0] ? c->error : NULL));
    }
    return a;
}

/* The worst first. */
static json_t *
outlooks(const struct picture *p, const json_t *checks, const json_t *stalled,
         const struct moment *now)
{
    json_t *a = json_array();

    for (size_t i = 0; a && i < p->nprocesses; i++) {
        const struct picture_source *s = &p->processes[i];
        char text[OUTLOOK_MAX];
        enum level l;
        json_t *o;

        if (!field_is(s->answer, "process", "plugin") ||
            picture_silent(s, PICTURE_SILENT_MS, now->ms) ||
            !outlook(s->answer, stalled, text, sizeof text))
            continue;
        l = judge_vms(checks, s->name);
        o = json_pack("{s:O?, s:O?, s:s, s:s}", "lun",
                      json_object_get(s->answer, "lun"), "client",
                      json_object_get(s->answer, "client"), "status",
                      level_name(l), "text", text);
        if (json_array_insert_new(a, l == LEVEL_FAIL ? 0 : json_array_size(a),
                                  o) < 0) {
            json_decref(a);
            a = NULL;
        }
    }
    return a;
}

static json_t *
carried(const struct picture *p, const struct moment *now)
{
    const struct picture_source *s = picture_find(p, "proxy");

    return judge_carried(
        s && !picture_silent(s, PICTURE_SILENT_MS, now->ms) ? s->answer : NULL,
        NULL);
}

json_t *
documents_status(const struct picture *p, const struct moment *now)
{
    json_auto_t *stalled = compare_stalled_hosts(p, now);
    json_t *checks = judge(p, now);

    if (!checks)
        return NULL;
    return json_pack(
        "{s:s, s:s, s:s, s:o, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, "
        "s:f, s:o, s:O}",
        "cluster", p->config->cluster_name, "host", p->config->self->name,
        "version", DETOUR_VERSION, "time", time_text(now->wall), "status",
        level_name(judge_worst(checks, NULL)), "causes",
        causes(p, checks, NULL, now), "outlook",
        outlooks(p, checks, stalled, now), "luns", judge_luns(p, checks, now),
        "checks", checks, "processes", processes(p, now), "devices",
        p->devices ? json_incref(p->devices) : json_array(), "certificates",
        certificates(p), "carries", carried(p, now), "redirect_alarm_s",
        p->config->health.redirect_alarm / 1000.0, "incidents",
        incidents(p, NULL, now), "stalled_hosts", stalled);
}

/* ---- /health ----------------------------------------------------------- */

/* "Component: what is measured", as the draft names them. */
static void
check_key(const json_t *check, char *key, size_t len)
{
    const char *lun = field_text(check, "lun");

    if (field_is(check, "aspect", "certificate"))
        field_print(key, len, "certificate:days_left");
    else
        field_print(key, len, "%s:%s", *lun ? lun : field_text(check, "source"),
                    field_text(check, "aspect"));
}

static json_t *
health_check(const json_t *check, const struct moment *now)
{
    double age = field_number(check, "age_s", 0);
    bool pass = field_is(check, "status", "pass");
    const json_t *reason = json_object_get(check, "reason");

    /* the draft wants no output of what is well; why it is so is ours */
    return json_pack(
        "{s:O?, s:s, s:O?, s:O?, s:O?, s:o, s:O*, s:O?, s:O?}", "componentId",
        json_object_get(check, "source"), "componentType",
        field_has(check, "lun") ? "datastore" : "component", "observedValue",
        json_object_get(check, "value"), "observedUnit",
        json_object_get(check, "unit"), "status",
        json_object_get(check, "status"), "time",
        time_text(now->wall - (time_t)age), "output", pass ? NULL : reason,
        "reason", reason, "since_s", json_object_get(check, "since_s"));
}

static json_t *
cause_in_words(const json_t *cause)
{
    const char *advice = field_text(cause, "advice");

    return json_sprintf("%s%s%s", field_text(cause, "text"), *advice ? " " : "",
                        advice);
}

/* The worst cause, in the words of the page and of detourctl.  A stall leads, even
 * if it is only a warning so far. */
static json_t *
output_of(const json_t *causes)
{
    const json_t *worst = json_array_get(causes, 0);

    JSON_EACH(cause, causes)
        if (outlook_is_stall(cause) && !outlook_is_stall(worst))
            return json_sprintf("%s %s", field_text(cause, "text"),
                                field_text(worst, "text"));
    return worst ? cause_in_words(worst) : nullptr;
}

json_t *
documents_health(const json_t *status, const struct moment *now)
{
    const json_t *checks = json_object_get(status, "checks");
    const char *word = field_text(status, "status");
    json_auto_t *grouped = json_object();
    char service[256], key[160];

    JSON_EACH(check, checks) {
        check_key(check, key, sizeof key);
        if (json_array_append_new(field_list(grouped, key),
                                  health_check(check, now)) < 0)
            return NULL;
    }
    snprintf(service, sizeof service, "detour:%s:%s",
             field_text(status, "cluster"), field_text(status, "host"));
    return json_pack(
        "{s:s, s:s, s:s, s:s, s:s, s:o*, s:O}", "status", word, "version", "1",
        "releaseId", DETOUR_VERSION, "serviceId", service, "description",
        "storage paths of a host's virtual machines", "output",
        output_of(json_object_get(status, "causes")), "checks", grouped);
}

unsigned
documents_http_status(const json_t *health)
{
    return field_is(health, "status", "pass") ||
                   field_is(health, "status", "warn")
               ? 200
               : 503;
}

/* ---- /cluster ---------------------------------------------------------- */

static json_t *
unknown_cell(const char *reason)
{
    return json_pack("{s:s, s:s, s:s, s:n, s:n}", "state", "unknown", "status",
                     "fail", "reason", reason, "since_s", "peer");
}

/* What a host says of one LUN. */
static json_t *
cell(const json_t *answer, const char *lun)
{
    const json_t *l = field_find(json_object_get(answer, "luns"), "lun", lun);

    if (!*field_text(l, "state"))
        return unknown_cell("the host does not report this LUN");
    return json_pack(
        "{s:O, s:s, s:O?, s:O?, s:O?}", "state", json_object_get(l, "state"),
        "status", field_text(l, "status"), "reason",
        json_object_get(l, "reason"), "since_s", json_object_get(l, "since_s"),
        "peer", json_object_get(l, "peer"));
}

static json_t *
host_cell(const struct picture *p, const json_t *status, const char *host,
          const char *lun, const struct moment *now)
{
    if (strcmp(host, p->config->self->name) == 0)
        return cell(status, lun);
    for (size_t i = 0; i < p->nhosts; i++) {
        const struct picture_source *s = &p->hosts[i];

        if (strcmp(s->name, host) != 0)
            continue;
        if (picture_silent(s, PICTURE_HOST_SILENT_MS, now->ms))
            return unknown_cell(s->error[0] ? s->error : "no recent response");
        return cell(s->answer, lun);
    }
    return unknown_cell("not in the configuration");
}

static json_t *
matrix_row(const struct picture *p, const struct config_lun *l,
           const json_t *status, const struct moment *now)
{
    json_auto_t *cells = json_object();

    for (size_t i = 0; i < l->nhosts; i++) {
        const char *host = l->hosts[i]->name;

        if (json_object_set_new(cells, host,
                                host_cell(p, status, host, l->name, now)) < 0)
            return NULL;
    }
    return json_pack("{s:s, s:O}", "lun", l->name, "hosts", cells);
}

static json_t *
matrix(const struct picture *p, const json_t *status, const struct moment *now)
{
    json_t *rows = json_array();

    for (size_t i = 0; rows && i < p->config->nluns; i++)
        field_append(&rows, matrix_row(p, &p->config->luns[i], status, now));
    return rows;
}

/* Where people find a host's own page. */
static json_t *
url_of(const struct config *c, const char *host)
{
    const struct config_host *h = config_host(c, host);
    char origin[CTL_ORIGIN_MAX];

    h = ctl_health_of(c, h);
    if (!h || h->naddresses == 0)
        return json_null();
    ctl_origin(c, h->addresses[0], origin);
    return json_sprintf("%s/", origin);
}

static bool
may_be_dead(const struct picture *p, const struct picture_source *host,
            const struct moment *now)
{
    if (host->failures < PICTURE_HOST_ROUNDS)
        return false;
    for (size_t i = 0; i < p->nprocesses; i++) {
        const struct picture_source *s = &p->processes[i];
        const json_t *peers = json_object_get(s->answer, "peers");

        if (!picture_silent(s, PICTURE_SILENT_MS, now->ms) &&
            judge_peer_responds(field_find(peers, "host", host->name)))
            return false;
    }
    return true;
}

static json_t *
member(const struct picture *p, const struct picture_source *s,
       const struct moment *now)
{
    bool silent = picture_silent(s, PICTURE_HOST_SILENT_MS, now->ms);
    const char *said = field_text(s->answer, "status");

    return json_pack("{s:s, s:o, s:b, s:b, s:o, s:s?, s:s, s:O?}", "host",
                     s->name, "url", url_of(p->config, s->name), "answers",
                     (int)!silent, "unreachable", (int)may_be_dead(p, s, now),
                     "age_s", picture_age(s->answered_ms, now), "error",
                     s->error[0] ? s->error : NULL, "status",
                     silent || !*said ? "unknown" : said, "answer", s->answer);
}

/* In the order of the configuration, the same on every host. */
static json_t *
members(const struct picture *p, const struct picture_source *self,
        const struct moment *now)
{
    const struct config *c = p->config;
    json_t *a = json_array();
    size_t next = 0;

    for (size_t i = 0; a && i < c->nhosts; i++)
        field_append(
            &a,
            member(p, &c->hosts[i] == c->self ? self : &p->hosts[next++], now));
    return a;
}

json_t *
documents_cluster(const struct picture *p, const json_t *status,
                  const struct moment *now)
{
    const struct picture_source self = {.name = p->config->self->name,
                                        .answer = (json_t *)status,
                                        .answered_ms = now->ms};
    char why[200];
    bool alone = judge_too_large(p->config, 0, why, sizeof why);

    return json_pack("{s:s, s:s, s:o, s:o, s:o}", "cluster",
                     p->config->cluster_name, "host", p->config->self->name,
                     "time", time_text(now->wall), "hosts",
                     alone ? json_pack("[o]", member(p, &self, now))
                           : members(p, &self, now),
                     "luns", alone ? json_array() : matrix(p, status, now));
}

json_t *
documents_history(const struct picture *p, const struct moment *now)
{
    json_t *all = json_object();

    for (size_t i = 0; i < p->nprocesses; i++) {
        const struct picture_source *s = &p->processes[i];

        if (json_object_set_new(
                all, s->name,
                json_pack("{s:o, s:o}", "stall_ms",
                          history_json(&s->stall_ms, now->ms), "probe_us",
                          history_json(&s->probe_us, now->ms))) < 0) {
            json_decref(all);
            return NULL;
        }
    }
    return all;
}
