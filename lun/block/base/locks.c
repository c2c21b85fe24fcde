/* SPDX-License-Identifier: BSD-3-Clause */
/* Takes the locks of a host's processes: the files and the device locks.
 *
 * A device lock is taken after its file and released before it.  If it is held
 * while the file is free, it belongs to a write whose process has exited. */
#include "lun/block/base/locks.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/file/slots.h"
#include "common/log.h"
#include "common/rules.h"
#include "common/thread.h"
#include "lun/block/base/base.h"
#include "lun/disk/identity.h"

#define AGAIN_MS 20 /* between two tries of a lock */

/* ---- device locks -------------------------------------------------------- */

/* Far beyond the bytes that QEMU and virtlockd lock.  Later releases must find the
 * same ones.  Hosts can share a file, and LUN sections a device. */
static void
choose_bytes(struct block_locks *l, const struct lun_options *opt)
{
    uint64_t lun = slots_sum(opt->name) + opt->host_number;
    uint64_t process = slots_sum(opt->process);
    uint64_t first = UINT64_C(1) << 62 | (lun % (1U << 28)) << 33;

    l->bytes[DEVICE_LOCK_HOST] = (off_t)first;
    l->bytes[DEVICE_LOCK_PROCESS] = (off_t)(first + 1 + process);
}

/* Read locks, because this process may have several descriptions. */
static void
update_device_locked(const struct block_locks *l, struct device *d)
{
    bool complete = d->write_fd >= 0 && l->held[DEVICE_LOCK_PROCESS];

    for (size_t i = 0; i < DEVICE_LOCKS && d->write_fd >= 0; i++) {
        struct flock byte = {.l_type = l->held[i] ? F_RDLCK : F_UNLCK,
                             .l_start = l->bytes[i],
                             .l_len = 1};

        if (fcntl(d->write_fd, F_OFD_SETLK, &byte) < 0)
            complete = false;
    }
    d->has_locks = complete;
}

static void
set_device_lock(struct block_locks *l, enum device_lock which, bool held)
{
    SCOPED_LOCK(&l->lock);
    if (l->held[which] == held)
        return;
    l->held[which] = held;
    for (struct device *d = l->devices; d; d = d->next)
        update_device_locked(l, d);
}

/* This process must not hold it.  No answer is no evidence. */
static bool
device_lock_is_free_locked(const struct block_locks *l, enum device_lock which)
{
    for (const struct device *d = l->devices; d; d = d->next) {
        struct flock byte = {
            .l_type = F_WRLCK, .l_start = l->bytes[which], .l_len = 1};

        if (d->local_locks && rule_kept(RULE_DEVICE_LOCKS) &&
            (fcntl(d->fd, F_OFD_GETLK, &byte) < 0 || byte.l_type != F_UNLCK))
            return false;
    }
    return true;
}

/* ---- devices ------------------------------------------------------------- */

struct device *
block_locks_open_device(struct block *b, bool readonly)
{
    struct block_locks *l = &b->locks;
    struct device *d = device_open(b->path, readonly, b->host_number);
    int error = d ? 0 : errno;

    if (d && l->used)
        device_open_writer(d, b->path);
    pthread_mutex_lock(&l->lock);
    l->absent = error == ENOENT && !identity_may_have_map(b->expected_id);
    if (d && l->used) {
        d->next = l->devices;
        l->devices = device_get(d);
        update_device_locked(l, d);
    }
    pthread_mutex_unlock(&l->lock);
    errno = error;
    return d;
}

static struct device *
take_unused_locked(struct block_locks *l)
{
    struct device **at = &l->devices, *unused;

    while (*at && (*at)->refs > 1)
        at = &(*at)->next;
    unused = *at;
    if (unused)
        *at = unused->next;
    return unused;
}

void
block_locks_prune(struct block *b)
{
    struct device *d;

    while ((d = LOCKED(&b->locks.lock, take_unused_locked(&b->locks))))
        device_put(d);
}

int
block_write_fd(const struct block *b, const struct device *d)
{
    if (!b->locks.used)
        return d->fd;
    return d->has_locks ? d->write_fd : -1;
}

/* ---- the process lock ---------------------------------------------------- */

/* errors:  -ETIMEDOUT the predecessor may have a write in the kernel */
static int
take_process_device_lock(struct block_locks *l)
{
    pthread_mutex_lock(&l->lock);
    bool opened = l->devices != NULL;
    bool is_free = l->held[DEVICE_LOCK_PROCESS] ||
                   !rule_kept(RULE_PREDECESSOR) ||
                   device_lock_is_free_locked(l, DEVICE_LOCK_PROCESS);
    bool unknown = !opened && l->expects_writes && !l->absent;
    pthread_mutex_unlock(&l->lock);

    if (!is_free || unknown)
        return -ETIMEDOUT;
    if (opened)
        set_device_lock(l, DEVICE_LOCK_PROCESS, true);
    return 0;
}

static int
take_process_file(const struct block *b)
{
    return b->preceded && rule_kept(RULE_PREDECESSOR)
               ? hostlock_exclusive(&b->lock_of_process, 0)
               : 0;
}

/* One thread at a time: a try in vain lets go of both files, and so of what
 * another thread has just taken. */
int
block_succeed(struct block *b, uint64_t deadline_ms)
{
    SCOPED_LOCK(&b->lock);
    for (;;) {
        uint64_t again_ms = clock_ms() + AGAIN_MS;
        int err = take_process_file(b);

        if (!err)
            err = take_process_device_lock(&b->locks);
        if (!err)
            b->preceded = false;
        if (err != -ETIMEDOUT || clock_ms() >= deadline_ms)
            return err;
        wait_cond(&b->moved, &b->lock, MIN(again_ms, deadline_ms));
    }
}

/* ---- the host lock ------------------------------------------------------- */

int
block_host_shared(struct block *b, uint64_t deadline_ms)
{
    int err = hostlock_shared(&b->lock_of_host, deadline_ms);

    set_device_lock(&b->locks, DEVICE_LOCK_HOST, err == 0);
    return err;
}

int
block_host_exclusive(struct block *b, uint64_t deadline_ms)
{
    struct block_locks *l = &b->locks;

    set_device_lock(l, DEVICE_LOCK_HOST, false);
    for (;;) {
        int err = hostlock_exclusive(&b->lock_of_host, deadline_ms);

        if (err)
            return err;
        if (LOCKED(&l->lock, device_lock_is_free_locked(l, DEVICE_LOCK_HOST)))
            break;
        hostlock_drop(&b->lock_of_host);
        if (clock_ms() >= deadline_ms)
            return -ETIMEDOUT;
        usleep(AGAIN_MS * 1000);
    }
    set_device_lock(l, DEVICE_LOCK_HOST, true);
    return 0;
}

void
block_host_drop(struct block *b)
{
    set_device_lock(&b->locks, DEVICE_LOCK_HOST, false);
    hostlock_drop(&b->lock_of_host);
}

/* ---- life ---------------------------------------------------------------- */

void
block_locks_init(struct block *b)
{
    pthread_mutex_init(&b->locks.lock, NULL);
    b->lock_of_host = b->lock_of_process = (struct hostlock){{-1, -1}};
}

int
block_locks_open(struct block *b, const struct lun_options *opt)
{
    int err;

    if (!opt->rundir)
        return 0;
    err = hostlock_open(&b->lock_of_host, opt->rundir, opt->statedir, opt->name,
                        NULL);
    if (!err)
        err = hostlock_open(&b->lock_of_process, opt->rundir, opt->statedir,
                            opt->name, opt->process);
    if (err) {
        log_error("lun %s: cannot open its locks in %s and %s: %s", opt->name,
                  opt->rundir, opt->statedir ? opt->statedir : "-",
                  strerror(-err));
        return err;
    }
    b->locks.used = true;
    b->locks.expects_writes = opt->spoiled;
    choose_bytes(&b->locks, opt);
    b->preceded = true;
    (void)block_succeed(b, 0);
    return 0;
}

void
block_locks_drop(struct block *b)
{
    block_host_drop(b);
    set_device_lock(&b->locks, DEVICE_LOCK_PROCESS, false);
    hostlock_drop(&b->lock_of_process);
}

/* The kernel takes its time to close a ring's files, so the locks are released. */
void
block_locks_fini(struct block *b)
{
    block_locks_drop(b);
    hostlock_close(&b->lock_of_host);
    hostlock_close(&b->lock_of_process);
    for (struct device *d; (d = b->locks.devices); device_put(d))
        b->locks.devices = d->next;
    pthread_mutex_destroy(&b->locks.lock);
}
