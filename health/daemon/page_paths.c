/* SPDX-License-Identifier: BSD-3-Clause */
/* The status page's table of this host's paths. */
#include "health/daemon/page_paths.h"

#include "health/daemon/markup.h"
#include "health/judge/fields.h"
#include "health/judge/paths.h"

#define LUNS_SHOWN 4

static double
failures_of(const json_t *path)
{
    return field_number(json_object_get(path, "failures"), "hour", 0);
}

static double
all_failures(const json_t *lun)
{
    double sum = 0;

    JSON_EACH(path, json_object_get(lun, "paths"))
        sum += failures_of(path);
    return sum;
}

static size_t
bad_paths(const json_t *lun)
{
    const json_t *paths = json_object_get(lun, "paths");

    return json_array_size(paths) - field_count(paths, "state", "good");
}

static bool
is_worse(const json_t *lun, const json_t *than)
{
    if (bad_paths(lun) != bad_paths(than))
        return bad_paths(lun) > bad_paths(than);
    return all_failures(lun) > all_failures(than);
}

/* Of a LUN's processes, the one with the worst paths speaks. */
static void
add_lun(json_t *luns, const json_t *owner)
{
    json_auto_t *lun = paths_as_shown(json_object_get(owner, "lun_status"));
    const json_t *known = json_object_get(luns, field_text(owner, "lun"));

    if (json_array_size(json_object_get(lun, "paths")) > 0 &&
        (!known || is_worse(lun, known)))
        json_object_set(luns, field_text(owner, "lun"), lun);
}

enum condition {
    FAULTY,
    WAS_FAULTY,
    FAULTLESS,
    CONDITIONS,
};

static enum condition
condition_of(const json_t *lun)
{
    if (!field_is(json_object_get(lun, "verdict"), "state", "good"))
        return FAULTY;
    return all_failures(lun) > 0 ? WAS_FAULTY : FAULTLESS;
}

static void
write_path(FILE *f, const json_t *path)
{
    bool good = field_is(path, "state", "good");
    char words[200];

    field_print(words, sizeof words, "%s %s", field_text(path, "name"),
                field_text(path, "state"));
    markup(f, "<span class=\"path\" title=\"%s\">", field_text(path, "error"));
    markup_mark(f, good ? "pass" : "warn", words);
    fputs(" <small>", f);
    if (field_has(path, "since_s")) {
        fputs("for ", f);
        field_span(f, field_number(path, "since_s", -1), FIELD_SPACED);
    } else {
        markup_text(f, field_text(path, "error"));
    }
    if (failures_of(path) > 0)
        fprintf(f, ", %.0f failure%s in an hour", failures_of(path),
                failures_of(path) == 1 ? "" : "s");
    fputs("</small></span> ", f);
}

static void
write_lun(FILE *f, const char *name, const json_t *lun)
{
    double removed =
        field_number(json_object_get(lun, "verdict"), "paths_removed", 0);

    markup(f, "<tr><th scope=\"row\">%s</th><td>", name);
    JSON_EACH(path, json_object_get(lun, "paths"))
        write_path(f, path);
    if (removed > 0) {
        char words[40];

        field_print(words, sizeof words, "%.0f removed", removed);
        markup_mark(f, "warn", words);
    }
    fputs("</td></tr>\n", f);
}

static void
write_luns(FILE *f, json_t *luns, enum condition condition, size_t *written)
{
    const char *name;
    json_t *lun;

    json_object_foreach(luns, name, lun) {
        if (condition_of(lun) != condition)
            continue;
        if ((*written)++ == LUNS_SHOWN)
            fprintf(f,
                    "</table><details id=\"paths\"><summary>%zu more</summary>"
                    "<table>\n",
                    json_object_size(luns) - LUNS_SHOWN);
        write_lun(f, name, lun);
    }
}

void
page_paths_write(FILE *f, const json_t *status)
{
    json_auto_t *luns = json_object();
    size_t written = 0;

    JSON_EACH(process, json_object_get(status, "processes")) {
        const json_t *answer = json_object_get(process, "answer");

        if (!field_true(process, "answers"))
            continue;
        add_lun(luns, answer);
        JSON_EACH(share, json_object_get(answer, "luns"))
            add_lun(luns, share);
    }
    if (json_object_size(luns) == 0)
        return;
    markup(f,
           "<h2>Paths of host %s</h2>\n<div id=\"own-paths\" "
           "class=\"paths\"><table>\n",
           field_text(status, "host"));
    for (enum condition c = 0; c < CONDITIONS; c++)
        write_luns(f, luns, c, &written);
    fprintf(f, "</table>%s</div>\n", written > LUNS_SHOWN ? "</details>" : "");
}
