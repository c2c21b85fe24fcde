/* SPDX-License-Identifier: BSD-3-Clause */
/* Requests on the plugin's NBD socket, from the inbox to the reply.
 *
 * A request stays in the inbox until allowance.h grants it a buffer.  If that
 * is smaller than the request, the request is carried out in pieces, one after
 * the other.
 *
 * A read whose reply cannot be sent in chunks has no way to report an error
 * once its data has begun.  So its pieces are read twice: first to find an
 * error, and then to be sent. */
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/limit.h"
#include "common/log.h"
#include "common/nbd/nbd.h"
#include "lun/buffers.h"
#include "plugin/socket/socket_impl.h"

/* Of a read that is sent in chunks: a client that stops reading keeps it. */
#define CHUNK_MAX (4U << 20)

struct job {
    struct front_request r; /* the first: front.h hands it back */
    struct connection *c;
    struct nbd_request asked;
    struct reply reply;
    size_t room;     /* bytes of its buffer */
    uint32_t at;     /* bytes of the request before the present piece */
    bool trial;      /* the pieces are read, but not sent yet */
    unsigned period; /* of allowance_take */
    int error;
    STAILQ_ENTRY(job) entry; /* in c->resumable */
};

static struct buffers buffers;
static struct allowance_pool pool;

/* ---- memory -------------------------------------------------------------- */

static bool
has_payload(const struct nbd_request *r)
{
    return r->type == NBD_CMD_READ || r->type == NBD_CMD_WRITE;
}

/* Bytes of the buffer that a valid request should have. */
static size_t
room_for(const struct connection *c, const struct nbd_request *r)
{
    if (r->type == NBD_CMD_BLOCK_STATUS)
        return REQUEST_STATUS_MAX;
    if (request_allows_chunks(r, &c->export) && r->count > CHUNK_MAX)
        return CHUNK_MAX;
    return has_payload(r) ? r->count : 0;
}

/* More requests would not help a client that reads no replies, nor one whose
 * host has no route. */
static size_t
grant(struct connection *c, size_t room)
{
    struct allowance *a = &c->allowance;
    size_t got = allowance_grant(a, room, c->export.block_size);

    if (got == 0 && STAILQ_EMPTY(&c->replies) &&
        !gate_is_held(router_gate(c->front->router)) &&
        allowance_age(a, clock_ms()))
        got = allowance_grant(a, room, c->export.block_size);
    return got;
}

static void
free_job(struct job *j)
{
    struct connection *c = j->c;

    buffers_put(&buffers, j->r.r.request.data, j->room);
    allowance_give(&c->allowance, j->room, j->period);
    if (c->writing == j)
        c->writing = NULL;
    free(j);
}

/* ---- pieces -------------------------------------------------------------- */

static uint32_t
piece_count(const struct job *j)
{
    uint32_t left = j->asked.count - j->at;

    return has_payload(&j->asked) && !j->error && left > j->room
               ? (uint32_t)j->room
               : left;
}

static bool
is_last_piece(const struct job *j)
{
    return j->at + piece_count(j) == j->asked.count;
}

static void
resume_at(struct job *j, uint32_t at)
{
    j->at = at;
    STAILQ_INSERT_TAIL(&j->c->resumable, j, entry);
}

/* Removes n bytes from the front of the replies. */
static void
mark_sent(struct connection *c, size_t n)
{
    const struct reply *p;

    while ((p = outbox_sent(&c->replies, &n))) {
        struct job *j = p->opaque;

        if (c->phase != CONNECTION_CLOSED && !is_last_piece(j))
            resume_at(j, j->at + piece_count(j));
        else
            free_job(j);
    }
}

void
socket_close(struct connection *c, const char *why)
{
    static struct limit lines = {.burst = 20, .every_ms = 1000};
    unsigned withheld;
    struct job *j;

    if (c->phase == CONNECTION_CLOSED)
        return;
    if (why && limit_allow(&lines, clock_ms(), &withheld))
        log_warning("lun %s: disconnected an NBD client: %s",
                    c->front->lun->name, why);
    c->phase = CONNECTION_CLOSED;
    close(c->fd);
    c->fd = -1;
    if (c->writing && c->inbox.in_payload)
        free_job(c->writing);
    while ((j = STAILQ_FIRST(&c->resumable))) {
        STAILQ_REMOVE_HEAD(&c->resumable, entry);
        free_job(j);
    }
    STAILQ_CONCAT(&c->replies, &c->postponed);
    mark_sent(c, SIZE_MAX);
}

/* ---- replies ------------------------------------------------------------- */

/* Nothing may come between the pieces of a reply that has no chunks. */
static void
reply(struct job *j, int error)
{
    struct connection *c = j->c;
    bool behind = c->sending && c->sending != j;
    struct outbox *o = behind ? &c->postponed : &c->replies;

    if (c->phase == CONNECTION_CLOSED) {
        free_job(j);
        return;
    }
    j->error = error;
    j->reply.data = j->r.r.request.data;
    if (error == 0 && j->asked.type == NBD_CMD_READ)
        outbox_add_data(o, &j->reply, &c->export, j->at, piece_count(j));
    else
        outbox_add(o, &j->reply, &c->export, error);
    if (c->sending == j && is_last_piece(j)) {
        c->sending = NULL;
        STAILQ_CONCAT(&c->replies, &c->postponed);
    }
}

/* A failure of the plugin itself is not reported as one of the LUN.  A client
 * that reconnects sends the request again. */
void
socket_completed(struct front_request *r, int answer)
{
    struct job *j = (struct job *)r;
    struct connection *c = j->c;
    bool more = !is_last_piece(j);

    if (answer == -ESHUTDOWN || answer == -ENOMEM ||
        (answer < 0 && c->sending == j && j->at > 0))
        socket_close(c, strerror(-answer));
    if (answer == -ECANCELED)
        socket_close(c, NULL);
    if (c->phase == CONNECTION_CLOSED) {
        free_job(j);
    } else if (j->asked.type == NBD_CMD_WRITE && more) {
        resume_at(j, j->at + piece_count(j));
        j->error = answer;
    } else if (j->trial && answer == 0) {
        j->trial = more;
        resume_at(j, more ? j->at + piece_count(j) : 0);
    } else {
        reply(j, answer);
    }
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

/* A kernel device reports no holes, so its peers need not be asked either. */
static int
find_extents_now(void *opaque, uint64_t offset, uint64_t count,
                 struct lun_extent *extents, size_t max)
{
    const struct connection *c = opaque;

    return lun_extents(router_own_lun(c->front->router), offset, count, extents,
                       max, 0);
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
    c->statuses = (struct status_queue){.find = find_extents,
                                        .find_now = find_extents_now,
                                        .wake = wake,
                                        .opaque = c};
    STAILQ_INIT(&c->statuses.asked);
    c->allowance.pool = &pool;
    STAILQ_INIT(&c->replies);
    STAILQ_INIT(&c->postponed);
    STAILQ_INIT(&c->resumable);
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

/* A client that has only shut down its sending side still awaits replies.  The
 * kernel is asked each time: the last poll may be long ago. */
static bool
client_gone(const struct request *q)
{
    const struct job *j = (const struct job *)q;
    struct pollfd fd = {.fd = j->c->fd};

    _Static_assert(offsetof(struct job, r.r.request) == 0, "q is its job");
    return j->c->phase == CONNECTION_CLOSED || poll(&fd, 1, 0) > 0;
}

/* Starts the present piece; a write's payload has been read. */
static void
start(struct job *j)
{
    const struct nbd_request *r = &j->asked;
    struct request *q = &j->r.r.request;
    struct lun_command c;

    if (j->c->writing == j && is_last_piece(j))
        j->c->writing = NULL;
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
    q->offset = c.offset + j->at;
    q->count = c.op == LUN_FLUSH ? 0 : piece_count(j);
    q->lends = q->data != NULL;
    q->room = j->room;
    q->client = j->c->client;
    q->client_gone = client_gone;
    front_submit(j->c->front, &j->r);
}

/* The rest of a write that has failed is discarded. */
static void
begin_piece(struct job *j)
{
    if (request_payload(&j->asked) == 0) {
        start(j);
        return;
    }
    j->c->writing = j;
    inbox_expect(&j->c->inbox, j->error ? NULL : j->r.r.request.data,
                 piece_count(j));
}

static int
check(struct connection *c, const struct nbd_request *r)
{
    if (request_check(r, &c->export) == 0)
        return 0;
    socket_follow_lun(c);
    return request_check(r, &c->export);
}

/* returns: false: r has to wait, or the connection was closed */
static bool
take(struct connection *c, const struct nbd_request *r)
{
    int error = check(c, r);
    size_t wanted = error ? 0 : room_for(c, r);
    size_t room = grant(c, wanted > 0 ? wanted : 1);
    struct job *j;
    char *data;

    if (room == 0)
        return false;
    if (wanted == 0 || !has_payload(r))
        room = wanted;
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
    j->room = room;
    j->trial = r->type == NBD_CMD_READ && !is_last_piece(j) &&
               !request_allows_chunks(r, &c->export);
    j->period = allowance_take(&c->allowance, room, clock_ms());
    j->r.r.request.data = data;
    inbox_take(&c->inbox, r, data);
    begin_piece(j);
    return true;
}

/* Only one read at a time can send a reply without chunks. */
static void
resume(struct connection *c)
{
    struct jobs jobs = STAILQ_HEAD_INITIALIZER(jobs);
    struct job *j;

    STAILQ_CONCAT(&jobs, &c->resumable);
    while ((j = STAILQ_FIRST(&jobs))) {
        bool sends = j->asked.type == NBD_CMD_READ && !j->trial &&
                     !request_allows_chunks(&j->asked, &c->export);

        STAILQ_REMOVE_HEAD(&jobs, entry);
        if (sends && !c->sending)
            c->sending = j;
        if (sends && c->sending != j)
            resume_at(j, j->at);
        else
            begin_piece(j);
    }
}

bool
socket_wants_input(const struct connection *c)
{
    return c->phase == CONNECTION_REQUESTS && !inbox_ready(&c->inbox) &&
           (!c->writing || c->inbox.in_payload);
}

void
socket_parse(struct connection *c)
{
    resume(c);
    while (c->phase == CONNECTION_REQUESTS &&
           (!c->writing || c->inbox.in_payload)) {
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
            if (c->writing)
                start(c->writing);
            break;
        case INBOX_BROKEN:
            socket_close(c, "it sent a malformed or oversized request");
            break;
        }
    }
}
