/* SPDX-License-Identifier: BSD-3-Clause */
/* The thread for standby connections.  It starts with the first of them, and is
 * the only one that takes a connection out again. */
#include "proxy/park.h"

#include <errno.h>
#include <sys/epoll.h>

#include "common/clock.h"
#include "common/control/watchdog.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "proxy/conn.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* guarded by lock */
static TAILQ_HEAD(, conn) parked = TAILQ_HEAD_INITIALIZER(parked); /* by age */
static int epoll = -1; /* fixed once the thread runs */
static bool runs;

static void
unwatch(struct conn *c)
{
    epoll_ctl(epoll, EPOLL_CTL_DEL, c->stream.fd, NULL);
    epoll_ctl(epoll, EPOLL_CTL_DEL, c->wake_fd, NULL);
}

/* Returns a connection that was taken off the list, or NULL.  One event at a
 * time, so that none is left over for a connection that has gone. */
static struct conn *
take_next(void)
{
    struct conn *c = LOCKED(&lock, TAILQ_FIRST(&parked));
    uint64_t now_ms = clock_ms();
    uint64_t until_ms = c ? c->idle_ms : now_ms + CONN_IDLE_MS;
    struct epoll_event event = {.data.ptr = c};

    if (now_ms < until_ms &&
        epoll_wait(epoll, &event, 1, clock_left_ms(until_ms, now_ms)) != 1)
        return NULL;
    SCOPED_LOCK(&lock);
    c = event.data.ptr;
    TAILQ_REMOVE(&parked, c, parking);
    return c;
}

static void *
run(void *unused)
{
    struct watchdog_loop w;

    watchdog_join(&w, "the standby loop", 0);
    for (;;) {
        struct conn *c = take_next();

        watchdog_turn(&w);
        if (c && conn_answer(c)) {
            SCOPED_LOCK(&lock);
            TAILQ_INSERT_TAIL(&parked, c, parking);
        } else if (c) {
            unwatch(c);
            c->parked = false;
            conn_start_thread(c);
        }
    }
    return unused;
}

static int
start_locked(void)
{
    int e;

    if (epoll < 0)
        epoll = epoll_create1(EPOLL_CLOEXEC);
    if (epoll < 0)
        return -errno;
    e = runs ? 0 : thread_start(NULL, run, NULL);
    runs = e == 0;
    return e;
}

/* No event can come before the last call that can fail.  An order is watched as
 * an edge, because the connection's next thread has to read it. */
int
park_add(struct conn *c)
{
    struct epoll_event input = {.events = EPOLLIN, .data.ptr = c};
    struct epoll_event order = {.data.ptr = c};
    int e;

    SCOPED_LOCK(&lock);
    e = start_locked();
    if (e < 0)
        return e;
    if (epoll_ctl(epoll, EPOLL_CTL_ADD, c->wake_fd, &order) < 0 ||
        epoll_ctl(epoll, EPOLL_CTL_ADD, c->stream.fd, &input) < 0) {
        e = -errno;
        unwatch(c);
        return e;
    }
    order.events = EPOLLIN | EPOLLET;
    epoll_ctl(epoll, EPOLL_CTL_MOD, c->wake_fd, &order);
    c->parked = true;
    TAILQ_INSERT_TAIL(&parked, c, parking);
    return 0;
}
