/* SPDX-License-Identifier: BSD-3-Clause */
/* The status page: page.html, with what is known now in its middle. */
#include "health/daemon/page.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <stdlib.h>

#include "health/daemon/markup.h"
#include "health/daemon/overview.h"
#include "health/daemon/page_causes.h"
#include "health/daemon/page_paths.h"
#include "health/daemon/page_timeline.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"
#include "health/judge/paths.h"

/* ccache:disable, because ccache 4.7 overlooks a change of an embedded file. */
static const unsigned char page_bytes[] = {
#embed "page.html" suffix(, 0)
};
static const char *const page_html = (const char *)page_bytes;

#define TITLE_MARK "@TITLE@"
#define MARK "@CONTENT@"
/* Of more peers, only those that are not ready are listed. */
#define PEERS_SHOWN 6

/* ---- words ------------------------------------------------------------- */

static void
field(FILE *f, const json_t *o, const char *key)
{
    const json_t *v = json_object_get(o, key);

    if (field_is_time(o, key))
        field_span(f, json_number_value(v), FIELD_SPACED);
    else if (json_is_integer(v))
        fprintf(f, "%" JSON_INTEGER_FORMAT, json_integer_value(v));
    else if (json_is_real(v))
        fprintf(f, "%.1f", json_real_value(v));
    else
        markup_text(f, *field_text(o, key) ? field_text(o, key) : "–");
}

/* Markup with fields of o in it: "for {since_s}". */
static void
tell(FILE *f, const json_t *o, const char *format)
{
    field_fill(f, o, format, field);
}

/* What is known of why, behind a colon. */
static void
because(FILE *f, const json_t *o, const char *key)
{
    if (*field_text(o, key))
        markup(f, ": %s", field_text(o, key));
}

/* ---- the matrix -------------------------------------------------------- */

static void
write_names(FILE *f, const json_t *o, const char *key)
{
    char names[NAMES_TEXT_MAX];

    markup_text(f, names_print(json_object_get(o, key), names));
}

/* A cell that stands for one LUN on one host also has its age and reason. */
static void
write_cell(FILE *f, const json_t *column, const json_t *cell)
{
    const json_t *first = json_object_get(cell, "first");
    const char *class =
        field_is(first, "state", "unknown") ? "unknown" : markup_level(cell);
    bool single = field_number(cell, "count", 0) == 1;
    char states[NAMES_TEXT_MAX], hosts[NAMES_TEXT_MAX];

    names_print(json_object_get(cell, "states"), states);
    names_print(json_object_get(column, "names"), hosts);
    markup(f, "<td data-host=\"%s", hosts);
    if (!*states ||
        (strcmp(states, "off") == 0 && field_is(cell, "status", "pass"))) {
        markup(f, "\" class=\"quiet\">%s</td>",
               *states ? "not running" : "not a member");
        return;
    }
    markup(f, "\">");
    markup_mark(f, class, states);
    if (single && field_has(first, "since_s"))
        tell(f, first, " <small class=\"age\">for {since_s}</small>");
    if (single && strcmp(class, "pass") && *field_text(first, "reason")) {
        char reason[600];

        names_this_host(field_text(first, "reason"), hosts, reason,
                        sizeof reason);
        markup(f, "<br><small class=\"text\">%s</small>", reason);
    } else if (json_array_size(json_object_get(cell, "peers")) > 0) {
        markup(f, " <small>through ");
        write_names(f, cell, "peers");
        markup(f, "</small>");
    }
    markup(f, "</td>");
}

static void
write_count(FILE *f, const json_t *group, const char *plural)
{
    size_t n = json_array_size(json_object_get(group, "names"));

    if (n > 1)
        fprintf(f, " <small>%zu&nbsp;%s</small>", n, plural);
}

static void
write_host_head(FILE *f, const json_t *cluster, const json_t *column)
{
    const json_t *hosts = json_object_get(column, "members");
    const json_t *host = json_array_get(hosts, 0);
    bool single = json_array_size(hosts) == 1;
    char carried[NAMES_TEXT_MAX];

    markup(f, "<th scope=\"col\">");
    if (single && field_has(host, "url"))
        markup(f, "<a href=\"%s\">%s</a>", field_text(host, "url"),
               field_text(host, "host"));
    else
        write_names(f, column, "names");
    write_count(f, column, "hosts");
    markup(f, " ");
    markup_mark(f, markup_level(host), markup_level(host));
    if (*overview_carried(cluster, host, carried))
        markup(f, "<br><small class=\"text\">carrying the I/O of %s</small>",
               carried);
    if (single && !field_true(host, "answers")) {
        markup(f, "<br><small class=\"text\">");
        tell(f, host,
             field_has(host, "age_s") ? "last response {age_s} ago"
                                      : "no response yet");
        because(f, host, "error");
        markup(f, "</small>");
    }
    markup(f, "</th>");
}

static void
write_matrix(FILE *f, const json_t *cluster)
{
    json_auto_t *matrix = overview_matrix(cluster);
    const json_t *columns = json_object_get(matrix, "columns");

    markup(f, "<h2>LUNs and hosts</h2>\n<div class=\"scroll\">"
              "<table class=\"matrix\">\n<tr><th scope=\"col\">LUN</th>");
    JSON_EACH(cell, columns)
        write_host_head(f, cluster, cell);
    markup(f, "</tr>\n");
    JSON_EACH(row, json_object_get(matrix, "rows")) {
        markup(f, "<tr><th scope=\"row\">");
        write_names(f, row, "names");
        write_count(f, row, "LUNs");
        markup(f, "</th>");
        JSON_EACH(cell, json_object_get(row, "cells"))
            write_cell(f, json_array_get(columns, cell_i), cell);
        markup(f, "</tr>\n");
    }
    markup(f, "</table></div>\n");
}

/* ---- curves ------------------------------------------------------------ */

/* A gap in what was heard is a gap in the curve. */
static void
write_lines(FILE *f, const json_t *values, double most)
{
    size_t n = json_array_size(values);
    bool open = false;

    JSON_EACH(v, values) {
        double x = 120.0 - (double)(n - 1 - v_i);
        double y = 31 - 30 * json_number_value(v) / most;

        if (!json_is_number(v)) {
            fputs(open ? "\"/>" : "", f);
            open = false;
            continue;
        }
        fputs(open ? "" : "<polyline points=\"", f);
        /* a single sample would not be seen */
        if (!open)
            fprintf(f, "%.1f,%.1f ", x - 0.9, y);
        fprintf(f, "%.1f,%.1f ", x, y);
        open = true;
    }
    fputs(open ? "\"/>" : "", f);
}

static void
milliseconds(FILE *f, double ms)
{
    if (ms < 10)
        fprintf(f, "%.2g ms", ms);
    else if (ms < 999.5)
        fprintf(f, "%.0f ms", ms);
    else
        fprintf(f, "%.1f s", ms / 1000);
}

static void
write_curve(FILE *f, const char *name, const json_t *values, double to_ms,
            double least)
{
    double most = 0, last = -1;

    JSON_EACH(v, values) {
        double value = json_number_value(v);

        if (!json_is_number(v))
            continue;
        most = value > most ? value : most;
        last = value;
    }
    if (last < 0)
        return;
    fprintf(f,
            "<figure><svg viewBox=\"0 0 120 32\" "
            "preserveAspectRatio=\"none\" role=\"img\" "
            "aria-label=\"%s over ten minutes\">",
            name);
    write_lines(f, values, most > least ? most : least);
    fprintf(f, "</svg><figcaption>%s: ", name);
    milliseconds(f, last * to_ms);
    fputs(", at most ", f);
    milliseconds(f, most * to_ms);
    fputs(" in 10 min</figcaption></figure>", f);
}

static void
write_curves(FILE *f, const json_t *history)
{
    fputs("<div class=\"curves\">", f);
    write_curve(f, "longest wait", json_object_get(history, "stall_ms"), 1,
                100);
    write_curve(f, "probe latency", json_object_get(history, "probe_us"), 1e-3,
                1000);
    fputs("</div>\n", f);
}

/* ---- one process ------------------------------------------------------- */

/* The row of a path or a peer, whose state should be good. */
static void
write_row(FILE *f, const json_t *o, const char *head, const char *good,
          const char *more, const char *why)
{
    markup(f, "<tr><th scope=\"row\">");
    tell(f, o, head);
    markup(f, "</th><td>");
    markup_mark(f, field_is(o, "state", good) ? "pass" : "warn",
                field_text(o, "state"));
    tell(f, o, more);
    because(f, o, why);
    markup(f, "</td></tr>\n");
}

static const char *
since(const json_t *o)
{
    return field_has(o, "since_s") ? " for {since_s}" : "";
}

static void
write_paths(FILE *f, const json_t *reported)
{
    json_auto_t *lun = paths_as_shown(reported);
    const json_t *verdict = json_object_get(lun, "verdict");

    write_row(f, verdict, "local paths ", "good", since(verdict), "reason");
    JSON_EACH(path, json_object_get(lun, "paths"))
        write_row(f, path, "path <span class=\"name\">{name}</span>", "good",
                  since(path), "error");
}

static void
write_device(FILE *f, const json_t *lun)
{
    tell(f, json_object_get(lun, "registration"),
         "<tr><th scope=\"row\">registration </th><td>{state}, key {key}</td>"
         "</tr>\n");
    tell(f, lun,
         "<tr><th scope=\"row\">abandoned </th><td>{orphans} writes, "
         "{orphan_reads} reads</td></tr>\n");
}

static void
write_peers(FILE *f, const json_t *peers)
{
    size_t n = json_array_size(peers), hidden = 0, listed = 0;

    JSON_EACH(peer, peers) {
        if (n > PEERS_SHOWN && field_is(peer, "state", "ready"))
            hidden++;
        else if (listed++ < PEERS_SHOWN)
            write_row(f, peer, "peer {host}", "ready", " load {load}",
                      "reason");
    }
    if (n > PEERS_SHOWN)
        fprintf(
            f,
            "<tr><th scope=\"row\">peers </th><td>%zu of %zu ready</td></tr>\n",
            hidden, n);
}

static const json_t *
find_check(const json_t *checks, const char *source, const char *aspect,
           const char *lun)
{
    JSON_EACH(c, checks)
        if (field_is(c, "source", source) && field_is(c, "aspect", aspect) &&
            (!lun || field_is(c, "lun", lun)))
            return c;
    return NULL;
}

static void
write_plugin(FILE *f, const json_t *process, const json_t *checks,
             const json_t *history)
{
    const char *name = field_text(process, "name");
    const json_t *answer = json_object_get(process, "answer");
    const json_t *route = json_object_get(answer, "route");
    const json_t *lun = json_object_get(answer, "lun_status");

    markup_mark(f, markup_level(find_check(checks, name, "route", NULL)),
                field_text(route, "phase"));
    if (*field_text(route, "peer"))
        tell(f, route, " <small>through {peer}</small>");
    tell(f, route, "</summary>\n<p class=\"text\">for {since_s}");
    if (!field_is(route, "phase", "local") ||
        !field_is(route, "reason", "starting"))
        because(f, route, "reason");
    markup(f, "</p>\n<table>\n");
    tell(f, json_object_get(answer, "queue"),
         "<tr><th scope=\"row\">requests </th><td>{held} queued (oldest "
         "{oldest_held_ms} ms), {inflight} in flight (oldest "
         "{oldest_inflight_ms} ms), longest stall {longest_stall_ms} ms"
         "</td></tr>\n");
    write_paths(f, lun);
    write_device(f, lun);
    write_peers(f, json_object_get(answer, "peers"));
    markup(f, "</table>\n");
    write_curves(f, json_object_get(history, name));
}

static void
write_share(FILE *f, const json_t *share, const json_t *checks)
{
    const char *lun = field_text(share, "lun");

    markup(f, "<tr><th scope=\"row\"> %s</th><td>", lun);
    markup_mark(f, markup_level(find_check(checks, "proxy", "proxy", lun)),
                field_text(share, "state"));
    tell(f, share, " for {since_s}");
    because(f, share, "reason");
    JSON_EACH(s, json_object_get(share, "sessions"))
        tell(f, s, "<br>{host} <small>{client} for {age_s}</small>");
    markup(f, "</td></tr>\n");
}

static void
write_proxy(FILE *f, const json_t *process, const json_t *checks)
{
    const json_t *answer = json_object_get(process, "answer");
    bool draining = field_true(answer, "draining");

    markup_mark(f, draining ? "warn" : "pass",
                draining ? "draining" : "running");
    tell(f, answer,
         "</summary>\n<p>serves the LUNs to its peers; connections: "
         "{connections}</p>\n<table>\n");
    JSON_EACH(share, json_object_get(answer, "luns"))
        write_share(f, share, checks);
    markup(f, "</table>\n");
}

static void
write_process(FILE *f, const json_t *process, const json_t *checks,
              const json_t *history)
{
    const char *name = field_text(process, "name");

    markup(f, "<article><details id=\"process-%s\"><summary>%s ", name, name);
    if (!field_true(process, "answers")) {
        /* nothing of what it said before: that may be wrong by now */
        markup_mark(f, "unknown", "unknown");
        markup(f, "</summary>\n<p class=\"text\">%s</p>\n",
               field_text(find_check(checks, name, "process", NULL), "reason"));
    } else if (field_is(json_object_get(process, "answer"), "process",
                        "proxy")) {
        write_proxy(f, process, checks);
    } else {
        write_plugin(f, process, checks, history);
    }
    markup(f, "</details></article>\n");
}

static void
write_processes(FILE *f, const json_t *status, const json_t *history)
{
    const json_t *checks = json_object_get(status, "checks");

    markup(f, "<details id=\"processes\"><summary>Processes on host %s",
           field_text(status, "host"));
    fprintf(f, " (%zu)</summary>\n<div class=\"cards\">\n",
            json_array_size(json_object_get(status, "processes")));
    JSON_EACH(p, json_object_get(status, "processes"))
        write_process(f, p, checks, history);
    markup(f, "</div></details>\n");
}

/* ---- the page ---------------------------------------------------------- */

static const json_t *
own_status(const json_t *cluster)
{
    return json_object_get(field_find(json_object_get(cluster, "hosts"), "host",
                                      field_text(cluster, "host")),
                           "answer");
}

/* A narrow tab shows only the beginning. */
static void
write_title(FILE *f, const json_t *cluster)
{
    const char *level = markup_level(own_status(cluster));

    markup(f, "%s %s: %s – %s – detour", markup_sign(level),
           field_text(cluster, "host"), level, field_text(cluster, "cluster"));
}

static void
write_content(FILE *f, const json_t *cluster, const json_t *history)
{
    const json_t *status = own_status(cluster);

    markup(f, "<header><h1>%s</h1>", field_text(cluster, "host"));
    markup_mark(f, markup_level(status), markup_level(status));
    markup(f, "<small>cluster %s, detour %s, as of %s</small></header>\n",
           field_text(cluster, "cluster"), field_text(status, "version"),
           field_text(cluster, "time"));
    page_causes_write(f, cluster);
    if (json_array_size(json_object_get(cluster, "luns")) > 0)
        write_matrix(f, cluster);
    page_timeline_write(f, cluster);
    page_paths_write(f, status);
    write_processes(f, status, history);
}

/* returns: what follows the mark */
static const char *
write_until(FILE *f, const char *html, const char *mark)
{
    const char *at = strstr(html, mark);

    fwrite(html, 1, (size_t)(at - html), f);
    return at + strlen(mark);
}

void
page_write(FILE *f, const json_t *cluster, const json_t *history)
{
    const char *rest = write_until(f, page_html, TITLE_MARK);

    write_title(f, cluster);
    rest = write_until(f, rest, MARK);
    write_content(f, cluster, history);
    fputs(rest, f);
}

/* ---- the policy -------------------------------------------------------- */

/* "sha256-..." of what stands between begin and end in the page. */
static int
hash_of(const char *begin, const char *end, gnutls_datum_t *base64)
{
    const char *from = strstr(page_html, begin) + strlen(begin);
    unsigned char digest[32];
    const gnutls_datum_t raw = {digest, sizeof digest};

    if (gnutls_hash_fast(GNUTLS_DIG_SHA256, from,
                         (size_t)(strstr(from, end) - from), digest) < 0)
        return -ENOTSUP;
    return gnutls_base64_encode2(&raw, base64) < 0 ? -ENOMEM : 0;
}

char *
page_policy(void)
{
    gnutls_datum_t style = {NULL, 0}, script = {NULL, 0};
    char *policy = NULL;
    int err = hash_of("<style>", "</style>", &style);

    if (err == 0)
        err = hash_of("<script>", "</script>", &script);
    if (err == 0 &&
        asprintf(&policy,
                 "default-src 'none'; style-src 'sha256-%.*s'; "
                 "script-src 'sha256-%.*s'; connect-src 'self'; img-src data:; "
                 "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
                 (int)style.size, style.data, (int)script.size,
                 script.data) < 0) {
        policy = NULL;
        err = -ENOMEM;
    }
    gnutls_free(style.data);
    gnutls_free(script.data);
    errno = -err;
    return policy;
}
