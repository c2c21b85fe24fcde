/* SPDX-License-Identifier: BSD-3-Clause */
/* The cluster as its detour-health processes see it, for people. */
#include "ctl/ctl_cluster.h"

#include <string.h>

#include "ctl/ctl_colour.h"
#include "ctl/ctl_print.h"
#include "health/control/ctl_client.h"
#include "health/control/origin.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/names.h"

#define WIDTH_MAX 64
/* At the supported size the answer has some 5 MB. */
#define CLUSTER_TIMEOUT_MS 4000

/* ---- asking -------------------------------------------------------------- */

static json_t *
ask_at(const struct config *c, const char *host, const char *address,
       FILE *errors)
{
    char origin[CTL_ORIGIN_MAX];
    struct ctl_call call = {
        .origin = origin,
        .config = c,
        .method = "GET",
        .path = "/cluster",
        .timeout_ms = CLUSTER_TIMEOUT_MS,
        .max_bytes = CTL_LARGE_REPLY_MAX,
    };
    json_t *answer;

    ctl_origin(c, address, origin, sizeof origin);
    if (ctl_ask(&call, 1) < 0)
        return NULL;
    answer = json_incref(call.reply);
    ctl_call_fini(&call);
    if (call.status == 200 && field_is(answer, "cluster", c->cluster_name))
        return answer;
    fprintf(errors, "detourctl: %s at %s: %s\n", host, origin,
            call.status == 200 ? "answered for another cluster" : call.error);
    json_decref(answer);
    return NULL;
}

static json_t *
ask_host(const struct config *c, const struct config_host *at, const char *name,
         FILE *errors)
{
    json_t *answer = NULL;

    for (size_t i = 0; !answer && i < at->naddresses; i++)
        answer = ask_at(c, name, at->addresses[i], errors);
    return answer;
}

json_t *
ctl_cluster_ask(const struct config *c, FILE *errors)
{
    json_t *answer;
    char why[200];

    if (judge_too_large(c, 0, why, sizeof why)) {
        fprintf(stderr, "detourctl: %s: %s\n", c->file, why);
        return NULL;
    }
    answer = ask_host(c, ctl_health_of(c, c->self), c->self->name, errors);
    for (size_t i = 0; !answer && i < c->nhosts; i++)
        if (&c->hosts[i] != c->self)
            answer = ask_host(c, &c->hosts[i], c->hosts[i].name, errors);
    return answer;
}

/* ---- printing ------------------------------------------------------------ */

static const char *
cell_state(const json_t *row, const char *host)
{
    const json_t *cell = json_object_get(json_object_get(row, "hosts"), host);
    const char *state = field_text(cell, "state");

    return *state ? state : "-";
}

static void
print_padded(FILE *f, const char *word, int width)
{
    char coloured[WIDTH_MAX + 32];
    int pad = width - (int)strlen(word);

    fprintf(f, "  %s%*s", ctl_colour(word, coloured, sizeof coloured),
            pad > 0 ? pad : 0, "");
}

static int
wider(int width, const char *word)
{
    size_t len = strlen(word);

    if (len > WIDTH_MAX)
        len = WIDTH_MAX;
    return (int)len > width ? (int)len : width;
}

static int
column_width(const json_t *rows, const char *host)
{
    int width = wider(wider(0, "unknown"), host); /* or a status */
    json_t *row;
    size_t i;

    json_array_foreach(rows, i, row)
        width = wider(width, cell_state(row, host));
    return width;
}

static void
print_matrix(FILE *f, const json_t *hosts, const json_t *rows)
{
    int first = wider(0, "status");
    json_t *row, *host;
    size_t i, j;

    json_array_foreach(rows, i, row)
        first = wider(first, field_text(row, "lun"));
    fprintf(f, "%*s", first, "");
    json_array_foreach(hosts, j, host) {
        const char *name = field_text(host, "host");

        fprintf(f, "  %-*s", column_width(rows, name), name);
    }
    fprintf(f, "\n%-*s", first, "status");
    json_array_foreach(hosts, j, host)
        print_padded(f, field_text(host, "status"),
                     column_width(rows, field_text(host, "host")));
    json_array_foreach(rows, i, row) {
        fprintf(f, "\n%-*s", first, field_text(row, "lun"));
        json_array_foreach(hosts, j, host) {
            const char *name = field_text(host, "host");

            print_padded(f, cell_state(row, name), column_width(rows, name));
        }
    }
    fprintf(f, "\n");
}

/* groups: key: {"host", "cell": the first, "luns": names} */
static void
add_trouble(json_t *groups, const char *lun, const char *host, json_t *cell)
{
    char reason[600], key[900];

    names_key(field_text(cell, "reason"), lun, reason, sizeof reason);
    field_print(key, sizeof key, "%s %s %s %s", host, field_text(cell, "state"),
                field_text(cell, "peer"), reason);
    if (!json_object_get(groups, key))
        json_object_set_new(
            groups, key,
            json_pack("{s:s, s:O, s:[]}", "host", host, "cell", cell, "luns"));
    names_add(json_object_get(json_object_get(groups, key), "luns"), lun);
}

/* One line for each host and cause. */
static void
print_trouble(FILE *f, const json_t *hosts, const json_t *rows)
{
    json_t *groups = json_object(), *host, *row, *group;
    char names[NAMES_TEXT_MAX];
    const char *key;
    size_t i, j;

    json_array_foreach(hosts, i, host) {
        const char *name = field_text(host, "host");

        json_array_foreach(rows, j, row) {
            json_t *cell = json_object_get(json_object_get(row, "hosts"), name);

            if (cell && !field_is(cell, "status", "pass"))
                add_trouble(groups, field_text(row, "lun"), name, cell);
        }
    }
    json_object_foreach(groups, key, group) {
        const json_t *cell = json_object_get(group, "cell");
        const char *peer = field_text(cell, "peer");

        fprintf(f, "lun %s on %s: %s%s%s: %s\n",
                names_print(json_object_get(group, "luns"), names),
                field_text(group, "host"), field_text(cell, "state"),
                *peer ? ", peer " : "", peer, field_text(cell, "reason"));
    }
    json_decref(groups);
}

void
ctl_cluster_print(FILE *f, json_t *cluster)
{
    const json_t *hosts = json_object_get(cluster, "hosts");
    const json_t *rows = json_object_get(cluster, "luns");
    json_t *host;
    size_t i;

    ctl_scrub(cluster);
    fprintf(f, "cluster %s, reported by %s at %s\n",
            field_text(cluster, "cluster"), field_text(cluster, "host"),
            field_text(cluster, "time"));
    print_matrix(f, hosts, rows);
    json_array_foreach(hosts, i, host)
        if (!json_is_true(json_object_get(host, "answers")))
            fprintf(f, "host %s: %s\n", field_text(host, "host"),
                    field_has(host, "error") ? field_text(host, "error")
                                             : "no recent response");
    print_trouble(f, hosts, rows);
}

bool
ctl_cluster_as_wanted(const json_t *cluster)
{
    const json_t *hosts = json_object_get(cluster, "hosts");
    json_t *host;
    size_t i;

    json_array_foreach(hosts, i, host)
        if (!field_is(host, "status", "pass"))
            return false;
    return json_array_size(hosts) > 0;
}
