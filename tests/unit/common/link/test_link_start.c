/* SPDX-License-Identifier: BSD-3-Clause */
/* Commands that nobody waits for: each is answered once, however it ends, and
 * beside others that are waited for. */
#include "common/link/link_impl.h"
#include "tests/unit/common/link/link_fixture.h"

#define CALLS 64

static struct {
    struct link_call call;
    atomic_uint answers;
    int error;
    bool sent;
    char data[512];
} calls[CALLS];

static bool polled; /* the test plays an event loop */
static _Thread_local unsigned answered_here;

static void
done(struct link_call *c, int error, bool sent)
{
    size_t i = (size_t)((char *)c - (char *)calls) / sizeof *calls;

    answered_here++;
    calls[i].error = error;
    calls[i].sent = sent;
    atomic_fetch_add(&calls[i].answers, 1);
}

static void
start(struct link *k, size_t i, enum lun_op op)
{
    atomic_store(&calls[i].answers, 0);
    calls[i].call = (struct link_call){
        .command = {.op = op,
                    .offset = i * 512,
                    .count = op == LUN_FLUSH ? 0 : 512,
                    .data = op == LUN_FLUSH ? NULL : calls[i].data},
        .polled = polled,
        .done = done};
    link_start(k, &calls[i].call);
}

static void
start_all(struct link *k, enum lun_op op)
{
    for (size_t i = 0; i < CALLS; i++)
        start(k, i, op);
}

static void
expect_all(int error, bool sent)
{
    for (size_t i = 0; i < CALLS; i++) {
        eventually(atomic_load(&calls[i].answers) > 0);
        assert_int_equal(calls[i].answers, 1);
        assert_int_equal(calls[i].error, error);
        assert_int_equal(calls[i].sent, sent);
    }
}

static void
test_link_start_carries_data(void **state)
{
    struct fixture *f = *state;

    f->link = live_link(&f->opt);
    for (size_t i = 0; i < CALLS; i++)
        memset(calls[i].data, (int)i + 1, sizeof calls[i].data);
    start_all(f->link, LUN_WRITE);
    expect_all(0, true);
    memset(calls[5].data, 0, sizeof calls[5].data);
    start_all(f->link, LUN_READ);
    expect_all(0, true);
    for (size_t i = 0; i < CALLS; i++)
        assert_int_equal(calls[i].data[511], i + 1);
    assert_int_equal(f->link->unanswered, 0);
    assert_int_equal(link_oldest_ms(f->link), 0);
}

static void
test_link_start_before_live_is_not_sent(void **state)
{
    struct fixture *f = *state;

    f->link = link_create(&f->opt);
    start_all(f->link, LUN_FLUSH);
    expect_all(-ENOTCONN, false);
}

static void
test_link_start_ends_with_the_connection(void **state)
{
    struct fixture *f = *state;

    f->peer->on_command = PEER_SILENT;
    for (int how = 0; how < 3; how++) {
        f->link = live_link(&f->opt);
        start_all(f->link, LUN_WRITE);
        if (how == 0)
            link_break(f->link);
        if (how == 1)
            shutdown(f->peer->fd, SHUT_RDWR);
        if (how == 2)
            destroy_in_time(f);
        expect_all(-ENOTCONN, true);
        link_destroy(f->link);
        f->link = NULL;
    }
}

static void *
run_until_broken(void *opaque)
{
    struct job *j = opaque;
    char block[512];

    do {
        struct lun_command c = {
            .op = LUN_READ, .count = sizeof block, .data = block};

        j->result = link_run(j->link, &c, &j->sent);
    } while (j->result == 0);
    return NULL;
}

static void
test_link_start_beside_those_who_wait(void **state)
{
    struct fixture *f = *state;

    for (int round = 0; round < 20; round++) {
        struct job j[2];

        f->link = live_link(&f->opt);
        for (int i = 0; i < 2; i++) {
            j[i].link = f->link;
            pthread_create(&j[i].thread, NULL, run_until_broken, &j[i]);
        }
        for (int i = 0; i < 10; i++) {
            start_all(f->link, i % 2 ? LUN_READ : LUN_FLUSH);
            expect_all(0, true);
        }
        start_all(f->link, LUN_READ);
        link_break(f->link);
        for (int i = 0; i < 2; i++) {
            pthread_join(j[i].thread, NULL);
            assert_int_equal(j[i].result, -ENOTCONN);
        }
        for (size_t i = 0; i < CALLS; i++)
            eventually(atomic_load(&calls[i].answers) == 1);
        link_destroy(f->link);
        f->link = NULL;
    }
}

/* One turn of an event loop. */
static bool
poll_once(struct link *k)
{
    struct pollfd fds[LINK_FDS];

    link_push(k);
    link_poll_begin(k, fds);
    poll(fds, LINK_FDS, 1);
    link_poll_end(k, fds);
    return atomic_load(&k->unanswered) == 0;
}

static struct link *
idle_link(struct fixture *f)
{
    f->link = live_link(&f->opt);
    eventually(LOCKED(&f->link->lock, f->link->leader) == LINK_LED_BY_NOBODY);
    return f->link;
}

static void
start_polled(struct link *k, enum lun_op op)
{
    polled = true;
    start_all(k, op);
    polled = false;
}

static void
test_link_polled_replies_cross_no_thread(void **state)
{
    struct link *k = idle_link(*state);

    answered_here = 0;
    start_polled(k, LUN_WRITE);
    assert_true(k->corked);
    eventually(poll_once(k));
    assert_false(k->corked);
    expect_all(0, true);
    assert_int_equal(answered_here, CALLS);
}

static void
test_link_short_write_that_nobody_polls_leaves_no_cork(void **state)
{
    struct link *k = idle_link(*state);

    start(k, 0, LUN_WRITE);
    assert_false(LOCKED(&k->lock, k->corked));
    eventually(atomic_load(&calls[0].answers) == 1);
}

/* The loop does not come back for a command that is not its own. */
static void
test_link_loop_hands_other_commands_to_the_thread(void **state)
{
    struct link *k = idle_link(*state);
    struct pollfd fds[LINK_FDS];

    polled = true;
    start(k, 0, LUN_READ);
    polled = false;
    link_push(k);
    link_poll_begin(k, fds);
    assert_true(fds[0].fd >= 0);
    start(k, 1, LUN_READ);
    link_poll_end(k, fds);
    eventually(atomic_load(&calls[1].answers) == 1);
    eventually(poll_once(k));
}

static void
test_link_polled_calls_end_without_the_loop_when_broken(void **state)
{
    struct link *k = idle_link(*state);

    start_polled(k, LUN_READ);
    link_break(k);
    for (size_t i = 0; i < CALLS; i++)
        eventually(atomic_load(&calls[i].answers) == 1);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_link_start_carries_data, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_link_start_before_live_is_not_sent,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_link_start_ends_with_the_connection, setup, teardown),
        cmocka_unit_test_setup_teardown(test_link_start_beside_those_who_wait,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_link_polled_replies_cross_no_thread, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_link_short_write_that_nobody_polls_leaves_no_cork, setup,
            teardown),
        cmocka_unit_test_setup_teardown(
            test_link_loop_hands_other_commands_to_the_thread, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_link_polled_calls_end_without_the_loop_when_broken, setup,
            teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
