/* SPDX-License-Identifier: BSD-3-Clause */
/* Commands on a LIVE link: issued by the caller, ended by libnbd.
 *
 * The caller hands the command to libnbd, which writes it to the socket at once
 * if it can.  libnbd calls back exactly once for each command that it accepted:
 * with the answer, in the thread that leads (link_lead.c), or when the
 * connection dies, in whatever thread found out.
 *
 * The call that hands it to libnbd, and libnbd's call back, may end in any
 * order: the second one frees the struct link_wait.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/point.h"
#include "common/link/link_impl.h"

/* 512 KiB at most; the leader's other work waits for them. */
static constexpr unsigned TURN_RECORDS = 32;
/* So many are written between two polls.  A write to a full socket does no harm. */
static constexpr unsigned BLIND_RECORDS = 8;

/* Whoever is the last to use w says that it has ended. */
static void
tell(struct link_wait *w, int error, bool sent)
{
    struct link *k = w->link;
    struct link_call *call = w->call;

    pthread_mutex_lock(&k->lock);
    TAILQ_REMOVE(&k->waits, w, entry);
    if (k->stop && TAILQ_EMPTY(&k->waits))
        pthread_cond_broadcast(&k->cond);
    pthread_mutex_unlock(&k->lock);
    free(w);
    if (error == 0 && call->command.op == LUN_WRITE)
        point_pass(POINT_LINK_WRITTEN);
    call->done(call, error, sent);
}

/* Returns 1 if libnbd shall forget the command now, without the caller having
 * to take its lock again.  But not inside the call that issues it: when that
 * finds the connection dead, it calls back and then still reads the command's
 * cookie (1.14 lib/rw.c, nbd_internal_command_common). */
static int
ended(void *opaque, int *error)
{
    struct link_wait *w = opaque;
    const struct lun_command *c = &w->call->command;
    bool retired;

    w->error = *error == EOVERFLOW ? EBADE : *error; /* see export.h */
    /* libnbd makes this check only for those who ask it for the result
     * later (1.14 lib/aio.c, aio_command_completed). */
    if (w->error == 0 && c->op == LUN_READ && !c->extents &&
        w->seen != c->count)
        w->error = EIO;
    atomic_store(&w->ended, true);
    atomic_fetch_sub(&w->link->unanswered, 1);
    retired = atomic_exchange(&w->issued, true);
    if (retired) /* else link_start does */
        tell(w, -w->error, true);
    return retired;
}

/* Only what goes on where the last part ended counts: of parts that lie one
 * over the other the sum tells nothing, and what none of them filled in is
 * memory of ours that a VM would read. */
static int
read_chunk(void *opaque, const void *data, size_t count, uint64_t offset,
           unsigned status, int *error)
{
    struct link_wait *w = opaque;

    (void)data;
    (void)error;
    if (status != LIBNBD_READ_ERROR &&
        offset == w->call->command.offset + w->seen)
        w->seen += count;
    return 0;
}

/* Take over as many extents as are wanted and lie in the range; pairs of
 * length and flags.  An extent without a length is not believed. */
static int
got_extents(void *opaque, const char *context, uint64_t offset,
            uint32_t *entries, size_t nr, int *error)
{
    struct link_wait *w = opaque;
    struct lun_command *c = &w->call->command;
    const uint32_t hole = LIBNBD_STATE_HOLE | LIBNBD_STATE_ZERO;
    uint64_t left = c->count;

    (void)error;
    if (strcmp(context, LIBNBD_CONTEXT_BASE_ALLOCATION) != 0 ||
        offset != c->offset)
        return 0;
    c->n_extents = 0;
    for (size_t i = 0; i + 1 < nr && left && c->n_extents < c->max_extents;
         i += 2) {
        uint64_t count = entries[i] < left ? entries[i] : left;

        if (count == 0)
            break;
        c->extents[c->n_extents++] = (struct lun_extent){
            .count = count, .hole = (entries[i + 1] & hole) == hole};
        left -= count;
    }
    return 0;
}

static int64_t
issue(struct link *k, struct link_wait *w)
{
    struct lun_command *c = &w->call->command;
    nbd_completion_callback done = {.callback = ended, .user_data = w};
    uint32_t fua = c->flags & LUN_FUA ? LIBNBD_CMD_FLAG_FUA : 0;

    if (c->extents)
        return nbd_aio_block_status(
            k->nbd, c->count, c->offset,
            (nbd_extent_callback){.callback = got_extents, .user_data = w},
            done, 0);
    switch (c->op) {
    case LUN_READ:
        return nbd_aio_pread_structured(
            k->nbd, c->data, c->count, c->offset,
            (nbd_chunk_callback){.callback = read_chunk, .user_data = w}, done,
            0);
    case LUN_WRITE:
        return nbd_aio_pwrite(k->nbd, c->data, c->count, c->offset, done, fua);
    case LUN_FLUSH:
        return nbd_aio_flush(k->nbd, done, 0);
    case LUN_TRIM:
        return nbd_aio_trim(k->nbd, c->count, c->offset, done, fua);
    case LUN_ZERO:
        if (c->flags & LUN_NO_HOLE)
            fua |= LIBNBD_CMD_FLAG_NO_HOLE;
        return nbd_aio_zero(k->nbd, c->count, c->offset, done, fua);
    }
    return -1;
}

/* See link_conn_poll. */
static void
wake_if_needed(struct link *k, bool polled)
{
    unsigned direction = nbd_aio_get_direction(k->nbd);

    if (direction == LIBNBD_AIO_DIRECTION_READ)
        return;
    /* The caller will lead, and any leader begins by reading the direction. */
    if (direction != 0 && polled &&
        LOCKED(&k->lock, k->leader == LINK_LED_BY_NOBODY))
        return;
    if (direction == 0 || !(atomic_load(&k->watching) & POLLOUT))
        link_wake_leader(k);
}

static void
cork_locked(struct link *k, int on)
{
    if (k->corked != on && k->fd >= 0)
        setsockopt(k->fd, IPPROTO_TCP, TCP_CORK, &on, sizeof on);
    k->corked = on;
}

/* libnbd makes a TLS record and a system call of each header and each payload.
 * Most of the cost is in the packets, which the kernel can merge. */
static void
batch_locked(struct link *k, const struct link_wait *w)
{
    if (k->batching || w->call->command.op == LUN_WRITE)
        cork_locked(k, 1);
    k->batching = true;
}

/* What the socket is ready for now, if libnbd has work for it.  The connection's
 * end is left to the leader's own poll. */
static short
ready_now(struct link *k)
{
    struct pollfd fd = {
        .fd = k->fd, .events = link_conn_events(nbd_aio_get_direction(k->nbd))};

    if (atomic_load(&k->unanswered) == 0 || poll(&fd, 1, 0) <= 0)
        return 0;
    return fd.revents & ~(POLLIN | POLLOUT) ? 0 : fd.revents;
}

/* link_push ends a batch. */
static void
uncork(struct link *k)
{
    LOCKED(&k->lock, cork_locked(k, k->batching));
}

static bool
is_writing(struct link *k)
{
    return nbd_aio_get_direction(k->nbd) & LIBNBD_AIO_DIRECTION_WRITE;
}

/* libnbd returns after each TLS record.  It must not be told of data that has not
 * come: it would then hold new commands back until some does. */
int
link_transfer(struct link *k, short revents)
{
    bool corked = false;
    int r = 0;

    for (unsigned records = 1; revents; records++) {
        if (revents & POLLIN) {
            r = nbd_aio_notify_read(k->nbd);
        } else {
            if (!corked)
                LOCKED(&k->lock, cork_locked(k, 1));
            corked = true;
            r = nbd_aio_notify_write(k->nbd);
        }
        if (r == -1 || records == TURN_RECORDS)
            break;
        if (revents & POLLIN || records % BLIND_RECORDS == 0 || !is_writing(k))
            revents = ready_now(k);
    }
    uncork(k);
    return r;
}

bool
link_push(struct link *k)
{
    bool full;

    SCOPED_LOCK(&k->lock);
    full = k->batching && atomic_load(&k->unanswered) > LINK_BATCH;
    k->batching = false;
    cork_locked(k, 0);
    return full;
}

static bool
begin(struct link *k, struct link_wait *w)
{
    bool live;

    SCOPED_LOCK(&k->lock);
    live = k->status.state == LINK_LIVE;
    if (live) {
        TAILQ_INSERT_TAIL(&k->waits, w, entry);
        link_lead_begin_locked(k, w);
        if (w->call->polled)
            batch_locked(k, w);
        else if (w->call->command.op == LUN_WRITE)
            cork_locked(k, 1);
    }
    return live;
}

/* libnbd did not take a command; why? */
static int
not_taken(struct link *k)
{
    int err = nbd_get_errno();

    atomic_fetch_sub(&k->unanswered, 1);
    if (link_conn_ended(k))
        return -ENOTCONN;
    return err > 0 ? -err : -EINVAL;
}

void
link_start(struct link *k, struct link_call *call)
{
    struct link_wait *w = calloc(1, sizeof *w);
    const bool polled = call->polled, writes = call->command.op == LUN_WRITE;
    int64_t cookie;

    if (!w) {
        call->done(call, -ENOMEM, false);
        return;
    }
    *w = (struct link_wait){.link = k, .call = call, .since_ms = clock_ms()};
    if (!begin(k, w)) {
        free(w);
        call->done(call, -ENOTCONN, false);
        return;
    }
    cookie = issue(k, w);
    if (writes && !polled && !is_writing(k)) /* else link_transfer does */
        uncork(k);
    if (cookie == -1) {
        tell(w, not_taken(k), false);
        return;
    }
    wake_if_needed(k, polled);
    if (atomic_exchange(&w->issued, true)) { /* it has ended already */
        nbd_aio_command_completed(k->nbd, (uint64_t)cookie);
        tell(w, -w->error, true);
    }
}

uint64_t
link_oldest_ms(struct link *k)
{
    const struct link_wait *w;

    SCOPED_LOCK(&k->lock);
    w = TAILQ_FIRST(&k->waits);
    return w ? w->since_ms : 0;
}
