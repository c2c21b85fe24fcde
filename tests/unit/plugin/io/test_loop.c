/* SPDX-License-Identifier: BSD-3-Clause */
/* Many requests in one thread: none of them holds up another, or overtakes it.
 */
#include "tests/unit/plugin/io/request_parts.h"

#include "plugin/io/loop.h"

#define NOT_YET 99

static struct loop *loop;

static struct {
    struct loop_request r;
    int answer;
    char data[4 * KiB];
} sent[8];

static void
answered(struct loop_request *r, int answer)
{
    for (size_t i = 0; i < sizeof sent / sizeof *sent; i++) {
        if (r == &sent[i].r)
            sent[i].answer = answer;
    }
}

static void
start(size_t i, enum lun_op op, uint64_t offset)
{
    sent[i].answer = NOT_YET;
    sent[i].r = (struct loop_request){.done = answered};
    sent[i].r.request = (struct request){.op = op,
                                         .offset = offset,
                                         .count = op == LUN_FLUSH ? 0 : KiB,
                                         .data = sent[i].data,
                                         .client = &t.client};
    loop_submit(loop, &sent[i].r);
}

/* Until nothing more happens by itself. */
static void
turn(void)
{
    for (int i = 0; i < 20; i++)
        loop_turn(loop, 0);
}

static void
let_come(uint64_t offset)
{
    struct lun_io *io = loop_queue(loop)->first;

    while (io->offset != offset || io->error != HANGS)
        io = io->next;
    io->error = 0;
}

static int
setup_loop(void **state)
{
    int e = setup(state);

    loop = loop_create(router, 0);
    return e;
}

static int
teardown_loop(void **state)
{
    loop_destroy(loop);
    return teardown(state);
}

/* ---- many at a time ----------------------------------------------------- */

static void
test_loop_one_that_hangs_holds_up_who_overlaps_it(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = HANGS});
    start(0, LUN_WRITE, 4096);
    start(1, LUN_WRITE, 4608);
    start(2, LUN_WRITE, 8192);
    start(3, LUN_READ, 4096);
    turn();
    assert_int_equal(sent[0].answer, NOT_YET);
    assert_int_equal(sent[1].answer, NOT_YET);
    assert_int_equal(sent[2].answer, 0);
    assert_int_equal(sent[3].answer, 0);
    assert_int_equal(t.nios, 3);
    let_come(4096);
    turn();
    assert_int_equal(sent[0].answer, 0);
    assert_int_equal(sent[1].answer, 0);
}

static void *
write_in_a_thread(void *result)
{
    *(int *)result = run(LUN_WRITE, 0, 512);
    return NULL;
}

/* It was there first, though no thread waits with it. */
static void
test_loop_held_is_not_overtaken_by_another_thread(void **state)
{
    struct gate_stats st = {0};
    pthread_t thread;
    int result = NOT_YET;

    (void)state;
    memset(sent[0].data, 'o', KiB);
    memset(buffer, 'y', KiB);
    start(0, LUN_WRITE, 0);
    pthread_create(&thread, NULL, write_in_a_thread, &result);
    while (st.held < 2) {
        sched_yield();
        gate_get_stats(&t.gate, &st);
    }
    ROUTES(GATE_LOCAL);
    usleep(2000);
    assert_int_equal(t.nios, 0); /* the younger one waits for ours */
    turn();
    pthread_join(thread, NULL);
    assert_int_equal(sent[0].answer, 0);
    assert_int_equal(result, 0);
    assert_int_equal(t.disk[0], 'y');
    assert_int_equal(t.disk[512], 'o');
}

static void *
open_soon(void *unused)
{
    usleep(2000);
    gate_open_local(&t.gate, 1);
    return unused;
}

static void
test_loop_sleeps_until_there_is_a_route(void **state)
{
    pthread_t thread;

    (void)state;
    start(0, LUN_WRITE, 0);
    start(1, LUN_READ, 0);
    pthread_create(&thread, NULL, open_soon, NULL);
    while (sent[0].answer == NOT_YET || sent[1].answer == NOT_YET)
        loop_turn(loop, CLOCK_NEVER);
    pthread_join(thread, NULL);
    assert_int_equal(sent[0].answer, 0);
}

/* All that hang are given up, may still take effect, and are sent again. */
static void
test_loop_cut_gives_up_all_that_hang(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = HANGS}, {.error = HANGS}, {.error = HANGS});
    for (size_t i = 0; i < 3; i++)
        start(i, LUN_WRITE, i * 4096);
    turn();
    gate_cut(&t.gate);
    turn();
    assert_int_equal(t.abandoned, 3);
    assert_true(gate_drain(&t.gate, 0));
    assert_true(gate_dirty(&t.gate));
    gate_open_peer(&t.gate, 0, the_session);
    turn();
    assert_int_equal(t.ncommands, 3);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(sent[i].answer, 0);
}

/* fence = drain: what was given up is waited for, by its own second try too. */
static void
test_loop_orphans_hold_their_range(void **state)
{
    struct lun_tally *tally;

    (void)state;
    t.by_range = true;
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = HANGS});
    start(0, LUN_WRITE, 0);
    turn();
    tally = t.ios[0].tally;
    assert_non_null(tally);
    gate_cut(&t.gate);
    turn();
    gate_open_peer(&t.gate, 0, the_session);
    start(1, LUN_WRITE, 8192);
    turn();
    assert_int_equal(sent[0].answer, NOT_YET);
    assert_int_equal(sent[1].answer, 0);
    lun_tally_end(&t.left); /* it has come back */
    gate_settle(&t.gate);
    turn();
    assert_int_equal(sent[0].answer, 0);
}

static void
test_loop_peer_answers_from_a_thread_of_its_own(void **state)
{
    (void)state;
    t.peer_is_slow = true;
    ROUTES(GATE_PEER, GATE_LOCAL);
    start(0, LUN_WRITE, 0);
    turn();
    assert_int_equal(sent[0].answer, NOT_YET);
    assert_false(gate_drain(&t.gate, 0));
    t.call->done(t.call, -ENOTCONN, true);
    turn();
    assert_report(0, ROUTE_EV_PEER_LOST, true);
    assert_int_equal(sent[0].answer, 0);
    assert_int_equal(t.nios, 1);
}

/* One lun_reap may take both, and tells of the answer only. */
static void
test_loop_cut_that_comes_with_an_answer_is_seen(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = HANGS});
    start(0, LUN_WRITE, 0);
    start(1, LUN_WRITE, 4096);
    gate_cut(&t.gate);
    assert_int_equal(loop_turn(loop, CLOCK_NEVER), 1);
    assert_int_equal(t.abandoned, 1);
    gate_open_peer(&t.gate, 0, the_session);
    turn();
    assert_int_equal(sent[0].answer, 0);
}

static void
test_loop_limit_ends_the_wait(void **state)
{
    (void)state;
    loop_destroy(loop);
    loop = loop_create(router, 20);
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = HANGS});
    start(0, LUN_WRITE, 0);
    turn();
    gate_hold(&t.gate);
    start(1, LUN_READ, 0);
    while (sent[0].answer == NOT_YET || sent[1].answer == NOT_YET)
        loop_turn(loop, CLOCK_NEVER);
    assert_int_equal(sent[0].answer, -EIO);
    assert_int_equal(sent[1].answer, -EIO);
    assert_int_equal(t.abandoned, 1);
    assert_true(gate_dirty(&t.gate));
}

/* Another one's failure may be the LUN's: then this flush has failed too. */
static void
test_loop_flush_waits_for_a_doubt_without_holding_up_others(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL);
    flushes_doubt(&t.flushes);
    start(0, LUN_FLUSH, 0);
    start(1, LUN_READ, 0);
    turn();
    assert_int_equal(sent[0].answer, NOT_YET);
    assert_int_equal(sent[1].answer, 0);
    flushes_judge(&t.flushes, -ENOSPC);
    turn();
    assert_int_equal(sent[0].answer, -ENOSPC);
}

/* Starts a flush, whose answer the caller delivers. */
static struct link_call *
flush_at_slow_peer(size_t i)
{
    t.peer_is_slow = true;
    start(i, LUN_FLUSH, 0);
    return t.call;
}

static void
deliver(struct link_call *call, int error)
{
    call->done(call, error, true);
    turn();
}

/* The proxy has reported the loss once, on another connection. */
static void
test_loop_flush_that_overtakes_a_peers_error_fails_too(void **state)
{
    struct link_call *first, *second;

    (void)state;
    ROUTES(GATE_PEER);
    first = flush_at_slow_peer(0);
    second = flush_at_slow_peer(1);
    deliver(first, 0);
    deliver(second, -EIO);
    assert_int_equal(sent[0].answer, -EIO);
    assert_int_equal(sent[1].answer, -EIO);
}

static void
test_loop_flush_does_not_wait_for_those_sent_after_its_answer(void **state)
{
    struct link_call *first, *second, *third;

    (void)state;
    ROUTES(GATE_PEER);
    first = flush_at_slow_peer(0);
    second = flush_at_slow_peer(1);
    deliver(first, 0);
    third = flush_at_slow_peer(2);
    deliver(second, 0);
    assert_int_equal(sent[0].answer, 0);
    deliver(third, 0);
    assert_int_equal(sent[1].answer, 0);
    assert_int_equal(sent[2].answer, 0);
}

void __wrap_session_push(struct session *s);

void
__wrap_session_push(struct session *)
{
}

static void
test_loop_leaves_large_requests_to_the_links_once_it_is_busy(void **)
{
    static const uint64_t kib[] = {64, 64, 64, 32};
    static const bool polled[] = {true, true, false, true};
    static char data[64 * KiB];
    struct pollfd fds[LOOP_FDS];

    ROUTES(GATE_PEER);
    t.peer_is_slow = true;
    loop_poll(loop, fds, 0, 0);
    for (size_t i = 0; i < 4; i++) {
        sent[i].r = (struct loop_request){
            .request = {.op = LUN_READ, .count = kib[i] * KiB, .data = data},
            .done = answered};
        loop_submit(loop, &sent[i].r);
        assert_int_equal(t.call->polled, polled[i]);
    }
    for (size_t i = 0; i < 4; i++)
        deliver(&sent[i].r.call, 0);
}

/* The process ends, and its successor answers. */
static void
test_loop_sealed_answers_no_error(void **state)
{
    (void)state;
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = HANGS}, {.error = -EINVAL});
    start(0, LUN_WRITE, 0);
    start(1, LUN_WRITE, 4096);
    gate_seal(&t.gate);
    start(2, LUN_WRITE, 8192);
    let_come(0);
    turn();
    assert_int_equal(sent[0].answer, 0);
    assert_int_equal(sent[1].answer, NOT_YET);
    assert_int_equal(sent[2].answer, NOT_YET);
    assert_true(gate_still(&t.gate, 0));
    gate_finish(&t.gate, &sent[2].r.attempt.rq); /* for teardown */
}

static void
submit_again(struct loop_request *r, int answer)
{
    static unsigned times;

    assert_int_equal(answer, -EINVAL);
    if (++times < 100000)
        loop_submit(loop, r);
    else
        sent[0].answer = answer;
}

/* However quick its answers are, the stack does not grow. */
static void
test_loop_request_may_be_submitted_from_its_answer(void **state)
{
    (void)state;
    start(0, LUN_WRITE, 1);
    sent[0].r.done = submit_again;
    while (sent[0].answer == NOT_YET)
        assert_int_equal(loop_turn(loop, CLOCK_NEVER), 1);
    assert_int_equal(t.nios, 0);
}

/* ---- while the route changes -------------------------------------------- */

#define ROUNDS 300

static atomic_bool last_round, finished;

/* As the router does it: nobody is inside when another one is opened. */
static void *
change_routes(void *unused)
{
    for (unsigned i = 0; !atomic_load(&finished); i++) {
        gate_hold(&t.gate);
        if (!gate_drain(&t.gate, clock_ms() + 2)) {
            gate_cut(&t.gate);
            while (!gate_drain(&t.gate, clock_ms() + 1000))
                ;
        }
        if (i % 3)
            gate_open_local(&t.gate, i + 1);
        else
            gate_open_peer(&t.gate, 0, the_session);
        atomic_store(&last_round, i >= ROUNDS);
        usleep(i % 7 * 50);
    }
    return unused;
}

static unsigned long counts[8]; /* of each block: what was written last */

static void
write_next(struct loop_request *r, int answer)
{
    size_t i = r->request.offset / sizeof sent[0].data;

    assert_int_equal(answer, 0);
    assert_memory_equal(t.disk + r->request.offset, &counts[i], sizeof *counts);
    counts[i]++;
    memcpy(r->request.data, &counts[i], sizeof *counts);
    if (atomic_load(&last_round))
        sent[i].answer = answer;
    else
        loop_submit(loop, r);
}

static void
test_loop_nobody_is_lost_while_routes_change(void **state)
{
    pthread_t thread;
    size_t left = 8;

    (void)state;
    t.hang_each = 50;
    atomic_store(&last_round, false);
    atomic_store(&finished, false);
    memset(counts, 0, sizeof counts);
    for (size_t i = 0; i < 8; i++) {
        memset(sent[i].data, 0, sizeof sent[i].data);
        start(i, LUN_WRITE, i * 4 * KiB);
        sent[i].r.done = write_next;
    }
    pthread_create(&thread, NULL, change_routes, NULL);
    while (left > 0) {
        loop_turn(loop, CLOCK_NEVER);
        left = 0;
        for (size_t i = 0; i < 8; i++)
            left += sent[i].answer == NOT_YET;
    }
    atomic_store(&finished, true);
    pthread_join(thread, NULL);
    assert_true(t.abandoned > 0);
    assert_true(t.ncommands > 0);
}

#define LOOP(name)                                                             \
    cmocka_unit_test_setup_teardown(name, setup_loop, teardown_loop)

/* The device may still read the buffer of the abandoned write. */
static void
test_loop_abandoned_write_goes_on_with_a_new_buffer(void **state)
{
    struct request *q = &sent[0].r.request;
    char *lent = malloc(KiB);

    (void)state;
    memset(lent, 'w', KiB);
    ROUTES(GATE_LOCAL, GATE_PEER);
    ANSWERS({.error = HANGS});
    sent[0].answer = NOT_YET;
    sent[0].r = (struct loop_request){.done = answered};
    *q = (struct request){
        .op = LUN_WRITE, .count = KiB, .data = lent, .lends = true};
    loop_submit(loop, &sent[0].r);
    assert_ptr_equal(t.ios[0].data, lent);
    gate_cut(&t.gate);
    turn();
    assert_int_equal(t.abandoned, 1);
    assert_ptr_not_equal(q->data, t.left.data);
    open_next();
    turn();
    assert_int_equal(sent[0].answer, 0);
    assert_int_equal(t.disk[KiB - 1], 'w');
    free(q->data);
}

static bool
always_gone(const struct request *q)
{
    return q != NULL;
}

static void
test_loop_queued_request_ends_when_its_client_has_gone(void **state)
{
    (void)state;
    start(0, LUN_WRITE, 0);
    turn();
    assert_int_equal(sent[0].answer, NOT_YET);
    sent[0].r.request.client_gone = always_gone;
    turn();
    assert_int_equal(sent[0].answer, -ECANCELED);
    assert_int_equal(t.nios, 0);
}

/* A device that accepts RWF_NOWAIT refuses a write only after lun_submit. */
static void
test_loop_write_refused_by_a_full_device_ends_with_its_client(void **state)
{
    uint64_t deadline_ms = clock_ms() + 10000;

    (void)state;
    ROUTES(GATE_LOCAL);
    ANSWERS({.error = HANGS}, {.error = HANGS}, {.error = HANGS});
    for (size_t i = 0; i < 3; i++)
        start(i, LUN_WRITE, i * 4096);
    loop_queue(loop)->first->queued = true;
    loop_queue(loop)->first->next->queued = true;
    sent[0].r.request.client_gone = always_gone;
    sent[2].r.request.client_gone = always_gone;
    while (sent[0].answer == NOT_YET && clock_ms() < deadline_ms)
        loop_turn(loop, deadline_ms);
    assert_int_equal(sent[0].answer, -ECANCELED);
    assert_int_equal(sent[1].answer, NOT_YET); /* its client lives */
    assert_int_equal(sent[2].answer, NOT_YET); /* the device has it */
    let_come(4096);
    let_come(8192);
    turn();
    assert_int_equal(sent[1].answer, 0);
    assert_int_equal(t.abandoned, 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        LOOP(test_loop_one_that_hangs_holds_up_who_overlaps_it),
        LOOP(test_loop_held_is_not_overtaken_by_another_thread),
        LOOP(test_loop_sleeps_until_there_is_a_route),
        LOOP(test_loop_cut_gives_up_all_that_hang),
        LOOP(test_loop_orphans_hold_their_range),
        LOOP(test_loop_flush_that_overtakes_a_peers_error_fails_too),
        LOOP(test_loop_flush_does_not_wait_for_those_sent_after_its_answer),
        LOOP(test_loop_peer_answers_from_a_thread_of_its_own),
        LOOP(test_loop_cut_that_comes_with_an_answer_is_seen),
        LOOP(test_loop_limit_ends_the_wait),
        LOOP(test_loop_flush_waits_for_a_doubt_without_holding_up_others),
        LOOP(test_loop_sealed_answers_no_error),
        LOOP(test_loop_request_may_be_submitted_from_its_answer),
        LOOP(test_loop_leaves_large_requests_to_the_links_once_it_is_busy),
        LOOP(test_loop_nobody_is_lost_while_routes_change),
        LOOP(test_loop_write_refused_by_a_full_device_ends_with_its_client),
        cmocka_unit_test_setup_teardown(
            test_loop_abandoned_write_goes_on_with_a_new_buffer, setup_loop,
            teardown_loop),
        cmocka_unit_test_setup_teardown(
            test_loop_queued_request_ends_when_its_client_has_gone, setup_loop,
            teardown_loop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
