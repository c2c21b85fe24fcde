/* SPDX-License-Identifier: BSD-3-Clause */
/* Sockets. */
#include <arpa/inet.h>
#include <netinet/tcp.h>

#include "tests/sim/host.h"
#include "tests/sim/net/tcp.h"

#define TICK             (200 * MS) /* TCP_RTO_MIN */
#define KEEPALIVE_PROBES 9

enum state {
    UNCONNECTED,
    LISTENING,
    CONNECTING,
    OPEN,
    CLOSED
};

/* Never freed. */
struct socket {
    struct file file;
    TAILQ_ENTRY(socket) entry; /* while CONNECTING or OPEN */
    struct host *host, *remote;
    struct socket *other;
    struct socket *backlog; /* the next one to accept */
    enum state state;
    int error;
    bool sent_fin, got_fin, resets_at_close;
    uint8_t *input; /* what the other end has sent */
    size_t sent, arrived;
    uint64_t delayed_until;
    uint64_t heard;          /* the last packet */
    uint64_t unacknowledged; /* since then; 0: nothing is */
    uint64_t user_timeout, keep_idle, keep_interval;
};

static TAILQ_HEAD(, socket) sockets = TAILQ_HEAD_INITIALIZER(sockets);
static struct socket *listeners[HOSTS_MAX];
static int blocked[HOSTS_MAX][HOSTS_MAX];

bool
tcp_reaches(const struct host *a, const struct host *b)
{
    return a->on && b->on && (a == b || !blocked[a->index][b->index]);
}

void
tcp_block(const struct host *a, const struct host *b, int change)
{
    blocked[a->index][b->index] += change;
    blocked[b->index][a->index] += change;
}

/* Unsent data is dropped, but what has arrived can still be read:
 * tcp_reset() in net/ipv4/tcp_input.c, tcp_recvmsg_locked() in tcp.c. */
static void
end(struct socket *s, int error)
{
    if (s->state == CLOSED)
        return;
    s->state = CLOSED;
    s->error = error;
    file_changed(&s->file);
}

static void
begin(struct socket *s, struct host *own, struct host *remote, enum state state)
{
    s->host = own;
    s->remote = remote;
    s->state = state;
    s->heard = now;
    TAILQ_INSERT_TAIL(&sockets, s, entry);
}

static void
establish(struct socket *s)
{
    struct socket *listener = listeners[s->remote->index];

    if (!listener) {
        end(s, ECONNREFUSED);
        return;
    }
    s->state = OPEN;
    s->other = NEW(struct socket);
    s->other->other = s;
    begin(s->other, s->remote, s->host, OPEN);
    s->other->backlog = listener->backlog;
    listener->backlog = s->other;
    file_changed(&listener->file);
    file_changed(&s->file);
}

/* Passes on what s has to say, if the network allows. */
static void
transmit(struct socket *s)
{
    struct socket *to = s->other;

    if (s->delayed_until || !s->remote || !tcp_reaches(s->host, s->remote))
        return;
    s->unacknowledged = 0;
    s->heard = now;
    if (s->state == CONNECTING)
        establish(s);
    if (!to)
        return;
    if (s->state == CLOSED || to->state == CLOSED) {
        end(s, ECONNRESET);
        end(to, ECONNRESET);
        return;
    }
    to->heard = now;
    to->arrived = to->sent;
    to->got_fin = s->sent_fin;
    if (to->arrived || to->got_fin)
        file_changed(&to->file);
    if (s->sent_fin && to->sent_fin) {
        end(s, 0);
        end(to, 0);
    }
}

static uint64_t
probes_of(const struct socket *s)
{
    if (!s->keep_interval || now < s->heard + s->keep_idle)
        return 0;
    return 1 + (now - s->heard - s->keep_idle) / s->keep_interval;
}

/* tcp_write_timeout() and tcp_keepalive_timer() in net/ipv4/tcp_timer.c */
static bool
has_timed_out(const struct socket *s)
{
    if (s->unacknowledged)
        return now >= s->unacknowledged + (s->user_timeout ?: 900 * SECOND);
    if (s->user_timeout)
        return probes_of(s) > 1 && now >= s->heard + s->user_timeout;
    return probes_of(s) > KEEPALIVE_PROBES;
}

static void *
run_timers(void *unused)
{
    for (;;) {
        sleep_for(TICK);
        for (struct socket *next, *s = TAILQ_FIRST(&sockets); s; s = next) {
            if (s->state == OPEN && s->delayed_until &&
                now >= s->delayed_until) {
                s->delayed_until = 0;
                s->arrived = s->sent;
                file_changed(&s->file);
            } else if (s->state != CLOSED &&
                       (s->unacknowledged || probes_of(s))) {
                transmit(s);
            }
            if (has_timed_out(s))
                end(s, ETIMEDOUT);
            next = TAILQ_NEXT(s, entry);
            if (s->state == CLOSED)
                TAILQ_REMOVE(&sockets, s, entry);
        }
    }
    return unused;
}

void
tcp_start(void)
{
    spawn(&world, run_timers, NULL);
}

static void
reset(struct socket *s)
{
    end(s, ECONNRESET);
    transmit(s);
}

void
tcp_reset_all(const struct host *h)
{
    struct socket *s;

    TAILQ_FOREACH(s, &sockets, entry)
        if (s->host == h)
            reset(s);
}

void
tcp_delay_all(const struct host *h, uint64_t until)
{
    struct socket *s;

    TAILQ_FOREACH(s, &sockets, entry)
        if (s->state == OPEN && (s->host == h || s->remote == h))
            s->delayed_until = until;
}

static void
push(struct socket *s)
{
    s->unacknowledged = s->unacknowledged ?: now;
    transmit(s);
}

/* ---- as a file ---- */

static int
socket_events(struct file *f)
{
    const struct socket *s = (struct socket *)f;

    switch (s->state) {
    case LISTENING:
        return s->backlog ? POLLIN : 0;
    case OPEN:
        return POLLOUT | (s->arrived ? POLLIN : 0) |
               (s->got_fin ? POLLIN | POLLRDHUP : 0);
    case CLOSED:
        return POLLIN | POLLOUT | POLLRDHUP | POLLHUP |
               (s->error ? POLLERR : 0);
    default:
        return 0;
    }
}

/* __tcp_close() in net/ipv4/tcp.c */
static void
socket_release(struct file *f)
{
    struct socket *s = (struct socket *)f;

    if (s->state == LISTENING) {
        listeners[s->host->index] = NULL;
        while ((s = s->backlog))
            reset(s);
    } else if (s->state != OPEN || s->resets_at_close || s->arrived) {
        reset(s);
    } else {
        s->sent_fin = true;
        push(s);
    }
}

static const struct file_type type = {.events = socket_events,
                                      .release = socket_release};

static struct socket *
socket_of(int fd)
{
    struct socket *s = file_of(fd, &type);

    if (!s)
        abort();
    return s;
}

static int
create(void)
{
    return file_install(&NEW(struct socket)->file, &type);
}

STUB(socket, create());

int
tcp_listen(void)
{
    struct socket **listener = &listeners[current->host->index];
    int fd;

    if (*listener)
        return fail_with(EADDRINUSE);
    fd = create();
    *listener = socket_of(fd);
    (*listener)->state = LISTENING;
    (*listener)->host = current->host;
    return fd;
}

int
tcp_accept(int listener, struct sockaddr_storage *from)
{
    struct socket *s = socket_of(listener)->backlog;
    struct sockaddr_in a = {.sin_family = AF_INET};

    if (!s)
        return fail_with(EAGAIN);
    socket_of(listener)->backlog = s->backlog;
    a.sin_addr.s_addr =
        inet_addr(ADDRESS_PREFIX "0") | htonl(s->remote->index + 1);
    memcpy(from, &a, sizeof a);
    return file_install(&s->file, &type);
}

struct host *
tcp_host_at(const char *address)
{
    return &hosts[atoi(strrchr(address, '.') + 1) - 1];
}

int
tcp_connect(struct host *to)
{
    int fd = create();

    begin(socket_of(fd), current->host, to, CONNECTING);
    push(socket_of(fd));
    return fd;
}

REPLACE(int, connect, int fd, __CONST_SOCKADDR_ARG address,
        socklen_t len UNUSED)
{
    const struct sockaddr_in *a = address.__sockaddr_in__;
    struct socket *s = socket_of(fd);

    if (a->sin_family == AF_UNSPEC) { /* tcp_disconnect() */
        s->sent = s->arrived = 0;
        reset(s);
        return 0;
    }
    if (a->sin_family != AF_INET)
        return fail_with(ECONNREFUSED);
    begin(s, current->host, tcp_host_at(inet_ntoa(a->sin_addr)), CONNECTING);
    push(s);
    return fail_with(EINPROGRESS);
}

struct host *
tcp_remote(int fd)
{
    return socket_of(fd)->remote;
}

ssize_t
tcp_send(int fd, const void *from, size_t size)
{
    struct socket *s = socket_of(fd), *to = s->other;

    if (s->state != OPEN || s->sent_fin)
        return fail_with(s->error ?: EPIPE);
    to->input = resize(to->input, to->sent + size);
    memcpy(to->input + to->sent, from, size);
    to->sent += size;
    push(s);
    return (ssize_t)size;
}

ssize_t
tcp_peek(int fd, const uint8_t **data)
{
    struct socket *s = socket_of(fd);

    *data = s->input;
    if (s->arrived || s->got_fin)
        return (ssize_t)s->arrived;
    return fail_with(s->state == CLOSED ? s->error ?: ENOTCONN : EAGAIN);
}

void
tcp_skip(int fd, size_t size)
{
    struct socket *s = socket_of(fd);

    s->sent -= size;
    s->arrived -= size;
    memmove(s->input, s->input + size, s->sent);
}

REPLACE(ssize_t, send, int fd, const void *from, size_t size, int flags UNUSED)
{
    return tcp_send(fd, from, size);
}

REPLACE(ssize_t, recv, int fd, void *to, size_t size, int flags UNUSED)
{
    const uint8_t *data;
    ssize_t n = tcp_peek(fd, &data);

    if (n <= 0)
        return n;
    size = MIN(size, (size_t)n);
    memcpy(to, data, size);
    tcp_skip(fd, size);
    return (ssize_t)size;
}

REPLACE(int, shutdown, int fd, int how UNUSED)
{
    socket_of(fd)->sent_fin = true;
    push(socket_of(fd));
    return 0;
}

REPLACE(int, setsockopt, int fd, int level, int name, const void *value,
        socklen_t len UNUSED)
{
    struct socket *s = file_of(fd, &type);
    unsigned n = *(const unsigned *)value;

    if (!s)
        return -1;
    if (level == SOL_SOCKET && name == SO_LINGER)
        s->resets_at_close = n;
    if (level == IPPROTO_TCP && name == TCP_USER_TIMEOUT)
        s->user_timeout = n * MS;
    if (level == IPPROTO_TCP && name == TCP_KEEPIDLE)
        s->keep_idle = n * SECOND;
    if (level == IPPROTO_TCP && name == TCP_KEEPINTVL)
        s->keep_interval = n * SECOND;
    return 0;
}

REPLACE(int, getsockopt, int fd, int level, int name UNUSED, void *value,
        socklen_t *len UNUSED)
{
    struct socket *s = file_of(fd, &type);
    struct tcp_info *info = value;

    if (!s)
        return -1;
    if (level == SOL_SOCKET) {
        *(int *)value = s->error;
        return 0;
    }
    *info = (struct tcp_info){
        .tcpi_state = s->state == OPEN && !s->got_fin && !s->sent_fin
                          ? TCP_ESTABLISHED
                          : TCP_CLOSE,
        .tcpi_probes = (uint8_t)probes_of(s),
        .tcpi_last_ack_recv = (uint32_t)((now - s->heard) / MS),
        .tcpi_last_data_recv = (uint32_t)((now - s->heard) / MS),
    };
    for (uint64_t t = TICK; s->unacknowledged && s->unacknowledged + t <= now;
         t = 2 * t + TICK)
        info->tcpi_retransmits++;
    return 0;
}
