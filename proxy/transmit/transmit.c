/* SPDX-License-Identifier: BSD-3-Clause */
/* The loop of one connection's data path, its beginning and its end. */
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "common/control/watchdog.h"
#include "common/link/export.h"
#include "common/nbd/nbd.h"
#include "common/point.h"
#include "proxy/transmit/transmit_impl.h"

/* A client that says nothing this long in a drain is let go, and one that goes
 * on asking after so long. */
#define DRAIN_GRACE_MS 500
#define DRAIN_MAX_MS   2000

void
request_export_init(struct request_export *x, const struct lun_status *st)
{
    /* NBD numbers are 32 bits, and nobody needs more in one request. */
    uint32_t most = REQUEST_PAYLOAD_MAX / 2;
    unsigned flags = NBD_FLAG_HAS_FLAGS | NBD_FLAG_CAN_MULTI_CONN |
                     NBD_FLAG_SEND_FLUSH | NBD_FLAG_SEND_FUA |
                     NBD_FLAG_SEND_CACHE;

    if (st->readonly)
        flags |= NBD_FLAG_READ_ONLY;
    if (st->can_trim && !st->readonly)
        flags |= NBD_FLAG_SEND_TRIM;
    if (st->can_zero && !st->readonly)
        flags |= NBD_FLAG_SEND_WRITE_ZEROES;
    if (st->max_io < most)
        most = st->max_io;
    *x = (struct request_export){
        .size = st->size,
        .block_size = st->block_size,
        .max_io = most - most % st->block_size,
        .flags = (uint16_t)flags,
    };
    x->preferred =
        export_preferred_size(st->preferred, x->block_size, x->max_io);
}

void
transmit_stop(struct transmit *t, enum transmit_end how, const char *fmt, ...)
{
    va_list ap;

    if (t->ended)
        return;
    t->ended = true;
    t->end = how;
    va_start(ap, fmt);
    vsnprintf(t->why, t->whylen, fmt, ap);
    va_end(ap);
}

/* ---- block status ------------------------------------------------------ */

static int
find_extents(void *opaque, uint64_t offset, uint64_t count,
             struct lun_extent *extents, size_t max)
{
    const struct transmit *t = opaque;

    return lun_extents(t->opt->lun, offset, count, extents, max,
                       clock_ms() + t->opt->status_ms);
}

static int
find_extents_now(void *opaque, uint64_t offset, uint64_t count,
                 struct lun_extent *extents, size_t max)
{
    const struct transmit *t = opaque;

    return lun_extents(t->opt->lun, offset, count, extents, max, 0);
}

static void
wake(void *opaque)
{
    const struct transmit *t = opaque;

    eventfd_write(t->opt->wake_fd, 1);
}

/* ---- the loop ---------------------------------------------------------- */

static void
obey(struct transmit *t)
{
    switch (atomic_load(t->opt->order)) {
    case SESSION_RUN:
        t->drain_ms = 0;
        break;
    case SESSION_DRAIN:
        if (!t->drain_ms)
            t->drain_ms = t->received_ms = clock_ms();
        break;
    default:
        transmit_stop(t, TRANSMIT_ORDERED, "closed by the proxy");
    }
}

static bool
idle(const struct transmit *t)
{
    return t->busy == 0 && !t->blocked;
}

/* When an idle connection is to be closed.  A client that loses one resets the
 * session's others, so it must first have got all of their answers. */
static uint64_t
leave_ms(const struct transmit *t)
{
    const struct session_load *load = t->opt->load;
    uint64_t grace = t->received_ms + DRAIN_GRACE_MS;
    uint64_t most = t->drain_ms + DRAIN_MAX_MS;

    if (!t->drain_ms)
        return CLOCK_NEVER;
    if (load->open > 0)
        return clock_ms() + DRAIN_GRACE_MS;
    return MAX(MIN(grace, most), load->answered_ms + DRAIN_GRACE_MS);
}

static void
take_leave(struct transmit *t)
{
    if (!idle(t))
        return;
    if (t->quitting)
        transmit_stop(t, TRANSMIT_DISC, "client disconnected");
    else if (t->drain_ms && clock_ms() >= leave_ms(t))
        transmit_stop(t, TRANSMIT_DRAINED, "drained");
}

static void
clear_wake(const struct transmit *t)
{
    uint64_t n;

    eventfd_read(t->opt->wake_fd, &n);
}

static void
sleep_until_news(struct transmit *t)
{
    bool reading = transmit_wants_more(t) && !t->readable;
    struct pollfd fds[3] = {
        {.fd = t->opt->stream->fd},
        {.fd = t->opt->wake_fd, .events = POLLIN},
        {.fd = t->running ? lun_queue_fd(t->queue) : -1, .events = POLLIN},
    };
    int timeout = -1;

    if (reading)
        fds[0].events |= t->opt->stream->read_events;
    if (t->blocked)
        fds[0].events |= t->opt->stream->write_events;
    if (t->readable && transmit_wants_more(t))
        timeout = 0; /* only its turn was over */
    else if (t->settling)
        timeout = FLUSHES_SETTLE_MS;
    else if (idle(t))
        timeout = clock_left_ms(leave_ms(t), clock_ms());
    poll(fds, 3, timeout);
    if (fds[1].revents)
        clear_wake(t);
    if (fds[0].revents & fds[0].events)
        t->readable |= reading;
    else if (fds[0].revents)
        transmit_stop(t, TRANSMIT_BROKEN, "connection lost");
}

static void
send_replies(struct transmit *t)
{
    struct iovec parts[OUTBOX_PARTS];
    const struct reply *p;
    ssize_t rc = 0;
    size_t n;

    while (rc >= 0 && (n = outbox_parts(&t->outbox, parts)) > 0) {
        rc = stream_writev(t->opt->stream, parts, n);
        for (n = rc < 0 ? 0 : (size_t)rc; (p = outbox_sent(&t->outbox, &n));)
            transmit_job_gone(t, p->opaque);
    }
    if (rc >= 0)
        rc = stream_flush(t->opt->stream);
    t->blocked = rc == -EAGAIN;
    if (rc < 0 && !t->blocked)
        transmit_stop(t, TRANSMIT_BROKEN, "%s", t->opt->stream->error);
}

static void
loop(struct transmit *t)
{
    struct watchdog_loop w;

    watchdog_join(&w, "a peer connection", 0);
    while (!t->ended) {
        const struct reply *status;
        size_t n;

        watchdog_turn(&w);
        obey(t);
        while ((status = status_take(&t->statuses)))
            transmit_job_answer(t, status->opaque, 0);
        n = transmit_lun_collect(t);
        transmit_receive(t);
        /* Fast devices are done by now; that saves a sleep. */
        if (!t->ended && t->running)
            n += transmit_lun_collect(t);
        send_replies(t);
        if (n > 0)
            point_pass(POINT_ANSWERED);
        take_leave(t);
        if (!t->ended && n == 0 && !transmit_can_parse(t))
            sleep_until_news(t);
    }
    watchdog_leave(&w);
}

/* ---- the end ----------------------------------------------------------- */

/* Requests under way come back by themselves: that is better than to abandon
 * them, unless we are told so.  The peer need not wait for it. */
static void
let_finish(struct transmit *t)
{
    if (t->running)
        shutdown(t->opt->stream->fd, SHUT_RDWR);

    while (t->running && atomic_load(t->opt->order) != SESSION_ABANDON) {
        struct pollfd fds[2] = {
            {.fd = t->opt->wake_fd, .events = POLLIN},
            {.fd = lun_queue_fd(t->queue), .events = POLLIN},
        };
        size_t n = transmit_lun_collect(t);

        if (n == 0 && t->running && poll(fds, 2, -1) > 0 && fds[0].revents)
            clear_wake(t);
    }
}

static void
fini(struct transmit *t)
{
    status_wait(&t->statuses);
    for (unsigned i = 0; t->jobs && i < t->opt->max_requests; i++) {
        transmit_lun_forget(t, &t->jobs[i]);
        if (!t->jobs[i].running)
            lun_io_put(t->jobs[i].io);
        transmit_job_discharge(t, &t->jobs[i]);
        t->opt->load->open -= t->jobs[i].accepted;
    }
    flushes_leave(lun_flushes(t->opt->lun), t->opt->client, false);
    lun_queue_destroy(t->queue);
    free(t->jobs);
    atomic_store(&t->opt->member->inflight, 0);
    atomic_store(&t->opt->member->oldest_ms, 0);
    free(t);
}

static bool
init(struct transmit *t, const struct transmit_options *opt)
{
    t->opt = opt;
    flushes_join(lun_flushes(opt->lun), opt->client);
    t->statuses = (struct status_queue){.find = find_extents,
                                        .find_now = find_extents_now,
                                        .wake = wake,
                                        .opaque = t};
    TAILQ_INIT(&t->at_lun);
    STAILQ_INIT(&t->statuses.asked);
    STAILQ_INIT(&t->outbox);
    t->readable = true;
    if (opt->early_len > 0)
        memcpy(t->inbox.bytes, opt->early, opt->early_len);
    t->inbox.stop = opt->early_len;
    t->jobs = calloc(opt->max_requests, sizeof *t->jobs);
    for (unsigned i = 0; t->jobs && i < opt->max_requests; i++) {
        t->jobs[i].next = t->free;
        t->free = &t->jobs[i];
    }
    t->queue = t->jobs ? lun_queue_create(opt->lun) : NULL;
    return t->queue && lun_queue_fd(t->queue) >= 0;
}

enum transmit_end
transmit_run(const struct transmit_options *opt, char *why, size_t whylen)
{
    struct transmit *t = calloc(1, sizeof *t);
    enum transmit_end how;

    if (!t) {
        snprintf(why, whylen, "out of memory");
        return TRANSMIT_RESOURCE;
    }
    t->why = why;
    t->whylen = whylen;
    if (init(t, opt))
        loop(t);
    else
        transmit_stop(t, TRANSMIT_RESOURCE, "cannot create an I/O queue: %s",
                      strerror(errno));
    how = t->end;
    if (t->queue && how != TRANSMIT_DEVICE)
        let_finish(t);
    fini(t);
    return how;
}
