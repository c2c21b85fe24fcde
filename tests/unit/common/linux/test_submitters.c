/* SPDX-License-Identifier: BSD-3-Clause */
/* Threads that have used io_uring exit before their process. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <time.h>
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

/* ---- crashes ---- */

/* What a child has done, in shared memory. */
static struct record {
    _Atomic pid_t submitter, bystander;
    atomic_uint exits; /* of single threads */
    atomic_bool bystander_halted;
    _Atomic pid_t victim; /* the thread that is to crash */
} *record;

static const char *release;
static timer_t timer;
static struct itimerspec timer_value;

int __wrap_uname(struct utsname *system);
long __real_syscall(long number, ...);
long __wrap_syscall(long number, ...);
int __real_sigsuspend(const sigset_t *mask);
int __wrap_sigsuspend(const sigset_t *mask);
int __real_kill(pid_t pid, int number);
int __wrap_kill(pid_t pid, int number);
int __real_timer_settime(timer_t t, int flags, const struct itimerspec *value,
                         struct itimerspec *old);
int __wrap_timer_settime(timer_t t, int flags, const struct itimerspec *value,
                         struct itimerspec *old);

int
__wrap_uname(struct utsname *system)
{
    snprintf(system->release, sizeof system->release, "%s", release ?: "7.3");
    return 0;
}

/* These three put the death off for threads that a busy machine delays. */
int
__wrap_kill(pid_t pid, int number)
{
    bool is_fatal = number == SIGKILL || number == SIGILL || number == SIGTRAP;

    for (int ms = 0; is_fatal && ms < PATIENCE_MS && !record->exits; ms++)
        usleep(1000);
    return __real_kill(pid, number);
}

int
__wrap_timer_settime(timer_t t, int, const struct itimerspec *value,
                     struct itimerspec *)
{
    for (int ms = 0; ms < PATIENCE_MS && !record->bystander_halted; ms++)
        usleep(1000);
    timer = t;
    timer_value = *value;
    return 0;
}

long
__wrap_syscall(long number, ...)
{
    if (record)
        record->exits += number == SYS_exit;
    if (timer_value.it_value.tv_nsec)
        __real_timer_settime(timer, 0, &timer_value, nullptr);
    return __real_syscall(number, 0L);
}

int
__wrap_sigsuspend(const sigset_t *mask)
{
    if (gettid() == record->bystander)
        record->bystander_halted = true;
    return __real_sigsuspend(mask);
}

static void *
work(void *tid)
{
    if (tid == &record->submitter)
        submitters_join();
    *(_Atomic pid_t *)tid = gettid();
    while (record->victim != gettid())
        usleep(1000);
    __builtin_trap();
}

static pid_t
start_child(const char *kernel)
{
    pid_t child;

    release = kernel;
    record = mmap(nullptr, sizeof *record, PROT_READ | PROT_WRITE,
                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(record, MAP_FAILED);
    child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){});
        signal(SIGILL, SIG_DFL); /* cmocka has a handler */
        if (thread_start(nullptr, work, &record->submitter) < 0 ||
            thread_start(nullptr, work, &record->bystander) < 0)
            __real__exit(2);
        for (;;)
            pause();
    }
    while (!record->submitter || !record->bystander)
        usleep(1000);
    return child;
}

static int
signal_of(pid_t child)
{
    int status;

    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    return WTERMSIG(status);
}

static void
assert_trapped(pid_t child)
{
    int number = signal_of(child);

    assert_true(number == SIGILL || number == SIGTRAP);
}

static void
test_a_submitter_that_crashes_exits_alone_and_stops_the_others(void **state)
{
    pid_t child = start_child("7.4");

    (void)state;
    record->victim = record->submitter;
    assert_trapped(child);
    assert_int_equal(record->exits, 1);
    assert_true(record->bystander_halted);
}

static void
test_another_threads_crash_ends_the_submitters_first(void **state)
{
    pid_t child = start_child("7.4");

    (void)state;
    record->victim = record->bystander;
    assert_trapped(child);
    assert_int_equal(record->exits, 1);
}

static void
test_so_does_the_kill_of_a_stopped_process(void **state)
{
    pid_t child = start_child("7.4");

    (void)state;
    kill(child, SIGSTOP);
    waitpid(child, nullptr, WUNTRACED);
    submitters_kill(child);
    assert_int_equal(signal_of(child), SIGKILL);
    assert_int_equal(record->exits, 1);
}

static void
test_an_older_kernel_ends_a_crash_by_itself(void **state)
{
    pid_t child = start_child("7.3.11");

    (void)state;
    record->victim = record->submitter;
    assert_trapped(child);
    assert_int_equal(record->exits, 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_submitters_exit_first_and_the_status_stays),
        cmocka_unit_test(
            test_a_submitter_that_crashes_exits_alone_and_stops_the_others),
        cmocka_unit_test(test_another_threads_crash_ends_the_submitters_first),
        cmocka_unit_test(test_so_does_the_kill_of_a_stopped_process),
        cmocka_unit_test(test_an_older_kernel_ends_a_crash_by_itself),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
