/* SPDX-License-Identifier: BSD-3-Clause */
/* For the plugin's LD_PRELOAD: times each mutex in the threads named "ublk".
 * It is meant for a guest with one processor, whose ticks are instructions. */
#include "tests/bench/locks.h"

#include <dlfcn.h>
#include <string.h>
#include <sys/prctl.h>

#ifdef __x86_64__
#define ticks() __builtin_ia32_rdtsc()
#else
#define ticks() 0 /* there are no such guests */
#endif

/* A longer time is that of another thread, which has preempted this one. */
#define HELD_TICKS_MAX 30000

#define OWN _Thread_local __attribute__((tls_model("initial-exec")))

static struct lock_use *table;
static int (*real_lock)(pthread_mutex_t *), (*real_unlock)(pthread_mutex_t *);
static OWN pid_t thread; /* 0: not known yet; -1: it is not measured */

static struct lock_use *
find(const void *mutex)
{
    size_t i = (uintptr_t)mutex % LOCKS_MAX;

    for (int n = 0; n < LOCKS_MAX && table[i].mutex && table[i].mutex != mutex;
         n++)
        i = (i + 1) % LOCKS_MAX;
    table[i].mutex = mutex;
    return &table[i];
}

int
pthread_mutex_lock(pthread_mutex_t *mutex)
{
    char name[16];
    int e;

    if (!real_lock) {
        real_unlock = dlsym(RTLD_NEXT, "pthread_mutex_unlock");
        real_lock = dlsym(RTLD_NEXT, "pthread_mutex_lock");
        table = locks_map();
    }
    if (table && thread == 0 && prctl(PR_GET_NAME, name) == 0)
        thread = strcmp(name, "ublk") == 0 ? gettid() : -1;
    e = real_lock(mutex);
    if (table && thread > 0) {
        struct lock_use *use = find(mutex);

        if (use->taken++ == 0)
            use->first_thread = thread;
        use->shared |= use->first_thread != thread;
        use->since_ticks = ticks();
    }
    return e;
}

int
pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    uint64_t now = ticks();

    if (thread > 0) {
        struct lock_use *use = find(mutex);

        if (now - use->since_ticks < HELD_TICKS_MAX)
            use->held_ticks += now - use->since_ticks;
    }
    return real_unlock(mutex);
}
