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

#endif
