/* SPDX-License-Identifier: BSD-3-Clause */
/* When a multipath device gets no LUN RESET, or no second one. */
#include "tests/unit/lun/block/key/map_fixture.h"

#include "tests/unit/lun/block/fake_pr.h"
#include "tests/unit/moved_clock.h"

/* ---- a reset that the target keeps waiting ------------------------ */

/* One waits on sda, for longer than its caller did. */
static struct lun *
with_waiting_reset(bool lio)
{
    struct lun *l = beside_another_host();

    fake.lio = lio;
    fake.refuses_abort = fake.hold_resets = true;
    do
        assert_int_equal(lun_fence(l, 2, clock_ms() + 100), -ETIMEDOUT);
    while (LOCKED(&fake.lock, fake.resets_sent) == 0);
    return l;
}

static void
expect_no_second_reset(struct lun *l)
{
    assert_int_equal(lun_fence(l, 2, clock_ms() + 100), -ETIMEDOUT);
    assert_int_equal(LOCKED(&fake.lock, fake.resets_sent), 1);
}

static void
test_no_process_spends_another_path_on_a_reset(void **state)
{
    struct lun *l = with_waiting_reset(true), *other;
    struct lun_options opt = fixture_options(fixture_path("map"));

    (void)state;
    opt.fence = LUN_FENCE_PR;
    opt.multipathd = "nobody-listens-here";
    opt.process = "other";
    other = fixture_lun(&opt);
    assert_int_equal(lun_register(other, soon()), 0);
    expect_no_second_reset(l);
    expect_no_second_reset(other);
    end_reset(false);
    assert_int_equal(lun_fence(other, 2, soon()), 0);
    /* the first may be older than the PREEMPT, and proves nothing */
    assert_true(LOCKED(&fake.lock, fake.resets) >= 2);
    lun_destroy(other, soon());
    lun_destroy(l, soon());
}

static void
test_reset_longer_than_a_fence_may_wait_is_sent_once(void **state)
{
    struct lun *l = with_waiting_reset(false);

    (void)state;
    expect_no_second_reset(l);
    end_reset(false);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    assert_int_equal(LOCKED(&fake.lock, fake.resets_sent), 1);
    lun_destroy(l, soon());
}

static struct lun *
with_path_lost_to_a_reset(void)
{
    struct lun *l = with_waiting_reset(true);

    moved_ms += RESET_SLOW_MS + 1;
    end_reset(true);
    expect_no_second_reset(l);
    return l;
}

static void
test_next_reset_waits_for_the_path_that_the_last_one_cost(void **state)
{
    struct lun *l = with_path_lost_to_a_reset();

    (void)state;
    end_reset(false);
    time_passes(500);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    lun_destroy(l, soon());
}

static void
test_path_that_stays_lost_holds_no_reset_up_for_ever(void **state)
{
    struct lun *l = with_path_lost_to_a_reset();
    int err = -ETIMEDOUT;

    (void)state;
    for (int i = 0; err && i < 100; i++) { /* whenever its wait has begun */
        moved_ms += RESET_LOST_MS;
        err = lun_fence(l, 2, clock_ms() + 500);
    }
    assert_int_equal(err, 0);
    lun_destroy(l, soon());
}

static void
test_lost_path_of_another_array_is_not_waited_for(void **state)
{
    struct lun *l = with_waiting_reset(false);

    (void)state;
    moved_ms += RESET_SLOW_MS + 1;
    end_reset(true);
    assert_int_equal(lun_fence(l, 2, soon()), 0);
    lun_destroy(l, soon());
}

/* ---- resets that nobody needs ------------------------------------- */

static void
test_path_that_never_had_the_key_costs_an_outage_no_reset(void **state)
{
    struct lun *l = registered_without_sdb("transport-offline");

    (void)state;
    fail_a_write(l, EIO);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(fake.aborts + fake.resets_sent, 0);
    lun_destroy(l, soon());
}

static void
test_path_that_never_had_the_key_costs_a_crash_no_new_key(void **state)
{
    struct lun *other = registered_without_sdb("transport-offline");
    struct lun *l = process("crashed", false);

    (void)state;
    assert_int_equal(lun_register(l, soon()), 0);
    lun_destroy(l, soon());
    l = process("crashed", true);
    assert_int_equal(lun_register(l, soon()), 0);
    assert_int_equal(lun_check_registration(other, soon()), 0);
    assert_int_equal(fake.resets_sent, 0);
    lun_destroy(l, soon());
    lun_destroy(other, soon());
}

static void
test_crash_under_an_earlier_key_is_fenced_on_a_keyless_path(void **state)
{
    uint64_t old;

    (void)state;
    lun_destroy(with_failed_write("crashed"), soon());
    old = fake.keys[1];
    fake.keys[1] = fake.keys[2] = 0;
    fake_sysfs_put("class/block/sdb/device/state", "transport-offline");
    serves_with_new_key(map(), old, 0, 1);
    serves_with_new_key(process("crashed", true), old, 0, 1);
}

static void
test_refusing_port_does_not_keep_two_processes_taking_keys(void **state)
{
    struct lun *l[] = {process("one", false), process("two", false)};
    unsigned losses = 0;

    (void)state;
    fake.full = 2;
    fake.keys[4] = key_pack((struct key){7, 1, 1}); /* of a dead session */
    for (unsigned i = 0; i < 8; i++) {
        assert_int_equal(lun_register(l[i % 2], soon()), 0);
        losses += lun_check_registration(l[i % 2], soon()) == -EBADE;
        assert_int_equal(lun_register(l[i % 2], soon()), 0);
        lun_release(l[i % 2]);
    }
    assert_in_range(losses, 0, 1);
    lun_destroy(l[0], soon());
    lun_destroy(l[1], soon());
}

static void
test_new_key_waits_for_the_failed_write_of_another_process(void **state)
{
    struct lun *other = beside_another_host();
    struct lun *l = proxy_with_failed_write("transport-offline");
    uint64_t old = fake.keys[1];

    (void)state;
    lun_note_fence(other, LUN_FENCE_REQUESTED);
    assert_int_equal(lun_register(other, soon()), 0);
    assert_int_equal(fake.aborts, 1);
    serves_with_new_key(l, old, 1, 0);
    lun_destroy(other, soon());
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        test(test_no_process_spends_another_path_on_a_reset),
        test(test_reset_longer_than_a_fence_may_wait_is_sent_once),
        test(test_next_reset_waits_for_the_path_that_the_last_one_cost),
        test(test_path_that_stays_lost_holds_no_reset_up_for_ever),
        test(test_lost_path_of_another_array_is_not_waited_for),
        test(test_path_that_never_had_the_key_costs_an_outage_no_reset),
        test(test_path_that_never_had_the_key_costs_a_crash_no_new_key),
        test(test_crash_under_an_earlier_key_is_fenced_on_a_keyless_path),
        test(test_refusing_port_does_not_keep_two_processes_taking_keys),
        test(test_new_key_waits_for_the_failed_write_of_another_process),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
