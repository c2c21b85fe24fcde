/* SPDX-License-Identifier: BSD-3-Clause */
/* Random reads from a block device, where fio is too large: in a guest.
 *
 *   reads DEVICE KIB DEPTH MILLISECONDS
 *
 * prints how many there were in a second, and the microseconds that the whole
 * machine was busy for each. */
#include <err.h>
#include <fcntl.h>
#include <liburing.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"

#define DEPTH_MAX 64

static long block; /* bytes */

/* Of a machine with one processor: the time in which it was not idle. */
static double
busy_us(void)
{
    FILE *f = fopen("/proc/stat", "re");
    double idle, waiting;

    if (!f || fscanf(f, "cpu %*f %*f %*f %lf %lf", &idle, &waiting) != 2)
        errx(1, "/proc/stat tells no times");
    fclose(f);
    return (double)clock_us() -
           (idle + waiting) * 1e6 / (double)sysconf(_SC_CLK_TCK);
}

static void
ask(struct io_uring *ring, int fd, long blocks, void *buffer)
{
    struct io_uring_sqe *sqe = io_uring_get_sqe(ring);

    io_uring_prep_read(sqe, fd, buffer, (unsigned)block,
                       (uint64_t)(random() % blocks * block));
    io_uring_sqe_set_data(sqe, buffer);
}

int
main(int argc, char **argv)
{
    static _Alignas(4096) char buffers[16 << 20];
    long blocks, depth = argc == 5 ? strtol(argv[3], NULL, 10) : 0;
    uint64_t began_us, until_ms;
    struct io_uring ring;
    double n = 0, busy;
    int fd;

    block = argc == 5 ? strtol(argv[2], NULL, 10) * 1024 : 0;
    if (depth < 1 || depth > DEPTH_MAX || block < 1 ||
        block > (long)sizeof buffers / depth)
        errx(2, "usage: reads DEVICE KIB DEPTH MILLISECONDS");
    fd = open(argv[1], O_RDONLY | O_DIRECT | O_CLOEXEC);
    blocks = fd < 0 ? 0 : lseek(fd, 0, SEEK_END) / block;
    if (blocks < 1 || io_uring_queue_init(DEPTH_MAX, &ring, 0) < 0)
        errx(1, "%s cannot be read", argv[1]);
    busy = busy_us();
    began_us = clock_us();
    until_ms = clock_ms() + strtoul(argv[4], NULL, 10);
    for (long i = 0; i < depth; i++)
        ask(&ring, fd, blocks, buffers + i * block);
    while (depth > 0) {
        bool more = clock_ms() < until_ms;
        struct io_uring_cqe *cqe;

        io_uring_submit_and_wait(&ring, 1);
        for (; io_uring_peek_cqe(&ring, &cqe) == 0; n++) {
            if (cqe->res != block)
                errx(1, "%s: a read ends with %d", argv[1], cqe->res);
            if (more)
                ask(&ring, fd, blocks, io_uring_cqe_get_data(cqe));
            else
                depth--;
            io_uring_cqe_seen(&ring, cqe);
        }
    }
    printf("%.0f %.2f\n", n * 1e6 / (double)(clock_us() - began_us),
           (busy_us() - busy) / n);
    return 0;
}
