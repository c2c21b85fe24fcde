/* SPDX-License-Identifier: BSD-3-Clause */
/* Fencing another host through a kernel device. */
#include "tests/unit/lun/block/key/hosts_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"

static void
test_fencing_spares_everybody_else(void **state)
{
    struct lun *a = registered(1), *b = registered(2), *c = registered(3);

    (void)state;
    fake.keys[4] = key_pack((struct key){8, 3, 1}); /* another cluster's */
    fake.keys[0] = key_twin(key_pack((struct key){7, 3, 1}));
    assert_int_equal(lun_fence(a, 3, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(fake.keys[0], 0);
    assert_int_equal(fake.aborts, 2);
    assert_int_equal(fake.keys[1], status_of(a).key);
    assert_int_equal(fake.keys[2], status_of(b).key);
    assert_true(fake.keys[4] != 0);
    assert_int_equal(lun_fence(a, 3, soon()), 0);
    assert_int_equal(fake.aborts, 2);
    assert_int_equal(fake.resets, 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
    lun_destroy(c, soon());
}

/* A host takes its new key only when its old writes are over. */
static void
test_fence_of_a_new_key_after_lost_keys_takes_no_reset(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake_reset();
    assert_int_equal(lun_check_registration(a, soon()), -EBADE);
    assert_int_equal(lun_register(a, soon()), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(lun_check_registration(b, soon()), -EBADE);
        assert_int_equal(lun_register(b, soon()), 0);
        assert_int_equal(lun_fence(a, 2, soon()), 0);
        assert_int_equal(fake.resets, 0);
    }
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void *
fence_host_2(void *l)
{
    return lun_fence(l, 2, soon()) == 0 ? l : NULL;
}

static unsigned
resets_held(void)
{
    unsigned n;

    pthread_mutex_lock(&fake.lock);
    n = fake.resets_sent - fake.resets;
    pthread_mutex_unlock(&fake.lock);
    return n;
}

static pthread_t
fence_until_the_reset(struct lun *a)
{
    pthread_t thread;

    fake.hold_resets = true;
    assert_int_equal(pthread_create(&thread, NULL, fence_host_2, a), 0);
    eventually(resets_held() == 1);
    return thread;
}

static bool
fence_succeeds_after_the_reset(pthread_t thread)
{
    void *result;

    pthread_mutex_lock(&fake.lock);
    fake.hold_resets = false;
    pthread_cond_broadcast(&fake.moved);
    pthread_mutex_unlock(&fake.lock);
    pthread_join(thread, &result);
    return result != NULL;
}

static void
register_after_losing_the_key(struct lun *l)
{
    assert_int_equal(lun_check_registration(l, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
}

static void
b_registers_during_the_reset(struct lun *a, struct lun *b)
{
    pthread_t fence = fence_until_the_reset(a);

    register_after_losing_the_key(b);
    assert_true(fence_succeeds_after_the_reset(fence));
    assert_int_equal(lun_check_registration(b, soon()), 0);
    assert_int_equal(fake.resets, 1);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_key_registered_during_the_reset_for_an_abort_stays(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake.refuses_abort = true;
    b_registers_during_the_reset(a, b);
}

/* The reservation has gone with them, so the host can write without a key. */
static void
test_fence_fails_if_the_keys_are_lost_during_its_reset(void **state)
{
    struct lun *a = registered(1);
    pthread_t fence = fence_until_the_reset(a);

    (void)state;
    pthread_mutex_lock(&fake.lock);
    fake.keys[1] = fake.holder = fake.type = 0;
    pthread_mutex_unlock(&fake.lock);
    assert_false(fence_succeeds_after_the_reset(fence));
    lun_destroy(a, soon());
}

/* As for a host with a plugin for each VM. */
static void
test_simultaneous_fences_of_a_host_cost_one_abort(void **state)
{
    struct lun *a = registered(1), *b = registered(2);
    pthread_t threads[4];
    void *result;

    (void)state;
    fake.read_ms = 20;
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, fence_host_2, a), 0);
    for (size_t i = 0; i < 4; i++) {
        pthread_join(threads[i], &result);
        assert_non_null(result);
    }
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets, 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_fencing_needs_a_registration(void **state)
{
    struct lun *l = process(1);

    (void)state;
    assert_int_equal(lun_fence(l, 2, soon()), -EBADE);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_fence(l, 1, soon()), -EINVAL);
    assert_int_equal(lun_fence(l, 0, soon()), -EINVAL);
    assert_int_equal(lun_fence(l, 5000, soon()), -EINVAL);
    fake.keys[1] = 0;
    assert_int_equal(lun_fence(l, 2, soon()), -EBADE);
    assert_int_equal(status_of(l).registration, LUN_FENCED);
    lun_destroy(l, soon());
}

static void
test_refused_abort_becomes_a_reset(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake.refuses_abort = true;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.preempts, 1);
    assert_int_equal(fake.resets, 1);
    /* nobody registered since: that one still holds */
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* Linux's target ends commands of the reservation's holder only. */
static void
test_partial_abort_is_not_relied_on(void **state)
{
    struct lun *a = process(1), *b = process(2);

    (void)state;
    fake.lio = true;
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_register(b, soon()), 0);
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.aborts, 0);
    assert_int_equal(fake.preempts, 1);
    assert_int_equal(fake.resets, 1);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* b, which has been fenced, is registered again, and fenced. */
static void
fence_again(struct lun *a, struct lun *b)
{
    if (status_of(b).registration != LUN_REGISTERED || fake.keys[2] == 0) {
        (void)lun_check_registration(b, soon());
        assert_int_equal(lun_register(b, soon()), 0);
    }
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.keys[2], 0);
}

static void
test_partial_abort_that_was_proven_is_not_relied_on(void **state)
{
    static const struct lun_array array = {"OTHER", "DISK", ""};
    struct lun *a = registered(1);
    struct lun *b = registered(2);
    char folder[192];

    (void)state;
    fake.stranger = true;
    snprintf(folder, sizeof folder, "%s/host1", fixture_dir);
    assert_int_equal(kept_write(folder, &array, true, KEPT_ABORT_USUAL), 0);
    fence_again(a, b);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.resets, 0);
    assert_int_equal(kept_write(folder, &array, true, KEPT_ABORT_PARTIAL), 0);
    fence_again(a, b);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.preempts, 1);
    assert_int_equal(fake.resets, 1);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* A process dies between PREEMPT and LUN RESET, and its successor, or another
 * host, finds no key. */
static void
test_reset_that_a_dead_process_owed_is_made_up_for(void **state)
{
    struct lun *a = registered(1), *b = registered(2), *c = registered(3);

    (void)state;
    fake.refuses_abort = true;
    fake.reset_error = EIO;
    assert_int_equal(lun_fence(a, 3, soon()), -EIO);
    assert_int_equal(fake.preempts, 1);
    lun_destroy(a, soon());
    a = process(1);
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(fake.keys[3], 0);
    assert_int_equal(lun_fence(a, 3, soon()), -EIO);
    assert_int_equal(lun_fence(b, 3, soon()), -EIO);
    fake.reset_error = 0;
    assert_int_equal(lun_fence(b, 3, soon()), 0);
    assert_int_equal(fake.resets, 1);
    assert_int_equal(lun_fence(a, 3, soon()), 0);
    assert_int_equal(fake.resets, 2);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
    lun_destroy(c, soon());
}

/* What we know of a host ends when it may have been back. */
static void
test_fence_is_forgotten_when_anybody_registers(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake.refuses_abort = true;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
    assert_int_equal(lun_check_registration(b, soon()), -EBADE);
    assert_int_equal(lun_register(b, soon()), 0);
    fake.keys[2] = 0; /* and was preempted again by somebody */
    fake.generation++;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.resets, 2);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* Whose abort it was, if any, and whether it has ended, nobody can tell. */
static void
test_missing_key_proves_nothing(void **state)
{
    struct lun *a = registered(1);

    (void)state;
    fake.reset_error = EIO;
    assert_int_equal(lun_fence(a, 2, soon()), -EIO);
    fake.reset_error = 0;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
    lun_destroy(a, soon());
}

/* The abort that has removed it may have failed. */
static void
test_missing_key_without_a_reset_to_have(void **state)
{
    struct lun *a = registered(1);

    (void)state;
    fake.nvme = fake.refuses_reset = true;
    assert_int_equal(lun_fence(a, 2, soon()), -EIDRM);
    lun_destroy(a, soon());
}

static void
fencing_on_nvme(enum pr_type made_before)
{
    struct lun *a, *b;

    fake_reset();
    fake.nvme = fake.refuses_reset = true;
    a = registered(1);
    b = registered(2);
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_ALL_REGS);
    fake.type = made_before;
    assert_int_equal(fake.holder, status_of(a).key);
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.aborts, 1);
    assert_int_equal(fake.keys[1], status_of(a).key);
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_ALL_REGS);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_holder_fences_on_nvme(void **state)
{
    (void)state;
    fencing_on_nvme(PR_WRITE_EXCLUSIVE_ALL_REGS);
    fencing_on_nvme(PR_WRITE_EXCLUSIVE_REG_ONLY); /* by an older version */
}

static void
test_key_that_stays_is_not_preempted_without_end(void **state)
{
    struct lun *a = registered(1), *b = registered(2);
    uint64_t begin_ms = clock_ms();

    (void)state;
    fake.keeps_keys = true;
    assert_int_equal(lun_fence(a, 2, begin_ms + 500), -ETIMEDOUT);
    assert_true(clock_ms() - begin_ms < 5000);
    assert_in_range(fake.preempts_in_vain, 2, 20);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* With a pause of 200 ms after each new key, the fence would time out. */
static void
test_each_new_key_is_preempted(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake.comebacks = 10;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.aborts, 11);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* Without a reservation a host without a key may write. */
static void
test_fencing_makes_a_lost_reservation_again(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake.type = 0;
    fake.holder = 0;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.keys[2], 0);
    assert_int_equal(fake.type, PR_WRITE_EXCLUSIVE_REG_ONLY);
    assert_int_equal(fake.holder, status_of(a).key);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
fencing_across_a_conflict(unsigned answer)
{
    struct lun *a = process(1);

    fake_reset();
    assert_int_equal(lun_register(a, soon()), 0);
    fake.conflict = answer;
    fake.refuses_reset = true; /* so that it asks with a key of nobody's */
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    lun_destroy(a, soon());
}

/* Before 6.3 NVMe's own status came through, with or without "do not retry":
 * nvme_pr_command(). */
static void
test_conflict_as_nvme_tells_it(void **state)
{
    (void)state;
    fencing_across_a_conflict(0x83);
    fencing_across_a_conflict(0x4083);
}

static void
test_no_fence_is_claimed_without_abort_and_reset(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake.refuses_abort = fake.refuses_reset = true;
    assert_int_equal(lun_fence(a, 2, soon()), -EOPNOTSUPP);
    assert_int_equal(fake.preempts, 0);
    assert_true(fake.keys[2] != 0);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

static void
test_reset_that_failed_is_still_owed(void **state)
{
    struct lun *a = registered(1), *b = registered(2);

    (void)state;
    fake.refuses_abort = true;
    fake.reset_error = EIO;
    assert_int_equal(lun_fence(a, 2, soon()), -EIO);
    assert_int_equal(fake.keys[2], 0); /* looks fenced, and is not */
    assert_int_equal(lun_fence(a, 2, soon()), -EIO);
    fake.reset_error = 0;
    assert_int_equal(lun_fence(a, 2, soon()), 0);
    assert_int_equal(fake.resets, 1);
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

/* Without a reservation nothing keeps off what hangs in this host's kernel. */
static void
test_clearing_waits_for_the_hosts_other_processes(void **state)
{
    struct lun *a = registered(1), *b = registered(1);

    (void)state;
    assert_int_equal(lun_clear(a, clock_ms() + 100), -EINPROGRESS);
    assert_int_equal(fake.keys[1], status_of(b).key);
    assert_true(fake.type != 0);
    lun_destroy(b, soon());
    assert_int_equal(lun_register(a, soon()), 0);
    assert_int_equal(lun_clear(a, soon()), 0);
    assert_int_equal(fake.keys[1], 0);
    assert_int_equal(fake.type, 0);
    lun_destroy(a, soon());
}

/* No command is sent for it: it is what the last look has found. */
static void
test_keys_of_all_hosts_are_told_as_last_read(void **state)
{
    uint64_t begin_ms = clock_ms();
    struct lun *a = process(1), *b;
    struct lun_keys none;

    (void)state;
    assert_false(lun_get_keys(a, &none));
    assert_int_equal(none.n, 0);
    assert_int_equal(lun_register(a, soon()), 0);
    b = registered(2);
    assert_true(told(a, status_of(a).key, begin_ms));
    assert_false(told(a, status_of(b).key, begin_ms));
    begin_ms = clock_ms();
    assert_int_equal(lun_check_registration(a, soon()), 0);
    assert_true(told(a, status_of(b).key, begin_ms));
    assert_true(told(b, status_of(a).key, 0));
    lun_destroy(a, soon());
    lun_destroy(b, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_fencing_spares_everybody_else),
        test(test_fence_of_a_new_key_after_lost_keys_takes_no_reset),
        test(test_key_registered_during_the_reset_for_an_abort_stays),
        test(test_fence_fails_if_the_keys_are_lost_during_its_reset),
        test(test_simultaneous_fences_of_a_host_cost_one_abort),
        test(test_fencing_needs_a_registration),
        test(test_refused_abort_becomes_a_reset),
        test(test_partial_abort_is_not_relied_on),
        test(test_partial_abort_that_was_proven_is_not_relied_on),
        test(test_reset_that_a_dead_process_owed_is_made_up_for),
        test(test_fence_is_forgotten_when_anybody_registers),
        test(test_missing_key_proves_nothing),
        test(test_missing_key_without_a_reset_to_have),
        test(test_holder_fences_on_nvme),
        test(test_key_that_stays_is_not_preempted_without_end),
        test(test_each_new_key_is_preempted),
        test(test_fencing_makes_a_lost_reservation_again),
        test(test_conflict_as_nvme_tells_it),
        test(test_no_fence_is_claimed_without_abort_and_reset),
        test(test_reset_that_failed_is_still_owed),
        test(test_clearing_waits_for_the_hosts_other_processes),
        test(test_keys_of_all_hosts_are_told_as_last_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
