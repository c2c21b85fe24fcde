/* SPDX-License-Identifier: BSD-3-Clause */
/* The memory that a VM's process shares with us: the guest's RAM, the log of
 * pages that a migration must copy again, and the record of requests in flight.
 *
 * None of it is locked or dumped.  The owner of a file can truncate it at any
 * time.  The mapping is then replaced by zeroes and `lost` is set, so check
 * that before acting on anything that was read.
 *
 * One for the process, used by one thread at a time. */
#ifndef DETOUR_PLUGIN_VHOST_GUEST_H
#define DETOUR_PLUGIN_VHOST_GUEST_H

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define GUEST_REGIONS 8 /* the protocol's limit for one table */

/* As on the wire. */
struct guest_region {
    uint64_t address; /* in the guest */
    uint64_t size;
    uint64_t user_address; /* in the VM's process */
    uint64_t offset;       /* in the file */
};

/* A part of a file; all zeroes: none. */
struct guest_map {
    uint8_t *bytes;
    uint64_t size;
    void *pages; /* the whole pages around it */
    size_t pages_size;
};

enum {
    GUEST_LOG = GUEST_REGIONS,
    GUEST_RECORD,
    GUEST_MAPS,
};

/* Begins as all zeroes. */
struct guest {
    struct guest_region regions[GUEST_REGIONS];
    struct guest_map maps[GUEST_MAPS]; /* first those of the regions */
    bool logs;                         /* writes are marked in the log */
    volatile sig_atomic_t lost;
};

/* guest_guard - let the calling thread survive truncated files of g. */
void guest_guard(struct guest *g);

/* guest_map - replace map i by size bytes of fd, from offset on.
 *
 * errors:  -errno; map i is then empty
 * owns:    fd stays the caller's */
int guest_map(struct guest *g, size_t i, int fd, uint64_t offset,
              uint64_t size);
void guest_unmap(struct guest *g, size_t i);

/* guest_set_regions - replace the guest's RAM by n <= GUEST_REGIONS regions.
 *
 * errors:  -errno */
int guest_set_regions(struct guest *g, const struct guest_region *regions,
                      const int *fds, size_t n);

/* guest_fini - unmap everything; g is all zeroes again. */
void guest_fini(struct guest *g);

/* guest_find - size bytes at an address of the VM's process; NULL unless they
 * are in one region.  Valid until the regions change. */
void *guest_find(const struct guest *g, uint64_t user_address, uint64_t size);

/* guest_copy - copy between buf and the guest's address, and log a write.
 *
 * returns: false: not all of it is RAM, or it was lost */
bool guest_copy(const struct guest *g, uint64_t address, void *buf, size_t size,
                bool to_guest);

/* guest_log - size > 0 bytes at the guest's address were written. */
void guest_log(const struct guest *g, uint64_t address, uint64_t size);

#endif
