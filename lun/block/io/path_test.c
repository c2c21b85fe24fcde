/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs the readers of a path test, each in its own job. */
#include "lun/block/io/path_test.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/clock.h"
#include "lun/block/disks/disks.h"
#include "lun/block/io/io_impl.h"
#include "lun/block/io/reader.h"
#include "lun/disk/disk.h"

struct args {
    struct device *device;     /* a reference */
    char disk[SYSFS_NAME_MAX]; /* "": NVMe, which has no device for one path */
    uint32_t block_size;
};

static int
read_namespace(const struct args *a, struct reader *reader)
{
    _Alignas(LUN_BUFFER_ALIGN) char block[LUN_BUFFER_ALIGN];
    const struct iovec v = {block, a->block_size};

    if (a->block_size > sizeof block)
        return -EOPNOTSUPP;
    return reader_read(reader, a->device->fd, &v, 0) < 0 ? -errno : 0;
}

/* It stops at the first late read, since each costs Linux a timeout.  It also stops if
 * the array is overloaded, which it would make worse. */
static int
read_often(void *arg)
{
    const struct args *a = arg;
    SCOPED_DISK disk = disk_at(a->device, 0);
    struct reader reader = {0};
    int err = a->disk[0] ? disk_open(&disk, a->disk, O_RDONLY) : 0;

    for (unsigned i = 0, slow = 0; i < PATH_TEST_READS && !err; i++) {
        uint64_t sent_ms = clock_ms();

        err = a->disk[0] ? disk_command(&disk, DISK_PROBE, 0, 0)
                         : read_namespace(a, &reader);
        slow = clock_ms() >= sent_ms + PATH_TEST_SLOW_MS ? slow + 1 : 0;
        if (clock_ms() >= sent_ms + LUN_PROMPT_MS)
            err = -ETIMEDOUT;
        else if (slow == PATH_TEST_SLOW_READS)
            err = -EBUSY;
    }
    reader_fini(&reader);
    return err;
}

static void
end(void *arg)
{
    device_put(((struct args *)arg)->device);
}

static void
start_readers(struct path_test *t, struct args *a)
{
    const struct job j = {read_often, end, a, sizeof *a};

    for (unsigned i = 0; i < PATH_TEST_READERS && !t->error; i++) {
        device_get(a->device);
        t->error = job_start(t->jobs, &j, &t->readers[t->n]);
        if (!t->error)
            t->n++;
    }
}

static void
start_on_disks(struct block *b, struct args *a)
{
    struct lun_path paths[LUN_PATH_MAX];
    size_t n = block_get_paths(b, paths, LUN_PATH_MAX);

    for (size_t i = 0; i < MIN(n, LUN_PATH_MAX); i++) {
        if (paths[i].state == LUN_PATH_FAILED || paths[i].spare)
            continue;
        memcpy(a->disk, paths[i].name, sizeof a->disk - 1);
        start_readers(&b->io->path_test, a);
    }
}

static void
begin(struct block *b)
{
    struct path_test *t = &b->io->path_test;
    struct args a = {.device = block_device(b),
                     .block_size = LOCKED(&b->lock, b->block_size)};

    t->error = 0;
    if (!t->jobs)
        t->jobs = job_group_create(1);
    if (t->jobs && a.device && a.device->nvme)
        start_readers(t, &a);
    else if (t->jobs && a.device && a.device->multipath)
        start_on_disks(b, &a);
    if (t->n == 0)
        t->error = -ENOLINK;
    device_put(a.device);
}

static int
finish(struct path_test *t, size_t i)
{
    struct args a;
    int err =
        job_finish(t->readers[i], &(struct job){.arg = &a, .size = sizeof a});

    t->readers[i] = t->readers[--t->n];
    return err;
}

int
path_test_step(void *opaque, bool start)
{
    struct block *b = opaque;
    struct path_test *t = &b->io->path_test;
    size_t i;

    if (start && t->n == 0)
        begin(b);
    while (t->n > 0 && (i = job_wait(t->jobs, t->readers, t->n, 0)) < t->n) {
        int err = finish(t, i);

        if (!t->error || err == -ETIMEDOUT)
            t->error = err;
    }
    return t->n > 0 ? -EINPROGRESS : t->error;
}

void
path_test_fini(struct path_test *t)
{
    while (t->n > 0)
        finish(t, 0);
    job_group_destroy(t->jobs);
}
