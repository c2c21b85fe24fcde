/* SPDX-License-Identifier: BSD-3-Clause */
/* iSCSI as a target speaks it: one connection for each session, error recovery
 * level 0 (RFC 7143). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>

#include "common/clock.h"
#include "tests/array/array.h"

#define WINDOW 256u /* commands that an initiator may have under way */

#define FINAL 0x80

/* Flags of a SCSI Command and its response. */
#define READS     0x40
#define WRITES    0x20
#define OVERFLOW  0x04
#define UNDERFLOW 0x02

/* ---- sending ------------------------------------------------------------ */

/* A PDU at the end of what is sent: its header with the numbers that nearly all
 * have, and room for the data behind it.  NULL: no memory; then all is over. */
static uint8_t *
put_pdu(struct talk *t, enum pdu_opcode opcode, uint32_t tag, size_t len)
{
    uint8_t *h = bytes_add(&t->out, PDU_HEADER + ((len + 3) & ~(size_t)3));

    if (!h) {
        t->phase = PHASE_DEAD;
        return NULL;
    }
    h[0] = (uint8_t)opcode;
    h[1] = FINAL;
    h[5] = (uint8_t)(len >> 16);
    scsi_set_uint16(&h[6], (uint16_t)len);
    scsi_set_uint32(&h[16], tag);
    scsi_set_uint32(&h[24], t->status_sn);
    scsi_set_uint32(&h[28], t->expected_sn);
    scsi_set_uint32(&h[32], t->expected_sn + WINDOW - 1);
    return h;
}

/* Data in pieces that the initiator takes; the status comes in a PDU of its
 * own.  A burst ends with the F bit. */
static void
put_data(struct talk *t, const struct command *c, size_t len)
{
    const struct login *l = &t->login;
    size_t most = l->max_send < PDU_DATA_MAX ? l->max_send : PDU_DATA_MAX;
    uint32_t number = 0;
    size_t burst = 0;

    for (size_t at = 0, n; at < len; at += n) {
        uint8_t *h;

        n = len - at < most ? len - at : most;
        if (n > l->max_burst - burst)
            n = l->max_burst - burst;
        burst = (burst + n) % l->max_burst;
        h = put_pdu(t, PDU_DATA_IN, c->tag, n);
        if (!h)
            return;
        h[1] = at + n == len || burst == 0 ? FINAL : 0;
        scsi_set_uint32(&h[20], PDU_NO_TAG);
        scsi_set_uint32(&h[24], 0);
        scsi_set_uint32(&h[36], number++);
        scsi_set_uint32(&h[40], (uint32_t)at);
        memcpy(h + PDU_HEADER, c->reply.data + at, n);
    }
}

/* SPC-4 4.5: fixed and descriptor format; the length. */
static size_t
put_sense(const struct command *c, uint8_t sense[20])
{
    const struct reply *r = &c->reply;
    uint8_t format = (uint8_t)c->answer.format;
    bool fixed = format < 0x72;

    memset(sense, 0, 20);
    if (r->status != SCSI_STATUS_CHECK_CONDITION || format == 0)
        return 0;
    scsi_set_uint16(&sense[0], fixed ? 18 : 8);
    sense[2] = format;
    sense[fixed ? 4 : 3] = r->key;
    if (fixed)
        sense[9] = 10;
    scsi_set_uint16(&sense[fixed ? 14 : 4], r->code);
    return fixed ? 20 : 10;
}

/* What was asked for by the CDB, against what the initiator had expected; or
 * what a rule says. */
static void
put_residual(const struct command *c, uint8_t *h)
{
    int64_t rest = (int64_t)c->expected - (int64_t)c->reply.moved;

    if (c->answer.residual != RULE_AS_IS)
        rest = c->answer.residual;
    else if (c->reply.status != SCSI_STATUS_GOOD)
        rest = (int64_t)c->expected;
    if (rest != 0)
        h[1] |= rest > 0 ? UNDERFLOW : OVERFLOW;
    scsi_set_uint32(&h[44], (uint32_t)(rest < 0 ? -rest : rest));
}

void
talk_answer(const struct command *c)
{
    struct talk *t = c->talk;
    size_t len = c->reply.len < c->expected ? c->reply.len : c->expected;
    uint8_t sense[20];
    size_t sense_len = put_sense(c, sense);
    uint8_t *h;

    if (c->reply.status == SCSI_STATUS_GOOD && c->out_len == 0)
        put_data(t, c, len);
    h = put_pdu(t, PDU_RESPONSE, c->tag, sense_len);
    if (!h)
        return;
    t->status_sn++;
    h[2] = c->answer.response > 0 ? (uint8_t)c->answer.response : 0;
    h[3] = c->reply.status;
    put_residual(c, h);
    memcpy(h + PDU_HEADER, sense, sense_len);
}

/* ---- commands and their data -------------------------------------------- */

static void
ask_for_data(struct array *a, struct command *c)
{
    struct talk *t = c->talk;
    size_t len = c->out_len - c->got;
    uint8_t *h;

    if (len == 0) {
        command_ready(a, c);
        return;
    }
    if (len > t->login.max_burst)
        len = t->login.max_burst;
    h = put_pdu(t, PDU_R2T, c->tag, 0);
    if (!h)
        return;
    scsi_set_uint32(&h[20], c->transfers + 1);
    scsi_set_uint32(&h[36], c->transfers++);
    scsi_set_uint32(&h[40], (uint32_t)c->got);
    scsi_set_uint32(&h[44], (uint32_t)len);
}

/* Data comes in order, as was agreed. */
static bool
take_data(struct array *a, struct command *c, const struct pdu *p, size_t at)
{
    if (at != c->got || p->len > c->out_len - c->got)
        return false;
    if (p->len > 0)
        memcpy(c->out + c->got, p->data, p->len);
    c->got += p->len;
    if ((p->header[1] & FINAL) || c->got == c->out_len)
        ask_for_data(a, c);
    return true;
}

static bool
take_command(struct array *a, struct talk *t, const struct pdu *p)
{
    const uint8_t *h = p->header;
    size_t expected = scsi_get_uint32(&h[20]);
    bool writes = h[1] & WRITES;
    struct command *c;

    if (!t->nexus || (writes && expected > ARRAY_TRANSFER))
        return false;
    c = command_create(a, t, writes ? expected : 0);
    if (!c)
        return false;
    c->tag = scsi_get_uint32(&h[16]);
    c->lun = (h[8] & 0x3Fu) << 8 | h[9];
    c->expected = h[1] & (READS | WRITES) ? expected : 0;
    memcpy(c->cdb, &h[32], sizeof(c->cdb));
    return take_data(a, c, p, 0);
}

static bool
take_data_out(struct array *a, struct talk *t, const struct pdu *p)
{
    uint32_t tag = scsi_get_uint32(&p->header[16]);
    struct command *c;

    TAILQ_FOREACH(c, &a->commands, link)
        if (c->talk == t && c->tag == tag && c->stage == STAGE_DATA)
            return take_data(a, c, p, scsi_get_uint32(&p->header[40]));
    return true; /* of a command that was aborted */
}

/* ---- the other PDUs ----------------------------------------------------- */

static void
take_nop(struct array *a, struct talk *t, const struct pdu *p)
{
    struct rule_event e = {.op = RULE_OP_PING,
                           .initiator = t->login.initiator,
                           .port = t->port + 1};
    const struct rule *rule = rules_match(&a->rules, &e);
    uint32_t tag = scsi_get_uint32(&p->header[16]);
    uint8_t *h;

    if (tag == PDU_NO_TAG)
        return;
    if (rule && t->wire[0] == '\0')
        t->mute_ms = clock_ms() + (uint64_t)rule->answer.hold_ms;
    h = put_pdu(t, PDU_NOP_IN, tag, p->len);
    if (!h)
        return;
    t->status_sn++;
    scsi_set_uint32(&h[20], PDU_NO_TAG);
    if (p->len > 0)
        memcpy(h + PDU_HEADER, p->data, p->len);
}

void
talk_answer_task(struct talk *t, uint32_t tag, uint8_t response)
{
    uint8_t *h = put_pdu(t, PDU_TASK_RESPONSE, tag, 0);

    if (!h)
        return;
    t->status_sn++;
    h[2] = response;
}

static void
put_text(struct talk *t, uint8_t *h, const struct pdu_text *text)
{
    if (!h)
        return;
    t->status_sn++;
    memcpy(h + PDU_HEADER, text->buf, text->len);
}

/* SendTargets: each target once, with all of its addresses. */
static void
take_text(const struct array *a, struct talk *t, const struct pdu *p)
{
    struct pdu_text text = {.len = 0};
    uint8_t *h;

    for (unsigned i = 0; i < a->nports; i++) {
        const char *name = a->ports[i].target;
        bool first = true;

        for (unsigned j = 0; j < i; j++)
            first &= strcmp(a->ports[j].target, name) != 0;
        if (!first)
            continue;
        pdu_text_add(&text, "TargetName", name);
        for (unsigned j = i; j < a->nports; j++) {
            char address[80];

            snprintf(address, sizeof(address), "%s,%u", a->ports[j].address,
                     j + 1);
            if (strcmp(a->ports[j].target, name) == 0)
                pdu_text_add(&text, "TargetAddress", address);
        }
    }
    h = put_pdu(t, PDU_TEXT_RESPONSE, scsi_get_uint32(&p->header[16]),
                text.len);
    if (h)
        scsi_set_uint32(&h[20], PDU_NO_TAG);
    put_text(t, h, &text);
}

static void
take_logout(struct talk *t, const struct pdu *p)
{
    uint8_t *h =
        put_pdu(t, PDU_LOGOUT_RESPONSE, scsi_get_uint32(&p->header[16]), 0);

    if (h)
        t->phase = PHASE_CLOSING;
}

static void
reject(struct talk *t, const struct pdu *p)
{
    uint8_t *h = put_pdu(t, PDU_REJECT, PDU_NO_TAG, PDU_HEADER);

    if (!h)
        return;
    t->status_sn++;
    h[2] = 0x05; /* command not supported */
    memcpy(h + PDU_HEADER, p->header, PDU_HEADER);
}

/* ---- login -------------------------------------------------------------- */

/* The nexus of an initiator port and a target port: known again by name and
 * ISID.  A session that still has it ends (RFC 7143, 6.3.5). */
static struct nexus *
find_nexus(struct array *a, struct talk *t, const uint8_t *isid)
{
    struct command_abort what = {.how = RULE_ABORT_ALL, .wire = true};
    struct nexus *n;

    TAILQ_FOREACH(n, &a->nexuses, link)
        if (n->port == t->port && memcmp(n->isid, isid, 6) == 0 &&
            strcmp(n->initiator, t->login.initiator) == 0)
            break;
    if (n) {
        if (n->talk)
            n->talk->phase = PHASE_DEAD;
        what.by = what.of = n;
        for (what.lun = 0; what.lun < ARRAY_LUNS; what.lun++)
            command_abort(a, &what);
        return n;
    }
    n = calloc(1, sizeof(*n));
    if (!n)
        return NULL;
    n->id = TAILQ_EMPTY(&a->nexuses)
                ? 1
                : TAILQ_LAST(&a->nexuses, nexus_list)->id + 1;
    memcpy(n->initiator, t->login.initiator, sizeof(n->initiator));
    memcpy(n->isid, isid, 6);
    n->port = t->port;
    TAILQ_INSERT_TAIL(&a->nexuses, n, link);
    for (unsigned lun = 0; lun < ARRAY_LUNS; lun++)
        if (a->luns[lun] > 0)
            command_attention(a, n, lun, a->power_on ? 0x2901 : 0x2900);
    return n;
}

/* Status class and detail; RFC 7143, 11.13.5. */
static uint16_t
judge_login(struct array *a, struct talk *t, struct pdu_text *answers)
{
    enum {
        SUCCESS = 0,
        NOT_FOUND = 0x0203,
        MISSING = 0x0207
    };
    const struct port *port = &a->ports[t->port];
    struct rule_event e = {.op = RULE_OP_LOGIN,
                           .initiator = t->login.initiator,
                           .port = t->port + 1};
    const struct rule *rule;

    if (t->login.initiator[0] == '\0')
        return MISSING;
    if (t->login.discovery)
        return SUCCESS;
    if (strcmp(t->login.target, port->target) != 0)
        return NOT_FOUND;
    rule = rules_match(&a->rules, &e);
    if (rule && rule_holds_by_op(rule))
        t->mute_ms = clock_ms() + (uint64_t)rule->answer.hold_ms;
    if (!rule || rule->answer.response < 0)
        return SUCCESS;
    if (rule->answer.address[0] != '\0')
        pdu_text_add(answers, "TargetAddress", rule->answer.address);
    return (uint16_t)rule->answer.response;
}

static bool
enter_full(struct array *a, struct talk *t, const uint8_t *isid)
{
    if (!t->login.discovery) {
        t->nexus = find_nexus(a, t, isid);
        if (!t->nexus)
            return false;
        t->nexus->talk = t;
    }
    t->phase = PHASE_FULL;
    return true;
}

static bool
take_login(struct array *a, struct talk *t, const struct pdu *p)
{
    const uint8_t *h = p->header;
    struct pdu_text offered;
    struct pdu_text answers = {.len = 0};
    bool first = t->login.initiator[0] == '\0';
    bool transit = h[1] & 0x80;
    bool ends = transit && (h[1] & 0x03) == 3;
    uint16_t status = 0;
    uint8_t *r;

    if (pdu_opcode(p) != PDU_LOGIN || (h[1] & 0x40) ||
        pdu_text_set(&offered, p->data, p->len) < 0 ||
        login_negotiate(&t->login, &offered, &answers) < 0)
        return false;
    t->expected_sn = scsi_get_uint32(&h[24]); /* immediate: does not count */
    if (first)
        status = judge_login(a, t, &answers);
    if (first && !t->login.discovery && status == 0) {
        char group[8];

        snprintf(group, sizeof(group), "%u", t->port + 1);
        pdu_text_add(&answers, "TargetPortalGroupTag", group);
    }
    if (status == 0 && ends && !enter_full(a, t, &h[8]))
        return false;
    r = put_pdu(t, PDU_LOGIN_RESPONSE, scsi_get_uint32(&h[16]), answers.len);
    if (!r)
        return false;
    r[1] = h[1];
    memcpy(&r[8], &h[8], 8);
    if (ends)
        scsi_set_uint16(&r[14], 1); /* TSIH */
    scsi_set_uint16(&r[36], status);
    put_text(t, r, &answers);
    if (status != 0)
        t->phase = PHASE_CLOSING;
    return true;
}

/* ---- all of them -------------------------------------------------------- */

static bool
take(struct array *a, struct talk *t, const struct pdu *p)
{
    if (t->phase == PHASE_LOGIN)
        return take_login(a, t, p);
    if (!(p->header[0] & 0x40) && pdu_opcode(p) != PDU_DATA_OUT)
        t->expected_sn = scsi_get_uint32(&p->header[24]) + 1;
    switch (pdu_opcode(p)) {
    case PDU_COMMAND:
        return take_command(a, t, p);
    case PDU_DATA_OUT:
        return take_data_out(a, t, p);
    case PDU_NOP_OUT:
        take_nop(a, t, p);
        return true;
    case PDU_TASK:
        if (t->nexus && t->wire[0] == '\0')
            command_task(a, t, p->header);
        return t->nexus;
    case PDU_TEXT:
        take_text(a, t, p);
        return true;
    case PDU_LOGOUT:
        take_logout(t, p);
        return true;
    default:
        reject(t, p);
        return true;
    }
}

void
talk_take(struct array *a, struct talk *t)
{
    struct pdu p;
    size_t used = 0;
    ssize_t n = 0;

    while (t->phase <= PHASE_FULL) {
        n = pdu_take(&p, t->in.bytes + used, t->in.len - used);
        if (n <= 0)
            break;
        used += (size_t)n;
        if (!take(a, t, &p))
            n = -1;
        if (n < 0)
            break;
    }
    if (n < 0)
        t->phase = PHASE_DEAD;
    bytes_drop(&t->in, used);
}

void
talk_gone(struct array *a, struct talk *t)
{
    struct command *c = TAILQ_FIRST(&a->commands);

    while (c) {
        struct command *next = TAILQ_NEXT(c, link);

        if (c->talk == t) {
            c->talk = NULL;
            if (c->stage == STAGE_DATA)
                command_free(a, c);
        }
        c = next;
    }
    if (t->nexus && t->nexus->talk == t)
        t->nexus->talk = NULL;
}
