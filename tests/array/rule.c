/* SPDX-License-Identifier: BSD-3-Clause */
/* Rules as text, and the search for one that fits. */
#include "tests/array/rule.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NO_OP 0xFFFFu

/* ---- the words ---------------------------------------------------------- */

static const struct {
    const char *name;
    uint16_t ops[4];
} ops[] = {
    {"read", {0x88, 0x28, 0xA8, 0x08}},
    {"write", {0x8A, 0x2A, 0xAA, 0x0A}},
    {"flush", {0x91, 0x35, NO_OP, NO_OP}},
    {"same", {0x93, 0x41, NO_OP, NO_OP}},
    {"unmap", {0x42, NO_OP, NO_OP, NO_OP}},
    {"inquiry", {0x12, NO_OP, NO_OP, NO_OP}},
    {"ready", {0x00, NO_OP, NO_OP, NO_OP}},
    {"capacity", {0x9E, 0x25, NO_OP, NO_OP}},
    {"mode", {0x1A, 0x5A, NO_OP, NO_OP}},
    {"ports", {0xA3, NO_OP, NO_OP, NO_OP}},
    {"pr-in", {0x5E, NO_OP, NO_OP, NO_OP}},
    {"pr-out", {0x5F, NO_OP, NO_OP, NO_OP}},
    {"reserve", {0x16, NO_OP, NO_OP, NO_OP}},
    {"reset", {RULE_OP_TASK + 5, NO_OP, NO_OP, NO_OP}},
    {"abort", {RULE_OP_TASK + 1, RULE_OP_TASK + 2, NO_OP, NO_OP}},
    {"ping", {RULE_OP_PING, NO_OP, NO_OP, NO_OP}},
    {"login", {RULE_OP_LOGIN, NO_OP, NO_OP, NO_OP}},
};

struct name {
    const char *name;
    int64_t value;
};

static const struct name statuses[] = {
    {"good", 0x00}, {"check", 0x02},   {"busy", 0x08}, {"conflict", 0x18},
    {"full", 0x28}, {"aborted", 0x40}, {NULL, 0},
};
static const struct name holds[] = {{"before", RULE_HOLD_BEFORE},
                                    {"after", RULE_HOLD_AFTER},
                                    {"wire", RULE_HOLD_WIRE},
                                    {NULL, 0}};
static const struct name aborts[] = {{"all", RULE_ABORT_ALL},
                                     {"none", RULE_ABORT_NONE},
                                     {"holder", RULE_ABORT_HOLDER},
                                     {"late", RULE_ABORT_LATE},
                                     {NULL, 0}};
static const struct name yes_no[] = {{"yes", 1}, {"no", 0}, {NULL, 0}};
static const struct name nothing[] = {{NULL, 0}};

enum kind {
    KIND_OP,
    KIND_DECIMAL,
    KIND_HEX,
    KIND_RANGE,
    KIND_SENSE,
    KIND_PATCH,
    KIND_TEXT,
};

#define AT(field)                                                              \
    offsetof(struct rule, field), sizeof(((struct rule *)0)->field)
#define ANSWER_AT(field) AT(answer.field)

static const struct word {
    const char *word;
    enum kind kind;
    size_t at, size;
    const struct name *names; /* instead of a number */
} words[] = {
    {"op", KIND_OP, AT(ops), nothing},
    {"sa", KIND_HEX, AT(sa), nothing},
    {"port", KIND_DECIMAL, AT(port), nothing},
    {"lun", KIND_DECIMAL, AT(lun), nothing},
    {"lba", KIND_RANGE, AT(first), nothing},
    {"initiator", KIND_TEXT, AT(initiator), nothing},
    {"skip", KIND_DECIMAL, AT(skip), nothing},
    {"count", KIND_DECIMAL, AT(count), nothing},
    {"first", KIND_DECIMAL, AT(in_front), yes_no},
    {"optional", KIND_DECIMAL, AT(fired), yes_no},
    {"name", KIND_TEXT, AT(name), nothing},
    {"status", KIND_HEX, ANSWER_AT(status), statuses},
    {"sense", KIND_SENSE, ANSWER_AT(sense), nothing},
    {"format", KIND_HEX, ANSWER_AT(format), nothing},
    {"residual", KIND_DECIMAL, ANSWER_AT(residual), nothing},
    {"response", KIND_HEX, ANSWER_AT(response), nothing},
    {"address", KIND_TEXT, ANSWER_AT(address), nothing},
    {"do", KIND_DECIMAL, ANSWER_AT(carry_out), yes_no},
    {"again", KIND_DECIMAL, ANSWER_AT(again), yes_no},
    {"check", KIND_DECIMAL, ANSWER_AT(check), yes_no},
    {"cdb", KIND_PATCH, ANSWER_AT(cdb), nothing},
    {"data", KIND_PATCH, ANSWER_AT(data), nothing},
    {"volume", KIND_DECIMAL, ANSWER_AT(volume), nothing},
    {"hold", KIND_DECIMAL, ANSWER_AT(hold), holds},
    {"for", KIND_DECIMAL, ANSWER_AT(hold_ms), nothing},
    {"abort", KIND_DECIMAL, ANSWER_AT(abort), aborts},
};

/* ---- reading them ------------------------------------------------------- */

/* One number, up to *end or the text's end. */
static bool
parse_number(const char *text, int base, const char **end, int64_t *value)
{
    char *stop;

    errno = 0;
    *value = strtoll(text, &stop, base);
    if (errno || stop == text)
        return false;
    if (end)
        *end = stop;
    return end || *stop == '\0';
}

static bool
parse_value(const struct name *names, const char *text, int base,
            int64_t *value)
{
    for (; names->name; names++) {
        if (strcmp(names->name, text) == 0) {
            *value = names->value;
            return true;
        }
    }
    return parse_number(text, base, NULL, value);
}

static bool
parse_ops(const char *text, uint16_t to[4])
{
    int64_t op;

    for (size_t i = 0; i < sizeof(ops) / sizeof(ops[0]); i++) {
        if (strcmp(ops[i].name, text) == 0) {
            memcpy(to, ops[i].ops, sizeof(ops[i].ops));
            return true;
        }
    }
    if (!parse_number(text, 16, NULL, &op) || op < 0 || op > 0xFF)
        return false;
    to[0] = (uint16_t)op;
    return true;
}

static bool
parse_range(const char *text, int64_t range[2])
{
    const char *end;

    if (!parse_number(text, 10, &end, &range[0]) || range[0] < 0)
        return false;
    range[1] = range[0];
    return *end == '\0' ||
           (*end == '-' && parse_number(end + 1, 10, NULL, &range[1]) &&
            range[1] >= range[0]);
}

static bool
parse_sense(const char *text, struct rule_answer *a)
{
    unsigned key;
    unsigned asc;
    unsigned ascq;
    char rest;

    a->status = 0x02;
    if (strcmp(text, "none") == 0) {
        a->format = 0;
        return true;
    }
    if (sscanf(text, "%1x/%2x/%2x%c", &key, &asc, &ascq, &rest) != 3)
        return false;
    a->sense = (int64_t)(key << 16 | asc << 8 | ascq);
    return true;
}

static bool
parse_patch(const char *text, struct rule_patch *p)
{
    const char *hex;
    unsigned byte;

    if (!parse_number(text, 10, &hex, &p->at) || *hex++ != ':' || p->at < 0)
        return false;
    for (p->len = 0; *hex != '\0'; hex += 2) {
        if (p->len == RULE_PATCH_MAX ||
            strspn(hex, "0123456789abcdefABCDEF") < 2 ||
            sscanf(hex, "%2x", &byte) != 1)
            return false;
        p->bytes[p->len++] = (uint8_t)byte;
    }
    return p->len > 0;
}

static bool
parse_word(struct rule *r, const struct word *w, const char *value)
{
    void *at = (char *)r + w->at;

    switch (w->kind) {
    case KIND_OP:
        return parse_ops(value, at);
    case KIND_DECIMAL:
        return parse_value(w->names, value, 10, at);
    case KIND_HEX:
        return parse_value(w->names, value, 16, at);
    case KIND_RANGE:
        return parse_range(value, at);
    case KIND_SENSE:
        return parse_sense(value, &r->answer);
    case KIND_PATCH:
        return parse_patch(value, at);
    case KIND_TEXT:
        return (size_t)snprintf(at, w->size, "%s", value) < w->size;
    }
    return false;
}

static const char *
take_word(struct rule *r, char *word)
{
    char *equals = strchr(word, '=');

    for (size_t i = 0; equals && i < sizeof(words) / sizeof(words[0]); i++) {
        const struct word *w = &words[i];

        if (strlen(w->word) == (size_t)(equals - word) &&
            strncmp(w->word, word, strlen(w->word)) == 0)
            return parse_word(r, w, equals + 1) ? NULL : "value not understood";
    }
    return "unknown word";
}

void
rule_answer_init(struct rule_answer *a)
{
    *a = (struct rule_answer){.status = -1,
                              .response = -1,
                              .sense = -1,
                              .format = 0x70,
                              .residual = RULE_AS_IS,
                              .carry_out = -1,
                              .check = 1,
                              .volume = -1};
}

const char *
rules_add(struct rules *rules, char *line, const char **bad)
{
    struct rule r = {.sa = -1,
                     .port = -1,
                     .lun = -1,
                     .last = -1,
                     .count = -1,
                     .ops = {NO_OP, NO_OP, NO_OP, NO_OP}};
    char *rest = NULL;

    rule_answer_init(&r.answer);
    snprintf(r.name, sizeof(r.name), "%u", rules->made + 1);
    snprintf(r.text, sizeof(r.text), "%s", line);
    for (char *word = strtok_r(line, " ", &rest); word;
         word = strtok_r(NULL, " ", &rest)) {
        const char *why = take_word(&r, word);

        *bad = word;
        if (why)
            return why;
    }
    *bad = "rule";
    if (rules->n == RULES_MAX)
        return "too many";
    rules->made++;
    if (r.in_front)
        memmove(&rules->rules[1], &rules->rules[0], rules->n * sizeof(r));
    rules->rules[r.in_front ? 0 : rules->n] = r;
    rules->n++;
    *bad = rules->rules[r.in_front ? 0 : rules->n - 1].name;
    return NULL;
}

unsigned
rules_forget(struct rules *rules, const char *name)
{
    size_t kept = 0;
    size_t before = rules->n;

    for (size_t i = 0; i < before; i++)
        if (strcmp(name, "all") != 0 && strcmp(name, rules->rules[i].name) != 0)
            rules->rules[kept++] = rules->rules[i];
        else if (!rules->rules[i].fired)
            memcpy(rules->unfired, rules->rules[i].text, RULE_TEXT);
    rules->n = kept;
    return (unsigned)(before - kept);
}

/* ---- the search --------------------------------------------------------- */

static bool
fits_op(const struct rule *r, uint16_t op)
{
    return (r->ops[0] == NO_OP && op != RULE_OP_PING) || op == r->ops[0] ||
           op == r->ops[1] || op == r->ops[2] || op == r->ops[3];
}

static bool
fits(const struct rule *r, const struct rule_event *e)
{
    if (!fits_op(r, e->op) || (r->sa >= 0 && r->sa != e->sa) ||
        (r->port >= 0 && r->port != e->port) ||
        (r->lun >= 0 && r->lun != e->lun))
        return false;
    if (r->last >= 0 && (e->blocks == 0 || e->lba > (uint64_t)r->last ||
                         e->lba + e->blocks <= (uint64_t)r->first))
        return false;
    return r->initiator[0] == '\0' ||
           fnmatch(r->initiator, e->initiator, 0) == 0;
}

const struct rule *
rules_match(struct rules *rules, const struct rule_event *e)
{
    for (size_t i = 0; i < rules->n; i++) {
        struct rule *r = &rules->rules[i];

        if (r->count == 0 || !fits(r, e))
            continue;
        if (r->skip > 0) {
            r->skip--;
            continue;
        }
        if (r->count > 0)
            r->count--;
        r->fired = 1;
        return r;
    }
    return NULL;
}

bool
rule_holds_by_op(const struct rule *r)
{
    return r->ops[0] != NO_OP && r->answer.hold != RULE_HOLD_NOT;
}

void
rule_patch(const struct rule_patch *p, uint8_t *buf, size_t len)
{
    for (size_t i = 0; i < p->len && (size_t)p->at + i < len; i++)
        buf[(size_t)p->at + i] = p->bytes[i];
}
