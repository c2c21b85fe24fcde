/* SPDX-License-Identifier: BSD-3-Clause */
/* Waiting at a gate as an event loop does: a wake-up that is missed hangs. */
#ifndef DETOUR_TESTS_GATE_ENTER_H
#define DETOUR_TESTS_GATE_ENTER_H

#include <errno.h>
#include <stdatomic.h>
#include <unistd.h>

#include "plugin/route/gate/gate.h"

struct lun_queue {
    atomic_uint interrupts;
};

void __wrap_lun_queue_interrupt(struct lun_queue *q);

void
__wrap_lun_queue_interrupt(struct lun_queue *q)
{
    q->interrupts++;
}

static inline void
set_queue(struct gate *g, struct gate_request *rq, struct lun_queue *q)
{
    pthread_mutex_lock(&g->lock);
    rq->queue = q;
    pthread_mutex_unlock(&g->lock);
}

/* gate_try, until its answer is not -EAGAIN. */
static inline int
gate_enter(struct gate *g, struct gate_request *rq, unsigned limit_ms)
{
    struct lun_queue own = {0};
    int e;

    set_queue(g, rq, &own);
    while ((e = gate_try(g, rq, limit_ms)) == -EAGAIN) {
        do
            usleep(100);
        while (limit_ms == 0 && atomic_exchange(&own.interrupts, 0) == 0);
    }
    set_queue(g, rq, NULL);
    return e;
}

#endif
