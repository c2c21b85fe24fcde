/* SPDX-License-Identifier: BSD-3-Clause */
/* The thread that flushes a marked device's older writes when the LUN may have got
 * a cache, and asks for the removal of the mark.
 *
 * Any thread enters here; no other lock is taken under this file's. */
#include "plugin/front/through.h"

#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "plugin/front/clients.h"
#include "plugin/front/door.h"
#include "plugin/io/request.h"
#include "plugin/route/peers/peers.h"

static constexpr uint64_t RETRY_MS = 1000;
static constexpr uint64_t ROUTE_LOOK_MS = 50;
/* For the array to say whether it has a cache.  Only then is a failed flush a loss,
 * of which every VM on the device learns. */
static constexpr uint64_t READING_MS = 2000;

static char request_path[PATH_MAX]; /* fixed after through_init */
static atomic_bool marked;          /* a device has had the mark */
static atomic_bool requested;       /* its removal */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t moved = PTHREAD_COND_INITIALIZER;
/* guarded by lock */
static pthread_t thread;
static bool started, due, stops;

static void
wake(void)
{
    SCOPED_LOCK(&lock);
    due = true;
    pthread_cond_signal(&moved);
}

static bool
is_stopping(const struct request *)
{
    return LOCKED(&lock, stops);
}

/* A session that was opened without a cache drops flushes and FUA.  The router is
 * about to replace it, and later sessions know of the cache. */
static bool
route_sends_flushes(struct router *r)
{
    struct gate *g = router_gate(r);
    struct gate_request rq = {};
    bool sends = false;

    if (gate_try(g, &rq, 0) == 0) {
        sends = rq.route.where != GATE_PEER ||
                !session_limits(rq.route.session)->skips_flushes;
        gate_leave(g, &rq, false);
    }
    gate_finish(g, &rq);
    return sends;
}

static void
request_removal(const char *lun)
{
    int fd;

    if (atomic_exchange(&requested, true))
        return;
    log_warning("lun %s: the array has got a volatile write cache: the block "
                "device's writes bypass it until that device is unused",
                lun);
    fd = shared_open(request_path, O_WRONLY | O_CREAT, 0644);
    if (fd < 0)
        log_warning("%s: cannot create: %m", request_path);
    else
        close(fd);
}

static void
withdraw_request(void)
{
    if (atomic_exchange(&requested, false))
        unlink(request_path);
}

/* The thread is a client of its own, so the device still hears of a failure.
 * returns: when to try again */
static uint64_t
flush_if_cached(struct router *r, bool is_news)
{
    struct flushes *f = lun_flushes(router_own_lun(r));
    enum view_cache cache = f->cache;
    struct flush_client client = {};
    const struct request flush = {
        .op = LUN_FLUSH, .client = &client, .client_gone = is_stopping};
    int e;

    if (!marked || cache == VIEW_CACHE_NONE)
        return CLOCK_NEVER;
    if (cache == VIEW_CACHE_UNKNOWN && is_news)
        return clock_ms() + READING_MS;
    if (!route_sends_flushes(r))
        return clock_ms() + ROUTE_LOOK_MS;
    flushes_join(f, &client);
    e = request_run(r, &flush, 0);
    flushes_leave(f, &client, false);
    /* A full pool fails the flush, and keeps the writes in the cache. */
    if (e < 0)
        return clock_ms() + RETRY_MS;
    if (cache == VIEW_CACHE_VOLATILE)
        request_removal(f->lun);
    return CLOCK_NEVER;
}

/* returns: false: the thread is to stop */
static bool
await_turn(uint64_t retry_ms, bool *is_news)
{
    SCOPED_LOCK(&lock);
    while (!due && !stops && wait_cond(&moved, &lock, retry_ms))
        ;
    *is_news = due;
    due = false;
    return !stops;
}

static void *
run(void *unused)
{
    uint64_t retry_ms = CLOCK_NEVER;
    bool is_news;

    while (await_turn(retry_ms, &is_news)) {
        retry_ms = flush_if_cached(door_enter(), is_news);
        door_leave();
    }
    return unused;
}

/* A predecessor may have acknowledged writes, and died before their flush.  The nbd
 * driver may still use the connection of an earlier detour-device. */
static int
note_mark(void)
{
    int e;

    clients_change_mark(FLUSH_MARKED_UNTIL_FLUSH, FLUSH_MARKED);
    clients_change_mark(FLUSH_UNMARKED, FLUSH_MARKED);
    marked = true;
    wake();
    SCOPED_LOCK(&lock);
    e = started ? 0 : thread_start(&thread, run, nullptr);
    started = e == 0;
    return e;
}

void
through_init(const char *rundir)
{
    snprintf(request_path, sizeof request_path, THROUGH_REQUEST_FILE, rundir,
             getpid());
}

int
through_note_client(struct flush_client *c, enum through_client kind)
{
    if (kind == THROUGH_UNMARKED || kind == THROUGH_MARKED)
        clients_note_device(c);
    if (kind == THROUGH_MARKED)
        return note_mark();
    if (kind == THROUGH_REMOVED && requested)
        clients_change_mark(FLUSH_MARKED, FLUSH_MARKED_UNTIL_FLUSH);
    return 0;
}

void
through_join_lun(struct flushes *f)
{
    flushes_watch_cache(f, wake);
    wake();
}

void
through_stop(void)
{
    LOCKED(&lock, stops = true; pthread_cond_signal(&moved));
    if (EXCHANGED(&lock, started, false))
        pthread_join(thread, nullptr);
    withdraw_request();
}
