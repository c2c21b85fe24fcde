/* SPDX-License-Identifier: BSD-3-Clause */
/* What every part of the simulator uses: time, chance, memory and the trace. */
#ifndef DETOUR_TESTS_SIM_BASE_H
#define DETOUR_TESTS_SIM_BASE_H

#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#define HOSTS_MAX   32
#define PATHS_MAX   4
#define LUNS_MAX    5
#define PLUGINS_MAX (3 + LUNS_MAX - 1) /* only the first LUN has several */
#define LOOPS_MAX   4
#define DEPTH_MAX   64 /* of a VM */

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define BIT(n)       (UINT64_C(1) << (n))
#define PRINTF(n)    __attribute__((format(printf, n, (n) + 1)))

/* All times are virtual microseconds. */
#define MS     UINT64_C(1000)
#define SECOND (1000 * MS)
#define NEVER  UINT64_MAX
extern uint64_t now;

static inline double
seconds(uint64_t time)
{
    return (double)time / SECOND;
}

/* REPLACE - define what the product gets when it calls this function.  The
 * simulator's own calls still reach the original. */
#define REPLACE(type, name, ...)                                               \
    __typeof__(name) __wrap_##name;                                            \
    type __wrap_##name(__VA_ARGS__)
#define UNUSED __attribute__((unused))

/* STUB - the same for a function whose arguments do not matter. */
#define STUB(name, result)                                                     \
    intptr_t __wrap_##name(void);                                              \
    intptr_t __wrap_##name(void)                                               \
    {                                                                          \
        return (intptr_t)(result);                                             \
    }                                                                          \
    struct host

/* NEXT_ARGUMENT - the first of a variadic function's further arguments. */
#define NEXT_ARGUMENT(last, type)                                              \
    ({                                                                         \
        va_list ap;                                                            \
        va_start(ap, last);                                                    \
        type value = va_arg(ap, type);                                         \
        va_end(ap);                                                            \
        value;                                                                 \
    })

/* fail_with - return from a system call with this errno. */
static inline int
fail_with(int error)
{
    errno = error;
    return -1;
}

/* dice - a number below n, which depends only on the seed and earlier calls. */
unsigned dice(uint64_t n);
void dice_seed(uint64_t seed);

/* dice_by - the same, but it depends only on the seed and on *lot, which it advances.
 * With equal lots, detour and the control have the same luck. */
unsigned dice_by(uint64_t *lot, uint64_t n);

static inline bool
one_in(unsigned n)
{
    return dice(n) == 0;
}

/* zalloc, resize - calloc and realloc that do not fail. */
void *zalloc(size_t size) __attribute__((returns_nonnull));
void *resize(void *memory, size_t size) __attribute__((returns_nonnull));
#define NEW(type) ((type *)zalloc(sizeof(type)))

/* trace - add a line to the trace.  trace_detail prints only at level 2. */
void trace(const char *format, ...) PRINTF(1);
void trace_print(const char *format, ...) PRINTF(1);
#define trace_detail(...) (trace_level > 1 ? trace_print(__VA_ARGS__) : (void)0)
extern unsigned trace_level;

/* trace_start - from now on, standard output and error go to the trace. */
void trace_start(void);

/* trace_hash - of all lines so far and their times, printed or not. */
uint64_t trace_hash(void);

#endif
