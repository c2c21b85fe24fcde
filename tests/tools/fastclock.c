/* SPDX-License-Identifier: BSD-3-Clause */
/* Preloaded on User-Mode Linux: reads CLOCK_MONOTONIC without a system call, as
 * the vDSO of other kernels does.  System calls are slow there, and this one is
 * the most frequent.
 *
 * Each thread extrapolates from two of the kernel's answers by the processor's
 * cycle counter, never for longer than those answers lie apart.  The result is
 * within three times SAMPLE_CYCLES of the kernel's. */
#include <stdatomic.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifdef __x86_64__

#define NS_PER_S      1000000000
#define SAMPLE_CYCLES 250000     /* a slower answer is no sample */
#define AHEAD_CYCLES  4000000000 /* a second or two */

struct sample {
    uint64_t cycles, ns;
};

static _Thread_local struct sample first, last;
static _Atomic uint64_t latest_ns; /* of all threads */

static uint64_t
read_ns(void)
{
    uint64_t cycles = __builtin_ia32_rdtsc();
    uint64_t ahead = cycles - last.cycles, apart = last.cycles - first.cycles;
    struct timespec t;
    uint64_t ns;

    if (ahead < apart && ahead < AHEAD_CYCLES)
        return last.ns + (uint64_t)((double)(last.ns - first.ns) *
                                    (double)ahead / (double)apart);
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &t);
    ns = (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
    if (__builtin_ia32_rdtsc() - cycles < SAMPLE_CYCLES) {
        last = (struct sample){cycles, ns};
        if (first.cycles == 0)
            first = last;
    }
    return ns;
}

int
clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    uint64_t ns, seen;

    if (clock_id != CLOCK_MONOTONIC)
        return (int)syscall(SYS_clock_gettime, clock_id, tp);
    ns = read_ns();
    seen = latest_ns;
    while (seen < ns && !atomic_compare_exchange_weak(&latest_ns, &seen, ns))
        ;
    ns = seen > ns ? seen : ns;
    *tp = (struct timespec){(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
    return 0;
}

#endif
