/* SPDX-License-Identifier: BSD-3-Clause */
/* Calls that may hang, each on a thread of its own that can be left behind. */
#include "common/thread.h"
#include "lun/block/base/job.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/scoped.h"
#include "common/spare.h"
/* Callers of job_run enter from any thread; each running job has a detached
 * thread.  A thread stuck in the kernel cannot be ended, so that everything
 * it touches is its own: the copy of the argument and a reference on the
 * group. */
struct job_group {
    unsigned max; /* fixed */
    bool reuses;  /* fixed before the first job */

    pthread_mutex_t lock;
    pthread_cond_t moved; /* some job ended */

    /* guarded by lock */
    unsigned refs;  /* the owner's, and one for each running job */
    unsigned stuck; /* left behind */
};

struct job_call {
    struct job_group *group;
    int (*work)(void *arg);
    void (*end)(void *arg);

    /* guarded by group->lock */
    bool done, left;
    int answer;

    _Alignas(max_align_t) char arg[]; /* the thread's until done */
};

struct job_group *
job_group_create(unsigned max)
{
    struct job_group *g = calloc(1, sizeof *g);

    if (!g)
        return NULL;
    g->max = max;
    g->refs = 1;
    pthread_mutex_init(&g->lock, NULL);
    pthread_cond_init(&g->moved, NULL);
    return g;
}

void
job_group_reuse_threads(struct job_group *g)
{
    g->reuses = true;
}

static void
put_group(struct job_group *g)
{
    if (LOCKED(&g->lock, --g->refs) > 0)
        return;
    pthread_cond_destroy(&g->moved);
    pthread_mutex_destroy(&g->lock);
    free(g);
}

void
job_group_destroy(struct job_group *g)
{
    if (g)
        put_group(g);
}

static void *
run(void *opaque)
{
    struct job_call *r = opaque;
    struct job_group *g = r->group;
    int answer = r->work(r->arg);
    bool left;

    if (r->end)
        r->end(r->arg);
    pthread_mutex_lock(&g->lock);
    r->answer = answer;
    r->done = true;
    left = r->left;
    if (left)
        g->stuck--;
    pthread_cond_broadcast(&g->moved);
    pthread_mutex_unlock(&g->lock);
    if (left)
        free(r);
    put_group(g);
    return NULL;
}

/* Make the job's thread; it owns a reference on the group from here on. */
static int
start(struct job_group *g, struct job_call *r)
{
    int err = 0;

    pthread_mutex_lock(&g->lock);
    if (g->stuck >= g->max)
        err = -EAGAIN;
    else
        g->refs++;
    pthread_mutex_unlock(&g->lock);
    if (err)
        return err;
    err = g->reuses ? spare_run(run, r) : thread_start(NULL, run, r);
    if (err)
        put_group(g);
    return err;
}

int
job_start(struct job_group *g, const struct job *j, struct job_call **call)
{
    struct job_call *r = calloc(1, sizeof *r + j->size);
    int err = -ENOMEM;

    if (r) {
        *r = (struct job_call){.group = g, .work = j->work, .end = j->end};
        memcpy(r->arg, j->arg, j->size);
        err = start(g, r);
    }
    if (err) {
        if (j->end)
            j->end(j->arg);
        free(r);
    }
    *call = err ? NULL : r;
    return err;
}

size_t
job_wait(struct job_group *g, struct job_call *const *calls, size_t n,
         uint64_t deadline_ms)
{
    SCOPED_LOCK(&g->lock);
    do
        for (size_t i = 0; i < n; i++)
            if (calls[i]->done)
                return i;
    while (wait_cond(&g->moved, &g->lock, deadline_ms));
    return n;
}

int
job_finish(struct job_call *call, const struct job *j)
{
    struct job_group *g = call->group;
    bool left;
    int err;

    pthread_mutex_lock(&g->lock);
    left = call->left = !call->done;
    g->stuck += left;
    pthread_mutex_unlock(&g->lock);
    if (left)
        return -ETIMEDOUT;
    err = call->answer;
    memcpy(j->arg, call->arg, j->size);
    free(call);
    return err;
}

int
job_run(struct job_group *g, const struct job *j, uint64_t deadline_ms)
{
    struct job_call *call;
    int err = job_start(g, j, &call);

    if (err)
        return err;
    job_wait(g, &call, 1, deadline_ms);
    return job_finish(call, j);
}

unsigned
job_group_stuck(struct job_group *g)
{
    SCOPED_LOCK(&g->lock);
    return g->stuck;
}
