/* SPDX-License-Identifier: BSD-3-Clause */
/* What an NBD server can offer of a LUN. */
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
