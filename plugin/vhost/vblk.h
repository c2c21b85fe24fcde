/* SPDX-License-Identifier: BSD-3-Clause */
/* virtio-blk: what the guest is told of its disk, and what its requests mean.
 *
 * source: Virtio 1.2, 5.2 */
#ifndef DETOUR_PLUGIN_VHOST_VBLK_H
#define DETOUR_PLUGIN_VHOST_VBLK_H

#include <linux/virtio_blk.h>

#include "common/topology.h"
#include "common/command.h"
#include "plugin/vhost/virtq.h"

/* The part of the LUN that the guest sees. */
struct vblk_disk {
    uint64_t offset, size; /* bytes; multiples of block_size */
    uint32_t block_size;
    struct topology topology; /* of the LUN */
    bool shows_topology;      /* VIRTIO_BLK_F_TOPOLOGY is offered */
    bool readonly;            /* by configuration */
    /* By the array, a moment ago.  Whether a write fails is left to the LUN. */
    bool write_protected;
    char serial[VIRTIO_BLK_ID_BYTES]; /* padded with zeroes */
};

/* A read's or write's data begins at this byte of the chain's parts. */
#define VBLK_READ_AT  0
#define VBLK_WRITE_AT sizeof(struct virtio_blk_outhdr)

/* vblk_features - the bits that are offered for d. */
uint64_t vblk_features(const struct vblk_disk *d);

/* vblk_config - the device's configuration space. */
struct virtio_blk_config vblk_config(const struct vblk_disk *d,
                                     uint16_t queues);

#define VBLK_SUBMIT (-1)

/* vblk_parse - check a request.  One for the serial number is carried out.
 *
 * features: those that the guest has accepted
 * returns: VBLK_SUBMIT: command is to be sent, without data yet.  It lies
 *          within the disk, and its offset is on the LUN.  Otherwise the
 *          request's status, and command->count bytes were written. */
int vblk_parse(const struct vblk_disk *d, uint64_t features,
               const struct guest *g, const struct virtq_chain *c,
               struct lun_command *command);

/* vblk_complete - give c back with a status, after written bytes of data. */
void vblk_complete(struct virtq *q, const struct virtq_chain *c, int status,
                   uint64_t written);

#endif
