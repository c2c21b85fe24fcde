/* SPDX-License-Identifier: BSD-3-Clause */
/* A stack of resident buffers that grows under load and shrinks afterwards. */
#include "plugin/ublk/ublk_pool.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/memory.h"
#include "lun/buffers.h"

#define MEMORY_PART 32  /* available memory includes dirty pages */
#define LIMIT_MS    100 /* between two readings of it */

/* A buffer of room bytes, of which the first size are resident. */
static void *
allocate(size_t room, size_t size)
{
    void *buffer = buffers_get(&(struct buffers){0}, room);

    if (!buffer)
        return NULL;
    if (size < room) /* a huge page would make the rest resident too */
        madvise(buffer, room, MADV_NOHUGEPAGE);
    memory_populate(buffer, size);
    return buffer;
}

void
ublk_pool_put(struct ublk_pool *p, void *buffer)
{
    *(void **)buffer = p->first;
    p->first = buffer;
    p->idle++;
}

static void *
pop(struct ublk_pool *p)
{
    void *buffer = p->first;

    p->first = *(void **)buffer;
    p->idle--;
    p->unused = MIN(p->unused, p->idle);
    return buffer;
}

static bool
grow(struct ublk_pool *p)
{
    void *buffer = allocate(p->room, p->size);

    if (!buffer)
        return false;
    p->all++;
    ublk_pool_put(p, buffer);
    return true;
}

static bool
may_grow(struct ublk_pool *p, uint64_t now_ms)
{
    if (now_ms >= p->limit_ms) {
        uint64_t available = memory_available();

        p->limit = available ? available / MEMORY_PART : UBLK_POOL_MOST;
        p->limit_ms = now_ms + LIMIT_MS;
    }
    return (p->all + 1) * p->size <= MIN(p->limit, UBLK_POOL_MOST);
}

static bool
may_shrink(const struct ublk_pool *p)
{
    return p->all * p->size >= UBLK_POOL_RESERVE + p->size;
}

int
ublk_pool_init(struct ublk_pool *p, size_t room, size_t size)
{
    *p = (struct ublk_pool){.room = room, .size = size};
    while (p->all * size < UBLK_POOL_RESERVE)
        if (!grow(p))
            return -ENOMEM;
    return 0;
}

void
ublk_pool_fini(struct ublk_pool *p)
{
    while (p->first)
        free(pop(p));
    *p = (struct ublk_pool){0};
}

void *
ublk_pool_get(struct ublk_pool *p, uint64_t now_ms)
{
    return p->first || (may_grow(p, now_ms) && grow(p)) ? pop(p) : NULL;
}

uint64_t
ublk_pool_trim(struct ublk_pool *p, uint64_t now_ms)
{
    if (now_ms >= p->trim_ms) {
        for (size_t n = p->unused; n > 0 && may_shrink(p); n--) {
            free(pop(p));
            p->all--;
        }
        p->unused = p->idle;
        p->trim_ms = now_ms + UBLK_POOL_IDLE_MS;
    }
    return may_shrink(p) ? p->trim_ms : CLOCK_NEVER;
}
