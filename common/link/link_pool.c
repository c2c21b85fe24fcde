/* SPDX-License-Identifier: BSD-3-Clause */
/* The threads that run links.
 *
 * One thread, the pool, runs all links of the process that are not LIVE.  It
 * exists while there are any.  A LIVE link gets a thread of its own, because it
 * may have to move data.
 *
 * So does each attempt to connect.  libnbd does not return from its TLS
 * handshake until the server has answered, or 40 s have passed (1.14,
 * generator/states-newstyle-opt-starttls.c).  The pool ends such an attempt at
 * its deadline, by a reset of the socket. */
#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/control/watchdog.h"
#include "common/link/link_impl.h"
#include "common/thread.h"

#define NO_MEMORY_MS 10
#define RESET_MS     100 /* between two resets of an attempt that is late */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* guarded by lock */
static struct link *joining; /* a list of links that the pool has not seen */
static int wake_fd = -1;     /* -1: the pool does not run */

/* The pool thread's own. */
struct pool {
    struct link *links;
    size_t n;
    struct pollfd *fds; /* wake_fd, then LINK_FDS for each link */
    size_t room;        /* links that fds has room for */
    int wake_fd;
};

/* k may be freed as soon as this unlocks it. */
static void
let_go(struct link *k)
{
    SCOPED_LOCK(&k->lock);
    k->ended = true;
    pthread_cond_broadcast(&k->cond);
}

static void *
run_alone(void *opaque)
{
    struct link *k = opaque;
    struct watchdog_loop w;

    pthread_setname_np(pthread_self(), "link_live");
    watchdog_join(&w, "a peer connection", 0);
    while (link_step(k)) {
        watchdog_turn(&w);
        link_conn_poll(k);
    }
    watchdog_leave(&w);
    let_go(k);
    return NULL;
}

static void *
run_attempt(void *opaque)
{
    struct link *k = opaque;

    while (link_step(k) && k->nbd && k->status.state == LINK_CONNECTING)
        link_conn_poll(k);
    k->wake_ms = 0;
    SCOPED_LOCK(&lock);
    k->attempting = false; /* from here on k may be freed */
    eventfd_write(wake_fd, 1);
    return NULL;
}

static void
begin_attempt(struct link *k, uint64_t now)
{
    k->deadline_ms = k->reset_ms = now + k->opt.open_timeout_ms;
    k->attempting = true;
    if (thread_start(NULL, run_attempt, k) < 0)
        run_attempt(k);
}

/* Returns false if there is no link left, and the thread has to exit. */
static bool
admit(struct pool *p)
{
    SCOPED_LOCK(&lock);
    while (joining) {
        struct link *k = joining;

        joining = k->pool_next;
        k->pool_next = p->links;
        p->links = k;
        p->n++;
    }
    p->wake_fd = wake_fd;
    if (p->n > 0)
        return true;
    close(wake_fd);
    wake_fd = -1;
    return false;
}

static bool
make_room(struct pool *p)
{
    struct pollfd *fds = p->fds;

    if (p->n > p->room)
        fds = reallocarray(fds, 1 + p->n * LINK_FDS, sizeof *fds);
    if (!fds)
        return false;
    p->fds = fds;
    p->room = p->n > p->room ? p->n : p->room;
    return true;
}

static void
wait_for_any(struct pool *p)
{
    struct pollfd *fds = p->fds + 1;
    uint64_t wake_ms = CLOCK_NEVER;
    eventfd_t count;

    p->fds[0] = (struct pollfd){.fd = p->wake_fd, .events = POLLIN};
    for (struct link *k = p->links; k; k = k->pool_next, fds += LINK_FDS) {
        if (k->attempting) {
            fds[0] = fds[1] = (struct pollfd){.fd = -1};
            wake_ms = MIN(wake_ms, k->reset_ms);
        } else {
            link_conn_watch(k, fds);
            wake_ms = MIN(wake_ms, k->wake_ms);
        }
    }
    poll(p->fds, 1 + p->n * LINK_FDS, clock_left_ms(wake_ms, clock_ms()));
    if (p->fds[0].revents)
        eventfd_read(p->wake_fd, &count);
}

/* Returns whether k stays in the pool.  A LIVE link does so only until a thread
 * can be started. */
static bool
serve(struct link *k, const struct pollfd fds[LINK_FDS])
{
    uint64_t now = clock_ms();

    if (k->attempting) {
        if (now >= k->reset_ms) {
            LOCKED(&k->lock, link_reset_locked(k));
            k->reset_ms = now + RESET_MS;
        }
        return true;
    }
    if (!link_conn_woken(k, fds) && now < k->wake_ms)
        return true;
    if (k->status.state == LINK_CONNECTING && now >= k->next_ms) {
        begin_attempt(k, now);
        return true;
    }
    if (link_step(k))
        return k->status.state != LINK_LIVE ||
               thread_start(NULL, run_alone, k) < 0;
    let_go(k);
    return false;
}

static void
serve_all(struct pool *p)
{
    const struct pollfd *fds = p->fds + 1;

    for (struct link **at = &p->links; *at; fds += LINK_FDS) {
        struct link *next = (*at)->pool_next;

        if (serve(*at, fds)) {
            at = &(*at)->pool_next;
        } else {
            *at = next;
            p->n--;
        }
    }
}

static void *
run_pool(void *unused)
{
    struct pool p = {0};
    struct watchdog_loop w;

    watchdog_join(&w, "the standby loop", 0);
    while (admit(&p)) {
        watchdog_turn(&w);
        if (!make_room(&p)) {
            poll(NULL, 0, NO_MEMORY_MS);
            continue;
        }
        wait_for_any(&p);
        serve_all(&p);
    }
    watchdog_leave(&w);
    free(p.fds);
    return unused;
}

int
link_pool_add(struct link *k)
{
    SCOPED_LOCK(&lock);
    if (wake_fd < 0) {
        int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        int err = fd < 0 ? -errno : thread_start(NULL, run_pool, NULL);

        if (err < 0 && fd >= 0)
            close(fd);
        if (err < 0)
            return err;
        wake_fd = fd;
    }
    k->pool_next = joining;
    joining = k;
    eventfd_write(wake_fd, 1);
    return 0;
}
