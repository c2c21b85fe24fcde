/* SPDX-License-Identifier: BSD-3-Clause */
/* The contents and locks of local files. */
#include <fcntl.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tests/sim/host.h"
#include "tests/sim/os/fs.h"

struct inode *
inode_create(mode_t mode)
{
    static ino_t last;
    struct inode *i = NEW(struct inode);

    i->st = (struct stat){.st_mode = mode, .st_ino = ++last, .st_nlink = 1};
    i->data = zalloc(0);
    inode_write(i, "", 0, 0);
    inode_sync(i);
    return i;
}

static void
set_size(struct inode *i, off_t size)
{
    if (size != i->st.st_size) /* it may be mapped */
        i->data = resize(i->data, (size_t)size);
    if (size > i->st.st_size)
        memset(i->data + i->st.st_size, 0, (size_t)(size - i->st.st_size));
    i->st.st_size = size;
}

void
inode_write(struct inode *i, const void *from, size_t size, off_t at)
{
    set_size(i, MAX(i->st.st_size, at + (off_t)size));
    memcpy(i->data + at, from, size);
    i->st.st_mtim = i->st.st_ctim = timespec_of(WALL_CLOCK_START + now);
}

void
inode_sync(struct inode *i)
{
    i->synced_size = (size_t)i->st.st_size;
    i->synced =
        memcpy(resize(i->synced, i->synced_size), i->data, i->synced_size);
}

void
inode_power_off(struct inode *i)
{
    struct open_file *o;

    set_size(i, (off_t)i->synced_size);
    memcpy(i->data, i->synced, i->synced_size);
    LIST_FOREACH(o, &i->opened, entry) {
        o->flock = 0;
        o->range_lock = F_UNLCK;
    }
}

/* ---- open files ---- */

static struct inode *
inode_of(struct file *f)
{
    return ((struct open_file *)f)->inode;
}

static ssize_t
read_file(struct file *f, void *to, size_t size, off_t at)
{
    const struct inode *i = inode_of(f);

    if (at >= i->st.st_size)
        return 0;
    size = MIN(size, (size_t)(i->st.st_size - at));
    memcpy(to, i->data + at, size);
    return (ssize_t)size;
}

static ssize_t
write_file(struct file *f, const void *from, size_t size, off_t at,
           int flags UNUSED)
{
    inode_write(inode_of(f), from, size, at);
    return (ssize_t)size;
}

static int
sync_file(struct file *f)
{
    struct host *h = current->host;
    struct inode *i = inode_of(f);

    kernel_enter();
    sleep_for(dice(2 * MS));
    while (h->faults[SLOW_DISK])
        wait_on(h, NEVER);
    kernel_leave();
    if (h->faults[BAD_DISK])
        return fail_with(EROFS);
    if (S_ISDIR(i->st.st_mode))
        fs_sync_names(h);
    inode_sync(i);
    return 0;
}

static void
stat_file(struct file *f, struct stat *st)
{
    *st = inode_of(f)->st;
}

static void
release_file(struct file *f)
{
    wake(inode_of(f));
    LIST_REMOVE((struct open_file *)f, entry);
    free(f);
}

static int lock_range(struct file *f, int command, struct flock *l);

static const struct file_type type = {.read = read_file,
                                      .write = write_file,
                                      .sync = sync_file,
                                      .lock = lock_range,
                                      .stat = stat_file,
                                      .release = release_file};

int
inode_open(struct inode *i)
{
    struct open_file *o = NEW(struct open_file);

    o->inode = i;
    o->range_lock = F_UNLCK;
    LIST_INSERT_HEAD(&i->opened, o, entry);
    return file_install(&o->file, &type);
}

/* Of the product's mappings of files.  Those keep their size. */
static struct mapping {
    struct mapping *next;
    void *at;
} *mappings;

REPLACE(void *, mmap, void *at, size_t size, int access, int flags, int fd,
        off_t offset)
{
    struct open_file *o = fd < 0 ? NULL : file_of(fd, &type);
    struct mapping *m;

    if (!o)
        return fd < 0 ? mmap(at, size, access, flags, fd, offset) : MAP_FAILED;
    m = NEW(struct mapping);
    *m = (struct mapping){mappings, o->inode->data + offset};
    mappings = m;
    return m->at;
}

REPLACE(int, munmap, void *at, size_t size)
{
    for (const struct mapping *m = mappings; m; m = m->next)
        if (m->at == at)
            return 0;
    return munmap(at, size);
}

REPLACE(int, ftruncate, int fd, off_t size)
{
    struct open_file *o = file_of(fd, &type);

    if (o)
        set_size(o->inode, size);
    return o ? 0 : -1;
}

REPLACE(int, futimens, int fd, const struct timespec times[2])
{
    struct open_file *o = file_of(fd, &type);

    if (o)
        o->inode->st.st_mtim =
            times ? times[1] : timespec_of(WALL_CLOCK_START + now);
    return o ? 0 : -1;
}

STUB(fchmod, 0);
STUB(fchown, 0);

/* ---- locks ---- */

static bool
flock_conflicts(const struct inode *i, int kind)
{
    const struct open_file *o;

    LIST_FOREACH(o, &i->opened, entry)
        if (o->flock && (o->flock == LOCK_EX || kind == LOCK_EX))
            return true;
    return false;
}

/* A conversion drops the old lock first: flock_lock_inode() in fs/locks.c. */
REPLACE(int, flock, int fd, int operation)
{
    struct open_file *o = file_of(fd, &type);
    int kind = operation & (LOCK_SH | LOCK_EX);

    if (!o)
        return -1;
    preempt();
    o->flock = 0;
    wake(o->inode);
    while (kind && flock_conflicts(o->inode, kind)) {
        if (operation & LOCK_NB)
            return fail_with(EWOULDBLOCK);
        wait_on(o->inode, NEVER);
    }
    o->flock = kind;
    return 0;
}

/* An open file has one range at most. */
static int
lock_range(struct file *f, int command, struct flock *l)
{
    struct open_file *own = (struct open_file *)f;
    off_t end = l->l_len ? l->l_start + l->l_len : INT32_MAX;
    const struct open_file *o;

    LIST_FOREACH(o, &own->inode->opened, entry)
        if (o != own && o->range_lock != F_UNLCK &&
            (o->range_lock == F_WRLCK || l->l_type == F_WRLCK) &&
            o->range_start < end && l->l_start < o->range_end)
            break;
    if (command == F_OFD_GETLK) {
        l->l_type = o ? o->range_lock : F_UNLCK;
        return 0;
    }
    if (o && l->l_type != F_UNLCK)
        return fail_with(EAGAIN);
    own->range_lock = l->l_type;
    own->range_start = l->l_start;
    own->range_end = end;
    return 0;
}

REPLACE(int, fcntl, int fd, int command, ...)
{
    struct file *f = file_of(fd, NULL);

    if (!f)
        return -1;
    if (command == F_DUPFD_CLOEXEC)
        return file_install(f, f->type);
    if (f->type->lock && (command == F_OFD_GETLK || command == F_OFD_SETLK))
        return f->type->lock(f, command,
                             NEXT_ARGUMENT(command, struct flock *));
    return command == F_GETFL ? O_RDWR : 0;
}
