/* SPDX-License-Identifier: BSD-3-Clause */
/* The bounds check for offsets and lengths that a peer or a guest has sent. */
#ifndef DETOUR_COMMON_RANGE_H
#define DETOUR_COMMON_RANGE_H

#include <stdckdint.h>
#include <stdint.h>

/* range_fits - do count bytes at offset end within size bytes?  Takes any values. */
[[nodiscard]] static inline bool
range_fits(uint64_t offset, uint64_t count, uint64_t size)
{
    uint64_t end;

    return !ckd_add(&end, offset, count) && end <= size;
}

#endif
