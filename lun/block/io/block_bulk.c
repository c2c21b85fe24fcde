/* SPDX-License-Identifier: BSD-3-Clause */
/* Trims and zeroes as system calls, in a worker's thread.
 *
 * Linux runs one such call per device at a time (filemap_invalidate_lock() in
 * blkdev_fallocate() and blk_ioctl_discard()), but sends all commands of a call
 * together.  So a call covers many commands, though never enough to fill a
 * path's queue.  A small request avoids that lock if another process's call
 * has kept it for long, because that call may be hung.  It can still queue behind
 * a call that begins after its arrival. */
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/linux/submitters.h"
#include "lun/block/io/io_impl.h"
#include "lun/disk/quirk.h"
#include "lun/wall_clock.h"

#define COMMANDS    24  /* in one call; open-iscsi queues 32 on a path */
#define PATIENCE_MS 250 /* then another process's call may be hung */

/* <linux/blkdev.h> of Linux 6.12 */
#define URING_CMD_DISCARD _IO(0x12, 0)

/* The host's processes share the kernel's sessions, so they share this too, as
 * the time of their lock file in rundir. */
static void
publish(const struct block *b, int64_t until_ms)
{
    const struct timespec t = {until_ms / 1000, until_ms % 1000 * 1000000};

    if (b->lock_of_host.fds[0] >= 0)
        (void)futimens(b->lock_of_host.fds[0], (struct timespec[]){t, t});
}

/* returns: 0 without a lock file */
static int64_t
published_ms(const struct block *b)
{
    int fd = b->lock_of_host.fds[0];
    struct stat st;

    return fd < 0 || fstat(fd, &st) < 0 ? 0 : wall_ms_of(st.st_mtim);
}

int64_t
block_bulk_announce(struct block *b)
{
    int64_t until_ms = wall_ms() + LUN_BULK_PATIENCE_MS;

    if (until_ms == published_ms(b)) /* tickets must differ */
        until_ms--;
    b->io->bulk_ms = clock_ms() + LUN_BULK_PATIENCE_MS;
    publish(b, until_ms);
    return until_ms;
}

/* Another process's call may have waited for ours, and runs now. */
void
block_bulk_withdraw(struct block *b, int64_t ticket)
{
    b->io->bulk_ms = clock_ms();
    if (published_ms(b) == ticket)
        publish(b, wall_ms());
}

uint64_t
block_bulk_ms(const struct block *b)
{
    int64_t now_ms = (int64_t)clock_ms();
    uint64_t own_ms = b->io->bulk_ms;
    int64_t until_ms = published_ms(b);
    int64_t ahead_ms = until_ms - wall_ms();

    if (ahead_ms > LUN_BULK_PATIENCE_MS || ahead_ms < -now_ms)
        return own_ms; /* there is none, or the clock was set */
    return MAX(own_ms, (uint64_t)(now_ms + ahead_ms));
}

/* A call is marked by a record lock on the byte whose offset is the call's start
 * time.  That lock is independent of the flock() locks on the same file.  After
 * a kill it ends with those. */
static void
mark(const struct block *b, bool in_call)
{
    struct flock lock = {.l_type = F_UNLCK};

    if (in_call)
        lock = (struct flock){
            .l_type = F_RDLCK, .l_start = (off_t)clock_real_ms(), .l_len = 1};
    (void)fcntl(b->lock_of_host.fds[0], F_OFD_SETLK, &lock);
}

/* Is another process in a call that began before that time?  0: in any call */
static bool
is_marked(const struct block *b, int64_t before_ms)
{
    struct flock lock = {.l_type = F_WRLCK, .l_len = before_ms};

    return fcntl(b->lock_of_host.fds[0], F_OFD_GETLK, &lock) == 0 &&
           lock.l_type != F_UNLCK;
}

bool
block_bulk_elsewhere(const struct block *b)
{
    return is_marked(b, 0);
}

bool
block_bulk_await_turn(const struct block *b)
{
    int64_t arrived_ms = (int64_t)clock_real_ms();

    while (is_marked(b, arrived_ms + 1)) {
        if (is_marked(b, (int64_t)clock_real_ms() - PATIENCE_MS))
            return false;
        usleep(500);
    }
    return true;
}

/* A multipath device that has had no disk yet may turn out to be such a target. */
bool
block_bulk_unguarded_locked(const struct block *b)
{
    const struct device_facts *f = &b->facts;

    return !b->drains &&
           (f->array.vendor[0] ? quirk_is_tgt(&f->array) : f->no_disks);
}

static bool
is_unguarded(struct block *b)
{
    return LOCKED(&b->lock, block_bulk_unguarded_locked(b));
}

/* Linux lowers the limits when the array refuses a command, without an event.
 */
static uint64_t
call_limit(const struct block_request *r)
{
    const char *name = r->device->name;
    uint64_t command;

    if (r->io.count <= LUN_BULK_SMALL || is_unguarded(r->q->b))
        return LUN_BULK_SMALL;
    if (r->device->file) /* writes wait for the file's lock meanwhile */
        return BUFFERS_MAX;
    command = sysfs_read_number(name, r->io.op == LUN_TRIM
                                          ? "queue/discard_max_bytes"
                                          : "queue/write_zeroes_max_bytes");
    return MAX(COMMANDS * MIN(command, LUN_BULK_MAX), LUN_BULK_SMALL);
}

struct lun_pieces
block_bulk_pieces(const struct block_request *r)
{
    struct block *b = r->q->b;
    struct topology t = LOCKED(&b->lock, b->facts.topology);

    return (struct lun_pieces){call_limit(r),
                               lun_bulk_unit(t, r->device->block_size)};
}

/* Does it in one way, unless that is known not to work here. */
static int
try_range(const struct block_request *r, uint64_t count, int mode,
          atomic_bool *unable)
{
    off_t at = (off_t)(r->io.offset + r->done);

    if (*unable)
        return -EOPNOTSUPP;
    if (fallocate(r->device->fd, mode | FALLOC_FL_KEEP_SIZE, at,
                  (off_t)count) == 0)
        return 0;
    if (errno != EOPNOTSUPP && errno != ENOSYS)
        return -errno;
    *unable = true;
    return -EOPNOTSUPP;
}

static int
discard(const struct block_request *r, uint64_t count)
{
    uint64_t range[2] = {r->io.offset + r->done, count};

    if (r->device->no_discard)
        return -EOPNOTSUPP;
    if (ioctl(r->device->fd, BLKDISCARD, range) == 0)
        return 0;
    if (errno == EOPNOTSUPP)
        r->device->no_discard = true;
    return -errno;
}

/* io_uring's discard takes no lock: blkdev_cmd_discard() in block/ioctl.c.  The
 * ring serves one request, because early versions read the SQE late.
 * returns: false: nothing was sent, as before Linux 6.12 */
static bool
discard_without_lock(const struct block_request *r, uint64_t count, int *err)
{
    int fd = block_write_fd(r->q->b, r->device);
    struct io_uring ring;
    struct io_uring_sqe *sqe;
    struct io_uring_cqe *cqe;

    if (fd < 0 || io_uring_queue_init(1, &ring, 0) < 0)
        return false;
    submitters_join();
    sqe = io_uring_get_sqe(&ring);
    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, fd, NULL, 0, 0);
    sqe->flags = IOSQE_ASYNC; /* dm-multipath refuses REQ_NOWAIT */
    sqe->cmd_op = URING_CMD_DISCARD;
    sqe->addr = r->io.offset + r->done;
    sqe->addr3 = count;
    *err = -EOPNOTSUPP;
    if (block_ring_register(r->q->b, &ring) == 0 &&
        io_uring_submit(&ring) == 1) {
        while (io_uring_wait_cqe(&ring, &cqe) < 0)
            usleep(1000);
        *err = cqe->res;
    }
    io_uring_queue_exit(&ring);
    return *err != -EOPNOTSUPP && *err != -EINVAL && *err != -EACCES &&
           *err != -ECANCELED && *err != -EAGAIN && *err != -ENOMEM;
}

static int
trim(const struct block_request *r, uint64_t count)
{
    struct device *d = r->device;
    int err = d->file ? try_range(r, count, FALLOC_FL_PUNCH_HOLE, &d->no_punch)
                      : discard(r, count);

    return err == -EOPNOTSUPP ? 0 : err;
}

int
block_bulk_write_zeroes(const struct block_request *r, uint64_t count)
{
    static const char zeroes[BLOCK_ZEROES]
        __attribute__((aligned(LUN_BUFFER_ALIGN)));
    uint64_t at = r->io.offset + r->done;
    uint64_t end = at + count;
    uint64_t limit = r->device->max_transfer;
    uint64_t most = limit ? MIN(limit, sizeof zeroes) : sizeof zeroes;

    while (at < end && !block_unwanted(r)) {
        ssize_t n =
            pwrite(r->device->fd, zeroes, MIN(end - at, most), (off_t)at);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? -errno : -ENOSPC;
        at += (uint64_t)n;
    }
    return 0;
}

/* Linux goes on using a command that the array no longer accepts, and reports each
 * ILLEGAL REQUEST as a target failure: scsi_check_sense(). */
static bool
may_be_refusal(int err)
{
    return err == -EOPNOTSUPP || err == -EREMOTEIO;
}

/* On a block device PUNCH_HOLE means "zero it, unmapping where that leaves
 * zeroes, never by writing", ZERO_RANGE "zero it without unmapping":
 * blkdev_fallocate() in block/fops.c. */
static int
zero(const struct block_request *r, uint64_t count)
{
    struct device *d = r->device;
    int err = -EOPNOTSUPP;

    if (!(r->io.flags & LUN_NO_HOLE))
        err = try_range(r, count, FALLOC_FL_PUNCH_HOLE, &d->no_punch);
    if (may_be_refusal(err))
        err = try_range(r, count, FALLOC_FL_ZERO_RANGE, &d->no_zero_range);
    if (may_be_refusal(err))
        err = block_bulk_write_zeroes(r, count);
    return err;
}

int
block_bulk_call(const struct block_request *r, uint64_t count, bool blocked)
{
    struct block *b = r->q->b;
    bool trims = r->io.op == LUN_TRIM;
    int64_t ticket = 0;
    int err;

    if (is_unguarded(b))
        return trims ? 0 : block_bulk_write_zeroes(r, count);
    if (blocked && trims && discard_without_lock(r, count, &err))
        return err;
    if (blocked && !trims &&
        (err = block_bulk_write_zeroes(r, count)) != -ENOSPC)
        return err;
    if (count > LUN_BULK_SMALL)
        ticket = block_bulk_announce(b);
    mark(b, true);
    err = trims ? trim(r, count) : zero(r, count);
    mark(b, false);
    if (count > LUN_BULK_SMALL)
        block_bulk_withdraw(b, ticket);
    return err;
}
