/* SPDX-License-Identifier: BSD-3-Clause */
/* Requests on the plugin's NBD socket, from the inbox to the reply.
 *
 * Memory is bounded whatever clients send.  A request stays in the inbox until
 * its payload fits both its connection's budget and that of all.  Connections
 * get the common budget in order of arrival. */
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/limit.h"
#include "common/log.h"
#include "common/nbd/nbd.h"
#include "lun/buffers.h"
#include "plugin/socket_impl.h"

/* A connection may exceed its budget with a single request.  The largest one
 * fits beside the budget of a client that is stalled. */
#define CONNECTION_BYTES (8U << 20)
#define ALL_BYTES        (BUFFERS_MAX + CONNECTION_BYTES)
/* The budget of a connection while all have more in flight than buffers.h keeps
 * for reuse.  New buffers cost a third of the CPU time, in page faults. */
#define CROWDED_BYTES (2U << 20)
#define STALLED_MS    10000

struct job {
    struct front_request r; /* the first: front.h hands it back */
    struct connection *c;
    struct nbd_request asked;
    struct reply reply;
    size_t bytes; /* of the budgets */
    int error;    /* it was refused */
};

static struct buffers buffers;
static size_t all_bytes;
static TAILQ_HEAD(, connection) queue = TAILQ_HEAD_INITIALIZER(queue);

/* ---- memory -------------------------------------------------------------- */

/* Bytes of the buffer for a request that is valid. */
static size_t
room_for(const struct nbd_request *r)
{
    if (r->type == NBD_CMD_BLOCK_STATUS)
        return REQUEST_STATUS_MAX;
    return r->type == NBD_CMD_READ || r->type == NBD_CMD_WRITE ? r->count : 0;
}

/* Small buffers count four times: malloc may keep their memory for good. */
static size_t
charge_for(size_t room)
{
    size_t bytes = LUN_BUFFER_ALIGN;

    while (bytes < room) /* as buffers_get rounds */
        bytes *= 2;
    return bytes <= (size_t)BUFFERS_SMALL ? 4 * bytes : bytes;
}

static void
leave_queue(struct connection *c)
{
    if (c->queued)
        TAILQ_REMOVE(&queue, c, in_queue);
    c->queued = false;
}

static bool
admit(struct connection *c, size_t bytes)
{
    const struct connection *first = TAILQ_FIRST(&queue);
    size_t most = all_bytes < BUFFERS_SHARED ? CONNECTION_BYTES : CROWDED_BYTES;

    /* One that is queued must not wait for anything else: it blocks others. */
    if (c->bytes > 0 && c->bytes + bytes > most && !c->queued)
        return false;
    if ((first && first != c) || all_bytes + bytes > ALL_BYTES) {
        if (!c->queued)
            TAILQ_INSERT_TAIL(&queue, c, in_queue);
        c->queued = true;
        return false;
    }
    leave_queue(c);
    return true;
}

static void
free_job(struct job *j)
{
    buffers_put(&buffers, j->r.r.request.data, room_for(&j->asked));
    j->c->bytes -= j->bytes;
    all_bytes -= j->bytes;
    free(j);
}

bool
socket_share_memory(void)
{
    struct connection *c;

    while ((c = TAILQ_FIRST(&queue))) {
        size_t before = c->bytes;

        socket_parse(c);
        if (c == TAILQ_FIRST(&queue) && c->bytes == before)
            return true;
    }
    return false;
}

static bool
is_clients_turn(const struct connection *c)
{
    return c->job || !STAILQ_EMPTY(&c->replies);
}

void
socket_close_if_stalled(struct connection *c)
{
    if (is_clients_turn(c) && clock_ms() > c->turn_ms + STALLED_MS)
        socket_close(c, "it is stalled, and other clients need its memory");
}

/* Removes n bytes from the front of the replies. */
static void
mark_sent(struct connection *c, size_t n)
{
    const struct reply *p;

    while ((p = outbox_sent(&c->replies, &n))) {
        free_job(p->opaque);
        c->turn_ms = clock_ms();
    }
}

void
socket_close(struct connection *c, const char *why)
{
    static struct limit lines = {.burst = 20, .every_ms = 1000};
    unsigned withheld;

    if (c->phase == CONNECTION_CLOSED)
        return;
    if (why && limit_allow(&lines, clock_ms(), &withheld))
        log_warning("lun %s: disconnected an NBD client: %s",
                    c->front->lun->name, why);
    c->phase = CONNECTION_CLOSED;
    close(c->fd);
    c->fd = -1;
    leave_queue(c);
    if (c->job)
        free_job(c->job);
    c->job = NULL;
    mark_sent(c, SIZE_MAX);
}

/* ---- replies ------------------------------------------------------------- */

static void
reply(struct job *j, int error)
{
    struct connection *c = j->c;

    if (c->phase == CONNECTION_CLOSED) {
        free_job(j);
        return;
    }
    if (!is_clients_turn(c))
        c->turn_ms = clock_ms();
    j->reply.data = j->r.r.request.data;
    outbox_add(&c->replies, &j->reply, &c->export, error);
}

/* A failure of the plugin itself is not reported as one of the LUN.  A client
 * that reconnects sends the request again. */
void
socket_completed(struct front_request *r, int answer)
{
    struct job *j = (struct job *)r;

    if (answer == -ESHUTDOWN || answer == -ENOMEM)
        socket_close(j->c, strerror(-answer));
    reply(j, answer == -ECANCELED ? -ESHUTDOWN : answer);
}

void
socket_send(struct connection *c)
{
    struct iovec parts[OUTBOX_PARTS];
    const struct msghdr message = {
        .msg_iov = parts, .msg_iovlen = outbox_parts(&c->replies, parts)};
    ssize_t n;

    if (message.msg_iovlen == 0)
        return;
    n = sendmsg(c->fd, &message, MSG_NOSIGNAL);
    if (n >= 0)
        mark_sent(c, (size_t)n);
    else if (errno != EAGAIN && errno != EINTR)
        socket_close(c, NULL);
}

/* ---- block status -------------------------------------------------------- */

/* The request counts as in flight, so the router and the loop stay. */
static int
find_extents(void *opaque, uint64_t offset, uint64_t count,
             struct lun_extent *extents, size_t max)
{
    const struct connection *c = opaque;

    return c->phase == CONNECTION_CLOSED
               ? 0
               : request_extents(c->front->router, offset, count, extents, max);
}

static void
wake(void *opaque)
{
    const struct connection *c = opaque;

    lun_queue_interrupt(loop_queue(c->front->loop));
}

void
socket_init(struct connection *c)
{
    c->statuses =
        (struct status_queue){.find = find_extents, .wake = wake, .opaque = c};
    STAILQ_INIT(&c->statuses.asked);
    STAILQ_INIT(&c->replies);
}

void
socket_collect_statuses(struct connection *c)
{
    const struct reply *p;

    while ((p = status_take(&c->statuses))) {
        c->front->in_flight--;
        reply(p->opaque, 0);
    }
}

/* ---- requests ------------------------------------------------------------ */

/* As on nbdkit's socket, a client that has announced its leave counts as gone.
 * The kernel is asked each time: the last poll may be long ago. */
static bool
client_gone(const struct request *q)
{
    const struct job *j = (const struct job *)q;
    struct pollfd fd = {.fd = j->c->fd, .events = POLLRDHUP};

    _Static_assert(offsetof(struct job, r.r.request) == 0, "q is its job");
    return j->c->phase != CONNECTION_REQUESTS || poll(&fd, 1, 0) > 0;
}

static void
start(struct job *j)
{
    const struct nbd_request *r = &j->asked;
    struct request *q = &j->r.r.request;
    struct lun_command c;

    if (j->error || r->type == NBD_CMD_CACHE) { /* there is no cache to fill */
        reply(j, j->error);
        return;
    }
    if (r->type == NBD_CMD_BLOCK_STATUS) {
        j->c->front->in_flight++;
        status_ask(&j->c->statuses, &j->reply);
        return;
    }
    c = request_command(r);
    q->op = c.op;
    q->flags = c.flags;
    q->offset = c.offset;
    q->count = c.count;
    q->lends = q->data != NULL;
    q->client = j->c->client;
    q->client_gone = client_gone;
    front_submit(j->c->front, &j->r);
}

/* returns: false: r has to wait, or the connection was closed */
static bool
take(struct connection *c, const struct nbd_request *r)
{
    int error = request_check(r, &c->export);
    size_t room = error ? 0 : room_for(r), bytes = charge_for(room);
    struct job *j;
    char *data;

    if (!admit(c, bytes))
        return false;
    j = calloc(1, sizeof *j);
    data = j && room > 0 ? buffers_get(&buffers, room) : NULL;
    if (!j || (room > 0 && !data)) {
        free(j);
        socket_close(c, strerror(ENOMEM));
        return false;
    }
    j->c = c;
    j->asked = *r;
    j->reply = (struct reply){.r = &j->asked, .data = data, .opaque = j};
    j->error = error;
    j->bytes = bytes;
    j->r.r.request.data = data;
    c->bytes += bytes;
    all_bytes += bytes;
    inbox_take(&c->inbox, r, data);
    if (!c->inbox.in_payload) {
        start(j);
        return true;
    }
    if (!is_clients_turn(c))
        c->turn_ms = clock_ms();
    c->job = j;
    return true;
}

void
socket_parse(struct connection *c)
{
    while (c->phase == CONNECTION_REQUESTS) {
        struct job *j = c->job;
        struct nbd_request r;

        switch (inbox_next(&c->inbox, &r)) {
        case INBOX_MORE:
            return;
        case INBOX_REQUEST:
            if (r.type == NBD_CMD_DISC)
                c->phase = CONNECTION_LEAVING;
            else if (!take(c, &r))
                return;
            break;
        case INBOX_PAYLOAD:
            c->job = NULL;
            if (j)
                start(j);
            break;
        case INBOX_BROKEN:
            socket_close(c, "it sent a malformed or oversized request");
            break;
        }
    }
}
