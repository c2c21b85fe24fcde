/* SPDX-License-Identifier: BSD-3-Clause */
/* Closes a TCP connection of another process. */
#include "lun/disk/tcp_close.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "common/scoped.h"

#define REPLY_MAX 8192

/* ---- sock_diag --------------------------------------------------- */

static bool
has_same_ends(const struct inet_diag_sockid *a,
              const struct inet_diag_sockid *b)
{
    return a->idiag_sport == b->idiag_sport &&
           a->idiag_dport == b->idiag_dport &&
           memcmp(a->idiag_src, b->idiag_src, sizeof a->idiag_src) == 0 &&
           memcmp(a->idiag_dst, b->idiag_dst, sizeof a->idiag_dst) == 0;
}

/* Reads up to an acknowledgement, or to the socket with the ends of *s. */
static int
read_reply(int fd, struct inet_diag_msg *s)
{
    struct nlmsghdr reply[REPLY_MAX / sizeof(struct nlmsghdr)];
    ssize_t len;

    while ((len = recv(fd, reply, sizeof reply, MSG_DONTWAIT)) > 0)
        for (struct nlmsghdr *h = reply; NLMSG_OK(h, len);
             h = NLMSG_NEXT(h, len)) {
            const struct inet_diag_msg *found = NLMSG_DATA(h);
            const int *error = NLMSG_DATA(h);

            if (h->nlmsg_type == NLMSG_ERROR)
                return *error;
            if (h->nlmsg_type == NLMSG_DONE)
                return *error ?: -ESTALE;
            if (has_same_ends(&found->id, &s->id)) {
                *s = *found;
                return 0;
            }
        }
    return len < 0 ? -errno : -EPROTO;
}

static int
call_diag(uint16_t type, uint16_t flags, struct inet_diag_msg *s)
{
    const struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } request = {{.nlmsg_len = sizeof request,
                  .nlmsg_type = type,
                  .nlmsg_flags = NLM_F_REQUEST | flags},
                 {.sdiag_family = s->idiag_family,
                  .sdiag_protocol = IPPROTO_TCP,
                  .idiag_states = 1U << TCP_ESTABLISHED,
                  .id = s->id}};
    SCOPED_FD fd =
        socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);

    if (fd < 0 || send(fd, &request, sizeof request, 0) < 0)
        return -errno;
    return read_reply(fd, s);
}

/* ---- without SOCK_DESTROY ---------------------------------------- */

static bool
is_named(const char *comm_file, const char *name)
{
    SCOPED_FD fd = open(comm_file, O_RDONLY | O_CLOEXEC);
    char text[32] = "";

    if (fd < 0 || read(fd, text, sizeof text - 1) < 0)
        return false;
    text[strcspn(text, "\n")] = '\0';
    return strcmp(text, name) == 0;
}

static bool
shut_down_in(long pid, ino_t inode)
{
    SCOPED_FD process = (int)syscall(SYS_pidfd_open, pid, 0);
    glob_t fds = {0};
    char pattern[64];
    bool done = false;

    snprintf(pattern, sizeof pattern, "/proc/%ld/fd/*", pid);
    glob(pattern, GLOB_NOSORT, NULL, &fds);
    for (size_t i = 0; i < fds.gl_pathc && !done; i++) {
        long number = strtol(basename(fds.gl_pathv[i]), NULL, 10);
        SCOPED_FD fd = -1;
        struct stat st;

        if (stat(fds.gl_pathv[i], &st) < 0 || st.st_ino != inode)
            continue;
        fd = (int)syscall(SYS_pidfd_getfd, process, number, 0);
        done = fd >= 0 && fstat(fd, &st) == 0 && st.st_ino == inode &&
               shutdown(fd, SHUT_RDWR) == 0;
    }
    globfree(&fds);
    return done;
}

static bool
shut_down(const char *owner, ino_t inode)
{
    glob_t names = {0};
    bool done = false;

    glob("/proc/[0-9]*/comm", GLOB_NOSORT, NULL, &names);
    for (size_t i = 0; i < names.gl_pathc && !done; i++) {
        const char *file = names.gl_pathv[i];

        done = is_named(file, owner) &&
               shut_down_in(strtol(file + strlen("/proc/"), NULL, 10), inode);
    }
    globfree(&names);
    return done;
}

/* ---- either ------------------------------------------------------ */

int
tcp_close(const struct tcp_ends *ends, const char *owner)
{
    struct inet_diag_msg s = {.idiag_family = ends->family,
                              .id.idiag_sport = htons(ends->local_port),
                              .id.idiag_dport = htons(ends->remote_port)};
    int err;

    memcpy(s.id.idiag_src, ends->local, sizeof ends->local);
    memcpy(s.id.idiag_dst, ends->remote, sizeof ends->remote);
    /* Only a dump finds a socket that is bound to an unknown interface.  Its
     * cookie keeps a later socket with the same ends from being destroyed. */
    err = call_diag(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, &s);
    if (err)
        return err == -ENOENT ? -EOPNOTSUPP : err;
    err = call_diag(SOCK_DESTROY, NLM_F_ACK, &s);
    if (err == -EOPNOTSUPP && shut_down(owner, s.idiag_inode))
        return 0;
    return err == -ENOENT ? -ESTALE : err;
}
