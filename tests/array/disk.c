/* SPDX-License-Identifier: BSD-3-Clause */
/* Commands that read, write and flush blocks (SBC-3). */
#include <stdlib.h>
#include <string.h>

#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>

#include "tests/array/array.h"

#define FUA              0x08
#define LBA_OUT_OF_RANGE 0x2100
#define INVALID_FIELD    0x2400
#define WRITE_PROTECTED  0x2700
#define INVALID_LIST     0x2600
#define CHUNK            128u /* blocks written at once */
#define INTERNAL_FAILURE 0x4400

enum verb {
    VERB_READ,
    VERB_WRITE,
    VERB_SAME,
    VERB_FLUSH,
    VERB_UNMAP,
    VERB_VERIFY,
};

/* Where its numbers stand in the CDB. */
static const struct shape {
    uint8_t opcode;
    enum verb verb;
    uint8_t lba, lba_bytes, blocks, blocks_bytes;
} shapes[] = {
    {SCSI_OPCODE_READ10, VERB_READ, 2, 4, 7, 2},
    {SCSI_OPCODE_READ12, VERB_READ, 2, 4, 6, 4},
    {SCSI_OPCODE_READ16, VERB_READ, 2, 8, 10, 4},
    {SCSI_OPCODE_WRITE10, VERB_WRITE, 2, 4, 7, 2},
    {SCSI_OPCODE_WRITE12, VERB_WRITE, 2, 4, 6, 4},
    {SCSI_OPCODE_WRITE16, VERB_WRITE, 2, 8, 10, 4},
    {SCSI_OPCODE_WRITE_SAME10, VERB_SAME, 2, 4, 7, 2},
    {SCSI_OPCODE_WRITE_SAME16, VERB_SAME, 2, 8, 10, 4},
    {SCSI_OPCODE_SYNCHRONIZECACHE10, VERB_FLUSH, 2, 4, 7, 2},
    {SCSI_OPCODE_SYNCHRONIZECACHE16, VERB_FLUSH, 2, 8, 10, 4},
    {SCSI_OPCODE_VERIFY10, VERB_VERIFY, 2, 4, 7, 2},
    {SCSI_OPCODE_VERIFY16, VERB_VERIFY, 2, 8, 10, 4},
    {SCSI_OPCODE_UNMAP, VERB_UNMAP, 0, 0, 0, 0},
};

static const struct shape *
shape_of(const uint8_t *cdb)
{
    for (size_t i = 0; i < sizeof(shapes) / sizeof(shapes[0]); i++)
        if (shapes[i].opcode == cdb[0])
            return &shapes[i];
    return NULL;
}

static uint64_t
number(const uint8_t *p, unsigned bytes)
{
    uint64_t n = 0;

    while (bytes-- > 0)
        n = n << 8 | *p++;
    return n;
}

bool
disk_range(const struct command *c, uint64_t *lba, uint64_t *blocks)
{
    const struct shape *s = shape_of(c->cdb);

    if (!s)
        return false;
    if (s->verb == VERB_UNMAP && c->out_len >= 24) {
        *lba = scsi_get_uint64(&c->out[8]);
        *blocks = scsi_get_uint32(&c->out[16]);
        return true;
    }
    *lba = number(&c->cdb[s->lba], s->lba_bytes);
    *blocks = number(&c->cdb[s->blocks], s->blocks_bytes);
    return true;
}

static bool
is_inside(const struct volume *v, uint64_t lba, uint64_t blocks)
{
    return lba <= v->blocks && blocks <= v->blocks - lba;
}

/* A medium that fails is the machine's that the test runs on. */
static void
told_errno(struct command *c, int err)
{
    if (!err)
        return;
    c->reply.status = SCSI_STATUS_CHECK_CONDITION;
    c->reply.key = SCSI_SENSE_HARDWARE_ERROR;
    c->reply.code = INTERNAL_FAILURE;
}

static void
do_read(struct volume *v, struct command *c, uint64_t lba, uint64_t blocks)
{
    struct reply *r = &c->reply;
    size_t len = blocks * VOLUME_BLOCK;

    r->data = len > 0 ? malloc(len) : NULL;
    if (len > 0 && !r->data) {
        told_errno(c, -1);
        return;
    }
    r->len = len;
    told_errno(c, volume_read(v, lba, r->data, len));
}

static void
do_write(struct volume *v, struct command *c, uint64_t lba, uint64_t blocks)
{
    size_t len = blocks * VOLUME_BLOCK;
    bool fua = c->cdb[1] & FUA;

    if (len > c->out_len) /* less came than was announced */
        len = c->out_len - c->out_len % VOLUME_BLOCK;
    told_errno(c, volume_write(v, lba, c->out, len, fua));
}

static const uint8_t zeroes[VOLUME_BLOCK];

/* One block, again and again.  Zeroes skip holes, so that gigabytes are cheap. */
static int
repeat(struct volume *v, uint64_t lba, uint64_t blocks, const uint8_t *block)
{
    uint8_t chunk[CHUNK * VOLUME_BLOCK];
    bool zero = memcmp(block, zeroes, VOLUME_BLOCK) == 0;
    int err = 0;

    for (size_t at = 0; at < sizeof(chunk); at += VOLUME_BLOCK)
        memcpy(&chunk[at], block, VOLUME_BLOCK);
    while (!err && blocks > 0) {
        /* A chunk that ended inside a page would keep a hole from following. */
        uint64_t room = CHUNK - lba % CHUNK;
        uint64_t n = blocks < room ? blocks : room;
        uint64_t hole = zero ? volume_hole(v, lba) : 0;

        if (hole > 0)
            n = hole < blocks ? hole : blocks;
        else
            err = volume_write(v, lba, chunk, n * VOLUME_BLOCK, false);
        lba += n;
        blocks -= n;
    }
    return err;
}

static void
do_same(struct volume *v, struct command *c, uint64_t lba, uint64_t blocks)
{
    if (c->out_len < VOLUME_BLOCK)
        scsi_refuse(c, INVALID_FIELD);
    else
        told_errno(c, repeat(v, lba, blocks, c->out));
}

/* What is unmapped reads as zeroes, as READ CAPACITY (16) says. */
static void
do_unmap(struct volume *v, struct command *c)
{
    size_t end = c->out_len < 8 ? 0 : 8u + scsi_get_uint16(&c->out[2]);

    if (end > c->out_len || (end > 0 && end % 16 != 8))
        scsi_refuse(c, INVALID_LIST);
    for (size_t at = 8; c->reply.status == 0 && at < end; at += 16) {
        uint64_t lba = scsi_get_uint64(&c->out[at]);
        uint64_t blocks = scsi_get_uint32(&c->out[at + 8]);

        if (is_inside(v, lba, blocks))
            told_errno(c, repeat(v, lba, blocks, zeroes));
        else
            scsi_refuse(c, LBA_OUT_OF_RANGE);
    }
}

static void
do_range(struct volume *v, struct command *c, enum verb verb)
{
    uint64_t lba = 0;
    uint64_t blocks = 0;

    disk_range(c, &lba, &blocks);
    if (!is_inside(v, lba, blocks)) {
        scsi_refuse(c, LBA_OUT_OF_RANGE);
        return;
    }
    if (blocks == 0 && (verb == VERB_FLUSH || verb == VERB_SAME))
        blocks = v->blocks - lba; /* all behind it */
    if (verb == VERB_READ || verb == VERB_WRITE) {
        if (blocks > ARRAY_TRANSFER / VOLUME_BLOCK) {
            scsi_refuse(c, INVALID_FIELD);
            return;
        }
        c->reply.moved = blocks * VOLUME_BLOCK;
    }
    if (verb == VERB_READ)
        do_read(v, c, lba, blocks);
    else if (verb == VERB_WRITE)
        do_write(v, c, lba, blocks);
    else if (verb == VERB_SAME)
        do_same(v, c, lba, blocks);
    else if (verb == VERB_FLUSH)
        volume_flush(v, lba, blocks);
}

bool
disk_carry_out(const struct array *a, struct volume *v, struct command *c)
{
    const struct shape *s = shape_of(c->cdb);
    bool writes;

    if (!s)
        return false;
    writes =
        s->verb == VERB_WRITE || s->verb == VERB_SAME || s->verb == VERB_UNMAP;
    if (a->readonly && writes) {
        c->reply.status = SCSI_STATUS_CHECK_CONDITION;
        c->reply.key = SCSI_SENSE_DATA_PROTECTION;
        c->reply.code = WRITE_PROTECTED;
    } else if (s->verb == VERB_UNMAP) {
        do_unmap(v, c);
    } else {
        do_range(v, c, s->verb);
    }
    return true;
}
