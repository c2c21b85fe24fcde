/* SPDX-License-Identifier: BSD-3-Clause */
/* The vhost-user protocol: its messages, and the device that they set up.
 * Everything parsed here came from the VM's process.
 *
 * source: QEMU's docs/interop/vhost-user.rst and hw/block/vhost-user-blk.c */
#ifndef DETOUR_PLUGIN_VHOST_VUSER_H
#define DETOUR_PLUGIN_VHOST_VUSER_H

#include "plugin/vhost/vblk.h"

#define VUSER_QUEUES 256 /* the protocol's limit; QEMU wants one per vCPU */

enum vuser_request {
    VUSER_GET_FEATURES = 1,
    VUSER_SET_FEATURES = 2,
    VUSER_SET_OWNER = 3,
    VUSER_RESET_OWNER = 4,
    VUSER_SET_MEM_TABLE = 5,
    VUSER_SET_LOG_BASE = 6,
    VUSER_SET_VRING_NUM = 8,
    VUSER_SET_VRING_ADDR = 9,
    VUSER_SET_VRING_BASE = 10,
    VUSER_GET_VRING_BASE = 11,
    VUSER_SET_VRING_KICK = 12,
    VUSER_SET_VRING_CALL = 13,
    VUSER_SET_VRING_ERR = 14,
    VUSER_GET_PROTOCOL_FEATURES = 15,
    VUSER_SET_PROTOCOL_FEATURES = 16,
    VUSER_GET_QUEUE_NUM = 17,
    VUSER_SET_VRING_ENABLE = 18,
    VUSER_SET_BACKEND_REQ_FD = 21,
    VUSER_GET_CONFIG = 24,
    VUSER_GET_INFLIGHT_FD = 31,
    VUSER_SET_INFLIGHT_FD = 32,
};

struct vuser_message {
    struct vuser_header {
        uint32_t request, flags, size;
    } header;
    union vuser_body {
        uint64_t number;
        struct {
            uint32_t index, number;
        } state;
        struct {
            uint32_t index, flags;
            uint64_t desc, used, avail, log;
        } addresses;
        struct {
            uint32_t n, padding;
            struct guest_region regions[GUEST_REGIONS];
        } memory;
        struct {
            uint32_t offset, size, flags;
            uint8_t bytes[256];
        } config;
        struct {
            uint64_t size, offset;
            uint16_t queues, queue_size; /* only of the in-flight record */
        } area;
    } body;
    int fds[GUEST_REGIONS]; /* the message's own; -1: taken */
    size_t nfds;
};

struct vuser_queue {
    struct virtq q;
    int kick, call; /* eventfds, or -1 */
};

struct vuser {
    const struct vblk_disk *disk;
    int epoll; /* gets an edge for each kick */
    struct guest guest;
    uint64_t features;       /* that the guest has accepted */
    int channel;             /* for our messages to the VM's process, or -1 */
    uint64_t announced_size; /* of the disk; 0: QEMU may know another one */
    size_t nqueues;          /* no later one has been used */
    struct vuser_queue queues[VUSER_QUEUES];
};

/* vuser_init - a device for a new connection.
 * owns: disk and epoll stay the caller's, and must stay until vuser_fini */
void vuser_init(struct vuser *v, const struct vblk_disk *disk, int epoll);

/* vuser_fini - forget the VM.  Its requests must not be completed afterwards.
 */
void vuser_fini(struct vuser *v);

/* vuser_receive, vuser_send - one whole message, with its descriptors.
 *
 * errors:  -ECONNRESET closed; -EMSGSIZE too long; others of the socket
 * owns:    call vuser_message_fini afterwards, also after an error */
int vuser_receive(int socket, struct vuser_message *m);
int vuser_send(int socket, struct vuser_message *m);
void vuser_message_fini(struct vuser_message *m);

/* vuser_handle - carry out m.
 *
 * returns: 1: m is now the reply; 0: there is none
 * errors:  -EAGAIN m stops a queue that has requests: call again when the event loop
 *          has run.  Any other -errno ends the connection. */
int vuser_handle(struct vuser *v, struct vuser_message *m);

/* vuser_may_run - may requests be taken?  Not while a migration lacks its log.
 */
bool vuser_may_run(const struct vuser *v);

/* vuser_notify - interrupt the guest for completed requests, and announce a new
 * size of the disk. */
void vuser_notify(struct vuser *v);

#endif
