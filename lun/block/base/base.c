/* SPDX-License-Identifier: BSD-3-Clause */
/* References, threads and notifications that all parts of the backend use. */
#include "common/thread.h"
#include "lun/block/base/base.h"

struct block *
block_get(struct block *b)
{
    b->refs++;
    return b;
}

void
block_put(void *opaque)
{
    struct block *b = opaque;

    if (--b->refs == 0)
        b->hooks->release(b);
}

int
block_thread_in(const char *file, struct block *b, void *(*main)(void *))
{
    int err;

    block_get(b);
    LOCKED(&b->lock, b->threads++);
    err = thread_start_in(file, NULL, main, b);
    if (err)
        block_thread_end(b);
    return err;
}

void
block_thread_end(struct block *b)
{
    LOCKED(&b->lock, b->threads--; pthread_cond_broadcast(&b->moved));
    block_put(b);
}

bool
block_enter(struct block *b)
{
    SCOPED_LOCK(&b->lock);
    b->notifying += !b->stop;
    return !b->stop;
}

void
block_leave(struct block *b)
{
    LOCKED(&b->lock, b->notifying--; pthread_cond_broadcast(&b->moved));
}

void
block_changed(struct block *b)
{
    if (!block_enter(b))
        return;
    b->hooks->changed(b);
    lun_changed(b->lun);
    block_leave(b);
}

struct device *
block_device(struct block *b)
{
    SCOPED_LOCK(&b->lock);
    return b->device && !b->other ? device_get(b->device) : NULL;
}
