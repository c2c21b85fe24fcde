/* SPDX-License-Identifier: BSD-3-Clause */
/* Block devices: reads, writes, zeroes, discards and flushes. */
#include <fcntl.h>
#include <linux/fs.h>

#include "lun/lun.h"
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/adapter.h"
#include "tests/sim/san/device.h"
#include "tests/sim/vm.h"

#define URING_CMD_DISCARD _IO(0x12, 0)

struct blockdev {
    struct file file;
    struct node node;
};

/* A read lock on one byte, for as long as its file is open. */
struct byte_lock {
    LIST_ENTRY(byte_lock) entry;
    const struct file *file;
    const struct process *kernel;
    off_t byte;
};

static LIST_HEAD(, byte_lock) byte_locks;

static struct node
node_of(const struct file *f)
{
    return ((const struct blockdev *)f)->node;
}

static int *
bulk_lock_of(const struct file *f)
{
    return &current->host->bulk_locks[node_of(f).lun];
}

/* A signal does not end a request. */
static int
submit(const struct file *f, struct command *c, int *lock)
{
    int error;

    c->lun = node_of(f).lun;
    c->lot = vm_take_lot(c);
    if (c->op == OP_WRITE && current->host->view.readonly)
        return fail_with(EPERM);
    /* submit_bio_noacct() */
    if (!view_sends_flushes(current->host)) {
        c->fua = false;
        if (c->op == OP_FLUSH)
            return 0;
    }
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
read_blocks(struct file *f, void *to, size_t size, off_t at)
{
    struct command c = {OP_READ, .stamp = data_range((uint64_t)at, size)};

    if (submit(f, &c, NULL) < 0)
        return -1;
    data_fill(&c.stamp, (uint64_t)at, size, to);
    return (ssize_t)size;
}

static ssize_t
write_blocks(struct file *f, const void *from, size_t size, off_t at, int flags)
{
    struct command c = {OP_WRITE, .fua = flags & RWF_DSYNC,
                        .stamp = data_stamp((uint64_t)at, size, from)};

    c.work = vm_write_time(&c.stamp);
    return submit(f, &c, NULL) < 0 ? -1 : (ssize_t)size;
}

static int
zero_blocks(const struct file *f, uint64_t at, uint64_t size, int *lock)
{
    struct command c = {OP_WRITE, .stamp = data_stamp(at, size, NULL)};

    c.work = vm_zero_time(size);
    return submit(f, &c, lock);
}

static int
flush_blocks(struct file *f)
{
    return submit(f, &(struct command){.op = OP_FLUSH}, NULL);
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
        *(int *)arg = current->host->view.readonly;
        return 0;
    case BLKDISCARD:
        return zero_blocks(f, range[0], range[1], bulk_lock_of(f));
    case URING_CMD_DISCARD:
        return zero_blocks(f, range[0], range[1], NULL);
    default:
        return passthrough_ioctl(node_of(f), request, arg);
    }
}

static void
stat_blocks(struct file *f, struct stat *st)
{
    struct node d = node_of(f);

    st->st_mode = S_IFBLK | 0600;
    st->st_rdev = d.path ? path_dev(d.path, d.lun) : makedev(MAP_MAJOR, d.lun);
}

/* byte: negative for all */
static void
unlock_bytes(const struct file *f, off_t byte)
{
    for (struct byte_lock *l = LIST_FIRST(&byte_locks), *next; l; l = next) {
        next = LIST_NEXT(l, entry);
        if (l->file == f && (byte < 0 || l->byte == byte)) {
            LIST_REMOVE(l, entry);
            free(l);
        }
    }
}

static bool
is_locked_by_other(const struct file *f, off_t byte)
{
    const struct byte_lock *l;

    LIST_FOREACH(l, &byte_locks, entry)
        if (l->file != f && l->kernel == current->host->kernel &&
            l->byte == byte && node_of(l->file).lun == node_of(f).lun)
            return true;
    return false;
}

static int
lock_byte(struct file *f, int command, struct flock *range)
{
    struct byte_lock *l;

    if (command == F_OFD_GETLK) {
        range->l_type =
            is_locked_by_other(f, range->l_start) ? F_RDLCK : F_UNLCK;
        return 0;
    }
    unlock_bytes(f, range->l_start);
    if (range->l_type == F_UNLCK)
        return 0;
    l = NEW(struct byte_lock);
    l->file = f;
    l->kernel = current->host->kernel;
    l->byte = range->l_start;
    LIST_INSERT_HEAD(&byte_locks, l, entry);
    return 0;
}

static void
release_blocks(struct file *f)
{
    unlock_bytes(f, -1);
    free(f);
}

static const struct file_type type = {.read = read_blocks,
                                      .write = write_blocks,
                                      .sync = flush_blocks,
                                      .ioctl = control_blocks,
                                      .lock = lock_byte,
                                      .stat = stat_blocks,
                                      .release = release_blocks};

REPLACE(int, fallocate, int fd, int mode UNUSED, off_t at, off_t size)
{
    const struct file *f = file_of(fd, &type);

    return f ? zero_blocks(f, (uint64_t)at, (uint64_t)size, bulk_lock_of(f))
             : fail_with(EOPNOTSUPP);
}

bool
blockdev_find(const char *text, struct node *found)
{
    EACH_LUN(lun) {
        *found = (struct node){.lun = lun};
        if (strncmp(text, map_name(lun), strlen(map_name(lun))) == 0)
            return current->host->has_map;
        EACH_PATH(p, current->host) {
            found->path = p;
            if (site.transport == SCSI && p->state != PATH_ABSENT &&
                strncmp(text, p->names[lun], 3) == 0)
                return true;
        }
    }
    return false;
}

int
blockdev_open(const char *path)
{
    static const struct file_type control = {.ioctl = dm_ioctl};
    struct blockdev *d;
    struct node n;

    if (strcmp(path, "/dev/mapper/control") == 0)
        return file_install(NEW(struct file), &control);
    if (!blockdev_find(path + strlen("/dev/"), &n))
        return fail_with(ENOENT);
    if (n.path)
        adapter_await(n.path);
    if (n.path && path_is_offline(n.path, n.lun))
        return fail_with(ENXIO); /* sd_open() */
    d = NEW(struct blockdev);
    d->node = n;
    return file_install(&d->file, &type);
}
