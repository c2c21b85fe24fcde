/* SPDX-License-Identifier: BSD-3-Clause */
/* The gate: what may still take effect, and a crowd while routes change. */
#include "tests/unit/plugin/route/gate/gate_parts.h"

/* ---- orphans ------------------------------------------------------------ */

/* A write that has left and was not answered; its io, if any, is under way
 * on our own paths. */
static void
lose_write(struct gate *g, struct gate_request *rq, struct lun_io *io)
{
    rq->orphan = orphan_create();
    assert_non_null(rq->orphan);
    assert_int_equal(gate_enter(g, rq, 0), 0);
    if (io) {
        *io = (struct lun_io){.op = LUN_WRITE, .tally = rq->orphan->tally};
        lun_tally_begin(io);
    }
    gate_hold(g);
    gate_leave(g, rq, true);
}

static bool
goes_in(struct gate *g, struct gate_request rq)
{
    int r = gate_enter(g, &rq, 1);

    if (r == 0)
        gate_leave(g, &rq, false);
    gate_finish(g, &rq);
    return r == 0;
}

static void
test_gate_orphan_holds_what_overlaps_it(void **state)
{
    struct gate *g = *state;
    struct gate_request lost = a_write(4096, 4096);
    struct gate_stats st;
    struct worker w;
    struct lun_io io;

    open_local(g);
    lose_write(g, &lost, &io);
    assert_null(lost.orphan); /* the gate has it */
    gate_finish(g, &lost);    /* even though the VM got its answer */
    gate_open_peer(g, 0, (struct session *)state);
    assert_true(goes_in(g, a_write(0, 4096)));
    assert_true(goes_in(g, a_write(8192, 4096)));
    assert_true(goes_in(g, a_read(4096, 4096)));
    assert_false(goes_in(g, a_write(0, 4097)));
    gate_get_stats(g, &st);
    assert_int_equal(st.orphans, 1);

    start_held(&w, g, a_write(8191, 512), 1);
    assert_int_equal(gate_settle(g), 1);
    assert_false(atomic_load(&w.entered));
    lun_tally_end(&io);
    assert_int_equal(gate_settle(g), 0);
    assert_int_equal(join(&w), 0);
    leave_and_finish(g, &w.rq);
}

/* The same request, tried again: its answer would allow others to write what
 * the orphan then takes back. */
static void
test_gate_orphan_holds_its_own_next_try(void **state)
{
    struct gate *g = *state;
    struct gate_request lost = a_write(0, 512);

    gate_open_peer(g, 2, (struct session *)state);
    lose_write(g, &lost, NULL);
    gate_open_local(g, 7);
    assert_int_equal(gate_enter(g, &lost, 1), -EIO);
    assert_int_equal(gate_clear(g, 1, 1), 0); /* of another peer */
    assert_int_equal(gate_enter(g, &lost, 1), -EIO);
    assert_int_equal(gate_clear(g, 2, gate_serial(g) - 1), 0);
    lost.begun_ms = clock_ms();
    assert_int_equal(gate_enter(g, &lost, PATIENCE_MS), 0);
    leave_and_finish(g, &lost);
}

/* A peer's word is about what was sent before it was asked. */
static void
test_gate_clear_spares_later_openings(void **state)
{
    struct gate *g = *state;
    struct gate_request first = a_write(0, 512), second = a_write(4096, 512);

    gate_open_peer(g, 2, (struct session *)state);
    lose_write(g, &first, NULL);
    gate_finish(g, &first);
    gate_open_peer(g, 2, (struct session *)state);
    lose_write(g, &second, NULL);
    gate_finish(g, &second);
    gate_open_local(g, 7);
    assert_int_equal(gate_clear(g, 2, 1), 1);
    assert_true(goes_in(g, a_write(0, 512)));
    assert_false(goes_in(g, a_write(4096, 512)));
}

/* It came back, with an error of the paths: nothing is under way. */
static void
test_gate_write_that_came_back_is_no_orphan(void **state)
{
    struct gate *g = *state;
    struct gate_request failed = a_write(0, 512);

    open_local(g);
    lose_write(g, &failed, NULL);
    assert_non_null(failed.orphan); /* for the next one */
    orphan_destroy(failed.orphan);
    assert_true(gate_dirty(g));
    gate_finish(g, &failed);
    gate_open_local(g, 8);
    assert_true(goes_in(g, a_write(0, 512)));
}

/* ---- all at once -------------------------------------------------------- */

#define BLOCKS  16
#define WORKERS 8
#define ROUNDS  2000
/* On a busy machine, each hand-over between threads can take a time slice. */
#define CROWD_MS 5000

struct crowd {
    struct gate g;
    atomic_int writers[BLOCKS]; /* between gate_enter and gate_finish */
    atomic_int lost[BLOCKS];    /* orphans that were not cleared */
    atomic_ulong inside;        /* of the present opening */
    atomic_ulong broken;        /* a rule was */
    atomic_uint working;        /* workers that have not ended */
    atomic_ulong rounds;
    atomic_uint finished;
};

static void
check(struct crowd *c, bool holds)
{
    if (!holds)
        atomic_fetch_add(&c->broken, 1);
}

/* Every other write that a peer does not answer leaves its range behind. */
static void
perhaps_lost(struct crowd *c, struct gate_request *rq, unsigned *seed)
{
    if (rq->route.where != GATE_PEER || rand_r(seed) % 2)
        return;
    rq->orphan = orphan_create();
    for (uint64_t b = rq->offset; b < rq->offset + rq->count; b++)
        atomic_fetch_add(&c->lost[b], 1);
}

/* One request; the first tries of some fail, as on a route that is left. */
static void
one_request(struct crowd *c, unsigned *seed)
{
    unsigned first = (unsigned)rand_r(seed) % BLOCKS;
    unsigned n = 1 + (unsigned)rand_r(seed) % (BLOCKS - first);
    struct gate_request rq = a_write(first, n);
    unsigned tries = 1 + (unsigned)rand_r(seed) % 2;

    for (unsigned i = 0; i < tries; i++) {
        check(c, gate_enter(&c->g, &rq, 0) == 0);
        atomic_fetch_add(&c->inside, 1);
        for (unsigned b = first; i == 0 && b < first + n; b++)
            check(c, atomic_fetch_add(&c->writers[b], 1) == 0);
        for (unsigned b = first; b < first + n; b++)
            check(c, atomic_load(&c->lost[b]) == 0);
        if (i + 1 < tries)
            perhaps_lost(c, &rq, seed);
        atomic_fetch_sub(&c->inside, 1);
        gate_leave(&c->g, &rq, i + 1 < tries);
    }
    for (unsigned b = first; b < first + n; b++)
        atomic_fetch_sub(&c->writers[b], 1);
    gate_finish(&c->g, &rq);
}

static void *
crowd_worker(void *opaque)
{
    struct crowd *c = opaque;
    unsigned seed = (unsigned)atomic_fetch_add(&c->working, 1);
    uint64_t end_ms = clock_ms() + CROWD_MS;
    unsigned rounds = 0;

    do
        one_request(c, &seed);
    while (++rounds < ROUNDS && clock_ms() < end_ms);
    atomic_fetch_add(&c->rounds, rounds);
    atomic_fetch_add(&c->finished, 1);
    return NULL;
}

/* Open, let them in, leave, and look that nobody stayed behind. */
static void
move_route(struct crowd *c, unsigned turn)
{
    if (turn % 2)
        gate_open_peer(&c->g, 0, NULL);
    else
        gate_open_local(&c->g, turn);
    sched_yield();
    if (turn % 3)
        gate_hold(&c->g);
    else
        gate_cut(&c->g);
    check(c, gate_drain(&c->g, clock_ms() + PATIENCE_MS));
    check(c, atomic_load(&c->inside) == 0);
    if (turn % 4)
        return;
    for (unsigned b = 0; b < BLOCKS; b++)
        atomic_store(&c->lost[b], 0);
    check(c, gate_clear(&c->g, 0, gate_serial(&c->g)) == 0);
}

static void
test_gate_a_crowd_keeps_the_rules(void **state)
{
    static struct crowd c;
    pthread_t threads[WORKERS];
    unsigned turn = 0;

    (void)state;
    gate_init(&c.g);
    for (int i = 0; i < WORKERS; i++)
        pthread_create(&threads[i], NULL, crowd_worker, &c);
    while (atomic_load(&c.finished) < WORKERS)
        move_route(&c, turn++);
    for (int i = 0; i < WORKERS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(atomic_load(&c.broken), 0);
    assert_int_equal(c.g.answered, atomic_load(&c.rounds));
    assert_true(TAILQ_EMPTY(&c.g.requests));
    assert_true(TAILQ_EMPTY(&c.g.writes));
    gate_fini(&c.g);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_gate_orphan_holds_what_overlaps_it),
        TEST(test_gate_orphan_holds_its_own_next_try),
        TEST(test_gate_clear_spares_later_openings),
        TEST(test_gate_write_that_came_back_is_no_orphan),
        TEST(test_gate_a_crowd_keeps_the_rules),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
