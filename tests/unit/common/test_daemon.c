/* SPDX-License-Identifier: BSD-3-Clause */
/* A daemon that begins anew, as a child of the test. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/daemon.h"

#define SUCCESSOR "successor"

static char *program;

/* Exits with 0 if SIGHUP waits for it, and nothing keeps SIGALRM off. */
static int
succeed(void)
{
    sigset_t waiting, blocked;

    sigpending(&waiting);
    sigprocmask(SIG_SETMASK, NULL, &blocked);
    return !sigismember(&waiting, SIGHUP) || sigismember(&blocked, SIGALRM);
}

static void
begin_anew(int signo)
{
    char successor[] = SUCCESSOR;
    char *argv[] = {program, successor, NULL};

    (void)signo;
    /* made of what signal-safety(7) names;
     * NOLINTNEXTLINE(bugprone-signal-handler) */
    daemon_again(argv);
    _exit(2);
}

/* Told to reload twice in a row, it would die of the second time. */
static void
test_signals_wait_for_the_new_process(void **state)
{
    pid_t pid = fork();
    int status;

    (void)state;
    if (pid == 0) {
        sigset_t hup;

        sigemptyset(&hup);
        sigaddset(&hup, SIGHUP);
        sigprocmask(SIG_BLOCK, &hup, NULL);
        raise(SIGHUP);
        signal(SIGALRM, begin_anew);
        raise(SIGALRM);
        _exit(3);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
}

int
main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_signals_wait_for_the_new_process),
    };

    if (argc > 1 && strcmp(argv[1], SUCCESSOR) == 0)
        return succeed();
    program = argv[0];
    return cmocka_run_group_tests_name("daemon", tests, NULL, NULL);
}
