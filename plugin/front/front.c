/* SPDX-License-Identifier: BSD-3-Clause */
/* The life of a front end's thread, and the orders that other threads give. */
#include "plugin/front/front.h"

#include <errno.h>
#include <malloc.h>
#include <pthread.h>
#include <string.h>

#include "common/control/watchdog.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "lun/buffers.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t moved = PTHREAD_COND_INITIALIZER;
/* guarded by lock */
static struct router *router; /* NULL: none now */
static const struct config_lun *lun;
static LIST_HEAD(, front) joined;      /* those that use the router */
static _Atomic enum front_order order; /* read without it */

static void
completed(struct loop_request *done, int answer)
{
    struct front_request *r = (struct front_request *)done;
    const struct request *q = &done->request;
    struct front *f = r->front;
    char text[REQUEST_COMPLAINT_MAX];

    f->in_flight--;
    if (answer < 0 && request_complaint(f->lun->name, q, answer, text))
        log_error("%s", text);
    f->completed(r, answer);
}

void
front_submit(struct front *f, struct front_request *r)
{
    r->front = f;
    r->r.done = completed;
    f->in_flight++;
    loop_submit(f->loop, &r->r);
}

/* returns: false: the front end is to stop */
static bool
join_router(struct front *f)
{
    SCOPED_LOCK(&lock);
    while (!f->stops && (order != FRONT_SERVE || !router))
        pthread_cond_wait(&moved, &lock);
    if (f->stops)
        return false;
    f->router = router;
    f->lun = lun;
    f->loop = loop_create(router, lun->timers.queue_limit);
    if (!f->loop) {
        log_error("lun %s: cannot create an event loop: %s", lun->name,
                  strerror(errno));
        return false;
    }
    /* Requests may have stayed in an inbox during a reload. */
    lun_queue_interrupt(loop_queue(f->loop));
    LIST_INSERT_HEAD(&joined, f, entry);
    return true;
}

static void
leave_router(struct front *f)
{
    SCOPED_LOCK(&lock);
    LIST_REMOVE(f, entry);
    pthread_cond_broadcast(&moved);
    loop_destroy(f->loop);
    f->loop = NULL;
}

static void
serve_router(struct front *f)
{
    struct watchdog_loop w;

    watchdog_join(&w, "an event loop", 0);
    for (;;) {
        enum front_order now = f->stops ? FRONT_STOP : order;

        if (now != FRONT_SERVE && f->in_flight == 0)
            break;
        watchdog_turn(&w);
        f->turn(f, now);
    }
    watchdog_leave(&w);
}

void
front_run(struct front *f)
{
    /* Large buffers that are freed must go back to the kernel, or allowance.h
     * would not bound the size of the process. */
    mallopt(M_MMAP_THRESHOLD, (int)(2 * BUFFERS_SMALL));
    while (join_router(f)) {
        serve_router(f);
        leave_router(f);
    }
}

static void
wake_all_locked(void)
{
    struct front *f;

    pthread_cond_broadcast(&moved);
    LIST_FOREACH(f, &joined, entry)
    lun_queue_interrupt(loop_queue(f->loop));
}

void
front_wake(struct front *f)
{
    SCOPED_LOCK(&lock);
    if (f->loop)
        lun_queue_interrupt(loop_queue(f->loop));
}

void
front_stop(struct front *f)
{
    SCOPED_LOCK(&lock);
    f->stops = true;
    wake_all_locked();
}

void
fronts_join_lun(struct router *r, const struct config_lun *l)
{
    SCOPED_LOCK(&lock);
    router = r;
    lun = l;
    order = FRONT_SERVE;
    wake_all_locked();
}

bool
fronts_leave_lun(unsigned wait_ms)
{
    uint64_t until_ms = clock_ms() + wait_ms;

    SCOPED_LOCK(&lock);
    order = FRONT_PAUSE;
    wake_all_locked();
    while (!LIST_EMPTY(&joined) && wait_cond(&moved, &lock, until_ms))
        ;
    return LIST_EMPTY(&joined);
}
