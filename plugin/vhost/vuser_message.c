/* SPDX-License-Identifier: BSD-3-Clause */
/* Sends and receives vhost-user messages with their descriptors. */
#include "plugin/vhost/vuser_message.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

union control {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(GUEST_REGIONS * sizeof(int))];
};

static void
keep_fds(struct vuser_message *m, const struct cmsghdr *c)
{
    if (!c || c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
        return;
    for (size_t at = 0; CMSG_LEN(at) < c->cmsg_len; at += sizeof(int)) {
        int fd;

        memcpy(&fd, CMSG_DATA(c) + at, sizeof fd);
        if (m->nfds < GUEST_REGIONS)
            m->fds[m->nfds++] = fd;
        else
            close(fd);
    }
}

/* returns: the bytes that came, or -errno */
static ssize_t
receive(int socket, struct vuser_message *m, struct iovec *parts, size_t nparts,
        int flags)
{
    union control control;
    struct msghdr h = {.msg_iov = parts,
                       .msg_iovlen = nparts,
                       .msg_control = &control,
                       .msg_controllen = sizeof control};
    ssize_t n =
        TEMP_FAILURE_RETRY(recvmsg(socket, &h, flags | MSG_CMSG_CLOEXEC));

    if (n <= 0)
        return n < 0 ? -errno : -ECONNRESET;
    keep_fds(m, CMSG_FIRSTHDR(&h));
    return h.msg_flags & MSG_CTRUNC ? -EMFILE : n;
}

static int
receive_all(int socket, struct vuser_message *m, void *to, size_t size)
{
    struct iovec part = {to, size};

    while (part.iov_len > 0) {
        ssize_t n = receive(socket, m, &part, 1, 0);

        if (n < 0)
            return (int)n;
        part.iov_base = (char *)part.iov_base + n;
        part.iov_len -= (size_t)n;
    }
    return 0;
}

int
vuser_receive(int socket, struct vuser_message *m)
{
    int e;

    memset(m, 0, sizeof *m);
    e = receive_all(socket, m, &m->header, sizeof m->header);
    if (e == 0 && m->header.size > sizeof m->body)
        return -EMSGSIZE;
    return e < 0 ? e : receive_all(socket, m, &m->body, m->header.size);
}

static bool
carries_fds(const struct vuser_message *m)
{
    switch (m->header.request) {
    case VUSER_SET_MEM_TABLE:
    case VUSER_SET_LOG_BASE:
    case VUSER_SET_BACKEND_REQ_FD:
    case VUSER_SET_INFLIGHT_FD:
        return true;
    case VUSER_SET_VRING_KICK:
    case VUSER_SET_VRING_CALL:
        return !(m->body.number & VUSER_NO_FD);
    default:
        return false;
    }
}

/* A peek returns the first descriptors in the socket, even those of a later
 * message: unix_stream_read_generic() in Linux's net/unix/af_unix.c. */
int
vuser_peek(int socket, struct vuser_message *m)
{
    struct iovec parts[] = {{&m->header, sizeof m->header},
                            {&m->body, sizeof m->body}};
    ssize_t n;

    memset(m, 0, sizeof *m);
    n = receive(socket, m, parts, 2, MSG_PEEK);
    if (n < 0)
        return (int)n;
    if (m->header.size > sizeof m->body)
        return -EMSGSIZE;
    if ((size_t)n < sizeof m->header + m->header.size)
        return -EAGAIN;
    memset((char *)&m->body + m->header.size, 0,
           sizeof m->body - m->header.size);
    if (!carries_fds(m))
        vuser_message_fini(m);
    return 0;
}

/* Only a peer that reads nothing lets the socket fill. */
int
vuser_send_with_receipt(int socket, struct vuser_message *m,
                        struct mmsghdr *receipt)
{
    struct iovec parts[] = {{&m->header, sizeof m->header},
                            {&m->body, m->header.size}};
    struct msghdr h = {.msg_iov = parts, .msg_iovlen = 2};
    union control control = {
        .header = {.cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS}};
    size_t size = m->nfds * sizeof(int);
    int n;

    if (size > 0) {
        control.header.cmsg_len = CMSG_LEN(size);
        memcpy(control.bytes + CMSG_LEN(0), m->fds, size);
        h.msg_control = &control;
        h.msg_controllen = CMSG_SPACE(size);
    }
    receipt->msg_hdr = h;
    n = sendmmsg(socket, receipt, 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    receipt->msg_hdr = (struct msghdr){0};
    if (n < 0)
        return errno == EPIPE ? -ECONNRESET : -errno;
    return receipt->msg_len == sizeof m->header + m->header.size ? 0 : -ENOBUFS;
}

int
vuser_send(int socket, struct vuser_message *m)
{
    struct mmsghdr receipt = {0};

    return vuser_send_with_receipt(socket, m, &receipt);
}

int
vuser_message_copy(struct vuser_message *to, const struct vuser_message *from)
{
    *to = *from;
    for (to->nfds = 0; to->nfds < from->nfds; to->nfds++) {
        to->fds[to->nfds] = fcntl(from->fds[to->nfds], F_DUPFD_CLOEXEC, 0);
        if (to->fds[to->nfds] < 0)
            return -errno;
    }
    return 0;
}

void
vuser_message_fini(struct vuser_message *m)
{
    while (m->nfds > 0)
        if (m->fds[--m->nfds] >= 0)
            close(m->fds[m->nfds]);
}
