/* SPDX-License-Identifier: BSD-3-Clause */
/* The division of buffer memory among clients. */
#include "plugin/front/allowance.h"

#include "lun/buffers.h"
#include "lun/lun.h"

/* A client may hold this many times the memory that it leaves free. */
#define SHARE 16

/* A client whose requests complete gains nothing from more than this.  It gets
 * less while all have more in flight than buffers.h keeps for reuse, because
 * new buffers cost a third of the CPU time, in page faults. */
#define BUSY_BYTES    (8U << 20)
#define CROWDED_BYTES (2U << 20)

#define RECENT_MS 500

static size_t
power_of_two(size_t room)
{
    size_t bytes = LUN_BUFFER_ALIGN;

    while (bytes < room) /* as buffers_get rounds */
        bytes *= 2;
    return bytes;
}

/* Small buffers count four times: malloc may keep their memory for good. */
static size_t
charge(size_t room)
{
    size_t bytes = power_of_two(room);

    return bytes <= (size_t)BUFFERS_SMALL ? 4 * bytes : bytes;
}

/* freed: bytes of the client's that are assumed to be free again */
static bool
fits(const struct allowance *a, size_t room, size_t freed)
{
    size_t own = (a->own > freed ? a->own - freed : 0) + charge(room);
    size_t all = a->pool->bytes - freed + charge(room);

    return (room <= ALLOWANCE_PIECE && own <= charge(ALLOWANCE_PIECE)) ||
           (all <= ALLOWANCE_ALL && own <= SHARE * (ALLOWANCE_ALL - all));
}

size_t
allowance_grant(const struct allowance *a, size_t room, size_t block_size)
{
    size_t busy = a->pool->recent < BUFFERS_SHARED ? BUSY_BYTES : CROWDED_BYTES;
    size_t least =
        block_size > LUN_BUFFER_ALIGN ? block_size : LUN_BUFFER_ALIGN;

    if (a->recent > 0 && a->recent + charge(room) > busy)
        return 0;
    if (fits(a, room, 0))
        return room;
    if (fits(a, room, a->recent)) /* soon, and that is faster than pieces */
        return 0;
    for (size_t piece = power_of_two(room) / 2; piece >= least; piece /= 2)
        if (fits(a, piece, 0))
            return piece;
    if (a->own > 0)
        return 0;
    return room < least ? room : least;
}

unsigned
allowance_take(struct allowance *a, size_t room, uint64_t now_ms)
{
    size_t bytes = charge(room);

    if (a->recent == 0)
        a->period_ms = now_ms;
    a->own += bytes;
    a->recent += bytes;
    a->pool->bytes += bytes;
    a->pool->recent += bytes;
    return a->period;
}

void
allowance_give(struct allowance *a, size_t room, unsigned period)
{
    size_t bytes = charge(room), recent = period == a->period ? bytes : 0;

    a->own -= bytes;
    a->recent -= recent;
    a->pool->bytes -= bytes;
    a->pool->recent -= recent;
}

bool
allowance_age(struct allowance *a, uint64_t now_ms)
{
    if (a->recent == 0 || now_ms < a->period_ms + RECENT_MS)
        return false;
    a->pool->recent -= a->recent;
    a->recent = 0;
    a->period++;
    return true;
}
