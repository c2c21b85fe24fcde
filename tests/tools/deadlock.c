/* SPDX-License-Identifier: BSD-3-Clause */
/* Deadlocks a thread of a running program.
 *
 *   DEADLOCK=DIRECTORY LD_PRELOAD=deadlock.so PROGRAM...
 *
 * Once DIRECTORY/PID-NAME exists, the threads of that name never get their next
 * mutex. */
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

__attribute__((visibility("default"))) int
pthread_mutex_lock(pthread_mutex_t *mutex)
{
    static _Thread_local int (*lock)(pthread_mutex_t *);
    pthread_mutex_t own = PTHREAD_MUTEX_INITIALIZER;
    const char *dir = getenv("DEADLOCK");
    char name[16] = "", path[PATH_MAX];
    int saved = errno;

    if (!lock)
        *(void **)&lock = dlsym(RTLD_NEXT, "pthread_mutex_lock");
    prctl(PR_GET_NAME, name);
    snprintf(path, sizeof path, "%s/%d-%s", dir ? dir : "", getpid(), name);
    while (access(path, F_OK) == 0)
        lock(&own);
    errno = saved;
    return lock(mutex);
}
