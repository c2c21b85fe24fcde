/* SPDX-License-Identifier: BSD-3-Clause */
/* A configuration as text again: every key, whoever set it. */
#include "common/config/config_show.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/config_value.h"

#define SOURCE_COLUMN 44 /* where "# line 12" stands */

/* ---- one value ----------------------------------------------------------- */

static int
put_text(FILE *f, const char *text)
{
    char quote = strchr(text, '"') ? '\'' : '"';

    return strpbrk(text, " \t;#'\"") ? fprintf(f, "%c%s%c", quote, text, quote)
                                     : fprintf(f, "%s", text);
}

static int
put_time(FILE *f, unsigned ms)
{
    if (ms > 0 && ms % 60000 == 0)
        return fprintf(f, "%um", ms / 60000);
    return ms % 1000 == 0 ? fprintf(f, "%us", ms / 1000)
                          : fprintf(f, "%ums", ms);
}

static int
put_addresses(FILE *f, const struct config_host *h)
{
    int n = 0;

    for (size_t i = 0; i < h->naddresses; i++)
        n += fprintf(f, "%s%s", i ? ", " : "", h->addresses[i]);
    return n;
}

static int
put_hosts(FILE *f, const struct config_lun *l)
{
    int n = 0;

    for (size_t i = 0; i < l->nhosts; i++)
        n += fprintf(f, "%s%s", i ? ", " : "", l->hosts[i]->name);
    return n;
}

/* Returns how much was written; 0: it has no value. */
static int
put_value(FILE *f, const struct config_key *k, const void *object)
{
    const void *field = (const char *)object + k->offset;

    if (k->read == config_value_number)
        return fprintf(f, "%u", *(const unsigned *)field);
    if (k->read == config_value_port)
        return fprintf(f, "%" PRIu16, *(const uint16_t *)field);
    if (k->read == config_value_time)
        return put_time(f, *(const unsigned *)field);
    if (k->read == config_value_bool)
        return fprintf(f, "%s", *(const bool *)field ? "yes" : "no");
    if (k->choices)
        return fprintf(f, "%s", k->choices->words[*(const unsigned *)field]);
    if (k->read == config_value_self)
        return fprintf(f, "%s", ((const struct config *)object)->self->name);
    if (k->read == config_value_addresses)
        return put_addresses(f, object);
    if (k->read == config_value_hosts)
        return put_hosts(f, object);
    return *(char *const *)field ? put_text(f, *(char *const *)field) : 0;
}

/* ---- sections ------------------------------------------------------------ */

struct shower {
    FILE *f;
    const struct config_file *text; /* NULL: no sources, and nothing unset */
};

static void
show_source(const struct shower *s, const struct config_section *section,
            const char *key, int column)
{
    unsigned line = section ? config_file_line(section, key) : 0;

    fprintf(s->f, "%*s# ", column < SOURCE_COLUMN ? SOURCE_COLUMN - column : 1,
            "");
    if (section && line != section->line)
        fprintf(s->f, "line %u\n", line);
    else
        fputs("default\n", s->f);
}

/* Only detour-device reads driver and ublk_deep, so a change needs no reload.
 * Nor can a reload change ublk_threads. */
static bool
is_in_digest(const struct config_key *k)
{
    return strcmp(k->name, "driver") != 0 &&
           strcmp(k->name, "ublk_deep") != 0 &&
           strcmp(k->name, "ublk_threads") != 0;
}

static void
show_section(const struct shower *s, const char *kind, size_t n,
             const char *name, const void *object)
{
    const struct config_section *section =
        s->text ? config_section(s->text, kind, n) : NULL;

    fprintf(s->f, "%s[%s%s%s]\n", strcmp(kind, "cluster") ? "\n" : "", kind,
            *name ? " " : "", name);
    for (const struct config_key *k = config_keys(kind); k->name; k++) {
        char *value = NULL;
        size_t len = 0;
        FILE *f = open_memstream(&value, &len);
        int any = f ? put_value(f, k, object) : -1;

        if (!f || fclose(f) == EOF || any < 0)
            fprintf(s->f, "# %s: out of memory\n", k->name);
        else if (any > 0 && (s->text || is_in_digest(k))) {
            int column = fprintf(s->f, "%s = %s", k->name, value);

            if (s->text)
                show_source(s, section, k->name, column);
            else
                fputs("\n", s->f);
        } else if (s->text) {
            fprintf(s->f, "# %s is not set\n", k->name);
        }
        free(value);
    }
}

static void
show_cluster(const struct shower *s, const struct config *c)
{
    show_section(s, "cluster", 0, "", c);
    for (size_t i = 0; i < c->nhosts; i++)
        show_section(s, "host", i, c->hosts[i].name, &c->hosts[i]);
    show_section(s, "self", 0, "", c);
}

void
config_show(const struct config *c, const struct config_file *text, FILE *f)
{
    const struct shower s = {f, text};

    show_cluster(&s, c);
    show_section(&s, "health", 0, "", &c->health);
    for (size_t i = 0; i < c->nluns; i++)
        show_section(&s, "lun", i, c->luns[i].name, &c->luns[i]);
}

/* ---- a number for all of it ---------------------------------------------- */

/* FNV-1a, 64 bits */
static uint64_t
digest_of(const char *text, size_t len)
{
    uint64_t h = 0xcbf29ce484222325u;

    for (size_t i = 0; i < len; i++)
        h = (h ^ (unsigned char)text[i]) * 0x100000001b3u;
    return h;
}

uint64_t
config_digest(const struct config *c, const struct config_lun *l)
{
    struct shower s = {.text = NULL};
    uint64_t digest = 0;
    char *text = NULL;
    size_t len = 0;

    s.f = open_memstream(&text, &len);
    if (!s.f)
        return 0;
    show_cluster(&s, c);
    for (size_t i = 0; i < c->nluns; i++)
        if (l ? l == &c->luns[i] : config_lun_has(&c->luns[i], c->self))
            show_section(&s, "lun", i, c->luns[i].name, &c->luns[i]);
    if (fclose(s.f) == 0)
        digest = digest_of(text, len);
    free(text);
    return digest;
}
