/* SPDX-License-Identifier: BSD-3-Clause */
/* What is asked of a LUN, in the same terms on local paths and at a peer. */
#ifndef DETOUR_COMMAND_H
#define DETOUR_COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum lun_op {
    LUN_READ,
    LUN_WRITE,
    LUN_FLUSH,
    LUN_TRIM,
    LUN_ZERO
};

#define LUN_FUA     1U /* on the medium before it is acknowledged */
#define LUN_NO_HOLE 2U /* LUN_ZERO must leave the range allocated */

struct lun_extent {
    uint64_t count; /* bytes */
    bool hole;      /* not allocated; always reads as zeroes as well */
};

struct lun_command {
    enum lun_op op;
    unsigned flags;
    uint64_t offset, count; /* bytes */
    void *data; /* READ, WRITE: count bytes, not touched after the end */
    /* Room for max_extents, or NULL.  With it, a LUN_READ reads the range's
     * block status in place of its data. */
    struct lun_extent *extents;
    size_t max_extents, n_extents; /* 0 until any were reported */
};

/* lun_op_writes - may the operation change what is on the LUN? */
static inline bool
lun_op_writes(enum lun_op op)
{
    return op == LUN_WRITE || op == LUN_TRIM || op == LUN_ZERO;
}

/* Trims and zeroes are bulk work: they can take long, and carry no data. */
#define LUN_BULK_SMALL (8U << 20) /* up to here, about as quick as a write */
#define LUN_BULK_MAX   (1U << 30) /* bytes in one command */

static inline bool
lun_op_is_bulk(enum lun_op op)
{
    return op == LUN_TRIM || op == LUN_ZERO;
}

/* How a range is cut into commands. */
struct lun_pieces {
    uint64_t most; /* bytes in one; 0: no limit */
    uint64_t unit; /* cuts lie at multiples of it; 0: anywhere */
};

/* lun_piece - the bytes in the first piece of a range.  An array frees only
 * whole units, so a piece exceeds p.most rather than end inside its first unit.
 */
static inline uint64_t
lun_piece(struct lun_pieces p, uint64_t offset, uint64_t count)
{
    uint64_t over = p.unit ? (offset + p.most) % p.unit : 0;
    uint64_t n = over < p.most ? p.most - over : p.most + p.unit - over;

    return p.most == 0 || count <= p.most || count < n ? count : n;
}

#endif
