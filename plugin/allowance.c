/* SPDX-License-Identifier: BSD-3-Clause */
/* The division of buffer memory among clients. */
#include "plugin/allowance.h"

#include <stdbool.h>

#include "lun/buffers.h"
#include "lun/lun.h"

/* A client may hold this many times the memory that it leaves free. */
#define SHARE 16

/* A client whose requests complete gains nothing from more than this.  It gets
 * less while all have more in flight than buffers.h keeps for reuse, because
 * new buffers cost a third of the CPU time, in page faults. */
#define BUSY_BYTES    (8U << 20)
#define CROWDED_BYTES (2U << 20)

static size_t
power_of_two(size_t room)
{
    size_t bytes = LUN_BUFFER_ALIGN;

    while (bytes < room) /* as buffers_get rounds */
        bytes *= 2;
    return bytes;
}

/* Small buffers count four times: malloc may keep their memory for good. */
size_t
allowance_charge(size_t room)
{
    size_t bytes = power_of_two(room);

    return bytes <= (size_t)BUFFERS_SMALL ? 4 * bytes : bytes;
}

static bool
fits(const struct allowance *a, size_t room)
{
    size_t bytes = allowance_charge(room);

    if (room <= ALLOWANCE_PIECE &&
        a->own + bytes <= allowance_charge(ALLOWANCE_PIECE))
        return true;
    return a->all + bytes <= ALLOWANCE_ALL &&
           a->own + bytes <= SHARE * (ALLOWANCE_ALL - a->all - bytes);
}

size_t
allowance_grant(const struct allowance *a, size_t room, size_t block_size)
{
    size_t busy = a->all_recent < BUFFERS_SHARED ? BUSY_BYTES : CROWDED_BYTES;
    size_t least =
        block_size > LUN_BUFFER_ALIGN ? block_size : LUN_BUFFER_ALIGN;

    if (a->recent > 0 && a->recent + allowance_charge(room) > busy)
        return 0;
    if (fits(a, room))
        return room;
    if (a->recent > 0)
        return 0;
    for (size_t piece = power_of_two(room) / 2; piece >= least; piece /= 2)
        if (fits(a, piece))
            return piece;
    if (a->own > 0)
        return 0;
    return room < least ? room : least;
}
