/* SPDX-License-Identifier: BSD-3-Clause */
/* The replies that an NBD client has not been sent yet.  Does no I/O.  One
 * write may take many replies; payloads leave from where they lie. */
#ifndef DETOUR_COMMON_NBD_OUTBOX_H
#define DETOUR_COMMON_NBD_OUTBOX_H

#include <sys/queue.h>
#include <sys/uio.h>

#include "common/nbd/request.h"

#define OUTBOX_PARTS 128

struct reply {
    const struct nbd_request *r;
    void *data;        /* READ: the payload; BLOCK_STATUS: the whole reply */
    size_t status_len; /* of that reply; status.h sets it */
    void *opaque;
    uint8_t head[REQUEST_REPLY_MAX];
    struct iovec unsent[2];
    STAILQ_ENTRY(reply) entry;
};

STAILQ_HEAD(outbox, reply);

/* outbox_add - queue p, which reports 0 or -errno.
 *
 * owns: p, and its data if error is 0, must stay until outbox_sent returns p */
void outbox_add(struct outbox *o, struct reply *p,
                const struct request_export *x, int error);

/* outbox_add_data - the same for a piece of a read, as request_data. */
void outbox_add_data(struct outbox *o, struct reply *p,
                     const struct request_export *x, uint32_t at,
                     uint32_t count);

/* outbox_parts - the next bytes to send.  returns: how many parts; none of them
 * is empty */
size_t outbox_parts(const struct outbox *o, struct iovec parts[OUTBOX_PARTS]);

/* outbox_sent - *n bytes were sent; call it until it returns NULL.
 *
 * returns: a reply that they complete; *n is reduced by its share */
struct reply *outbox_sent(struct outbox *o, size_t *n);

#endif
