/* SPDX-License-Identifier: BSD-3-Clause */
/* The data of a volume and its cache. */
#include "tests/array/volume.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int
transfer(int fd, uint8_t *buf, size_t len, uint64_t at, bool write)
{
    while (len > 0) {
        ssize_t n = write ? pwrite(fd, buf, len, (off_t)at)
                          : pread(fd, buf, len, (off_t)at);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? -errno : -EIO;
        buf += n;
        at += (size_t)n;
        len -= (size_t)n;
    }
    return 0;
}

int
volume_grow(struct volume *v)
{
    struct stat st;
    uint64_t blocks;
    uint8_t *dirty;

    if (fstat(v->fd, &st) < 0)
        return -errno;
    blocks = (uint64_t)st.st_size / VOLUME_BLOCK;
    if (blocks < v->blocks)
        return -EINVAL;
    if (ftruncate(v->old_fd, st.st_size) < 0)
        return -errno;
    dirty = calloc(1, blocks / 8 + 1);
    if (!dirty)
        return -ENOMEM;
    if (v->dirty)
        memcpy(dirty, v->dirty, v->dirty_end / 8 + 1);
    free(v->dirty);
    v->dirty = dirty;
    v->blocks = blocks;
    return 0;
}

uint64_t
volume_hole(const struct volume *v, uint64_t lba)
{
    off_t data = lseek(v->fd, (off_t)(lba * VOLUME_BLOCK), SEEK_DATA);

    if (data < 0)
        return errno == ENXIO ? v->blocks - lba : 0;
    return (uint64_t)data / VOLUME_BLOCK - lba;
}

static int
open_files(struct volume *v, const char *path)
{
    char old[4096];

    v->fd = open(path, O_RDWR | O_CLOEXEC);
    if (v->fd < 0)
        return -errno;
    snprintf(old, sizeof(old), "%.4000s.old", path);
    v->old_fd = open(old, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (v->old_fd < 0)
        return -errno;
    unlink(old);
    return volume_grow(v);
}

int
volume_open(struct volume *v, const char *path, const char *id)
{
    int err;

    memset(v, 0, sizeof(*v));
    v->old_fd = -1;
    v->cached = true;
    snprintf(v->id, sizeof(v->id), "%s", id);
    err = open_files(v, path);
    if (!err && v->blocks == 0)
        err = -EINVAL;
    if (err)
        volume_close(v);
    return err;
}

void
volume_close(struct volume *v)
{
    if (v->fd >= 0)
        close(v->fd);
    if (v->old_fd >= 0)
        close(v->old_fd);
    free(v->dirty);
    v->fd = v->old_fd = -1;
    v->dirty = NULL;
    v->blocks = 0;
}

static bool
is_dirty(const struct volume *v, uint64_t lba)
{
    return v->dirty[lba / 8] >> (lba % 8) & 1;
}

static int
copy_blocks(int from, int to, uint64_t lba, uint64_t count)
{
    uint8_t buf[64 * VOLUME_BLOCK];
    int err = 0;

    while (!err && count > 0) {
        uint64_t n = count < 64 ? count : 64;

        err = transfer(from, buf, n * VOLUME_BLOCK, lba * VOLUME_BLOCK, false);
        if (!err)
            err = transfer(to, buf, n * VOLUME_BLOCK, lba * VOLUME_BLOCK, true);
        lba += n;
        count -= n;
    }
    return err;
}

/* How many blocks from lba on are all dirty, or all not, below end. */
static uint64_t
run_length(const struct volume *v, uint64_t lba, uint64_t end)
{
    uint64_t i = lba + 1;

    while (i < end && is_dirty(v, i) == is_dirty(v, lba))
        i++;
    return i - lba;
}

static void
mark(struct volume *v, uint64_t lba, uint64_t count, bool dirty)
{
    if (dirty && lba + count > v->dirty_end)
        v->dirty_end = lba + count;
    for (uint64_t i = lba; i < lba + count; i++)
        if (dirty)
            v->dirty[i / 8] |= (uint8_t)(1u << (i % 8));
        else
            v->dirty[i / 8] &= (uint8_t) ~(1u << (i % 8));
}

/* What stands there now is what a loss of the cache brings back. */
static int
keep_old(struct volume *v, uint64_t lba, uint64_t count)
{
    uint64_t end = lba + count;
    int err = 0;

    for (uint64_t n; !err && lba < end; lba += n) {
        n = run_length(v, lba, end);
        if (is_dirty(v, lba))
            continue;
        err = copy_blocks(v->fd, v->old_fd, lba, n);
        if (!err)
            mark(v, lba, n, true);
    }
    return err;
}

int
volume_read(struct volume *v, uint64_t lba, uint8_t *buf, size_t len)
{
    return transfer(v->fd, buf, len, lba * VOLUME_BLOCK, false);
}

int
volume_read_durable(struct volume *v, uint64_t lba, uint8_t *buf)
{
    return transfer(is_dirty(v, lba) ? v->old_fd : v->fd, buf, VOLUME_BLOCK,
                    lba * VOLUME_BLOCK, false);
}

int
volume_write(struct volume *v, uint64_t lba, const uint8_t *buf, size_t len,
             bool fua)
{
    int err = v->cached && !fua ? keep_old(v, lba, len / VOLUME_BLOCK) : 0;

    if (!err)
        err = transfer(v->fd, (uint8_t *)buf, len, lba * VOLUME_BLOCK, true);
    if (!err && fua)
        volume_flush(v, lba, len / VOLUME_BLOCK);
    return err;
}

void
volume_flush(struct volume *v, uint64_t lba, uint64_t count)
{
    if (lba == 0 && count == v->blocks) {
        memset(v->dirty, 0, v->dirty_end / 8 + 1);
        v->dirty_end = 0;
    } else {
        mark(v, lba, count, false);
    }
}

int
volume_lose_cache(struct volume *v)
{
    int err = 0;

    for (uint64_t lba = 0, n; !err && lba < v->dirty_end; lba += n) {
        n = run_length(v, lba, v->dirty_end);
        if (is_dirty(v, lba))
            err = copy_blocks(v->old_fd, v->fd, lba, n);
    }
    volume_flush(v, 0, v->blocks);
    return err;
}
