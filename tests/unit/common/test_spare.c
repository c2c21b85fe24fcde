/* SPDX-License-Identifier: BSD-3-Clause */
/* Spare threads: reused while calls come, and never shared with a hung call. */
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/spare.h"
#include "tests/unit/eventually.h"

static sem_t may_return;

static void *
note_thread(void *opaque)
{
    *(atomic_int *)opaque = gettid();
    return nullptr;
}

static void *
hang(void *opaque)
{
    note_thread(opaque);
    sem_wait(&may_return);
    return nullptr;
}

/* returns: the thread that has begun the work */
static int
run(void *(*work)(void *))
{
    atomic_int thread = 0;

    assert_int_equal(spare_run(work, &thread), 0);
    eventually(thread != 0);
    return thread;
}

static bool
exists(int thread)
{
    return syscall(SYS_tgkill, getpid(), thread, 0) == 0;
}

/* On a busy machine, a thread may exit between two calls, or not be idle yet. */
static bool
reuses_a_thread(void)
{
    int first = run(note_thread);

    return run(note_thread) == first;
}

static void
test_spare_thread_takes_the_next_call(void **)
{
    eventually(reuses_a_thread());
}

static void
test_spare_hung_call_delays_no_other(void **)
{
    int hung = run(hang);

    assert_int_not_equal(run(note_thread), hung);
    sem_post(&may_return);
}

static void
test_spare_idle_thread_exits_and_another_starts(void **)
{
    int thread = run(note_thread);

    eventually(!exists(thread));
    assert_int_not_equal(run(note_thread), thread);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_spare_thread_takes_the_next_call),
        cmocka_unit_test(test_spare_hung_call_delays_no_other),
        cmocka_unit_test(test_spare_idle_thread_exits_and_another_starts),
    };

    sem_init(&may_return, 0, 0);
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
