/* SPDX-License-Identifier: BSD-3-Clause */
/* Writes HTML in which foreign text stays text. */
#include "health/daemon/markup.h"

#include <stdarg.h>

#include "health/judge/fields.h"

/* More than any of detour's own texts has. */
#define TEXT_MAX 2000

/* Control characters and those that turn the direction of text are replaced. */
void
markup_text(FILE *f, const char *s)
{
    char cut[TEXT_MAX];

    field_print(cut, sizeof cut, "%.*s", TEXT_MAX, s);
    for (const unsigned char *p = (const unsigned char *)cut; *p; p++) {
        if (*p == '<')
            fputs("&lt;", f);
        else if (*p == '>')
            fputs("&gt;", f);
        else if (*p == '&')
            fputs("&amp;", f);
        else if (*p == '"')
            fputs("&quot;", f);
        else if (*p == '\'')
            fputs("&#39;", f);
        else if (*p < 0x20 || *p == 0x7f)
            fputc('?', f);
        else if (p[0] == 0xc2 && p[1] >= 0x80 && p[1] <= 0x9f) {
            fputc('?', f);
            p++;
        } else if (p[0] == 0xe2 &&
                   ((p[1] == 0x80 && p[2] >= 0xaa && p[2] <= 0xae) ||
                    (p[1] == 0x81 && p[2] >= 0xa6 && p[2] <= 0xa9))) {
            fputc('?', f);
            p += 2;
        } else
            fputc(*p, f);
    }
}

void
markup(FILE *f, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    for (const char *p = format; *p; p++) {
        if (p[0] == '%' && p[1] == 's') {
            markup_text(f, va_arg(ap, const char *));
            p++;
        } else {
            fputc(*p, f);
        }
    }
    va_end(ap);
}

const char *
markup_level(const json_t *o)
{
    static const char *const known[] = {"pass", "warn", "fail"};

    for (size_t i = 0; i < 3; i++)
        if (field_is(o, "status", known[i]))
            return known[i];
    return "unknown";
}

const char *
markup_sign(const char *class)
{
    static const char *const signs[][2] = {
        {"pass", "●"}, {"warn", "▲"}, {"fail", "■"}};

    for (size_t i = 0; i < 3; i++)
        if (strcmp(signs[i][0], class) == 0)
            return signs[i][1];
    return "?";
}

void
markup_mark(FILE *f, const char *class, const char *words)
{
    markup(f, "<span class=\"mark %s\">%s %s</span>", class, markup_sign(class),
           words);
}
