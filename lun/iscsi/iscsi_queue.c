/* SPDX-License-Identifier: BSD-3-Clause */
/* Queues of the iscsi backend: where owners submit, reap and abandon. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "lun/iscsi/iscsi_impl.h"
#include "lun/buffers.h"

static struct iscsi_request *
request_of(struct lun_io *io)
{
    return (struct iscsi_request *)io; /* its first member */
}

/* ---- queues ------------------------------------------------------------- */

void *
iscsi_queue_create(void *b)
{
    struct iscsi_queue *q = calloc(1, sizeof(*q));

    if (!q)
        return NULL;
    q->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (q->fd < 0) {
        free(q);
        return NULL;
    }
    q->lun = b;
    TAILQ_INIT(&q->done);
    return q;
}

void
iscsi_queue_wake_locked(struct iscsi_queue *q)
{
    /* can only fail when the counter is full, and then it is readable */
    eventfd_write(q->fd, 1);
}

int
iscsi_queue_fd(void *q)
{
    return ((struct iscsi_queue *)q)->fd;
}

void
iscsi_queue_interrupt(void *opaque)
{
    struct iscsi_queue *q = opaque;

    SCOPED_LOCK(&q->lun->lock);
    q->interrupted = true;
    iscsi_queue_wake_locked(q);
}

void
iscsi_queue_free(struct iscsi_request *r)
{
    free(r->ghost);
    buffers_free(r->io.data);
    free(r);
}

/* ---- requests ----------------------------------------------------------- */

void
iscsi_queue_submit(void *opaque, struct lun_io *io)
{
    struct iscsi_queue *q = opaque;
    struct iscsi_lun *l = q->lun;
    struct iscsi_request *r = request_of(io);
    bool write = lun_op_writes(io->op);

    r->ghost = write ? calloc(1, sizeof(*r->ghost)) : NULL;
    r->done = r->step = r->resume_ms = 0;
    r->in_target = r->syncing = r->same = r->cached = r->moves = false;
    r->tried = 0;
    lun_tally_begin(io);
    SCOPED_LOCK(&l->lock);
    r->queue = q;
    l->inflight++;
    if (!r->ghost && write) {
        lun_tally_end(io); /* finishing takes it that the ghost counts on */
        iscsi_route_finish_locked(l, r, -ENOMEM);
    } else if (io->error) {
        iscsi_route_finish_locked(l, r, io->error);
    } else {
        iscsi_route_locked(l, r);
    }
}

/* Takes what is done; false: there was nothing and no interrupt. */
static bool
collect_locked(struct iscsi_queue *q, struct lun_io **ios, size_t max,
               size_t *n)
{
    struct iscsi_request *r;
    bool woken = q->interrupted;
    eventfd_t count;

    while (*n < max && (r = TAILQ_FIRST(&q->done))) {
        TAILQ_REMOVE(&q->done, r, link);
        r->place = ISCSI_FREE;
        q->lun->inflight--;
        ios[(*n)++] = &r->io;
    }
    q->interrupted = false;
    if (TAILQ_EMPTY(&q->done))
        eventfd_read(q->fd, &count);
    return woken || *n > 0;
}

size_t
iscsi_queue_reap(void *opaque, struct lun_io **ios, size_t max,
                 uint64_t deadline_ms)
{
    struct iscsi_queue *q = opaque;
    struct pollfd pfd = {.fd = q->fd, .events = POLLIN};
    size_t n = 0;

    for (;;) {
        int left = deadline_ms ? clock_left_ms(deadline_ms, clock_ms()) : 0;
        bool woken;

        woken = LOCKED(&q->lun->lock, collect_locked(q, ios, max, &n));
        if (woken || left == 0)
            return n;
        poll(&pfd, 1, left);
    }
}

/* Gives up a request wherever it is; freed now if nothing needs it. */
static void
abandon_locked(struct iscsi_queue *q, struct iscsi_request *r)
{
    struct iscsi_lun *l = q->lun;
    bool sent = r->place == ISCSI_SENT || r->place == ISCSI_LOST;

    r->queue = NULL;
    if (sent) {
        if (!lun_op_writes(r->io.op))
            l->abandoned_reads++;
        else
            l->abandoned_writes++;
        return;
    }
    if (r->place == ISCSI_DONE)
        TAILQ_REMOVE(&q->done, r, link);
    else if (r->place == ISCSI_INBOX)
        TAILQ_REMOVE(&r->path->inbox, r, link);
    else
        TAILQ_REMOVE(&l->held, r, link);
    if (r->place != ISCSI_DONE)
        lun_tally_end(&r->io);
    else
        lun_unreaped(l->owner, &r->io);
    l->inflight--;
    iscsi_queue_free(r);
}

void
iscsi_queue_abandon(void *opaque, struct lun_io *io)
{
    struct iscsi_queue *q = opaque;

    SCOPED_LOCK(&q->lun->lock);
    abandon_locked(q, request_of(io));
}

static void
abandon_list_locked(struct iscsi_queue *q, struct iscsi_requests *list)
{
    struct iscsi_request *r;
    struct iscsi_request *next;

    for (r = TAILQ_FIRST(list); r; r = next) {
        next = TAILQ_NEXT(r, link);
        if (r->queue == q)
            abandon_locked(q, r);
    }
}

void
iscsi_queue_destroy(void *opaque)
{
    struct iscsi_queue *q = opaque;
    struct iscsi_lun *l = q->lun;
    struct iscsi_nexus *n;

    pthread_mutex_lock(&l->lock);
    abandon_list_locked(q, &q->done);
    abandon_list_locked(q, &l->held);
    for (size_t i = 0; i < l->npaths; i++) {
        abandon_list_locked(q, &l->paths[i].inbox);
        abandon_list_locked(q, &l->paths[i].sent);
    }
    TAILQ_FOREACH(n, &l->graves, link)
        abandon_list_locked(q, &n->lost);
    pthread_mutex_unlock(&l->lock);
    close(q->fd);
    free(q);
}
