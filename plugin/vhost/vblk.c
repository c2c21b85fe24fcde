/* SPDX-License-Identifier: BSD-3-Clause */
/* Turns a guest's requests into commands within its part of the LUN. */
#include "plugin/vhost/vblk.h"

#include <endian.h>
#include <string.h>

#include "common/range.h"

#define SECTOR 512

/* With header and status they fit QEMU's default queue without an indirect
 * table. */
#define SEGMENTS_MAX 126

#define DISCARD_MAX (1U << 30) /* bytes at a time */
#define ZEROES_MAX  (32U << 20)

#define BIT(n) (UINT64_C(1) << (n))

uint64_t
vblk_features(const struct vblk_disk *d)
{
    return BIT(VIRTIO_BLK_F_SEG_MAX) | BIT(VIRTIO_BLK_F_BLK_SIZE) |
           BIT(VIRTIO_BLK_F_FLUSH) | BIT(VIRTIO_BLK_F_MQ) |
           BIT(VIRTIO_BLK_F_DISCARD) | BIT(VIRTIO_BLK_F_WRITE_ZEROES) |
           (d->shows_topology ? BIT(VIRTIO_BLK_F_TOPOLOGY) : 0) |
           (d->readonly || d->write_protected ? BIT(VIRTIO_BLK_F_RO) : 0);
}

struct virtio_blk_config
vblk_config(const struct vblk_disk *d, uint16_t queues)
{
    struct topology t = topology_checked(d->topology, d->block_size);
    uint32_t blocks = t.physical / d->block_size;

    return (struct virtio_blk_config){
        .capacity = htole64(d->size / SECTOR),
        .seg_max = htole32(SEGMENTS_MAX),
        .blk_size = htole32(d->block_size),
        .physical_block_exp = (uint8_t)__builtin_ctz(blocks),
        .alignment_offset = (uint8_t)(-d->offset % t.physical / d->block_size),
        .min_io_size = htole16((uint16_t)blocks),
        .opt_io_size = htole32(t.optimal / d->block_size),
        .num_queues = htole16(queues),
        .max_discard_sectors = htole32(DISCARD_MAX / SECTOR),
        .max_discard_seg = htole32(1),
        .discard_sector_alignment = htole32(t.discard / SECTOR),
        .max_write_zeroes_sectors = htole32(ZEROES_MAX / SECTOR),
        .max_write_zeroes_seg = htole32(1),
        .write_zeroes_may_unmap = 1,
    };
}

static int
place(const struct vblk_disk *d, enum lun_op op, uint64_t sector,
      uint64_t count, struct lun_command *command)
{
    uint64_t offset;

    if (ckd_mul(&offset, sector, SECTOR) ||
        !range_fits(offset, count, d->size) || count >= UINT32_MAX ||
        offset % d->block_size || count % d->block_size ||
        (d->readonly && op != LUN_READ))
        return VIRTIO_BLK_S_IOERR;
    command->op = op;
    command->offset = d->offset + offset;
    command->count = count;
    return count > 0 ? VBLK_SUBMIT : VIRTIO_BLK_S_OK;
}

static int
parse_range(const struct vblk_disk *d, enum lun_op op, const struct guest *g,
            const struct virtq_chain *c, struct lun_command *command)
{
    const uint32_t unmap = VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP;
    struct virtio_blk_discard_write_zeroes range;
    uint32_t flags;

    if (!virtq_copy(g, c, VBLK_WRITE_AT, &range, sizeof range, false))
        return VIRTIO_BLK_S_IOERR;
    flags = le32toh(range.flags);
    if (c->readable != VBLK_WRITE_AT + sizeof range ||
        flags & ~(op == LUN_ZERO ? unmap : 0))
        return VIRTIO_BLK_S_UNSUPP;
    if (op == LUN_ZERO && !(flags & unmap))
        command->flags |= LUN_NO_HOLE;
    return place(d, op, le64toh(range.sector),
                 (uint64_t)le32toh(range.num_sectors) * SECTOR, command);
}

static int
write_serial(const struct vblk_disk *d, const struct guest *g,
             const struct virtq_chain *c, struct lun_command *command)
{
    char serial[sizeof d->serial];

    memcpy(serial, d->serial, sizeof serial);
    command->count =
        c->writable > sizeof serial ? sizeof serial : c->writable - 1;
    return virtq_copy(g, c, 0, serial, command->count, true)
               ? VIRTIO_BLK_S_OK
               : VIRTIO_BLK_S_IOERR;
}

int
vblk_parse(const struct vblk_disk *d, uint64_t features, const struct guest *g,
           const struct virtq_chain *c, struct lun_command *command)
{
    /* A guest that cannot flush relies on each write being durable. */
    unsigned durable = features & BIT(VIRTIO_BLK_F_FLUSH) ? 0 : LUN_FUA;
    struct virtio_blk_outhdr header;

    *command = (struct lun_command){.op = LUN_FLUSH};
    if (!virtq_copy(g, c, 0, &header, sizeof header, false))
        return VIRTIO_BLK_S_IOERR;
    switch (le32toh(header.type)) {
    case VIRTIO_BLK_T_IN:
        return place(d, LUN_READ, le64toh(header.sector), c->writable - 1,
                     command);
    case VIRTIO_BLK_T_OUT:
        command->flags = durable;
        return place(d, LUN_WRITE, le64toh(header.sector),
                     c->readable - VBLK_WRITE_AT, command);
    case VIRTIO_BLK_T_FLUSH:
        return VBLK_SUBMIT;
    case VIRTIO_BLK_T_DISCARD:
        return parse_range(d, LUN_TRIM, g, c, command);
    case VIRTIO_BLK_T_WRITE_ZEROES:
        command->flags = durable;
        return parse_range(d, LUN_ZERO, g, c, command);
    case VIRTIO_BLK_T_GET_ID:
        return write_serial(d, g, c, command);
    default:
        return VIRTIO_BLK_S_UNSUPP;
    }
}

void
vblk_complete(struct virtq *q, const struct virtq_chain *c, int status,
              uint64_t written)
{
    uint8_t byte = (uint8_t)status;

    /* Without its status, the guest might take a failure for a success. */
    if (!virtq_copy(q->guest, c, c->writable - 1, &byte, 1, true)) {
        virtq_drop(q, "a request's status is outside the guest's memory");
        return;
    }
    virtq_complete(q, c->head,
                   status == VIRTIO_BLK_S_OK ? (uint32_t)written + 1 : 1);
}
