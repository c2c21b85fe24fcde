/* SPDX-License-Identifier: BSD-3-Clause */
/* Takes an INI file apart, keeping the lines it came from. */
#include "common/config/config_file.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/config_text.h"

/* What is read; the rest of a file with more is not looked at. */
#define MISTAKES_MAX 20
#define SECTIONS_MAX 5000
#define LIST_MAX     32768 /* bytes of a value that spans lines */

struct reader {
    struct config_file *f;
    unsigned line;
    struct config_section *section; /* NULL: none yet, or a broken one */
    bool any_section;
    bool open_list; /* the last value ended in a comma */
};

/* A message must not be able to control a terminal. */
static void
put_escaped(FILE *to, const char *text)
{
    while (*text) {
        size_t n = config_text_control(text);

        if (n == 0)
            fputc(*text++, to);
        for (; n > 0; n--)
            fprintf(to, "\\x%02x", (unsigned char)*text++);
    }
}

static void
say(struct config_file *f, unsigned line, const char *fmt, va_list ap)
{
    char text[2048];

    if (!f->errors)
        return;
    if (vsnprintf(text, sizeof(text), fmt, ap) >= (int)sizeof(text))
        memcpy(text + sizeof(text) - 4, "...", 4);
    if (line)
        fprintf(f->errors, "%s:%u: ", f->path, line);
    else
        fprintf(f->errors, "%s: ", f->path);
    put_escaped(f->errors, text);
    fputc('\n', f->errors);
}

void
config_file_mistake(struct config_file *f, unsigned line, const char *fmt, ...)
{
    va_list ap;

    if (f->mistakes == MISTAKES_MAX)
        return;
    va_start(ap, fmt);
    say(f, line, fmt, ap);
    va_end(ap);
    if (++f->mistakes < MISTAKES_MAX)
        return;
    config_file_warning(f, 0, "too many errors: is it the right file?");
    if (!f->error)
        f->error = -EINVAL;
}

void
config_file_warning(struct config_file *f, unsigned line, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    say(f, line, fmt, ap);
    va_end(ap);
}

unsigned
config_file_line(const struct config_section *s, const char *key)
{
    for (size_t i = 0; i < s->nentries; i++)
        if (strcmp(s->entries[i].key, key) == 0)
            return s->entries[i].line;
    return s->line;
}

/* ---- words --------------------------------------------------------------- */

/* Without the blanks around it. */
static char *
trim(char *text)
{
    size_t len;

    while (isspace((unsigned char)*text))
        text++;
    len = strlen(text);
    while (len > 0 && isspace((unsigned char)text[len - 1]))
        len--;
    text[len] = '\0';
    return text;
}

/* Kinds and keys, as the tables of config_read.c have them. */
static void
spell(char *word)
{
    for (; *word; word++)
        *word = *word == '-' ? '_' : (char)tolower((unsigned char)*word);
}

char *
config_file_unquote(char *text)
{
    size_t len = strlen(text);

    if (len < 2 || (*text != '"' && *text != '\'') ||
        strchr(text + 1, *text) != text + len - 1)
        return text;
    text[len - 1] = '\0';
    return text + 1;
}

/* Cut off what follows a ';' or '#' that stands at the beginning or behind a
 * blank, outside of quotes.  Returns the comment's text, or "". */
static const char *
cut_comment(char *text)
{
    char before = ' ';

    for (char *c = text; *c; before = *c++) {
        bool word = isspace((unsigned char)before);
        char *end = NULL;

        if (word && (*c == ';' || *c == '#')) {
            *c = '\0';
            return c + 1;
        }
        if ((word || strchr("=:,", before)) && (*c == '"' || *c == '\''))
            end = strchr(c + 1, *c);
        if (end)
            c = end;
    }
    return "";
}

/* ---- sections ---------------------------------------------------------- */

static struct config_section *
add_section(struct reader *r, const char *kind, const char *name)
{
    struct config_file *f = r->f;
    struct config_section *grown =
        reallocarray(f->sections, f->nsections + 1, sizeof(*f->sections));

    if (!grown) {
        f->error = -ENOMEM;
        return NULL;
    }
    f->sections = grown;
    grown[f->nsections] = (struct config_section){kind, name, .line = r->line};
    return &f->sections[f->nsections++];
}

/* text is "[kind name]", or was meant to be. */
static void
begin_section(struct reader *r, char *text)
{
    size_t len = strlen(text);
    char *kind, *name, *rest;

    r->section = NULL;
    r->any_section = true;
    if (text[len - 1] != ']') {
        config_file_mistake(r->f, r->line, "a section ends with ']'");
        return;
    }
    text[len - 1] = '\0';
    kind = strtok_r(text + 1, " \t", &rest);
    name = strtok_r(NULL, " \t", &rest);
    if (!kind || strtok_r(NULL, " \t", &rest)) {
        config_file_mistake(r->f, r->line,
                            "a section is [WORD] or [WORD NAME]");
        return;
    }
    if (r->f->nsections == SECTIONS_MAX) {
        config_file_mistake(r->f, r->line, "more than %d sections",
                            SECTIONS_MAX);
        r->f->error = -EINVAL;
        return;
    }
    spell(kind);
    r->section = add_section(r, kind, name ? config_file_unquote(name) : "");
}

/* ---- keys and values ----------------------------------------------------- */

static void
add_entry(struct reader *r, struct config_entry e)
{
    struct config_section *s = r->section;
    struct config_entry *grown =
        reallocarray(s->entries, s->nentries + 1, sizeof(*s->entries));

    if (!grown) {
        r->f->error = -ENOMEM;
        return;
    }
    s->entries = grown;
    s->entries[s->nentries++] = e;
}

/* more stands later in the same text, so there is room for it.  The entry keeps
 * the comment that follows the end of its value. */
static void
lengthen_entry(struct reader *r, const char *more, const char *comment)
{
    struct config_entry *e = &r->section->entries[r->section->nentries - 1];
    size_t len = strlen(e->value), added = strlen(more);

    if (len + added > LIST_MAX) {
        config_file_mistake(r->f, r->line, "the list is longer than %d KiB",
                            LIST_MAX / 1024);
        r->f->error = -EINVAL;
        return;
    }
    memmove(e->value + len, more, added + 1);
    e->comment = comment;
}

/* text is "key = value" or "key: value", or was meant to be. */
static void
take_entry(struct reader *r, char *text, const char *comment)
{
    char *end = strpbrk(text, "=:");
    char *key = text, *value;

    if (!end) {
        config_file_mistake(r->f, r->line,
                            r->f->flat ? "expected KEY = VALUE"
                                       : "neither [SECTION] nor KEY = VALUE");
        return;
    }
    *end = '\0';
    key = trim(key);
    value = config_file_unquote(trim(end + 1));
    spell(key);
    if (!r->any_section)
        config_file_mistake(r->f, r->line, "the key is outside any section");
    else if (!*key || !*value)
        config_file_mistake(r->f, r->line, "the %s is missing",
                            *key ? "value" : "key");
    else if (r->section) {
        add_entry(r, (struct config_entry){key, value, comment, r->line});
        r->open_list = value[strlen(value) - 1] == ',';
    }
}

/* ---- lines --------------------------------------------------------------- */

static void
take_line(struct reader *r, char *line)
{
    bool indented = isspace((unsigned char)*line);
    const char *comment = cut_comment(line);
    char *text = trim(line);
    bool goes_on = r->open_list && indented;

    if (!*text)
        return;
    r->open_list = false;
    if (goes_on) { /* perhaps with the '[' of an IPv6 address */
        r->open_list = text[strlen(text) - 1] == ',';
        lengthen_entry(r, text, comment);
    } else if (*text == '[' && !r->f->flat) {
        begin_section(r, text);
    } else {
        take_entry(r, text, comment);
    }
}

static void
take_lines(struct reader *r, char *text, size_t len)
{
    char *end = text + len;

    while (text < end && !r->f->error) {
        char *next = memchr(text, '\n', (size_t)(end - text));

        if (!next)
            next = end; /* the last line has no end, but the NUL of the text */
        *next = '\0';
        r->line++;
        if (strlen(text) != (size_t)(next - text))
            config_file_mistake(r->f, r->line, "contains a NUL character");
        else
            take_line(r, text);
        text = next + 1;
    }
}

int
config_file_read(struct config_file *f)
{
    struct reader r = {.f = f, .any_section = f->flat};
    size_t len;

    f->error = config_text_load(f->path, &f->text, &len);
    if (f->flat)
        r.section = add_section(&r, "", "");
    if (!f->error)
        take_lines(&r, f->text, len);
    return f->error;
}

void
config_file_fini(struct config_file *f)
{
    for (size_t i = 0; i < f->nsections; i++)
        free(f->sections[i].entries);
    free(f->sections);
    free(f->text);
}
