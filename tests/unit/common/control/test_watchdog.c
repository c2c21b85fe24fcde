/* SPDX-License-Identifier: BSD-3-Clause */
/* The watchdog, in a child process whose seconds are short. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/control/watchdog.h"
#include "common/thread.h"

#define QUIET_MS 300 /* sixty looks */
#define SURE_MS  60000

static int journal[2];
static pid_t service;

/* in the service */
static struct watchdog_loop loop;
static _Atomic uint64_t polls, us_per_poll = 1000000;

int __real_poll(struct pollfd *fds, nfds_t n, int ms);
int __wrap_poll(struct pollfd *fds, nfds_t n, int ms);
uint64_t __wrap_clock_us(void);

int
__wrap_poll(struct pollfd *fds, nfds_t n, int ms)
{
    polls++;
    return __real_poll(fds, n, ms / 200);
}

uint64_t
__wrap_clock_us(void)
{
    return polls * us_per_poll;
}

static void
idles(void)
{
    pause();
}

static void
deadlocks(void)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

    pthread_mutex_lock(&lock);
}

static void
spins(void)
{
    for (;;)
        sched_yield();
}

static void
hangs_briefly(void)
{
    for (uint64_t until_ms = clock_ms() + 10000; clock_ms() < until_ms;)
        sched_yield();
}

static void
hangs_briefly_between_pauses(void)
{
    us_per_poll = 100000;
    hangs_briefly();
}

static void *
wait_for_file(void *unused)
{
    char path[] = "/tmp/watchdog.XXXXXX";
    int held = mkstemp(path), wanted = open(path, O_RDONLY);

    unlink(path);
    flock(held, LOCK_EX);
    flock(wanted, LOCK_EX);
    return unused;
}

static void
waits_behind_a_file(void)
{
    pthread_t thread;

    thread_start(&thread, wait_for_file, NULL);
    pthread_join(thread, NULL);
}

static void *
run_idle_loop(void *unused)
{
    struct watchdog_loop own;

    watchdog_join(&own, "another loop", 0);
    idles();
    return unused;
}

static void
deadlocks_beside_other_loops(void)
{
    thread_start(NULL, run_idle_loop, NULL);
    deadlocks();
}

static void
hangs_after_leaving(void)
{
    watchdog_leave(&loop);
    for (;;)
        deadlocks();
}

static void
exits_after_its_stopped_helper(void)
{
    if (fork() == 0)
        raise(SIGSTOP);
    wait(NULL);
    _exit(0);
}

static void
start(void (*turn)(void))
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
        watchdog_start();
        watchdog_join(&loop, "a loop", 0);
        close(ready[1]);
        for (;; watchdog_turn(&loop))
            turn();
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
    kill(-service, SIGKILL); /* what a failed test has left */
    close(fd.fd);
    return ended - 1;
}

static void
test_stopped_process_is_killed(void **state)
{
    (void)state;
    start(idles);
    assert_false(is_killed(QUIET_MS));
    kill(service, SIGSTOP);
    assert_true(is_killed(SURE_MS));
}

static void
test_hung_loop_is_killed(void **state)
{
    (void)state;
    start(deadlocks);
    assert_true(is_killed(SURE_MS));
}

static void
test_healthy_loops_do_not_hide_a_hung_one(void **state)
{
    (void)state;
    start(deadlocks_beside_other_loops);
    assert_true(is_killed(SURE_MS));
}

static void
test_short_hangs_do_not_add_up(void **state)
{
    (void)state;
    start(hangs_briefly);
    assert_false(is_killed(QUIET_MS));
}

static void
test_spinning_loop_is_killed(void **state)
{
    (void)state;
    start(spins);
    assert_true(is_killed(SURE_MS));
}

static void
test_pauses_do_not_lengthen_a_hang(void **state)
{
    (void)state;
    start(hangs_briefly_between_pauses);
    assert_false(is_killed(QUIET_MS));
}

static void
test_wait_behind_a_file_is_no_hang(void **state)
{
    (void)state;
    start(waits_behind_a_file);
    assert_false(is_killed(QUIET_MS));
}

static void
test_ended_loop_is_not_watched(void **state)
{
    (void)state;
    start(hangs_after_leaving);
    assert_false(is_killed(QUIET_MS));
}

static void
test_stopped_helper_is_continued(void **state)
{
    siginfo_t ended;

    (void)state;
    start(exits_after_its_stopped_helper);
    assert_true(__real_poll(&(struct pollfd){.fd = journal[0]}, 1, SURE_MS));
    assert_int_equal(waitid(P_PID, (id_t)service, &ended, WEXITED | WNOWAIT),
                     0);
    assert_int_equal(ended.si_code, CLD_EXITED);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_stopped_process_is_killed, end),
        cmocka_unit_test_teardown(test_hung_loop_is_killed, end),
        cmocka_unit_test_teardown(test_healthy_loops_do_not_hide_a_hung_one,
                                  end),
        cmocka_unit_test_teardown(test_short_hangs_do_not_add_up, end),
        cmocka_unit_test_teardown(test_spinning_loop_is_killed, end),
        cmocka_unit_test_teardown(test_pauses_do_not_lengthen_a_hang, end),
        cmocka_unit_test_teardown(test_wait_behind_a_file_is_no_hang, end),
        cmocka_unit_test_teardown(test_ended_loop_is_not_watched, end),
        cmocka_unit_test_teardown(test_stopped_helper_is_continued, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
