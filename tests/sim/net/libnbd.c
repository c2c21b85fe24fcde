/* SPDX-License-Identifier: BSD-3-Clause */
/* The part of libnbd that links use.  It speaks NBD with simple replies to the
 * real proxy.  The library itself would use real sockets and locks. */
#include <libnbd.h>

#include "common/nbd/nbd.h"
#include "tests/sim/judge/judge.h"
#include "tests/sim/net/tcp.h"

#define GREETING_SIZE 18
#define REPLY_SIZE    16

enum state {
    CREATED,
    GREETING,
    NEGOTIATING,
    ASKING,
    READY,
    CLOSED,
    DEAD
};

struct call {
    TAILQ_ENTRY(call) entry;
    uint16_t type;
    uint64_t cookie, offset, count;
    void *data;
    nbd_chunk_callback chunk;
    nbd_completion_callback done;
};

struct nbd_handle {
    int lock; /* held during callbacks, as libnbd's is */
    int fd;
    struct host *server;
    enum state state;
    char *name, *description;
    nbd_completion_callback answered;
    uint64_t size, cookie;
    uint16_t flags;
    uint32_t block_sizes[3];
    TAILQ_HEAD(, call) calls;
    char error[400];
};

static _Thread_local const char *last_error;
static _Thread_local int last_errno;

static int
set_error(int error, const char *text)
{
    last_errno = error;
    last_error = text ?: strerror(error);
    return -1;
}

static void
complete(nbd_completion_callback done, int error)
{
    if (done.callback)
        done.callback(done.user_data, &error);
}

static int
hang_up(struct nbd_handle *h, int error)
{
    enum state before = h->state;

    h->state = error ? DEAD : CLOSED;
    file_close(h->fd);
    h->fd = -1;
    set_error(error ?: ENOTCONN, NULL);
    if (before == ASKING)
        complete(h->answered, ENOTCONN);
    if (before == READY)
        judge_session_closed();
    for (struct call *next, *c = TAILQ_FIRST(&h->calls); c; c = next) {
        next = TAILQ_NEXT(c, entry);
        complete(c->done, ENOTCONN);
        free(c);
    }
    TAILQ_INIT(&h->calls);
    return error ? -1 : 0;
}

/* ---- options ---- */

static int
send_option(struct nbd_handle *h, uint32_t option,
            nbd_completion_callback answered)
{
    static uint8_t bytes[8192];
    uint8_t *body = bytes + NBD_OPTION_HEADER, *end = body;

    if (h->state != NEGOTIATING)
        return set_error(EINVAL, NULL);
    if (option == NBD_OPT_INFO || option == NBD_OPT_GO) {
        end = nbd_put32(end, (uint32_t)strlen(h->name));
        end = nbd_put16(mempcpy(end, h->name, strlen(h->name)), 2);
        end = nbd_put16(nbd_put16(end, NBD_INFO_BLOCK_SIZE),
                        NBD_INFO_DESCRIPTION);
    }
    nbd_put32(nbd_put32(nbd_put64(bytes, NBD_OPTION_MAGIC), option),
              (uint32_t)(end - body));
    tcp_send(h->fd, bytes, (size_t)(end - bytes));
    h->state = ASKING;
    h->answered = answered;
    return 0;
}

/* Each take_ function returns false if the message is not complete. */
static bool
take_greeting(struct nbd_handle *h, size_t size)
{
    uint8_t flags[4];

    if (size < GREETING_SIZE)
        return false;
    tcp_skip(h->fd, GREETING_SIZE);
    nbd_put32(flags, NBD_FIXED_NEWSTYLE | NBD_NO_ZEROES);
    tcp_send(h->fd, flags, sizeof flags);
    h->state = NEGOTIATING;
    send_option(h, NBD_OPT_STARTTLS, NBD_NULL_COMPLETION);
    return true;
}

static void
note_info(struct nbd_handle *h, const uint8_t *info, size_t size)
{
    switch (nbd_get16(info)) {
    case NBD_INFO_EXPORT:
        h->size = nbd_get64(info + 2);
        h->flags = nbd_get16(info + 10);
        break;
    case NBD_INFO_DESCRIPTION:
        free(h->description);
        h->description = strndup((const char *)info + 2, size - 2);
        break;
    case NBD_INFO_BLOCK_SIZE:
        for (size_t i = 0; i < COUNT(h->block_sizes); i++)
            h->block_sizes[i] = nbd_get32(info + 2 + 4 * i);
    }
}

static bool
take_answer(struct nbd_handle *h, const uint8_t *in, size_t size)
{
    uint32_t option, type, len;

    if (size < NBD_REP_HEADER || size < NBD_REP_HEADER + nbd_get32(in + 16))
        return false;
    option = nbd_get32(in + 8);
    type = nbd_get32(in + 12);
    len = nbd_get32(in + 16);
    if (type == NBD_REP_INFO) {
        note_info(h, in + NBD_REP_HEADER, len);
    } else if (type != NBD_REP_ACK) {
        snprintf(h->error, sizeof h->error, "refused: %.*s", (int)len,
                 in + NBD_REP_HEADER);
        set_error(0, h->error);
    }
    tcp_skip(h->fd, NBD_REP_HEADER + len);
    if (type == NBD_REP_INFO)
        return true;
    h->state =
        option == NBD_OPT_GO && type == NBD_REP_ACK ? READY : NEGOTIATING;
    if (h->state == READY)
        judge_session_opened(h->server, h->name);
    complete(h->answered, type == NBD_REP_ACK ? 0 : EPERM);
    return true;
}

REPLACE(int, nbd_aio_opt_info, struct nbd_handle *h,
        nbd_completion_callback done)
{
    return send_option(h, NBD_OPT_INFO, done);
}

REPLACE(int, nbd_aio_opt_go, struct nbd_handle *h, nbd_completion_callback done)
{
    return send_option(h, NBD_OPT_GO, done);
}

REPLACE(int, nbd_aio_opt_abort, struct nbd_handle *h)
{
    return send_option(h, NBD_OPT_ABORT, NBD_NULL_COMPLETION);
}

/* ---- commands ---- */

static int64_t
issue(struct nbd_handle *h, struct call c, uint32_t flags)
{
    uint8_t header[NBD_REQUEST_SIZE],
        *at = nbd_put32(header, NBD_REQUEST_MAGIC);
    struct call *kept;

    lock_take(&h->lock);
    lock_drop(&h->lock);
    if (h->state != READY)
        return set_error(EINVAL, NULL);
    c.cookie = ++h->cookie;
    at = nbd_put16(nbd_put16(at, (uint16_t)flags), c.type);
    nbd_put32(nbd_put64(nbd_put64(at, c.cookie), c.offset), (uint32_t)c.count);
    tcp_send(h->fd, header, sizeof header);
    if (c.type == NBD_CMD_WRITE)
        tcp_send(h->fd, c.data, c.count);
    if (c.count && c.type != NBD_CMD_READ)
        data_forward(&h->server->proxy, c.offset, c.count, c.data);
    kept = memcpy(NEW(struct call), &c, sizeof c);
    TAILQ_INSERT_TAIL(&h->calls, kept, entry);
    return (int64_t)c.cookie;
}

/* NBD's error numbers are those of Linux. */
static bool
take_reply(struct nbd_handle *h, const uint8_t *in, size_t size)
{
    struct call *c;
    size_t payload;
    int error;

    if (size < REPLY_SIZE)
        return false;
    error = (int)nbd_get32(in + 4);
    TAILQ_FOREACH(c, &h->calls, entry)
        if (c->cookie == nbd_get64(in + 8))
            break;
    if (!c)
        abort();
    payload = c->type == NBD_CMD_READ && !error ? c->count : 0;
    if (size < REPLY_SIZE + payload)
        return false;
    if (payload) {
        memcpy(c->data, in + REPLY_SIZE, payload);
        c->chunk.callback(c->chunk.user_data, c->data, payload, c->offset,
                          LIBNBD_READ_DATA, &error);
    }
    tcp_skip(h->fd, REPLY_SIZE + payload);
    TAILQ_REMOVE(&h->calls, c, entry);
    if (c->type == NBD_CMD_FLUSH && error == EIO)
        judge_flush_failed();
    complete(c->done, error);
    free(c);
    return true;
}

REPLACE(int64_t, nbd_aio_pread_structured, struct nbd_handle *h, void *data,
        size_t count, uint64_t offset, nbd_chunk_callback chunk,
        nbd_completion_callback done, uint32_t flags)
{
    return issue(h,
                 (struct call){.type = NBD_CMD_READ,
                               .offset = offset,
                               .count = count,
                               .data = data,
                               .chunk = chunk,
                               .done = done},
                 flags);
}

REPLACE(int64_t, nbd_aio_pwrite, struct nbd_handle *h, const void *data,
        size_t count, uint64_t offset, nbd_completion_callback done,
        uint32_t flags)
{
    return issue(h,
                 (struct call){.type = NBD_CMD_WRITE,
                               .offset = offset,
                               .count = count,
                               .data = (void *)data,
                               .done = done},
                 flags);
}

REPLACE(int64_t, nbd_aio_trim, struct nbd_handle *h, uint64_t count,
        uint64_t offset, nbd_completion_callback done, uint32_t flags)
{
    return issue(h,
                 (struct call){.type = NBD_CMD_TRIM,
                               .offset = offset,
                               .count = count,
                               .done = done},
                 flags);
}

REPLACE(int64_t, nbd_aio_zero, struct nbd_handle *h, uint64_t count,
        uint64_t offset, nbd_completion_callback done, uint32_t flags)
{
    return issue(h,
                 (struct call){.type = NBD_CMD_WRITE_ZEROES,
                               .offset = offset,
                               .count = count,
                               .done = done},
                 flags);
}

REPLACE(int64_t, nbd_aio_flush, struct nbd_handle *h,
        nbd_completion_callback done, uint32_t flags)
{
    return issue(h, (struct call){.type = NBD_CMD_FLUSH, .done = done}, flags);
}

REPLACE(int, nbd_aio_disconnect, struct nbd_handle *h, uint32_t flags)
{
    return issue(h, (struct call){.type = NBD_CMD_DISC}, flags) < 0 ? -1 : 0;
}

STUB(nbd_aio_block_status, set_error(ENOTSUP, NULL));

/* ---- the connection ---- */

REPLACE(struct nbd_handle *, nbd_create, void)
{
    struct nbd_handle *h = NEW(struct nbd_handle);

    h->fd = -1;
    TAILQ_INIT(&h->calls);
    return h;
}

REPLACE(void, nbd_close, struct nbd_handle *h)
{
    if (!h)
        return;
    h->answered = NBD_NULL_COMPLETION;
    hang_up(h, 0);
    free(h->name);
    free(h->description);
    free(h);
}

REPLACE(int, nbd_aio_connect_tcp, struct nbd_handle *h, const char *address,
        const char *port UNUSED)
{
    h->server = tcp_host_at(address);
    h->fd = tcp_connect(h->server);
    h->state = GREETING;
    return 0;
}

REPLACE(unsigned, nbd_aio_get_direction, struct nbd_handle *h)
{
    return h->state == GREETING || h->state == ASKING || h->state == READY
               ? LIBNBD_AIO_DIRECTION_READ
               : 0;
}

static int
receive(struct nbd_handle *h)
{
    while (__wrap_nbd_aio_get_direction(h)) {
        const uint8_t *in;
        ssize_t n = tcp_peek(h->fd, &in);

        if (n < 0)
            return errno == EAGAIN ? 0 : hang_up(h, errno);
        if (n == 0)
            return hang_up(h, h->state == READY ? 0 : ECONNRESET);
        if (!(h->state == GREETING ? take_greeting(h, (size_t)n)
              : h->state == ASKING ? take_answer(h, in, (size_t)n)
                                   : take_reply(h, in, (size_t)n)))
            break;
    }
    return 0;
}

REPLACE(int, nbd_aio_notify_read, struct nbd_handle *h)
{
    int status;

    lock_take(&h->lock);
    status = receive(h);
    lock_drop(&h->lock);
    return status;
}

REPLACE(int, nbd_poll, struct nbd_handle *h, int timeout_ms)
{
    if (!__wrap_nbd_aio_get_direction(h))
        return set_error(EINVAL, NULL);
    if (!file_poll(&(struct pollfd){h->fd, POLLIN, 0}, 1, timeout_ms))
        return 0;
    return receive(h) ?: 1;
}

/* ---- properties ---- */

REPLACE(int, nbd_set_export_name, struct nbd_handle *h, const char *name)
{
    /* Packets of any size pass here, so the filler would only cost time. */
    const char *pad = strstr(name, "&pad=") ?: strstr(name, "?pad=");

    free(h->name);
    h->name = strdup(name);
    if (pad)
        strcpy(h->name + (pad - name) + strlen("&pad="),
               strchrnul(pad + 1, '&') -
                   4); /* export_name.older_write, .rebooted and .need */
    return 0;
}

REPLACE(int64_t, nbd_get_block_size, struct nbd_handle *h, int which)
{
    return h->block_sizes[which];
}

#define GETTER(type, name, value)                                              \
    REPLACE(type, name, struct nbd_handle *h)                                  \
    {                                                                          \
        return value;                                                          \
    }                                                                          \
    struct nbd_handle
#define FLAG(name, flag) GETTER(int, name, (h->flags & (flag)) != 0)

GETTER(char *, nbd_get_export_description, strdup(h->description ?: ""));
GETTER(int64_t, nbd_get_size, (int64_t)h->size);
GETTER(int, nbd_aio_get_fd, h->fd);
GETTER(int, nbd_aio_is_negotiating, h->state == NEGOTIATING);
GETTER(int, nbd_aio_is_ready, h->state == READY);
GETTER(int, nbd_aio_is_closed, h->state == CLOSED);
GETTER(int, nbd_aio_is_dead, h->state == DEAD);
FLAG(nbd_is_read_only, NBD_FLAG_READ_ONLY);
FLAG(nbd_can_flush, NBD_FLAG_SEND_FLUSH);
FLAG(nbd_can_fua, NBD_FLAG_SEND_FUA);
FLAG(nbd_can_trim, NBD_FLAG_SEND_TRIM);
FLAG(nbd_can_zero, NBD_FLAG_SEND_WRITE_ZEROES);
FLAG(nbd_can_df, NBD_FLAG_SEND_DF);
FLAG(nbd_can_multi_conn, NBD_FLAG_CAN_MULTI_CONN);
FLAG(nbd_can_cache, NBD_FLAG_SEND_CACHE);
FLAG(nbd_can_fast_zero, NBD_FLAG_SEND_FAST_ZERO);

STUB(nbd_get_error, last_error);
STUB(nbd_get_errno, last_errno);
STUB(nbd_get_version, "1.22");
STUB(nbd_get_tls_negotiated, 1);
STUB(nbd_aio_command_completed, 1);
STUB(nbd_aio_notify_write, 0);
STUB(nbd_add_meta_context, 0);
STUB(nbd_clear_debug_callback, 0);
STUB(nbd_clear_meta_contexts, 0);
STUB(nbd_get_structured_replies_negotiated, 0);
STUB(nbd_is_rotational, 0);
STUB(nbd_set_debug, 0);
STUB(nbd_set_debug_callback, 0);
STUB(nbd_set_full_info, 0);
STUB(nbd_set_opt_mode, 0);
STUB(nbd_set_pread_initialize, 0);
STUB(nbd_set_request_structured_replies, 0);
STUB(nbd_set_tls, 0);
STUB(nbd_set_tls_certificates, 0);
STUB(nbd_set_tls_verify_peer, 0);
