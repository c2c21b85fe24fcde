/* SPDX-License-Identifier: BSD-3-Clause */
/* The life of a command: it comes, is checked, perhaps held, carried out, told.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>

#include "common/clock.h"
#include "tests/array/array.h"

#define COMMANDS_CLEARED 0x2F00
#define SERIAL_MS        10 /* until a queued command is looked at again */
#define RESET_OCCURRED   0x2903

/* ---- coming and going --------------------------------------------------- */

struct command *
command_create(struct array *a, struct talk *t, size_t out_len)
{
    struct command *c = calloc(1, sizeof(*c));

    if (!c)
        return NULL;
    if (out_len > 0 && !(c->out = calloc(1, out_len))) {
        free(c);
        return NULL;
    }
    c->out_len = out_len;
    c->talk = t;
    c->nexus = t->nexus;
    rule_answer_init(&c->answer);
    c->due_ms = CLOCK_NEVER;
    TAILQ_INSERT_TAIL(&a->commands, c, link);
    return c;
}

void
command_free(struct array *a, struct command *c)
{
    TAILQ_REMOVE(&a->commands, c, link);
    free(c->out);
    free(c->reply.data);
    free(c);
}

static void
note(struct array *a, const struct command *c, const char *result)
{
    if (c->entry + ARRAY_LOG > a->logged)
        snprintf(a->log[c->entry % ARRAY_LOG].result, sizeof(a->log->result),
                 "%s", result);
}

static void
enter(struct array *a, struct command *c)
{
    struct entry *e = &a->log[a->logged % ARRAY_LOG];

    c->entry = a->logged++;
    *e = (struct entry){.nexus = c->nexus, .lun = c->lun};
    memcpy(e->cdb, c->cdb, sizeof(e->cdb));
}

static void
tell(struct array *a, struct command *c)
{
    char text[24];
    const struct reply *r = &c->reply;

    snprintf(text, sizeof(text), "%02x", r->status);
    if (r->status == SCSI_STATUS_CHECK_CONDITION)
        snprintf(text, sizeof(text), "02:%x/%02x/%02x", r->key, r->code >> 8,
                 r->code & 0xFF);
    note(a, c, c->talk ? text : "nobody waits");
    if (c->talk)
        talk_answer(c);
    command_free(a, c);
}

/* ---- unit attentions ---------------------------------------------------- */

static void
attend(struct nexus *n, unsigned lun, uint16_t code)
{
    size_t most = sizeof(n->attentions) / sizeof(n->attentions[0]);

    for (size_t i = 0; i < n->nattentions; i++)
        if (n->attentions[i].lun == lun && n->attentions[i].code == code)
            return;
    if (n->nattentions == most)
        return;
    n->attentions[n->nattentions].lun = lun;
    n->attentions[n->nattentions++].code = code;
}

void
command_attention(struct array *a, struct nexus *n, unsigned lun, uint16_t code)
{
    struct nexus *each;

    if (n)
        attend(n, lun, code);
    else
        TAILQ_FOREACH(each, &a->nexuses, link)
            attend(each, lun, code);
}

/* SPC-4 5.14: these are answered, and clear nothing. */
static bool
ignores_attention(const uint8_t *cdb)
{
    return cdb[0] == SCSI_OPCODE_INQUIRY || cdb[0] == SCSI_OPCODE_REPORTLUNS;
}

static bool
take_attention(struct command *c)
{
    struct nexus *n = c->nexus;

    for (size_t i = 0; i < n->nattentions; i++) {
        if (n->attentions[i].lun != c->lun)
            continue;
        c->reply.status = SCSI_STATUS_CHECK_CONDITION;
        c->reply.key = SCSI_SENSE_UNIT_ATTENTION;
        c->reply.code = n->attentions[i].code;
        n->nattentions--;
        memmove(&n->attentions[i], &n->attentions[i + 1],
                (n->nattentions - i) * sizeof(n->attentions[0]));
        return true;
    }
    return false;
}

/* ---- reservations ------------------------------------------------------- */

uint32_t
command_who(const struct array *a, const struct nexus *n)
{
    const struct nexus *first;

    if (!a->by_hba && !a->by_port)
        return n->id;
    TAILQ_FOREACH(first, &a->nexuses, link) {
        if (strcmp(first->initiator, n->initiator) == 0 &&
            (a->by_hba || memcmp(first->isid, n->isid, sizeof(n->isid)) == 0))
            break;
    }
    return first->id; /* n itself is among them */
}

/* ---- carrying out ------------------------------------------------------- */

static bool
is_carried_out(const struct rule_answer *r)
{
    if (r->carry_out >= 0)
        return r->carry_out;
    return r->status <= 0 && r->response <= 0;
}

/* What a rule says about the answer, in place of what it would be. */
static void
apply_answer(struct command *c)
{
    const struct rule_answer *r = &c->answer;
    struct reply *reply = &c->reply;

    if (r->status >= 0)
        reply->status = (uint8_t)r->status;
    if (r->status == SCSI_STATUS_CHECK_CONDITION) {
        reply->key = r->sense < 0 ? 0 : (uint8_t)(r->sense >> 16);
        reply->code = r->sense < 0 ? 0 : (uint16_t)r->sense;
    }
    rule_patch(&r->data, reply->data, reply->len);
    if (r->residual > 0 && reply->len > (size_t)r->residual)
        reply->len -= (size_t)r->residual;
}

static void
carry_out(struct array *a, struct command *c)
{
    const struct rule_answer *r = &c->answer;

    rule_patch(&r->cdb, c->cdb, sizeof(c->cdb));
    if (r->residual > 0 && c->out_len >= (size_t)r->residual)
        c->out_len -= (size_t)r->residual;
    if (is_carried_out(r))
        scsi_carry_out(a, c);
    else
        c->reply.moved = c->expected;
    apply_answer(c);
    if (r->hold == RULE_HOLD_AFTER) {
        c->stage = STAGE_KNOWN;
        note(a, c, "held after");
    } else {
        tell(a, c);
    }
}

static const struct rule *
find_rule(struct array *a, const struct command *c)
{
    struct rule_event e = {.op = c->cdb[0],
                           .sa = c->cdb[1] & 0x1F,
                           .initiator = c->nexus->initiator,
                           .port = c->nexus->port + 1,
                           .lun = c->lun};

    disk_range(c, &e.lba, &e.blocks);
    return rules_match(&a->rules, &e);
}

/* It waits in the network if its connection does. */
static bool
stays_on_wire(struct command *c)
{
    if (!c->talk || c->talk->wire[0] == '\0')
        return false;
    c->stage = STAGE_WIRE;
    c->talk->mute_ms = CLOCK_NEVER;
    memcpy(c->rule, c->talk->wire, sizeof(c->rule));
    return true;
}

static bool
holds_reserve_out(const struct array *a, unsigned lun)
{
    const struct command *c;

    TAILQ_FOREACH(c, &a->commands, link)
        if (c->lun == lun && c->cdb[0] == SCSI_OPCODE_PERSISTENT_RESERVE_OUT &&
            (c->stage == STAGE_HELD || c->stage == STAGE_KNOWN))
            return true;
    return false;
}

void
command_ready(struct array *a, struct command *c)
{
    const struct volume *v;
    const struct rule *rule;

    if (stays_on_wire(c))
        return;
    if (c->lun < ARRAY_LUNS && a->reset_ms[c->lun] > clock_ms()) {
        c->stage = STAGE_QUEUED;
        c->due_ms = a->reset_ms[c->lun];
        return;
    }
    if (a->serial && holds_reserve_out(a, c->lun)) {
        c->stage = STAGE_QUEUED;
        c->due_ms = clock_ms() + SERIAL_MS;
        return;
    }
    c->due_ms = CLOCK_NEVER;
    enter(a, c);
    if (!ignores_attention(c->cdb) && take_attention(c)) {
        tell(a, c);
        return;
    }
    rule = find_rule(a, c);
    if (rule && rule->answer.hold == RULE_HOLD_WIRE && c->talk) {
        memcpy(c->talk->wire, rule->name, sizeof(c->talk->wire));
        note(a, c, "on the wire");
        stays_on_wire(c);
        return;
    }
    if (rule) {
        c->answer = rule->answer;
        memcpy(c->rule, rule->name, sizeof(c->rule));
        if (rule->answer.hold_ms > 0)
            c->due_ms = clock_ms() + (uint64_t)rule->answer.hold_ms;
    }
    v = scsi_volume_of(a, c);
    if (v && c->answer.check &&
        !reserve_allows(&v->reserve, command_who(a, c->nexus), c->cdb)) {
        c->reply.status = SCSI_STATUS_RESERVATION_CONFLICT;
        tell(a, c);
    } else if (c->answer.hold == RULE_HOLD_BEFORE) {
        c->stage = STAGE_HELD;
        note(a, c, "held");
    } else {
        carry_out(a, c);
    }
}

static void
let_go(struct array *a, struct command *c)
{
    c->answer.hold = RULE_HOLD_NOT;
    if (c->stage == STAGE_WIRE && c->talk) {
        c->talk->wire[0] = '\0';
        c->talk->mute_ms = 0;
    }
    if (c->stage == STAGE_QUEUED || c->stage == STAGE_WIRE) {
        command_ready(a, c);
    } else if (c->stage == STAGE_HELD) {
        carry_out(a, c);
    } else if (c->stage == STAGE_KNOWN) {
        tell(a, c);
    } else {
        if (c->talk)
            talk_answer_task(c->talk, c->tag, c->reply.status);
        command_free(a, c);
    }
}

/* The next one that is held for its time; NULL: none. */
static struct command *
next_due(struct array *a, uint64_t *due_ms)
{
    struct command *next = NULL;
    struct command *c;

    *due_ms = CLOCK_NEVER;
    TAILQ_FOREACH(c, &a->commands, link)
        if (c->stage != STAGE_DATA && c->due_ms < *due_ms) {
            next = c;
            *due_ms = c->due_ms;
        }
    return next;
}

uint64_t
command_release_due(struct array *a)
{
    uint64_t due_ms;
    struct command *c = next_due(a, &due_ms);

    if (c && due_ms <= clock_ms())
        let_go(a, c);
    return due_ms;
}

bool
command_is_held(const struct command *c, const char *rule, int64_t lba)
{
    uint64_t first = 0;
    uint64_t blocks = 0;

    disk_range(c, &first, &blocks);
    return c->stage != STAGE_DATA &&
           (strcmp(rule, "all") == 0 || strcmp(rule, c->rule) == 0) &&
           (lba < 0 || (uint64_t)lba - first < blocks);
}

unsigned
command_release(struct array *a, const char *rule, int64_t lba)
{
    struct command *c;
    unsigned n = 0;

    TAILQ_FOREACH(c, &a->commands, link)
        c->released = command_is_held(c, rule, lba);
    /* From the start each time, because a released command may abort others. */
    for (c = TAILQ_FIRST(&a->commands); c;) {
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it misreads TAILQ_REMOVE */
        if (!c->released) {
            c = TAILQ_NEXT(c, link);
            continue;
        }
        c->released = false;
        let_go(a, c);
        n++;
        c = TAILQ_FIRST(&a->commands);
    }
    return n;
}

/* ---- aborting ----------------------------------------------------------- */

static bool
is_meant(const struct command *c, const struct command_abort *what)
{
    return c->stage != STAGE_TASK && c->lun == what->lun &&
           (c->stage != STAGE_WIRE || what->wire) &&
           (!what->of || c->nexus == what->of) &&
           (!what->tag || c->tag == *what->tag);
}

/* SAM-5 5.6: with TAS the others are told by TASK ABORTED, else by a unit
 * attention.  A reset raises only its own. */
static void
abort_one(struct array *a, struct command *c, const struct command_abort *what)
{
    bool other = c->nexus != what->by;

    if (other && !a->tas && !what->reset)
        command_attention(a, c->nexus, c->lun, COMMANDS_CLEARED);
    if (other && a->tas && c->talk) {
        struct command told = *c;

        told.reply = (struct reply){.status = SCSI_STATUS_TASK_ABORTED};
        rule_answer_init(&told.answer);
        talk_answer(&told);
    }
    if (c->stage != STAGE_QUEUED && c->stage != STAGE_WIRE)
        note(a, c, "aborted");
    for (size_t i = 0; c->answer.again == 1 && i < a->rules.n; i++) {
        struct rule *r = &a->rules.rules[i];

        if (r->answer.again == 1 && r->count >= 0 &&
            strcmp(r->name, c->rule) == 0 && (r->lun < 0 || r->lun == c->lun))
            r->count++;
    }
    if (what->how == RULE_ABORT_LATE)
        c->talk = NULL; /* and lands when it is released */
    else
        command_free(a, c);
}

void
command_abort(struct array *a, const struct command_abort *what)
{
    struct command *c = TAILQ_FIRST(&a->commands);

    while (c && what->how != RULE_ABORT_NONE) {
        struct command *next = TAILQ_NEXT(c, link);

        if (is_meant(c, what))
            abort_one(a, c, what);
        c = next;
    }
}

static bool
has_task(const struct array *a, const struct nexus *n, uint32_t tag)
{
    const struct command *c;

    TAILQ_FOREACH(c, &a->commands, link)
        if (c->nexus == n && c->tag == tag && c->stage != STAGE_TASK)
            return true;
    return false;
}

/* Sends the response of a task management function, or holds it. */
static void
respond(struct array *a, struct talk *t, const uint8_t *header,
        const struct rule *rule, uint8_t response)
{
    uint32_t tag = scsi_get_uint32(&header[16]);
    struct command *c =
        rule && rule_holds_by_op(rule) ? command_create(a, t, 0) : NULL;

    if (!c) {
        talk_answer_task(t, tag, response);
        return;
    }
    c->stage = STAGE_TASK;
    c->tag = tag;
    c->reply.status = response;
    memcpy(c->rule, rule->name, sizeof(c->rule));
    if (rule->answer.hold_ms > 0)
        c->due_ms = clock_ms() + (uint64_t)rule->answer.hold_ms;
}

/* RFC 7143, 11.5.1 and 11.6.1. */
void
command_task(struct array *a, struct talk *t, const uint8_t *header)
{
    enum {
        COMPLETE = 0,
        NO_TASK = 1,
        NO_LUN = 2,
        NOT_SUPPORTED = 5
    };
    enum {
        ABORT_TASK = 1,
        ABORT_TASK_SET,
        CLEAR_ACA,
        CLEAR_TASK_SET,
        RESET
    };
    uint8_t function = header[1] & 0x7F;
    uint32_t tag = scsi_get_uint32(&header[20]);
    struct rule_event e = {.op = (uint16_t)(RULE_OP_TASK + function),
                           .initiator = t->nexus->initiator,
                           .port = t->port + 1,
                           .lun = header[9]};
    struct command_abort what = {.by = t->nexus, .lun = e.lun};
    const struct rule *rule = rules_match(&a->rules, &e);
    struct command noted = {
        .nexus = t->nexus, .lun = e.lun, .cdb[0] = function};
    uint8_t response = COMPLETE;

    if (!scsi_volume(a, e.lun))
        response = NO_LUN;
    else if (function == CLEAR_ACA || function > RESET || function == 0)
        response = NOT_SUPPORTED;
    else if (function == ABORT_TASK && !has_task(a, t->nexus, tag))
        response = NO_TASK;
    if (rule && rule->answer.response >= 0)
        response = (uint8_t)rule->answer.response;
    enter(a, &noted);
    if (function == ABORT_TASK || function == ABORT_TASK_SET) {
        what.of = t->nexus;
        note(a, &noted, response == COMPLETE ? "abort done" : "abort refused");
    } else {
        note(a, &noted, response == COMPLETE ? "task done" : "task refused");
    }
    if (rule)
        what.how = (enum rule_abort)rule->answer.abort;
    if (function == ABORT_TASK)
        what.tag = &tag;
    if (response == COMPLETE && !(rule && rule->answer.carry_out == 0)) {
        what.reset = function == RESET;
        command_abort(a, &what);
        if (function == RESET)
            command_attention(a, NULL, e.lun, RESET_OCCURRED);
        if (function == RESET && rule && rule_holds_by_op(rule))
            a->reset_ms[e.lun] = clock_ms() + (uint64_t)rule->answer.hold_ms;
    }
    respond(a, t, header, rule, response);
}
