/* SPDX-License-Identifier: BSD-3-Clause */
/* Starting a thread in a process that gets no more memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>

#include <cmocka.h>

#include "common/thread.h"

static void *
do_nothing(void *unused)
{
    return unused;
}

static int
start_and_join(void)
{
    pthread_t thread;
    int err = thread_start(&thread, do_nothing, NULL);

    return err ? err : -pthread_join(thread, NULL);
}

static void
test_without_memory_no_thread_starts_on_the_stack_of_an_old_one(void **state)
{
    struct rlimit before, none;
    int err;

    (void)state;
    assert_int_equal(start_and_join(), 0);
    assert_int_equal(getrlimit(RLIMIT_AS, &before), 0);
    none = (struct rlimit){.rlim_max = before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_AS, &none), 0);
    err = start_and_join();
    assert_int_equal(setrlimit(RLIMIT_AS, &before), 0);
    assert_int_equal(err, -EAGAIN);
    assert_int_equal(start_and_join(), 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            test_without_memory_no_thread_starts_on_the_stack_of_an_old_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
