/* SPDX-License-Identifier: BSD-3-Clause */
/* Creates and frees the state of this directory. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "lun/block/io/io_impl.h"

static constexpr unsigned EXTENTS_STUCK_MAX = 8;

int
block_io_init(struct block *b)
{
    struct block_io *io = calloc(1, sizeof *io);
    int err;

    if (!io)
        return -ENOMEM;
    pthread_mutex_init(&io->worker_lock, NULL);
    pthread_mutex_init(&io->direct.lock, NULL);
    pthread_cond_init(&io->direct.ended, NULL);
    pthread_cond_init(&io->worker_wanted, NULL);
    pthread_cond_init(&io->submitter_wanted, NULL);
    b->io = io;
    err = block_reaper_init(b);
    io->extent_jobs = job_group_create(EXTENTS_STUCK_MAX);
    if (!io->extent_jobs)
        return -ENOMEM;
    job_group_reuse_threads(io->extent_jobs);
    return err;
}

void
block_io_status(const struct block *b, struct lun_status *st)
{
    st->flushing = b->io->flushing > 0;
    st->backlog = b->io->has_capped || b->io->serving >= BLOCK_WORKERS_MAX;
    st->held = b->io->hold.waiting;
    st->held_total = b->io->hold.total;
    st->abort_ms = b->io->hold.abort_ms;
}

void
block_io_stop(struct block *b)
{
    block_worker_stop(b);
    block_reaper_kick(b);
}

void
block_io_fini(struct block *b)
{
    struct block_io *io = b->io;

    if (!io)
        return;
    if (io->reaper_epoll >= 0)
        close(io->reaper_epoll);
    if (io->reaper_wake >= 0)
        close(io->reaper_wake);
    block_async_fini(b);
    job_group_destroy(io->extent_jobs);
    path_test_fini(&io->path_test);
    pthread_cond_destroy(&io->submitter_wanted);
    pthread_cond_destroy(&io->worker_wanted);
    pthread_mutex_destroy(&io->worker_lock);
    pthread_cond_destroy(&io->direct.ended);
    pthread_mutex_destroy(&io->direct.lock);
    free(io);
}
