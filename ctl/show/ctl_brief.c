/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl status --brief: a summary line, the causes, and a row per LUN. */
#include "ctl/show/ctl_brief.h"

#include "ctl/base/ctl_colour.h"
#include "ctl/base/ctl_print.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/names.h"
#include "health/judge/paths.h"

enum column {
    LUN,
    ROUTE,
    PATHS,
    PEERS,
    PROTECTION,
    LATENCY,
    IOPS,
    COLUMNS
};

#define CELL_MAX 160

/* All processes of one LUN. */
struct row {
    const char *lun;
    const json_t *worst; /* the plugin with the worst route, or NULL */
    const json_t *share; /* the proxy's part, or NULL */
    size_t plugins, as_bad, silent;
    size_t ready, peers; /* of the plugin with the fewest ready peers */
    bool measured;
    double requests, sum_us, iops;
    char cells[COLUMNS][CELL_MAX];
};

json_t *
ctl_brief_sample(const struct ctl *c)
{
    json_t *sample = json_object();

    for (size_t i = 0; i < c->n; i++)
        if (c->calls[i].status == 200)
            json_object_set(sample, basename(c->calls[i].socket_path),
                            c->calls[i].reply);
    return sample;
}

/* ---- rows ---------------------------------------------------------------- */

/* The worst last. */
static const char *const phases[] = {"local",   "returning", "redirected",
                                     "opening", "queueing",  "unknown"};
#define PHASES (sizeof phases / sizeof phases[0])

static size_t
rank(const json_t *plugin)
{
    const json_t *route = json_object_get(plugin, "route");
    size_t i = 0;

    while (i < PHASES - 1 && !field_is(route, "phase", phases[i]))
        i++;
    return i;
}

static double
total(const json_t *plugin, const char *key)
{
    return field_sum(json_object_get(plugin, "latency"), key);
}

static void
add_rates(struct row *r, const json_t *now, const json_t *before)
{
    double s =
        field_number(now, "uptime_s", 0) - field_number(before, "uptime_s", 0);
    double requests = total(now, "count") - total(before, "count");

    if (!before || s <= 0 || requests < 0)
        return;
    r->measured = true;
    r->requests += requests;
    r->sum_us += total(now, "sum_us") - total(before, "sum_us");
    r->iops += requests / s;
}

static void
add_plugin(struct row *r, const json_t *plugin, const json_t *before)
{
    const json_t *peers = json_object_get(plugin, "peers");
    size_t ready = field_count(peers, "state", "ready");

    if (!r->worst || ready < r->ready) {
        r->ready = ready;
        r->peers = json_array_size(peers);
    }
    if (!r->worst || rank(plugin) > rank(r->worst)) {
        r->worst = plugin;
        r->as_bad = 0;
    }
    r->as_bad += rank(plugin) == rank(r->worst);
    r->plugins++;
    add_rates(r, plugin, before);
}

static void
collect(struct row *r, const struct ctl *c, const json_t *checks,
        const json_t *before)
{
    for (size_t i = 0; i < c->n; i++) {
        const json_t *a = c->calls[i].status == 200 ? c->calls[i].reply : NULL;

        if (field_is(a, "process", "proxy"))
            r->share = field_find(json_object_get(a, "luns"), "lun", r->lun);
        else if (field_is(a, "lun", r->lun))
            add_plugin(
                r, a,
                json_object_get(before, basename(c->calls[i].socket_path)));
    }
    JSON_EACH(check, checks)
        if (field_is(check, "value", "silent"))
            r->silent += field_is(check, "lun", r->lun);
}

/* ---- cells --------------------------------------------------------------- */

static void
fill_route(struct row *r)
{
    const json_t *route = json_object_get(r->worst, "route");
    const char *phase = field_text(route, "phase");
    const char *peer = rank(r->worst) > 0 ? field_text(route, "peer") : "";
    size_t all = r->plugins + r->silent;
    size_t some = r->silent ? r->silent : r->as_bad;
    char part[60] = "";

    if (some < all)
        snprintf(part, sizeof part, " (%zu of %zu)", some, all);
    if (r->silent)
        field_print(r->cells[ROUTE], CELL_MAX, "unknown%s", part);
    else if (!r->worst)
        field_print(r->cells[ROUTE], CELL_MAX, "no plugin");
    else
        field_print(r->cells[ROUTE], CELL_MAX, "%s%s%s%s",
                    *phase ? phase : "unknown", *peer ? " via " : "", peer,
                    part);
}

/* What keeps stale writes off the LUN. */
static const char *
protection(const json_t *lun)
{
    const json_t *r = json_object_get(lun, "registration");
    const json_t *reservation = json_object_get(lun, "reservation");

    if (field_is(reservation, "state", "pending"))
        return "pending";
    if (field_is(reservation, "state", "disabled"))
        return field_true(reservation, "held") ? "held" : "none";
    /* Without paths, a missing key is part of the failover. */
    if (field_is(reservation, "state", "reserved") &&
        field_is(json_object_get(lun, "verdict"), "state", "lost"))
        return "reserved";
    if (!field_is(r, "state", "registered"))
        return field_text(r, "state");
    return field_has(r, "key") ? "reserved" : "drain";
}

static void
fill_cells(struct row *r)
{
    json_auto_t *lun = paths_as_shown(
        json_object_get(r->worst ? r->worst : r->share, "lun_status"));
    const json_t *paths = json_object_get(lun, "paths");
    const json_t *verdict = json_object_get(lun, "verdict");
    const char *state = field_text(verdict, "state");

    field_print(r->cells[LUN], CELL_MAX, "%s", r->lun);
    fill_route(r);
    if (json_array_size(paths) > 0)
        field_print(r->cells[PATHS], CELL_MAX, "%s %zu/%.0f", state,
                    field_count(paths, "state", "good"),
                    (double)json_array_size(paths) +
                        field_number(verdict, "paths_removed", 0));
    else
        field_print(r->cells[PATHS], CELL_MAX, "%s", state);
    if (r->worst)
        field_print(r->cells[PEERS], CELL_MAX, "%zu/%zu", r->ready, r->peers);
    field_print(r->cells[PROTECTION], CELL_MAX, "%s", protection(lun));
    if (r->requests > 0)
        field_print(r->cells[LATENCY], CELL_MAX, "%.2f ms",
                    r->sum_us / r->requests / 1000);
    if (r->measured)
        field_print(r->cells[IOPS], CELL_MAX, "%.0f", r->iops);
}

/* ---- printing ------------------------------------------------------------ */

/* Numbers are aligned right; the first word of a state has its colour. */
static void
print_cell(FILE *f, enum column column, const char *cell, int width)
{
    const char *text = *cell ? cell : "-";
    int len = (int)strcspn(text, " ");
    char word[CELL_MAX];

    snprintf(word, sizeof word, "%.*s", len, text);
    if (column == LUN)
        fprintf(f, "%-*s", width, text);
    else if (column >= LATENCY)
        fprintf(f, "  %*s", width, text);
    else
        fprintf(f, "  %s%-*s", ctl_colour(word), width - len, text + len);
}

static void
print_table(FILE *f, const struct row *rows, size_t n)
{
    static const char *const heads[COLUMNS] = {
        "LUN", "ROUTE", "PATHS", "PEERS", "PROTECTION", "LATENCY", "IOPS"};
    int widths[COLUMNS];

    for (enum column k = 0; k < COLUMNS; k++) {
        widths[k] = (int)strlen(heads[k]);
        for (size_t i = 0; i < n; i++)
            if ((int)strlen(rows[i].cells[k]) > widths[k])
                widths[k] = (int)strlen(rows[i].cells[k]);
        print_cell(f, k, heads[k], widths[k]);
    }
    fputc('\n', f);
    for (size_t i = 0; i < n; i++) {
        for (enum column k = 0; k < COLUMNS; k++)
            print_cell(f, k, rows[i].cells[k], widths[k]);
        fputc('\n', f);
    }
}

static const char *
host_name(const struct ctl *c)
{
    for (size_t i = 0; i < c->n; i++)
        if (*field_text(c->calls[i].reply, "host"))
            return field_text(c->calls[i].reply, "host");
    return c->config ? c->config->self->name : "this host";
}

static void
print_summary(FILE *f, const struct ctl *c, const json_t *causes,
              const struct row *rows, size_t n)
{
    const char *status = field_text(json_array_get(causes, 0), "status");
    size_t routes[PHASES] = {0}, unused = 0, offered = 0;

    for (size_t i = 0; i < n; i++) {
        if (rows[i].silent || rows[i].worst)
            routes[rank(rows[i].silent ? NULL : rows[i].worst)]++;
        else
            unused++;
        offered += field_is(rows[i].share, "state", "serving");
    }
    fprintf(f, "%s: %s. %zu LUN%s", host_name(c),
            ctl_colour(*status ? status : "pass"), n, n == 1 ? "" : "s");
    for (size_t k = PHASES; k-- > 0;)
        if (routes[k] > 0)
            fprintf(f, ", %zu %s", routes[k], phases[k]);
    if (unused > 0)
        fprintf(f, ", %zu without a plugin", unused);
    if (!c->client)
        fprintf(f, "; %zu offered to peers", offered);
    for (size_t i = 0; i < c->n; i++) {
        json_auto_t *hosts = judge_carried(c->calls[i].reply, c->lun);
        char names[NAMES_TEXT_MAX];

        if (json_array_size(hosts) > 0)
            fprintf(f, "; carrying the I/O of %s", names_print(hosts, names));
    }
    fputs(".\n", f);
}

/* Every LUN that a check is about. */
static void
list_luns(const struct ctl *c, const json_t *checks, json_t *names)
{
    JSON_EACH(check, checks) {
        const char *lun = field_text(check, "lun");

        if (*lun && (!c->lun || strcmp(lun, c->lun) == 0) &&
            (field_is(check, "aspect", "process") ||
             field_is(check, "aspect", "proxy")))
            names_add(names, lun);
    }
}

void
ctl_brief_print(FILE *f, const struct ctl *c, const json_t *diagnosis,
                const json_t *before)
{
    const json_t *causes = json_object_get(diagnosis, "causes");
    const json_t *checks = json_object_get(diagnosis, "checks");
    json_auto_t *names = json_array();
    FREED struct row *rows = NULL;

    list_luns(c, checks, names);
    rows = text_array(json_array_size(names), sizeof *rows);
    TEXT_EACH(lun, names) {
        rows[lun_i].lun = lun;
        collect(&rows[lun_i], c, checks, before);
        fill_cells(&rows[lun_i]);
    }
    print_summary(f, c, causes, rows, json_array_size(names));
    ctl_print_causes(f, causes);
    fputc('\n', f);
    print_table(f, rows, json_array_size(names));
}
