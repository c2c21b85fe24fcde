/* SPDX-License-Identifier: BSD-3-Clause */
/* A connection to a plugin's NBD socket; libnbd negotiates. */
#include "device/served.h"

#include <errno.h>
#include <fcntl.h>
#include <libnbd.h>
#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/nbd/nbd.h"
#include "common/scoped.h"

/* The kernel's driver knows simple replies only. */
static int
keep_it_simple(struct nbd_handle *h)
{
#ifdef LIBNBD_HAVE_NBD_SET_REQUEST_EXTENDED_HEADERS
    if (nbd_set_request_extended_headers(h, false) == -1)
        return -1;
#endif
    return nbd_set_request_structured_replies(h, false);
}

/* One step of the negotiation; -EINTR when stop can be read. */
static int
step(struct nbd_handle *h, int stop)
{
    unsigned direction = nbd_aio_get_direction(h);
    struct pollfd fds[2] = {
        {.fd = stop, .events = POLLIN},
        {.fd = nbd_aio_get_fd(h),
         .events =
             (short)((direction & LIBNBD_AIO_DIRECTION_READ ? POLLIN : 0) |
                     (direction & LIBNBD_AIO_DIRECTION_WRITE ? POLLOUT : 0))},
    };

    if (poll(fds, 2, -1) < 0)
        return errno == EINTR ? 0 : -errno;
    if (fds[0].revents)
        return -EINTR;
    if ((direction & LIBNBD_AIO_DIRECTION_READ) && (fds[1].revents & ~POLLOUT))
        return nbd_aio_notify_read(h) == -1 ? -EIO : 0;
    return nbd_aio_notify_write(h) == -1 ? -EIO : 0;
}

/* Waits for the server's greeting and returns who sent it, without consuming
 * it.  SO_PEERCRED names the process that began to listen instead: the parent
 * of an nbdkit that forks, or systemd.  The ublk driver refuses any pid but
 * that of the serving process. */
static int
identify_server(int fd, int stop, struct ucred *server)
{
    struct pollfd fds[2] = {{.fd = stop, .events = POLLIN},
                            {.fd = fd, .events = POLLIN}};
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof *server)];
    char byte;
    struct msghdr m = {.msg_iov = &(struct iovec){&byte, 1},
                       .msg_iovlen = 1,
                       .msg_control = control,
                       .msg_controllen = sizeof control};
    const struct cmsghdr *c;
    ssize_t n;

    while (poll(fds, 2, -1) < 0)
        if (errno != EINTR)
            return -errno;
    if (fds[0].revents)
        return -EINTR;
    n = recvmsg(fd, &m, MSG_PEEK | MSG_CMSG_CLOEXEC);
    if (n <= 0)
        return n < 0 ? -errno : -ECONNRESET;
    c = CMSG_FIRSTHDR(&m);
    if (!c || c->cmsg_type != SCM_CREDENTIALS)
        return -EPROTO;
    memcpy(server, CMSG_DATA(c), sizeof *server);
    return 0;
}

static int
pass_credentials(int fd, int on)
{
    return setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &on, sizeof on);
}

/* Sets s->fd, s->pid and s->uid. */
static int
connect_to_path(struct served *s, const char *path)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    struct ucred server = {0};
    int e;

    if (strlen(path) >= sizeof to.sun_path)
        return -ENAMETOOLONG;
    memcpy(to.sun_path, path, strlen(path));
    s->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (s->fd < 0 || pass_credentials(s->fd, 1) < 0 ||
        connect(s->fd, (const struct sockaddr *)&to, sizeof to) < 0)
        return -errno;
    e = identify_server(s->fd, s->by.stop, &server);
    s->pid = server.pid;
    s->uid = server.uid;
    return e == 0 && pass_credentials(s->fd, 0) < 0 ? -errno : e;
}

/* The plugin's own socket, NAME.fast, costs less per request than nbdkit's,
 * NAME.nbd.  A plugin that is older or has a filter does not offer it, and only
 * nbdkit's knows the export names of ublk. */
static int
connect_to_server(struct served *s, const char *export)
{
    const char *suffix = strrchr(s->by.path, '.');
    bool is_ublk =
        export[0] && through_client(export, strlen(export)) == THROUGH_OTHER;

    if (!is_ublk && suffix && strcmp(suffix, ".nbd") == 0) {
        char fast[PATH_MAX];
        int e;

        snprintf(fast, sizeof fast, "%.*s.fast", (int)(suffix - s->by.path),
                 s->by.path);
        e = connect_to_path(s, fast);
        if (e == 0 || e == -EINTR)
            return e;
        served_close(s);
    }
    return connect_to_path(s, s->by.path);
}

static int
negotiate(struct nbd_handle *h, const struct served *s, const char *export)
{
    int e = 0, fd;

    if (keep_it_simple(h) == -1 || nbd_set_export_name(h, export) == -1 ||
        nbd_set_full_info(h, true) == -1)
        return -EIO;
    fd = fcntl(s->fd, F_DUPFD_CLOEXEC, 0); /* libnbd closes it */
    if (fd < 0)
        return -errno;
    if (nbd_aio_connect_socket(h, fd) == -1)
        return -EIO;
    while (e == 0 && nbd_aio_is_connecting(h) == 1)
        e = step(h, s->by.stop);
    if (e == 0 && nbd_aio_is_ready(h) != 1)
        e = -EIO;
    return e;
}

/* The error may be the word of a plugin without a route. */
static int
await_reply(struct nbd_handle *h, int64_t cookie, int stop)
{
    int e = 0, done = -1;

    while (e == 0 && cookie > 0 &&
           (done = nbd_aio_command_completed(h, (uint64_t)cookie)) == 0)
        e = step(h, stop);
    return done < 0 ? -EIO : e;
}

static int
read_first_block(struct nbd_handle *h, int stop)
{
    static char block[64 * 1024];
    int64_t size = nbd_get_block_size(h, LIBNBD_SIZE_MINIMUM), cookie;

    if (size < 512 || size > (int64_t)sizeof block)
        size = 512;
    cookie = nbd_aio_pread(h, block, (size_t)size, 0, NBD_NULL_COMPLETION, 0);
    return await_reply(h, cookie, stop);
}

/* The export's transmission flags (doc/proto.md of NBD), of those that the
 * driver knows; NBD_FLAG_SEND_WRITE_ZEROES in Linux 6.12 and later. */
static uint64_t
flags_of(struct nbd_handle *h)
{
    uint64_t flags = NBD_FLAG_HAS_FLAGS;

    flags |= nbd_is_read_only(h) == 1 ? NBD_FLAG_READ_ONLY : 0;
    flags |= nbd_can_flush(h) == 1 ? NBD_FLAG_SEND_FLUSH : 0;
    flags |= nbd_can_fua(h) == 1 ? NBD_FLAG_SEND_FUA : 0;
    flags |= nbd_can_trim(h) == 1 ? NBD_FLAG_SEND_TRIM : 0;
    flags |= nbd_can_zero(h) == 1 ? NBD_FLAG_SEND_WRITE_ZEROES : 0;
    return flags;
}

static bool
read_description(struct nbd_handle *h, struct served *s)
{
    struct topology *t = &s->topology;
    char *text = nbd_get_export_description(h);
    bool ours = text && sscanf(text, TOPOLOGY_DESCRIPTION, &t->physical,
                               &t->optimal, &t->discard, &t->minimum) == 4;

    s->no_cache = ours && strstr(text, THROUGH_ALLOWED);
    free(text);
    return ours;
}

static int
fill(struct served *s, struct nbd_handle *h)
{
    int64_t size = nbd_get_size(h);
    int64_t block = nbd_get_block_size(h, LIBNBD_SIZE_MINIMUM);

    if (size < 0 || block < 0)
        return -EIO;
    s->size = (uint64_t)size;
    s->block_size = block < 512 ? 512 : (uint32_t)block;
    s->flags = flags_of(h);
    s->readonly = s->flags & NBD_FLAG_READ_ONLY;
    s->follows = read_description(h, s);
    if (s->follows && s->readonly) /* see protection.h */
        s->flags = NBD_FLAG_HAS_FLAGS | NBD_FLAG_SEND_FLUSH |
                   NBD_FLAG_SEND_FUA | NBD_FLAG_SEND_TRIM |
                   NBD_FLAG_SEND_WRITE_ZEROES;
    return 0;
}

int
served_open(const struct served_by *by, const char *export, bool reads,
            struct served *s)
{
    struct nbd_handle *h = nbd_create();
    int e;

    *s = (struct served){
        .fd = -1, .by = *by, .through = strstr(export, THROUGH_SUFFIX)};
    e = h ? connect_to_server(s, export) : -ENOMEM;
    if (e == 0)
        e = negotiate(h, s, export);
    if (e == 0 && reads)
        e = read_first_block(h, by->stop);
    if (e == 0)
        e = fill(s, h);
    if (e < 0) {
        snprintf(s->error, sizeof s->error, "%s",
                 e == -EIO && nbd_get_error() ? nbd_get_error() : strerror(-e));
        served_close(s);
    }
    nbd_close(h); /* its descriptor; it says nothing to the server */
    return e;
}

int
served_look(const struct served *s, bool reads, struct served *now)
{
    SCOPED_FD stop = epoll_create1(EPOLL_CLOEXEC);
    struct epoll_event readable = {.events = EPOLLIN},
                       closed = {.events = EPOLLHUP};
    int e;

    if (stop < 0 || epoll_ctl(stop, EPOLL_CTL_ADD, s->by.stop, &readable) < 0 ||
        epoll_ctl(stop, EPOLL_CTL_ADD, s->fd, &closed) < 0)
        return -errno;
    e = served_open(&(struct served_by){s->by.path, stop}, "", reads, now);
    served_close(now);
    return e;
}

int
served_flush(const struct served_by *by)
{
    struct nbd_handle *h = nbd_create();
    struct served s = {.fd = -1, .by = *by};
    int e = h ? connect_to_server(&s, "") : -ENOMEM;

    if (e == 0)
        e = negotiate(h, &s, "");
    if (e == 0)
        e = await_reply(h, nbd_aio_flush(h, NBD_NULL_COMPLETION, 0), by->stop);
    served_close(&s);
    nbd_close(h);
    return e;
}

bool
served_is_alive(const struct served *s)
{
    struct pollfd fd = {.fd = s->fd, .events = POLLRDHUP};

    return s->fd >= 0 && poll(&fd, 1, 0) == 0;
}

void
served_close(struct served *s)
{
    if (s->fd >= 0)
        close(s->fd);
    s->fd = -1;
}
