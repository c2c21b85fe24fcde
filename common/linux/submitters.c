/* SPDX-License-Identifier: BSD-3-Clause */
/* Ends the threads that have used io_uring before their process exits. */
#include "common/linux/submitters.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include "common/linux/kernel.h"

#define END_SIGNAL (SIGRTMIN + 1)
#define END_MS     200 /* a thread that is blocked in the kernel stays */

static constexpr long OWN_END_NS =
    50'000'000; /* for the thread that has crashed */
static constexpr int KILL_MS = 1000;
static const int crashes[] = {SIGSEGV, SIGBUS, SIGABRT,
                              SIGILL,  SIGFPE, SIGTRAP};

/* Entries are reused and never freed, so that a signal handler can walk the list. */
struct submitter {
    _Atomic pid_t tid; /* 0: the entry is free */
    struct submitter *next;
};

static struct submitter *_Atomic submitters;
static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t own_entry;
static bool has_key;
static atomic_int fatal; /* the signal that the process is dying of; or 0 */

static void
exit_thread(int signal)
{
    (void)signal;
    syscall(SYS_exit, 0);
}

/* The main thread would stay as a zombie.  returns: whether there is any other */
static bool
signal_others(int signal)
{
    bool any = false;

    for (const struct submitter *s = submitters; s; s = s->next) {
        pid_t tid = s->tid;

        if (tid && tid != gettid() && tid != getpid())
            any |= tgkill(getpid(), tid, signal) == 0;
    }
    return any;
}

static void
await_others(void)
{
    for (int ms = 0; ms < END_MS && signal_others(0); ms++)
        poll(NULL, 0, 1);
}

static void
end_others(void)
{
    const struct sigaction act = {.sa_handler = exit_thread};

    if (!signal_others(0) || sigaction(END_SIGNAL, &act, NULL) < 0)
        return;
    signal_others(END_SIGNAL);
    await_others();
}

void
submitters_exit(int status)
{
    end_others();
    _exit(status);
}

/* ---- crashes: all in a signal handler ------------------------------------- */

static bool
must_exit_alone(void)
{
    for (const struct submitter *s = submitters; s; s = s->next)
        if (s->tid == gettid())
            return gettid() != getpid();
    return false;
}

/* A thread that stays is there to receive the fatal signal. */
[[noreturn]] static void
halt(void)
{
    sigset_t others;

    if (must_exit_alone())
        exit_thread(0);
    sigfillset(&others);
    sigdelset(&others, fatal);
    for (;;)
        sigsuspend(&others);
}

static bool
halt_all_threads(void)
{
    alignas(struct dirent64) char entries[4096];
    int dir = open("/proc/self/task", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ssize_t size;

    if (dir < 0)
        return false;
    while ((size = getdents64(dir, entries, sizeof entries)) > 0) {
        for (ssize_t at = 0; at < size;) {
            const struct dirent64 *e = (void *)(entries + at);
            pid_t tid = (pid_t)strtol(e->d_name, nullptr, 10);

            if (tid > 0 && tid != gettid())
                tgkill(getpid(), tid, END_SIGNAL);
            at += e->d_reclen;
        }
    }
    close(dir);
    return size == 0;
}

static bool
signal_soon(int number)
{
    const struct itimerspec soon = {.it_value.tv_nsec = OWN_END_NS};
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL,
                             .sigev_signo = number};
    timer_t timer;

    return timer_create(CLOCK_MONOTONIC, &event, &timer) == 0 &&
           timer_settime(timer, 0, &soon, nullptr) == 0;
}

/* The first END_SIGNAL comes from submitters_kill.  If the threads cannot be stopped,
 * the process dies at once. */
static void
die(int number)
{
    bool halted;

    if (number == END_SIGNAL)
        number = SIGKILL;
    if (!atomic_compare_exchange_strong(&fatal, &(int){0}, number))
        halt();
    halted = halt_all_threads();
    if (halted) {
        await_others();
        halted = halt_all_threads(); /* those that were being started */
    }
    signal(number, SIG_DFL);
    if (!halted || !must_exit_alone() || !signal_soon(number))
        kill(getpid(), number);
    halt();
}

static bool
exit_would_wait(void)
{
    struct utsname system;

    return uname(&system) == 0 && kernel_exit_waits_for_rings(system.release);
}

/* A sanitizer keeps its own handlers.  A container's first process cannot kill itself:
 * pid_namespaces(7). */
static void
intercept_crashes(void)
{
    struct sigaction act = {.sa_handler = die}, old;

    sigfillset(&act.sa_mask);
    if (getpid() == 1 || sigaction(END_SIGNAL, &act, nullptr) < 0)
        return;
    for (size_t i = 0; i < sizeof crashes / sizeof *crashes; i++)
        if (sigaction(crashes[i], nullptr, &old) == 0 &&
            old.sa_handler == SIG_DFL)
            sigaction(crashes[i], &act, nullptr);
}

void
submitters_kill(pid_t pid)
{
    if (exit_would_wait() && kill(pid, END_SIGNAL) == 0) {
        kill(pid, SIGCONT);
        for (int ms = 0; ms < KILL_MS; ms++)
            if (poll(nullptr, 0, 1) == 0 && kill(pid, 0) < 0)
                return;
    }
    kill(pid, SIGKILL);
}

void
submitters_unmask(sigset_t *mask)
{
    sigdelset(mask, END_SIGNAL);
    for (size_t i = 0; i < sizeof crashes / sizeof *crashes; i++)
        sigdelset(mask, crashes[i]);
}

/* ---- joining -------------------------------------------------------------- */

static void
leave(void *entry)
{
    ((struct submitter *)entry)->tid = 0;
}

static void
prepare(void)
{
    has_key =
        pthread_key_create(&own_entry, leave) == 0 && atexit(end_others) == 0;
    if (exit_would_wait())
        intercept_crashes();
}

/* returns: NULL without memory */
static struct submitter *
take_entry(pid_t tid)
{
    struct submitter *s;

    for (s = submitters; s; s = s->next)
        if (atomic_compare_exchange_strong(&s->tid, &(pid_t){0}, tid))
            return s;
    s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->tid = tid;
    while (!atomic_compare_exchange_weak(&submitters, &s->next, s))
        ;
    return s;
}

void
submitters_join(void)
{
    struct submitter *s;
    sigset_t set;

    pthread_once(&once, prepare);
    if (!has_key || pthread_getspecific(own_entry))
        return;
    s = take_entry(gettid());
    if (s && pthread_setspecific(own_entry, s) != 0)
        leave(s);
    pthread_sigmask(SIG_SETMASK, nullptr, &set);
    submitters_unmask(&set);
    pthread_sigmask(SIG_SETMASK, &set, nullptr);
}
