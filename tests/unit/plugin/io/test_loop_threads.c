/* SPDX-License-Identifier: BSD-3-Clause */
/* Several event loops, each in a real thread, on one gate and one LUN.
 *
 * The LUN is a file that is accessed as a multipath device is, with more requests
 * than the cap admits.  The test's own thread plays the router. */
#include <pthread.h>
#include <stdatomic.h>

#define PATIENCE_MS 60000
#define loop        loop_device /* the fixture has a struct of that name too */
#include "tests/unit/lun/lun_fixture.h"
#undef loop

#include "plugin/io/loop.h"
#include "plugin/route/latency.h"

#define LOOPS    4
#define DEPTH    64
#define REQUESTS 1500 /* of each loop */
#define BLOCK    ((size_t)4096)
#define BLOCKS   512
#define LONGEST  4 /* blocks of a request */

static struct gate gate;
static struct lun *lun;
static struct flush_client client;
static atomic_uint running, at_lun, errors, overlaps;

/* Only the gate guards these, so the thread sanitizer checks its order too. */
static struct {
    bool in_flight;
    char last; /* what the last write has filled it with */
} blocks[BLOCKS];

struct runner {
    struct loop *loop;
    unsigned seed, sent, completed;
    struct loop_request requests[DEPTH];
};

static _Thread_local struct runner *own;

/* ---- the router ---------------------------------------------------------- */

__typeof__(router_gate) __wrap_router_gate;
__typeof__(router_own_lun) __wrap_router_own_lun;
__typeof__(router_latency) __wrap_router_latency;
__typeof__(router_block_size) __wrap_router_block_size;
__typeof__(router_by_range) __wrap_router_by_range;

struct gate *
__wrap_router_gate(struct router *r)
{
    (void)r;
    return &gate;
}

struct lun *
__wrap_router_own_lun(struct router *r)
{
    (void)r;
    return lun;
}

struct latency *
__wrap_router_latency(struct router *r)
{
    static struct latency latency;

    (void)r;
    return &latency;
}

uint32_t
__wrap_router_block_size(struct router *r)
{
    (void)r;
    return BLOCK;
}

bool
__wrap_router_by_range(const struct router *r)
{
    (void)r;
    return true;
}

/* ---- what reaches the LUN ------------------------------------------------ */

__typeof__(lun_submit) __real_lun_submit, __wrap_lun_submit;
__typeof__(lun_io_put) __real_lun_io_put, __wrap_lun_io_put;

static void
record(const struct lun_io *io, bool in_flight)
{
    if (io->op != LUN_WRITE)
        return;
    for (uint64_t at = io->offset; at < io->offset + io->count; at += BLOCK) {
        if (blocks[at / BLOCK].in_flight == in_flight)
            overlaps++;
        blocks[at / BLOCK].in_flight = in_flight;
        blocks[at / BLOCK].last = ((const char *)io->data)[0];
    }
}

/* The counter is relaxed, so that it hides no race. */
void
__wrap_lun_submit(struct lun_queue *q, struct lun_io *io)
{
    atomic_fetch_add_explicit(&at_lun, 1, memory_order_relaxed);
    record(io, true);
    __real_lun_submit(q, io);
}

void
__wrap_lun_io_put(struct lun_io *io)
{
    atomic_fetch_sub_explicit(&at_lun, 1, memory_order_relaxed);
    record(io, false);
    __real_lun_io_put(io);
}

/* ---- a loop -------------------------------------------------------------- */

static unsigned
draw(unsigned n)
{
    return (unsigned)rand_r(&own->seed) % n;
}

static void
send_next(struct loop_request *r)
{
    struct request *q = &r->request;

    *q = (struct request){.op = LUN_FLUSH, .data = q->data, .client = &client};
    if (draw(300) > 0) {
        q->op = draw(2) ? LUN_WRITE : LUN_READ;
        q->offset = draw(BLOCKS - LONGEST) * BLOCK;
        q->count = (1 + draw(LONGEST)) * BLOCK;
        memset(q->data, (int)draw(256), q->count);
    }
    own->sent++;
    loop_submit(own->loop, r);
}

static void
completed(struct loop_request *r, int answer)
{
    if (answer < 0)
        errors++;
    own->completed++;
    if (own->sent < REQUESTS)
        send_next(r);
}

static void *
run_loop(void *runner)
{
    struct pollfd fds[LOOP_FDS];

    own = runner;
    loop_poll(own->loop, fds, 0, 0);
    for (unsigned i = 0; i < DEPTH; i++) {
        own->requests[i].request.data = malloc(LONGEST * BLOCK);
        own->requests[i].done = completed;
        send_next(&own->requests[i]);
    }
    while (own->completed < REQUESTS) {
        loop_poll(own->loop, fds, 0, CLOCK_NEVER);
        loop_turn(own->loop, 0);
    }
    for (unsigned i = 0; i < DEPTH; i++)
        free(own->requests[i].request.data);
    loop_destroy(own->loop);
    running--;
    return NULL;
}

/* ---- the test ------------------------------------------------------------ */

static unsigned long
count_answered(void)
{
    struct gate_stats st;

    gate_local_requests(&gate); /* as the monitor does */
    gate_get_stats(&gate, &st);
    return st.answered;
}

static void
assert_file_has_last_writes(const char *path)
{
    static char data[BLOCKS][BLOCK];
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    assert_true(fd >= 0);
    assert_int_equal(read(fd, data, sizeof data), sizeof data);
    close(fd);
    for (unsigned i = 0; i < BLOCKS; i++)
        assert_int_equal(data[i][BLOCK - 1], blocks[i].last);
}

static void
test_loops_keep_writes_apart_and_leave_a_route_together(void **state)
{
    static struct runner runners[LOOPS];
    const char *path = fixture_file("disk", BLOCKS * BLOCK);
    pthread_t threads[LOOPS];

    (void)state;
    lun = fixture_lun_on(path);
    flushes_join(lun_flushes(lun), &client);
    gate_init(&gate);
    running = LOOPS;
    for (unsigned i = 0; i < LOOPS; i++) {
        runners[i].loop = loop_create(NULL, 0);
        runners[i].seed = i;
        assert_non_null(runners[i].loop);
        assert_int_equal(
            pthread_create(&threads[i], NULL, run_loop, &runners[i]), 0);
    }
    while (running > 0) {
        unsigned long before = count_answered();

        gate_open_local(&gate, 0);
        eventually(running == 0 || count_answered() > before + 300);
        gate_hold(&gate);
        assert_true(gate_drain(&gate, soon()));
        assert_int_equal(at_lun, 0);
    }
    for (unsigned i = 0; i < LOOPS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(errors, 0);
    assert_int_equal(overlaps, 0);
    assert_int_equal(count_answered(), LOOPS * REQUESTS);
    assert_file_has_last_writes(path);
    gate_fini(&gate);
    assert_int_equal(lun_destroy(lun, soon()), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_loops_keep_writes_apart_and_leave_a_route_together,
            fixture_setup, fixture_teardown),
    };

    setenv(LUN_NOWAIT_VARIABLE, "0", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
