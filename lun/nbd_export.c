/* SPDX-License-Identifier: BSD-3-Clause */
/* A LUN in NBD's terms. */
#include "lun/nbd_export.h"

#include "common/link/export.h"
#include "common/nbd/nbd.h"

void
request_export_init(struct request_export *x, const struct lun_status *st)
{
    /* NBD numbers are 32 bits, and nobody needs more in one request. */
    uint32_t most = REQUEST_PAYLOAD_MAX / 2;
    unsigned flags = NBD_FLAG_HAS_FLAGS | NBD_FLAG_CAN_MULTI_CONN |
                     NBD_FLAG_SEND_FLUSH | NBD_FLAG_SEND_FUA |
                     NBD_FLAG_SEND_CACHE;

    if (st->readonly)
        flags |= NBD_FLAG_READ_ONLY;
    if (st->can_trim && !st->readonly)
        flags |= NBD_FLAG_SEND_TRIM;
    if (st->can_zero && !st->readonly)
        flags |= NBD_FLAG_SEND_WRITE_ZEROES;
    if (st->max_io < most)
        most = st->max_io;
    *x = (struct request_export){
        .size = st->size,
        .block_size = st->block_size,
        .max_io = most - most % st->block_size,
        .flags = (uint16_t)flags,
    };
    x->preferred =
        export_preferred_size(st->preferred, x->block_size, x->max_io);
}

enum lun_op
nbd_lun_op(const struct nbd_request *r)
{
    static const enum lun_op ops[] = {
        [NBD_CMD_READ] = LUN_READ,         [NBD_CMD_WRITE] = LUN_WRITE,
        [NBD_CMD_FLUSH] = LUN_FLUSH,       [NBD_CMD_TRIM] = LUN_TRIM,
        [NBD_CMD_WRITE_ZEROES] = LUN_ZERO,
    };

    return ops[r->type];
}

unsigned
nbd_lun_flags(const struct nbd_request *r)
{
    if (r->type == NBD_CMD_READ || r->type == NBD_CMD_FLUSH)
        return 0;
    return (r->flags & NBD_CMD_FLAG_FUA ? LUN_FUA : 0) |
           (r->flags & NBD_CMD_FLAG_NO_HOLE ? LUN_NO_HOLE : 0);
}
