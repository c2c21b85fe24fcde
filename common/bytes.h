/* SPDX-License-Identifier: BSD-3-Clause */
/* Big-endian numbers of up to 8 bytes, as SCSI has them. */
#ifndef DETOUR_COMMON_BYTES_H
#define DETOUR_COMMON_BYTES_H

#include <stddef.h>
#include <stdint.h>

static inline uint64_t
bytes_get(const uint8_t *from, size_t n)
{
    uint64_t value = 0;

    for (size_t i = 0; i < n; i++)
        value = value << 8 | from[i];
    return value;
}

static inline void
bytes_put(uint8_t *to, uint64_t value, size_t n)
{
    for (; n > 0; value >>= 8)
        to[--n] = (uint8_t)value;
}

#endif
