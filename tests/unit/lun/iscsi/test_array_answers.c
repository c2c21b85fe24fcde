/* SPDX-License-Identifier: BSD-3-Clause */
/* The iscsi backend and what arrays answer that are not the one it was written
 * with: judged by what is on the LUN. */
#include "tests/unit/lun/iscsi/array_san.h"

#include "lun/flushes.h"

#include <stdatomic.h>

#include "common/log.h"

static atomic_uint told; /* errors, in the log */

void __wrap_log_error(const char *fmt, ...)
    __attribute__((format(printf, 1, 2)));

void
__wrap_log_error(const char *fmt, ...)
{
    (void)fmt;
    told++;
}

/* ---- what was not carried out never counts as done ---------------------- */

/* A write of 2 over a 1 that is answered as told, once; what it came to, and
 * what stands on the LUN then. */
static int
write_answered(struct host *h, const char *answer)
{
    int err;

    assert_int_equal(write_byte(h, 0, 1), 0);
    array_do("rule op=write count=1 do=no %s", answer);
    err = write_byte(h, 0, 2);
    if (!err && array_byte(1, 0) != 2)
        fail_msg("%s: acknowledged, and not on the LUN", answer);
    return err;
}

/* SPC-4 4.5.5: such sense data is about an earlier command, and the one that it
 * comes with was not carried out. */
static void
test_write_with_a_deferred_error_is_sent_again(void **state)
{
    static const char *const answers[] = {
        "sense=1/17/01 format=71", "sense=1/17/01 format=73",
        "sense=3/0c/00 format=71", "sense=3/0c/00 format=73",
        "sense=4/44/00 format=71"};
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++)
        if (write_answered(&h, answers[i]) != 0)
            fail_msg("%s: not sent again", answers[i]);
    assert_int_equal(host_down(&h), 0);
}

static void
test_read_with_a_deferred_error_has_its_own_data(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(write_byte(&h, BLOCK, 2), 0);
    for (unsigned i = 0; i < 8; i++) {
        array_do("rule op=read count=1 sense=1/17/01 format=71 residual=0");
        assert_int_equal(read_byte(&h, (uint64_t)(i % 2) * BLOCK),
                         (int)(1 + i % 2));
    }
    assert_int_equal(host_down(&h), 0);
}

static void
test_write_without_sense_is_not_acknowledged(void **state)
{
    static const char *const answers[] = {"sense=none", "sense=0/00/00",
                                          "sense=0/00/00 format=72"};
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++)
        write_answered(&h, answers[i]);
    assert_int_equal(host_down(&h), 0);
}

static void
test_short_write_is_sent_again(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("rule op=write count=1 residual=512");
    assert_int_equal(write_byte(&h, 0, 2), 0);
    assert_int_equal(array_byte(1, BLOCK - 1), 2);
    array_do("rule op=write residual=512");
    assert_int_not_equal(write_byte(&h, 0, 3), 0);
    host_down(&h);
}

/* WRITE SAME, or plain writes: the array takes both. */
static void
test_zeroes_are_there_when_they_are_told(void **state)
{
    static const char *const answers[] = {
        "sense=1/17/01 format=71", "sense=0/00/00", "sense=none",
        "status=good residual=512", "sense=b/44/00"};
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
        int err;

        assert_int_equal(write_byte(&h, 0, 1), 0);
        array_do("rule name=same op=same count=1 do=no %s", answers[i]);
        array_do("rule name=same op=write count=1 do=no %s", answers[i]);
        err = run_io(&h, make_io(&h, LUN_ZERO, 0, BLOCK));
        array_do("forget same");
        if (err || array_byte(1, 0) != 0)
            fail_msg("%s: error %d, and %d is there", answers[i], err,
                     array_byte(1, 0));
    }
    assert_int_equal(host_down(&h), 0);
}

/* Its block limits have an unmap granularity of 42 MiB. */
static void
test_trims_are_cut_as_the_array_asks(void **state)
{
    struct host h;

    (void)state;
    array_do("rule op=12 sa=1 data=28:00015000");
    host_up(&h, 1, 2);
    assert_int_equal(lun_pieces(h.lun, LUN_TRIM).unit, 42 << 20);
    assert_int_equal(host_down(&h), 0);
}

/* ---- what a flush makes durable ----------------------------------------- */

/* As plugin and proxy answer a client's flush. */
static int
flush(struct host *h)
{
    struct flushes *f = lun_flushes(h->lun);
    struct flush_client client = {0};
    struct flush x;
    int err, heard;

    flushes_join(f, &client);
    flushes_begin(f, &x, &client);
    err = run_io(h, make_io(h, LUN_FLUSH, 0, 0));
    heard = flushes_end(f, &x, !err);
    flushes_leave(f, &client, false);
    return err ? err : heard;
}

/* What the array answers to the first of two, which writes nothing.  "Flushed"
 * has to be true, whichever of them says it. */
static void
test_flush_is_believed_only_when_it_was_done(void **state)
{
    static const char *const answers[] = {"sense=1/17/01 format=71",
                                          "sense=0/00/00 format=73",
                                          "sense=none", "sense=0/00/00"};
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
        assert_int_equal(write_byte(&h, 0, 1), 0);
        assert_int_equal(flush(&h), 0);
        assert_int_equal(write_byte(&h, 0, 2), 0);
        array_do("rule op=flush count=1 do=no %s", answers[i]);
        if (flush(&h) != 0)
            continue;
        array_do("lose cache");
        if (array_byte(1, 0) != 2)
            fail_msg("%s: flushed, and not on the LUN", answers[i]);
    }
    assert_int_equal(host_down(&h), 0);
}

static void
test_communication_failure_fails_a_flush_only_on_lio(void **state)
{
    struct host h;

    (void)state;
    for (int lio = 0; lio < 2; lio++) {
        array_do("set vendor %s", lio ? "LIO-ORG" : "OTHER");
        host_up(&h, 1, 2);
        array_do("rule op=flush do=no sense=2/08/00");
        assert_int_equal(flush(&h), lio ? -EIO : -EBUSY); /* to be repeated */
        assert_int_equal(host_down(&h), 0);
    }
}

/* The array has given the data up: to ask again would hide that. */
static void
test_flush_that_failed_once_is_an_error(void **state)
{
    static const char *const answers[] = {"sense=3/0c/00", "sense=4/44/00",
                                          "sense=3/0c/00 format=71",
                                          "sense=4/44/00 format=73"};
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
        array_do("rule op=flush count=1 do=no %s", answers[i]);
        if (flush(&h) == 0)
            fail_msg("%s: said to be flushed", answers[i]);
        if (flush(&h) != 0)
            fail_msg("%s: told twice", answers[i]);
    }
    assert_int_equal(host_down(&h), 0);
}

/* A deferred error with another command's answer: the write that was
 * acknowledged before never gets to the medium. */
static void
test_write_lost_from_the_cache_fails_the_next_flush(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("lose cache");
    array_do("rule op=read count=1 sense=3/0c/00 format=71");
    assert_int_equal(read_byte(&h, BLOCK), 0);
    assert_int_not_equal(flush(&h), 0);
    assert_int_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
}

static void
test_lost_cache_is_reported_without_a_mode_page(void **state)
{
    struct host h;

    (void)state;
    array_do("rule op=mode sense=b/00/00");
    host_up(&h, 1, 2);
    assert_int_equal(status_of(&h).view.cache, VIEW_CACHE_UNKNOWN);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    array_do("lose cache");
    array_do("attention 29/01");
    assert_int_not_equal(flush(&h), 0);
    assert_int_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
}

/* The flush that is sent in its place succeeds. */
static void
test_failure_of_an_abandoned_flush_is_kept(void **state)
{
    struct host h;
    struct lun_io *io;

    (void)state;
    host_up(&h, 1, 2);
    array_do("rule name=slow op=flush count=1 hold=after sense=3/0c/00");
    io = make_io(&h, LUN_FLUSH, 0, 0);
    lun_submit(h.q, io);
    array_await_held("slow", 1);
    lun_abandon(io);
    array_do("release");
    await(&h, st.inflight == 0);
    assert_int_equal(flush(&h), -ENODATA);
    assert_int_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
}

/* Only new sessions are greeted.  A power-on that answers the probe of a live
 * session is a real one. */
static void
power_on(struct host *h, const char *sessions)
{
    for (const char *n = sessions; *n; n++)
        san_mute(*n - '0');
    await(h, st.paths_good == 2 - strlen(sessions));
    for (const char *n = sessions; *n; n++)
        array_do("rule name=greeting op=ready port=%d sense=6/29/01 count=1",
                 *n - '1');
    san_heal();
    await(h, st.paths_good == 2);
    array_do("forget greeting");
    assert_int_equal(lun_register(h->lun, soon()), 0);
}

/* Some arrays greet every new session so. */
static void
test_power_on_fails_a_flush_if_writes_may_be_lost(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    power_on(&h, "23");
    assert_int_equal(flush(&h), 0);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    power_on(&h, "2");
    assert_int_equal(flush(&h), 0);
    assert_int_equal(write_byte(&h, 0, 2), 0);
    power_on(&h, "23");
    assert_int_not_equal(flush(&h), 0);
    assert_int_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
}

/* The controllers reboot one after the other. */
static void
test_a_busy_mode_page_does_not_invent_a_cache(void **state)
{
    struct host h;

    (void)state;
    array_do("set cached 1 off");
    host_up(&h, 1, 2);
    array_do("rule op=mode status=busy");
    power_on(&h, "2");
    assert_int_equal(write_byte(&h, 0, 1), 0);
    power_on(&h, "3");
    power_on(&h, "2");
    assert_int_equal(flush(&h), 0);
    assert_int_equal(status_of(&h).view.cache, VIEW_CACHE_NONE);
    assert_int_equal(host_down(&h), 0);
}

static void
restart(struct host *h)
{
    assert_int_equal(host_down(h), 0);
    array_do("rule name=greeting op=ready sense=6/29/01 count=2");
    host_up(h, 1, 2);
    array_do("forget greeting");
}

static void
test_power_on_fails_a_flush_of_the_predecessors_writes(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    restart(&h);
    power_on(&h, "23");
    assert_int_not_equal(flush(&h), 0);
    assert_int_equal(write_byte(&h, 0, 2), 0);
    restart(&h); /* a greeting alone */
    assert_int_equal(flush(&h), 0);
    restart(&h); /* all is flushed */
    power_on(&h, "23");
    assert_int_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
}

static void
test_power_loss_before_the_first_login_fails_one_flush(void **state)
{
    struct host h;
    struct host proxy;
    struct lun_options opt;

    (void)state;
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(host_down(&h), 0);
    usleep(20000); /* more than the precision of file times */
    opt = host_options(&proxy, 1, "iscsi://127.0.0.2,127.0.0.3/" SAN_IQN "/1");
    opt.process = "proxy";
    opt.rundir = opt.statedir;
    host_open(&proxy, &opt);
    await(&proxy, st.paths_good == 2);
    power_on(&proxy, "23");
    host_up(&h, 1, 2);
    assert_int_not_equal(flush(&h), 0);
    assert_int_equal(write_byte(&h, 0, 2), 0);
    restart(&h); /* that loss was reported */
    assert_int_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
    assert_int_equal(host_down(&proxy), 0);
}

/* The proxy's first new session is on a path that was down before the writes. */
static void
test_power_loss_is_dated_by_the_last_path(void **state)
{
    struct host h;
    struct host proxy;
    struct lun_options opt;

    (void)state;
    host_up(&h, 1, 2);
    opt = host_options(&proxy, 1, "iscsi://127.0.0.2,127.0.0.3/" SAN_IQN "/1");
    opt.process = "proxy";
    opt.rundir = opt.statedir;
    host_open(&proxy, &opt);
    await(&proxy, st.paths_good == 2);
    san_mute(2);
    await(&proxy, st.paths_good == 1);
    await(&h, st.paths_good == 1);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    assert_int_equal(host_down(&h), 0);
    usleep(20000); /* more than the precision of file times */
    assert_int_equal(lun_look(proxy.lun, &(bool){}, soon()), 0);
    san_mute(3);
    await(&proxy, st.paths_good == 0);
    array_do("rule name=late optional=yes op=login port=2 response=0301");
    array_do("rule name=greeting op=ready port=1 sense=6/29/01 count=1");
    san_heal();
    await(&proxy, st.paths_good == 1);
    array_do("rule name=greeting op=ready port=2 sense=6/29/01 count=1");
    array_do("forget late");
    await(&proxy, st.paths_good == 2);
    host_up(&h, 1, 2);
    assert_int_not_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
    assert_int_equal(host_down(&proxy), 0);
}

static void
test_power_on_that_another_process_has_seen_fails_a_flush(void **state)
{
    struct host h;
    struct lun_options opt;
    struct lun *proxy;

    (void)state;
    opt = host_options(&h, 1, "iscsi://127.0.0.2/" SAN_IQN "/1");
    opt.rundir = opt.statedir;
    host_open(&h, &opt);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    assert_int_equal(write_byte(&h, 0, 1), 0);
    san_mute(2);
    await(&h, st.paths_good == 0);
    array_do("rule op=ready port=2 sense=6/29/01 count=1");
    opt.process = "proxy";
    opt.device = "iscsi://127.0.0.3/" SAN_IQN "/1";
    proxy = lun_create(&opt);
    await(&(struct host){.lun = proxy}, st.paths_good == 1);
    lun_destroy(proxy, soon());
    san_heal();
    await(&h, st.paths_good == 1);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    assert_int_not_equal(flush(&h), 0);
    assert_int_equal(flush(&h), 0);

    assert_int_equal(write_byte(&h, 0, 2), 0); /* that report is old now */
    san_mute(2);
    await(&h, st.paths_good == 0);
    san_heal();
    await(&h, st.paths_good == 1);
    assert_int_equal(lun_register(h.lun, soon()), 0);
    assert_int_equal(flush(&h), 0);
    assert_int_equal(host_down(&h), 0);
}

/* The buffer holds the data of the write. */
static void
test_read_with_a_target_failure_has_its_own_data(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    assert_int_equal(write_byte(&h, BLOCK, 83), 0);
    array_do("rule op=read count=1 response=01");
    assert_int_equal(read_byte(&h, 0), 0);
    array_do("rule op=read response=01");
    assert_int_equal(read_byte(&h, 0), -EBUSY);
    assert_int_equal(host_down(&h), 0);
}

/* A VM may write and flush as often as it likes. */
static void
test_lost_writes_do_not_fill_the_log(void **state)
{
    struct host h;

    (void)state;
    host_up(&h, 1, 2);
    told = 0;
    for (unsigned i = 0; i < 100; i++) {
        array_do("forget all");
        array_do("rule op=read count=1 sense=3/0c/00 format=71");
        assert_int_equal(read_byte(&h, BLOCK), 0);
        assert_int_not_equal(flush(&h), 0);
    }
    assert_in_range(told, 1, 40);
    assert_int_equal(host_down(&h), 0);
}

/* ---- an abort that is none ---------------------------------------------- */

/* A LIO under its user's own vendor name, of before Linux 6.1: PREEMPT AND
 * ABORT ends the commands of the reservation's holder only. */
static void
test_partial_abort_leaves_no_ghost(void **state)
{
    struct host a;
    struct host b;
    struct lun_io *io;

    (void)state;
    array_do("set vendor ACME");
    array_do("set id 1 60014050000000000000000000000001");
    host_up(&b, 2, 2); /* makes the reservation */
    host_up(&a, 1, 2);
    array_do("rule op=pr-out sa=5 abort=holder");
    array_do("rule name=stuck op=write hold=before count=1");
    io = make_io(&a, LUN_WRITE, 0, BLOCK);
    memset(io->data, 1, BLOCK);
    lun_submit(a.q, io);
    array_await_held("stuck", 1);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_int_equal(write_byte(&b, 0, 2), 0);
    array_do("release");
    assert_int_equal(array_byte(1, 0), 2);
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_int_equal(host_down(&a), 0);
    assert_int_equal(host_down(&b), 0);
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        array_test(test_write_with_a_deferred_error_is_sent_again),
        array_test(test_read_with_a_deferred_error_has_its_own_data),
        array_test(test_write_without_sense_is_not_acknowledged),
        array_test(test_short_write_is_sent_again),
        array_test(test_zeroes_are_there_when_they_are_told),
        array_test(test_trims_are_cut_as_the_array_asks),
        array_test(test_flush_is_believed_only_when_it_was_done),
        array_test(test_communication_failure_fails_a_flush_only_on_lio),
        array_test(test_flush_that_failed_once_is_an_error),
        array_test(test_write_lost_from_the_cache_fails_the_next_flush),
        array_test(test_lost_cache_is_reported_without_a_mode_page),
        array_test(test_failure_of_an_abandoned_flush_is_kept),
        array_test(test_power_on_fails_a_flush_if_writes_may_be_lost),
        array_test(test_a_busy_mode_page_does_not_invent_a_cache),
        array_test(test_power_on_fails_a_flush_of_the_predecessors_writes),
        array_test(test_power_loss_before_the_first_login_fails_one_flush),
        array_test(test_power_loss_is_dated_by_the_last_path),
        array_test(test_read_with_a_target_failure_has_its_own_data),
        array_test(test_power_on_that_another_process_has_seen_fails_a_flush),
        array_test(test_lost_writes_do_not_fill_the_log),
        array_test(test_partial_abort_leaves_no_ghost),
    };

    (void)argc;
    return array_tests("array_answers", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
