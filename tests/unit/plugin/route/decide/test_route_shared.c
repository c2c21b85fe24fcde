/* SPDX-License-Identifier: BSD-3-Clause */
/* A peer counts only on evidence that it does not share the route's fault. */
#include "tests/unit/plugin/route/decide/route_world.h"

static void
answer(struct world *w, int peer, enum evidence kind)
{
    w->peers[peer].heard_ms = w->peers[peer].evidence_ms[kind] = w->now;
}

/* Two peers are ready, and have shown that until now. */
static struct world *
healthy(void **state)
{
    struct world *w = *state;

    go_local(w);
    peers_ready(w, 3);
    for (int i = 0; i < PEERS; i++) {
        answer(w, i, EVIDENCE_PROBED);
        answer(w, i, EVIDENCE_WHOLE);
    }
    return w;
}

static enum route_do
tick(struct world *w, unsigned after_ms)
{
    w->now += after_ms;
    if (w->view.local_wait_ms)
        w->view.local_wait_ms += after_ms;
    return step(w, ROUTE_EV_TICK, SELF);
}

/* Peer 0 completes all probes.  Returns the time until it is asked to serve. */
static uint64_t
until_failover(struct world *w)
{
    uint64_t began_ms = w->now;

    do
        answer(w, 0, EVIDENCE_PROBED);
    while (tick(w, 100) != OPEN && w->now < began_ms + 100000);
    return w->now - began_ms;
}

static void
test_older_evidence_requests_no_fence(void **state)
{
    struct world *w = healthy(state);

    own_paths(w, false);
    assert_int_equal(tick(w, 1), NOTHING);
    assert_int_equal(tick(w, FAULT_ASK_MS), NOTHING);
    assert_int_equal(w->r.phase, QUEUEING);
    assert_true(route_news_ms(&w->r, &w->opt, &w->view, w->now) > 0);
    assert_int_equal(until_failover(w), 100);
}

static void
test_error_waits_for_the_preferred_peer(void **state)
{
    struct world *w = healthy(state);

    assert_int_equal(step(w, ROUTE_EV_LOCAL_ERROR, SELF), NOTHING);
    w->now += 20;
    answer(w, 1, EVIDENCE_PROBED);
    assert_int_equal(tick(w, 1), NOTHING);
    answer(w, 0, EVIDENCE_PROBED);
    assert_int_equal(tick(w, 1), OPEN);
    assert_int_equal(w->r.peer, 0);
    assert_int_equal(w->r.entered[OPENING][ROUTE_EV_LOCAL_ERROR], 1);
}

static void
test_preferred_peer_whose_probe_hangs_is_passed_over(void **state)
{
    struct world *w = healthy(state);

    step(w, ROUTE_EV_LOCAL_ERROR, SELF);
    w->now += 60;
    w->peers[0].lag_ms = 60;
    answer(w, 1, EVIDENCE_PROBED);
    assert_int_equal(tick(w, 1), OPEN);
    assert_int_equal(w->r.peer, 1);
}

static struct world *
one_path_silent(void **state)
{
    struct world *w = healthy(state);

    w->now += 1000;
    w->view.local_wait_ms = 1000;
    w->view.local_one_path = true;
    return w;
}

static void
test_own_silent_cable_fails_over(void **state)
{
    struct world *w = one_path_silent(state);

    answer(w, 0, EVIDENCE_WHOLE);
    assert_int_equal(until_failover(w), 100);
}

static void
test_evidence_from_before_a_second_stall_does_not_count(void **state)
{
    struct world *w = one_path_silent(state);

    answer(w, 0, EVIDENCE_PROBED);
    assert_int_equal(tick(w, 1), NOTHING);
    w->peers[0].heard_ms = w->now += 1000;
    w->view.local_wait_ms = 900;
    w->view.local_one_path = w->view.local_usable = false;
    assert_int_equal(tick(w, 1), NOTHING);
    assert_int_equal(until_failover(w), 100);
}

/* Another plugin of this host may have had the preferred peer fence it. */
static void
test_late_paths_wait_for_the_preferred_peer(void **state)
{
    struct world *w = one_path_silent(state);

    answer(w, 1, EVIDENCE_PROBED);
    answer(w, 1, EVIDENCE_WHOLE);
    assert_int_equal(tick(w, 1), NOTHING);
    answer(w, 0, EVIDENCE_WHOLE);
    assert_int_equal(until_failover(w), 100);
    assert_int_equal(w->r.peer, 0);
}

static void
test_peer_with_a_silent_path_is_no_better(void **state)
{
    struct world *w = one_path_silent(state);

    until_failover(w);
    assert_int_equal(w->r.phase, LOCAL);
}

static void
test_peer_that_gave_its_path_up_first_is_no_better(void **state)
{
    struct world *w = one_path_silent(state);

    answer(w, 0, EVIDENCE_WHOLE);
    answer(w, 0, EVIDENCE_IMPAIRED);
    assert_in_range(until_failover(w), 19000, 20100);
}

static void
test_impaired_peer_is_better_than_no_path(void **state)
{
    struct world *w = one_path_silent(state);

    w->view.local_one_path = w->view.local_usable = false;
    w->view.local_lost = true;
    answer(w, 0, EVIDENCE_IMPAIRED);
    assert_int_equal(until_failover(w), 100);
}

static void
test_time_to_recover_grows_with_the_outage(void **state)
{
    static const unsigned ms[][2] = {{100, 3000}, {4000, 8000}, {60000, 15000}};

    for (size_t i = 0; i < sizeof ms / sizeof *ms; i++) {
        struct world *w = *state;

        world_init(w);
        own_paths(healthy(state), false);
        tick(w, 1);
        tick(w, ms[i][0]);
        answer(w, 0, EVIDENCE_OUTAGE);
        assert_int_equal(until_failover(w), ms[i][1]);
    }
}

static void
test_earlier_outage_delays_no_failover(void **state)
{
    struct world *w = healthy(state);

    own_paths(w, false);
    tick(w, 1);
    tick(w, 15000);
    answer(w, 0, EVIDENCE_OUTAGE);
    go_local(w);
    own_paths(w, false);
    assert_in_range(until_failover(w), 100, 300);
}

/* The route has had a shared outage from 1000 until end_ms, and has served again. */
static struct fault_peer
after_shared_outage(uint64_t end_ms)
{
    const struct fault_state f = {.kind = FAULT_GONE, .began_ms = 1000};
    struct fault_peer p = {0};

    fault_note_peer(&f, &p, end_ms, true, end_ms);
    return p;
}

static void
test_short_outage_takes_no_time_from_a_recovering_route(void **state)
{
    const struct fault_state f = {.kind = FAULT_GONE, .began_ms = 5000};
    struct fault_peer p = after_shared_outage(4000);

    (void)state;
    fault_note_peer(&f, &p, 5100, true, 5100);
    assert_true(fault_in_grace(&f, &p, true, 15999));
    assert_false(fault_in_grace(&f, &p, true, 16000));
    assert_false(fault_in_grace(&f, &p, false, 8100));
}

static void
test_outage_out_of_step_counts_only_after_a_shared_one(void **state)
{
    const struct fault_state f = {.kind = FAULT_GONE, .began_ms = 10000};
    struct fault_peer p = after_shared_outage(3000), unshared = {0};

    (void)state;
    fault_note_peer(&f, &p, 9000, true, 10000);
    assert_true(fault_in_grace(&f, &p, true, 14999));
    assert_false(fault_in_grace(&f, &p, true, 15000));
    assert_false(fault_in_grace(&f, &p, false, 10000));
    fault_note_peer(&f, &unshared, 9000, true, 10000);
    assert_false(fault_in_grace(&f, &unshared, true, 10000));
}

static const char *
wait_name(const struct world *w)
{
    const struct scene s = {&w->opt, &w->view, NULL, w->now};

    return wait_table[route_wait(&w->r, &s)].name;
}

static void
test_costly_fence_waits_for_linux_while_a_path_works(void **state)
{
    struct world *w = one_path_silent(state);

    w->view.local_responds = w->view.fence_costly = true;
    answer(w, 0, EVIDENCE_WHOLE);
    until_failover(w);
    assert_int_equal(w->r.phase, LOCAL);
    assert_string_equal(wait_name(w), "multipath");
    w->view.local_responds = false;
    assert_int_equal(until_failover(w), 100);
}

static void
test_optional_waits_share_one_budget(void **state)
{
    struct world *w = healthy(state);

    own_paths(w, false);
    for (int i = 0; i < 30; i++) {
        answer(w, 0, EVIDENCE_PROBED);
        answer(w, 0, EVIDENCE_OUTAGE);
        assert_int_equal(tick(w, i ? 500 : 0), NOTHING);
    }
    assert_string_equal(wait_name(w), "recovery");
    w->view.key_asked_ms = w->now;
    w->view.key_changed_ms = w->now + 60000;
    assert_string_equal(wait_name(w), "key-queue");
    assert_in_range(until_failover(w), 5000, 6000);
}

static void
test_blocked_paths_are_left_only_for_a_peer(void **state)
{
    struct world *w = healthy(state);

    own_paths(w, false);
    w->view.local_blocked = true;
    tick(w, 1);
    tick(w, 3000);
    assert_int_equal(w->r.phase, LOCAL);
    assert_string_equal(wait_name(w), "route");
    assert_int_equal(until_failover(w), 100);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        ROUTE_TEST(test_older_evidence_requests_no_fence),
        ROUTE_TEST(test_error_waits_for_the_preferred_peer),
        ROUTE_TEST(test_preferred_peer_whose_probe_hangs_is_passed_over),
        ROUTE_TEST(test_own_silent_cable_fails_over),
        ROUTE_TEST(test_evidence_from_before_a_second_stall_does_not_count),
        ROUTE_TEST(test_late_paths_wait_for_the_preferred_peer),
        ROUTE_TEST(test_peer_with_a_silent_path_is_no_better),
        ROUTE_TEST(test_peer_that_gave_its_path_up_first_is_no_better),
        ROUTE_TEST(test_impaired_peer_is_better_than_no_path),
        ROUTE_TEST(test_time_to_recover_grows_with_the_outage),
        ROUTE_TEST(test_earlier_outage_delays_no_failover),
        ROUTE_TEST(test_short_outage_takes_no_time_from_a_recovering_route),
        ROUTE_TEST(test_outage_out_of_step_counts_only_after_a_shared_one),
        ROUTE_TEST(test_costly_fence_waits_for_linux_while_a_path_works),
        ROUTE_TEST(test_optional_waits_share_one_budget),
        ROUTE_TEST(test_blocked_paths_are_left_only_for_a_peer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
