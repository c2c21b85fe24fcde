/* SPDX-License-Identifier: BSD-3-Clause */
/* Fencing a single path of a multipath device. */
#include "tests/unit/lun/block/key/map_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"
#include "tests/unit/moved_clock.h"

static struct lun *
on_proven_array(const char *name, enum kept_abort aborts)
{
    const struct lun_array array = {"OTHER", "DISK", ""};
    struct lun *l = process(name, false);

    fake.stranger = true;
    assert_int_equal(
        kept_write(fixture_options("").statedir, &array, true, aborts), 0);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    return l;
}

static struct lun *
with_failed_path(void)
{
    struct lun *l = on_proven_array("one", KEPT_ABORT_PATH_FENCE);

    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    return l;
}

static struct lun_io *
start_write(struct lun *l, unsigned takes_ms)
{
    struct lun_io *io = lun_io_get(lun_queue_create(l), 0);

    lun_io_set(io, &(struct lun_command){.op = LUN_ZERO, .count = ZERO_BYTES},
               status_of(l).registration_no);
    writes_take_ms = takes_ms;
    lun_submit(io->queue, io);
    return io;
}

static void
succeeds(struct lun_io *io)
{
    struct lun_queue *q = io->queue;

    assert_int_equal(lun_reap(q, &io, 1, soon()), 1);
    assert_int_equal(io->error, 0);
    lun_io_put(io);
    lun_queue_destroy(q);
}

static void
release_aborts(void)
{
    LOCKED(&fake.lock, fake.hold_aborts = false;
           pthread_cond_broadcast(&fake.moved));
}

static void
test_slow_write_fences_the_failed_path_once(void **state)
{
    struct lun *other = on_proven_array("two", KEPT_ABORT_PATH_FENCE);
    struct lun *l = with_failed_path();
    unsigned sent = fake.registers;

    (void)state;
    succeeds(start_write(l, 1000));
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    succeeds(start_write(other, 1000));
    assert_int_equal(fake.registers, sent + 2);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets_sent, 0);
    assert_int_equal(lun_check_registration(other, soon()), 0);
    lun_destroy(other, soon());
    lun_destroy(l, soon());
}

static void
sends_no_register(struct lun *l)
{
    unsigned sent = fake.registers;

    succeeds(start_write(l, 1000));
    assert_int_equal(fake.registers, sent);
    lun_destroy(l, soon());
}

static void
test_path_fence_needs_a_failed_path_the_option_and_a_proof(void **state)
{
    (void)state;
    sends_no_register(on_proven_array("one", KEPT_ABORT_PATH_FENCE));
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    sends_no_register(on_proven_array("no-path-fence", KEPT_ABORT_PATH_FENCE));
    sends_no_register(on_proven_array("one", KEPT_ABORT_USUAL));
}

static void
test_refused_path_fence_is_repeated_without_a_reset(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.refuses_abort = true;
    succeeds(start_write(l, 1000));
    eventually(LOCKED(&fake.lock, fake.keys[1]) == status_of(l).key);
    assert_true(status_of(l).unfenced_path);
    LOCKED(&fake.lock, fake.refuses_abort = false);
    moved_ms += 30000;
    eventually(!status_of(l).unfenced_path);
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.preempts + fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static void
test_unfenced_path_is_reported_until_it_returns(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.refuses_abort = true;
    assert_false(status_of(l).unfenced_path);
    succeeds(start_write(l, 1000));
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_true(status_of(l).unfenced_path);
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), 0);
    eventually(!status_of(l).unfenced_path);
    lun_destroy(l, soon());
}

static void
test_host_fences_a_peer_during_its_own_path_fence(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.keys[1] = key_twin(fake.keys[1]);
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.resets_sent, 0);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    lun_destroy(l, soon());
}

static void
test_hung_path_fence_is_waited_for_only_briefly(void **state)
{
    struct lun *l = with_failed_path();
    struct lun_io *io;

    (void)state;
    fake.hold_aborts = true;
    io = start_write(l, 1000);
    eventually(LOCKED(&fake.lock, fake.aborts) == 1);
    assert_int_equal(lun_reap(io->queue, &io, 1, 0), 0);
    moved_ms += 3000;
    succeeds(io);
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_int_equal(lun_refresh_keys(l, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    assert_true(status_of(l).unfenced_path);
    release_aborts();
    eventually(LOCKED(&fake.lock, fake.keys[1]) == status_of(l).key);
    eventually(!status_of(l).unfenced_path);
    lun_destroy(l, soon());
}

static void
test_path_fence_does_not_undo_the_fence_of_the_host(void **state)
{
    struct lun *l = with_failed_path();
    struct lun_io *io;

    (void)state;
    fake.hold_aborts = true;
    io = start_write(l, 1000);
    eventually(LOCKED(&fake.lock, fake.aborts) == 1);
    lun_queue_destroy(io->queue);
    assert_int_equal(status_of(l).orphans, 1);
    LOCKED(&fake.lock, fake.keys[1] = 0);
    release_aborts();
    eventually(status_of(l).orphans == 0);
    assert_int_equal(fake.keys[1], 0);
    lun_destroy(l, soon());
}

/* No key survives on the LUN, as when all hosts do this at once. */
static void
test_fenced_path_returns_without_a_reset(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    succeeds(start_write(l, 1000));
    fake_sysfs_put("class/block/sdb/device/state", "running");
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.keys[2], status_of(l).key);
    assert_int_equal(lun_refresh_keys(l, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static void
test_other_process_notices_the_new_epoch_without_a_command(void **state)
{
    struct lun *l = beside_another_host(), *other = process("other", false);

    (void)state;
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

static void
test_write_that_is_repeated_on_a_fenced_path_owes_a_fence(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    succeeds(start_write(l, 1000));
    fake_sysfs_put("class/block/sdb/device/state", "running");
    fake_sysfs_put("class/block/sda/device/state", "transport-offline");
    writes_take_ms = 1000;
    fail_a_write(l, EBADE);
    serves_with_new_key(l, fake.keys[1], 2, 0);
}

static void
test_path_that_failed_with_the_twin_is_fenced(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.keys[2] = key_twin(fake.keys[1]);
    succeeds(start_write(l, 1000));
    assert_int_equal(fake.keys[1], status_of(l).key);
    assert_int_equal(fake.keys[2], 0);
    lun_destroy(l, soon());
}

static void
test_fenced_path_costs_the_fence_of_the_old_key_no_reset(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    succeeds(start_write(l, 1000));
    fail_a_write(l, EIO);
    resumes_without_a_command(l);
}

static void
test_path_fence_with_a_lost_answer_proves_nothing(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.dying = 1;
    succeeds(start_write(l, 1000));
    fail_a_write(l, EIO);
    serves_with_new_key(l, fake.keys[1], 1, 1);
}

static void
test_blocked_path_is_not_fenced(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "blocked");
    sends_no_register(l);
}

static void
test_first_write_of_a_process_has_the_path_fence(void **state)
{
    struct lun *other = with_failed_path(), *l = process("new", false);

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    succeeds(start_write(l, 1000));
    assert_int_equal(fake.keys[2], 0);
    lun_destroy(l, soon());
    lun_destroy(other, soon());
}

static void
test_fenced_host_reports_no_unfenced_path(void **state)
{
    struct lun *l = with_failed_path();

    (void)state;
    fake.keys[1] = fake.keys[2] = 0;
    succeeds(start_write(l, 1000));
    assert_false(status_of(l).unfenced_path);
    lun_destroy(l, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_slow_write_fences_the_failed_path_once),
        test(test_path_fence_needs_a_failed_path_the_option_and_a_proof),
        test(test_refused_path_fence_is_repeated_without_a_reset),
        test(test_unfenced_path_is_reported_until_it_returns),
        test(test_host_fences_a_peer_during_its_own_path_fence),
        test(test_hung_path_fence_is_waited_for_only_briefly),
        test(test_path_fence_does_not_undo_the_fence_of_the_host),
        test(test_fenced_path_returns_without_a_reset),
        test(test_other_process_notices_the_new_epoch_without_a_command),
        test(test_write_that_is_repeated_on_a_fenced_path_owes_a_fence),
        test(test_path_that_failed_with_the_twin_is_fenced),
        test(test_fenced_path_costs_the_fence_of_the_old_key_no_reset),
        test(test_path_fence_with_a_lost_answer_proves_nothing),
        test(test_blocked_path_is_not_fenced),
        test(test_first_write_of_a_process_has_the_path_fence),
        test(test_fenced_host_reports_no_unfenced_path),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
