/* SPDX-License-Identifier: BSD-3-Clause */
/* Progress of the path state and the route together, on simulated hosts whose
 * faults a seed draws.  Host PEERS runs the plugin; the others are proxies. */
#include "lun/paths/verdict.h"
#include "tests/unit/plugin/route/decide/route_world.h"

#define SEEDS    200
#define STEP_MS  10
#define INTERVAL 250
#define TIMEOUT  750
#define HANGS    1000000u /* a latency: nothing completes */
#define GONE     0u       /* a latency: there is no path */
#define HERE     PEERS

struct host {
    unsigned latency_ms;
    uint64_t sent_ms[2], next_ms; /* probes; 0: the slot is free */
    uint64_t heard_ms;            /* when it last told the plugin how it is */
    struct verdict verdict;
};

struct cluster {
    struct world w;
    struct host hosts[PEERS + 1];
    unsigned seed, dice;
    bool isolated;    /* the plugin's network is down */
    unsigned fences;  /* of peers */
    unsigned losses;  /* how often the plugin's paths became LOST */
    unsigned arrived; /* how often a route began to serve */
};

#define CHECK(c, condition)                                                    \
    do {                                                                       \
        if (!(condition))                                                      \
            fail_msg("seed %u: %s", (c)->seed, #condition);                    \
    } while (0)

static unsigned
draw(struct cluster *c, unsigned least, unsigned most)
{
    return least + (unsigned)rand_r(&c->dice) % (most - least + 1);
}

static uint64_t
oldest_probe(const struct host *h)
{
    if (!h->sent_ms[0] || !h->sent_ms[1])
        return h->sent_ms[0] + h->sent_ms[1];
    return h->sent_ms[0] < h->sent_ms[1] ? h->sent_ms[0] : h->sent_ms[1];
}

/* What the monitor does in one step. */
static bool
monitor(struct host *h, uint64_t now)
{
    static const struct verdict_options opt = {.probe_timeout_ms = TIMEOUT,
                                               .io_timeout_ms = 1000};
    struct verdict_sample s = {.known = true,
                               .paths_known = 2,
                               .paths_good = h->latency_ms == GONE ? 0 : 2};
    bool may_send = now >= h->next_ms && h->latency_ms != GONE;

    for (int i = 0; i < 2; i++) {
        if (h->sent_ms[i] && !s.probe_done &&
            now >= h->sent_ms[i] + h->latency_ms) {
            s.probe_done = true;
            s.probe_error = h->latency_ms == GONE ? -ENOLINK : 0;
            s.done_sent_ms = h->sent_ms[i];
            h->sent_ms[i] = 0;
        }
        may_send &= !h->sent_ms[i] || now >= h->sent_ms[i] + TIMEOUT;
    }
    if (may_send && !(h->sent_ms[0] && h->sent_ms[1])) {
        h->sent_ms[h->sent_ms[0] != 0] = now;
        h->next_ms = now + INTERVAL;
    }
    s.probe_sent_ms = oldest_probe(h);
    return verdict_step(&h->verdict, &opt, &s, now);
}

/* Peers are heard each second, and oftener while the route wants news. */
static void
hear_peers(struct cluster *c)
{
    struct world *w = &c->w;
    unsigned urgent_ms = route_news_ms(&w->r, &w->opt, &w->view, w->now);

    for (int i = 0; i < PEERS; i++) {
        struct host *h = &c->hosts[i];

        if (c->isolated) {
            w->peers[i].ready = false;
            w->peers[i].silent = true;
            h->heard_ms = w->now + draw(c, 0, 1500); /* time to reconnect */
        } else if (w->now >= h->heard_ms + (urgent_ms ? urgent_ms : 1000)) {
            h->heard_ms = w->now;
            w->peers[i] = (struct route_peer){
                .ready = verdict_usable(&h->verdict),
                .stalled = verdict_is(&h->verdict, VERDICT_STALLED),
                .no_paths = verdict_is(&h->verdict, VERDICT_GONE),
                .heard_ms = w->now,
                .lag_ms = verdict_lag_ms(&h->verdict, w->now),
                .evidence_ms = {[EVIDENCE_PROBED] = h->verdict.probed_ms,
                                [EVIDENCE_WHOLE] = h->verdict.probed_ms},
            };
            if (urgent_ms)
                h->next_ms = 0;
        }
    }
}

static void
look(struct cluster *c)
{
    struct world *w = &c->w;
    const struct verdict *v = &c->hosts[HERE].verdict;

    w->view.local_usable = w->view.local_registered = verdict_usable(v);
    w->view.local_lost = v->state == VERDICT_LOST;
    w->view.local_good_ms = v->good_ms;
    w->view.local_steady_ms = v->steady_ms;
    w->view.local_wait_ms = verdict_wait_ms(v, w->now);
    w->view.local_lag_ms = verdict_lag_ms(v, w->now);
    w->view.oldest_ms = w->r.peer == SELF ? 0 : c->hosts[w->r.peer].latency_ms;
    hear_peers(c);
}

/* Writes are always in flight, so that a route that breaks leaves a suspect. */
static void
perform(struct cluster *c, enum route_do act)
{
    struct world *w = &c->w;

    if (w->r.phase == QUEUEING && !w->r.left)
        leave(w, true);
    while (act != NOTHING) {
        int to = act == OPEN ? w->r.peer : HERE;

        if (!w->r.left)
            leave(w, !w->r.leave_clean);
        if (c->hosts[to].latency_ms == GONE && to != HERE) /* it says so */
            w->peers[to] = (struct route_peer){.no_paths = true};
        if (c->hosts[to].latency_ms == GONE ||
            !verdict_usable(&c->hosts[to].verdict)) {
            act = step(w, act == OPEN ? ROUTE_EV_REFUSED : ROUTE_EV_HOME_FAILED,
                       SELF);
            continue;
        }
        c->fences += (suspects_peers(&w->suspects) & ~(UINT64_C(1) << to)) != 0;
        c->arrived++;
        act = step(w, act == OPEN ? ROUTE_EV_OPENED : ROUTE_EV_HOME, SELF);
    }
}

static void
run(struct cluster *c, unsigned ms)
{
    struct world *w = &c->w;

    for (uint64_t end = w->now + ms; w->now < end; w->now += STEP_MS) {
        bool cut;

        for (int i = 0; i < PEERS; i++)
            monitor(&c->hosts[i], w->now);
        if (monitor(&c->hosts[HERE], w->now))
            c->losses += c->hosts[HERE].verdict.state == VERDICT_LOST;
        look(c);
        cut = w->r.phase == REDIRECTED &&
              (c->isolated || c->hosts[w->r.peer].latency_ms == GONE);
        perform(c, step(w, cut ? ROUTE_EV_PEER_LOST : ROUTE_EV_TICK, SELF));
    }
}

/* All is well, the route is local, and the hosts' timers are out of step. */
static void
begin(struct cluster *c, unsigned seed)
{
    *c = (struct cluster){.seed = seed, .dice = seed};
    world_init(&c->w);
    c->w.opt.probe_interval_ms = INTERVAL;
    c->w.opt.probe_timeout_ms = TIMEOUT;
    c->w.opt.spread = seed;
    for (int i = 0; i <= PEERS; i++) {
        c->hosts[i].latency_ms = 1;
        c->hosts[i].next_ms = START + draw(c, 0, INTERVAL);
        c->hosts[i].heard_ms = START - draw(c, 0, 1000);
        verdict_init(&c->hosts[i].verdict, START);
    }
    run(c, draw(c, 3000, 4000));
    CHECK(c, c->w.r.phase == LOCAL);
    c->arrived = 0;
}

static void
slow_for_all(struct cluster *c, unsigned latency_ms)
{
    for (int i = 0; i <= PEERS; i++)
        if (c->hosts[i].latency_ms != GONE)
            c->hosts[i].latency_ms = latency_ms;
}

static unsigned
carrier_latency(const struct cluster *c)
{
    if (route_holds(c->w.r.phase))
        return HANGS;
    return c->hosts[c->w.r.peer == SELF ? HERE : c->w.r.peer].latency_ms;
}

static void
test_progress_slow_paths_fail_back_only_from_a_slow_peer(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        unsigned latency_ms;

        begin(&c, seed);
        latency_ms = draw(&c, TIMEOUT + STEP_MS, 5000);
        c.hosts[HERE].latency_ms = GONE;
        run(&c, 3000);
        c.hosts[HERE].latency_ms = latency_ms;
        run(&c, 60000);
        slow_for_all(&c, latency_ms); /* for less than the hold-down */
        run(&c, latency_ms + 1000);
        slow_for_all(&c, 1);
        c.hosts[HERE].latency_ms = latency_ms;
        run(&c, 30000);
        CHECK(&c, c.w.r.phase == REDIRECTED && c.arrived == 1);
        slow_for_all(&c, latency_ms);
        run(&c, 120000);
        CHECK(&c, c.w.r.phase == LOCAL && c.arrived == 2 && c.fences == 0);
    }
}

static void
test_progress_shared_latency_moves_no_route(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        unsigned long changes;

        begin(&c, seed);
        if (seed % 2) {
            c.hosts[HERE].latency_ms = GONE;
            run(&c, 1000);
        }
        changes = c.w.r.changes;
        c.losses = 0;
        slow_for_all(&c, draw(&c, 100, seed % 3 ? 2000 : 20000));
        run(&c, 90000);
        CHECK(&c, c.w.r.changes == changes && !route_holds(c.w.r.phase));
        CHECK(&c, c.losses <= 1 && verdict_usable(&c.hosts[0].verdict));
    }
}

static void
test_progress_host_that_hangs_alone_fails_over_in_a_second(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        int first;

        begin(&c, seed);
        c.hosts[HERE].latency_ms = HANGS;
        run(&c, INTERVAL + TIMEOUT + 3 * STEP_MS);
        CHECK(&c, c.w.r.phase == REDIRECTED);
        first = c.w.r.peer;
        c.hosts[first].latency_ms = HANGS;
        run(&c, 2200); /* its report may be a second old here */
        CHECK(&c, c.w.r.phase == REDIRECTED && c.w.r.peer != first);
    }
}

/* All hosts lose their paths, and regain them in any order within spread_ms. */
static void
outage_for_all(struct cluster *c, unsigned spread_ms)
{
    unsigned back_ms[PEERS + 1];

    for (int i = 0; i <= PEERS; i++) {
        c->hosts[i].latency_ms = GONE;
        back_ms[i] = draw(c, 0, spread_ms);
    }
    run(c, draw(c, 100, 5000));
    for (unsigned ms = 0; ms <= spread_ms + STEP_MS; ms += STEP_MS) {
        for (int i = 0; i <= PEERS; i++)
            c->hosts[i].latency_ms = ms >= back_ms[i] ? 1 : GONE;
        run(c, STEP_MS);
    }
}

static void
test_progress_outage_of_all_hosts_moves_no_route(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin(&c, seed);
        for (int i = 0; i < 6; i++) {
            outage_for_all(&c, 2000);
            run(&c, 2 * INTERVAL);
            CHECK(&c, c.w.r.phase == LOCAL);
        }
        CHECK(&c, c.w.r.entered[REDIRECTED][ROUTE_EV_OPENED] == 0);
        CHECK(&c, c.w.r.hold_down_ms == c.w.opt.failback_after_ms);
    }
}

static void
test_progress_outage_of_all_peers_fences_none(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS / 4; seed++) {
        begin(&c, seed);
        c.hosts[HERE].latency_ms = GONE;
        run(&c, 1000);
        for (int i = 0; i < PEERS; i++)
            c.hosts[i].latency_ms = GONE;
        run(&c, draw(&c, 100, 5000));
        for (unsigned i = 0; i < PEERS; i++) {
            c.hosts[(seed / PEERS + i) % PEERS].latency_ms = 1;
            run(&c, 700);
        }
        run(&c, 1000);
        CHECK(&c, c.w.r.phase == REDIRECTED && c.fences == 0);
    }
}

/* A host that is slow to regain its paths fails over, and is not damped. */
static void
test_progress_outages_of_all_hosts_do_not_delay_failback(void **state)
{
    struct cluster c;
    unsigned long failovers = 0;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS / 10; seed++) {
        begin(&c, seed);
        for (int i = 0; i < 12; i++) {
            outage_for_all(&c, 20000);
            run(&c, c.w.opt.failback_after_ms + 2000);
            CHECK(&c, c.w.r.phase == LOCAL);
        }
        CHECK(&c, latch_count(&c.w.r.latch, c.w.now) == 0);
        failovers += c.w.r.entered[REDIRECTED][ROUTE_EV_OPENED];
    }
    assert_true(failovers > SEEDS / 10);
}

/* Part of the SAN is down: a peer outside that part is used at once. */
static void
test_progress_peer_that_kept_its_paths_is_not_waited_for(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin(&c, seed);
        for (int i = 0; i <= PEERS; i++)
            c.hosts[i].latency_ms = i == (int)(seed % PEERS) ? 1 : GONE;
        run(&c, 100);
        CHECK(&c, c.w.r.phase == REDIRECTED);
    }
}

static void
test_progress_peer_whose_fence_timed_out_is_asked_again(void **state)
{
    const struct route_event late = {.kind = ROUTE_EV_REFUSED, .fencing = true};
    struct world *w = *state;

    go_local(w);
    own_paths(w, false);
    peers_ready(w, 7);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    leave(w, true);
    w->now += 5000;
    peers_ready(w, 6);
    assert_int_equal(route_step(&w->r, &w->opt, &w->view, &late, w->now),
                     NOTHING);
    peers_ready(w, 7);
    assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    assert_int_equal(w->r.peer, 0);
    w->now += 5000;
    assert_int_equal(route_step(&w->r, &w->opt, &w->view, &late, w->now), OPEN);
    assert_int_equal(w->r.peer, 0);
    w->now += ROUTE_FENCE_MS - 5000;
    assert_int_equal(route_step(&w->r, &w->opt, &w->view, &late, w->now), OPEN);
    assert_int_equal(w->r.peer, 1);
}

static void
draw_faults(struct cluster *c)
{
    for (int i = 0; i <= PEERS; i++) {
        const unsigned kinds[] = {GONE, HANGS, 1, draw(c, 100, 10000)};

        c->hosts[i].latency_ms = kinds[draw(c, 0, 3)];
    }
}

static void
test_progress_changes_stop_when_the_faults_stop_changing(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        bool any = false;

        begin(&c, seed);
        for (int i = 0; i < 4; i++) {
            draw_faults(&c);
            run(&c, draw(&c, 100, 8000));
        }
        run(&c, 60000);
        for (int i = 0; i <= PEERS; i++)
            any |= c.hosts[i].latency_ms % HANGS != GONE;
        CHECK(&c, !any || carrier_latency(&c) % HANGS != GONE);
        c.arrived = 0;
        run(&c, 120000);
        CHECK(&c, c.arrived == 0 || (c.arrived == 1 && c.w.r.phase == LOCAL));
    }
}

static void
test_progress_flapping_network_fences_no_healthy_peer(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        unsigned down_ms, up_ms;

        begin(&c, seed);
        down_ms = draw(&c, 1200, 5000);
        up_ms = draw(&c, 1800, 5000);
        c.hosts[HERE].latency_ms = GONE;
        run(&c, 1000);
        for (int i = 0; i < 20; i++) {
            c.isolated = true;
            run(&c, down_ms);
            c.isolated = false;
            run(&c, up_ms);
            CHECK(&c, c.w.r.phase == REDIRECTED);
        }
        CHECK(&c, c.fences == 0);
    }
}

/* Local paths work whenever the network does not, and the other way round. */
static void
test_progress_fences_stop_when_paths_flap_as_well(void **state)
{
    struct cluster c;

    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        unsigned down_ms;

        begin(&c, seed);
        down_ms = draw(&c, 1200, 4000);
        for (int i = 0; i < 20; i++) {
            c.isolated = false;
            c.hosts[HERE].latency_ms = GONE;
            run(&c, 3000);
            c.isolated = true;
            c.hosts[HERE].latency_ms = 1;
            run(&c, down_ms);
        }
        CHECK(&c, c.fences <= 5);
    }
}

/* The peer that serves falls silent, and the others answer. */
static uint64_t
wait_for_fence(struct world *w, bool silent, bool recovering)
{
    uint64_t begun = w->now;
    int lost = w->r.peer;
    enum route_do act;

    peers_ready(w, 7 & ~(1u << lost));
    w->peers[lost].silent = silent;
    w->peers[lost].recovering = recovering;
    act = step(w, ROUTE_EV_PEER_LOST, SELF);
    leave(w, true);
    for (; act == NOTHING; w->now += act == NOTHING ? 100 : 0) {
        for (int i = 0; i < PEERS; i++)
            w->peers[i].heard_ms = w->now;
        act = step(w, ROUTE_EV_TICK, SELF);
    }
    step(w, ROUTE_EV_OPENED, SELF);
    w->peers[lost].recovering = false;
    return w->now - begun;
}

static void
test_progress_repeated_fences_back_off(void **state)
{
    static const unsigned waits_ms[] = {0,    0,    1000,  2000,
                                        4000, 8000, 16000, 16000};
    struct world *w = *state;

    go_redirected(w, 0);
    for (size_t i = 0; i < sizeof waits_ms / sizeof *waits_ms; i++) {
        assert_int_equal(wait_for_fence(w, true, false), waits_ms[i]);
        w->now += 1000;
    }
    assert_int_equal(wait_for_fence(w, false, false), 0);
    w->now += SPARE_FORGET_MS;
    assert_int_equal(wait_for_fence(w, true, false), 0);
}

static void
test_progress_fenced_peer_gets_time_to_recover(void **state)
{
    struct world *w = *state;

    go_redirected(w, 0);
    assert_int_equal(wait_for_fence(w, false, true), SPARE_RECOVERY_MS);
}

static void
test_progress_silent_peer_is_replaced_by_a_peer_during_hold_down(void **state)
{
    struct world *w = *state;

    for (int dirty = 0; dirty < 2; dirty++) {
        world_init(w);
        go_redirected(w, 0);
        own_paths(w, true);
        peers_ready(w, 2);
        w->peers[0].silent = true;
        assert_int_equal(step(w, ROUTE_EV_PEER_LOST, SELF), NOTHING);
        leave(w, dirty);
        w->peers[1].heard_ms = ++w->now;
        assert_int_equal(step(w, ROUTE_EV_TICK, SELF), OPEN);
    }
}

/* Its own LUN RESET may have stalled it, and to leave would have it fenced. */
static void
test_progress_peer_that_stalls_gets_the_queue_limit(void **state)
{
    struct world *w = *state;

    for (unsigned later_ms = 0; later_ms <= 2000; later_ms += 2000) {
        uint64_t arrived_ms;

        world_init(w);
        w->opt.queue_limit = 8000;
        w->opt.probe_timeout_ms = 750;
        go_redirected(w, 0);
        peers_ready(w, 0);
        arrived_ms = w->now;
        w->now += later_ms;
        w->peers[0].stalled = true;
        for (; w->now < arrived_ms + 20000; w->now += 100) {
            step(w, ROUTE_EV_TICK, SELF);
            if (w->r.phase != REDIRECTED)
                break;
        }
        assert_int_equal(w->now - arrived_ms, later_ms + 8000);
        assert_int_equal(w->r.stalled_ms, arrived_ms + later_ms);
    }
}

static void
test_progress_stall_of_the_array_queues_only_at_the_limit(void **state)
{
    struct cluster c;
    uint64_t began_ms;

    (void)state;
    begin(&c, 1);
    c.w.opt.queue_limit = 8000;
    began_ms = c.w.now;
    slow_for_all(&c, HANGS);
    run(&c, 8000);
    assert_int_equal(c.w.r.phase, LOCAL);
    run(&c, INTERVAL + 2 * STEP_MS);
    assert_int_equal(c.w.r.phase, QUEUEING);
    assert_in_range(c.w.r.stalled_ms, began_ms - STEP_MS, began_ms + INTERVAL);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        ROUTE_TEST(test_progress_slow_paths_fail_back_only_from_a_slow_peer),
        ROUTE_TEST(test_progress_shared_latency_moves_no_route),
        ROUTE_TEST(test_progress_host_that_hangs_alone_fails_over_in_a_second),
        ROUTE_TEST(test_progress_outage_of_all_peers_fences_none),
        ROUTE_TEST(test_progress_outage_of_all_hosts_moves_no_route),
        ROUTE_TEST(test_progress_outages_of_all_hosts_do_not_delay_failback),
        ROUTE_TEST(test_progress_peer_that_kept_its_paths_is_not_waited_for),
        ROUTE_TEST(test_progress_peer_whose_fence_timed_out_is_asked_again),
        ROUTE_TEST(test_progress_changes_stop_when_the_faults_stop_changing),
        ROUTE_TEST(test_progress_flapping_network_fences_no_healthy_peer),
        ROUTE_TEST(test_progress_fences_stop_when_paths_flap_as_well),
        ROUTE_TEST(
            test_progress_silent_peer_is_replaced_by_a_peer_during_hold_down),
        ROUTE_TEST(test_progress_peer_that_stalls_gets_the_queue_limit),
        ROUTE_TEST(test_progress_stall_of_the_array_queues_only_at_the_limit),
        ROUTE_TEST(test_progress_repeated_fences_back_off),
        ROUTE_TEST(test_progress_fenced_peer_gets_time_to_recover),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
