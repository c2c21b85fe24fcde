/* SPDX-License-Identifier: BSD-3-Clause */
/* The clock of a process that is stopped and continued. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/scoped.h"
#include "common/thread.h"

#define STOPPED_MS 1000
/* What a pause may add to the clock, and 2 ms for rounding. */
#define SKIPPED_MS (STOPPED_MS - CLOCK_PAUSE_MS - 2)

static int
setup(void **state)
{
    (void)state;
    return clock_skip_pauses();
}

/* Returns a child that will stop this process for STOPPED_MS. */
static pid_t
pause_soon(void)
{
    pid_t parent = getpid();
    pid_t child = fork();

    if (child != 0)
        return child;
    usleep(2000 * CLOCK_BEAT_MS);
    kill(parent, SIGSTOP);
    usleep(1000 * (STOPPED_MS + CLOCK_BEAT_MS));
    kill(parent, SIGCONT);
    _exit(0);
}

static void
test_clock_skips_a_pause_and_never_goes_back(void **state)
{
    uint64_t lag_ms = clock_real_ms() - clock_ms();
    uint64_t last_us = clock_us();
    pid_t child = pause_soon();

    (void)state;
    assert_true(child > 0);
    while (waitpid(child, NULL, WNOHANG) == 0) {
        uint64_t now_us = clock_us();

        assert_true(now_us >= last_us);
        last_us = now_us;
        usleep(100);
    }
    assert_true(clock_us() >= last_us);
    assert_true(clock_real_ms() - clock_ms() >= lag_ms + SKIPPED_MS);
}

static void
test_clock_deadline_does_not_expire_during_a_pause(void **state)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static pthread_cond_t never = PTHREAD_COND_INITIALIZER;
    uint64_t deadline_ms = clock_ms() + STOPPED_MS;
    pid_t child = pause_soon();
    uint64_t began_ms = clock_real_ms();
    unsigned wakes = 0;

    (void)state;
    assert_true(child > 0);
    SCOPED_LOCK(&lock);
    while (wait_cond(&never, &lock, deadline_ms))
        wakes++;
    assert_true(clock_ms() >= deadline_ms);
    assert_true(clock_real_ms() - began_ms >= STOPPED_MS + SKIPPED_MS / 2);
    assert_in_range(wakes, 1, 100); /* it sleeps, and does not spin */
    waitpid(child, NULL, 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clock_skips_a_pause_and_never_goes_back),
        cmocka_unit_test(test_clock_deadline_does_not_expire_during_a_pause),
    };
    int status = 0;
    /* A shell would take the stop of its own child for a suspended job. */
    pid_t tested = fork();

    if (tested == 0)
        return cmocka_run_group_tests(tests, setup, NULL);
    return waitpid(tested, &status, 0) != tested || status != 0;
}
