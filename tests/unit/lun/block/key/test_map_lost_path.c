/* SPDX-License-Identifier: BSD-3-Clause */
/* A write that dm-multipath may have repeated on another path. */
#include "tests/unit/lun/block/key/map_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"
#include "tests/unit/moved_clock.h"

static struct lun *
registered(const char *name)
{
    struct lun *l = process(name, false);

    fake.stranger = true;
    assert_int_equal(lun_register(l, soon()), 0);
    return l;
}

/* sdb gets that state while the write is in flight, or a moment before. */
static struct lun_io
slow_write(struct lun *l, const char *state)
{
    struct lun_queue *q = lun_queue_create(l);
    struct lun_io *io = lun_io_get(q, 0);
    struct lun_io result = {};

    lun_io_set(io, &(struct lun_command){.op = LUN_ZERO, .count = ZERO_BYTES},
               status_of(l).registration_no);
    writes_take_ms = 4000;
    fake_sysfs_put("class/block/sdb/device/state", state);
    lun_submit(q, io);
    assert_int_equal(lun_reap(q, &io, 1, soon() + 4000), 1);
    result.error = io->error;
    result.ended = io->ended;
    lun_io_put(io);
    lun_queue_destroy(q);
    return result;
}

static void
test_write_on_a_lost_path_is_not_acknowledged_before_its_fence(void **)
{
    struct lun *l = registered("one");
    uint64_t key = status_of(l).key;
    struct lun_io io = slow_write(l, "transport-offline");

    assert_int_equal(io.error, -EBADE);
    assert_false(io.ended);
    assert_false(status_of(l).writes_over);
    assert_int_equal(status_of(l).held_total, 1);
    serves_with_new_key(l, key, 1, 0);
}

static void
test_slow_write_passes_while_no_path_is_lost(void **)
{
    struct lun *l = registered("one");

    assert_int_equal(slow_write(l, "running").error, 0);
    assert_int_equal(slow_write(l, "blocked").error, 0);
    assert_int_equal(status_of(l).held_total, 0);
    lun_destroy(l, soon());
}

static void
test_without_path_fence_the_write_passes(void **)
{
    struct lun *l = registered("no-path-fence");

    assert_int_equal(slow_write(l, "transport-offline").error, 0);
    lun_destroy(l, soon());
}

static void
test_other_process_notices_the_new_epoch_without_a_command(void **)
{
    struct lun *l = beside_another_host(), *other = process("other", false);

    assert_int_equal(lun_register(other, soon()), 0);
    lun_check_epoch(other);
    assert_int_equal(status_of(other).registration, LUN_REGISTERED);
    assert_int_not_equal(
        epoch_next(fixture_options("").statedir, fixture_options("").name), 0);
    lun_check_epoch(other);
    assert_int_equal(status_of(other).registration, LUN_FENCED);
    lun_destroy(other, soon());
    lun_destroy(l, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_write_on_a_lost_path_is_not_acknowledged_before_its_fence),
        test(test_slow_write_passes_while_no_path_is_lost),
        test(test_without_path_fence_the_write_passes),
        test(test_other_process_notices_the_new_epoch_without_a_command),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
