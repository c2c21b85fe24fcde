/* SPDX-License-Identifier: BSD-3-Clause */
/* The array loses its keys while it holds a write of host 1.  Host 1 gets a new
 * key, and host 2 fences it.  The write must not land afterwards. */
#include <pthread.h>

#include "common/file/hostlock.h"
#include "lun/keys/boot_mark.h"
#include "lun/keys/epoch.h"
#include "lun/keys/writer_mark.h"
#include "tests/unit/lun/iscsi/array_san.h"

#define DEVICE "iscsi://127.0.0.2/" SAN_IQN "/1"

/* A service of a host.  It is the only member, so it reserves at once. */
static void
start_on(struct host *h, unsigned number, const char *process,
         const char *device)
{
    struct lun_options opt = host_options(h, number, device);

    opt.process = process;
    opt.heir = strcmp(process, "proxy") == 0;
    opt.reserve = LUN_RESERVE_AUTO;
    opt.members[opt.nmembers++].number = number;
    opt.probe_timeout_ms = 5000;
    host_open(h, &opt);
    assert_int_equal(lun_register(h->lun, soon()), 0);
}

static void
start(struct host *h, unsigned number, const char *process)
{
    start_on(h, number, process, DEVICE);
}

/* Host 2 runs.  A process of host 1 has died with a write in the array. */
static void
leave_a_write(struct host *b)
{
    struct host a;
    struct lun_io *io;

    san_run("rm -rf %s/host?", dir);
    start(b, 2, "proxy");
    start(&a, 1, "vm");
    array_do("rule name=stuck op=write hold=before count=1");
    io = make_io(&a, LUN_WRITE, 0, BLOCK);
    memset(io->data, 1, BLOCK);
    lun_submit(a.q, io);
    array_await_held("stuck", 1);
    lun_queue_destroy(a.q);
    assert_int_equal(lun_destroy(a.lun, clock_ms()), 1);
}

static void
register_again(struct host *h)
{
    (void)lun_check_registration(h->lun, soon());
    assert_int_equal(lun_register(h->lun, soon()), 0);
}

static void
assert_no_stale_write(struct host *h)
{
    assert_int_equal(write_byte(h, 0, 2), 0);
    array_do("release stuck");
    assert_int_equal(array_byte(1, 0), 2);
}

static unsigned
resets(void)
{
    return array_count("task done");
}

static void
test_key_of_another_process_does_not_hide_the_write(void **state)
{
    struct host a;
    struct host b;

    (void)state;
    leave_a_write(&b);
    array_do("lose keys");
    start(&a, 1, "proxy");
    register_again(&b);
    assert_int_equal(resets(), 0);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_no_stale_write(&b);
    assert_int_equal(resets(), 1);
    host_down(&a);
    host_down(&b);
}

static void
reboot_host_1(void)
{
    assert_int_equal(
        san_run("cd %s/host1 && mv t@vm.*.boot t@vm.earlier.boot", dir), 0);
}

/* The plugin does not start before its VM runs on host 2. */
static void
proxy_starts_first(bool keys_lost)
{
    struct host proxy;
    struct host plugin;
    struct host b;

    leave_a_write(&b);
    reboot_host_1();
    if (keys_lost)
        array_do("lose keys");
    start(&proxy, 1, "proxy");
    register_again(&b);
    assert_no_stale_write(&b);
    start(&plugin, 1, "vm");
    assert_int_equal(resets(), 0);
    host_down(&plugin);
    host_down(&proxy);
    host_down(&b);
    assert_false(boot_mark_any(proxy.state, "t"));
}

static void
test_proxy_fences_a_plugin_of_the_last_boot(void **state)
{
    (void)state;
    proxy_starts_first(false);
}

static void
test_proxy_ends_a_keyless_session_of_the_last_boot(void **state)
{
    (void)state;
    proxy_starts_first(true);
}

static void
test_proxy_spares_a_plugin_that_has_started_first(void **state)
{
    struct host proxy;
    struct host plugin;
    struct host b;

    (void)state;
    leave_a_write(&b);
    reboot_host_1();
    start(&plugin, 1, "vm");
    start(&proxy, 1, "proxy");
    assert_no_stale_write(&plugin);
    host_down(&plugin);
    host_down(&proxy);
    host_down(&b);
}

static void
test_proxy_starts_beside_a_plugins_damaged_file(void **state)
{
    struct host proxy;
    struct host b;

    (void)state;
    leave_a_write(&b);
    reboot_host_1();
    san_run("echo damaged >%s/host1/t.vm.keys", dir);
    start(&proxy, 1, "proxy");
    assert_false(boot_mark_any_old(proxy.state, "t"));
    host_down(&proxy);
    host_down(&b);
}

/* Its old session was on the other port. */
static void
test_only_a_confirmed_fence_spares_the_reset(void **state)
{
    struct lun_options opt;
    struct host a;
    struct host b;

    (void)state;
    for (unsigned confirmed = 0; confirmed < 2; confirmed++) {
        unsigned before;

        leave_a_write(&b);
        opt = host_options(&a, 1, "iscsi://127.0.0.3/" SAN_IQN "/1");
        opt.process = "vm";
        opt.probe_timeout_ms = 5000;
        host_open(&a, &opt);
        lun_note_fence(a.lun, LUN_FENCE_REQUESTED);
        assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
        if (confirmed)
            lun_note_fence(a.lun, LUN_FENCE_CONFIRMED);
        before = resets();
        assert_int_equal(lun_register(a.lun, soon()), 0);
        assert_int_equal(resets() - before, !confirmed);
        assert_no_stale_write(&a);
        host_down(&a);
        host_down(&b);
    }
}

static void *
fence_host_1(void *lun)
{
    return lun_fence(lun, 1, soon()) == 0 ? lun : NULL;
}

static void
register_during_the_reset(struct host *a, struct host *b)
{
    pthread_t fence;
    void *fenced;

    array_do("rule name=reset op=reset hold=after count=1");
    assert_int_equal(pthread_create(&fence, NULL, fence_host_1, b->lun), 0);
    array_await_held("reset", 1);
    register_again(a);
    array_do("release reset");
    assert_int_equal(pthread_join(fence, &fenced), 0);
    assert_non_null(fenced);
    assert_int_equal(lun_check_registration(a->lun, soon()), 0);
    assert_no_stale_write(b);
    host_down(a);
    host_down(b);
}

static void
test_host_that_registers_during_the_reset_keeps_its_key(void **state)
{
    struct host a;
    struct host b;

    (void)state;
    leave_a_write(&b);
    array_do("lose keys");
    start(&a, 1, "proxy");
    register_again(&b);
    register_during_the_reset(&a, &b);
}

static void
test_reset_in_place_of_an_abort_spares_a_new_key_too(void **state)
{
    struct host a;
    struct host b;

    (void)state;
    array_do("rule op=pr-out sa=5 sense=5/24/00");
    leave_a_write(&b);
    start(&a, 1, "proxy");
    register_during_the_reset(&a, &b);
}

static void
test_reset_longer_than_a_fence_may_wait_is_sent_once(void **state)
{
    struct host a;
    struct host b;
    uint64_t until_ms = soon();

    (void)state;
    leave_a_write(&b);
    array_do("lose keys");
    start(&a, 1, "proxy");
    register_again(&b);
    array_do("rule name=slow op=reset hold=before for=1500");
    while (lun_fence(b.lun, 1, clock_ms() + 600) != 0)
        assert_true(clock_ms() < until_ms);
    assert_no_stale_write(&b);
    assert_int_equal(resets(), 1);
    host_down(&a);
    host_down(&b);
}

/* Host 2 has no record of any earlier key. */
static void
test_host_that_is_new_to_the_lun_ends_the_write(void **state)
{
    struct host a;
    struct host b;

    (void)state;
    leave_a_write(&b);
    host_down(&b);
    san_run("rm -rf %s", b.state);
    array_do("lose keys");
    start(&a, 1, "proxy");
    start(&b, 2, "proxy");
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_no_stale_write(&b);
    host_down(&a);
    host_down(&b);
}

static uint64_t
key_of_host_1(struct host *b)
{
    struct lun_keys keys;

    register_again(b);
    assert_true(lun_get_keys(b->lun, &keys));
    return key_newest(keys.keys, keys.n, 7, 1);
}

/* After a slow REGISTER, a stored list of fenced keys can have a live one. */
static void
test_list_of_fenced_keys_is_no_evidence(void **state)
{
    char statedir[PATH_MAX];
    uint64_t key;
    struct host a;
    struct host b;

    (void)state;
    leave_a_write(&b);
    key = key_of_host_1(&b);
    snprintf(statedir, sizeof statedir, "%s/host1", dir);
    assert_int_equal(epoch_save_keys(statedir, "t", "@fenced", &key, 1), 0);
    array_do("lose keys %" PRIx64, key);
    start(&a, 1, "vm");
    assert_no_stale_write(&a);
    host_down(&a);
    host_down(&b);
}

/* Such a process leaves a writer mark, and no file of keys. */
static void
test_predecessor_on_a_kernel_device_is_fenced(void **)
{
    char rundir[PATH_MAX];
    struct hostlock lock;
    struct host a;
    struct host b;

    leave_a_write(&b);
    snprintf(rundir, sizeof rundir, "%s/host1", dir);
    assert_int_equal(san_run("rm %s/t.vm.keys", rundir), 0);
    assert_int_equal(hostlock_open(&lock, rundir, nullptr, "t", "vm"), 0);
    writer_mark_set(lock.fds[0], key_of_host_1(&b), WRITER_ANY_DISK);
    start(&a, 1, "vm");
    assert_no_stale_write(&a);
    assert_false(writer_mark_exists(lock.fds[0]));
    hostlock_close(&lock);
    host_down(&a);
    host_down(&b);
}

/* The host that took its key may have died during the abort. */
static void
test_host_without_a_key_needs_a_receipt(void **state)
{
    struct host b;

    (void)state;
    leave_a_write(&b);
    array_do("lose keys %" PRIx64, key_of_host_1(&b));
    assert_int_equal(lun_refresh_keys(b.lun, soon()), 0);
    assert_int_equal(resets(), 0);
    assert_true(lun_lacks_receipt(b.lun, 1));
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_no_stale_write(&b);
    assert_false(lun_lacks_receipt(b.lun, 1));
    host_down(&b);
}

static void
test_fence_fails_if_the_array_refuses_the_reset(void **state)
{
    struct host b;

    (void)state;
    leave_a_write(&b);
    array_do("rule op=reset response=05");
    assert_int_equal(lun_fence(b.lun, 1, soon()), -EOPNOTSUPP);
    host_down(&b);
}

/* A slow array takes its latency for each round trip.  The login's unit attention
 * may cause another reading, for which nobody waits. */
static void
test_registering_after_lost_keys_reads_the_keys_once(void **state)
{
    struct host a;
    unsigned before;

    (void)state;
    san_run("rm -rf %s/host?", dir);
    start(&a, 1, "proxy");
    array_do("lose keys");
    assert_int_equal(lun_check_registration(a.lun, soon()), -EBADE);
    before = array_count(" 5e00");
    array_do("rule name=second op=pr-in sa=0 skip=1 hold=before");
    assert_int_equal(lun_register(a.lun, soon()), 0);
    assert_true(array_count(" 5e00") > before);
    array_do("forget second");
    array_do("release");
    host_down(&a);
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        array_test(test_key_of_another_process_does_not_hide_the_write),
        array_test(test_proxy_fences_a_plugin_of_the_last_boot),
        array_test(test_proxy_ends_a_keyless_session_of_the_last_boot),
        array_test(test_proxy_starts_beside_a_plugins_damaged_file),
        array_test(test_only_a_confirmed_fence_spares_the_reset),
        array_test(test_proxy_spares_a_plugin_that_has_started_first),
        array_test(test_host_that_registers_during_the_reset_keeps_its_key),
        array_test(test_reset_in_place_of_an_abort_spares_a_new_key_too),
        array_test(test_reset_longer_than_a_fence_may_wait_is_sent_once),
        array_test(test_host_that_is_new_to_the_lun_ends_the_write),
        array_test(test_list_of_fenced_keys_is_no_evidence),
        array_test(test_predecessor_on_a_kernel_device_is_fenced),
        array_test(test_host_without_a_key_needs_a_receipt),
        array_test(test_fence_fails_if_the_array_refuses_the_reset),
        array_test(test_registering_after_lost_keys_reads_the_keys_once),
    };

    (void)argc;
    return array_tests("iscsi_lost_keys", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
