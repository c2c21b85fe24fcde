/* SPDX-License-Identifier: BSD-3-Clause */
/* Block status requests, one thread at a time. */
#include "common/nbd/status.h"

#include "common/nbd/nbd.h"
#include "common/thread.h"

static void
reply(struct status_queue *q, const struct lun_extent *extents, int n)
{
    struct status_job *j = q->first;
    const struct lun_extent allocated = {.count = j->r->count};

    j->len = n > 0 ? request_status(j->r, extents, (size_t)n, j->reply)
                   : request_status(j->r, &allocated, 1, j->reply);
    q->found = true;
    q->wake(q->opaque);
}

static void *
find(void *opaque)
{
    struct status_queue *q = opaque;
    const struct nbd_request *r = q->first->r;
    size_t max = r->flags & NBD_CMD_FLAG_REQ_ONE ? 1 : REQUEST_EXTENTS;
    struct lun_extent extents[REQUEST_EXTENTS];

    reply(q, extents, q->find(q->opaque, r->offset, r->count, extents, max));
    return NULL;
}

static void
start_first(struct status_queue *q)
{
    q->found = false;
    q->has_thread = q->first && thread_start(&q->thread, find, q) == 0;
    if (q->first && !q->has_thread)
        reply(q, NULL, 0);
}

void
status_ask(struct status_queue *q, struct status_job *j)
{
    j->next = NULL;
    *(q->first ? &q->last->next : &q->first) = j;
    q->last = j;
    if (q->first == j)
        start_first(q);
}

void
status_wait(struct status_queue *q)
{
    if (q->has_thread)
        pthread_join(q->thread, NULL);
    q->has_thread = false;
}

struct status_job *
status_take(struct status_queue *q)
{
    struct status_job *j = q->first;

    if (!q->found)
        return NULL;
    status_wait(q);
    q->first = j->next;
    start_first(q);
    return j;
}
