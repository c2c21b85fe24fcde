/* SPDX-License-Identifier: BSD-3-Clause */
/* The cluster as its detour-health processes see it, for people. */
#include "ctl/show/ctl_cluster.h"

#include <string.h>

#include "ctl/base/ctl_colour.h"
#include "ctl/base/ctl_print.h"
#include "common/control/ctl_client.h"
#include "health/daemon/overview.h"
#include "health/daemon/overview_causes.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/names.h"

#define WIDTH_MAX 64
/* At the supported size the answer has some 5 MB. */
#define CLUSTER_TIMEOUT_MS 4000

/* ---- asking -------------------------------------------------------------- */

static json_t *
ask_host(const struct config *c, const struct config_host *host, FILE *errors)
{
    const struct config_host *at = ctl_health_of(c, host);

    for (size_t i = 0; i < at->naddresses; i++) {
        struct ctl_call call = {.address = at->addresses[i],
                                .config = c,
                                .path = "/cluster",
                                .timeout_ms = CLUSTER_TIMEOUT_MS,
                                .max_bytes = CTL_LARGE_REPLY_MAX};

        if (ctl_ask(&call, 1) < 0)
            continue;
        if (call.status == 200 &&
            field_is(call.reply, "cluster", c->cluster_name))
            return call.reply;
        if (errors)
            fprintf(errors, "detourctl: %s at %s: %s\n", host->name,
                    call.origin,
                    call.status == 200 ? "answered for another cluster"
                                       : call.error);
        ctl_call_fini(&call);
    }
    return NULL;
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
    answer = ask_host(c, c->self, errors);
    for (size_t i = 0; !answer && i < c->nhosts; i++)
        if (&c->hosts[i] != c->self)
            answer = ask_host(c, &c->hosts[i], errors);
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
    int pad = width - (int)strlen(word);

    fprintf(f, "  %s%*s", ctl_colour(word), pad > 0 ? pad : 0, "");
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

    JSON_EACH(row, rows)
        width = wider(width, cell_state(row, host));
    return width;
}

static void
print_matrix(FILE *f, const json_t *hosts, const json_t *rows)
{
    int first = wider(0, "status");

    JSON_EACH(row, rows)
        first = wider(first, field_text(row, "lun"));
    fprintf(f, "%*s", first, "");
    JSON_EACH(host, hosts) {
        const char *name = field_text(host, "host");

        fprintf(f, "  %-*s", column_width(rows, name), name);
    }
    fprintf(f, "\n%-*s", first, "status");
    JSON_EACH(host, hosts)
        print_padded(f, field_text(host, "status"),
                     column_width(rows, field_text(host, "host")));
    JSON_EACH(row, rows) {
        fprintf(f, "\n%-*s", first, field_text(row, "lun"));
        JSON_EACH(host, hosts) {
            const char *name = field_text(host, "host");

            print_padded(f, cell_state(row, name), column_width(rows, name));
        }
    }
    fprintf(f, "\n");
}

static void
print_silent_hosts(FILE *f, const json_t *hosts)
{
    JSON_EACH(host, hosts)
        if (!field_true(host, "answers"))
            fprintf(f, "host %s: %s\n", field_text(host, "host"),
                    field_has(host, "error") ? field_text(host, "error")
                                             : "no recent response");
}

static void
print_causes(FILE *f, const json_t *cluster)
{
    json_auto_t *causes = overview_causes(cluster);
    char names[NAMES_TEXT_MAX];

    JSON_EACH(cause, causes) {
        fprintf(f, "%s: %s: %s\n", ctl_colour(field_text(cause, "status")),
                names_print(json_object_get(cause, "hosts"), names),
                field_text(cause, "text"));
        JSON_EACH(step, json_object_get(cause, "steps")) {
            fputs("    ", f);
            if (*names_print(json_object_get(step, "hosts"), names))
                fprintf(f, "On %s: ", names);
            fprintf(f, "%s\n", field_text(step, "advice"));
        }
    }
}

/* No host reports a cause for a LUN that it does not know. */
static bool
is_explained(const json_t *host, const json_t *cell)
{
    return !field_true(host, "answers") || !field_is(cell, "state", "unknown");
}

static void
print_trouble(FILE *f, const json_t *hosts, const json_t *rows, bool brief)
{
    const char *host;
    json_t *cell;

    JSON_EACH(row, rows) {
        json_object_foreach(json_object_get(row, "hosts"), host, cell) {
            const char *peer = field_text(cell, "peer");

            if (field_is(cell, "status", "pass") ||
                (brief && is_explained(field_find(hosts, "host", host), cell)))
                continue;
            fprintf(f, "lun %s on %s: %s%s%s: %s\n", field_text(row, "lun"),
                    host, field_text(cell, "state"), *peer ? ", peer " : "",
                    peer, field_text(cell, "reason"));
        }
    }
}

void
ctl_cluster_print(FILE *f, json_t *cluster, bool brief)
{
    const json_t *hosts = json_object_get(cluster, "hosts");
    const json_t *rows = json_object_get(cluster, "luns");

    ctl_scrub(cluster);
    fprintf(f, "cluster %s, reported by %s at %s\n",
            field_text(cluster, "cluster"), field_text(cluster, "host"),
            field_text(cluster, "time"));
    print_matrix(f, hosts, rows);
    print_silent_hosts(f, hosts);
    JSON_EACH(host, hosts) {
        char names[NAMES_TEXT_MAX];

        if (*overview_carried(cluster, host, names))
            fprintf(f, "host %s carries the I/O of %s\n",
                    field_text(host, "host"), names);
    }
    print_causes(f, cluster);
    print_trouble(f, hosts, rows, brief);
}

static bool
host_passes_now(const json_t *host)
{
    const json_t *causes =
        json_object_get(json_object_get(host, "answer"), "causes");

    if (!field_is(host, "status", "warn") || json_array_size(causes) == 0)
        return field_is(host, "status", "pass");
    JSON_EACH(cause, causes)
        if (!field_true(cause, "past"))
            return false;
    return true;
}

bool
ctl_cluster_as_wanted(const json_t *cluster)
{
    const json_t *hosts = json_object_get(cluster, "hosts");

    JSON_EACH(host, hosts)
        if (!host_passes_now(host))
            return false;
    return json_array_size(hosts) > 0;
}
