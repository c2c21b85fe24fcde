/* SPDX-License-Identifier: BSD-3-Clause */
/* Parses the proxies' answers for detourctl gone. */
#include "ctl/gone/decide/gone_answer.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "lun/keys/key.h"
#include "lun/paths/report.h"

/* Reads fields, and remembers the first that is missing or has another type. */
struct reader {
    const char *bad;
};

static void
require(struct reader *r, bool good, const char *key)
{
    if (!good && !r->bad)
        r->bad = key;
}

static bool
is_present(const json_t *o, const char *key)
{
    return json_object_get(o, key) != nullptr;
}

static bool
read_flag(struct reader *r, const json_t *o, const char *key)
{
    require(r, json_is_boolean(json_object_get(o, key)), key);
    return field_true(o, key);
}

/* No count or age is negative. */
static double
read_number(struct reader *r, const json_t *o, const char *key)
{
    double n = field_number(o, key, -1);

    require(r, n >= 0, key);
    return n;
}

static double
read_optional(struct reader *r, const json_t *o, const char *key, double absent)
{
    return is_present(o, key) ? read_number(r, o, key) : absent;
}

static const char *
read_text(struct reader *r, const json_t *o, const char *key)
{
    require(r, json_is_string(json_object_get(o, key)), key);
    return field_text(o, key);
}

static const char *
read_word(struct reader *r, const json_t *o, const char *key)
{
    require(r, *field_text(o, key) != '\0', key);
    return field_text(o, key);
}

/* ---- which writes a proxy holds ------------------------------------------ */

static void
read_session(struct reader *r, const json_t *o, struct gone_session *s)
{
    const json_t *connections = json_object_get(o, "connections");

    s->host = read_word(r, o, "host");
    /* A list in /status, a count in the direct answer. */
    s->connections = json_is_array(connections)
                         ? (double)json_array_size(connections)
                         : read_number(r, o, "connections");
    s->writes = read_number(r, o, "unfinished_writes");
    s->silent_s = read_number(r, o, "silent_s");
}

static void
read_sessions(struct reader *r, const json_t *list, struct gone_share *s)
{
    if (!list)
        return;
    s->sessions = text_array(json_array_size(list), sizeof *s->sessions);
    s->lists_sessions = json_is_array(list);
    require(r, s->lists_sessions, "sessions");
    if (!s->lists_sessions)
        return;
    JSON_EACH(one, list)
        read_session(r, one, &s->sessions[s->nsessions++]);
}

static void
read_carried(struct reader *r, const json_t *o, struct gone_share *s)
{
    const json_t *carriers = json_object_get(o, "carriers");

    if (carriers) {
        s->carriers = json_object_get(carriers, "unfenced");
        require(r, json_is_object(s->carriers), "carriers");
        s->booted_s = read_number(r, carriers, "age_s");
    }
}

static void
read_share(const json_t *o, struct gone_share *s)
{
    const json_t *status = json_object_get(o, "lun_status");
    const json_t *pending = json_object_get(o, "pending");
    struct reader r = {};

    s->state = read_word(&r, o, "state");
    s->reason = read_text(&r, o, "reason");
    s->settled = read_flag(&r, o, "settled");
    s->inherited = read_flag(&r, o, "inherited");
    s->unfenced = read_flag(&r, o, "unfenced");
    s->register_failed = read_flag(&r, o, "register_failed");
    s->idle_s = read_number(&r, o, "idle_s");
    s->quiesce_s = read_optional(&r, o, "quiesce_ms", 0) / 1000;
    s->opened = !json_is_null(status);
    if (s->opened)
        s->orphans = read_number(&r, status, "orphans");
    s->id = field_text(status, "id");
    s->array = report_read_array(json_object_get(status, "array"));
    if (pending)
        s->pending_s = read_number(&r, pending, "age_s");
    s->pending_client = field_text(pending, "client");
    s->absent = json_object_get(o, "absent");
    read_sessions(&r, json_object_get(o, "sessions"), s);
    read_carried(&r, o, s);
    if (field_true(o, "refused"))
        snprintf(s->defect, sizeof s->defect, "its proxy refuses the query");
    else if (r.bad)
        snprintf(s->defect, sizeof s->defect,
                 "its proxy's answer has no valid \"%s\"", r.bad);
}

static int
compare_name(const void *lun, const void *share)
{
    return strcmp(lun, ((const struct gone_share *)share)->lun);
}

static int
by_name(const void *a, const void *b)
{
    return compare_name(((const struct gone_share *)a)->lun, b);
}

struct gone_answer *
gone_answer_parse(json_t *json)
{
    const json_t *luns = json_object_get(json, "luns");
    struct gone_answer *a;

    if (!json_is_array(luns))
        return nullptr;
    JSON_EACH(one, luns)
        if (!*field_text(one, "lun"))
            return nullptr;
    a = text_need(
        calloc(1, sizeof *a + json_array_size(luns) * sizeof a->shares[0]));
    a->json = json_incref(json);
    JSON_EACH(one, luns) {
        struct gone_share *s = &a->shares[a->nshares++];

        s->lun = field_text(one, "lun");
        read_share(one, s);
        a->names_carriers |= s->carriers != nullptr;
    }
    qsort(a->shares, a->nshares, sizeof a->shares[0], by_name);
    return a;
}

void
gone_answer_destroy(struct gone_answer *a)
{
    if (!a)
        return;
    for (size_t i = 0; i < a->nshares; i++)
        free(a->shares[i].sessions);
    json_decref(a->json);
    free(a);
}

struct gone_answer *
gone_answer_relayed(const json_t *status, const struct config *c,
                    const struct config_host *h)
{
    const json_t *process =
        field_find(json_object_get(status, "processes"), "name", "proxy");
    json_t *answer = json_object_get(process, "answer");

    if (!field_is(status, "cluster", c->cluster_name) ||
        !field_true(process, "answers") || !field_is(answer, "host", h->name))
        return nullptr;
    return gone_answer_parse(answer);
}

const struct gone_share *
gone_answer_share(const struct gone_answer *a, const char *lun)
{
    if (!a)
        return nullptr;
    return bsearch(lun, a->shares, a->nshares, sizeof a->shares[0],
                   compare_name);
}

bool
gone_share_lacks(const struct gone_share *s, const char *host)
{
    return s && field_true(s->absent, host);
}

bool
gone_share_names_unfenced(const struct gone_share *s, const char *peer)
{
    const json_t *unfenced = s ? json_object_get(s->carriers, peer) : nullptr;

    return unfenced && !json_is_false(unfenced);
}

/* ---- what it knows about hosts to fence ---------------------------------- */

/* The mark of a clean stop must not pass for a later key than those that follow it. */
static double
unmarked(double epoch)
{
    return epoch >= KEY_STOP_BIT ? epoch - KEY_STOP_BIT : epoch;
}

static void
read_host(struct reader *r, const json_t *o, struct gone_report_host *h)
{
    double last = read_optional(r, o, "last", 0);

    h->key = read_flag(r, o, "key");
    h->fenced = read_flag(r, o, "fenced");
    h->off = field_true(o, "off");
    h->aborted = unmarked(read_optional(r, o, "aborted", 0));
    h->last = unmarked(last);
    h->stopped = last != h->last ? h->last : 0;
    h->alive_s = read_optional(r, o, "alive_s", INFINITY);
    h->older_s = read_optional(r, o, "older_s", INFINITY);
    h->heard_s = read_optional(r, o, "heard_s", INFINITY);
    h->unfinished_s = read_optional(r, o, "unfinished_s", INFINITY);
}

static void
read_fence(struct reader *r, const json_t *o, struct gone_report *report)
{
    if (field_is(o, "state", "running"))
        report->fence = GONE_FENCE_RUNNING;
    else if (field_is(o, "state", "done"))
        report->fence = GONE_FENCE_DONE;
    else if (field_is(o, "state", "failed"))
        report->fence = GONE_FENCE_FAILED;
    require(r, report->fence != GONE_FENCE_NONE, "state");
    report->fence_age_s = read_number(r, o, "age_s");
    report->repeats = read_number(r, o, "repeats");
    field_print(report->fence_error, sizeof report->fence_error, "%s",
                field_text(o, "error"));
}

struct gone_report *
gone_report_parse(json_t *json, size_t ntargets)
{
    const json_t *hosts = json_object_get(json, "hosts");
    const json_t *abort = json_object_get(json, "abort");
    const json_t *job = abort ? abort : json;
    struct gone_report *report = text_need(calloc(1, sizeof *report));
    struct reader r = {};

    report->knows_targets = hosts != nullptr;
    report->unreserved = abort != nullptr;
    report->no_fences = field_true(json, "no_fences");
    if (!hosts || is_present(job, "unable"))
        field_print(report->unable, sizeof report->unable, "%s",
                    read_word(&r, json, "unable"));
    if (hosts) {
        field_print(report->id, sizeof report->id, "%s",
                    read_text(&r, json, "id"));
        report->ready = read_flag(&r, job, "ready");
        require(&r, json_array_size(hosts) == ntargets, "hosts");
        for (size_t i = 0; i < ntargets; i++)
            read_host(&r, json_array_get(hosts, i), &report->hosts[i]);
        if (is_present(job, "fence"))
            read_fence(&r, json_object_get(job, "fence"), report);
    }
    if (!r.bad)
        return report;
    free(report);
    return nullptr;
}
