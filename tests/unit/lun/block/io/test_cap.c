/* SPDX-License-Identifier: BSD-3-Clause */
/* How much may be in the kernel, for usual queues and amounts of memory. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lun/block/io/cap.h"

#define MIB (UINT64_C(1) << 20)

/* How many requests of count bytes are sent before the first one waits. */
static unsigned
admitted(struct cap_facts f, uint64_t count)
{
    struct cap in_flight = {0};
    unsigned n = 0;

    for (; cap_admits(cap_for(f), in_flight, count); n++) {
        in_flight.shares += cap_shares(count);
        in_flight.bytes += count;
    }
    return n;
}

static void
test_the_depth_follows_the_queues_of_device_and_paths(void **state)
{
    (void)state;
    assert_int_equal(admitted((struct cap_facts){0}, 4096), 128);
    assert_int_equal(admitted((struct cap_facts){256, 512, 0}, 4096), 128);
    assert_int_equal(admitted((struct cap_facts){2048, 64, 0}, 4096), 128);
    assert_int_equal(admitted((struct cap_facts){2048, 256, 0}, 4096), 256);
    assert_int_equal(admitted((struct cap_facts){1024, 999, 0}, 4096), 512);
    assert_int_equal(admitted((struct cap_facts){9999, 9999, 0}, 4096), 1024);
    assert_int_equal(admitted((struct cap_facts){9999, 9999, 0}, MIB), 32);
}

static void
test_little_memory_limits_only_large_requests(void **state)
{
    const struct cap_facts poor = {.available = 30 * MIB};
    const struct cap_facts rich = {.available = 512 * MIB};

    (void)state;
    assert_int_equal(admitted(rich, MIB), 32);
    assert_int_equal(admitted(poor, MIB), 2);
    assert_int_equal(admitted(poor, 32 * MIB), 1);
    assert_int_equal(admitted(poor, 4096), 128);
}

#define THREADS 4

static atomic_uint charged, excesses;

static void *
charge_and_release(void *account)
{
    for (unsigned i = 0; i < 200000; i++) {
        if (!cap_charge(account, 4096))
            continue;
        if (++charged > 1)
            excesses++;
        charged--;
        cap_release(account, 4096);
    }
    return NULL;
}

static void
test_threads_share_one_limit(void **state)
{
    struct cap_account a = {0};
    pthread_t threads[THREADS];

    (void)state;
    cap_set_limit(&a, (struct cap){.shares = 2, .bytes = 1 << 20});
    assert_true(cap_charge(&a, 512));
    for (unsigned i = 0; i < THREADS; i++)
        assert_int_equal(
            pthread_create(&threads[i], NULL, charge_and_release, &a), 0);
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(excesses, 0);
    assert_true(cap_charge(&a, 4096));
    assert_false(cap_has_room(&a, 4096));
    assert_false(cap_charge(&a, 4096));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_threads_share_one_limit),
        cmocka_unit_test(test_the_depth_follows_the_queues_of_device_and_paths),
        cmocka_unit_test(test_little_memory_limits_only_large_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
