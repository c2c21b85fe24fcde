/* SPDX-License-Identifier: BSD-3-Clause */
/* Replies into a stream of bytes. */
#include "common/nbd/outbox.h"

#include "common/nbd/nbd.h"

void
outbox_add_data(struct outbox *o, struct reply *p,
                const struct request_export *x, uint32_t at, uint32_t count)
{
    p->unsent[0] =
        (struct iovec){p->head, request_data(p->r, x, at, count, p->head)};
    p->unsent[1] = (struct iovec){p->data, count};
    STAILQ_INSERT_TAIL(o, p, entry);
}

void
outbox_add(struct outbox *o, struct reply *p, const struct request_export *x,
           int error)
{
    if (error == 0 && p->r->type == NBD_CMD_READ) {
        outbox_add_data(o, p, x, 0, p->r->count);
        return;
    }
    if (error == 0 && p->r->type == NBD_CMD_BLOCK_STATUS)
        p->unsent[0] = (struct iovec){p->data, p->status_len};
    else
        p->unsent[0] =
            (struct iovec){p->head, request_reply(p->r, x, error, p->head)};
    p->unsent[1] = (struct iovec){0};
    STAILQ_INSERT_TAIL(o, p, entry);
}

size_t
outbox_parts(const struct outbox *o, struct iovec parts[OUTBOX_PARTS])
{
    const struct reply *p = STAILQ_FIRST(o);
    size_t n = 0;

    for (; p && n + 2 <= OUTBOX_PARTS; p = STAILQ_NEXT(p, entry))
        for (size_t i = 0; i < 2; i++)
            if (p->unsent[i].iov_len > 0)
                parts[n++] = p->unsent[i];
    return n;
}

struct reply *
outbox_sent(struct outbox *o, size_t *n)
{
    struct reply *p = STAILQ_FIRST(o);

    if (!p)
        return NULL;
    for (struct iovec *v = p->unsent; v < p->unsent + 2; v++) {
        if (*n < v->iov_len) {
            *v = (struct iovec){(char *)v->iov_base + *n, v->iov_len - *n};
            return NULL;
        }
        *n -= v->iov_len;
        v->iov_len = 0;
    }
    STAILQ_REMOVE_HEAD(o, entry);
    return p;
}
