/* SPDX-License-Identifier: BSD-3-Clause */
/* The blocks that the writes at a gate touch, as counters by hash.
 *
 * It shows for most writes that no other one overlaps them, whatever their
 * number.  The gate compares the rest with each older write.  No lock, no I/O. */
#ifndef DETOUR_PLUGIN_FOOTPRINT_H
#define DETOUR_PLUGIN_FOOTPRINT_H

#include <stdbool.h>
#include <stdint.h>

#define FOOTPRINT_COUNTERS 16384

/* Begins as zeroes. */
struct footprint {
    unsigned uncounted; /* writes that are too large for the counters */
    unsigned counters[FOOTPRINT_COUNTERS];
};

/* footprint_add - a write of count bytes arrives.
 *
 * returns: true if it certainly overlaps none of the others */
bool footprint_add(struct footprint *f, uint64_t offset, uint64_t count);

/* footprint_remove - that write has finished. */
void footprint_remove(struct footprint *f, uint64_t offset, uint64_t count);

#endif
