/* SPDX-License-Identifier: BSD-3-Clause */
/* The block status requests of one NBD connection.  Where a LUN must be asked, which
 * blocks, a thread does it, for one request after the other. */
#ifndef DETOUR_COMMON_NBD_STATUS_H
#define DETOUR_COMMON_NBD_STATUS_H

#include <semaphore.h>
#include <stdatomic.h>

#include "common/nbd/outbox.h"

/* The owner sets the callbacks and opaque, initializes asked, and zeroes the
 * rest. */
struct status_queue {
    /* As lun_extents.  If it finds none, the range counts as allocated. */
    int (*find)(void *opaque, uint64_t offset, uint64_t count,
                struct lun_extent *extents, size_t max);
    /* The same without blocking, tried first.  If it finds none, find is called. */
    int (*find_now)(void *opaque, uint64_t offset, uint64_t count,
                    struct lun_extent *extents, size_t max);
    void (*wake)(void *opaque); /* status_take has a reply; from any thread */
    void *opaque;

    struct outbox asked; /* the first one is being looked up */
    bool has_thread;
    sem_t returned; /* that thread's last use of the queue */
    atomic_bool found;
};

/* status_ask - queue p, which must stay until status_take has returned it.
 * p->data has room for REQUEST_STATUS_MAX bytes. */
void status_ask(struct status_queue *q, struct reply *p);

/* status_take - the oldest reply, if it is ready for outbox_add; else NULL. */
struct reply *status_take(struct status_queue *q);

/* status_wait - wait until no thread uses q or its replies. */
void status_wait(struct status_queue *q);

#endif
