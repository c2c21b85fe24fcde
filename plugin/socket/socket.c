/* SPDX-License-Identifier: BSD-3-Clause */
/* The plugin's NBD socket: listening, negotiation, and the thread's turn.
 *
 * A connection whose client has closed it is closed before anything more is
 * read from it.  What is still in its socket may have waited there for a long
 * time, and the VM may run on another host by now.
 *
 * Each turn costs time for each connection that it polls.  So among many
 * connections, the quiet ones rest in an epoll set, which counts as one.  A busy
 * one stays out of it, because that would cost a system call for each turn. */
#include "plugin/socket/socket.h"

#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/log.h"
#include "common/linux/submitters.h"
#include "common/nbd/nbd.h"
#include "common/thread.h"
#include "common/control/unix_socket.h"
#include "plugin/front/clients.h"
#include "plugin/front/through.h"
#include "plugin/socket/socket_impl.h"
#include "plugin/ublk/ublk.h"

#define CONNECTIONS_MAX 256
#define READS_IN_A_ROW  8         /* of one connection, before the next one */
#define RETRY_MS        100       /* for what no descriptor announces */
#define NEGOTIATE_MS    10000     /* for each option of a client */
#define SEND_BUFFER     (4 << 20) /* the kernel limits it to wmem_max */

static constexpr unsigned POLLED_FEW =
    8;                                   /* connections; with more, some rest */
static constexpr unsigned QUIET_MS = 10; /* without input, before one does */

static struct {
    const char *path;
    int listener; /* -1: none */
    bool started;
    sem_t stopped;
    atomic_uint nconnections, refused;
    /* the thread's own */
    struct front front;
    TAILQ_HEAD(, connection) connections, resting;
    int epoll;          /* of the resting ones; -1: none */
    uint64_t accept_ms; /* do not accept before */
    bool refuses;       /* that was logged */
    uint64_t turn_ms;   /* the next turn is due; 0: at once */
} s = {.listener = -1,
       .connections = TAILQ_HEAD_INITIALIZER(s.connections),
       .resting = TAILQ_HEAD_INITIALIZER(s.resting),
       .epoll = -1};

/* ---- negotiation --------------------------------------------------------- */

/* These replies are small.  Only a client that reads none fills the socket. */
static void
send_options(struct connection *c, struct buffer *out)
{
    if (out->failed ||
        send(c->fd, out->data, out->len, MSG_NOSIGNAL) != (ssize_t)out->len)
        socket_close(c, NULL);
    buffer_fini(out);
}

static void
refuse(struct connection *c, struct buffer *out, const char *why)
{
    if (!negotiate_refuse(&c->negotiate, out, NBD_REP_ERR_UNKNOWN, why))
        socket_close(c, why);
}

#define WRITABLE                                                               \
    (NBD_FLAG_SEND_FUA | NBD_FLAG_SEND_TRIM | NBD_FLAG_SEND_WRITE_ZEROES |     \
     NBD_FLAG_SEND_FAST_ZERO)

void
socket_follow_lun(struct connection *c)
{
    struct request_export *x = &c->export;
    struct router_lun l;

    if (router_get_lun(s.front.router, &l, 1) < 0)
        return;
    if (l.size > x->size)
        x->size = l.size;
    if (!l.readonly)
        x->flags = (uint16_t)((x->flags | WRITABLE) & ~NBD_FLAG_READ_ONLY);
}

/* Over iscsi://, a loss is also presumed without a cache, and told at a flush. */
static bool
allows_mark(void)
{
    return lun_cache(router_own_lun(s.front.router)) == VIEW_CACHE_NONE &&
           s.front.lun->device && config_lun_is_kernel(s.front.lun);
}

static void
grant(struct connection *c, struct buffer *out, const struct router_lun *l)
{
    char description[112];

    snprintf(description, sizeof description, TOPOLOGY_DESCRIPTION "%s",
             l->topology.physical, l->topology.optimal, l->topology.discard,
             l->topology.minimum, allows_mark() ? THROUGH_ALLOWED : "");
    c->export = (struct request_export){
        .size = l->size,
        .block_size = l->block_size,
        .preferred = l->preferred,
        .max_io = l->max_io,
        .flags = (uint16_t)(NBD_FLAG_HAS_FLAGS | NBD_FLAG_SEND_FLUSH |
                            NBD_FLAG_CAN_MULTI_CONN |
                            (l->readonly ? NBD_FLAG_READ_ONLY : WRITABLE)),
    };
    negotiate_grant(&c->negotiate, out, &c->export, s.front.lun->name,
                    description);
}

static void
begin_requests(struct connection *c)
{
    struct ucred peer = {0};
    socklen_t len = sizeof peer;
    enum through_client kind =
        through_client(c->negotiate.name, c->negotiate.name_len);

    getsockopt(c->fd, SOL_SOCKET, SO_PEERCRED, &peer, &len);
    c->client = clients_join(peer.pid);
    if (!c->client || through_note_client(c->client, kind) < 0)
        socket_close(c, strerror(ENOMEM));
    else
        c->phase = CONNECTION_REQUESTS;
}

static bool
asks_for_ublk(const struct negotiate *n)
{
    char name[64] = "";
    struct ublk_device d;

    if (n->name_len < sizeof name)
        memcpy(name, n->name, n->name_len);
    return ublk_parse(name, &d);
}

/* Any other export name means the LUN, as on nbdkit's socket.
 * returns: false: the LUN's size is not known yet; ask again */
static bool
describe_lun(struct connection *c, struct buffer *out, bool go)
{
    unsigned limit_ms = s.front.lun->timers.queue_limit;
    struct router_lun l;
    int e = router_get_lun(s.front.router, &l, 1);

    if (!c->asked_ms)
        c->asked_ms = clock_ms();
    if (e == -EIO && (limit_ms == 0 || clock_ms() < c->asked_ms + limit_ms))
        return false;
    c->asked_ms = 0;
    if (asks_for_ublk(&c->negotiate)) {
        refuse(c, out, "ask for a ublk device on nbdkit's socket");
    } else if (e < 0) {
        refuse(c, out,
               e == -EIO ? "the size of the LUN is unknown: no path and no peer"
                         : "the plugin is stopping");
    } else {
        if (go)
            begin_requests(c);
        if (c->client && clients_has_returned(c->client))
            l.readonly = s.front.lun->readonly;
        grant(c, out, &l);
    }
    return true;
}

/* returns: false: no further option can be answered now */
static bool
answer_option(struct connection *c)
{
    struct inbox *in = &c->inbox;
    struct buffer out = {0};
    size_t used;
    enum negotiate_event event =
        negotiate_step(&c->negotiate, in->bytes + in->start,
                       in->stop - in->start, &used, &out, clock_ms());

    switch (event) {
    case NEGOTIATE_MORE:
        return false;
    case NEGOTIATE_INFO:
    case NEGOTIATE_GO:
        if (!describe_lun(c, &out, event == NEGOTIATE_GO))
            return false;
        break;
    case NEGOTIATE_LIST:
        negotiate_list(&c->negotiate, &out, "");
        negotiate_ack(&c->negotiate, &out);
        break;
    case NEGOTIATE_META:
        negotiate_meta(&c->negotiate, &out);
        break;
    case NEGOTIATE_BROKEN:
        socket_close(c, c->negotiate.reason);
        break;
    default:
        break;
    }
    in->start += used;
    c->silent_ms = clock_ms();
    send_options(c, &out);
    if (event == NEGOTIATE_ABORT)
        socket_close(c, NULL);
    return true;
}

/* ---- connections --------------------------------------------------------- */

static bool
owes_option(const struct connection *c)
{
    return c->phase == CONNECTION_OPTIONS && c->asked_ms == 0;
}

static void
drop_idle(struct connection *c)
{
    s.refused++;
    socket_close(c, "it did not complete the negotiation");
}

/* returns: false: all connections are in use */
static bool
drop_oldest_idle(void)
{
    struct connection *c;

    TAILQ_FOREACH(c, &s.connections, entry)
        if (owes_option(c)) {
            drop_idle(c);
            return true;
        }
    return false;
}

static void
accept_one(void)
{
    const int size = SEND_BUFFER;
    int fd = accept4(s.listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    bool full = s.nconnections == CONNECTIONS_MAX;
    struct connection *c = fd >= 0 && !full ? calloc(1, sizeof *c) : NULL;
    struct buffer out = {0};

    if (!c) {
        if (!s.refuses)
            log_warning("%s: cannot accept a client: %s", s.path,
                        full ? "too many connections" : strerror(errno));
        s.refuses = true;
        s.refused += fd >= 0;
        if (fd >= 0)
            close(fd);
        else
            s.accept_ms = clock_ms() + RETRY_MS;
        return;
    }
    s.refuses = false;
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
    c->front = &s.front;
    c->fd = fd;
    c->negotiate.local = true;
    c->silent_ms = clock_ms();
    socket_init(c);
    TAILQ_INSERT_TAIL(&s.connections, c, entry);
    s.nconnections++;
    negotiate_greet(&out);
    send_options(c, &out);
}

static void
free_finished(void)
{
    struct connection *c = TAILQ_FIRST(&s.connections), *next;

    for (; c; c = next) {
        next = TAILQ_NEXT(c, entry);
        if (c->phase < CONNECTION_LEAVING || c->allowance.own > 0)
            continue;
        socket_close(c, NULL);
        if (c->client)
            clients_leave(c->client);
        TAILQ_REMOVE(&s.connections, c, entry);
        s.nconnections--;
        free(c);
    }
}

/* Only its client can give such a connection work. */
static bool
is_quiet(const struct connection *c, uint64_t now_ms)
{
    return socket_wants_input(c) && c->allowance.own == 0 &&
           now_ms >= c->heard_ms + QUIET_MS;
}

static void
rest_quiet(void)
{
    struct connection *c = TAILQ_FIRST(&s.connections), *next;
    uint64_t now_ms = clock_ms();

    for (; c; c = next) {
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};

        next = TAILQ_NEXT(c, entry);
        if (!is_quiet(c, now_ms))
            continue;
        c->heard_ms = now_ms; /* a failure is not repeated in each turn */
        if (s.epoll < 0)
            s.epoll = epoll_create1(EPOLL_CLOEXEC);
        if (epoll_ctl(s.epoll, EPOLL_CTL_ADD, c->fd, &event) < 0)
            continue;
        TAILQ_REMOVE(&s.connections, c, entry);
        TAILQ_INSERT_TAIL(&s.resting, c, entry);
    }
}

static void
rouse(struct connection *c)
{
    epoll_ctl(s.epoll, EPOLL_CTL_DEL, c->fd, nullptr);
    TAILQ_REMOVE(&s.resting, c, entry);
    TAILQ_INSERT_TAIL(&s.connections, c, entry);
    c->heard_ms = clock_ms();
}

/* The next poll finds out whether they have sent something, or are gone. */
static void
rouse_ready(void)
{
    static struct epoll_event events[CONNECTIONS_MAX];
    int n = epoll_wait(s.epoll, events, CONNECTIONS_MAX, 0);

    for (int i = 0; i < n; i++)
        rouse(events[i].data.ptr);
}

static void
close_all(void)
{
    struct connection *c;

    while ((c = TAILQ_FIRST(&s.resting)))
        rouse(c);
    TAILQ_FOREACH(c, &s.connections, entry)
        socket_close(c, NULL);
}

static bool
wants_input(const struct connection *c)
{
    return owes_option(c) || socket_wants_input(c);
}

static void
parse(struct connection *c)
{
    while (c->phase == CONNECTION_OPTIONS && answer_option(c))
        ;
    socket_parse(c);
}

static void
receive(struct connection *c)
{
    for (unsigned i = 0; i < READS_IN_A_ROW && wants_input(c); i++) {
        uint8_t *to;
        size_t room = inbox_room(&c->inbox, &to);
        ssize_t n = recv(c->fd, to, room, 0);

        if (n < 0 && (errno == EAGAIN || errno == EINTR))
            return;
        if (n == 0 && !c->writing)
            c->phase = CONNECTION_LEAVING;
        else if (n <= 0)
            socket_close(c, NULL);
        if (n <= 0)
            return;
        inbox_filled(&c->inbox, (size_t)n);
        if (s.nconnections > POLLED_FEW)
            c->heard_ms = clock_ms();
        parse(c);
        if ((size_t)n < room)
            return;
    }
}

/* ---- the thread ---------------------------------------------------------- */

static void
turn_by(uint64_t ms)
{
    if (ms < s.turn_ms)
        s.turn_ms = ms;
}

/* Waits, and then takes in what clients have sent, if they are served. */
static void
poll_clients(bool serves)
{
    enum {
        LISTENER,
        RESTING,
        FIRST
    };
    static struct pollfd fds[FIRST + CONNECTIONS_MAX + LOOP_FDS];
    bool accepts = s.accept_ms == 0 || clock_ms() >= s.accept_ms;
    struct connection *c;
    size_t n = FIRST;

    fds[LISTENER] = (struct pollfd){.fd = serves && accepts ? s.listener : -1,
                                    .events = POLLIN};
    fds[RESTING] = (struct pollfd){.fd = TAILQ_EMPTY(&s.resting) ? -1 : s.epoll,
                                   .events = POLLIN};
    TAILQ_FOREACH(c, &s.connections, entry)
        fds[n++] = (struct pollfd){
            .fd = c->fd,
            .events = (short)((serves && wants_input(c) ? POLLIN : 0) |
                              (STAILQ_EMPTY(&c->replies) ? 0 : POLLOUT))};
    if (!accepts)
        turn_by(s.accept_ms);
    loop_poll(s.front.loop, fds, n, s.turn_ms);
    n = FIRST;
    TAILQ_FOREACH(c, &s.connections, entry) {
        short events = fds[n++].revents;

        if (events & (POLLHUP | POLLERR))
            socket_close(c, NULL);
        else if (events & POLLIN)
            receive(c);
        else if (serves && owes_option(c) &&
                 clock_ms() >= c->silent_ms + NEGOTIATE_MS)
            drop_idle(c);
    }
    if (fds[RESTING].revents)
        rouse_ready();
    /* A dropped connection is freed at the end of this turn. */
    if (fds[LISTENER].revents &&
        (s.nconnections < CONNECTIONS_MAX || !drop_oldest_idle()))
        accept_one();
}

/* Requests that had to wait in an inbox; replies may have freed memory. */
static void
resume_clients(uint64_t retry_ms)
{
    struct connection *c;

    TAILQ_FOREACH(c, &s.connections, entry) {
        parse(c);
        if (owes_option(c))
            turn_by(c->silent_ms + NEGOTIATE_MS);
        else if (c->phase < CONNECTION_LEAVING && !wants_input(c))
            turn_by(retry_ms);
    }
}

static void
turn(struct front *f, enum front_order order)
{
    struct connection *c;
    uint64_t retry_ms;

    if (order == FRONT_STOP)
        close_all();
    poll_clients(order == FRONT_SERVE);
    loop_turn(f->loop, 0);
    TAILQ_FOREACH(c, &s.connections, entry) {
        socket_collect_statuses(c);
        socket_send(c);
    }
    retry_ms = clock_ms() + RETRY_MS;
    s.turn_ms = order == FRONT_SERVE ? CLOCK_NEVER : retry_ms;
    if (order == FRONT_SERVE)
        resume_clients(retry_ms);
    free_finished();
    if (order == FRONT_SERVE && s.nconnections > POLLED_FEW)
        rest_quiet();
}

static void *
serve(void *unused)
{
    front_run(&s.front);
    if (!s.front.stops) { /* clients would wait for ever */
        log_error("%s cannot be served: exiting, to be restarted", s.path);
        submitters_exit(EXIT_FAILURE);
    }
    close_all();
    free_finished();
    sem_post(&s.stopped);
    return unused;
}

/* ---- start and stop ------------------------------------------------------ */

int
socket_listen(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd, e;

    if (!path || s.listener >= 0)
        return 0;
    if (strlen(path) >= sizeof address.sun_path)
        return -ENAMETOOLONG;
    memcpy(address.sun_path, path, strlen(path));
    e = unix_socket_remove_stale(path);
    if (e < 0)
        return e;
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    e = bind(fd, (struct sockaddr *)&address, sizeof address) < 0
            ? -errno
            : shared_socket_allow(path, SHARED_UNIT_GROUP);
    if (e == 0 && listen(fd, SOMAXCONN) < 0)
        e = -errno;
    if (e < 0) {
        close(fd);
        return e;
    }
    s.listener = fd;
    s.path = path;
    return 0;
}

int
socket_start(void)
{
    int e;

    if (s.listener < 0)
        return 0;
    /* Again after a fork: clients learn our process ID from the last listen. */
    if (listen(s.listener, SOMAXCONN) < 0 || sem_init(&s.stopped, 0, 0) < 0)
        return -errno;
    s.front = (struct front){.turn = turn, .completed = socket_completed};
    e = thread_start(NULL, serve, NULL);
    s.started = e == 0;
    return e;
}

json_t *
socket_status(void)
{
    return json_pack("{sIsI}", "connections", (json_int_t)s.nconnections,
                     "refused", (json_int_t)s.refused);
}

void
socket_stop(void)
{
    if (s.listener < 0)
        return;
    unlink(s.path);
    front_stop(&s.front);
    while (s.started && sem_wait(&s.stopped) < 0)
        ;
    close(s.listener);
    s.listener = -1;
    s.started = false;
}
