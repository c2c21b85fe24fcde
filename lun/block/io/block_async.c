/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads and writes without a thread each, on devices that refuse RWF_NOWAIT.
 *
 * dm-multipath is such a device (no DM_TARGET_NOWAIT in drivers/md/dm-mpath.c).
 * Submitting to it blocks while it has no free tag, so no owner of a queue may
 * submit itself.  An event loop has a kernel thread do it (IOSQE_ASYNC,
 * block_queue.c).  A process cannot exit while that thread is blocked, so the
 * requests in the kernel are capped for each LUN: cap.h.
 *
 * Requests over the cap, and an event loop's reads where io_uring is disabled,
 * wait here in order of arrival, and can still be taken back.  One thread
 * submits the reads with Linux AIO, and the reaper collects them.
 *
 * Writes never use AIO; they go on to workers.  AIO can outlast the process and its
 * lock files: it is awaited by whoever drops the last reference on the memory
 * (exit_aio() in __mmput(), kernel/fork.c), which may be a reader of /proc/PID. */
#include <errno.h>
#include <linux/aio_abi.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/memory.h"
#include "lun/block/io/io_impl.h"

#define AIO_DEPTH 128U /* of fs.aio-max-nr, which QEMU needs too */
#define BATCH     32

static uint64_t
path_depths(const struct device *d)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    size_t n = sysfs_disks(d->name, disks, LUN_PATH_MAX);
    uint64_t sum = 0;

    for (size_t i = 0; i < MIN(n, LUN_PATH_MAX); i++)
        sum += sysfs_read_number(disks[i], "device/queue_depth");
    return sum;
}

void
block_async_measure(struct block *b, const struct device *d)
{
    struct cap_facts f = {0};

    if (d->multipath) {
        f.available = memory_available();
        f.nr_requests = sysfs_read_number(d->name, "queue/nr_requests");
    }
    if (f.nr_requests / 2 > CAP_USUAL_SHARES)
        f.path_depths = path_depths(d);
    SCOPED_LOCK(&b->io->worker_lock);
    cap_set_limit(&b->io->cap, cap_for(f));
    if (b->io->capped.first)
        pthread_cond_signal(&b->io->submitter_wanted);
}

static bool
try_charge(struct block *b, struct block_request *r)
{
    if (!cap_charge(&b->io->cap, r->io.count))
        return false;
    r->shares = cap_shares(r->io.count);
    return true;
}

bool
block_async_admit(struct block *b, struct block_request *r, bool charge)
{
    if (b->io->has_capped)
        return false;
    return charge ? try_charge(b, r) : cap_has_room(&b->io->cap, r->io.count);
}

/* has_capped is set before the submitter tries a request.  So either that try sees
 * this release, or this call sees the flag. */
void
block_async_release(struct block *b, struct block_request *r)
{
    if (r->shares == 0)
        return;
    cap_release(&b->io->cap, r->io.count);
    r->shares = 0;
    if (b->io->has_capped)
        LOCKED(&b->io->worker_lock,
               pthread_cond_signal(&b->io->submitter_wanted));
}

/* A worker repeats the whole request, and finds out what is wrong with it. */
static void
pass_to_worker(struct block *b, struct block_request *r)
{
    int err;

    block_async_release(b, r);
    err = block_worker_give(b, r);
    if (err)
        block_queue_returned(r, err);
}

static struct iocb
describe(const struct block *b, struct block_request *r)
{
    const struct lun_io *io = &r->io;

    return (struct iocb){
        .aio_data = (uintptr_t)r,
        .aio_lio_opcode = IOCB_CMD_PREAD,
        .aio_fildes = (uint32_t)r->device->fd,
        .aio_buf = (uintptr_t)io->data,
        .aio_nbytes = io->count,
        .aio_offset = (int64_t)io->offset,
        .aio_flags = IOCB_FLAG_RESFD,
        .aio_resfd = (uint32_t)b->io->reaper_wake,
    };
}

/* Workers hold requests back while the device may be another volume. */
static void
submit(struct block *b, struct block_request **batch, long n)
{
    struct iocb blocks[BATCH], *list[BATCH];
    long reads = 0, sent = 0;

    for (long i = 0; i < n; i++) {
        if (batch[i]->io.op != LUN_READ) {
            pass_to_worker(b, batch[i]);
            continue;
        }
        batch[reads] = batch[i];
        blocks[reads] = describe(b, batch[i]);
        list[reads] = &blocks[reads];
        reads++;
    }
    b->io->aio_order++;
    if (reads > 0 && b->io->aio && b->io->has_reaper && !b->unsure && !b->other)
        sent = syscall(SYS_io_submit, (aio_context_t)b->io->aio, reads, list);
    for (long i = sent < 0 ? 0 : sent; i < reads; i++)
        pass_to_worker(b, batch[i]);
}

/* returns: 0 when the backend stops */
static long
take_batch(struct block *b, struct block_request **batch)
{
    long n = 0;

    SCOPED_LOCK(&b->io->worker_lock);
    for (;;) {
        while (n < BATCH && b->io->capped.first &&
               try_charge(b, block_request(b->io->capped.first)))
            batch[n++] = block_list_take(&b->io->capped);
        b->io->has_capped = b->io->capped.first != NULL;
        if (n > 0 || b->io->worker_stop)
            return n;
        pthread_cond_wait(&b->io->submitter_wanted, &b->io->worker_lock);
    }
}

static void *
run_submitter(void *opaque)
{
    struct block *b = opaque;
    struct block_request *batch[BATCH];
    aio_context_t context = 0;
    long n;

    block_reaper_need(b);
    if (syscall(SYS_io_setup, AIO_DEPTH, &context) == 0)
        b->io->aio = context;
    while ((n = take_batch(b, batch)) > 0)
        submit(b, batch, n);
    block_thread_end(b);
    return NULL;
}

int
block_async_give(struct block *b, struct block_request *r)
{
    SCOPED_LOCK(&b->io->worker_lock);
    if (!b->io->has_submitter && block_thread(b, run_submitter) < 0)
        return -EAGAIN;
    b->io->has_submitter = true;
    r->io.queued = true;
    block_list_add(&b->io->capped, r);
    b->io->has_capped = true;
    pthread_cond_signal(&b->io->submitter_wanted);
    return 0;
}

static void
complete(struct block *b, const struct io_event *ev)
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel's interface */
    struct block_request *r = (struct block_request *)(uintptr_t)ev->data;
    bool whole = ev->res == (int64_t)r->io.count;

    if (!whole && (ev->res >= 0 || ev->res == -EAGAIN || ev->res == -EINTR)) {
        pass_to_worker(b, r);
        return;
    }
    block_async_release(b, r);
    block_queue_returned(r, whole ? 0 : (int)ev->res);
}

void
block_async_collect(struct block *b)
{
    struct io_event events[BATCH];
    struct timespec now = {0};
    long n = BATCH;

    while (b->io->aio && n == BATCH) {
        n = syscall(SYS_io_getevents, (aio_context_t)b->io->aio, 0L,
                    (long)BATCH, events, &now);
        /* The thread sanitizer does not see the kernel's ordering. */
        if (n > 0)
            b->io->aio_order++;
        for (long i = 0; i < n; i++)
            complete(b, &events[i]);
    }
}

void
block_async_fini(struct block *b)
{
    if (b->io->aio)
        syscall(SYS_io_destroy, (aio_context_t)b->io->aio);
}
