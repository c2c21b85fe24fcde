/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts the writes on each block. */
#include "plugin/route/gate/footprint.h"

#define BLOCK       4096
#define COUNTED_MAX (256U << 10) /* bytes: ublk's largest write */

/* So many adjacent blocks have adjacent counters, and so share cache lines. */
#define GROUP 64

/* 2^64 divided by the golden ratio.  Volumes begin at round offsets, so without a
 * hash the same blocks of all VMs would share counters. */
#define HASH_FACTOR UINT64_C(0x9e3779b97f4a7c15)

static unsigned *
counter_of(struct footprint *f, uint64_t block)
{
    uint64_t hash = (block / GROUP * HASH_FACTOR) >> 40;

    return &f->counters[(hash + block % GROUP) % FOOTPRINT_COUNTERS];
}

static bool
is_counted(uint64_t count)
{
    return count > 0 && count <= COUNTED_MAX;
}

bool
footprint_add(struct footprint *f, uint64_t offset, uint64_t count)
{
    bool alone = f->uncounted == 0;

    if (!is_counted(count)) {
        f->uncounted++;
        return false;
    }
    for (uint64_t b = offset / BLOCK; b <= (offset + count - 1) / BLOCK; b++) {
        unsigned *writes = counter_of(f, b);

        if (*writes > 0)
            alone = false;
        *writes += 1;
    }
    return alone;
}

void
footprint_remove(struct footprint *f, uint64_t offset, uint64_t count)
{
    if (!is_counted(count)) {
        f->uncounted--;
        return;
    }
    for (uint64_t b = offset / BLOCK; b <= (offset + count - 1) / BLOCK; b++)
        *counter_of(f, b) -= 1;
}
