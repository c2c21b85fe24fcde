/* SPDX-License-Identifier: BSD-3-Clause */
/* The array loses its keys while it holds a write of host 1.  Host 1 gets a new
 * key, and host 2 fences it.  The write must not land afterwards. */
#include <pthread.h>

#include "lun/keys/boot_mark.h"
#include "lun/keys/witness.h"
#include "tests/unit/lun/iscsi/array_san.h"

#define DEVICE    "iscsi://127.0.0.2/" SAN_IQN "/1"
#define TWO_PATHS "iscsi://127.0.0.2,127.0.0.3/" SAN_IQN "/1"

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
    register_again(&a);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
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
    /* On this port it could end its old session only by a reset. */
    start_on(&plugin, 1, "vm", "iscsi://127.0.0.3/" SAN_IQN "/1");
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
test_peer_that_was_stopped_notices_the_loss(void **state)
{
    struct host a;
    struct host b;

    (void)state;
    leave_a_write(&b);
    host_down(&b);
    array_do("lose keys");
    start(&a, 1, "proxy");
    start(&b, 2, "proxy");
    host_down(&b); /* the reset stays due */
    start(&b, 2, "proxy");
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_no_stale_write(&b);
    host_down(&b);
    register_again(&a);
    start(&b, 2, "proxy");
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_int_equal(resets(), 1);
    host_down(&a);
    host_down(&b);
}

/* As after a crash, the first process has not closed the LUN. */
static void
test_witnesses_are_saved_before_a_process_ends(void **state)
{
    struct host a;
    struct host b;
    struct host first;

    (void)state;
    leave_a_write(&first);
    array_do("lose keys");
    start(&a, 1, "proxy");
    start(&b, 2, "vm");
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_no_stale_write(&b);
    host_down(&a);
    host_down(&b);
    host_down(&first);
}

static void
test_restarted_or_fenced_peer_needs_no_reset(void **state)
{
    struct host a;
    struct host b;

    (void)state;
    leave_a_write(&b);
    host_down(&b);
    start(&b, 2, "proxy");
    start(&a, 1, "proxy");
    assert_int_equal(lun_check_registration(b.lun, soon()), 0);
    assert_int_equal(lun_fence(a.lun, 2, soon()), 0);
    register_again(&b);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_no_stale_write(&b);
    assert_int_equal(resets(), 0);
    host_down(&a);
    host_down(&b);
}

static void
test_damaged_witnesses_cost_one_reset(void **state)
{
    struct host b;

    (void)state;
    leave_a_write(&b);
    host_down(&b);
    assert_int_equal(san_run("echo x >%s/t@.witnesses", b.state), 0);
    start(&b, 2, "proxy");
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_int_equal(resets(), 1);
    host_down(&b);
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

/* Host 1 is fenced just after its REGISTER.  Host 2 starts after the loss and
 * cannot notice it, like a host of an older release. */
static void
fence_after_register(struct host *b)
{
    struct host a;
    struct lun_options opt = host_options(&a, 1, DEVICE);

    array_do("rule name=register op=pr-out sa=0 count=1 hold=after");
    opt.process = "vm";
    opt.probe_timeout_ms = 5000;
    host_open(&a, &opt);
    await(&a, st.paths_good == 1);
    assert_int_equal(lun_register(a.lun, clock_ms() + 100), -ETIMEDOUT);
    array_await_held("register", 1);
    san_run("rm -rf %s", b->state);
    start(b, 2, "proxy");
    assert_int_equal(lun_fence(b->lun, 1, soon()), 0);
    assert_no_stale_write(b);
    array_do("release");
    register_again(&a);
    host_down(&a);
    host_down(b);
}

static void
test_keyless_session_ends_before_its_host_registers(void **state)
{
    struct host b;

    (void)state;
    leave_a_write(&b);
    host_down(&b);
    array_do("lose keys");
    fence_after_register(&b);
    assert_int_equal(resets(), 0);
}

/* Only the writer's key is lost, so the LUN stays reserved. */
static void
test_reset_comes_before_register_where_the_login_fails(void **state)
{
    struct host b;
    struct lun_keys keys;

    (void)state;
    leave_a_write(&b);
    register_again(&b);
    assert_true(lun_get_keys(b.lun, &keys));
    array_do("lose keys %" PRIx64, key_newest(keys.keys, keys.n, 7, 1));
    host_down(&b);
    array_do("rule op=abort response=5");
    fence_after_register(&b);
    assert_int_equal(resets(), 1);
}

/* Host 1 holds the reservation and starts first.  Every other key is new. */
static void
test_orderly_restart_is_not_taken_for_lost_keys(void **state)
{
    struct host a;
    struct host b;

    (void)state;
    san_run("rm -rf %s/host?", dir);
    for (int i = 0; i < 3; i++) {
        start(&a, 1, "proxy");
        start(&b, 2, "proxy");
        if (i == 2)
            assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
        host_down(&b);
        host_down(&a);
        assert_int_equal(keys_over(2, 1) + keys_over(2, 2), 1);
    }
    assert_int_equal(resets(), 0);
}

/* The key checks of a host's monitor. */
static void
check_keys(struct host *h, unsigned times)
{
    for (unsigned i = 0; i < times; i++)
        (void)lun_check_registration(h->lun, soon());
}

static void
lose_keys_of_two_hosts(struct host *a, struct host *b)
{
    leave_a_write(b);
    host_down(b);
    start_on(b, 2, "proxy", TWO_PATHS);
    start_on(a, 1, "proxy", TWO_PATHS);
    array_do("lose keys");
    register_again(a);
    register_again(b);
    await(a, st.paths_good == 2);
    await(b, st.paths_good == 2);
}

static void
test_one_reset_after_lost_keys_serves_all_hosts(void **state)
{
    struct host a;
    struct host b;
    struct lun_keys k;

    (void)state;
    lose_keys_of_two_hosts(&a, &b);
    check_keys(&a, 20);
    assert_int_equal(resets(), 0);
    assert_int_equal(lun_fence_lost_keys(a.lun, soon()), 0);
    assert_int_equal(array_do("held stuck"), 0);
    check_keys(&b, 1);
    lun_get_keys(a.lun, &k);
    assert_true(lun_is_witness(a.lun, k.keys[0]));
    lun_adopt_witness(b.lun, k.keys[0]);
    array_do("rule op=reset response=05");
    assert_int_equal(lun_fence(b.lun, 1, soon()), 0);
    assert_no_stale_write(&b);
    assert_int_equal(resets(), 1);
    host_down(&a);
    host_down(&b);
}

static void
test_refused_reset_makes_no_witness(void **state)
{
    struct lun_keys k;
    struct host a;
    struct host b;

    (void)state;
    lose_keys_of_two_hosts(&a, &b);
    array_do("rule op=reset response=05");
    assert_int_equal(lun_fence_lost_keys(a.lun, soon()), -EOPNOTSUPP);
    lun_get_keys(a.lun, &k);
    for (size_t i = 0; i < k.n; i++)
        assert_false(lun_is_witness(a.lun, k.keys[i]));
    assert_int_equal(lun_fence(b.lun, 1, soon()), -EOPNOTSUPP);
    host_down(&a);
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
        array_test(test_peer_that_was_stopped_notices_the_loss),
        array_test(test_witnesses_are_saved_before_a_process_ends),
        array_test(test_restarted_or_fenced_peer_needs_no_reset),
        array_test(test_damaged_witnesses_cost_one_reset),
        array_test(test_reset_longer_than_a_fence_may_wait_is_sent_once),
        array_test(test_keyless_session_ends_before_its_host_registers),
        array_test(test_reset_comes_before_register_where_the_login_fails),
        array_test(test_orderly_restart_is_not_taken_for_lost_keys),
        array_test(test_one_reset_after_lost_keys_serves_all_hosts),
        array_test(test_refused_reset_makes_no_witness),
        array_test(test_registering_after_lost_keys_reads_the_keys_once),
    };

    (void)argc;
    return array_tests("iscsi_lost_keys", argv[0], tests,
                       sizeof(tests) / sizeof(tests[0]));
}
