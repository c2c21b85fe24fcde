/* SPDX-License-Identifier: BSD-3-Clause */
/* Sends and receives the helper's packets with their descriptors. */
#include "common/helper/message.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define FDS_BYTES (HELPER_FDS * sizeof(int))

union rights {
    char bytes[CMSG_SPACE(FDS_BYTES)];
    struct cmsghdr header;
};

/* FNV-1a.  Only root chooses the paths, so nobody can arrange a collision. */
uint64_t
helper_name(const char *path)
{
    uint64_t name = UINT64_C(0xcbf29ce484222325);

    while (*path)
        name = (name ^ (uint8_t)*path++) * UINT64_C(0x100000001b3);
    return name;
}

int
helper_send(int socket, const struct helper_message *m)
{
    struct iovec parts[] = {{m->head, m->head_len}, {m->data, m->data_len}};
    size_t len = m->nfds * sizeof(int);
    union rights rights = {""};
    struct msghdr h = {.msg_iov = parts,
                       .msg_iovlen = 2,
                       .msg_control = &rights,
                       .msg_controllen = len ? CMSG_SPACE(len) : 0};

    rights.header.cmsg_len = CMSG_LEN(len);
    rights.header.cmsg_level = SOL_SOCKET;
    rights.header.cmsg_type = SCM_RIGHTS;
    memcpy(rights.bytes + CMSG_LEN(0), m->fds, len);
    if (TEMP_FAILURE_RETRY(sendmsg(socket, &h, MSG_NOSIGNAL)) < 0)
        return -errno;
    return 0;
}

int
helper_receive(int socket, struct helper_message *m)
{
    struct iovec parts[] = {{m->head, m->head_len}, {m->data, m->data_len}};
    union rights rights = {""};
    /* Not CMSG_SPACE, whose padding has room for one more descriptor. */
    struct msghdr h = {.msg_iov = parts,
                       .msg_iovlen = 2,
                       .msg_control = &rights,
                       .msg_controllen = CMSG_LEN(FDS_BYTES)};
    ssize_t n = TEMP_FAILURE_RETRY(recvmsg(socket, &h, MSG_CMSG_CLOEXEC));

    m->nfds = 0;
    if (n < 0)
        return -errno;
    if (rights.header.cmsg_type == SCM_RIGHTS)
        m->nfds = (rights.header.cmsg_len - CMSG_LEN(0)) / sizeof(int);
    memcpy(m->fds, rights.bytes + CMSG_LEN(0), m->nfds * sizeof(int));
    if (n == 0)
        return -ENOLINK;
    if ((size_t)n < m->head_len || (h.msg_flags & MSG_TRUNC))
        return -EBADMSG;
    return h.msg_flags & MSG_CTRUNC ? -EMFILE : 0;
}

void
helper_close(struct helper_message *m, size_t first)
{
    while (m->nfds > first)
        close(m->fds[--m->nfds]);
}
