/* SPDX-License-Identifier: BSD-3-Clause */
/* Performing the route's decisions: on a planned move the present route serves
 * until the next one is ready. */
#include "tests/unit/plugin/route/router_parts.h"

static void
begin_planned_move(void)
{
    char err[256];

    t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL);
    LOCKED(t.open_hangs = true);
    assert_int_equal(redirect("b", err, sizeof err), 0);
    eventually(count(&t.opens) == 1);
}

static void
test_router_planned_move_serves_until_the_peer_has_answered(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    begin_planned_move();
    g = router_gate(router);
    assert_int_equal(gate_enter(g, &rq, 500), 0);
    assert_int_equal(rq.route.where, GATE_LOCAL);
    gate_finish(g, &rq);
    assert_int_equal(count(&t.releases), 0);
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_PEER);
    assert_int_equal(count(&t.opens), 1);
    assert_int_equal(count(&t.releases), 1);
}

/* A write is lost after GO was granted without any fence. */
static void
test_router_planned_move_that_leaves_a_write_behind_asks_again(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    begin_planned_move();
    g = router_gate(router);
    assert_int_equal(gate_enter(g, &rq, 500), 0);
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_HELD); /* and drains */
    assert_int_equal(count(&t.closes), 0);
    gate_leave(g, &rq, true);
    gate_finish(g, &rq);
    eventually(where() == GATE_PEER);
    assert_int_equal(count(&t.opens), 2);
    assert_int_equal(count(&t.closes), 1);
    assert_int_equal(t.asked.name.generation, 2);
    assert_int_equal(t.asked.name.nfence, 1);
    assert_string_equal(t.asked.name.fence[0], "1:a");
    assert_int_equal(t.saved_at_open.generation, 2);
    assert_true(t.saved_at_open.local);
}

/* A write was lost before, on the route that is to be left. */
static void
test_router_planned_move_with_a_lost_write_fences_first(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;
    char err[256];

    (void)state;
    t.ready[0] = true;
    start();
    g = router_gate(router);
    eventually(where() == GATE_LOCAL);
    /* The router may notice the write before the command.  It must then not
     * get rid of it by registering again. */
    LOCKED(t.register_result = -EIO);
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    gate_leave(g, &rq, true);
    gate_finish(g, &rq);
    assert_int_equal(redirect("b", err, sizeof err), 0);
    eventually(where() == GATE_PEER);
    assert_int_equal(count(&t.opens), 1);
    assert_int_equal(t.asked.name.nfence, 1);
}

/* Nothing was left: nobody has noticed. */
static void
test_router_planned_move_that_is_refused_goes_on_here(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    begin_planned_move();
    g = router_gate(router);
    assert_int_equal(gate_enter(g, &rq, 500), 0);
    assert_true(on_disk("b"));
    LOCKED(t.open_result = -EACCES; t.open_hangs = false);
    eventually(!on_disk("b"));
    gate_finish(g, &rq);
    assert_int_equal(where(), GATE_LOCAL);
    assert_true(saved_local());
    assert_int_equal(count(&t.releases), 0);
    assert_int_equal(count(&t.registers), 1);
    assert_int_equal(count(&t.fenced), 0);
}

static void
test_router_planned_move_from_peer_to_peer(void **state)
{
    char err[256];

    (void)state;
    t.ready[1] = true;
    start_and_go_to_b();
    eventually(!saved_local());
    assert_int_equal(redirect("c", err, sizeof err), 0);
    eventually(count(&t.closes) == 1);
    eventually(where() == GATE_PEER);
    assert_int_equal(t.asked.peer, 1);
    assert_int_equal(t.asked.name.nfence, 0);
    /* both may hold writes of ours meanwhile */
    assert_int_equal(t.saved_at_open.npeers, 2);
    assert_false(t.saved_at_open.local);
}

static void
test_router_planned_return_registers_while_the_peer_serves(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    begin_planned_move();
    g = router_gate(router);
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_PEER);
    eventually(!saved_local());
    LOCKED(t.register_hangs = true);
    router_return(router);
    eventually(count(&t.registers) == 2);
    assert_int_equal(gate_enter(g, &rq, 500), 0);
    assert_int_equal(rq.route.where, GATE_PEER);
    gate_finish(g, &rq);
    LOCKED(t.register_hangs = false);
    eventually(count(&t.closes) == 1);
    eventually(where() == GATE_LOCAL);
    assert_int_equal(count(&t.registers), 2);
    assert_true(saved_local());
}

static void
test_router_waits_for_its_key_only_while_the_lun_is_slow(void **state)
{
    uint64_t begun = clock_ms();

    (void)state;
    t.ready[0] = t.register_hangs = true;
    t.probe_latency_ms = 2000;
    start();
    eventually(count(&t.registers) == 1);
    eventually(clock_ms() > begun + 2500);
    assert_int_equal(count(&t.opens), 0);
    LOCKED(t.probe_latency_ms = 0);
    eventually(where() == GATE_PEER);
    LOCKED(t.register_hangs = false);
}

/* Fenced after it registered, and before the last request had left the peer. */
static void
test_router_planned_return_fenced_meanwhile_registers_anew(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    begin_planned_move();
    g = router_gate(router);
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_PEER);
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    router_return(router);
    eventually(where() == GATE_HELD); /* and drains */
    assert_int_equal(count(&t.registers), 2);
    LOCKED(t.lun.registration = LUN_FENCED);
    gate_finish(g, &rq);
    eventually(where() == GATE_LOCAL);
    assert_int_equal(count(&t.registers), 3);
    assert_int_equal(router_gate(router)->route.registration_no, 3);
}

/* From b to c, which refuses, and then home, where nobody may write. */
static void
test_router_planned_moves_that_fail_leave_the_peer_serving(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    char err[256];

    (void)state;
    begin_planned_move();
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_PEER);
    eventually(!saved_local());
    assert_int_equal(gate_enter(router_gate(router), &rq, 0), 0);
    LOCKED(t.ready[1] = true; t.open_result = -EACCES);
    look_again();
    assert_int_equal(redirect("c", err, sizeof err), 0);
    eventually(count(&t.opens) == 2);
    eventually(!on_disk("c"));
    LOCKED(t.register_result = -EIO);
    router_return(router);
    eventually(count(&t.registers) >= 2);
    look_again();
    gate_finish(router_gate(router), &rq);
    assert_int_equal(where(), GATE_PEER);
    assert_true(on_disk("b") && !saved_local());
    assert_int_equal(count(&t.opens), 2);
    assert_int_equal(count(&t.closes), 0);
}

static uint64_t
saved_epoch(void)
{
    uint64_t key;

    LOCKED(key = t.on_disk.own_key);
    return key & KEY_EPOCH_MAX;
}

/* What could not be saved may name too few hosts: it is not slipped in with
 * what was found out of the peers' LUNs. */
static void
test_router_proofs_do_not_save_a_move_that_could_not_be(void **state)
{
    unsigned saves;
    char err[256];

    (void)state;
    t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL);
    LOCKED(t.own_epoch = 1);
    news();
    eventually(saved_epoch() == 1);
    LOCKED(t.save_result = -ENOSPC; saves = t.saves);
    assert_int_equal(redirect("b", err, sizeof err), 0);
    eventually(count(&t.saves) == saves + 2); /* to b, and to stay */
    assert_int_equal(count(&t.complaints), 1);
    LOCKED(t.save_result = 0; t.own_epoch = 2);
    look_again();
    assert_int_equal(saved_epoch(), 1);
    assert_int_equal(redirect("b", err, sizeof err), 0);
    eventually(where() == GATE_PEER);
    eventually(saved_epoch() == 2);
}

/* Our state was lost: the peer remembers what we were. */
static void
test_router_generation_goes_on_from_what_the_peer_has_seen(void **state)
{
    (void)state;
    t.newest = UINT64_C(1) << 40;
    begin_planned_move();
    assert_int_equal(t.asked.name.generation, t.newest + 1);
    assert_int_equal(t.saved_at_open.generation, t.newest + 1);
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_PEER);
}

/* How often did the route come to phase?  -1: it does not tell. */
static json_int_t
entered(const char *phase)
{
    json_t *j = router_status(router), *one;
    json_int_t n = -1;
    size_t i;

    json_array_foreach(json_object_get(json_object_get(j, "route"), "entered"),
                       i, one) {
        if (strcmp(json_string_value(json_object_get(one, "phase")), phase))
            continue;
        n = (n < 0 ? 0 : n) + json_integer_value(json_object_get(one, "count"));
    }
    json_decref(j);
    return n;
}

/* Whoever looks at a counter's growth does not see a first 1. */
static void
test_router_changes_are_counted_from_zero(void **state)
{
    (void)state;
    begin_planned_move();
    assert_int_equal(entered("redirected"), 0);
    LOCKED(t.open_hangs = false);
    eventually(entered("redirected") == 1);
}

/* A request meets a path error while the peer says nothing to GO, which is then
 * not waited for. */
static void
test_router_planned_move_yields_to_a_path_error(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};

    (void)state;
    lun.timers.open_timeout = 3600000;
    begin_planned_move();
    fail_request(false, false, ROUTE_EV_LOCAL_ERROR, -EIO);
    eventually(count(&t.opens) == 2); /* now for good */
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_PEER);
    assert_int_equal(gate_enter(router_gate(router), &rq, 0), 0);
    gate_finish(router_gate(router), &rq);
    assert_int_equal(entered("queueing"), 0);
}

/* The same when requests hang, so that only the monitor knows. */
static void
test_router_planned_move_yields_to_silent_paths(void **state)
{
    (void)state;
    lun.timers.open_timeout = 2 * PATIENCE_MS;
    begin_planned_move();
    LOCKED(t.local_usable = false);
    news();
    eventually(count(&t.opens) == 2);
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_PEER);
}

/* The paths fail while the last requests are waited for. */
static void
test_router_planned_move_does_not_wait_for_a_broken_route(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    lun.timers.io_timeout = 3600000;
    begin_planned_move();
    g = router_gate(router);
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    LOCKED(t.open_hangs = false);
    eventually(where() == GATE_HELD); /* and drains */
    LOCKED(t.local_usable = false);
    eventually(gate_is_cut(g));
    gate_leave(g, &rq, true);
    gate_finish(g, &rq);
    eventually(where() == GATE_PEER);
    assert_int_equal(t.asked.name.nfence, 1);
}

static bool
phase_is(const char *name)
{
    json_t *j = router_status(router);
    bool is = strcmp(json_string_value(
                         json_object_get(json_object_get(j, "route"), "phase")),
                     name) == 0;

    json_decref(j);
    return is;
}

/* The peer drains, and one of its connections has ended: what is under way on
 * another is waited for, and nobody is fenced. */
static void
test_router_drained_peer_may_answer_what_it_has(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    lun.timers.io_timeout = 3600000;
    begin_planned_move();
    LOCKED(t.open_hangs = t.local_usable = false; t.ready[1] = true);
    g = router_gate(router);
    eventually(phase_is("redirected"));
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    fail_request(false, false, ROUTE_EV_PEER_DRAINS, -ESHUTDOWN);
    eventually(phase_is("opening"));
    LOCKED(t.session_broken = true);
    usleep(250000); /* it looks after each 100 ms */
    assert_false(gate_is_cut(g));
    LOCKED(t.session_broken = false);
    gate_finish(g, &rq);
    eventually(where() == GATE_PEER);
    assert_int_equal(t.asked.peer, 1);
    assert_int_equal(t.asked.name.nfence, 0);
}

static void
test_router_drain_ends_when_the_peer_falls_silent(void **state)
{
    struct gate_request rq = {.writes = true, .count = 512};
    struct gate *g;

    (void)state;
    lun.timers.io_timeout = 3600000;
    begin_planned_move();
    LOCKED(t.open_hangs = false);
    g = router_gate(router);
    eventually(phase_is("redirected"));
    assert_int_equal(gate_enter(g, &rq, 0), 0);
    router_return(router);
    eventually(where() == GATE_HELD); /* and drains */
    LOCKED(t.silent = true);
    eventually(gate_is_cut(g));
    gate_leave(g, &rq, true);
    gate_finish(g, &rq);
    eventually(where() == GATE_LOCAL);
    assert_int_equal(count(&t.fenced), 1u << 2); /* b */
}

/* Local paths are on record, so returning to them needs no disk. */
static void
test_router_local_paths_serve_again_without_a_disk(void **state)
{
    (void)state;
    t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL && saved_local());
    LOCKED(t.save_result = -EROFS; t.local_usable = false);
    news();
    eventually(where() == GATE_HELD);
    look_again();
    LOCKED(t.local_usable = true);
    news();
    eventually(where() == GATE_LOCAL);
    assert_int_equal(count(&t.opens), 0);
}

static void
test_router_local_paths_that_are_not_on_record_wait_for_the_disk(void **state)
{
    (void)state;
    start_and_go_to_b();
    eventually(!saved_local());
    LOCKED(t.save_result = -EROFS; t.ready[0] = false; t.session_broken = true);
    news();
    eventually(count(&t.complaints) > 0);
    look_again();
    assert_int_equal(where(), GATE_HELD);
    LOCKED(t.save_result = 0);
    eventually(where() == GATE_LOCAL);
}

/* The peers become writable, and then the local paths are found lost. */
static bool
is_readonly_after_failover(bool probed_between)
{
    struct router_lun l;

    t.lun.readonly = t.peers_readonly = t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL);
    look_again();
    LOCKED(t.peers_readonly = false);
    look_again();
    LOCKED(t.probe_ms = probed_between ? clock_ms() + 1 : 0;
           t.local_usable = false);
    eventually((news(), where() == GATE_PEER));
    look_again();
    assert_int_equal(router_get_lun(router, &l, 1000), 0);
    return l.readonly;
}

/* The protection was lifted for the peers, but stays for this host. */
static void
test_router_failover_keeps_a_protection_of_this_host(void **state)
{
    (void)state;
    assert_true(is_readonly_after_failover(true));
}

static void
test_router_protection_lifted_before_the_loss_is_noticed_counts(void **state)
{
    (void)state;
    assert_false(is_readonly_after_failover(false));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_router_local_paths_serve_again_without_a_disk),
        TEST(test_router_local_paths_that_are_not_on_record_wait_for_the_disk),
        TEST(test_router_planned_move_serves_until_the_peer_has_answered),
        TEST(test_router_planned_move_that_leaves_a_write_behind_asks_again),
        TEST(test_router_planned_move_with_a_lost_write_fences_first),
        TEST(test_router_planned_move_that_is_refused_goes_on_here),
        TEST(test_router_planned_move_from_peer_to_peer),
        TEST(test_router_planned_return_registers_while_the_peer_serves),
        TEST(test_router_waits_for_its_key_only_while_the_lun_is_slow),
        TEST(test_router_planned_return_fenced_meanwhile_registers_anew),
        TEST(test_router_planned_moves_that_fail_leave_the_peer_serving),
        TEST(test_router_planned_move_yields_to_a_path_error),
        TEST(test_router_planned_move_yields_to_silent_paths),
        TEST(test_router_generation_goes_on_from_what_the_peer_has_seen),
        TEST(test_router_proofs_do_not_save_a_move_that_could_not_be),
        TEST(test_router_changes_are_counted_from_zero),
        TEST(test_router_planned_move_does_not_wait_for_a_broken_route),
        TEST(test_router_drained_peer_may_answer_what_it_has),
        TEST(test_router_drain_ends_when_the_peer_falls_silent),
        TEST(test_router_protection_lifted_before_the_loss_is_noticed_counts),
        TEST(test_router_failover_keeps_a_protection_of_this_host),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
