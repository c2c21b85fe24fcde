/* SPDX-License-Identifier: BSD-3-Clause */
/* How much buffer memory a client of a front end may take.  Pure functions.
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

#include <stddef.h>

/* One client alone can have 37 MiB of it.  That holds the largest request, or
 * all requests of the kernel's nbd driver. */
#define ALLOWANCE_ALL   (40U << 20)
#define ALLOWANCE_PIECE (32U << 10) /* the buffer that each client can have */

/* All in bytes, as allowance_charge counts them. */
struct allowance {
    size_t all;    /* held by all clients */
    size_t own;    /* of that, by this client */
    size_t recent; /* of that, by requests that will probably complete soon */
    size_t all_recent; /* by such requests of all clients */
};

/* allowance_charge - what a request costs whose buffer has room bytes. */
size_t allowance_charge(size_t room);

/* allowance_grant - the buffer for a request that wants room bytes, or 1 if it
 * needs none.
 *
 * returns: room; or a smaller power of two that is a multiple of block_size; or
 *          0 if it must wait for an earlier request of the same client */
size_t allowance_grant(const struct allowance *a, size_t room,
                       size_t block_size);

#endif
