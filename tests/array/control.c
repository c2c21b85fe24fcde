/* SPDX-License-Identifier: BSD-3-Clause */
/* What a test says to the array while it runs: a line for each word, on a Unix
 * socket.  The answer is any number of lines, and "ok" or "error: WHY". */
#include <ctype.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/array/array.h"

#define LINE 1024u
#define ARGS 4

#define RESET_OCCURRED   0x2900
#define ACCESS_CHANGED   0x2A06
#define CAPACITY_CHANGED 0x2A09

/* A word with its arguments; missing ones are empty. */
struct say {
    struct array *a;
    struct talk *t;
    char *rest; /* all of them */
    const char *args[ARGS];
};

static void __attribute__((format(printf, 2, 3)))
print(const struct say *s, const char *fmt, ...)
{
    char line[LINE];
    va_list ap;
    uint8_t *to;
    int n;

    va_start(ap, fmt);
    n = vsnprintf(line, sizeof(line), fmt, ap);
    va_end(ap);
    if (n < 0)
        return;
    if ((size_t)n >= sizeof(line))
        n = sizeof(line) - 1;
    to = bytes_add(&s->t->out, (size_t)n);
    if (to)
        memcpy(to, line, (size_t)n);
}

static bool
read_number(const char *text, int base, uint64_t max, uint64_t *value)
{
    char *end;

    *value = strtoull(text, &end, base);
    return end != text && *end == '\0' && *value <= max;
}

/* ASC/ASCQ */
static bool
read_code(const char *text, uint16_t *code)
{
    unsigned asc;
    unsigned ascq;
    char rest;

    if (sscanf(text, "%2x/%2x%c", &asc, &ascq, &rest) != 2)
        return false;
    *code = (uint16_t)(asc << 8 | ascq);
    return true;
}

/* A LUN that has a volume; text may be empty: LUN 1. */
static struct volume *
read_lun(struct array *a, const char *text, unsigned *lun)
{
    uint64_t n = 1;

    if (text[0] != '\0' && !read_number(text, 10, ARRAY_LUNS - 1, &n))
        return NULL;
    *lun = (unsigned)n;
    return scsi_volume(a, *lun);
}

/* ---- the words; each returns NULL, or what is wrong --------------------- */

static const char *
say_rule(const struct say *s)
{
    const char *bad = "";
    const char *why = rules_add(&s->a->rules, s->rest, &bad);

    if (why)
        print(s, "%s: %s\n", bad, why);
    else
        print(s, "%s\n", bad);
    return why;
}

static const char *
say_forget(const struct say *s)
{
    return rules_forget(&s->a->rules, s->args[0]) > 0 ||
                   strcmp(s->args[0], "all") == 0
               ? NULL
               : "no such rule";
}

static const char *
say_unfired(const struct say *s)
{
    const struct rules *rules = &s->a->rules;

    if (rules->unfired[0])
        print(s, "%s\n", rules->unfired);
    for (size_t i = 0; i < rules->n; i++)
        if (!rules->rules[i].fired)
            print(s, "%s\n", rules->rules[i].text);
    return NULL;
}

/* [RULE [LBA]] */
static const char *
read_held(const struct say *s, const char **rule, int64_t *lba)
{
    uint64_t n = 0;

    if (s->args[1][0] && !read_number(s->args[1], 10, INT64_MAX, &n))
        return "wanted: [RULE [LBA]]";
    *rule = s->args[0][0] ? s->args[0] : "all";
    *lba = s->args[1][0] ? (int64_t)n : -1;
    return NULL;
}

static const char *
say_release(const struct say *s)
{
    const char *rule;
    int64_t lba;
    const char *why = read_held(s, &rule, &lba);

    if (!why)
        print(s, "%u\n", command_release(s->a, rule, lba));
    return why;
}

static const char *
say_held(const struct say *s)
{
    const struct command *c;
    const char *rule;
    int64_t lba;
    const char *why = read_held(s, &rule, &lba);
    unsigned n = 0;

    if (why)
        return why;
    TAILQ_FOREACH(c, &s->a->commands, link)
        n += command_is_held(c, rule, lba);
    print(s, "%u\n", n);
    return NULL;
}

static const char *
say_durable(const struct say *s)
{
    uint8_t block[VOLUME_BLOCK];
    uint64_t lba;
    struct volume *v = &s->a->volumes[0];

    if (!read_number(s->args[0], 10, v->blocks - 1, &lba))
        return "wanted: LBA";
    if (volume_read_durable(v, lba, block))
        return "the file fails";
    for (size_t i = 0; i < 16; i++)
        print(s, "%02x", block[i]);
    print(s, "\n");
    return NULL;
}

static const char *
say_attention(const struct say *s)
{
    uint16_t code;
    unsigned lun;

    if (!read_code(s->args[0], &code) || !read_lun(s->a, s->args[1], &lun))
        return "wanted: ASC/ASCQ [LUN]";
    command_attention(s->a, NULL, lun, code);
    return NULL;
}

static const char *
say_map(const struct say *s)
{
    uint64_t lun;
    uint64_t volume;
    uint16_t code = 0;

    if (!read_number(s->args[0], 10, ARRAY_LUNS - 1, &lun) ||
        !read_number(s->args[1], 10, s->a->nvolumes, &volume) ||
        (s->args[2][0] && !read_code(s->args[2], &code)))
        return "wanted: LUN VOLUME [ASC/ASCQ]";
    s->a->luns[lun] = (unsigned)volume;
    if (code)
        command_attention(s->a, NULL, (unsigned)lun, code);
    return NULL;
}

static const char *
say_grow(const struct say *s)
{
    unsigned lun;
    struct volume *v = read_lun(s->a, s->args[0], &lun);

    if (!v)
        return "no such LUN";
    if (volume_grow(v))
        return "the file fails, or has shrunk";
    command_attention(s->a, NULL, lun, CAPACITY_CHANGED);
    return NULL;
}

static const char *
say_lose(const struct say *s)
{
    uint64_t key = 0;
    unsigned lun;
    struct volume *v = read_lun(s->a, "", &lun);
    struct nexus *n;

    if (strcmp(s->args[0], "attentions") == 0) {
        TAILQ_FOREACH(n, &s->a->nexuses, link)
            if (s->args[1][0] ? fnmatch(s->args[1], n->initiator, 0) == 0
                              : !n->talk)
                n->nattentions = 0;
        return NULL;
    }
    if (v && strcmp(s->args[0], "cache") == 0)
        return volume_lose_cache(v) ? "the file fails" : NULL;
    if (!v || strcmp(s->args[0], "keys") != 0 ||
        (s->args[1][0] && !read_number(s->args[1], 16, UINT64_MAX, &key)))
        return "wanted: attentions [INITIATOR], cache, or keys [KEY]";
    reserve_forget(&v->reserve, key);
    return NULL;
}

static const char *
say_port(const struct say *s)
{
    uint64_t port;
    uint64_t state;

    if (!read_number(s->args[0], 10, s->a->nports, &port) || port == 0 ||
        !read_number(s->args[1], 16, 0xF, &state))
        return "wanted: PORT STATE";
    s->a->ports[port - 1].state = (uint8_t)state;
    for (unsigned lun = 0; lun < ARRAY_LUNS; lun++)
        if (s->a->luns[lun] > 0)
            command_attention(s->a, NULL, lun, ACCESS_CHANGED);
    return NULL;
}

static const char *
say_reboot(const struct say *s)
{
    uint64_t port;
    struct nexus *n;

    if (!read_number(s->args[0], 10, s->a->nports, &port) || port == 0)
        return "wanted: PORT";
    TAILQ_FOREACH(n, &s->a->nexuses, link) {
        for (unsigned lun = 0; n->port + 1 == port && lun < ARRAY_LUNS; lun++) {
            struct command_abort all = {
                .by = n, .of = n, .lun = lun, .wire = true};

            command_abort(s->a, &all);
            if (s->a->luns[lun] > 0)
                command_attention(s->a, n, lun, RESET_OCCURRED);
        }
    }
    return NULL;
}

static const char *
say_retire(const struct say *s)
{
    const char *why = "no such initiator";
    struct nexus *n;

    TAILQ_FOREACH(n, &s->a->nexuses, link) {
        if (fnmatch(s->args[0], n->initiator, 0) != 0)
            continue;
        n->isid[0] = 0xFF; /* a reserved format: RFC 7143, 11.12.5 */
        why = NULL;
    }
    return why;
}

static const char *
say_keys(const struct say *s)
{
    unsigned lun;
    const struct volume *v = read_lun(s->a, s->args[0], &lun);

    if (!v)
        return "no such LUN";
    for (size_t i = 0; i < v->reserve.n; i++)
        print(s, "%016" PRIx64 "%s\n", v->reserve.entries[i].key,
              reserve_holds(&v->reserve, v->reserve.entries[i].who) ? " holds"
                                                                    : "");
    return NULL;
}

/* NUMBER INITIATOR PORT LUN CDB ANSWER */
static const char *
say_log(const struct say *s)
{
    const struct array *a = s->a;
    uint64_t from = 0;

    if (s->args[0][0] && !read_number(s->args[0], 10, UINT64_MAX, &from))
        return "wanted: [FROM]";
    if (a->logged > ARRAY_LOG && from < a->logged - ARRAY_LOG)
        from = a->logged - ARRAY_LOG;
    for (; from < a->logged; from++) {
        const struct entry *e = &a->log[from % ARRAY_LOG];
        char cdb[33];

        for (size_t i = 0; i < sizeof(e->cdb); i++)
            snprintf(&cdb[2 * i], 3, "%02x", e->cdb[i]);
        print(s, "%" PRIu64 " %s %u %u %s %s\n", from, e->nexus->initiator,
              e->nexus->port + 1, e->lun, cdb, e->result);
    }
    return NULL;
}

static const char *
say_preempts(const struct say *s)
{
    const struct array *a = s->a;
    uint64_t from = a->logged > ARRAY_LOG ? a->logged - ARRAY_LOG : 0;

    for (; from < a->logged; from++) {
        const struct entry *e = &a->log[from % ARRAY_LOG];

        if (e->preempted)
            print(s, "%" PRIu64 " %s %016" PRIx64 "\n", from,
                  e->nexus->initiator, e->preempted);
    }
    return NULL;
}

/* What can be set: text of so many bytes, or a switch. */
static const struct setting {
    const char *name;
    size_t at, size; /* size 0: a switch */
} settings[] = {
    {"vendor", offsetof(struct array, vendor), 9},
    {"product", offsetof(struct array, product), 17},
    {"revision", offsetof(struct array, revision), 5},
    {"power-on", offsetof(struct array, power_on), 0},
    {"no-aptpl", offsetof(struct array, no_aptpl), 0},
    {"serial", offsetof(struct array, serial), 0},
    {"lun-names", offsetof(struct array, lun_names), 0},
    {"skips-replace", offsetof(struct array, skips_replace), 0},
    {"tas", offsetof(struct array, tas), 0},
    {"by-port", offsetof(struct array, by_port), 0},
    {"by-hba", offsetof(struct array, by_hba), 0},
    {"readonly", offsetof(struct array, readonly), 0},
};

static const char *
set_volume(const struct say *s)
{
    uint64_t volume;
    struct volume *v;

    if (!read_number(s->args[1], 10, s->a->nvolumes, &volume) || volume == 0)
        return "no such volume";
    v = &s->a->volumes[volume - 1];
    if (strcmp(s->args[0], "cached") == 0) {
        v->cached = strcmp(s->args[2], "on") == 0;
        volume_flush(v, 0, v->blocks);
        return NULL;
    }
    if (strcmp(s->args[0], "transfer") == 0)
        return read_number(s->args[2], 10, ARRAY_TRANSFER / VOLUME_BLOCK,
                           &v->transfer)
                   ? NULL
                   : "wanted: BLOCKS";
    if (strlen(s->args[2]) != 32 ||
        strspn(s->args[2], "0123456789abcdef") != 32)
        return "wanted: 32 hexadecimal digits";
    memcpy(v->id, s->args[2], 32);
    return NULL;
}

static const char *
say_set(const struct say *s)
{
    const char *value = s->args[1];

    if (strcmp(s->args[0], "id") == 0 || strcmp(s->args[0], "cached") == 0 ||
        strcmp(s->args[0], "transfer") == 0)
        return set_volume(s);
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        const struct setting *set = &settings[i];
        char *at = (char *)s->a + set->at;
        uint32_t on = strcmp(value, "on") == 0;

        if (strcmp(set->name, s->args[0]) != 0)
            continue;
        if (set->size > 0)
            return (size_t)snprintf(at, set->size, "%s", value) < set->size
                       ? NULL
                       : "too long";
        if (!on && strcmp(value, "off") != 0)
            return "wanted: on, or off";
        memcpy(at, &on, sizeof(on));
        return NULL;
    }
    return "no such setting";
}

static const struct {
    const char *word;
    const char *(*say)(const struct say *s);
} sayings[] = {
    {"rule", say_rule},       {"forget", say_forget},
    {"release", say_release}, {"held", say_held},
    {"durable", say_durable}, {"attention", say_attention},
    {"map", say_map},         {"lose", say_lose},
    {"port", say_port},       {"keys", say_keys},
    {"log", say_log},         {"set", say_set},
    {"grow", say_grow},       {"preempts", say_preempts},
    {"reboot", say_reboot},   {"retire", say_retire},
    {"unfired", say_unfired},
};

/* ---- lines -------------------------------------------------------------- */

static void
take_line(struct array *a, struct talk *t, char *line)
{
    struct say s = {.a = a, .t = t, .args = {"", "", "", ""}};
    char *word = strsep(&line, " ");
    const char *why = "unknown word";
    char copy[LINE];
    char *rest = copy;

    s.rest = line ? line : word + strlen(word);
    snprintf(copy, sizeof(copy), "%s", s.rest);
    for (size_t i = 0; i < ARGS && rest; i++)
        s.args[i] = strsep(&rest, " ");
    for (size_t i = 0; i < sizeof(sayings) / sizeof(sayings[0]); i++)
        if (strcmp(word, sayings[i].word) == 0)
            why = sayings[i].say(&s);
    if (why)
        print(&s, "error: %s\n", why);
    else
        print(&s, "ok\n");
}

void
control_take(struct array *a, struct talk *t)
{
    char line[LINE];
    const uint8_t *end;

    while (t->in.len > 0 &&
           (end = memchr(t->in.bytes, '\n', t->in.len)) != NULL) {
        size_t len = (size_t)(end - t->in.bytes);

        if (len >= sizeof(line))
            break;
        memcpy(line, t->in.bytes, len);
        line[len] = '\0';
        bytes_drop(&t->in, len + 1);
        take_line(a, t, line);
    }
    if (t->in.len >= sizeof(line))
        t->phase = PHASE_DEAD; /* no line is so long */
}
