/* SPDX-License-Identifier: BSD-3-Clause */
/* The gate: who may enter the route, who waits for whom, and how those inside
 * are counted, interrupted and waited for. */
#include "tests/unit/plugin/route/gate/gate_parts.h"

/* ---- routes ------------------------------------------------------------- */

static void
test_gate_holds_until_it_is_opened(void **state)
{
    struct gate *g = *state;
    struct worker w;

    start_held(&w, g, a_read(0, 512), 1);
    open_local(g);
    assert_int_equal(join(&w), 0);
    assert_int_equal(w.rq.route.where, GATE_LOCAL);
    assert_int_equal(w.rq.route.registration_no, 7);
    assert_int_equal(w.rq.route.serial, 1);
    leave_and_finish(g, &w.rq);
}

static void
test_gate_each_opening_has_its_own_serial(void **state)
{
    struct gate *g = *state;
    struct session *s = (struct session *)state;
    struct gate_request rq = a_read(0, 512);

    open_local(g);
    gate_hold(g);
    gate_open_peer(g, 3, s);
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    assert_int_equal(rq.route.where, GATE_PEER);
    assert_int_equal(rq.route.serial, 2);
    assert_ptr_equal(rq.route.session, s);
    leave_and_finish(g, &rq);
}

static void
test_gate_limit_includes_a_stall_of_the_route(void **state)
{
    struct gate *g = *state;
    struct gate_request rq = a_write(0, 512);

    open_local(g);
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    rq.begun_ms -= 5000;
    gate_set_facts(g, &(struct gate_facts){.stalled_ms = rq.begun_ms});
    assert_false(gate_limit_passed(g, &rq, 5000));
    gate_hold(g);
    assert_true(gate_limit_passed(g, &rq, 5000));
    leave_and_finish(g, &rq);
}

static void
test_gate_held_too_long_fails(void **state)
{
    struct gate *g = *state;
    struct gate_request rq = a_write(0, 512);
    uint64_t begun = clock_ms();

    assert_int_equal(gate_enter(g, &rq, 1000), -EIO);
    assert_true(clock_ms() >= begun + 1000);
    /* the limit counts from the first try */
    begun = clock_ms();
    assert_int_equal(gate_enter(g, &rq, 1000), -EIO);
    assert_true(clock_ms() < begun + 1000);
    gate_finish(g, &rq);
    /* nothing of it is left in anybody's way */
    open_local(g);
    rq = a_write(0, 512);
    assert_int_equal(gate_enter(g, &rq, 1), 0);
    leave_and_finish(g, &rq);
}

static void
test_gate_older_write_is_waited_for_without_a_limit(void **state)
{
    struct gate *g = *state;
    struct gate_request older = a_write(0, 512), rq = a_write(0, 512);

    open_local(g);
    assert_int_equal(gate_enter(g, &older, 10), 0);
    assert_int_equal(gate_try(g, &rq, 10), -EAGAIN);
    rq.begun_ms -= 50;
    assert_int_equal(gate_try(g, &rq, 10), -EAGAIN);
    gate_hold(g); /* the route is lost: from now on it counts */
    assert_int_equal(gate_enter(g, &rq, 10), -EIO);
    gate_finish(g, &rq);
    leave_and_finish(g, &older);
}

static void
test_gate_comes_back_to_look(void **state)
{
    struct gate *g = *state;
    struct gate_request rq = a_write(0, 512), other = a_write(512, 512);

    assert_int_equal(gate_try(g, &rq, 0), -EAGAIN);
    assert_true(rq.waited);
    /* the limit counts all the same */
    assert_int_equal(gate_enter(g, &rq, 30), -EIO);
    open_local(g);
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    assert_true(rq.waited);
    leave_and_finish(g, &rq);

    assert_int_equal(gate_enter(g, &other, 0), 0);
    assert_false(other.waited);
    gate_leave(g, &other, false);
    assert_int_equal(gate_enter(g, &other, 0), 0);
    assert_true(other.waited);
    leave_and_finish(g, &other);
}

static void
test_gate_closed_refuses_those_who_wait_and_come(void **state)
{
    struct gate *g = *state;
    struct gate_request rq = a_read(0, 512);
    struct worker w;

    start_held(&w, g, a_read(0, 512), 1);
    gate_close(g);
    assert_int_equal(join(&w), -ESHUTDOWN);
    gate_finish(g, &w.rq);
    assert_int_equal(gate_enter(g, &rq, 0), -ESHUTDOWN);
    gate_finish(g, &rq);
    open_local(g); /* for ever */
    gate_hold(g);
    assert_int_equal(gate_enter(g, &rq, 0), -ESHUTDOWN);
    gate_finish(g, &rq);
}

/* Its waiters never come out: a gate and threads that are left behind. */
static void
test_gate_sealed_keeps_those_who_wait_and_come(void **state)
{
    static struct gate g;
    static struct worker waits, comes;

    (void)state;
    gate_init(&g);
    start_held(&waits, &g, a_write(0, 512), 1);
    gate_seal(&g);
    open_local(&g);
    gate_close(&g);
    start_held(&comes, &g, a_read(0, 512), 2);
    assert_false(atomic_load(&waits.entered));
    assert_true(gate_still(&g, clock_ms() + PATIENCE_MS));
    pthread_detach(waits.thread);
    pthread_detach(comes.thread);
}

static void
test_gate_sealed_lets_those_inside_finish(void **state)
{
    static struct gate g;
    struct gate_request rq = a_write(0, 512);

    (void)state;
    gate_init(&g);
    open_local(&g);
    assert_int_equal(gate_enter(&g, &rq, 0), 0);
    gate_seal(&g);
    assert_true(gate_is_held(&g));
    assert_false(gate_drain(&g, clock_ms()));
    assert_false(gate_still(&g, clock_ms()));
    gate_leave(&g, &rq, false); /* it may go on outside */
    assert_true(gate_drain(&g, clock_ms()));
    assert_false(gate_still(&g, clock_ms()));
    gate_finish(&g, &rq);
    assert_true(gate_still(&g, clock_ms()));
    gate_fini(&g);
}

static void
test_gate_only_one_report_holds_an_opening(void **state)
{
    struct gate *g = *state;

    assert_false(gate_hold_serial(g, 0));
    open_local(g);
    assert_false(gate_hold_serial(g, 0));
    assert_false(gate_hold_serial(g, 2));
    assert_true(gate_hold_serial(g, 1));
    assert_false(gate_hold_serial(g, 1));
    open_local(g);
    assert_false(gate_hold_serial(g, 1)); /* a late report */
    assert_true(gate_hold_serial(g, 2));
    gate_close(g);
    assert_false(gate_hold_serial(g, 2));
}

static void
test_gate_longest_wait_may_go_on(void **state)
{
    struct gate *g = *state;
    struct gate_stats st;
    struct worker w;

    start_held(&w, g, a_read(0, 512), 1);
    w.rq.begun_ms -= 19600;
    gate_get_stats(g, &st);
    open_local(g);
    assert_int_equal(join(&w), 0);
    leave_and_finish(g, &w.rq);
    assert_true(st.longest_wait_ms >= 19600);
}

/* ---- older writes ------------------------------------------------------- */

static void
test_gate_overlapping_write_waits_for_the_answer(void **state)
{
    struct gate *g = *state;
    struct gate_request old = a_write(4096, 4096);
    struct worker w;

    open_local(g);
    assert_int_equal(gate_enter(g, &old, 0), 0);
    start_held(&w, g, a_write(8191, 1), 1);
    /* that the older one has left the route is not enough: it comes again */
    gate_leave(g, &old, false);
    assert_int_equal(gate_enter(g, &old, 0), 0);
    gate_leave(g, &old, false);
    wait_held(g, 1);
    assert_false(atomic_load(&w.entered));
    gate_finish(g, &old);
    assert_int_equal(join(&w), 0);
    leave_and_finish(g, &w.rq);
}

static void
test_gate_neighbours_and_reads_do_not_wait(void **state)
{
    struct gate *g = *state;
    struct gate_request old = a_write(4096, 4096);
    struct gate_request others[] = {a_write(0, 4096), a_write(8192, 512),
                                    a_read(4096, 4096), a_read(0, 16384)};

    open_local(g);
    assert_int_equal(gate_enter(g, &old, 0), 0);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(gate_enter(g, &others[i], 1), 0);
    for (size_t i = 0; i < 4; i++)
        leave_and_finish(g, &others[i]);
    leave_and_finish(g, &old);
}

static void
test_gate_write_does_not_wait_for_reads(void **state)
{
    struct gate *g = *state;
    struct gate_request rd = a_read(0, 4096), wr = a_write(0, 4096);

    open_local(g);
    assert_int_equal(gate_enter(g, &rd, 0), 0);
    assert_int_equal(gate_enter(g, &wr, 1), 0);
    leave_and_finish(g, &rd);
    leave_and_finish(g, &wr);
}

/* Both are held; when the gate opens the older one goes first, and keeps its
 * age when its route fails. */
static void
test_gate_held_writes_go_in_order_of_age(void **state)
{
    struct gate *g = *state;
    struct worker old, young;

    start_held(&old, g, a_write(0, 8192), 1);
    start_held(&young, g, a_write(4096, 8192), 2);
    open_local(g);
    assert_int_equal(join(&old), 0);
    wait_held(g, 1);
    assert_false(atomic_load(&young.entered));
    assert_true(gate_hold_serial(g, 1)); /* the route has failed */
    gate_leave(g, &old.rq, true);
    open_local(g);
    assert_int_equal(gate_enter(g, &old.rq, 0), 0);
    assert_false(atomic_load(&young.entered));
    leave_and_finish(g, &old.rq);
    assert_int_equal(join(&young), 0);
    leave_and_finish(g, &young.rq);
}

/* A chain: the youngest overlaps only the middle one. */
static void
test_gate_a_waiting_write_is_waited_for(void **state)
{
    struct gate *g = *state;
    struct gate_request first = a_write(0, 4096);
    struct worker second, third;

    open_local(g);
    assert_int_equal(gate_enter(g, &first, 0), 0);
    start_held(&second, g, a_write(2048, 4096), 1);
    start_held(&third, g, a_write(5120, 4096), 2);
    leave_and_finish(g, &first);
    assert_int_equal(join(&second), 0);
    wait_held(g, 1);
    assert_false(atomic_load(&third.entered));
    leave_and_finish(g, &second.rq);
    assert_int_equal(join(&third), 0);
    leave_and_finish(g, &third.rq);
}

/* ---- leaving ------------------------------------------------------------ */

static void *
drain(void *opaque)
{
    struct worker *w = opaque;

    w->result = gate_drain(w->g, clock_ms() + PATIENCE_MS);
    return NULL;
}

static void
test_gate_drains_when_the_last_has_left(void **state)
{
    struct gate *g = *state;
    struct gate_request one = a_read(0, 512), two = a_read(0, 512);
    struct worker d = {.g = g};

    assert_true(gate_drain(g, 1)); /* nobody is inside */
    open_local(g);
    assert_int_equal(gate_enter(g, &one, 0), 0);
    assert_int_equal(gate_enter(g, &two, 0), 0);
    gate_hold(g);
    assert_false(gate_drain(g, clock_ms() + 10));
    pthread_create(&d.thread, NULL, drain, &d);
    gate_leave(g, &one, false);
    gate_leave(g, &two, false);
    assert_true(join(&d));
    gate_finish(g, &one);
    gate_finish(g, &two);
}

static void
test_gate_cut_interrupts_who_waits_inside(void **state)
{
    struct gate *g = *state;
    struct lun_queue queues[3] = {0};
    struct gate_request rq[3] = {a_write(0, 512), a_write(512, 512),
                                 a_write(1024, 512)};

    open_local(g);
    for (int i = 0; i < 3; i++) {
        rq[i].queue = &queues[i];
        assert_int_equal(gate_try(g, &rq[i], 0), 0);
        assert_true(gate_is_open_to(g, &rq[i]));
    }
    gate_leave(g, &rq[1], false);
    assert_false(gate_is_cut(g));
    gate_cut(g);
    assert_int_equal(queues[0].interrupts, 1);
    assert_int_equal(queues[1].interrupts, 0);
    assert_int_equal(queues[2].interrupts, 1);
    assert_true(gate_is_cut(g));
    assert_false(gate_is_open_to(g, &rq[2]));
    for (int i = 0; i < 3; i++)
        gate_finish(g, &rq[i]);
    open_local(g);
    assert_false(gate_is_cut(g));
    assert_int_equal(queues[0].interrupts, 1); /* its queue may be gone */
}

static void
test_gate_held_route_takes_no_new_start(void **state)
{
    struct gate *g = *state;
    struct gate_request rq = a_write(0, 512);

    open_local(g);
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    gate_hold(g);
    assert_false(gate_is_open_to(g, &rq));
    leave_and_finish(g, &rq);
}

static void
test_gate_remembers_an_unanswered_write(void **state)
{
    struct gate *g = *state;
    struct gate_request one = a_write(0, 512), two = a_write(512, 512);

    open_local(g);
    assert_int_equal(gate_enter(g, &one, 0), 0);
    assert_int_equal(gate_enter(g, &two, 0), 0);
    gate_leave(g, &one, true);
    gate_leave(g, &two, false);
    assert_true(gate_dirty(g));
    gate_hold(g);
    assert_true(gate_dirty(g));
    open_local(g);
    assert_false(gate_dirty(g));
    gate_finish(g, &one);
    gate_finish(g, &two);
}

/* ---- what others see ---------------------------------------------------- */

static void
test_gate_tells_the_oldest_on_own_paths(void **state)
{
    struct gate *g = *state;
    struct gate_request one = a_read(0, 512), two = a_read(0, 512);
    struct gate_stats st;

    assert_int_equal(gate_local_requests(g).oldest_ms, 0);
    open_local(g);
    assert_int_equal(gate_enter(g, &one, 0), 0);
    assert_int_equal(gate_enter(g, &two, 0), 0);
    one.begun_ms -= 60000; /* it was held before */
    one.entered_ms -= 300;
    two.entered_ms -= 100;
    assert_int_equal(gate_local_requests(g).oldest_ms, one.entered_ms);
    gate_get_stats(g, &st);
    assert_int_equal(st.inside, 2);
    assert_in_range(st.oldest_inside_ms, 300, 59999);
    assert_true(st.oldest_ms >= 60000);
    one.progress_ms -= 40000;
    gate_leave(g, &one, false); /* to be sent again */
    assert_int_equal(gate_enter(g, &one, 0), 0);
    gate_get_stats(g, &st);
    assert_true(st.stalled_ms >= 40000);
    leave_and_finish(g, &one);
    assert_int_equal(gate_local_requests(g).oldest_ms, two.entered_ms);
    leave_and_finish(g, &two);
    assert_int_equal(gate_local_requests(g).oldest_ms, 0);
    gate_get_stats(g, &st);
    assert_int_equal(st.answered, 2);

    /* a peer's slowness says nothing about our own paths */
    gate_hold(g);
    gate_open_peer(g, 0, (struct session *)state);
    one = a_read(0, 512);
    assert_int_equal(gate_enter(g, &one, 0), 0);
    assert_int_equal(gate_local_requests(g).oldest_ms, 0);
    leave_and_finish(g, &one);
}

static void
count_call(void *calls)
{
    ++*(unsigned *)calls;
}

static void
test_gate_watched_reports_only_the_next_request(void **state)
{
    struct gate *g = *state;
    struct gate_request one = a_read(0, 512), two = a_read(0, 512);
    static unsigned calls;

    g->entered = count_call;
    g->opaque = &calls;
    open_local(g);
    assert_true(gate_watch(g));
    assert_int_equal(gate_enter(g, &one, 0), 0);
    assert_int_equal(calls, 1);
    assert_int_equal(gate_enter(g, &two, 0), 0);
    assert_int_equal(calls, 1);
    assert_false(gate_watch(g));
    leave_and_finish(g, &one);
    leave_and_finish(g, &two);
}

/* Each request has a loop of its own, which sleeps until it is interrupted. */
static void
test_gate_finished_write_wakes_only_its_followers(void **state)
{
    struct gate *g = *state;
    struct lun_queue write_loop = {0}, trim_loop = {0};
    struct gate_request older = a_write(0, 4096), newer = a_write(3584, 512);
    struct gate_request apart = a_write(4096, 4096), trims[2];

    open_local(g);
    for (uint64_t i = 0; i < 2; i++) {
        trims[i] = a_write((i + 1) << 40, UINT64_C(1) << 39);
        trims[i].op = LUN_TRIM;
        trims[i].piece = trims[i].count;
    }
    newer.queue = &write_loop;
    trims[1].queue = &trim_loop;
    assert_int_equal(gate_try(g, &older, 0), 0);
    assert_int_equal(gate_try(g, &apart, 0), 0);
    assert_int_equal(gate_try(g, &newer, 0), -EAGAIN);
    assert_int_equal(gate_try(g, &trims[0], 0), 0);
    assert_int_equal(gate_try(g, &trims[1], 0), -EAGAIN);
    gate_finish(g, &apart);
    assert_int_equal(write_loop.interrupts + trim_loop.interrupts, 0);
    gate_finish(g, &older);
    assert_int_equal(write_loop.interrupts, 1);
    gate_finish(g, &trims[0]);
    assert_int_equal(trim_loop.interrupts, 1);
    gate_finish(g, &newer);
    gate_finish(g, &trims[1]);
}

static void
test_gate_slow_request_outlasts_an_older_slower_one(void **state)
{
    struct gate *g = *state;
    struct gate_request slow = a_write(0, 4096);

    open_local(g);
    g->took_ms = 15000;
    g->took_until_ms = clock_ms() + 5000;
    assert_int_equal(gate_try(g, &slow, 0), 0);
    slow.entered_ms -= 10000;
    gate_finish(g, &slow);
    assert_true(gate_latency_ms(g) >= 10000);
    assert_true(g->took_until_ms >= slow.entered_ms + 30000);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_gate_finished_write_wakes_only_its_followers),
        TEST(test_gate_slow_request_outlasts_an_older_slower_one),
        TEST(test_gate_holds_until_it_is_opened),
        TEST(test_gate_each_opening_has_its_own_serial),
        TEST(test_gate_limit_includes_a_stall_of_the_route),
        TEST(test_gate_held_too_long_fails),
        TEST(test_gate_older_write_is_waited_for_without_a_limit),
        TEST(test_gate_comes_back_to_look),
        TEST(test_gate_closed_refuses_those_who_wait_and_come),
        TEST(test_gate_sealed_keeps_those_who_wait_and_come),
        TEST(test_gate_sealed_lets_those_inside_finish),
        TEST(test_gate_only_one_report_holds_an_opening),
        TEST(test_gate_longest_wait_may_go_on),
        TEST(test_gate_overlapping_write_waits_for_the_answer),
        TEST(test_gate_neighbours_and_reads_do_not_wait),
        TEST(test_gate_write_does_not_wait_for_reads),
        TEST(test_gate_held_writes_go_in_order_of_age),
        TEST(test_gate_a_waiting_write_is_waited_for),
        TEST(test_gate_drains_when_the_last_has_left),
        TEST(test_gate_cut_interrupts_who_waits_inside),
        TEST(test_gate_held_route_takes_no_new_start),
        TEST(test_gate_remembers_an_unanswered_write),
        TEST(test_gate_tells_the_oldest_on_own_paths),
        TEST(test_gate_watched_reports_only_the_next_request),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
