/* SPDX-License-Identifier: BSD-3-Clause */
/* Flushes that reach the array, whatever the kernel believes about its cache. */
#include "lun/block/io/flush.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread.h"
#include "lun/block/disks/disks.h"
#include "lun/block/io/io_impl.h"
#include "lun/disk/disk.h"
#include "lun/disk/stack.h"
#include "lun/error.h"

/* Linux repeats a request for this long while the array is busy or changes its
 * controller: scsi_cmd_runtime_exceeced().  An abandoned one ends at once. */
#define REPEAT_MS 180000
#define PAUSE_MS  100
#define LATE_MS   1000

/* ---- directly to a disk -------------------------------------------------- */

/* errors:  as sg_flush */
static int
flush_disk(const struct block_request *r, const char *name)
{
    SCOPED_DISK disk = disk_at(r->device, 0);
    int err;

    if (strcmp(name, r->device->name) != 0 &&
        disk_open(&disk, name, O_RDONLY) < 0)
        return -ENOLINK;
    err = disk_command(&disk, DISK_FLUSH, 0, 0);
    if (sg_take_lost_write())
        return -EREMOTEIO;
    if (err != -EIO && lun_error_class(err) == LUN_CLASS_PATH)
        return -ENOLINK;
    return err;
}

/* errors:  as sg_flush; -EAGAIN if Linux still uses a path that gave no answer */
static int
try_each_path(const struct block_request *r, const char *lun, size_t first)
{
    char paths[LUN_PATH_MAX][SYSFS_NAME_MAX];
    struct block *b = r->q->b;
    bool has_path = false, conflict = false;
    size_t n = 1;

    if (sysfs_is_multipath(lun))
        n = sysfs_slaves(lun, paths, LUN_PATH_MAX);
    else
        snprintf(paths[0], sizeof paths[0], "%s", lun);
    n = MIN(n, LUN_PATH_MAX);
    for (size_t tried = 0; tried < n; tried++) {
        size_t i = (first + tried) % n;
        int err;

        if (block_has_given_up(b, paths[i]))
            continue;
        has_path = true;
        if (b->unsure || b->other || !block_path_good(paths[i]) ||
            block_same_avoids(b, paths[i]))
            continue;
        err = flush_disk(r, paths[i]);
        if (err == -EBADE) /* it may be a standby path without a key */
            conflict = true;
        else if (err != -ENOLINK)
            return err;
    }
    if (conflict)
        return -EBADE;
    return has_path ? -EAGAIN : -ENOLINK;
}

struct round {
    const struct block_request *request;
    size_t first_path;
    int error;
    bool refused; /* by any LUN; the others are still flushed */
};

static void
flush_lun(const char *lun, void *opaque)
{
    struct round *round = opaque;
    uint64_t until_ms = clock_ms() + REPEAT_MS;

    if (round->error)
        return;
    while ((round->error = try_each_path(round->request, lun,
                                         round->first_path)) == -EAGAIN) {
        if (block_unwanted(round->request) || clock_ms() >= until_ms) {
            round->error = -ENOLINK;
            return;
        }
        usleep(PAUSE_MS * 1000);
    }
    if (round->error == -EOPNOTSUPP) {
        round->refused = true;
        round->error = 0;
    }
}

static int
flush_each_lun(const struct block_request *r, size_t first_path)
{
    unsigned failures = sysfs_failures();
    struct round round = {.request = r, .first_path = first_path};

    stack_each_lun(r->device->name, flush_lun, &round);
    if (!round.error && sysfs_failures() != failures)
        return -ENOLINK; /* the list may have been incomplete */
    if (!round.error && round.refused)
        return -EOPNOTSUPP;
    return round.error;
}

static int
run_direct_locked(struct direct_flushes *f, const struct block_request *r)
{
    uint64_t number = ++f->started;
    size_t first_path;
    int err;

    if (f->late_ms)
        f->first_path++;
    first_path = f->first_path;
    f->late_ms = clock_ms() + LATE_MS;
    pthread_mutex_unlock(&f->lock);
    err = flush_each_lun(r, first_path);
    pthread_mutex_lock(&f->lock);
    if (number == f->started)
        f->late_ms = 0;
    if (!err) {
        f->succeeded = MAX(f->succeeded, number);
    } else if (err == -EOPNOTSUPP) {
        /* An array without a cache may refuse it.  That result is not shared,
         * because another request's host may know of a cache. */
        err = r->io.cache == VIEW_CACHE_VOLATILE ? -EREMOTEIO : 0;
    } else if (err != -ENOLINK && err != -EBADE) {
        f->failures++;
        f->error = err;
    }
    pthread_cond_broadcast(&f->ended);
    return err;
}

/* The array reports a loss once, so all requests that wait share a failure. */
static int
flush_directly(const struct block_request *r)
{
    struct direct_flushes *f = &r->q->b->io->direct;
    uint64_t too_early, failures;

    SCOPED_LOCK(&f->lock);
    too_early = f->started;
    failures = f->failures;
    for (;;) {
        if (f->failures != failures)
            return f->error;
        if (f->succeeded > too_early)
            return 0;
        if (block_unwanted(r))
            return -ENOLINK;
        if (clock_ms() >= f->late_ms)
            return run_direct_locked(f, r);
        wait_cond(&f->ended, &f->lock, clock_ms() + PAUSE_MS);
    }
}

/* ---- through the kernel, if possible ------------------------------------- */

/* What a file system says of a flush has no path in it: whatever the errno,
 * pages are lost. */
static int
flush_by_kernel(const struct device *d)
{
    int err = fdatasync(d->fd) < 0 ? -errno : 0;

    return d->file && lun_error_class(err) == LUN_CLASS_PATH ? -EIO : err;
}

/* The device is neither SCSI nor NVMe, so Linux's answer must do.  A client that
 * knows better has to find another route. */
static int
flush_without_commands(const struct block_request *r)
{
    if (device_has_no_disks(r->device) ||
        r->io.origin.cache == VIEW_CACHE_VOLATILE)
        return -ENOLINK;
    return 0;
}

/* Any uevent of the host voids a ticket, and some hosts have them all the time.
 * So the flush is repeated only once.  Linux discards a flush without waiting, so
 * to hide both, a map would have to be emptied and filled during each call. */
static int
flush_at_array(const struct block_request *r)
{
    struct device *d = r->device;
    uint64_t before = d->flush_ticket, after;
    int err;

    if (!device_ticket_holds(d, before))
        before = device_check_flushes(d);
    err = flush_by_kernel(d);
    after = device_check_flushes(d);
    if (!err && after && !device_ticket_holds(d, before)) {
        err = flush_by_kernel(d);
        after = device_check_flushes(d);
    }
    if (err || after)
        return err;
    return d->no_commands ? flush_without_commands(r) : flush_directly(r);
}

int
block_flush(struct block_request *r)
{
    atomic_uint *flushing = &r->q->b->io->flushing;
    bool after_write = r->io.op != LUN_FLUSH;
    int err;

    *flushing += after_write;
    err = r->io.cache == VIEW_CACHE_NONE ? flush_by_kernel(r->device)
                                         : flush_at_array(r);
    *flushing -= after_write;
    r->io.flush_failed = err != 0;
    return err;
}

bool
block_flush_is_due(const struct block_request *r, const struct device *d)
{
    if (r->io.op != LUN_WRITE || r->io.cache == VIEW_CACHE_NONE)
        return false;
    return !d || !device_ticket_holds(d, r->flush_ticket);
}
