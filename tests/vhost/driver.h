/* SPDX-License-Identifier: BSD-3-Clause */
/* QEMU and a guest's virtio-blk driver in one: a client for any vhost-user-blk
 * server.  Like QEMU, it keeps its queues and the in-flight record when it
 * reconnects.  For little-endian hosts, and one thread at a time. */
#ifndef DETOUR_TESTS_VHOST_DRIVER_H
#define DETOUR_TESTS_VHOST_DRIVER_H

#include "plugin/vhost/vuser.h"

#define DRIVER_QUEUES     2
#define DRIVER_SLOTS      32 /* requests at a time */
#define DRIVER_SLOT_BYTES (1U << 20)

struct driver_queue {
    struct vring ring;
    uint16_t offered, kicked, seen;
    int kick;
};

struct driver {
    unsigned nqueues;
    int socket; /* -1: not connected */
    int memory_fd, call;
    uint8_t *memory;
    struct vuser_message record; /* as the server sent it; nfds 0: none */
    uint64_t features;
    struct virtio_blk_config config;
    struct driver_queue queues[DRIVER_QUEUES];
};

/* driver_init - a VM that has just booted.  errors: -errno */
int driver_init(struct driver *d, unsigned nqueues);
void driver_fini(struct driver *d);

/* driver_connect - connect, or connect again, and start the queues.
 * errors: -errno */
int driver_connect(struct driver *d, const char *path);

/* driver_data - the DRIVER_SLOT_BYTES of a slot's request. */
uint8_t *driver_data(const struct driver *d, unsigned slot);

/* driver_offer - queue a VIRTIO_BLK_T_* request with bytes of data in a free
 * slot.  driver_kick makes the server see it. */
void driver_offer(struct driver *d, unsigned slot, uint32_t type,
                  uint64_t offset, uint32_t bytes);
void driver_kick(struct driver *d);

/* driver_reap - a slot whose request has completed, with its status.
 * returns: -1: none; d->call becomes readable when there is one */
int driver_reap(struct driver *d, uint8_t *status);

#endif
