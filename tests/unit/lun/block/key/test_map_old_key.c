/* SPDX-License-Identifier: BSD-3-Clause */
/* Fencing a host's own old keys on a multipath device. */
#include "tests/unit/lun/block/key/map_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"
#include "tests/unit/moved_clock.h"

/* ---- a host's own old key ----------------------------------------- */

static void
test_proxy_fences_its_old_key_after_a_failed_write(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");

    (void)state;
    serves_with_new_key(l, fake.keys[1], 1, 0);
}

static void
test_proxy_whose_paths_all_work_resumes_with_its_key(void **state)
{
    struct lun *l = proxy_with_failed_write("running");

    (void)state;
    resumes_without_a_command(l);
}

/* That host's abort may still be waiting for the write. */
static void
test_proxy_resets_if_another_host_took_the_dead_paths_key(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    fake.holder = fake.keys[3];
    fake.keys[1] = fake.keys[2] = 0;
    fake.generation++;
    serves_with_new_key(l, old, 0, 1);
}

static void
test_proxy_resets_if_linux_has_removed_that_path_too(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    fake.holder = fake.keys[3];
    fake.keys[1] = fake.keys[2] = 0;
    fake.generation++;
    serves_with_new_key(l, old, 0, 1);
}

/* The reset waits for the write.  No process of the host writes meanwhile. */
static void
test_proxy_waits_for_its_own_fence_over_several_tries(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];
    struct hostlock plugin;

    (void)state;
    fake.refuses_abort = fake.hold_resets = true;
    do
        assert_int_equal(lun_register(l, clock_ms() + 100), -ETIMEDOUT);
    while (LOCKED(&fake.lock, fake.resets_sent) == 0);
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
    assert_int_equal(lun_register(l, clock_ms() + 100), -ETIMEDOUT);
    assert_int_equal(hostlock_open(&plugin, fixture_dir, NULL, "vm1", NULL), 0);
    assert_int_equal(hostlock_shared(&plugin, 0), -ETIMEDOUT);
    assert_false(key_is_ordinary(LOCKED(&fake.lock, fake.keys[1])));
    assert_true(status_of(l).aborting);
    hostlock_close(&plugin);
    end_reset(false);
    serves_with_new_key(l, old, 0, 1);
}

static void
test_successor_of_a_proxy_fences_the_key_that_it_finds(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");

    (void)state;
    assert_true(status_of(l).spoiled);
    lun_destroy(l, soon());
    serves_with_new_key(process("proxy", true), fake.keys[1], 1, 0);
}

/* Each new key pauses the host's VMs. */
static void
test_successor_that_finds_no_key_registers_once(void **state)
{
    struct lun *l = process("proxy", true);
    uint32_t before = fake.generation;

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.generation - before, 2); /* one for each path */
    lun_destroy(l, soon());
}

static void
test_plugins_share_one_fence_of_the_old_key(void **state)
{
    struct lun *first = with_failed_write("one");
    struct lun *second = with_failed_write("two");
    uint64_t old = fake.keys[1];

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    serves_with_new_key(first, old, 1, 0);
    serves_with_new_key(second, old, 1, 0);
}

/* An ordinary failback, over one of two paths. */
static void
test_fence_that_a_peer_confirmed_is_not_repeated(void **state)
{
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    lun_note_fence(l, LUN_FENCE_REQUESTED);
    assert_true(status_of(l).spoiled);
    fake.keys[1] = fake.keys[2] = 0;
    lun_note_fence(l, LUN_FENCE_CONFIRMED);
    serves_with_new_key(l, old, 0, 0);
}

static void
test_key_is_replaced_after_a_fence_was_requested(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    lun_note_fence(l, LUN_FENCE_REQUESTED);
    serves_with_new_key(l, fake.keys[1], 0, 0);
}

static void
test_crash_with_all_paths_working_pauses_no_other_process(void **state)
{
    struct lun *other = beside_another_host();
    struct lun *l = process("crashed", true);

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).registration, LUN_REGISTERED);
    assert_int_equal(lun_check_registration(other, soon()), 0);
    lun_destroy(l, soon());
    lun_destroy(other, soon());
}

static void
test_successor_fences_a_session_that_was_replaced(void **state)
{
    (void)state;
    lun_destroy(beside_another_host(), soon());
    fake.keys[4] = fake.keys[2];
    fake.keys[2] = 0;
    serves_with_new_key(process("crashed", true), fake.keys[1], 1, 0);
}

/* The mark, if there is one, is that of an earlier boot.  sdb is not back. */
static void
reboot_after(struct lun *l)
{
    glob_t marks;

    lun_destroy(l, soon());
    if (glob(fixture_path("*.boot"), 0, NULL, &marks) == 0)
        assert_int_equal(
            rename(marks.gl_pathv[0], fixture_path("vm1@gone.1234.boot")), 0);
    globfree(&marks);
    fake_sysfs_remove("class/block/dm-0/slaves/sdb");
}

static void
test_any_process_fences_the_keys_of_an_unclean_boot(void **state)
{
    struct lun *idle;

    (void)state;
    reboot_after(with_failed_write("gone"));
    idle = process("proxy", false);
    assert_true(status_of(idle).spoiled);
    serves_with_new_key(process("new", false), fake.keys[1], 1, 0);
    eventually(!status_of(idle).spoiled);
    lun_destroy(idle, soon());
}

static void
test_clean_reboot_fences_nothing(void **state)
{
    struct lun *l;

    (void)state;
    reboot_after(beside_another_host());
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.aborts + fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static bool
needs_a_fence(void)
{
    return key_may_write(fake.keys, FAKE_NEXUSES, 7, 1);
}

static void
test_clean_stop_on_lio_needs_no_fence_until_the_next_start(void **state)
{
    struct lun *l = beside_another_host(), *last = process("last", false);

    (void)state;
    fake.lio = true;
    assert_int_equal(lun_register(last, soon()), 0);
    lun_destroy(l, soon());
    assert_true(needs_a_fence());
    lun_destroy(last, soon());
    assert_false(needs_a_fence());
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_true(needs_a_fence());
    lun_destroy(l, soon());
}

static void
test_stop_after_a_failed_write_of_another_process_is_not_clean(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake.lio = true;
    lun_destroy(with_failed_write("other"), soon());
    lun_destroy(l, soon());
    assert_true(needs_a_fence());
}

/* The second process sees no old key and no dead path. */
static void
test_unfinished_fence_of_another_process_takes_a_reset(void **state)
{
    struct lun *first, *second;
    uint64_t old;

    (void)state;
    reboot_after(with_failed_write("gone"));
    old = fake.keys[1];
    first = process("one", false);
    second = process("two", false);
    fake.refuses_abort = true;
    fake.reset_error = EIO;
    assert_int_equal(lun_register(first, soon()), -EIO);
    fake.reset_error = 0;
    serves_with_new_key(second, old, 0, 2);
    serves_with_new_key(first, old, 0, 2);
}

/* ---- the order of keys -------------------------------------------- */

static void
boots_without_keys(unsigned resets)
{
    uint64_t old = fake.keys[1];

    fake.keys[1] = fake.keys[2] = 0;
    serves_with_new_key(map(), old, 0, resets);
}

static uint64_t
promise_of(struct lun *l)
{
    struct rival r = {};

    lun_as_victim(l, &r);
    return r.promise;
}

static void
takes_a_new_key(struct lun *l)
{
    lun_note_fence(l, LUN_FENCE_REQUESTED);
    assert_int_equal(lun_register(l, soon()), 0);
}

static void
test_boot_without_a_disk_or_key_for_a_path_takes_a_reset(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    boots_without_keys(1);
}

static void
test_boot_with_all_paths_of_the_ledger_takes_no_reset(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    boots_without_keys(0);
}

static void
test_another_path_under_the_old_name_is_no_evidence(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    fake_sysfs_put("class/block/sdb/diskseq", "9");
    boots_without_keys(1);
}

static void
test_damaged_ledger_is_no_evidence(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    assert_int_equal(truncate(fixture_path("vm1@.ledger"), 60), 0);
    boots_without_keys(1);
}

static void
test_ledger_says_nothing_of_a_key_that_it_has_not_drawn(void **state)
{

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake_sysfs_put("class/block/dm-0/slaves/sdb", "");
    assert_int_not_equal(epoch_next(fixture_dir, "vm1"), 0);
    boots_without_keys(1);
}

static void
test_old_key_of_a_dead_path_is_removed_without_an_abort(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    takes_a_new_key(l);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.aborts + fake.resets_sent, 0);
    assert_int_equal(promise_of(l), fake.keys[1]);
    lun_destroy(l, soon());
}

static void
test_promise_ends_with_the_first_temporary_key(void **state)
{
    struct lun *l = with_failed_write("no-path-fence");
    uint64_t old = fake.keys[1];

    (void)state;
    assert_int_equal(promise_of(l), old);
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    fake.refuses_abort = true;
    fake.reset_error = EIO;
    assert_int_equal(lun_register(l, soon()), -EIO);
    assert_int_not_equal(promise_of(l), old);
    lun_destroy(l, soon());
}

/* A peer has taken the key, and its abort may still wait for a write on sdb.  A process
 * that has no doubt of its own must reset the LUN before it takes an ordinary key. */
static void
resets_before_the_next_key(const char *name)
{
    uint64_t old = fake.keys[1];

    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    fake.holder = fake.keys[3];
    fake.keys[1] = fake.keys[2] = 0;
    fake.generation++;
    serves_with_new_key(process(name, false), old, 0, 1);
}

static void
test_running_process_whose_mark_was_deleted_is_a_doubt(void **state)
{
    struct lun *l = with_failed_write("one");

    (void)state;
    assert_int_equal(unlink(fixture_path("vm1@one.lock")), 0);
    resets_before_the_next_key("two");
    lun_destroy(l, soon());
}

static void
test_crashed_process_whose_mark_had_no_space_is_a_doubt(void **state)
{
    (void)state;
    lun_destroy(with_failed_write("one"), soon());
    assert_int_equal(truncate(fixture_path("vm1@one.lock"), 0), 0);
    resets_before_the_next_key("two");
}

static void
test_predecessor_whose_mark_was_deleted_is_a_doubt(void **state)
{
    (void)state;
    lun_destroy(with_failed_write("proxy"), soon());
    assert_int_equal(unlink(fixture_path("vm1@proxy.lock")), 0);
    resets_before_the_next_key("proxy");
}

static void
test_running_process_with_neither_mark_is_a_doubt(void **state)
{
    struct hostlock unmarked;

    (void)state;
    lun_destroy(beside_another_host(), soon());
    assert_int_equal(
        hostlock_open(&unmarked, fixture_dir, nullptr, "vm1", "one"), 0);
    assert_int_equal(hostlock_exclusive(&unmarked, 0), 0);
    resets_before_the_next_key("two");
    hostlock_close(&unmarked);
}

static void
test_process_that_stopped_cleanly_needs_no_mark(void **state)
{
    struct lun *l = process("one", false);

    (void)state;
    fake.keys[3] = key_pack((struct key){7, 2, 1});
    assert_int_equal(lun_register(l, soon()), 0);
    lun_destroy(l, soon());
    assert_int_equal(unlink(fixture_path("vm1@one.lock")), 0);
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    boots_without_keys(0);
}

static void
test_receipt_lasts_until_its_host_has_a_key_again(void **state)
{
    struct lun *l = beside_another_host();

    (void)state;
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    lun_destroy(l, soon());
    l = map();
    assert_int_equal(lun_register(l, soon()), 0);
    assert_false(lun_lacks_receipt(l, 2));
    fake.keys[3] = key_pack((struct key){7, 2, 2});
    assert_int_equal(lun_check_registration(l, soon()), 0);
    fake.keys[3] = 0;
    assert_int_equal(lun_check_registration(l, soon()), 0);
    assert_true(lun_lacks_receipt(l, 2));
    lun_destroy(l, soon());
}

static void
test_reservation_counts_as_seen_before_the_host_has_a_key(void **state)
{
    struct lun *l;

    (void)state;
    reboot_after(with_failed_write("gone"));
    fake.keys[1] = 0;
    fake.full = 1;
    l = map();
    assert_int_not_equal(lun_register(l, soon()), 0);
    assert_int_equal(status_of(l).reservation, LUN_RESERVATION_MADE);
    lun_destroy(l, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_proxy_fences_its_old_key_after_a_failed_write),
        test(test_proxy_whose_paths_all_work_resumes_with_its_key),
        test(test_proxy_resets_if_another_host_took_the_dead_paths_key),
        test(test_proxy_resets_if_linux_has_removed_that_path_too),
        test(test_proxy_waits_for_its_own_fence_over_several_tries),
        test(test_successor_of_a_proxy_fences_the_key_that_it_finds),
        test(test_successor_that_finds_no_key_registers_once),
        test(test_plugins_share_one_fence_of_the_old_key),
        test(test_fence_that_a_peer_confirmed_is_not_repeated),
        test(test_key_is_replaced_after_a_fence_was_requested),
        test(test_crash_with_all_paths_working_pauses_no_other_process),
        test(test_successor_fences_a_session_that_was_replaced),
        test(test_any_process_fences_the_keys_of_an_unclean_boot),
        test(test_clean_reboot_fences_nothing),
        test(test_clean_stop_on_lio_needs_no_fence_until_the_next_start),
        test(test_stop_after_a_failed_write_of_another_process_is_not_clean),
        test(test_unfinished_fence_of_another_process_takes_a_reset),
        test(test_boot_without_a_disk_or_key_for_a_path_takes_a_reset),
        test(test_boot_with_all_paths_of_the_ledger_takes_no_reset),
        test(test_another_path_under_the_old_name_is_no_evidence),
        test(test_damaged_ledger_is_no_evidence),
        test(test_ledger_says_nothing_of_a_key_that_it_has_not_drawn),
        test(test_old_key_of_a_dead_path_is_removed_without_an_abort),
        test(test_promise_ends_with_the_first_temporary_key),
        test(test_running_process_whose_mark_was_deleted_is_a_doubt),
        test(test_crashed_process_whose_mark_had_no_space_is_a_doubt),
        test(test_predecessor_whose_mark_was_deleted_is_a_doubt),
        test(test_running_process_with_neither_mark_is_a_doubt),
        test(test_process_that_stopped_cleanly_needs_no_mark),
        test(test_receipt_lasts_until_its_host_has_a_key_again),
        test(test_reservation_counts_as_seen_before_the_host_has_a_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
