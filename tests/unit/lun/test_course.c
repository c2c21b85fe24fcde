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

static const struct course_route own = {
    .local = true, .max_io = 4096, .serial = 1};
static const struct course_route peer = {
    .max_io = 4096, .can_trim = true, .serial = 2};

static uint64_t now_ms = 1;

static struct course_step
enter(struct course *c, const struct course_route *route)
{
    if (now_ms < c->resume_ms)
        now_ms = c->resume_ms;
    return course_next(c, &(struct course_event){.kind = COURSE_ENTERED,
                                                 .now_ms = now_ms,
                                                 .route = *route});
}

static struct course
inside(enum lun_op op, unsigned flags, const struct course_route *route)
{
    struct course c;

    course_begin(&c, op, flags, 8192, op == LUN_FLUSH ? 0 : 4096);
    assert_int_equal(c.state, COURSE_ENTER);
    enter(&c, route);
    return c;
}

static struct course_step
came(struct course *c, int error, bool flush_failed, bool sent)
{
    struct course_event ev = {.kind = COURSE_CAME,
                              .now_ms = now_ms,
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
        {&peer, LUN_WRITE, 0, false, COURSE_DONE, false, false, 0},
        {&peer, LUN_WRITE, -ENOTCONN, false, COURSE_ENTER, true, true,
         COURSE_PEER_LOST},
        {&peer, LUN_WRITE, -ENOTCONN, true, COURSE_ENTER, true, false,
         COURSE_PEER_LOST},
        {&peer, LUN_READ, -ENOTCONN, false, COURSE_ENTER, true, false,
         COURSE_PEER_LOST},
        {&peer, LUN_WRITE, -ESHUTDOWN, false, COURSE_ENTER, true, false,
         COURSE_PEER_DRAINS},
        {&peer, LUN_WRITE, -ENOMEM, true, COURSE_ENTER, true, false,
         COURSE_PEER_ERROR},
        {&peer, LUN_WRITE, -EIO, false, COURSE_ENTER, true, false, 0},
        {&peer, LUN_WRITE, -ENOMEM, false, COURSE_ENTER, true, false, 0},
        {&own, LUN_WRITE, -EBUSY, true, COURSE_ENTER, true, false, 0},
        {&own, LUN_WRITE, -EBUSY, false, COURSE_ENTER, true, true,
         COURSE_LOCAL_ERROR},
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
    enter(&c, &own);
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

/* ---- waiting ------------------------------------------------------------ */

/* An hour without a final answer. */
static void
waits_alone(const struct course_route *route, enum lun_op op, int error)
{
    struct course c = inside(op, 0, route);
    uint64_t last_pause_ms = 0;

    for (uint64_t end_ms = now_ms + 3600000; now_ms < end_ms;) {
        struct course_step s = came(&c, error, false, !route->local);

        assert_true(s.leaves && !s.dirty && !s.report);
        assert_int_equal(c.state, COURSE_ENTER);
        assert_in_range(c.resume_ms - now_ms, last_pause_ms, 2000);
        last_pause_ms = c.resume_ms - now_ms;
        enter(&c, route);
    }
    assert_int_equal(last_pause_ms, 2000);
    came(&c, 0, false, true);
    assert_int_equal(c.state, COURSE_DONE);
    assert_int_equal(c.answer, 0);
}

static void
test_course_without_a_final_answer_it_waits_alone(void **state)
{
    (void)state;
    for (enum lun_op op = LUN_READ; op <= LUN_FLUSH; op++) {
        waits_alone(&own, op, -EBUSY);
        waits_alone(&peer, op, -ENOMEM);
    }
}

static void
test_course_pause_keeps_the_pieces_that_are_done(void **state)
{
    struct course_route small = {.local = true, .max_io = 1024, .serial = 1};
    struct course c = inside(LUN_ZERO, 0, &small);

    (void)state;
    came(&c, 0, false, false);
    came(&c, -EBUSY, false, false);
    enter(&c, &small);
    assert_int_equal(c.piece_offset, 8192 + 1024);
}

/* The first test block is bad as well. */
static void
test_course_eio_on_working_paths_is_believed_the_second_time(void **state)
{
    static const int answers[] = {-EIO, -EIO, 0};
    struct course c = inside(LUN_READ, 0, &own);

    (void)state;
    for (size_t i = 0; i < 6; i++) {
        if (i == 3)
            enter(&c, &own);
        assert_int_not_equal(c.state, COURSE_DONE);
        assert_false(came(&c, answers[i % 3], false, false).report);
    }
    assert_int_equal(c.state, COURSE_DONE);
    assert_int_equal(c.answer, -EIO);
}

static struct course
after_target_failure(const struct course_route *route, int test_blocks)
{
    struct course c = inside(LUN_WRITE, 0, route);

    came(&c, -EREMOTEIO, false, false);
    while (c.state == COURSE_LOOK)
        assert_false(came(&c, test_blocks, false, false).report);
    return c;
}

static void
test_course_failure_of_every_block_may_be_this_hosts_alone(void **state)
{
    static const struct course_route proxy = {.local = true, .in_proxy = true};
    static const struct course_route last = {.local = true, .failing = true};

    (void)state;
    assert_int_equal(after_target_failure(&own, 0).answer, -EREMOTEIO);
    assert_int_equal(after_target_failure(&proxy, 0).answer, -EREMOTEIO);
    assert_int_equal(after_target_failure(&own, -EREMOTEIO).state,
                     COURSE_ENTER);
    assert_int_equal(after_target_failure(&proxy, -EREMOTEIO).state,
                     COURSE_ENTER);
    assert_int_equal(after_target_failure(&last, -EREMOTEIO).answer,
                     -EREMOTEIO);
}

/* ---- routes that break -------------------------------------------------- */

#define NEVER 1000

/* How many routes break under a write before it fails.  Each lasts for life_ms.
 * With life_ms 0, each breaks when the write is sent. */
static unsigned
breaks_until_failure(struct course_route route, int error, uint64_t life_ms)
{
    struct course c = inside(LUN_WRITE, 0, &route);
    uint64_t break_ms = now_ms + life_ms;

    for (unsigned n = 1; n < NEVER; n++) {
        now_ms = life_ms ? break_ms : now_ms + 10;
        assert_true(came(&c, error, false, true).report);
        if (c.state == COURSE_DONE) {
            assert_int_equal(c.answer, -EIO);
            return n;
        }
        route.serial += !life_ms;
        while (c.state == COURSE_ENTER) {
            for (; life_ms && (break_ms <= now_ms || break_ms <= c.resume_ms);
                 break_ms += life_ms)
                route.serial++;
            assert_false(enter(&c, &route).report);
        }
    }
    return NEVER;
}

static void
test_course_request_that_breaks_every_route_fails(void **state)
{
    (void)state;
    assert_int_equal(breaks_until_failure(own, -EIO, 0), 6);
    assert_int_equal(breaks_until_failure(own, -EBADE, 0), 6);
    assert_int_equal(breaks_until_failure(peer, -ENOTCONN, 0), 6);
    assert_int_equal(breaks_until_failure(peer, -EBADE, 0), 6);
}

static void
test_course_routes_that_break_by_themselves_fail_no_request(void **state)
{
    (void)state;
    for (uint64_t life_ms = 50; life_ms < 200000; life_ms += life_ms / 16) {
        assert_int_equal(breaks_until_failure(own, -EIO, life_ms), NEVER);
        assert_int_equal(breaks_until_failure(peer, -ENOTCONN, life_ms), NEVER);
    }
    assert_int_equal(breaks_until_failure(peer, -ESHUTDOWN, 0), NEVER);
}

/* returns: when c is sent on the route of this serial, which opens at 0 */
static uint64_t
sent_ms(struct course *c, uint64_t serial)
{
    struct course_route route = peer;

    route.serial = serial;
    now_ms = c->resume_ms = 0;
    while (c->state == COURSE_ENTER)
        enter(c, &route);
    return now_ms;
}

/* The other request takes 100 ms, and escapes once it is not in flight when the
 * culprit is sent. */
static void
test_course_request_beside_the_culprit_does_not_fail_with_it(void **state)
{
    (void)state;
    for (uint64_t offset = 4096; offset <= 409600; offset += 4096) {
        struct course culprit, other;

        course_begin(&culprit, LUN_WRITE, 0, 0, 4096);
        course_begin(&other, LUN_WRITE, 0, offset, 4096);
        for (uint64_t serial = 1;; serial++) {
            uint64_t other_ms = sent_ms(&other, serial);
            uint64_t break_ms = sent_ms(&culprit, serial);

            if (break_ms < other_ms || break_ms > other_ms + 100)
                break;
            came(&culprit, -EBADE, false, true);
            came(&other, -ENOTCONN, false, true);
            assert_int_not_equal(other.state, COURSE_DONE);
        }
    }
}

static void
test_course_one_failover_costs_no_pause(void **state)
{
    struct course c = inside(LUN_WRITE, 0, &own);

    (void)state;
    came(&c, -ENOLINK, false, true);
    enter(&c, &peer);
    assert_int_equal(c.state, COURSE_SEND);
    assert_int_equal(c.resume_ms, 0);
}

static void
test_course_drill_repeats_all_but_a_failed_flush(void **state)
{
    static const struct course_route drill = {.drill = true};
    static const int errors[] = {-EPERM, -EIO, -ENOSPC};

    (void)state;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        struct course c = inside(LUN_WRITE, 0, &drill);

        assert_int_equal(came(&c, errors[i], false, true).report,
                         COURSE_PEER_ERROR);
        assert_int_equal(c.state, COURSE_ENTER);
        c = inside(LUN_FLUSH, 0, &drill);
        came(&c, errors[i], false, true);
        assert_int_equal(c.answer, errors[i]);
    }
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_course_drill_repeats_all_but_a_failed_flush),
        cmocka_unit_test(test_course_an_answer_leads_to_one_step),
        cmocka_unit_test(test_course_only_what_was_sent_is_dirty),
        cmocka_unit_test(test_course_pieces_follow_one_another),
        cmocka_unit_test(
            test_course_a_failed_flush_is_looked_into_before_it_is_told),
        cmocka_unit_test(test_course_doubts_end),
        cmocka_unit_test(
            test_course_request_beside_the_culprit_does_not_fail_with_it),
        cmocka_unit_test(test_course_read_fails_over_when_no_block_can_be_read),
        cmocka_unit_test(test_course_final_error_of_a_peer_costs_no_fence),
        cmocka_unit_test(test_course_without_a_final_answer_it_waits_alone),
        cmocka_unit_test(test_course_pause_keeps_the_pieces_that_are_done),
        cmocka_unit_test(
            test_course_eio_on_working_paths_is_believed_the_second_time),
        cmocka_unit_test(
            test_course_failure_of_every_block_may_be_this_hosts_alone),
        cmocka_unit_test(test_course_request_that_breaks_every_route_fails),
        cmocka_unit_test(
            test_course_routes_that_break_by_themselves_fail_no_request),
        cmocka_unit_test(test_course_one_failover_costs_no_pause),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
