/* SPDX-License-Identifier: BSD-3-Clause */
/* Reuses the thread that has become idle last, so that the others exit. */
#include "common/spare.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "common/scoped.h"
#include "common/thread.h"

static constexpr unsigned IDLE_MS = 100; /* then a thread exits */

struct spare {
    pthread_cond_t called;
    /* guarded by lock while it is idle */
    void *(*work)(void *); /* nullptr: idle */
    void *arg;
    LIST_ENTRY(spare) entry;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, spare) idle; /* guarded by lock */

/* returns: false: no call has come */
static bool
await_call(struct spare *s)
{
    uint64_t deadline_ms = clock_ms() + IDLE_MS;

    SCOPED_LOCK(&lock);
    s->work = nullptr;
    LIST_INSERT_HEAD(&idle, s, entry);
    while (!s->work && wait_cond(&s->called, &lock, deadline_ms))
        ;
    if (!s->work)
        LIST_REMOVE(s, entry);
    return s->work != nullptr;
}

static void *
serve(void *opaque)
{
    struct spare *s = opaque;

    do
        s->work(s->arg);
    while (await_call(s));
    pthread_cond_destroy(&s->called);
    free(s);
    return nullptr;
}

static bool
call_idle(void *(*work)(void *), void *arg)
{
    struct spare *s;

    SCOPED_LOCK(&lock);
    s = LIST_FIRST(&idle);
    if (!s)
        return false;
    LIST_REMOVE(s, entry);
    s->work = work;
    s->arg = arg;
    pthread_cond_signal(&s->called);
    return true;
}

int
spare_run(void *(*work)(void *), void *arg)
{
    struct spare *s;
    int err;

    if (call_idle(work, arg))
        return 0;
    s = malloc(sizeof *s);
    if (!s)
        return -ENOMEM;
    *s = (struct spare){
        .called = PTHREAD_COND_INITIALIZER, .work = work, .arg = arg};
    err = thread_start(nullptr, serve, s);
    if (err)
        free(s);
    return err;
}
