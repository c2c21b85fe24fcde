/* SPDX-License-Identifier: BSD-3-Clause */
/* Delays threads at random where they meet, to bring out rare orders of events.
 *
 *   LD_PRELOAD=lockdelays.so PROGRAM...
 *
 * A thread may be delayed when it starts, before it takes a mutex, and after it
 * has released one.  A process without a second thread runs at full speed. */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

#define DELAY_ONE_IN    4
#define DELAY_MIN_US    128
#define DELAY_DOUBLINGS 8 /* up to 16 ms, a few time slices */
/* A thread may be delayed for BURST_US at once, and again after it has started
 * another.  Otherwise it spends one part in SHARE of its time in delays, so a
 * loop that takes a million locks still ends. */
#define BURST_US 40000
#define SHARE    8
/* Delays add up where threads wait for each other.  So after ALLOWANCE_US, all
 * of them together get only one part in SHARE of the process's time. */
#define ALLOWANCE_US 10000000

typedef int mutex_fn(pthread_mutex_t *);
typedef int create_fn(pthread_t *, const pthread_attr_t *, void *(*)(void *),
                      void *);

struct start {
    void *(*routine)(void *);
    void *arg;
};

static _Atomic int64_t first_thread_us; /* when it was created, or 0 */
static _Atomic int64_t total_us;        /* of all delays */
static _Thread_local unsigned seed;
static _Thread_local int64_t repaid_us; /* when its delays will be paid off */

static unsigned
draw(unsigned limit)
{
    if (seed == 0 && getrandom(&seed, sizeof seed, 0) < 0)
        seed = (unsigned)gettid();
    return (unsigned)rand_r(&seed) % limit;
}

static int64_t
now_us(void)
{
    struct timespec ts;

    clock_gettime(CLOCK_MONOTONIC, &ts);
    return ts.tv_sec * 1000000 + ts.tv_nsec / 1000;
}

static void
maybe_delay(void)
{
    int saved_errno = errno;
    struct timespec delay = {0};
    int64_t delay_us, begin_us;

    if (!first_thread_us || draw(DELAY_ONE_IN) != 0)
        return;
    begin_us = now_us();
    if (repaid_us > begin_us + (int64_t)SHARE * BURST_US ||
        total_us > ALLOWANCE_US + (begin_us - first_thread_us) / SHARE)
        return;
    delay_us = (int64_t)DELAY_MIN_US << draw(DELAY_DOUBLINGS);
    total_us += delay_us;
    delay.tv_nsec = delay_us * 1000;
    /* Unlike nanosleep(), this is no cancellation point. */
    syscall(SYS_nanosleep, &delay, NULL);
    repaid_us = MAX(repaid_us, begin_us) + SHARE * (now_us() - begin_us);
    errno = saved_errno;
}

static mutex_fn *
find_next(mutex_fn *_Atomic *cache, const char *name)
{
    mutex_fn *next = *cache;

    if (!next) {
        *(void **)&next = dlsym(RTLD_NEXT, name);
        *cache = next;
    }
    return next;
}

EXPORTED int
pthread_mutex_lock(pthread_mutex_t *mutex)
{
    static mutex_fn *_Atomic next;

    maybe_delay();
    return find_next(&next, "pthread_mutex_lock")(mutex);
}

EXPORTED int
pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    static mutex_fn *_Atomic next;
    int err = find_next(&next, "pthread_mutex_unlock")(mutex);

    maybe_delay();
    return err;
}

static void *
start_delayed(void *opaque)
{
    struct start s = *(struct start *)opaque;

    free(opaque);
    maybe_delay();
    return s.routine(s.arg);
}

EXPORTED int
pthread_create(pthread_t *thread, const pthread_attr_t *attr,
               void *(*routine)(void *), void *arg)
{
    struct start *s = malloc(sizeof *s);
    create_fn *create;
    int err;

    if (!s)
        return EAGAIN;
    *s = (struct start){routine, arg};
    *(void **)&create = dlsym(RTLD_NEXT, "pthread_create");
    if (!first_thread_us)
        first_thread_us = now_us();
    repaid_us = 0;
    err = create(thread, attr, start_delayed, s);
    if (err)
        free(s);
    maybe_delay();
    return err;
}
