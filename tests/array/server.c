/* SPDX-License-Identifier: BSD-3-Clause */
/* The array's sockets, and its loop. */
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/array/array.h"

#define TALKS   1024
#define CHUNK   (256u << 10)
#define BACKLOG (32u << 20) /* unsent: then nothing more is read */

/* ---- buffers ------------------------------------------------------------ */

static bool
reserve_room(struct bytes *b, size_t len)
{
    size_t room = b->room ? b->room : 4096;
    uint8_t *bytes;

    while (room - b->len < len)
        room *= 2;
    if (room == b->room)
        return true;
    bytes = realloc(b->bytes, room);
    if (!bytes)
        return false;
    b->bytes = bytes;
    b->room = room;
    return true;
}

uint8_t *
bytes_add(struct bytes *b, size_t len)
{
    uint8_t *at;

    if (!reserve_room(b, len))
        return NULL;
    at = b->bytes + b->len;
    memset(at, 0, len);
    b->len += len;
    return at;
}

void
bytes_drop(struct bytes *b, size_t len)
{
    b->len -= len;
    if (len > 0 && b->len > 0)
        memmove(b->bytes, b->bytes + len, b->len);
}

/* ---- listening ---------------------------------------------------------- */

static int
listen_on(int family, const struct sockaddr *to, socklen_t len)
{
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int one = 1;

    if (fd < 0)
        return -errno;
    if (family != AF_UNIX)
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
    if (bind(fd, to, len) < 0 || listen(fd, 64) < 0) {
        int err = -errno;

        close(fd);
        return err;
    }
    return fd;
}

static int
listen_control(const char *path)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};

    if (strlen(path) >= sizeof(to.sun_path))
        return -ENAMETOOLONG;
    memcpy(to.sun_path, path, strlen(path) + 1);
    unlink(path);
    return listen_on(AF_UNIX, (struct sockaddr *)&to, sizeof(to));
}

/* HOST:PORT, where HOST may be an IPv6 address in brackets. */
static int
listen_port(const char *address)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
                                   .ai_socktype = SOCK_STREAM};
    const char *colon = strrchr(address, ':');
    struct addrinfo *found;
    char host[64];
    int fd;

    if (!colon || colon - address >= (int)sizeof(host))
        return -EINVAL;
    if (address[0] == '[')
        snprintf(host, sizeof(host), "%.*s", (int)(colon - address - 2),
                 address + 1);
    else
        snprintf(host, sizeof(host), "%.*s", (int)(colon - address), address);
    if (getaddrinfo(host, colon + 1, &hints, &found) != 0)
        return -EINVAL;
    fd = listen_on(found->ai_family, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return fd;
}

static int
add_port(struct array *a, const char *text, const char *target)
{
    struct port *p = &a->ports[a->nports];
    size_t len = strcspn(text, ",");

    if (a->nports == ARRAY_PORTS || len >= sizeof(p->address))
        return -E2BIG;
    snprintf(p->address, sizeof(p->address), "%.*s", (int)len, text);
    snprintf(p->target, sizeof(p->target), "%s",
             text[len] == ',' ? text + len + 1 : target);
    p->fd = listen_port(p->address);
    if (p->fd < 0)
        return p->fd;
    a->nports++;
    return 0;
}

static int
add_volume(struct array *a, const char *path)
{
    unsigned n = a->nvolumes;
    char id[64];
    int err;

    if (n == ARRAY_VOLUMES)
        return -E2BIG;
    snprintf(id, sizeof(id), "6de70c000000000000000000%08x", n + 1);
    err = volume_open(&a->volumes[n], path, id);
    if (err)
        return err;
    a->nvolumes++;
    if (n + 1 < ARRAY_LUNS)
        a->luns[n + 1] = n + 1;
    return 0;
}

static int
complain(const char *what, int err)
{
    if (err < 0)
        fprintf(stderr, "array: %s: %s\n", what, strerror(-err));
    return err;
}

static int
open_all(struct array *a, const struct array_options *opt)
{
    int err = a->log ? 0 : -ENOMEM;

    for (size_t i = 0; !err && i < opt->nvolumes; i++)
        err = complain(opt->volumes[i], add_volume(a, opt->volumes[i]));
    for (size_t i = 0; !err && i < opt->nports; i++)
        err = complain(opt->ports[i], add_port(a, opt->ports[i], opt->target));
    if (err)
        return err;
    a->control_fd = listen_control(opt->control);
    err = complain(opt->control, a->control_fd);
    return err < 0 ? err : 0;
}

int
array_open(struct array *a, const struct array_options *opt)
{
    int err;

    memset(a, 0, sizeof(*a));
    a->control_fd = -1;
    strcpy(a->vendor, "DETOUR");
    strcpy(a->product, "test array");
    strcpy(a->revision, "1");
    TAILQ_INIT(&a->nexuses);
    TAILQ_INIT(&a->talks);
    TAILQ_INIT(&a->commands);
    a->log = calloc(ARRAY_LOG, sizeof(a->log[0]));
    err = open_all(a, opt);
    if (err)
        array_close(a);
    return err;
}

/* ---- connections -------------------------------------------------------- */

static void
accept_one(struct array *a, int listener, enum phase phase, unsigned port)
{
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    struct talk *t = fd < 0 ? NULL : calloc(1, sizeof(*t));
    int one = 1;

    if (!t) {
        if (fd >= 0)
            close(fd);
        return;
    }
    if (phase == PHASE_LOGIN)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    t->fd = fd;
    t->phase = phase;
    t->port = port;
    login_init(&t->login);
    TAILQ_INSERT_TAIL(&a->talks, t, link);
}

static void
end_talk(struct array *a, struct talk *t)
{
    talk_gone(a, t);
    TAILQ_REMOVE(&a->talks, t, link);
    close(t->fd);
    free(t->in.bytes);
    free(t->out.bytes);
    free(t);
}

static bool
is_over(const struct talk *t)
{
    return t->phase == PHASE_DEAD ||
           (t->phase == PHASE_CLOSING && t->out.len == 0);
}

static void
receive(struct array *a, struct talk *t)
{
    ssize_t n;

    if (!reserve_room(&t->in, CHUNK)) {
        t->phase = PHASE_DEAD;
        return;
    }
    n = read(t->fd, t->in.bytes + t->in.len, CHUNK);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (n <= 0) {
        t->phase = PHASE_DEAD;
        return;
    }
    t->in.len += (size_t)n;
    if (t->phase == PHASE_CONTROL)
        control_take(a, t);
    else
        talk_take(a, t);
}

static void
transmit(struct talk *t)
{
    ssize_t n = send(t->fd, t->out.bytes, t->out.len, MSG_NOSIGNAL);

    if (n > 0)
        bytes_drop(&t->out, (size_t)n);
    else if (n < 0 && errno != EAGAIN && errno != EINTR)
        t->phase = PHASE_DEAD;
}

/* ---- the loop ----------------------------------------------------------- */

/* Listeners first, then the connections in their order. */
static nfds_t
gather(const struct array *a, struct pollfd *fds, uint64_t *due_ms)
{
    const struct talk *t;
    nfds_t n = 0;

    fds[n++] = (struct pollfd){a->control_fd, POLLIN, 0};
    for (unsigned i = 0; i < a->nports; i++)
        fds[n++] = (struct pollfd){a->ports[i].fd, POLLIN, 0};
    TAILQ_FOREACH(t, &a->talks, link) {
        bool full = t->out.len > BACKLOG || t->phase == PHASE_CLOSING;
        bool mute = t->mute_ms > clock_ms();

        if (mute && t->mute_ms < *due_ms)
            *due_ms = t->mute_ms;
        if (n < ARRAY_PORTS + TALKS)
            fds[n++] = (struct pollfd){
                t->fd,
                (short)((full ? 0 : POLLIN) |
                        (t->out.len > 0 && !mute ? POLLOUT : 0)),
                0};
    }
    return n;
}

static void
serve_talks(struct array *a, const struct pollfd *fds, nfds_t n)
{
    struct talk *t = TAILQ_FIRST(&a->talks);

    for (nfds_t i = 0; i < n && t; i++, t = TAILQ_NEXT(t, link))
        if (fds[i].revents && t->phase != PHASE_DEAD) {
            if (fds[i].revents & ~POLLOUT)
                receive(a, t);
        }
    /* Answers may have come up for any of them. */
    t = TAILQ_FIRST(&a->talks);
    while (t) {
        struct talk *next = TAILQ_NEXT(t, link);

        if (t->out.len > 0 && t->phase != PHASE_DEAD &&
            t->mute_ms <= clock_ms())
            transmit(t);
        if (is_over(t))
            end_talk(a, t);
        t = next;
    }
}

int
array_run(struct array *a, const volatile int *stop)
{
    static struct pollfd fds[1 + ARRAY_PORTS + TALKS];
    sigset_t unblocked;

    sigemptyset(&unblocked);
    while (!*stop) {
        nfds_t listeners = 1 + a->nports;

        uint64_t due_ms = command_release_due(a);
        nfds_t n = gather(a, fds, &due_ms);
        int left_ms = clock_left_ms(due_ms, clock_ms());
        struct timespec left = {left_ms / 1000, left_ms % 1000 * 1000000L};

        if (ppoll(fds, n, left_ms < 0 ? NULL : &left, &unblocked) < 0) {
            if (errno == EINTR)
                continue;
            return -errno;
        }
        serve_talks(a, fds + listeners, n - listeners);
        if (fds[0].revents)
            accept_one(a, a->control_fd, PHASE_CONTROL, 0);
        for (unsigned i = 0; i < a->nports; i++)
            if (fds[i + 1].revents)
                accept_one(a, a->ports[i].fd, PHASE_LOGIN, i);
    }
    return 0;
}

void
array_close(struct array *a)
{
    struct talk *t;
    struct command *c;
    struct nexus *n;

    while ((t = TAILQ_FIRST(&a->talks)) != NULL)
        end_talk(a, t);
    while ((c = TAILQ_FIRST(&a->commands)) != NULL)
        command_free(a, c);
    while ((n = TAILQ_FIRST(&a->nexuses)) != NULL) {
        TAILQ_REMOVE(&a->nexuses, n, link);
        free(n);
    }
    for (unsigned i = 0; i < a->nports; i++)
        close(a->ports[i].fd);
    for (unsigned i = 0; i < a->nvolumes; i++)
        volume_close(&a->volumes[i]);
    if (a->control_fd >= 0)
        close(a->control_fd);
    free(a->log);
}
