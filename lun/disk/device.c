/* SPDX-License-Identifier: BSD-3-Clause */
/* An open block device or regular file, and what it can do. */
#include "lun/disk/device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "lun/disk/identity.h"
#include "lun/disk/nvme.h"

#define LARGEST_ALIGN 4096

/* ---- files ------------------------------------------------------- */

/* returns: 0 when the kernel or the file system does not tell */
static uint32_t
told_alignment(int fd)
{
#ifdef STATX_DIOALIGN /* Linux 6.1 */
    struct statx stx;

    if (statx(fd, "", AT_EMPTY_PATH, STATX_DIOALIGN, &stx) == 0 &&
        (stx.stx_mask & STATX_DIOALIGN) && stx.stx_dio_mem_align > 0)
        return stx.stx_dio_offset_align;
#else
    (void)fd;
#endif
    return 0;
}

static uint32_t
tried_alignment(int fd)
{
    void *buf = NULL;
    uint32_t align = 512;

    if (posix_memalign(&buf, LARGEST_ALIGN, LARGEST_ALIGN) != 0)
        return LARGEST_ALIGN;
    while (align < LARGEST_ALIGN && pread(fd, buf, align, align) < 0 &&
           errno == EINVAL)
        align *= 2;
    free(buf);
    return align;
}

static uint64_t
whole_blocks(const struct device *d, const struct stat *st)
{
    uint64_t mask = (uint64_t)d->block_size - 1;

    return ((uint64_t)st->st_size + mask) & ~mask;
}

uint64_t
device_pad(const struct device *d, char *data, uint64_t offset, uint64_t count,
           uint64_t done)
{
    uint64_t left = count - done;

    if (!d->file || left >= d->block_size || offset + count != d->size)
        return done;
    memset(data + done, 0, left);
    return count;
}

/* A local or network file system has one log, which a peer's flush commits too.
 * On a shared disk (OCFS2, GFS2, GPFS) each host has its own. */
static bool
has_own_log(int fd)
{
    static const uint32_t one_log[] = {
        EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC,       BTRFS_SUPER_MAGIC,
        TMPFS_MAGIC,      NFS_SUPER_MAGIC,       OVERLAYFS_SUPER_MAGIC,
        F2FS_SUPER_MAGIC, 0x65735546 /* FUSE */, 0x2fc12fc1 /* ZFS */};
    struct statfs fs;

    if (fstatfs(fd, &fs) < 0)
        return true;
    for (size_t i = 0; i < sizeof one_log / sizeof one_log[0]; i++)
        if ((uint32_t)fs.f_type == one_log[i])
            return false;
    return true;
}

static int
measure_file(struct device *d, const struct stat *st)
{
    uint32_t align = told_alignment(d->fd);

    if (align == 0)
        align = tried_alignment(d->fd);
    if (align > LARGEST_ALIGN)
        return -EINVAL;
    d->block_size = align < 512 ? 512 : align;
    d->preferred = st->st_blksize > 4096 ? (uint32_t)st->st_blksize : 4096;
    d->dev = st->st_dev;
    d->inode = st->st_ino;
    d->own_log = has_own_log(d->fd);
    d->size = whole_blocks(d, st);
    return 0;
}

/* ---- block devices ----------------------------------------------- */

/* Without a cache, FUA takes no flush: blk_flush_policy() in Linux'
 * block/blk-flush.c. */
static bool
writes_through(const char *name)
{
    char cache[32];

    return sysfs_read(name, "queue/write_cache", cache, sizeof cache) == 0 &&
           strncmp(cache, "write through", 13) == 0;
}

static int
measure_disk(struct device *d, const struct stat *st)
{
    unsigned physical = 0, minimum = 0, optimal = 0;
    int logical = 0, readonly = 0;
    uint64_t size = 0;

    if (ioctl(d->fd, BLKGETSIZE64, &size) < 0 ||
        ioctl(d->fd, BLKSSZGET, &logical) < 0)
        return -errno;
    if (logical < 512 || logical > LARGEST_ALIGN)
        return -EINVAL;
    if (size == 0)
        return -ENOMEDIUM;
    (void)ioctl(d->fd, BLKPBSZGET, &physical);
    (void)ioctl(d->fd, BLKIOMIN, &minimum);
    (void)ioctl(d->fd, BLKIOOPT, &optimal);
    if (ioctl(d->fd, BLKROGET, &readonly) == 0 && readonly)
        d->readonly = d->write_protected = true;
    d->block_size = (uint32_t)logical;
    d->preferred = MAX(MAX(physical, minimum), 4096);
    /* Some arrays tell an optimal size that is no power of two; NBD's block
     * size constraints know only those. */
    if (optimal > d->preferred && !(optimal & (optimal - 1)))
        d->preferred = optimal;
    d->dev = st->st_rdev;
    d->size = size;
    if (sysfs_name(d->dev, d->name) < 0)
        return -ENODEV;
    d->multipath = sysfs_is_multipath(d->name);
    d->nvme = nvme_is_head(d->name);
    d->no_cache = writes_through(d->name);
    d->fua = d->no_cache || sysfs_read_number(d->name, "queue/fua") == 1;
    d->no_discard = sysfs_read_number(d->name, "queue/discard_max_bytes") == 0;
    return 0;
}

static int
measure(struct device *d, unsigned host)
{
    struct stat st;
    int err;

    if (fstat(d->fd, &st) < 0)
        return -errno;
    d->file = S_ISREG(st.st_mode);
    if (!d->file && !S_ISBLK(st.st_mode))
        return -ENOTBLK;
    err = d->file ? measure_file(d, &st) : measure_disk(d, &st);
    return err ? err : identity_of_fd(d->fd, host, d->id);
}

/* ---- both -------------------------------------------------------- */

static int
open_direct(const char *path, bool *readonly)
{
    int flags = O_DIRECT | O_CLOEXEC | O_NONBLOCK | O_NOCTTY;
    int fd = open(path, flags | (*readonly ? O_RDONLY : O_RDWR));

    /* a device set read-only, or a file system mounted so */
    if (fd < 0 && !*readonly && (errno == EROFS || errno == EACCES)) {
        *readonly = true;
        fd = open(path, flags | O_RDONLY);
    }
    return fd;
}

struct device *
device_open(const char *path, bool readonly, unsigned host)
{
    struct device *d = calloc(1, sizeof *d);
    int err;

    if (!d)
        return NULL;
    d->refs = 1;
    d->readonly = readonly;
    d->fd = open_direct(path, &d->readonly);
    err = d->fd < 0 ? -errno : measure(d, host);
    if (!err)
        return d;
    device_put(d);
    errno = -err;
    return NULL;
}

struct device *
device_get(struct device *d)
{
    d->refs++;
    return d;
}

void
device_put(struct device *d)
{
    if (!d || --d->refs > 0)
        return;
    if (d->fd >= 0)
        close(d->fd);
    free(d);
}

int
device_refresh(struct device *d, const char *path, bool *grown)
{
    struct stat st;
    uint64_t size = 0;

    *grown = false;
    if (stat(path, &st) == 0 &&
        (d->file ? st.st_dev != d->dev || st.st_ino != d->inode
                 : st.st_rdev != d->dev))
        return -ENODEV;
    if (d->file) {
        if (fstat(d->fd, &st) < 0 || st.st_nlink == 0)
            return -ENODEV;
        size = whole_blocks(d, &st);
    } else if (ioctl(d->fd, BLKGETSIZE64, &size) < 0 || size == 0) {
        return -ENODEV;
    }
    /* A LUN that shrinks answers for itself, by errors past its new end. */
    if (size > d->size) {
        d->size = size;
        *grown = true;
    }
    return 0;
}

bool
device_protection_changed(const struct device *d)
{
    int now = 0;

    return !d->file && ioctl(d->fd, BLKROGET, &now) == 0 &&
           (now != 0) != d->write_protected;
}

size_t
device_count_paths(const struct device *d)
{
    return d->multipath ? sysfs_slaves(d->name, NULL, 0)
           : d->nvme    ? nvme_paths(d->name, NULL, 0)
                        : 0;
}

bool
device_can_trim(const struct device *d)
{
    return d->file ? !d->no_punch : !d->no_discard;
}
