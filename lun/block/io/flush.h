/* SPDX-License-Identifier: BSD-3-Clause */
/* Makes sure that a flush or FUA reaches the array, where lun/durable.h asks for
 * that.  If Linux may have discarded it, a flush command goes directly to a disk.
 *
 * threads: workers, except for block_flush_is_due */
#ifndef DETOUR_LUN_BLOCK_IO_FLUSH_H
#define DETOUR_LUN_BLOCK_IO_FLUSH_H

#include "lun/block/io/io.h"

/* One direct flush runs at a time, for all requests that were waiting.  If it is
 * late, the next one begins on another path. */
struct direct_flushes {
    pthread_mutex_t lock;
    pthread_cond_t ended;
    /* guarded by lock */
    uint64_t late_ms; /* when the newest one is late; 0: it has ended */
    size_t first_path;
    uint64_t started;   /* how many; each has this count as its number */
    uint64_t succeeded; /* the number of the last such one */
    uint64_t failures;  /* that the array has reported */
    int error;          /* of the last failure */
};

/* block_flush - flush r->device.  Sets r->io.flush_failed.  May block for ever.
 *
 * errors:  as fdatasync; -ENOLINK no path has completed it
 */
int block_flush(struct block_request *r);

/* block_flush_is_due - has the write r completed on d without the FUA that it
 * needs?  Never blocks. */
bool block_flush_is_due(const struct block_request *r, const struct device *d);

#endif
