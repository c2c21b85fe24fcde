/* SPDX-License-Identifier: BSD-3-Clause */
/* The request sizes that suit a LUN, and how detour-device learns them. */
#ifndef DETOUR_COMMON_TOPOLOGY_H
#define DETOUR_COMMON_TOPOLOGY_H

#include <stdint.h>

/* In bytes; 0: not known. */
struct topology {
    uint32_t physical; /* block; a smaller write is a read-modify-write */
    uint32_t optimal;  /* I/O size */
    uint32_t discard;  /* granularity; a smaller trim frees nothing */
    uint32_t minimum;  /* I/O size without a penalty, such as a RAID chunk */
};

/* The NBD export description on the plugin's own socket, with these values.
 * It also promises that open connections accept requests for a LUN that has
 * grown or become writable. */
#define TOPOLOGY_DESCRIPTION                                                   \
    "detour physical=%u optimal=%u discard=%u minimum=%u"

/* topology_checked - t without the values that would mislead a disk driver.
 *
 * returns: multiples of block_size.  physical is a power of two up to 64 KiB,
 *          and divides optimal and minimum.  Only optimal may be 0. */
static inline struct topology
topology_checked(struct topology t, uint32_t block_size)
{
    if (t.physical < block_size || t.physical > 65536 ||
        (t.physical & (t.physical - 1)))
        t.physical = block_size;
    if (t.optimal % t.physical)
        t.optimal = 0;
    if (t.minimum == 0 || t.minimum % t.physical)
        t.minimum = t.physical;
    if (t.discard == 0 || t.discard % block_size)
        t.discard = block_size;
    return t;
}

/* The export name with which detour-device connects the nbd driver. */
#define TOPOLOGY_DEVICE_EXPORT "block-device"

#endif
