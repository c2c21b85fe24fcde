/* SPDX-License-Identifier: BSD-3-Clause */
/* TCP sockets that listen on configured addresses. */
#include "common/listen.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "common/scoped.h"

#define BACKLOG 512

socklen_t
listen_address(const char *address, uint16_t port, struct sockaddr_storage *to)
{
    struct sockaddr_in *in = (void *)to;
    struct sockaddr_in6 *in6 = (void *)to;

    memset(to, 0, sizeof *to);
    if (inet_pton(AF_INET, address, &in->sin_addr) == 1) {
        in->sin_family = AF_INET;
        in->sin_port = htons(port);
        return sizeof *in;
    }
    if (inet_pton(AF_INET6, address, &in6->sin6_addr) != 1)
        return 0;
    in6->sin6_family = AF_INET6;
    in6->sin6_port = htons(port);
    return sizeof *in6;
}

bool
listen_is_ours(const char *address)
{
    struct sockaddr_storage a;
    socklen_t len = listen_address(address, 0, &a);
    SCOPED_FD fd = -1;

    if (len == 0)
        return true;
    fd = socket(a.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return errno != EAFNOSUPPORT;
    return bind(fd, (struct sockaddr *)&a, len) == 0 || errno != EADDRNOTAVAIL;
}

int
listen_try(const char *address, uint16_t port)
{
    const int on = 1;
    struct sockaddr_storage a;
    socklen_t len = listen_address(address, port, &a);
    int fd = socket(a.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int err;

    if (fd >= 0) {
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
        /* IPv6 sockets understand IP_FREEBIND as well */
        setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof on);
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
    }
    if (fd >= 0 && bind(fd, (struct sockaddr *)&a, len) == 0 &&
        listen(fd, BACKLOG) == 0)
        return fd;
    err = -errno;
    if (fd >= 0)
        close(fd);
    return err;
}

static int
open_address(const char *address, uint16_t port)
{
    int fd = listen_try(address, port);

    if (fd < 0) {
        log_error("listen %s port %u: %s", address, port, strerror(-fd));
        return -1;
    }
    log_info("listening on %s port %u", address, port);
    if (!listen_is_ours(address))
        log_warning("this host has no address %s yet: if it is another "
                    "host's, correct host in [self]",
                    address);
    return fd;
}

int *
listen_open(const struct config_host *h)
{
    int *fds = malloc(h->naddresses * sizeof *fds + 1);

    if (!fds) {
        log_error("out of memory");
        return NULL;
    }
    for (size_t i = 0; i < h->naddresses; i++) {
        fds[i] = open_address(h->addresses[i], h->port);
        if (fds[i] < 0) {
            listen_close(fds, i);
            return NULL;
        }
    }
    return fds;
}

void
listen_close(int *fds, size_t n)
{
    if (!fds)
        return;
    for (size_t i = 0; i < n; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    free(fds);
}
