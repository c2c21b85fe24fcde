/* SPDX-License-Identifier: BSD-3-Clause */
/* The block status requests of one NBD connection.  Asking a LUN blocks, so a
 * thread does it, for one request after the other. */
#ifndef DETOUR_COMMON_NBD_STATUS_H
#define DETOUR_COMMON_NBD_STATUS_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/nbd/request.h"

struct status_job {
    const struct nbd_request *r;
    uint8_t *reply; /* room for REQUEST_STATUS_MAX bytes */
    size_t len;     /* of the reply, set when status_take returns the job */
    void *opaque;
    struct status_job *next;
};

/* All but the callbacks and opaque is zeroed at first. */
struct status_queue {
    /* As lun_extents.  If it finds none, the range counts as allocated. */
    int (*find)(void *opaque, uint64_t offset, uint64_t count,
                struct lun_extent *extents, size_t max);
    void (*wake)(void *opaque); /* status_take has a job; from any thread */
    void *opaque;

    struct status_job *first, *last;
    pthread_t thread;
    bool has_thread;
    atomic_bool found;
};

/* status_ask - queue j, which must stay until status_take has returned it. */
void status_ask(struct status_queue *q, struct status_job *j);

/* status_take - the oldest job, if its reply is ready; else NULL. */
struct status_job *status_take(struct status_queue *q);

/* status_wait - wait until no thread uses q or its jobs. */
void status_wait(struct status_queue *q);

#endif
