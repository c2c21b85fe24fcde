/* SPDX-License-Identifier: BSD-3-Clause */
/* How much buffer memory a client of a front end may take.
 *
 * Requests may wait for ever, for the LUN or for a client that reads no reply.
 * So no client depends on memory that another one holds:
 *
 * - A client never gets the last of the common memory, and the more is taken,
 *   the less it gets.
 * - A request that does not fit gets a smaller buffer, and runs in pieces.
 * - Each client can have one small buffer even if the common memory is gone. */
#ifndef DETOUR_PLUGIN_ALLOWANCE_H
#define DETOUR_PLUGIN_ALLOWANCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* One client alone can have 37 MiB of it.  That holds the largest request, or
 * all requests of the kernel's nbd driver. */
#define ALLOWANCE_ALL   (40U << 20)
#define ALLOWANCE_PIECE (32U << 10) /* the buffer that each client can have */

/* Both begin as all zeroes.  Bytes count as allowance.c charges them. */
struct allowance_pool {
    size_t bytes;  /* held by all clients */
    size_t recent; /* of that, by requests that will probably complete soon */
};

struct allowance {
    struct allowance_pool *pool; /* set by the owner */
    size_t own, recent;          /* this client's part of the pool's */
    unsigned period;             /* of the recent requests */
    uint64_t period_ms;          /* when it began */
};

/* allowance_grant - the buffer for a request that wants room bytes, or 1 if it
 * needs none.
 *
 * returns: room; or a smaller power of two that is a multiple of block_size; or
 *          0 if it must wait for an earlier request of the same client */
size_t allowance_grant(const struct allowance *a, size_t room,
                       size_t block_size);

/* allowance_take - a request has got a buffer of room bytes, perhaps 0.
 *
 * returns: the period that allowance_give needs when the buffer is freed */
unsigned allowance_take(struct allowance *a, size_t room, uint64_t now_ms);
void allowance_give(struct allowance *a, size_t room, unsigned period);

/* allowance_age - after half a second, count the recent requests as waiting, so
 * that younger ones can pass them.  returns: true if it did */
bool allowance_age(struct allowance *a, uint64_t now_ms);

#endif
