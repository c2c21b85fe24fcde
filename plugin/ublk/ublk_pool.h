/* SPDX-License-Identifier: BSD-3-Clause */
/* Buffers that the requests of a deep ublk device share.
 *
 * A page fault may wait for memory that only the device's own writes can free.
 * So a reserve is always resident, and a pool grows beyond it only by a small
 * part of the host's available memory.  One thread at a time. */
#ifndef DETOUR_PLUGIN_UBLK_POOL_H
#define DETOUR_PLUGIN_UBLK_POOL_H

#include <stddef.h>
#include <stdint.h>

#define UBLK_POOL_RESERVE (2U << 20)  /* bytes */
#define UBLK_POOL_MOST    (32U << 20) /* bytes */
#define UBLK_POOL_IDLE_MS 5000        /* then an unused buffer is freed */

struct ublk_pool {
    size_t room, size; /* as for ublk_pool_init */
    void *first;       /* each idle buffer holds the next one's address */
    size_t all, idle;  /* buffers */
    size_t unused;     /* the lowest value of idle since the last trim */
    uint64_t trim_ms;  /* when the next trim is due */
    uint64_t limit;    /* bytes, valid until limit_ms */
    uint64_t limit_ms;
};

/* ublk_pool_init - allocate the reserve for requests of up to size bytes.
 *
 * room:    bytes of address space for each buffer.  Locked memory returns to
 *          the kernel only if this reaches malloc's mmap threshold.
 * errors:  -ENOMEM; p still needs ublk_pool_fini */
int ublk_pool_init(struct ublk_pool *p, size_t room, size_t size);

/* ublk_pool_fini - free the idle buffers; p may be all zeroes. */
void ublk_pool_fini(struct ublk_pool *p);

/* ublk_pool_get - a buffer; NULL: try again after ublk_pool_put. */
void *ublk_pool_get(struct ublk_pool *p, uint64_t now_ms);

/* ublk_pool_put - return a buffer, or its replacement with the same room. */
void ublk_pool_put(struct ublk_pool *p, void *buffer);

/* ublk_pool_trim - free unused buffers beyond the reserve.
 *
 * returns: when to call it again, or CLOCK_NEVER */
uint64_t ublk_pool_trim(struct ublk_pool *p, uint64_t now_ms);

#endif
