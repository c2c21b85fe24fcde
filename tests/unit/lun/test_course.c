/* SPDX-License-Identifier: BSD-3-Clause */
/* The steps of a request, whoever takes them: what follows from each event. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lun/course.h"
#include "lun/error.h"

static const struct course_route own = {.local = true, .max_io = 4096};
static const struct course_route peer = {.max_io = 4096, .can_trim = true};

static struct course
inside(enum lun_op op, unsigned flags, const struct course_route *route)
{
    struct course c;
    struct course_event in = {.kind = COURSE_ENTERED, .route = *route};

    course_begin(&c, op, flags, 8192, op == LUN_FLUSH ? 0 : 4096);
    assert_int_equal(c.state, COURSE_ENTER);
    course_next(&c, &in);
    return c;
}

static struct course_step
came(struct course *c, int error, bool flush_failed, bool sent)
{
    struct course_event ev = {.kind = COURSE_CAME,
                              .error = error,
                              .flush_failed = flush_failed,
                              .ended = !sent,
                              .sent = sent};

    return course_next(c, &ev);
}

static struct course_step
met(struct course *c, enum course_event_kind kind)
{
    struct course_event ev = {.kind = kind};

    return course_next(c, &ev);
}

/* What one answer leads to. */
struct row {
    const struct course_route *route;
    enum lun_op op;
    int error;
    bool unsent; /* the peer has not got it, or it has ended */
    enum course_state then;
    bool leaves, dirty;
    int report; /* 0: none */
};

static void
test_course_an_answer_leads_to_one_step(void **state)
{
    static const struct row rows[] = {
        {&own, LUN_WRITE, 0, false, COURSE_DONE, false, false, 0},
        {&own, LUN_WRITE, -ENOSPC, false, COURSE_DONE, false, false, 0},
        {&own, LUN_WRITE, -EINVAL, false, COURSE_DONE, false, false, 0},
        {&own, LUN_WRITE, -EBADE, false, COURSE_ENTER, true, true,
         COURSE_FENCED},
        {&own, LUN_WRITE, -EBADE, true, COURSE_ENTER, true, false,
         COURSE_FENCED},
        {&own, LUN_WRITE, -ENOLINK, false, COURSE_ENTER, true, true,
         COURSE_LOCAL_ERROR},
        {&own, LUN_READ, -ENOLINK, false, COURSE_ENTER, true, false,
         COURSE_LOCAL_ERROR},
        {&peer, LUN_WRITE, 0, false, COURSE_DONE, true, false, 0},
        {&peer, LUN_WRITE, -ENOTCONN, false, COURSE_ENTER, true, true,
         COURSE_PEER_LOST},
        {&peer, LUN_WRITE, -ENOTCONN, true, COURSE_ENTER, true, false,
         COURSE_PEER_LOST},
        {&peer, LUN_READ, -ENOTCONN, false, COURSE_ENTER, true, false,
         COURSE_PEER_LOST},
        {&peer, LUN_WRITE, -ESHUTDOWN, false, COURSE_ENTER, true, false,
         COURSE_PEER_DRAINS},
        {&peer, LUN_WRITE, -ENOMEM, false, COURSE_ENTER, true, false,
         COURSE_PEER_ERROR},
        {&peer, LUN_WRITE, -EIO, false, COURSE_ENTER, true, true, 0},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct row *r = &rows[i];
        struct course c = inside(r->op, 0, r->route);
        struct course_step s = came(&c, r->error, false, !r->unsent);

        assert_int_equal(c.state, r->then);
        assert_int_equal(s.leaves, r->leaves);
        assert_int_equal(s.dirty, r->dirty);
        assert_int_equal(s.report, r->report);
        if (c.state == COURSE_DONE)
            assert_int_equal(c.answer, r->error);
    }
}

/* What was given up may still take effect; what was not sent cannot. */
static void
test_course_only_what_was_sent_is_dirty(void **state)
{
    struct course c = inside(LUN_ZERO, 0, &own);
    struct course_step s = met(&c, COURSE_STOPPED);

    (void)state;
    assert_true(s.leaves && !s.dirty && !s.report);
    c = inside(LUN_ZERO, 0, &own);
    s = met(&c, COURSE_NO_ROOM);
    assert_true(s.leaves && !s.dirty && s.report);
    c = inside(LUN_ZERO, 0, &own);
    s = met(&c, COURSE_GIVEN_UP);
    assert_true(s.leaves && s.dirty && !s.report);
    assert_int_equal(c.state, COURSE_ENTER);
}

static void
test_course_pieces_follow_one_another(void **state)
{
    static const struct course_route small = {.local = true, .max_io = 1536};
    struct course c = inside(LUN_WRITE, 0, &small);

    (void)state;
    assert_int_equal(c.piece_count, 1536);
    came(&c, 0, false, false);
    assert_int_equal(c.piece_offset, 8192 + 1536);
    came(&c, 0, false, false);
    assert_int_equal(c.piece_count, 1024);
    met(&c, COURSE_STOPPED); /* the next route gets all of it */
    course_next(&c, &(struct course_event){COURSE_ENTERED, .route = own});
    assert_int_equal(c.piece_offset, 8192);
    assert_int_equal(c.piece_count, 4096);
    came(&c, 0, false, false);
    assert_int_equal(c.state, COURSE_DONE);
}

static void
test_course_a_failed_flush_is_looked_into_before_it_is_told(void **state)
{
    struct course c = inside(LUN_FLUSH, 0, &own);
    struct course_step s = came(&c, -EIO, true, false);

    (void)state;
    assert_int_equal(c.state, COURSE_LOOK);
    assert_true(s.doubts && !s.judges && !s.leaves);
    s = came(&c, 0, false, false); /* the LUN can be read */
    assert_int_equal(c.state, COURSE_DONE);
    assert_int_equal(c.answer, -EIO);
    assert_true(s.judges && !s.doubts && c.lost);
    assert_int_equal(s.flush_error, -EIO);

    c = inside(LUN_FLUSH, 0, &own);
    came(&c, -EIO, true, false);
    s = met(&c, COURSE_GIVEN_UP); /* it cannot */
    assert_int_equal(c.state, COURSE_ENTER);
    assert_true(s.judges && s.leaves && !c.lost);
    assert_int_equal(s.flush_error, 0);
}

/* Each doubt is judged, or all flushes would wait for it for ever. */
static void
test_course_doubts_end(void **state)
{
    static const int errors[] = {0,       -EIO,    -ENOLINK, -EBADE,
                                 -ENOSPC, -EINVAL, -ENOTCONN};
    static const size_t n = sizeof errors / sizeof *errors;

    (void)state;
    for (size_t i = 0; i < 4 * n * n; i++) {
        bool fua = i & 1;
        struct course c = inside(fua ? LUN_WRITE : LUN_FLUSH, fua ? LUN_FUA : 0,
                                 i & 2 ? &own : &peer);
        int first = errors[i / 4 % n], second = errors[i / 4 / n];
        struct course_step s = came(&c, first, first < 0, true);
        int doubts = s.doubts - s.judges;

        for (int j = 0; j < LUN_TEST_BLOCKS && c.state == COURSE_LOOK; j++) {
            s = came(&c, second, false, true);
            doubts += s.doubts - s.judges;
        }
        assert_int_equal(doubts, 0);
        assert_int_not_equal(c.state, COURSE_LOOK);
        assert_true(s.leaves || c.state == COURSE_DONE);
    }
}

static void
test_course_doubtful_errors_are_believed_in_the_end(void **state)
{
    struct course c = inside(LUN_WRITE, 0, &own);
    const struct course_event in = {.kind = COURSE_ENTERED, .route = own};
    unsigned tries = 1;

    (void)state;
    while (came(&c, -EIO, false, false).leaves && c.state == COURSE_ENTER) {
        course_next(&c, &in);
        tries++;
    }
    assert_int_equal(tries, 5);
    assert_int_equal(c.answer, -EIO);
    /* a peer's counts for more */
    c = inside(LUN_READ, 0, &peer);
    came(&c, -EIO, false, true);
    assert_int_equal(c.state, COURSE_ENTER);
    course_next(&c, &(struct course_event){COURSE_ENTERED, .route = peer});
    came(&c, -EIO, false, true);
    assert_int_equal(c.state, COURSE_DONE);
}

/* The first test block is bad as well. */
static void
fails_alone(enum lun_op op, const struct course_route *route)
{
    struct course c = inside(op, 0, route);
    unsigned tries = 0;

    for (; c.state == COURSE_SEND; tries++) {
        static const int answers[] = {-EIO, -EIO, 0};

        for (size_t i = 0; i < 3; i++) {
            struct course_step s = came(&c, answers[i], false, false);

            assert_false(s.leaves || s.report);
        }
    }
    assert_int_equal(tries, 5);
    assert_int_equal(c.answer, -EIO);
}

static void
test_course_bad_block_costs_no_route(void **state)
{
    static const struct course_route target = {.local = true,
                                               .final_errors = true};

    (void)state;
    fails_alone(LUN_READ, &own);
    fails_alone(LUN_WRITE, &target);
}

static void
test_course_read_fails_over_when_no_block_can_be_read(void **state)
{
    struct course c = inside(LUN_READ, 0, &own);
    struct course_step s = came(&c, -EIO, false, false);

    (void)state;
    for (int i = 0; i < LUN_TEST_BLOCKS; i++)
        s = came(&c, -EIO, false, false);
    assert_true(s.leaves && s.report && !s.dirty);
    assert_int_equal(c.state, COURSE_ENTER);
}

static void
test_course_final_error_of_a_peer_costs_no_fence(void **state)
{
    static const struct course_route target = {.final_errors = true};
    struct course c = inside(LUN_WRITE, 0, &target);

    (void)state;
    assert_false(came(&c, -EIO, false, true).dirty);
}

/* How many sessions break under c before it fails; 100: it does not. */
static unsigned
sessions_until_failure(struct course *c, bool cut_by_peer)
{
    const struct course_event in = {.kind = COURSE_ENTERED,
                                    .route.cut_by_peer = cut_by_peer};
    unsigned n = 0;

    for (course_next(c, &in); c->state == COURSE_SEND && n < 100; n++) {
        came(c, -ENOTCONN, false, true);
        course_next(c, &in);
    }
    return n;
}

static void
test_course_request_that_breaks_every_proxy_fails(void **state)
{
    struct course c = inside(LUN_WRITE, 0, &own);

    (void)state;
    came(&c, -EIO, false, false);
    assert_int_equal(sessions_until_failure(&c, true), 4);
    assert_int_equal(c.answer, -EIO);
    course_begin(&c, LUN_WRITE, 0, 0, 4096);
    assert_int_equal(sessions_until_failure(&c, true), 8);
}

static void
test_course_flapping_network_fails_no_request(void **state)
{
    struct course c = inside(LUN_WRITE, 0, &own);

    (void)state;
    came(&c, -EIO, false, false);
    assert_int_equal(sessions_until_failure(&c, false), 100);
}

static unsigned
refusals_until_failure(const struct course_route *route, int error)
{
    const struct course_event in = {.kind = COURSE_ENTERED, .route = *route};
    struct course c = inside(LUN_WRITE, 0, route);

    for (unsigned n = 1; n < 100; n++) {
        struct course_step s = came(&c, error, false, !route->local);

        assert_true(s.leaves && !s.dirty && s.report);
        if (c.state == COURSE_DONE) {
            assert_int_equal(c.answer, -EIO);
            return n;
        }
        course_next(&c, &in);
    }
    return 0;
}

static void
test_course_conflict_that_no_registration_cures_fails(void **state)
{
    (void)state;
    assert_int_equal(refusals_until_failure(&own, -EBADE), 20);
    assert_int_equal(refusals_until_failure(&peer, -EBADE), 20);
}

static void
test_course_draining_peers_fail_no_request(void **state)
{
    (void)state;
    assert_int_equal(refusals_until_failure(&peer, -ESHUTDOWN), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_course_an_answer_leads_to_one_step),
        cmocka_unit_test(test_course_only_what_was_sent_is_dirty),
        cmocka_unit_test(test_course_pieces_follow_one_another),
        cmocka_unit_test(
            test_course_a_failed_flush_is_looked_into_before_it_is_told),
        cmocka_unit_test(test_course_doubts_end),
        cmocka_unit_test(test_course_doubtful_errors_are_believed_in_the_end),
        cmocka_unit_test(test_course_bad_block_costs_no_route),
        cmocka_unit_test(test_course_read_fails_over_when_no_block_can_be_read),
        cmocka_unit_test(test_course_final_error_of_a_peer_costs_no_fence),
        cmocka_unit_test(test_course_request_that_breaks_every_proxy_fails),
        cmocka_unit_test(test_course_flapping_network_fails_no_request),
        cmocka_unit_test(test_course_conflict_that_no_registration_cures_fails),
        cmocka_unit_test(test_course_draining_peers_fail_no_request),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
