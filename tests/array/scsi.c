/* SPDX-License-Identifier: BSD-3-Clause */
/* What a logical unit tells of itself, and its reservations (SPC-4, SBC-3). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>

#include "tests/array/array.h"

#define REQUEST_SENSE 0x03
#define ROOM          (64u << 10) /* of an answer that is not data */

enum {
    BAD_LENGTH = 0x1A00,
    UNKNOWN_COMMAND = 0x2000,
    INVALID_FIELD = 0x2400,
    NO_LUN = 0x2500,
    NOT_READY = 0x0400, /* + the reason */
};

struct volume *
scsi_volume(struct array *a, unsigned lun)
{
    unsigned v = lun < ARRAY_LUNS ? a->luns[lun] : 0;

    return v > 0 ? &a->volumes[v - 1] : NULL;
}

struct volume *
scsi_volume_of(struct array *a, const struct command *c)
{
    int64_t v = c->answer.volume;

    if (v < 0)
        return scsi_volume(a, c->lun);
    return v > 0 && v <= a->nvolumes ? &a->volumes[v - 1] : NULL;
}

void
scsi_refuse(struct command *c, uint16_t code)
{
    c->reply.status = SCSI_STATUS_CHECK_CONDITION;
    c->reply.key = SCSI_SENSE_ILLEGAL_REQUEST;
    c->reply.code = code;
    c->reply.len = 0;
}

/* ---- INQUIRY ------------------------------------------------------------ */

static void
put_padded(uint8_t *to, const char *text, size_t len)
{
    size_t n = strnlen(text, len);

    memset(to, ' ', len);
    memcpy(to, text, n);
}

static size_t
standard_inquiry(const struct array *a, unsigned lun, uint8_t *d)
{
    d[2] = 6;    /* SPC-4 */
    d[3] = 0x12; /* HiSup, this format */
    d[4] = 31;
    d[5] = 0x10; /* implicit asymmetric access */
    d[7] = 0x02; /* CmdQue */
    put_padded(&d[8], a->vendor, 8);
    put_padded(&d[16], a->product, 16);
    if (a->lun_names)
        d[31] = (uint8_t)('0' + lun);
    put_padded(&d[32], a->revision, 4);
    return 36;
}

/* A designation descriptor of page 83h. */
static size_t
designate(uint8_t *d, uint8_t set, uint8_t kind, const uint8_t *value, size_t n)
{
    d[0] = set;
    d[1] = kind;
    d[3] = (uint8_t)n;
    memcpy(&d[4], value, n);
    return 4 + n;
}

static size_t
identification(const struct volume *v, unsigned port, uint8_t *d)
{
    uint8_t naa[16];
    uint8_t number[4] = {0, 0, 0, (uint8_t)(port + 1)};
    size_t len = 4;

    for (size_t i = 0; i < sizeof(naa); i++) {
        char digits[3] = {v->id[2 * i], v->id[2 * i + 1], '\0'};

        naa[i] = (uint8_t)strtoul(digits, NULL, 16);
    }
    len += designate(&d[len], 1, 0x03, naa, sizeof(naa));
    len += designate(&d[len], 0x51, 0x94, number, sizeof(number)); /* port */
    len += designate(&d[len], 0x51, 0x95, number, sizeof(number)); /* group */
    return len;
}

/* The length of a page, whose first four bytes the caller fills; 0: none. */
static size_t
vital_page(const struct volume *v, const struct command *c, uint8_t *d)
{
    static const uint8_t pages[] = {0x00, 0x80, 0x83, 0xB0, 0xB2};

    switch (c->cdb[2]) {
    case 0x00:
        memcpy(&d[4], pages, sizeof(pages));
        return 4 + sizeof(pages);
    case 0x80:
        memcpy(&d[4], v->id, 32);
        return 36;
    case 0x83:
        return identification(v, c->nexus->port, d);
    case 0xB0:
        scsi_set_uint32(&d[8], v->transfer ? (uint32_t)v->transfer
                                           : ARRAY_TRANSFER / VOLUME_BLOCK);
        scsi_set_uint32(&d[20], ARRAY_TRANSFER / VOLUME_BLOCK);
        scsi_set_uint32(&d[24], 16);
        scsi_set_uint64(&d[36], ARRAY_TRANSFER / VOLUME_BLOCK);
        return 64;
    case 0xB2:
        d[5] = 0xE4; /* unmaps by every command; then there are zeroes */
        d[6] = 0x02; /* thin */
        return 8;
    default:
        return 0;
    }
}

static size_t
inquiry(const struct array *a, const struct volume *v, struct command *c,
        uint8_t *d)
{
    size_t len;

    if (!v) {
        d[0] = 0x7F; /* nothing there */
        return standard_inquiry(a, c->lun, d);
    }
    if (!(c->cdb[1] & 1) && c->cdb[2] == 0)
        return standard_inquiry(a, c->lun, d);
    len = c->cdb[1] & 1 ? vital_page(v, c, d) : 0;
    if (len == 0) {
        scsi_refuse(c, INVALID_FIELD);
        return 0;
    }
    d[1] = c->cdb[2];
    scsi_set_uint16(&d[2], (uint16_t)(len - 4));
    return len;
}

/* ---- capacity, modes, ports --------------------------------------------- */

static size_t
capacity(const struct volume *v, const struct command *c, uint8_t *d)
{
    uint64_t last = v->blocks - 1;

    if (c->cdb[0] == SCSI_OPCODE_READCAPACITY10) {
        scsi_set_uint32(&d[0], last < UINT32_MAX ? (uint32_t)last : UINT32_MAX);
        scsi_set_uint32(&d[4], VOLUME_BLOCK);
        return 8;
    }
    scsi_set_uint64(&d[0], last);
    scsi_set_uint32(&d[8], VOLUME_BLOCK);
    d[14] = 0xC0; /* thin, and reads zeroes */
    return 32;
}

static size_t
mode_sense(const struct array *a, const struct volume *v, struct command *c,
           uint8_t *d)
{
    bool ten = c->cdb[0] == SCSI_OPCODE_MODESENSE10;
    uint8_t page = c->cdb[2] & 0x3F;
    bool values = c->cdb[2] >> 6 != 1; /* not: what may be changed */
    size_t len = ten ? 8 : 4;

    d[ten ? 3 : 2] = a->readonly ? 0x90 : 0x10; /* WP, DPOFUA */
    if (page == 0x08 || page == 0x3F) {
        d[len] = 0x08, d[len + 1] = 18;
        d[len + 2] = v->cached && values ? 0x04 : 0; /* WCE */
        len += 20;
    }
    if (page == 0x0A || page == 0x3F) {
        d[len] = 0x0A, d[len + 1] = 10;
        d[len + 5] = a->tas && values ? 0x40 : 0;
        len += 12;
    }
    if (len <= 8) {
        scsi_refuse(c, INVALID_FIELD);
        return 0;
    }
    if (ten)
        scsi_set_uint16(&d[0], (uint16_t)(len - 2));
    else
        d[0] = (uint8_t)(len - 1);
    return len;
}

static size_t
report_port_groups(const struct array *a, const struct command *c, uint8_t *d)
{
    size_t len = c->cdb[1] >> 5 == 1 ? 8 : 4; /* with the extended header */

    d[4] = len == 8 ? 0x10 : 0;
    for (unsigned i = 0; i < a->nports; i++, len += 12) {
        d[len] = a->ports[i].state;
        d[len + 1] = 0x8F; /* all states but offline */
        scsi_set_uint16(&d[len + 2], (uint16_t)(i + 1));
        d[len + 5] = 0x02; /* changed by itself */
        d[len + 7] = 1;
        scsi_set_uint16(&d[len + 10], (uint16_t)(i + 1));
    }
    scsi_set_uint32(&d[0], (uint32_t)(len - 4));
    return len;
}

static size_t
report_luns(const struct array *a, uint8_t *d)
{
    size_t len = 8;

    for (unsigned i = 0; i < ARRAY_LUNS; i++) {
        if (a->luns[i] == 0)
            continue;
        d[len + 1] = (uint8_t)i;
        len += 8;
    }
    scsi_set_uint32(&d[0], (uint32_t)(len - 8));
    return len;
}

/* SPC-4 5.16.2.4: what a port answers that is not active; 0: all is well. */
static uint16_t
not_ready(const struct array *a, const struct command *c)
{
    uint8_t op = c->cdb[0];
    bool always = op == SCSI_OPCODE_INQUIRY || op == SCSI_OPCODE_REPORTLUNS ||
                  op == REQUEST_SENSE || op == SCSI_OPCODE_MAINTENANCE_IN;
    bool standby = op == SCSI_OPCODE_MODESENSE6 ||
                   op == SCSI_OPCODE_MODESENSE10 ||
                   op == SCSI_OPCODE_PERSISTENT_RESERVE_IN ||
                   op == SCSI_OPCODE_PERSISTENT_RESERVE_OUT;

    switch (a->ports[c->nexus->port].state) {
    case 0x2:
        return always || standby ? 0 : NOT_READY + 0x0B;
    case 0x3:
        return always ? 0 : NOT_READY + 0x0C;
    case 0xF:
        return always ? 0 : NOT_READY + 0x0A;
    default:
        return 0;
    }
}

/* ---- reservations ------------------------------------------------------- */

static const struct nexus *
nexus_of(const struct array *a, uint32_t who)
{
    const struct nexus *n;

    TAILQ_FOREACH(n, &a->nexuses, link)
        if (n->id == who)
            return n;
    return NULL;
}

/* SPC-4 6.15.5, with the TransportID of 7.6.4.6. */
static size_t
full_status(const struct array *a, const struct reserve *r, uint8_t *d)
{
    size_t len = 8;

    scsi_set_uint32(&d[0], r->generation);
    for (size_t i = 0; i < r->n && len + 300 < ROOM; i++) {
        const struct nexus *n = nexus_of(a, r->entries[i].who);
        const uint8_t *s;
        char *name = (char *)&d[len + 28];
        size_t size;

        if (!n)
            continue;
        s = n->isid;
        size = 1 + (size_t)sprintf(name, "%s,i,0x%02x%02x%02x%02x%02x%02x",
                                   n->initiator, s[0], s[1], s[2], s[3], s[4],
                                   s[5]);
        size = (size + 3) & ~(size_t)3;
        scsi_set_uint64(&d[len], r->entries[i].key);
        if (reserve_holds(r, n->id)) {
            d[len + 12] = 0x01;
            d[len + 13] = (uint8_t)r->type;
        }
        scsi_set_uint16(&d[len + 18], (uint16_t)(n->port + 1));
        scsi_set_uint32(&d[len + 20], (uint32_t)(size + 4));
        d[len + 24] = 0x45;
        scsi_set_uint16(&d[len + 26], (uint16_t)size);
        len += 28 + size;
    }
    scsi_set_uint32(&d[4], (uint32_t)(len - 8));
    return len;
}

static size_t
reserve_read(const struct array *a, const struct volume *v, struct command *c,
             uint8_t *d)
{
    uint8_t action = c->cdb[1] & 0x1F;
    size_t len = action == SCSI_PERSISTENT_RESERVE_READ_FULL_STATUS
                     ? full_status(a, &v->reserve, d)
                     : reserve_in(&v->reserve, action, d, ROOM);

    if (len == 0)
        scsi_refuse(c, INVALID_FIELD);
    return len;
}

/* What a reservation's change means for another registrant. */
static void
spread(struct array *a, const struct command *c, const struct reserve_news *n)
{
    struct command_abort what = {
        .by = c->nexus, .lun = c->lun, .how = (enum rule_abort)c->answer.abort};
    bool aborts = n->preempted && (c->cdb[1] & 0x1F) == RESERVE_PREEMPT_ABORT &&
                  (what.how != RULE_ABORT_HOLDER || n->held);
    struct nexus *each;

    TAILQ_FOREACH(each, &a->nexuses, link) {
        if (command_who(a, each) != n->who)
            continue;
        command_attention(a, each, c->lun, n->code);
        what.of = each;
        if (aborts)
            command_abort(a, &what);
    }
}

static void
reserve_write(struct array *a, struct volume *v, struct command *c)
{
    struct reserve_result result;
    uint32_t generation = v->reserve.generation;
    size_t keys = v->reserve.n;
    struct reserve_order o = {.action = c->cdb[1] & 0x1F,
                              .scope = c->cdb[2] >> 4,
                              .type = c->cdb[2] & 0xF};

    if (c->out_len != 24 || scsi_get_uint32(&c->cdb[5]) != 24) {
        scsi_refuse(c, BAD_LENGTH);
        return;
    }
    o.key = scsi_get_uint64(&c->out[0]);
    o.action_key = scsi_get_uint64(&c->out[8]);
    o.spec_i_pt = c->out[20] & 0x08;
    o.all_tg_pt = c->out[20] & 0x04;
    o.aptpl = c->out[20] & 0x01;
    if (o.aptpl && a->no_aptpl) {
        scsi_refuse(c, INVALID_FIELD);
        return;
    }
    reserve_out(&v->reserve, command_who(a, c->nexus), &o, &result);
    if (a->skips_replace && v->reserve.n == keys)
        v->reserve.generation = generation;
    c->reply.status = result.status;
    c->reply.key = result.key;
    c->reply.code = result.code;
    for (size_t i = 0; i < result.n; i++) {
        if (result.news[i].preempted && c->entry + ARRAY_LOG > a->logged)
            a->log[c->entry % ARRAY_LOG].preempted = o.action_key;
        spread(a, c, &result.news[i]);
    }
}

/* ---- all of them -------------------------------------------------------- */

/* How much the initiator wants of an answer, by its CDB. */
static size_t
allocation(const uint8_t *cdb)
{
    switch (cdb[0]) {
    case SCSI_OPCODE_INQUIRY:
        return scsi_get_uint16(&cdb[3]);
    case REQUEST_SENSE:
    case SCSI_OPCODE_MODESENSE6:
        return cdb[4];
    case SCSI_OPCODE_MODESENSE10:
    case SCSI_OPCODE_PERSISTENT_RESERVE_IN:
        return scsi_get_uint16(&cdb[7]);
    case SCSI_OPCODE_READCAPACITY10:
        return 8;
    case SCSI_OPCODE_SERVICE_ACTION_IN:
        return scsi_get_uint32(&cdb[10]);
    default: /* REPORT LUNS, MAINTENANCE IN */
        return scsi_get_uint32(&cdb[6]);
    }
}

/* Commands with an answer of their own; its length. */
static size_t
answer(struct array *a, struct volume *v, struct command *c, uint8_t *d)
{
    uint8_t action = c->cdb[1] & 0x1F;

    switch (c->cdb[0]) {
    case SCSI_OPCODE_INQUIRY:
        return inquiry(a, v, c, d);
    case SCSI_OPCODE_REPORTLUNS:
        return report_luns(a, d);
    case REQUEST_SENSE:
        d[0] = 0x70;
        d[7] = 10;
        return 18;
    case SCSI_OPCODE_MODESENSE6:
    case SCSI_OPCODE_MODESENSE10:
        return mode_sense(a, v, c, d);
    case SCSI_OPCODE_READCAPACITY10:
        return capacity(v, c, d);
    case SCSI_OPCODE_PERSISTENT_RESERVE_IN:
        return reserve_read(a, v, c, d);
    case SCSI_OPCODE_SERVICE_ACTION_IN:
        if (action == SCSI_READCAPACITY16)
            return capacity(v, c, d);
        break;
    case SCSI_OPCODE_MAINTENANCE_IN:
        if (action == 0x0A)
            return report_port_groups(a, c, d);
        break;
    default:
        scsi_refuse(c, UNKNOWN_COMMAND);
        return 0;
    }
    scsi_refuse(c, INVALID_FIELD);
    return 0;
}

static bool
carry_out_without_data(struct array *a, struct volume *v, struct command *c)
{
    switch (c->cdb[0]) {
    case SCSI_OPCODE_TESTUNITREADY:
        return true;
    case SCSI_OPCODE_RESERVE6:
        v->reserve.old_holder = command_who(a, c->nexus);
        return true;
    case SCSI_OPCODE_RELEASE6:
        if (v->reserve.old_holder == command_who(a, c->nexus))
            v->reserve.old_holder = 0;
        return true;
    case SCSI_OPCODE_PERSISTENT_RESERVE_OUT:
        reserve_write(a, v, c);
        return true;
    default:
        return disk_carry_out(a, v, c);
    }
}

void
scsi_carry_out(struct array *a, struct command *c)
{
    struct volume *v = scsi_volume_of(a, c);
    struct reply *r = &c->reply;
    uint16_t why = not_ready(a, c);

    if (!v && c->cdb[0] != SCSI_OPCODE_INQUIRY &&
        c->cdb[0] != SCSI_OPCODE_REPORTLUNS) {
        scsi_refuse(c, NO_LUN);
        return;
    }
    if (why) {
        scsi_refuse(c, why);
        r->key = SCSI_SENSE_NOT_READY;
        return;
    }
    r->moved = c->out_len;
    if (v && carry_out_without_data(a, v, c))
        return;
    r->data = calloc(1, ROOM);
    if (!r->data) {
        r->status = SCSI_STATUS_BUSY;
        return;
    }
    r->len = answer(a, v, c, r->data);
    if (r->len > allocation(c->cdb))
        r->len = allocation(c->cdb);
    r->moved = r->len;
}
