/* SPDX-License-Identifier: BSD-3-Clause */
/* The status page's list of what is wrong, with the next steps. */
#include "health/daemon/page_causes.h"

#include "health/daemon/markup.h"
#include "health/daemon/overview_causes.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"

/* Of causes, and of one cause's steps.  More would push the matrix off the
 * first screen. */
static constexpr size_t SHOWN = 3;

static void
write_folded(FILE *f, const json_t *list,
             void (*write_one)(FILE *f, const json_t *one))
{
    size_t n = json_array_size(list);

    JSON_EACH(one, list) {
        if (one_i == SHOWN)
            fprintf(f, "<details><summary>%zu more</summary>\n", n - SHOWN);
        write_one(f, one);
    }
    if (n > SHOWN)
        fputs("</details>\n", f);
}

/* In advice, a command follows a colon or a parenthesis, and ends with its
 * clause.
 *
 * returns: the length of the command that begins at advice[at], or 0 */
static size_t
command_length(const char *advice, size_t at)
{
    static const char *const programs[] = {"detourctl ", "systemctl ",
                                           "journalctl ", "multipathd "};
    static const char *const ends[] = {" (", ")", ". ", ", "};
    const char *command = advice + at;
    size_t len = 0;

    if (at < 2 || (command[-1] != '(' && strncmp(command - 2, ": ", 2) != 0))
        return 0;
    for (size_t i = 0; i < sizeof programs / sizeof programs[0]; i++)
        if (strncmp(command, programs[i], strlen(programs[i])) == 0)
            len = strlen(command);
    for (size_t i = 0; len > 0 && i < sizeof ends / sizeof ends[0]; i++) {
        const char *end = strstr(command, ends[i]);

        if (end && end < command + len)
            len = (size_t)(end - command);
    }
    return len > 0 && command[len - 1] == '.' ? len - 1 : len;
}

static void
write_part(FILE *f, const char *text, size_t len)
{
    char part[1000];

    field_print(part, sizeof part, "%.*s", (int)len, text);
    markup_text(f, part);
}

static void
write_step(FILE *f, const json_t *step)
{
    const char *advice = field_text(step, "advice");
    char hosts[NAMES_TEXT_MAX];
    size_t written = 0;

    names_print(json_object_get(step, "hosts"), hosts);
    markup(f, "<p><strong>Next step%s%s:</strong> ", *hosts ? " on " : "",
           hosts);
    for (size_t at = 0; advice[at]; at++) {
        size_t len = at < written ? 0 : command_length(advice, at);

        if (len == 0)
            continue;
        write_part(f, advice + written, at - written);
        fputs("<code>", f);
        write_part(f, advice + at, len);
        fputs("</code>", f);
        written = at + len;
    }
    markup(f, "%s</p>", advice + written);
}

static void
write_cause(FILE *f, const json_t *cause)
{
    const json_t *about = json_object_get(cause, "about");
    const char *level = markup_level(cause);
    char names[NAMES_TEXT_MAX];

    markup(f, "<section class=\"outlook %s\"><h2>%s %s: %s</h2>", level,
           markup_sign(level),
           names_print(json_object_get(cause, "hosts"), names),
           field_text(cause, "text"));
    write_folded(f, json_object_get(cause, "steps"), write_step);
    if (json_array_size(about) > 1)
        markup(f, "<p>Affected: %s</p>", names_print(about, names));
    fputs("</section>\n", f);
}

void
page_causes_write(FILE *f, const json_t *cluster)
{
    json_auto_t *causes = overview_causes(cluster);

    fputs("<div id=\"now\">", f);
    write_folded(f, causes, write_cause);
    fputs("</div>\n", f);
}
