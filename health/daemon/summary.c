/* SPDX-License-Identifier: BSD-3-Clause */
/* The short form of /status that the hosts of a large cluster exchange. */
#include "health/daemon/summary.h"

#include "health/judge/fields.h"
#include "health/judge/judge_vhost.h"

/* Bytes of /status, checks included. */
#define PLUGIN_BYTES 6000
#define PEER_BYTES   400 /* in each plugin */
#define SHARE_BYTES  3000

bool
summary_needed(const struct picture *p)
{
    size_t hosts = p->config->nhosts;
    size_t bytes = p->nprocesses * (PLUGIN_BYTES + PEER_BYTES * hosts) +
                   p->config->nluns * SHARE_BYTES;

    return bytes * hosts > SUMMARY_CLUSTER_BYTES;
}

/* An array of reduce's results; NULL if one of them is. */
static json_t *
map(const json_t *array, json_t *(*reduce)(const json_t *one))
{
    json_t *all = json_array();

    JSON_EACH(one, array)
        field_append(&all, reduce(one));
    return all;
}

static json_t *
share(const json_t *one)
{
    return json_pack("{s:s}", "lun", field_text(one, "lun"));
}

static json_t *
process(const json_t *one)
{
    const json_t *a = json_object_get(one, "answer");
    json_t *answer =
        !json_is_object(a) ? json_null()
        : field_is(a, "process", "proxy")
            ? json_pack("{s:s, s:o}", "process", "proxy", "luns",
                        map(json_object_get(a, "luns"), share))
            : json_pack("{s:s, s:s, s:o*}", "process", field_text(a, "process"),
                        "lun", field_text(a, "lun"), "vhost",
                        judge_vhost_summary(json_object_get(a, "vhost")));

    return json_pack("{s:s, s:b, s:O?, s:o}", "name", field_text(one, "name"),
                     "answers", field_true(one, "answers"), "lun",
                     json_object_get(one, "lun"), "answer", answer);
}

static json_t *
own_checks(const json_t *checks)
{
    json_t *all = json_array();

    JSON_EACH(check, checks)
        if (field_is(check, "source", "detour-health"))
            field_append(&all, json_incref(check));
    return all;
}

json_t *
summary_of(json_t *status)
{
    json_auto_t *parts = json_pack(
        "{s:b, s:[], s:[], s:o, s:o}", "summary", 1, "outlook", "devices",
        "checks", own_checks(json_object_get(status, "checks")), "processes",
        map(json_object_get(status, "processes"), process));

    if (json_object_update(status, parts) == 0)
        return status;
    json_decref(status);
    return NULL;
}
