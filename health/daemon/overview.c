/* SPDX-License-Identifier: BSD-3-Clause */
/* The cluster on one screen: a folded matrix of LUNs and hosts. */
#include "health/daemon/overview.h"

#include <stdlib.h>

#include "health/judge/fields.h"
#include "health/judge/names.h"

static json_t *
cell_at(const json_t *lun, const json_t *host)
{
    return json_object_get(json_object_get(lun, "hosts"),
                           field_text(host, "host"));
}

static const char *
carried_by(const json_t *host, const json_t *luns, char *text)
{
    const json_t *own =
        json_object_get(json_object_get(host, "answer"), "carries");
    json_auto_t *names = json_array();
    json_t *cell;
    const char *name;

    JSON_EACH(one, own)
        if (field_true(host, "answers") && json_is_string(one))
            names_add(names, json_string_value(one));
    JSON_EACH(one, luns)
        json_object_foreach(json_object_get(one, "hosts"), name, cell)
            if (field_is(cell, "state", "redirected") &&
                field_is(cell, "peer", field_text(host, "host")))
                names_add(names, name);
    return names_print(names, text);
}

const char *
overview_carried(const json_t *cluster, const json_t *host, char *text)
{
    return carried_by(host, json_object_get(cluster, "luns"), text);
}

static bool
is_fault(const json_t *cell)
{
    return cell && !field_is(cell, "status", "pass");
}

/* Text that is equal for two rows, or two columns, with the same faults, and
 * empty without any.  The caller frees it. */
static char *
faults_of(const json_t *one, const json_t *across)
{
    bool is_host = field_has(one, "host");
    char *text = NULL, carried[NAMES_TEXT_MAX];
    size_t len;
    FILE *f = open_memstream(&text, &len);

    if (!f)
        return NULL;
    if (is_host)
        fputs(carried_by(one, across, carried), f);
    if (is_host && is_fault(one))
        fprintf(f, "%s,", field_text(one, "status"));
    JSON_EACH(other, across) {
        const json_t *cell =
            is_host ? cell_at(other, one) : cell_at(one, other);

        if (is_fault(cell))
            fprintf(f, "%zu %s %s,", other_i, field_text(cell, "status"),
                    field_text(cell, "state"));
    }
    fclose(f);
    return text;
}

/* Groups list, whose entries have their names in field. */
static json_t *
fold(const json_t *list, const char *field, const json_t *across, size_t most)
{
    json_auto_t *groups = json_object();
    json_t *all = json_array(), *group;
    bool folds = json_array_size(list) > most;
    const char *key;

    JSON_EACH(one, list) {
        char *faults = folds ? faults_of(one, across) : NULL;

        key = faults ? faults : field_text(one, field);
        if (!json_object_get(groups, key))
            json_object_set_new(groups, key,
                                json_pack("{s:[], s:[]}", "names", "members"));
        group = json_object_get(groups, key);
        names_add(json_object_get(group, "names"), field_text(one, field));
        json_array_append(json_object_get(group, "members"), one);
        free(faults);
    }
    json_object_foreach(groups, key, group)
        if (*key)
            json_array_append(all, group);
    if (json_object_get(groups, ""))
        json_array_append(all, json_object_get(groups, ""));
    return all;
}

static json_t *
joined_cell(const json_t *luns, const json_t *hosts)
{
    json_t *states = json_array(), *peers = json_array(), *first = NULL;
    size_t count = 0;

    JSON_EACH(lun, luns) {
        JSON_EACH(host, hosts) {
            json_t *cell = cell_at(lun, host);

            if (!cell)
                continue;
            if (count++ == 0)
                first = cell;
            names_add(states, field_text(cell, "state"));
            if (*field_text(cell, "peer"))
                names_add(peers, field_text(cell, "peer"));
        }
    }
    return json_pack("{s:s, s:o, s:o, s:O?, s:I}", "status",
                     field_text(first, "status"), "states", states, "peers",
                     peers, "first", first, "count", (json_int_t)count);
}

json_t *
overview_matrix(const json_t *cluster)
{
    const json_t *hosts = json_object_get(cluster, "hosts");
    const json_t *luns = json_object_get(cluster, "luns");
    json_t *columns = fold(hosts, "host", luns, OVERVIEW_COLUMNS);
    json_t *rows = fold(luns, "lun", hosts, OVERVIEW_ROWS);

    JSON_EACH(row, rows) {
        json_t *cells = json_array();

        JSON_EACH(column, columns)
            json_array_append_new(
                cells, joined_cell(json_object_get(row, "members"),
                                   json_object_get(column, "members")));
        json_object_set_new(row, "cells", cells);
    }
    return json_pack("{s:o, s:o}", "columns", columns, "rows", rows);
}
