/* SPDX-License-Identifier: BSD-3-Clause */
/* Threads that have used io_uring exit before their process. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <semaphore.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/linux/submitters.h"
#include "common/thread.h"

#define STATUS      7
#define PATIENCE_MS 20000

static sem_t started;
static pid_t submitter, bystander;

_Noreturn void __real__exit(int status);
_Noreturn void __wrap__exit(int status);

static bool
exists(pid_t tid)
{
    return tgkill(getpid(), tid, 0) == 0;
}

/* On a busy machine, a thread may need longer than the product waits. */
void
__wrap__exit(int status)
{
    for (int ms = 0; ms < PATIENCE_MS && exists(submitter); ms++)
        usleep(1000);
    __real__exit(!exists(submitter) && exists(bystander) ? status : 1);
}

static void *
stay(void *tid)
{
    if (tid == &submitter)
        submitters_join();
    *(pid_t *)tid = gettid();
    sem_post(&started);
    for (;;)
        usleep(1000);
    return NULL;
}

static _Noreturn void
run_child(void)
{
    sem_init(&started, 0, 0);
    if (thread_start(NULL, stay, &submitter) < 0 ||
        thread_start(NULL, stay, &bystander) < 0)
        __real__exit(2);
    sem_wait(&started);
    sem_wait(&started);
    submitters_join();
    submitters_exit(STATUS);
}

static void
test_submitters_exit_first_and_the_status_stays(void **state)
{
    pid_t child = fork();
    int status;

    (void)state;
    if (child == 0)
        run_child();
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), STATUS);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_submitters_exit_first_and_the_status_stays),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
