/* SPDX-License-Identifier: BSD-3-Clause */
/* The writes of a device whose flushes Linux drops: plugin/front/through.h. */
#include "tests/unit/plugin/io/request_parts.h"

#include <limits.h>
#include <stdio.h>

#include "plugin/front/clients.h"
#include "plugin/front/door.h"
#include "plugin/front/through.h"
#include "plugin/io/loop.h"
#include "tests/unit/eventually.h"

static void
mark(enum view_cache cache)
{
    flushes_note_device(&t.flushes, &t.client);
    flushes_set_cache(&t.flushes, cache);
    t.client.mark = FLUSH_MARKED;
}

static void
test_through_write_is_unchanged_without_a_cache(void **)
{
    ROUTES(GATE_LOCAL);
    mark(VIEW_CACHE_NONE);
    assert_int_equal(run(LUN_WRITE, 0, KiB), 0);
    assert_int_equal(t.nios, 1);
    assert_int_equal(t.ios[0].flags, 0);
}

static void
test_through_write_and_zero_get_fua_if_there_may_be_a_cache(void **)
{
    ROUTES(GATE_LOCAL);
    mark(VIEW_CACHE_UNKNOWN);
    assert_int_equal(run(LUN_WRITE, 0, KiB), 0);
    assert_int_equal(run(LUN_ZERO, 0, KiB), 0);
    assert_int_equal(t.nios, 2);
    assert_int_equal(t.ios[0].flags, LUN_FUA);
    assert_int_equal(t.ios[1].flags, LUN_FUA);
}

static void
test_through_write_waits_for_an_inherited_suspension(void **)
{
    mark(VIEW_CACHE_NONE);
    assert_false(flushes_are_troubled(&t.flushes, &t.client));
    flushes_inherit(&t.flushes, (struct flush_state){.suspended = true});
    assert_true(flushes_are_troubled(&t.flushes, &t.client));
}

static void
test_through_fua_ends_with_the_first_flush_after_the_removal(void **)
{
    ROUTES(GATE_LOCAL);
    mark(VIEW_CACHE_VOLATILE);
    assert_int_equal(run(LUN_FLUSH, 0, 0), 0);
    assert_int_equal(t.client.mark, FLUSH_MARKED);
    t.client.mark = FLUSH_MARKED_UNTIL_FLUSH;
    assert_int_equal(run(LUN_WRITE, 0, KiB), 0);
    assert_int_equal(run(LUN_FLUSH, 0, 0), 0);
    assert_int_equal(run(LUN_WRITE, 0, KiB), 0);
    assert_int_equal(t.nios, 4);
    assert_int_equal(t.ios[1].flags, LUN_FUA);
    assert_int_equal(t.ios[3].flags, 0);
}

static int answer;

static void
answered(struct loop_request *, int e)
{
    answer = e;
}

/* The host sees these states before, during and at the end of a write. */
static void
write_through_changes(enum view_cache before, enum view_cache after)
{
    struct loop *l = loop_create(router, 0);
    struct loop_request r = {.request = {.op = LUN_WRITE,
                                         .count = KiB,
                                         .data = buffer,
                                         .client = &t.client},
                             .done = answered};

    ROUTES(GATE_LOCAL);
    ANSWERS({}, {.error = -ENOSPC});
    mark(before);
    loop_submit(l, &r);
    flushes_set_cache(&t.flushes, VIEW_CACHE_NONE);
    flushes_set_cache(&t.flushes, after);
    for (answer = 1; answer == 1;)
        loop_turn(l, 0);
    loop_destroy(l);
    assert_int_equal(t.ios[1].op, LUN_FLUSH);
    assert_int_equal(answer, -ENOSPC);
}

static void
test_through_write_in_flight_gets_the_answer_of_a_flush(void **)
{
    write_through_changes(VIEW_CACHE_NONE, VIEW_CACHE_UNKNOWN);
}

static void
test_through_write_is_flushed_if_its_fua_may_have_been_dropped(void **)
{
    write_through_changes(VIEW_CACHE_UNKNOWN, VIEW_CACHE_UNKNOWN);
}

static void
test_through_one_write_reports_a_failed_flush(void **)
{
    ROUTES(GATE_LOCAL);
    mark(VIEW_CACHE_NONE);
    flushes_lose(&t.flushes, -EIO);
    assert_int_equal(run(LUN_WRITE, 0, KiB), -EIO);
    assert_int_equal(run(LUN_WRITE, 0, KiB), 0);
    assert_false(flushes_owed(&t.flushes, &t.client));
}

static bool
removal_is_requested(const char *rundir)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, THROUGH_REQUEST_FILE, rundir, getpid());
    return access(path, F_OK) == 0;
}

static struct flush_client *
join(enum through_client kind)
{
    struct flush_client *c = clients_join(getpid());

    assert_int_equal(through_note_client(c, kind), 0);
    return c;
}

/* The last test, because the thread cannot start again.  A session that drops flushes
 * must not get the one that counts. */
static void
test_through_mark_ends_only_after_a_real_flush_and_its_removal(void **)
{
    char rundir[] = "/tmp/test_through.XXXXXX";
    char path[sizeof rundir + 16];
    struct flush_client *clients[5];

    assert_non_null(mkdtemp(rundir));
    snprintf(path, sizeof path, "%s/flushes", rundir);
    t.limits.skips_flushes = true;
    ROUTES(GATE_PEER, GATE_LOCAL);
    flushes_set_cache(&t.flushes, VIEW_CACHE_NONE);
    assert_true(door_shut(0));
    door_open(router);
    clients_init(&t.flushes, path);
    through_init(rundir);
    through_join_lun(&t.flushes);
    clients[0] = join(THROUGH_UNMARKED);
    clients[1] = join(THROUGH_OTHER);
    clients[2] = join(THROUGH_MARKED);
    assert_int_equal(clients[0]->mark, FLUSH_MARKED);
    assert_int_equal(clients[1]->mark, FLUSH_UNMARKED);

    flushes_set_cache(&t.flushes, VIEW_CACHE_VOLATILE);
    usleep(200000); /* a wrong flush would come at once */
    assert_false(removal_is_requested(rundir));
    clients[3] = join(THROUGH_REMOVED);
    assert_int_equal(clients[2]->mark, FLUSH_MARKED);

    gate_hold(&t.gate);
    eventually(gate_drain(&t.gate, 0));
    open_next();
    eventually(removal_is_requested(rundir));
    clients[4] = join(THROUGH_REMOVED);
    through_stop();
    assert_int_equal(clients[2]->mark, FLUSH_MARKED_UNTIL_FLUSH);
    assert_int_equal(t.ios[0].op, LUN_FLUSH);
    assert_int_equal(t.ncommands, 0);

    for (size_t i = 0; i < 5; i++)
        clients_leave(clients[i]);
    clients_fini();
    assert_int_equal(rmdir(rundir), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_through_write_is_unchanged_without_a_cache),
        TEST(test_through_write_and_zero_get_fua_if_there_may_be_a_cache),
        TEST(test_through_write_in_flight_gets_the_answer_of_a_flush),
        TEST(test_through_write_is_flushed_if_its_fua_may_have_been_dropped),
        TEST(test_through_one_write_reports_a_failed_flush),
        TEST(test_through_fua_ends_with_the_first_flush_after_the_removal),
        TEST(test_through_write_waits_for_an_inherited_suspension),
        TEST(test_through_mark_ends_only_after_a_real_flush_and_its_removal),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
