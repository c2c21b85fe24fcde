/* SPDX-License-Identifier: BSD-3-Clause */
/* Block status requests, one thread at a time. */
#include "common/nbd/status.h"

#include "common/nbd/nbd.h"
#include "common/spare.h"

static void
reply(struct status_queue *q, const struct lun_extent *extents, int n)
{
    struct reply *p = STAILQ_FIRST(&q->asked);
    const struct lun_extent allocated = {.count = p->r->count};

    p->status_len = n > 0 ? request_status(p->r, extents, (size_t)n, p->data)
                          : request_status(p->r, &allocated, 1, p->data);
    q->found = true;
    q->wake(q->opaque);
}

static void *
find(void *opaque)
{
    struct status_queue *q = opaque;
    const struct nbd_request *r = STAILQ_FIRST(&q->asked)->r;
    size_t max = r->flags & NBD_CMD_FLAG_REQ_ONE ? 1 : REQUEST_EXTENTS;
    struct lun_extent extents[REQUEST_EXTENTS];

    reply(q, extents, q->find(q->opaque, r->offset, r->count, extents, max));
    sem_post(&q->returned);
    return NULL;
}

static bool
reply_now(struct status_queue *q)
{
    const struct nbd_request *r = STAILQ_FIRST(&q->asked)->r;
    struct lun_extent extent;

    if (q->find_now(q->opaque, r->offset, r->count, &extent, 1) <= 0)
        return false;
    reply(q, &extent, 1);
    return true;
}

static void
start_first(struct status_queue *q)
{
    q->found = false;
    if (STAILQ_EMPTY(&q->asked) || reply_now(q))
        return;
    sem_init(&q->returned, 0, 0);
    q->has_thread = spare_run(find, q) == 0;
    if (!q->has_thread)
        reply(q, NULL, 0);
}

void
status_ask(struct status_queue *q, struct reply *p)
{
    STAILQ_INSERT_TAIL(&q->asked, p, entry);
    if (STAILQ_FIRST(&q->asked) == p)
        start_first(q);
}

void
status_wait(struct status_queue *q)
{
    if (!q->has_thread)
        return;
    while (sem_wait(&q->returned) < 0)
        ;
    q->has_thread = false;
}

struct reply *
status_take(struct status_queue *q)
{
    struct reply *p = STAILQ_FIRST(&q->asked);

    if (!q->found)
        return NULL;
    status_wait(q);
    STAILQ_REMOVE_HEAD(&q->asked, entry);
    start_first(q);
    return p;
}
