/* SPDX-License-Identifier: BSD-3-Clause */
/* Ends the threads that have used io_uring before their process exits. */
#include "common/linux/submitters.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define END_SIGNAL (SIGRTMIN + 1)
#define END_MS     200 /* a thread that is blocked in the kernel stays */

/* Entries are reused and never freed, so that a signal handler can walk the list. */
struct submitter {
    _Atomic pid_t tid; /* 0: the entry is free */
    struct submitter *next;
};

static struct submitter *_Atomic submitters;
static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t own_entry;
static bool has_key;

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
end_others(void)
{
    const struct sigaction act = {.sa_handler = exit_thread};

    if (!signal_others(0) || sigaction(END_SIGNAL, &act, NULL) < 0)
        return;
    signal_others(END_SIGNAL);
    for (int ms = 0; ms < END_MS && signal_others(0); ms++)
        poll(NULL, 0, 1);
}

void
submitters_exit(int status)
{
    end_others();
    _exit(status);
}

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
    sigemptyset(&set);
    sigaddset(&set, END_SIGNAL);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}
