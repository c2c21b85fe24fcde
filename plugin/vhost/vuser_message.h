/* SPDX-License-Identifier: BSD-3-Clause */
/* The messages of the vhost-user protocol on a Unix socket.
 *
 * source: QEMU's docs/interop/vhost-user.rst */
#ifndef DETOUR_PLUGIN_VHOST_VUSER_MESSAGE_H
#define DETOUR_PLUGIN_VHOST_VUSER_MESSAGE_H

#include <sys/socket.h>

#include "plugin/vhost/guest.h"

#define VUSER_QUEUES  256 /* the protocol's limit; QEMU wants one per vCPU */
#define VUSER_VERSION 1U  /* in a header's flags */

/* In the number that comes with a queue's eventfd. */
#define VUSER_QUEUE_MASK 0xffU
#define VUSER_NO_FD      0x100U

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

/* vuser_receive, vuser_send - one whole message, with its descriptors.
 *
 * errors:  -ECONNRESET closed; -EMSGSIZE too long; others of the socket
 * owns:    call vuser_message_fini afterwards, also after an error */
int vuser_receive(int socket, struct vuser_message *m);
int vuser_send(int socket, struct vuser_message *m);
void vuser_message_fini(struct vuser_message *m);

/* vuser_peek - as vuser_receive, but the message stays in the socket.
 *
 * errors:  also -EAGAIN: it has not arrived in one piece */
int vuser_peek(int socket, struct vuser_message *m);

/* vuser_send_with_receipt - as vuser_send.  The kernel sets receipt->msg_len in
 * the same system call, so not even SIGKILL comes between the two.
 *
 * source:  __sys_sendmmsg() in Linux's net/socket.c */
int vuser_send_with_receipt(int socket, struct vuser_message *m,
                            struct mmsghdr *receipt);

/* vuser_message_copy - with descriptors of its own.
 *
 * errors:  -errno
 * owns:    call vuser_message_fini(to) afterwards, also after an error */
int vuser_message_copy(struct vuser_message *to,
                       const struct vuser_message *from);

#endif
