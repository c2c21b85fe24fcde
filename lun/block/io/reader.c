/* SPDX-License-Identifier: BSD-3-Clause */
/* A blocking read that does not keep its process from exiting. */
#include "lun/block/io/reader.h"

#include <errno.h>
#include <poll.h>

#include "common/linux/submitters.h"
#include "lun/block/io/io_impl.h"

static bool
submit(struct reader *r, int fd, const struct iovec *v, off_t offset)
{
    struct io_uring_sqe *sqe;

    block_rings_in_order();
    if (!r->has_ring && io_uring_queue_init(1, &r->ring, 0) < 0)
        return false;
    r->has_ring = true;
    submitters_join();
    sqe = io_uring_get_sqe(&r->ring);
    io_uring_prep_read(sqe, fd, v->iov_base, (unsigned)v->iov_len,
                       (uint64_t)offset);
    sqe->flags = IOSQE_ASYNC; /* dm-multipath refuses REQ_NOWAIT */
    if (io_uring_submit(&r->ring) == 1)
        return true;
    reader_fini(r); /* or the next call would send this request too */
    return false;
}

static int
await_result(struct reader *r)
{
    struct pollfd ring = {.fd = r->ring.ring_fd, .events = POLLIN};
    struct io_uring_cqe *cqe;
    int result;

    while (io_uring_peek_cqe(&r->ring, &cqe) != 0)
        poll(&ring, 1, -1);
    result = cqe->res;
    io_uring_cqe_seen(&r->ring, cqe);
    return result;
}

ssize_t
reader_read(struct reader *r, int fd, const struct iovec *v, off_t offset)
{
    int result = submit(r, fd, v, offset) ? await_result(r) : -EAGAIN;

    /* ECANCELED: the kernel could not start a thread for it. */
    if (result == -EAGAIN || result == -ECANCELED)
        return preadv2(fd, v, 1, offset, 0);
    if (result >= 0)
        return result;
    errno = -result;
    return -1;
}

void
reader_fini(struct reader *r)
{
    if (r->has_ring)
        io_uring_queue_exit(&r->ring);
    block_rings_in_order();
    r->has_ring = false;
}
