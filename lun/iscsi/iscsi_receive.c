/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads a session's PDUs on behalf of libiscsi.
 *
 * libiscsi shows no header to its caller, and reads PDUs until its socket is
 * empty, so peeking would miss some.  It therefore never reads the connection.
 * This file does, and writes the PDUs to a socket pair.  The other end of the
 * pair replaces libiscsi's descriptor while libiscsi reads.
 *
 * No payload is copied twice.  libiscsi still sends on the connection itself.
 * The data of a Data-In PDU goes directly to the command's buffer.  If the PDU
 * has a status, libiscsi then gets its header with a length of 0.
 *
 * source:  RFC 7143 11.2.1, 11.4, 11.7 and 11.19; iscsi_process_scsi_reply() and
 *          iscsi_read_from_socket() of libiscsi
 */
#include "lun/iscsi/iscsi_receive.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>

enum {
    HEADER_SIZE = 48,
    AT_FLAGS = 1,
    AT_RESPONSE = 2,
    AT_LENGTH = 4, /* one byte for additional headers, three for the data */
    AT_TAG = 16,
    AT_TRANSFER_TAG = 20,
    AT_STAT_SN = 24,
    AT_OFFSET = 40,
};

enum {
    OPCODE_MASK = 0x3f,
    NOP_IN = 0x20,
    SCSI_RESPONSE = 0x21,
    DATA_IN = 0x25,
};

static constexpr unsigned HAS_STATUS = 0x01; /* a flag of Data-In */
static constexpr uint32_t LENGTH_MASK = 0xffffff;
static constexpr uint32_t NO_TAG = 0xffffffff;

struct iscsi_receiver {
    struct iscsi_context *ctx;
    int connection; /* a duplicate of libiscsi's descriptor */
    int pair[2];    /* libiscsi reads from [0] what we write to [1] */
    LIST_HEAD(, iscsi_reply) replies;

    /* the PDU that is arriving */
    unsigned char header[HEADER_SIZE];
    size_t position; /* its bytes so far, with header and padding */
};

/* Bytes for libiscsi.  They fit into the smallest buffer of a socket. */
struct batch {
    unsigned char bytes[2048];
    size_t len;
};

/* ---- replies ------------------------------------------------------------ */

void
iscsi_receiver_add(struct iscsi_receiver *r, struct iscsi_reply *reply)
{
    LIST_INSERT_HEAD(&r->replies, reply, link);
}

void
iscsi_reply_remove(struct iscsi_reply *reply)
{
    LIST_REMOVE(reply, link);
}

bool
iscsi_receiver_has_failure(const struct iscsi_receiver *r)
{
    const struct iscsi_reply *reply;

    LIST_FOREACH(reply, &r->replies, link)
    if (reply->failure != 0)
        return true;
    return false;
}

/* Not cached, because a command can be cancelled in the middle of a PDU. */
static struct iscsi_reply *
find_reply(const struct iscsi_receiver *r)
{
    uint32_t tag = scsi_get_uint32(&r->header[AT_TAG]);
    struct iscsi_reply *reply;

    LIST_FOREACH(reply, &r->replies, link)
    if (reply->tag == tag)
        return reply;
    return nullptr;
}

/* ---- from the connection ------------------------------------------------ */

static unsigned
opcode(const struct iscsi_receiver *r)
{
    return r->header[0] & OPCODE_MASK;
}

static size_t
data_size(const struct iscsi_receiver *r)
{
    return scsi_get_uint32(&r->header[AT_LENGTH]) & LENGTH_MASK;
}

/* libiscsi ends the session at a PDU with additional headers. */
static size_t
pdu_size(const struct iscsi_receiver *r)
{
    return HEADER_SIZE + ((data_size(r) + 3) & ~(size_t)3);
}

/* Reads part of the present PDU; discards it if buffer is nullptr.
 *
 * returns: the number of bytes, or -errno; -EPIPE at the end of the stream */
static ssize_t
read_part(struct iscsi_receiver *r, void *buffer, size_t len)
{
    int flags = MSG_DONTWAIT | (buffer ? 0 : MSG_TRUNC);
    ssize_t n = recv(r->connection, buffer, len, flags);

    if (n <= 0)
        return n == 0 ? -EPIPE : -errno;
    r->position += (size_t)n;
    return n;
}

static ssize_t
read_data_in(struct iscsi_receiver *r)
{
    struct iscsi_reply *reply = find_reply(r);
    size_t offset = scsi_get_uint32(&r->header[AT_OFFSET]);
    size_t size = data_size(r);
    size_t done = r->position - HEADER_SIZE;

    if (!reply || done >= size)
        return read_part(r, nullptr, pdu_size(r) - r->position);
    if (offset > reply->len || size > reply->len - offset)
        return -EOVERFLOW;

    ssize_t n = read_part(r, reply->data + offset + done, size - done);

    if (n > 0)
        reply->received += (size_t)n;
    return n;
}

/* libiscsi gets a failure as a NOP-In that needs no answer, and so takes only
 * the sequence numbers.  The StatSN of such a NOP-In is the next one. */
static void
check_response(struct iscsi_receiver *r)
{
    if (opcode(r) != SCSI_RESPONSE || r->header[AT_RESPONSE] == 0)
        return;

    struct iscsi_reply *reply = find_reply(r);

    if (reply)
        reply->failure = r->header[AT_RESPONSE];
    r->header[0] = NOP_IN;
    scsi_set_uint32(&r->header[AT_TAG], NO_TAG);
    scsi_set_uint32(&r->header[AT_TRANSFER_TAG], NO_TAG);
    scsi_set_uint32(&r->header[AT_STAT_SN],
                    scsi_get_uint32(&r->header[AT_STAT_SN]) + 1);
}

static void
pass_header(const struct iscsi_receiver *r, struct batch *b)
{
    memcpy(&b->bytes[b->len], r->header, HEADER_SIZE);
    b->len += HEADER_SIZE;
}

/* Reads once.  b must have room for a header.  returns: 0 or -errno */
static int
read_next(struct iscsi_receiver *r, struct batch *b)
{
    ssize_t n;

    if (r->position < HEADER_SIZE) {
        n = read_part(r, &r->header[r->position], HEADER_SIZE - r->position);
        if (r->position == HEADER_SIZE && opcode(r) != DATA_IN) {
            check_response(r);
            pass_header(r, b);
        }
    } else if (opcode(r) == DATA_IN) {
        n = read_data_in(r);
    } else {
        n = read_part(r, &b->bytes[b->len],
                      MIN(pdu_size(r) - r->position, sizeof b->bytes - b->len));
        b->len += (size_t)MAX(n, 0);
    }
    if (n < 0)
        return (int)n;
    if (r->position < HEADER_SIZE || r->position < pdu_size(r))
        return 0;
    if (opcode(r) == DATA_IN && r->header[AT_FLAGS] & HAS_STATUS) {
        memset(&r->header[AT_LENGTH + 1], 0, 3);
        pass_header(r, b);
    }
    r->position = 0;
    return 0;
}

/* ---- to libiscsi -------------------------------------------------------- */

static const char *
service(const struct iscsi_receiver *r, int revents)
{
    if (iscsi_service(r->ctx, revents) < 0)
        return iscsi_get_error(r->ctx);
    return nullptr;
}

/* libiscsi stops after each PDU while it has no command in flight. */
static const char *
drain_pair(const struct iscsi_receiver *r, int unread)
{
    while (unread > 0) {
        int before = unread;
        const char *why = service(r, POLLIN);

        if (why)
            return why;
        if (ioctl(r->pair[0], FIONREAD, &unread) < 0 || unread == before)
            return "libiscsi has stopped reading";
    }
    return nullptr;
}

static const char *
deliver(const struct iscsi_receiver *r, const struct batch *b)
{
    int fd = iscsi_get_fd(r->ctx);

    if (send(r->pair[1], b->bytes, b->len, MSG_NOSIGNAL) != (ssize_t)b->len ||
        dup3(r->pair[0], fd, O_CLOEXEC) < 0)
        return "cannot pass a response to libiscsi";

    const char *why = drain_pair(r, (int)b->len);

    /* If libiscsi has closed fd, another thread may own that number by now. */
    if (iscsi_get_fd(r->ctx) != fd || dup3(r->connection, fd, O_CLOEXEC) < 0)
        return why ? why : "libiscsi has lost its connection";
    return why;
}

static const char *
receive(struct iscsi_receiver *r)
{
    struct batch b = {};
    int err = 0;

    while (err == 0 && b.len + HEADER_SIZE <= sizeof b.bytes)
        err = read_next(r, &b);
    /* A target closes the connection after it has redirected a login.  That is
     * no error, so leave what follows a PDU to the next poll(). */
    if (b.len > 0)
        return deliver(r, &b);
    if (err == -EAGAIN || err == -EINTR)
        return nullptr;
    if (err == -EPIPE)
        return "the target closed the connection";
    if (err == -EOVERFLOW)
        return "the target sent data that was not requested";
    return strerror(-err);
}

const char *
iscsi_receiver_service(struct iscsi_receiver *r, int revents)
{
    const char *why = nullptr;

    if (revents & POLLIN && !(revents & (POLLERR | POLLHUP)))
        why = receive(r);
    if (!why && revents != POLLIN)
        why = service(r, revents & ~POLLIN);
    return why;
}

/* ---- setup -------------------------------------------------------------- */

/* Newer versions of libiscsi send a PDU as soon as it is queued, also from a
 * callback.  On a full socket they keep it until the connection is back. */
static int
block_sending(int fd)
{
    static const char filler[1024];
    int smallest = 0;

    if (setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &smallest, sizeof smallest) < 0)
        return -1;
    while (send(fd, filler, sizeof filler, MSG_NOSIGNAL) > 0)
        ;
    return errno == EAGAIN ? 0 : -1;
}

struct iscsi_receiver *
iscsi_receiver_create(struct iscsi_context *ctx)
{
    constexpr int type = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
    struct iscsi_receiver *r = malloc(sizeof *r);

    if (!r)
        return nullptr;
    *r = (struct iscsi_receiver){.ctx = ctx, .pair = {-1, -1}};
    r->connection = fcntl(iscsi_get_fd(ctx), F_DUPFD_CLOEXEC, 0);
    if (r->connection >= 0 && socketpair(AF_UNIX, type, 0, r->pair) == 0 &&
        block_sending(r->pair[0]) == 0)
        return r;

    int err = errno;

    iscsi_receiver_destroy(r);
    errno = err;
    return nullptr;
}

void
iscsi_receiver_destroy(struct iscsi_receiver *r)
{
    if (!r)
        return;
    if (r->connection >= 0)
        close(r->connection);
    if (r->pair[0] >= 0) {
        close(r->pair[0]);
        close(r->pair[1]);
    }
    free(r);
}
