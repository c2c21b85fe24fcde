/* SPDX-License-Identifier: BSD-3-Clause */
/* From the stream to jobs: requests and their payloads. */
#include <errno.h>

#include "common/clock.h"
#include "common/nbd/nbd.h"
#include "proxy/transmit/transmit_impl.h"

/* Payloads of one connection, besides one request more.  A plugin's own socket
 * holds less, so its requests that hang here never keep its others out. */
#define HELD_MAX (64u << 20)
/* Payloads of all connections of one host: with more than this each of them
 * has one request at a time, and one that would need more than the other ends.
 * A host may have a thousand connections; what they could hold together is
 * memory that our VMs would miss. */
#define HOST_HELD_MAX (256u << 20)
#define HOST_HELD_END (1024u << 20)
/* Reads of the stream before replies get their turn. */
#define READS_IN_A_ROW 64

/* ---- requests ---------------------------------------------------------- */

static void
refuse(struct transmit *t, struct job *j, int error)
{
    if (request_payload(&j->r) == 0) {
        transmit_job_answer(t, j, error);
        return;
    }
    t->writing = j;
    t->refusal = error;
}

/* false: nothing is left of it */
static bool
fit_trim(const struct transmit *t, struct nbd_request *r)
{
    uint64_t count = r->count;

    lun_fit_trim(t->opt->export.block_size, &r->offset, &count);
    r->count = (uint32_t)count;
    return count > 0;
}

static void
begin_io(struct transmit *t, struct job *j)
{
    if (transmit_job_charge(t, j) > HOST_HELD_END) {
        transmit_stop(t, TRANSMIT_RESOURCE,
                      "its host has more than %u MiB in flight",
                      HOST_HELD_END >> 20);
        return;
    }
    j->io = lun_io_get(t->queue, transmit_payload(&j->r));
    if (!j->io) {
        refuse(t, j, -ENOMEM);
    } else if (j->r.type == NBD_CMD_WRITE) {
        t->writing = j;
        t->refusal = 0;
    } else {
        transmit_lun_run(t, j);
    }
}

/* j->io only holds the reply. */
static void
ask_status(struct transmit *t, struct job *j)
{
    j->io = lun_io_get(t->queue, REQUEST_STATUS_MAX);
    if (!j->io) {
        refuse(t, j, -ENOMEM);
        return;
    }
    j->reply.data = j->io->data;
    status_ask(&t->statuses, &j->reply);
}

/* A flush failure that the client is owed is reported without waiting for the
 * array, also in a drain: a client that leaves allows its last flush little
 * time.  Otherwise nothing new is begun in a drain. */
static int
refusal(const struct transmit *t, struct job *j)
{
    const struct nbd_request *r = &j->r;
    struct flushes *f = lun_flushes(t->opt->lun);
    int error = t->drain_ms ? 0 : request_check(r, &t->opt->export);

    if (!error && r->type == NBD_CMD_FLUSH) {
        flushes_begin(f, &j->flush, t->opt->client);
        error = flushes_pending(f, t->opt->client);
        j->reports = error != 0;
    }
    return !error && t->drain_ms ? -ESHUTDOWN : error;
}

static void
begin(struct transmit *t, const struct nbd_request *r)
{
    struct job *j;
    int error;

    atomic_fetch_add(&t->opt->member->requests, 1);
    t->received_ms = t->drain_ms ? clock_ms() : 0;
    if (r->type == NBD_CMD_DISC) {
        t->quitting = true;
        return;
    }
    j = transmit_job_take(t, r);
    error = refusal(t, j);
    if (error)
        refuse(t, j, error);
    else if (r->type == NBD_CMD_CACHE)
        transmit_job_answer(t, j, 0); /* there is no cache to fill */
    else if (r->type == NBD_CMD_BLOCK_STATUS)
        ask_status(t, j);
    else if (r->type == NBD_CMD_TRIM && !fit_trim(t, &j->r))
        transmit_job_answer(t, j, 0);
    else
        begin_io(t, j);
}

/* ---- the stream -------------------------------------------------------- */

static void
payload_came(struct transmit *t)
{
    struct job *j = t->writing;

    t->writing = NULL;
    if (t->refusal) {
        transmit_job_answer(t, j, t->refusal);
        return;
    }
    atomic_fetch_add(&t->opt->member->bytes_written, j->r.count);
    transmit_lun_run(t, j);
}

/* May another request be taken on?  That its host holds much stops only who
 * has an answer to wait for: that one wakes it, and nobody else does. */
static bool
has_room(const struct transmit *t)
{
    return t->free && t->held < HELD_MAX &&
           (t->held == 0 || atomic_load(t->opt->host_held) < HOST_HELD_MAX);
}

bool
transmit_wants_more(const struct transmit *t)
{
    return !t->ended && !t->quitting && (t->writing || has_room(t));
}

/* Use up what is in the buffer; stops where more is needed, or no more may
 * be taken on. */
static void
parse(struct transmit *t)
{
    while (transmit_can_parse(t)) {
        struct nbd_request r;

        switch (inbox_next(&t->inbox, &r)) {
        case INBOX_MORE:
            return;
        case INBOX_REQUEST:
            begin(t, &r);
            inbox_take(&t->inbox, &r,
                       t->writing && !t->refusal ? t->writing->io->data : NULL);
            break;
        case INBOX_PAYLOAD:
            payload_came(t);
            break;
        case INBOX_BROKEN:
            transmit_stop(t, TRANSMIT_BROKEN,
                          "bad request magic, or a write of more than %u MiB",
                          REQUEST_PAYLOAD_MAX >> 20);
            break;
        }
    }
}

bool
transmit_can_parse(const struct transmit *t)
{
    return transmit_wants_more(t) && inbox_ready(&t->inbox);
}

static void
read_failed(struct transmit *t, ssize_t n)
{
    t->readable = false;
    if (n == 0)
        transmit_stop(t, TRANSMIT_BROKEN, "closed without NBD_CMD_DISC");
    else if (n != -EAGAIN)
        transmit_stop(t, TRANSMIT_BROKEN, "%s", t->opt->stream->error);
}

/* One read: of a payload straight to where it is going, else to the buffer. */
static void
read_some(struct transmit *t)
{
    uint8_t *to;
    size_t room = inbox_room(&t->inbox, &to);
    ssize_t n = stream_read(t->opt->stream, to, room);

    if (n <= 0) {
        read_failed(t, n);
        return;
    }
    /* A short read of an empty stream needs no second one to know. */
    if ((size_t)n < room && !stream_pending(t->opt->stream))
        t->readable = false;
    inbox_filled(&t->inbox, (size_t)n);
}

void
transmit_receive(struct transmit *t)
{
    parse(t);
    for (unsigned i = 0;
         i < READS_IN_A_ROW && t->readable && transmit_wants_more(t); i++) {
        read_some(t);
        parse(t);
    }
}
