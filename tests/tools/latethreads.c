/* SPDX-License-Identifier: BSD-3-Clause */
/* Delays the start of every second thread, as a busy host may.
 *
 *   LATE_THREADS=0|1 LD_PRELOAD=latethreads.so PROGRAM...
 *
 * The number selects the even or the odd ones among the threads that each
 * thread creates. */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#define DELAY_US 300000

typedef int create_fn(pthread_t *, const pthread_attr_t *, void *(*)(void *),
                      void *);

struct start {
    void *(*routine)(void *);
    void *arg;
};

static void *
start_late(void *opaque)
{
    struct start s = *(struct start *)opaque;

    free(opaque);
    usleep(DELAY_US);
    return s.routine(s.arg);
}

__attribute__((visibility("default"))) int
pthread_create(pthread_t *thread, const pthread_attr_t *attr,
               void *(*routine)(void *), void *arg)
{
    static _Thread_local int created;
    const char *late = getenv("LATE_THREADS");
    create_fn *create;
    struct start *s;
    int err;

    *(void **)&create = dlsym(RTLD_NEXT, "pthread_create");
    if (!late || created++ % 2 != *late - '0')
        return create(thread, attr, routine, arg);
    s = malloc(sizeof *s);
    if (!s)
        return EAGAIN;
    *s = (struct start){routine, arg};
    err = create(thread, attr, start_late, s);
    if (err)
        free(s);
    return err;
}
