/* SPDX-License-Identifier: BSD-3-Clause */
/* The watchdog, in a child process whose seconds are short. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/control/watchdog.h"

#define QUIET_MS 300 /* sixty looks */
#define SURE_MS  60000

static int journal[2];
static pid_t service;

int __real_poll(struct pollfd *fds, nfds_t n, int ms);
int __wrap_poll(struct pollfd *fds, nfds_t n, int ms);

int
__wrap_poll(struct pollfd *fds, nfds_t n, int ms)
{
    return __real_poll(fds, n, ms / 200);
}

static bool
runs(void)
{
    return true;
}

static bool
hangs(void)
{
    return false;
}

static bool
hangs_briefly(void)
{
    static unsigned looks;

    return ++looks % 10 == 0;
}

static void
start(bool (*loops_run)(void))
{
    int ready[2];
    char byte;

    assert_int_equal(pipe(journal) | pipe(ready), 0);
    service = fork();
    assert_true(service >= 0);
    if (service == 0) {
        setsid();
        dup2(journal[1], STDERR_FILENO);
        setenv("DETOUR_WATCHDOG", "15s", 1);
        watchdog_start(loops_run);
        close(ready[1]);
        for (;;)
            pause();
    }
    close(journal[1]);
    close(ready[1]);
    assert_int_equal(read(ready[0], &byte, 1), 0);
    close(ready[0]);
}

static bool
is_killed(int within_ms)
{
    struct pollfd fd = {.fd = journal[0], .events = POLLIN};
    char text[100] = "";

    return __real_poll(&fd, 1, within_ms) > 0 &&
           read(fd.fd, text, sizeof text - 1) > 0 &&
           strstr(text, "watchdog: ") &&
           __real_poll(&(struct pollfd){.fd = fd.fd}, 1, SURE_MS) > 0;
}

/* Fails unless the watchdog's process ends with the service. */
static int
end(void **state)
{
    struct pollfd fd = {.fd = journal[0]};
    int ended;

    (void)state;
    kill(service, SIGKILL);
    waitpid(service, NULL, 0);
    ended = __real_poll(&fd, 1, SURE_MS);
    close(fd.fd);
    return ended - 1;
}

static void
test_stopped_process_is_killed(void **state)
{
    (void)state;
    start(runs);
    assert_false(is_killed(QUIET_MS));
    kill(service, SIGSTOP);
    assert_true(is_killed(SURE_MS));
}

static void
test_hung_loop_is_killed(void **state)
{
    (void)state;
    start(hangs);
    assert_true(is_killed(SURE_MS));
}

static void
test_short_hangs_do_not_add_up(void **state)
{
    (void)state;
    start(hangs_briefly);
    assert_false(is_killed(QUIET_MS));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_stopped_process_is_killed, end),
        cmocka_unit_test_teardown(test_hung_loop_is_killed, end),
        cmocka_unit_test_teardown(test_short_hangs_do_not_add_up, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
