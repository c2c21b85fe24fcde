/* SPDX-License-Identifier: BSD-3-Clause */
/* Block devices: reads, writes, zeroes, discards and flushes. */
#include <fcntl.h>
#include <linux/fs.h>

#include "lun/lun.h"
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/adapter.h"
#include "tests/sim/san/device.h"

#define URING_CMD_DISCARD _IO(0x12, 0)
#define ZEROES_PER_SECOND BIT(27) /* bytes, with load=zeroes */

struct blockdev {
    struct file file;
    struct path *path; /* NULL: the multipath device */
};

/* A signal does not end a request. */
static int
submit(struct command *c, int *lock)
{
    int error;

    kernel_enter();
    if (lock)
        lock_take(lock);
    error = multipath_execute(current->host, c);
    if (lock)
        lock_drop(lock);
    kernel_leave();
    return error ? fail_with(error) : 0;
}

static ssize_t
read_blocks(struct file *f UNUSED, void *to, size_t size, off_t at)
{
    struct command c = {OP_READ, .stamp = data_range((uint64_t)at, size)};

    if (submit(&c, NULL) < 0)
        return -1;
    data_fill(&c.stamp, (uint64_t)at, size, to);
    return (ssize_t)size;
}

static ssize_t
write_blocks(struct file *f UNUSED, const void *from, size_t size, off_t at,
             int flags)
{
    struct command c = {OP_WRITE, .fua = flags & RWF_DSYNC,
                        .stamp = data_stamp((uint64_t)at, size, from)};

    return submit(&c, NULL) < 0 ? -1 : (ssize_t)size;
}

static int
zero_blocks(uint64_t at, uint64_t size, int *lock)
{
    struct command c = {OP_WRITE, .stamp = data_stamp(at, size, NULL)};

    if (site.load == LOAD_ZEROES)
        c.work = size * SECOND / ZEROES_PER_SECOND;
    return submit(&c, lock);
}

static int
flush_blocks(struct file *f UNUSED)
{
    return site.cache ? submit(&(struct command){.op = OP_FLUSH}, NULL) : 0;
}

static int
control_blocks(struct file *f, unsigned long request, void *arg)
{
    const uint64_t *range = arg;

    switch (request) {
    case BLKGETSIZE64:
        *(uint64_t *)arg = LUN_SIZE;
        return 0;
    case BLKSSZGET:
        *(int *)arg = SECTOR;
        return 0;
    case BLKROGET:
        *(int *)arg = 0;
        return 0;
    case BLKDISCARD:
        return zero_blocks(range[0], range[1], &current->host->bulk_lock);
    case URING_CMD_DISCARD:
        return zero_blocks(range[0], range[1], NULL);
    default:
        return passthrough_ioctl(((struct blockdev *)f)->path, request, arg);
    }
}

static void
stat_blocks(struct file *f, struct stat *st)
{
    const struct path *p = ((struct blockdev *)f)->path;

    st->st_mode = S_IFBLK | 0600;
    st->st_rdev = p ? path_dev(p) : MAP_DEV;
}

static const struct file_type type = {.read = read_blocks,
                                      .write = write_blocks,
                                      .sync = flush_blocks,
                                      .ioctl = control_blocks,
                                      .stat = stat_blocks};

REPLACE(int, fallocate, int fd, int mode UNUSED, off_t at, off_t size)
{
    return file_of(fd, &type) ? zero_blocks((uint64_t)at, (uint64_t)size,
                                            &current->host->bulk_lock)
                              : fail_with(EOPNOTSUPP);
}

bool
blockdev_find(const char *text, struct path **path)
{
    *path = NULL;
    if (strncmp(text, map_name(), strlen(map_name())) == 0)
        return current->host->has_map;
    EACH_PATH(p, current->host) {
        if (site.transport == SCSI && p->state != PATH_ABSENT &&
            strncmp(text, p->name, 3) == 0)
            *path = p;
    }
    return *path != NULL;
}

int
blockdev_open(const char *path)
{
    static const struct file_type control = {.ioctl = dm_ioctl};
    struct blockdev *d;
    struct path *p;

    if (strcmp(path, "/dev/mapper/control") == 0)
        return file_install(NEW(struct file), &control);
    if (!blockdev_find(path + strlen("/dev/"), &p))
        return fail_with(ENOENT);
    if (p)
        adapter_await(p);
    if (p && path_is_offline(p, DETOUR))
        return fail_with(ENXIO); /* sd_open() */
    d = NEW(struct blockdev);
    d->path = p;
    return file_install(&d->file, &type);
}
