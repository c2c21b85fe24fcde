/* SPDX-License-Identifier: BSD-3-Clause */
/* The wall clock, for comparison with the times of files.  It can step, so
 * deadlines use common/clock.h. */
#ifndef DETOUR_LUN_WALL_CLOCK_H
#define DETOUR_LUN_WALL_CLOCK_H

#include <stdint.h>
#include <time.h>

/* wall_ms_of - a file's time, in ms since 1970. */
static inline int64_t
wall_ms_of(struct timespec t)
{
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* wall_ms - the present time, likewise. */
static inline int64_t
wall_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return wall_ms_of(now);
}

#endif
