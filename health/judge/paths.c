/* SPDX-License-Identifier: BSD-3-Clause */
/* The state of each path, as people are told it. */
#include "health/judge/paths.h"

#include "health/judge/fields.h"

/* The detail of such a path, from get_paths() in lun/iscsi/iscsi.c. */
static const char stalled[] = "completes no commands; not in use";

/* returns: the fields that change; NULL if none does */
static json_t *
fault_of(const json_t *path, const json_t *verdict)
{
    if (!field_is(path, "state", "good"))
        return nullptr;
    if (field_is(path, "detail", stalled))
        return json_pack("{s:s, s:s, s:n, s:n}", "state", "stalled", "error",
                         stalled, "detail", "since_s");
    if (field_has(verdict, "lossy_path") &&
        field_is(path, "name", field_text(verdict, "lossy_path")))
        return json_pack("{s:s, s:s, s:n}", "state", "lossy", "error",
                         "commands fail or time out", "since_s");
    if (field_is(verdict, "state", "lost"))
        return json_pack("{s:s, s:s, s:n}", "state", "unusable", "error",
                         field_text(verdict, "reason"), "since_s");
    return nullptr;
}

/* A copy of o with these fields, which are taken. */
static json_t *
changed(const json_t *o, json_t *fields)
{
    json_t *copy = json_copy((json_t *)o);

    if (json_object_update_new(copy, fields) == 0)
        return copy;
    json_decref(copy);
    return json_incref((json_t *)o);
}

static json_t *
shown_verdict(const json_t *verdict, const json_t *paths)
{
    if (!field_is(verdict, "state", "good"))
        return json_incref((json_t *)verdict);
    return changed(verdict,
                   json_pack("{s:s, s:o, s:n}", "state", "degraded", "reason",
                             json_sprintf("%zu of %zu paths work",
                                          field_count(paths, "state", "good"),
                                          json_array_size(paths)),
                             "since_s"));
}

json_t *
paths_as_shown(const json_t *lun_status)
{
    const json_t *verdict = json_object_get(lun_status, "verdict");
    json_t *reported = json_object_get(lun_status, "paths");
    json_auto_t *paths = nullptr;

    JSON_EACH(path, reported) {
        json_t *fault = fault_of(path, verdict);

        if (!fault)
            continue;
        if (!paths)
            paths = json_copy(reported);
        json_array_set_new(paths, path_i, changed(path, fault));
    }
    if (!paths)
        return json_incref((json_t *)lun_status);
    return changed(lun_status,
                   json_pack("{s:O, s:o*}", "paths", paths, "verdict",
                             shown_verdict(verdict, paths)));
}
