/* SPDX-License-Identifier: BSD-3-Clause */
/* Random I/O with Linux AIO, as QEMU sends it with aio=native.  With io_uring, each
 * request to dm-multipath would also pay for a kernel thread.  An error ends the
 * program. */
#ifndef DETOUR_TESTS_AIO_LOAD_H
#define DETOUR_TESTS_AIO_LOAD_H

#include <err.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/clock.h"

#define AIO_LOAD_DEPTH_MAX 64

struct aio_load {
    int fd;
    long size, depth;   /* bytes of a request; requests in flight */
    long first, places; /* the range, in units of size */
    bool writes, syncs; /* syncs: fdatasync follows each completion */
    /* its own */
    aio_context_t context;
    char *data;
    struct iocb blocks[AIO_LOAD_DEPTH_MAX];
};

/* aio_load_prepare - all that is not to be measured.  The buffers are in huge
 * pages, as a VM's memory is. */
static inline void
aio_load_prepare(struct aio_load *l)
{
    const size_t huge_page = 2 << 20;
    size_t bytes = roundup((size_t)(l->depth * l->size), huge_page);

    if (l->depth < 1 || l->depth > AIO_LOAD_DEPTH_MAX || l->places < 1)
        errx(2, "the depth or the size is out of range");
    l->data = aligned_alloc(huge_page, bytes);
    if (!l->data || syscall(SYS_io_setup, l->depth, &l->context) < 0)
        err(1, "cannot set up AIO");
    madvise(l->data, bytes, MADV_HUGEPAGE);
    memset(l->data, 1, bytes);
    for (long i = 0; i < l->depth; i++)
        l->blocks[i] = (struct iocb){
            .aio_data = (uint64_t)i,
            .aio_lio_opcode = l->writes ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD,
            .aio_fildes = (uint32_t)l->fd,
            .aio_buf = (uintptr_t)(l->data + i * l->size),
            .aio_nbytes = (uint64_t)l->size};
}

/* aio_load_run - send up to most requests, and none after until_ms.
 *
 * returns: how many were sent; all have completed */
static inline long
aio_load_run(struct aio_load *l, long most, uint64_t until_ms)
{
    struct iocb *idle[AIO_LOAD_DEPTH_MAX];
    struct io_event events[AIO_LOAD_DEPTH_MAX];
    unsigned seed = (unsigned)l->first;
    long sent = 0, completed = 0, n;

    for (n = 0; n < l->depth; n++)
        idle[n] = &l->blocks[n];
    while (completed < most) {
        n = MIN(n, most - sent);
        for (long i = 0; i < n; i++)
            idle[i]->aio_offset =
                (l->first + rand_r(&seed) % l->places) * l->size;
        if (n > 0 && syscall(SYS_io_submit, l->context, n, idle) != n)
            err(1, "io_submit");
        sent += n;
        n = TEMP_FAILURE_RETRY(
            syscall(SYS_io_getevents, l->context, 1L, l->depth, events, NULL));
        if (n < 0 || (l->syncs && fdatasync(l->fd) < 0))
            err(1, "cannot complete a request");
        for (long i = 0; i < n; i++) {
            if (events[i].res != l->size)
                errx(1, "a request ends with %ld", (long)events[i].res);
            idle[i] = &l->blocks[events[i].data];
        }
        completed += n;
        if (until_ms != CLOCK_NEVER && clock_ms() >= until_ms)
            most = sent;
    }
    return sent;
}

#endif
