/* SPDX-License-Identifier: BSD-3-Clause */
/* The jobs of one connection: one for each request that it may have open. */
#include <errno.h>

#include "common/clock.h"
#include "common/nbd/nbd.h"
#include "proxy/transmit/transmit_impl.h"

uint32_t
transmit_payload(const struct nbd_request *r)
{
    return r->type == NBD_CMD_READ || r->type == NBD_CMD_WRITE ? r->count : 0;
}

struct job *
transmit_job_take(struct transmit *t, const struct nbd_request *r)
{
    struct job *j = t->free;

    t->free = j->next;
    *j = (struct job){.r = *r, .reply = {.r = &j->r, .opaque = j}};
    j->accepted = !t->drain_ms;
    t->opt->load->open += j->accepted;
    t->busy++;
    t->held += transmit_payload(r);
    atomic_store(&t->opt->member->inflight, t->busy);
    return j;
}

uint64_t
transmit_job_charge(struct transmit *t, struct job *j)
{
    j->charged = transmit_payload(&j->r);
    return atomic_fetch_add(t->opt->host_held, j->charged) + j->charged;
}

void
transmit_job_discharge(struct transmit *t, struct job *j)
{
    if (j->charged > 0)
        atomic_fetch_sub(t->opt->host_held, j->charged);
    j->charged = 0;
}

void
transmit_job_gone(struct transmit *t, struct job *j)
{
    if (j->reports)
        flushes_end(lun_flushes(t->opt->lun), &j->flush, false);
    lun_io_put(j->io);
    transmit_job_discharge(t, j);
    if (j->accepted) {
        t->opt->load->answered_ms = clock_ms();
        t->opt->load->open--;
        j->accepted = false;
    }
    t->busy--;
    t->held -= transmit_payload(&j->r);
    j->io = NULL;
    j->next = t->free;
    t->free = j;
    atomic_store(&t->opt->member->inflight, t->busy);
}

void
transmit_job_answer(struct transmit *t, struct job *j, int error)
{
    if (!error && j->r.type == NBD_CMD_READ) {
        j->reply.data = j->io->data;
        atomic_fetch_add(&t->opt->member->bytes_read, j->r.count);
    } else if (j->r.type != NBD_CMD_BLOCK_STATUS) {
        /* the payload's memory is not needed while the reply waits */
        lun_io_put(j->io);
        j->io = NULL;
    }
    if (error == -ENOMEM && t->opt->waits) /* another peer may have some */
        error = -ESHUTDOWN;
    else if (error == -EBUSY)
        error = t->opt->waits ? -ENOMEM : -ESHUTDOWN;
    outbox_add(&t->outbox, &j->reply, &t->opt->export, error);
}
