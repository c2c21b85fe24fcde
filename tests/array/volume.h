/* SPDX-License-Identifier: BSD-3-Clause */
/* A volume: a file, in which stands what a read returns, and a volatile cache,
 * whose loss brings back what stood there before the last flush. */
#ifndef DETOUR_TESTS_ARRAY_VOLUME_H
#define DETOUR_TESTS_ARRAY_VOLUME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/array/reserve.h"

#define VOLUME_BLOCK 512u

struct volume {
    int fd;
    int old_fd; /* the old contents of dirty blocks, at their place */
    uint64_t blocks;
    uint8_t *dirty;     /* a bit for each block */
    uint64_t dirty_end; /* no block from here on is dirty */
    uint64_t transfer;  /* blocks that it asks for in a command; 0: any */
    bool cached;        /* writes are volatile until they are flushed */
    char id[33];        /* 32 hexadecimal digits: the NAA designator, 6... */
    struct reserve reserve;
};

/* volume_open - a file that exists; its size is the volume's.
 *
 * errors: -errno; v is then as volume_close leaves it
 */
int volume_open(struct volume *v, const char *path, const char *id);
void volume_close(struct volume *v);

/* volume_grow - take the file's new size; -errno, -EINVAL if it has shrunk. */
int volume_grow(struct volume *v);

/* volume_hole - how many blocks from lba on were never written. */
uint64_t volume_hole(const struct volume *v, uint64_t lba);

/* volume_read, volume_write - whole blocks.  fua: not only into the cache.
 *
 * errors: -errno of the file
 */
int volume_read(struct volume *v, uint64_t lba, uint8_t *buf, size_t len);
int volume_write(struct volume *v, uint64_t lba, const uint8_t *buf, size_t len,
                 bool fua);

/* volume_read_durable - one block as a loss of the cache would leave it. */
int volume_read_durable(struct volume *v, uint64_t lba, uint8_t *buf);

/* volume_flush - count blocks from lba are safe now. */
void volume_flush(struct volume *v, uint64_t lba, uint64_t count);

/* volume_lose_cache - what was not flushed is gone; -errno. */
int volume_lose_cache(struct volume *v);

#endif
