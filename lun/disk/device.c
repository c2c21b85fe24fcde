/* SPDX-License-Identifier: BSD-3-Clause */
/* An open block device or regular file, and what it can do. */
#include "lun/disk/device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "common/helper/helper.h"
#include "lun/disk/identity.h"
#include "lun/disk/kept.h"
#include "lun/disk/nvme.h"
#include "lun/disk/stack.h"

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

/* returns: 0 if it is unknown */
static uint32_t
file_system_of(int fd)
{
    struct statfs fs;

    return fstatfs(fd, &fs) < 0 ? 0 : (uint32_t)fs.f_type;
}

/* A local or network file system has one log, which a peer's flush commits too.
 * On a shared disk (OCFS2, GFS2, GPFS) each host has its own. */
static bool
has_own_log(uint32_t file_system)
{
    static const uint32_t one_log[] = {
        EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC,       BTRFS_SUPER_MAGIC,
        TMPFS_MAGIC,      NFS_SUPER_MAGIC,       OVERLAYFS_SUPER_MAGIC,
        F2FS_SUPER_MAGIC, 0x65735546 /* FUSE */, 0x2fc12fc1 /* ZFS */};

    for (size_t i = 0; i < sizeof one_log / sizeof one_log[0]; i++)
        if (file_system == one_log[i])
            return false;
    return true;
}

static int
measure_file(struct device *d, const struct stat *st)
{
    uint32_t align = told_alignment(d->fd);
    uint32_t file_system = file_system_of(d->fd);

    if (align == 0)
        align = tried_alignment(d->fd);
    if (align > LARGEST_ALIGN)
        return -EINVAL;
    d->block_size = align < 512 ? 512 : align;
    d->facts.preferred =
        st->st_blksize > 4096 ? (uint32_t)st->st_blksize : 4096;
    d->dev = st->st_dev;
    d->inode = st->st_ino;
    d->own_log = has_own_log(file_system);
    d->local_locks = !d->own_log && file_system != NFS_SUPER_MAGIC;
    d->facts.view.cache = VIEW_CACHE_VOLATILE;
    d->facts.view.flush = VIEW_FLUSH_NATIVE;
    d->size = whole_blocks(d, st);
    return 0;
}

/* ---- block devices ----------------------------------------------- */

/* returns: a number above 0 that changes with each uevent.  It is constant for a
 *          device without a table, and where the kernel's count is hidden. */
static uint64_t
count_uevents(const struct device *d)
{
    char text[32] = "";

    if (d->uevents_fd < 0 || pread(d->uevents_fd, text, sizeof text - 1, 0) < 0)
        return 1;
    return strtoull(text, NULL, 10) + 2;
}

static int
open_uevents(struct device *d)
{
    char path[PATH_MAX];

    if (!d->multipath && sysfs_slaves(d->name, NULL, 0) == 0)
        return 0;
    snprintf(path, sizeof path, "%s/kernel/uevent_seqnum", sysfs_root);
    d->uevents_fd = open(path, O_RDONLY | O_CLOEXEC);
    if (d->uevents_fd < 0 && errno != ENOENT && errno != EACCES)
        return -errno;
    return 0;
}

uint64_t
device_check_flushes(struct device *d)
{
    uint64_t ticket = count_uevents(d);

    if (!d->file && !stack_passes_flushes(d->name))
        ticket = 0;
    d->flush_ticket = ticket;
    return ticket;
}

bool
device_ticket_holds(const struct device *d, uint64_t ticket)
{
    return ticket != 0 && ticket == count_uevents(d);
}

/* Reads what sysfs or a rescan can change without a uevent.
 *
 * returns: false if it cannot be read, or no disk is below */
static bool
read_view(struct device *d, const char *disk)
{
    unsigned failures = sysfs_failures();
    struct stack_limits limits;
    struct lun_view view = stack_read(disk, &limits);
    bool can_trim = sysfs_read_number(disk, "queue/discard_max_bytes") > 0;

    /* Disks that are being removed have no attributes. */
    if (sysfs_failures() != failures || view.flush == VIEW_FLUSH_UNKNOWN)
        return false;
    d->facts.view = view;
    d->facts.can_trim = can_trim;
    d->max_transfer = limits.transfer;
    d->no_commands = !limits.commands;
    d->no_discard = !d->facts.can_trim || limits.lower_discard;
    d->no_punch = d->no_zero_range = limits.lower_zeroes;
    /* Without a cache, FUA takes no flush: blk_flush_policy() in Linux'
     * block/blk-flush.c. */
    d->fua = view.flush != VIEW_FLUSH_NATIVE ||
             sysfs_read_number(disk, "queue/fua") == 1;
    return true;
}

static uint32_t
read_size(const char *name, const char *attribute)
{
    return (uint32_t)sysfs_read_number(name, attribute);
}

/* A directory that cannot be listed is not empty. */
static bool
has_no_disks(const struct device *d, const char *name)
{
    unsigned failures = sysfs_failures();

    if (!d->multipath && sysfs_slaves(name, NULL, 0) == 0)
        return false;
    return sysfs_disks(name, NULL, 0) == 0 && sysfs_failures() == failures;
}

bool
device_has_no_disks(const struct device *d)
{
    return has_no_disks(d, d->name);
}

struct lun_array
device_read_names(const char *name)
{
    char below[1][SYSFS_NAME_MAX];
    const char *disk = sysfs_disks(name, below, 1) > 0 ? below[0] : name;
    uint8_t inquiry[96];
    int n = sysfs_read_bytes(disk, "device/inquiry", inquiry, sizeof inquiry);

    return n > 0 ? kept_names(inquiry, (size_t)n) : nvme_names(disk);
}

/* Device mapper reports "write through" and no discard for a map without disks,
 * which says nothing about the LUN.
 *
 * returns: whether all facts have been read */
static bool
read_disk_facts(struct device *d)
{
    struct device_facts *f = &d->facts;
    struct topology t;
    char disk[SYSFS_NAME_MAX];

    if (!sysfs_whole_disk(d->name, disk))
        strcpy(disk, d->name);
    t.physical = read_size(disk, "queue/physical_block_size");
    if (t.physical == 0)
        return false;
    f->no_disks = has_no_disks(d, disk);
    if (f->no_disks)
        return false;
    if (!f->array.vendor[0])
        f->array = device_read_names(disk);
    t.optimal = read_size(disk, "queue/optimal_io_size");
    t.discard = read_size(disk, "queue/discard_granularity");
    t.minimum = read_size(disk, "queue/minimum_io_size");
    f->topology = t;
    f->preferred = MAX(MAX(t.physical, t.minimum), 4096);
    /* Some arrays tell an optimal size that is no power of two; NBD's block
     * size constraints know only those. */
    if (t.optimal > f->preferred && !(t.optimal & (t.optimal - 1)))
        f->preferred = t.optimal;
    return read_view(d, disk);
}

/* Only a new table changes a multipath device's topology, and it sends a uevent.
 * The exception is the discard granularity, which can be 0 while discard is off. */
static void
renew_disk_facts(struct device *d)
{
    unsigned failures = sysfs_failures();
    uint64_t uevents = count_uevents(d);
    bool same_table =
        d->multipath && d->uevents_fd >= 0 && uevents == d->table_uevents;
    bool lacks_names = !d->facts.array.vendor[0] && !d->no_commands;
    bool could_trim = d->facts.can_trim;

    if (same_table && !lacks_names && read_view(d, d->name) &&
        d->facts.can_trim == could_trim) {
        d->flush_ticket =
            d->facts.view.flush == VIEW_FLUSH_NATIVE ? uevents : 0;
        return;
    }
    d->table_uevents = 0;
    if (read_disk_facts(d) && sysfs_failures() == failures)
        d->table_uevents = uevents;
    device_check_flushes(d);
}

static int
measure_disk(struct device *d, const struct stat *st)
{
    unsigned failures = sysfs_failures();
    int logical = 0, readonly = 0;
    uint64_t size = 0;

    if (ioctl(d->fd, BLKGETSIZE64, &size) < 0 ||
        ioctl(d->fd, BLKSSZGET, &logical) < 0)
        return -errno;
    if (logical < 512 || logical > LARGEST_ALIGN)
        return -EINVAL;
    if (size == 0)
        return -ENOMEDIUM;
    if (ioctl(d->fd, BLKROGET, &readonly) == 0 && readonly)
        d->readonly = d->write_protected = true;
    d->block_size = (uint32_t)logical;
    d->dev = st->st_rdev;
    d->size = size;
    if (sysfs_name(d->dev, d->name) < 0)
        return -ENODEV;
    d->multipath = sysfs_is_multipath(d->name);
    d->nvme = nvme_is_head(d->name);
    if (open_uevents(d) < 0)
        return -EAGAIN;
    return sysfs_failures() == failures ? 0 : -EAGAIN;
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
    d->facts = (struct device_facts){.preferred = 4096};
    err = d->file ? measure_file(d, &st) : measure_disk(d, &st);
    if (err)
        return err;
    device_read_facts(d);
    return d->id[0] ? 0 : identity_of_fd(d->fd, host, d->id);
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
    return fd < 0 ? -errno : fd;
}

/* Reading the identity can need privileges too. */
static int
open_by_helper(struct device *d)
{
    struct helper_call c = {.request = {.op = HELPER_OPEN_LUN,
                                        .name = d->helper_name,
                                        .args = {d->readonly}},
                            .data = d->id,
                            .len = sizeof d->id};
    int fd = helper_call(&c);

    d->readonly = fd >= 0 && (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY;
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
    d->uevents_fd = d->write_fd = -1;
    d->local_locks = true;
    d->readonly = readonly;
    d->helper_name = helper_name(path);
    d->fd =
        helper_is_used() ? open_by_helper(d) : open_direct(path, &d->readonly);
    err = d->fd < 0 ? d->fd : measure(d, host);
    if (!err)
        return d;
    device_put(d);
    errno = -err;
    return NULL;
}

static bool
is_same_node(int fd, int other)
{
    struct stat a, b;

    return fstat(fd, &a) == 0 && fstat(other, &b) == 0 &&
           a.st_dev == b.st_dev && a.st_ino == b.st_ino &&
           a.st_rdev == b.st_rdev;
}

void
device_open_writer(struct device *d, const char *path)
{
    struct device again = {.helper_name = d->helper_name};
    int fd;

    if (d->readonly || !d->local_locks)
        return;
    fd = helper_is_used() ? open_by_helper(&again)
                          : open_direct(path, &again.readonly);
    if (fd >= 0 && !again.readonly && is_same_node(d->fd, fd))
        d->write_fd = fd;
    else if (fd >= 0)
        close(fd);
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
    if (d->write_fd >= 0)
        close(d->write_fd);
    if (d->uevents_fd >= 0)
        close(d->uevents_fd);
    free(d);
}

int
device_refresh(struct device *d, const char *path, bool *grown)
{
    struct stat st;
    uint64_t size = 0;
    int logical = 0;

    *grown = false;
    if (stat(path, &st) == 0 &&
        (d->file ? st.st_dev != d->dev || st.st_ino != d->inode
                 : st.st_rdev != d->dev))
        return -ENODEV;
    if (d->file) {
        if (fstat(d->fd, &st) < 0 || st.st_nlink == 0)
            return -ENODEV;
        size = whole_blocks(d, &st);
    } else if (ioctl(d->fd, BLKGETSIZE64, &size) < 0 || size == 0 ||
               ioctl(d->fd, BLKSSZGET, &logical) < 0 ||
               (uint32_t)logical != d->block_size) {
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
           : d->nvme    ? nvme_controllers(d->name, NULL, 0)
                        : 0;
}

bool
device_read_facts(struct device *d)
{
    const struct device_facts old = d->facts, *now = &d->facts;

    if (d->file) {
        d->facts.can_trim = !d->no_punch;
        device_check_flushes(d);
    } else {
        renew_disk_facts(d);
    }
    return old.preferred != now->preferred ||
           memcmp(&old.topology, &now->topology, sizeof old.topology) != 0 ||
           old.view.cache != now->view.cache ||
           old.view.flush != now->view.flush ||
           old.view.oversized != now->view.oversized ||
           old.can_trim != now->can_trim || old.no_disks != now->no_disks;
}
