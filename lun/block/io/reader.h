/* SPDX-License-Identifier: BSD-3-Clause */
/* A blocking read that does not keep its process from exiting.
 *
 * A direct pread(2) of a block device sleeps uninterruptibly.  The process would
 * keep its locks and sockets, and get no successor, until the array answers.  A
 * request of io_uring outlives the process instead (common/linux/submitters.h), and this
 * ring holds no lock.
 */
#ifndef DETOUR_LUN_BLOCK_READER_H
#define DETOUR_LUN_BLOCK_READER_H

#include <liburing.h>
#include <stdbool.h>
#include <sys/uio.h>

/* One thread's; starts zeroed. */
struct reader {
    struct io_uring ring;
    bool has_ring;
};

/* reader_read - as preadv(2) with one buffer, which it falls back to if the
 * kernel lacks the resources for a ring. */
ssize_t reader_read(struct reader *r, int fd, const struct iovec *v,
                    off_t offset);

/* reader_fini - release the ring; r is as new afterwards. */
void reader_fini(struct reader *r);

#endif
