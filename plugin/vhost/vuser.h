/* SPDX-License-Identifier: BSD-3-Clause */
/* The device that vhost-user messages set up.
 * Everything parsed here came from the VM's process.
 *
 * source: QEMU's docs/interop/vhost-user.rst and hw/block/vhost-user-blk.c */
#ifndef DETOUR_PLUGIN_VHOST_VUSER_H
#define DETOUR_PLUGIN_VHOST_VUSER_H

#include "plugin/vhost/vblk.h"
#include "plugin/vhost/vuser_message.h"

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
