/* SPDX-License-Identifier: BSD-3-Clause */
/* The router that serves now, behind a lock that prefers who shuts the door. */
#include "plugin/front/door.h"

#include <pthread.h>
#include <time.h>

#include "common/clock.h"

static pthread_rwlock_t door =
    PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
static struct router *router; /* guarded by door */

struct router *
door_enter(void)
{
    pthread_rwlock_rdlock(&door);
    return router;
}

void
door_leave(void)
{
    pthread_rwlock_unlock(&door);
}

bool
door_shut(unsigned wait_ms)
{
    struct timespec until = clock_deadline(clock_ms() + wait_ms);

    return pthread_rwlock_clockwrlock(&door, CLOCK_MONOTONIC, &until) == 0;
}

void
door_open(struct router *r)
{
    router = r;
    pthread_rwlock_unlock(&door);
}

struct router *
door_router(void)
{
    return router;
}
