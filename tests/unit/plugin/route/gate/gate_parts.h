/* SPDX-License-Identifier: BSD-3-Clause */
/* A gate, and workers that enter it in threads of their own. */
#ifndef DETOUR_TESTS_GATE_PARTS_H
#define DETOUR_TESTS_GATE_PARTS_H

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/clock.h"
#include "lun/backend.h"
#include "plugin/route/gate/gate.h"
#include "plugin/route/decide/route.h"
#include "tests/unit/plugin/route/gate/gate_enter.h"

#define PATIENCE_MS 10000

void __wrap_lun_queue_interrupt(struct lun_queue *q); /* in gate_enter.h */

static inline struct gate_request
a_write(uint64_t offset, uint64_t count)
{
    return (struct gate_request){
        .writes = true, .offset = offset, .count = count};
}

static inline struct gate_request
a_read(uint64_t offset, uint64_t count)
{
    return (struct gate_request){.offset = offset, .count = count};
}

static inline int
setup(void **state)
{
    static struct gate g;

    gate_init(&g);
    *state = &g;
    return 0;
}

static inline int
teardown(void **state)
{
    gate_fini(*state);
    return 0;
}

/* ---- a worker: one request that enters in a thread of its own ----------- */

struct worker {
    struct gate *g;
    struct gate_request rq;
    unsigned limit_ms;
    pthread_t thread;
    int result;
    atomic_bool entered;
};

static inline void *
enter(void *opaque)
{
    struct worker *w = opaque;

    w->result = gate_enter(w->g, &w->rq, w->limit_ms);
    atomic_store(&w->entered, true);
    return NULL;
}

static inline void
wait_held(struct gate *g, unsigned n)
{
    uint64_t deadline = clock_ms() + PATIENCE_MS;
    struct gate_stats st;

    for (;;) {
        gate_get_stats(g, &st);
        if (st.held == n)
            return;
        assert_true(clock_ms() < deadline);
        usleep(500);
    }
}

/* Start w and wait until it is held as the nth. */
static inline void
start_held(struct worker *w, struct gate *g, struct gate_request rq, unsigned n)
{
    memset(w, 0, sizeof *w);
    w->g = g;
    w->rq = rq;
    assert_int_equal(pthread_create(&w->thread, NULL, enter, w), 0);
    wait_held(g, n);
    assert_false(atomic_load(&w->entered));
}

static inline int
join(struct worker *w)
{
    pthread_join(w->thread, NULL);
    return w->result;
}

static inline void
leave_and_finish(struct gate *g, struct gate_request *rq)
{
    gate_leave(g, rq, false);
    gate_finish(g, rq);
}

static inline void
open_local(struct gate *g)
{
    gate_open_local(g, 7);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
