/* SPDX-License-Identifier: BSD-3-Clause */
/* A table of mutexes in a file, which locks.c fills and busy-vms.c reads. */
#ifndef DETOUR_TESTS_BENCH_LOCKS_H
#define DETOUR_TESTS_BENCH_LOCKS_H

#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "common/scoped.h"

#define LOCKS_MAX 1021 /* a prime */

struct lock_use {
    const void *mutex;
    pid_t first_thread;
    bool shared; /* another thread has taken it too */
    uint64_t taken, held_ticks, since_ticks;
};

/* locks_map - the table in $BENCH_LOCKS, or NULL. */
static inline struct lock_use *
locks_map(void)
{
    const size_t size = LOCKS_MAX * sizeof(struct lock_use);
    const char *path = getenv("BENCH_LOCKS");
    SCOPED_FD fd = path ? open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600) : -1;
    void *map = MAP_FAILED;

    if (fd >= 0 && ftruncate(fd, (off_t)size) == 0)
        map = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    return map == MAP_FAILED ? NULL : map;
}

#endif
