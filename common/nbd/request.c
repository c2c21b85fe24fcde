/* SPDX-License-Identifier: BSD-3-Clause */
/* One NBD request and its reply on the wire. */
#include "common/nbd/request.h"

#include <errno.h>

#include "common/nbd/nbd.h"
#include "common/range.h"

#define CONTEXT_ID 1u /* the one that negotiate.c gave out */

int
request_parse(const uint8_t *p, struct nbd_request *r)
{
    if (nbd_get32(p) != NBD_REQUEST_MAGIC)
        return -EPROTO;
    r->flags = nbd_get16(p + 4);
    r->type = nbd_get16(p + 6);
    r->cookie = nbd_get64(p + 8);
    r->offset = nbd_get64(p + 16);
    r->count = nbd_get32(p + 24);
    return 0;
}

static int
check_range(const struct nbd_request *r, const struct request_export *x,
            int beyond)
{
    bool fits = r->offset % x->block_size == 0 && r->count % x->block_size == 0;

    if (r->count == 0 || !(fits || r->type == NBD_CMD_TRIM))
        return -EINVAL;
    if (!range_fits(r->offset, r->count, x->size))
        return beyond;
    return 0;
}

static int
check_change(const struct nbd_request *r, const struct request_export *x,
             unsigned flag, unsigned granted)
{
    if (r->flags & ~flag)
        return -EINVAL;
    if (x->flags & NBD_FLAG_READ_ONLY)
        return -EPERM;
    if (!(x->flags & granted))
        return -EINVAL;
    return check_range(r, x, r->type == NBD_CMD_TRIM ? -EINVAL : -ENOSPC);
}

static int
check_read(const struct nbd_request *r, const struct request_export *x)
{
    unsigned flags = NBD_CMD_FLAG_FUA | (x->structured ? NBD_CMD_FLAG_DF : 0);

    if (r->flags & ~flags || r->count > x->max_io)
        return -EINVAL;
    return check_range(r, x, -EINVAL);
}

int
request_check(const struct nbd_request *r, const struct request_export *x)
{
    const unsigned fua = NBD_CMD_FLAG_FUA;

    switch (r->type) {
    case NBD_CMD_READ:
        return check_read(r, x);
    case NBD_CMD_WRITE:
        if (r->count > x->max_io)
            return -EINVAL;
        return check_change(r, x, fua, NBD_FLAG_HAS_FLAGS);
    case NBD_CMD_FLUSH:
        /* offset and count are reserved; some clients leave rubbish there */
        return r->flags & ~fua ? -EINVAL : 0;
    case NBD_CMD_TRIM:
        return check_change(r, x, fua, NBD_FLAG_SEND_TRIM);
    case NBD_CMD_WRITE_ZEROES:
        /* Nobody knows whether a LUN zeroes faster than it writes. */
        if (r->flags & NBD_CMD_FLAG_FAST_ZERO &&
            x->flags & NBD_FLAG_SEND_FAST_ZERO)
            return -EOPNOTSUPP;
        return check_change(r, x, fua | NBD_CMD_FLAG_NO_HOLE,
                            NBD_FLAG_SEND_WRITE_ZEROES);
    case NBD_CMD_CACHE:
        return r->flags & ~fua ? -EINVAL : check_range(r, x, -EINVAL);
    case NBD_CMD_BLOCK_STATUS:
        if (!x->base_allocation || r->flags & ~(fua | NBD_CMD_FLAG_REQ_ONE))
            return -EINVAL;
        return check_range(r, x, -EINVAL);
    default:
        return -EINVAL;
    }
}

uint32_t
request_payload(const struct nbd_request *r)
{
    return r->type == NBD_CMD_WRITE ? r->count : 0;
}

struct lun_command
request_command(const struct nbd_request *r)
{
    static const enum lun_op ops[] = {
        [NBD_CMD_READ] = LUN_READ,
        [NBD_CMD_WRITE] = LUN_WRITE,
        [NBD_CMD_TRIM] = LUN_TRIM,
        [NBD_CMD_WRITE_ZEROES] = LUN_ZERO,
    };
    unsigned flags = (r->flags & NBD_CMD_FLAG_FUA ? LUN_FUA : 0) |
                     (r->flags & NBD_CMD_FLAG_NO_HOLE ? LUN_NO_HOLE : 0);

    if (r->type == NBD_CMD_FLUSH)
        return (struct lun_command){.op = LUN_FLUSH};
    return (struct lun_command){.op = ops[r->type],
                                .flags = r->type == NBD_CMD_READ ? 0 : flags,
                                .offset = r->offset,
                                .count = r->count};
}

/* proto.md, "Error values": ENOTSUP is only for a zero that must be fast.  A
 * server without fast zeroes also leaves it to its client to write zeroes. */
static bool
may_be_unsupported(const struct nbd_request *r, const struct request_export *x)
{
    return x->for_plugin || (r->type == NBD_CMD_WRITE_ZEROES &&
                             (r->flags & NBD_CMD_FLAG_FAST_ZERO ||
                              !(x->flags & NBD_FLAG_SEND_FAST_ZERO)));
}

/* -errno as NBD's number. */
static uint32_t
error_number(const struct nbd_request *r, const struct request_export *x,
             int error)
{
    switch (-error) {
    case 0:
        return 0;
    case EPERM:
    case EROFS:
    case EACCES:
        return NBD_EPERM;
    case ENOMEM:
        return NBD_ENOMEM;
    case EINVAL:
        return NBD_EINVAL;
    case ENOSPC:
    case EFBIG:
    case EDQUOT:
        return NBD_ENOSPC;
    case EOVERFLOW:
        return NBD_EOVERFLOW;
    case EOPNOTSUPP:
        return may_be_unsupported(r, x) ? NBD_ENOTSUP : NBD_EIO;
    case ESHUTDOWN:
        return NBD_ESHUTDOWN;
    default:
        return NBD_EIO;
    }
}

static uint8_t *
chunk(const struct nbd_request *r, uint16_t flags, uint16_t type, size_t len,
      uint8_t *p)
{
    p = nbd_put32(p, NBD_STRUCTURED_MAGIC);
    p = nbd_put16(p, flags);
    p = nbd_put16(p, type);
    p = nbd_put64(p, r->cookie);
    return nbd_put32(p, (uint32_t)len);
}

static uint8_t *
data_chunk(const struct nbd_request *r, uint32_t at, uint32_t count, uint8_t *p)
{
    uint16_t flags = at + count == r->count ? NBD_REPLY_FLAG_DONE : 0;

    p = chunk(r, flags, NBD_REPLY_TYPE_OFFSET_DATA, 8 + (size_t)count, p);
    return nbd_put64(p, r->offset + at);
}

size_t
request_reply(const struct nbd_request *r, const struct request_export *x,
              int error, uint8_t *out)
{
    uint8_t *p = out;

    /* Only READ and BLOCK_STATUS must be answered in chunks. */
    if (!x->structured ||
        (r->type != NBD_CMD_READ && r->type != NBD_CMD_BLOCK_STATUS)) {
        p = nbd_put32(p, NBD_SIMPLE_MAGIC);
        p = nbd_put32(p, error_number(r, x, error));
        p = nbd_put64(p, r->cookie);
    } else if (error) {
        p = chunk(r, NBD_REPLY_FLAG_DONE, NBD_REPLY_TYPE_ERROR, 6, p);
        p = nbd_put32(p, error_number(r, x, error));
        p = nbd_put16(p, 0); /* no text */
    } else {
        p = data_chunk(r, 0, r->count, p);
    }
    return (size_t)(p - out);
}

bool
request_allows_chunks(const struct nbd_request *r,
                      const struct request_export *x)
{
    return r->type == NBD_CMD_READ && x->structured &&
           !(r->flags & NBD_CMD_FLAG_DF);
}

size_t
request_data(const struct nbd_request *r, const struct request_export *x,
             uint32_t at, uint32_t count, uint8_t *out)
{
    if (request_allows_chunks(r, x))
        return (size_t)(data_chunk(r, at, count, out) - out);
    return at == 0 ? request_reply(r, x, 0, out) : 0;
}

size_t
request_status(const struct nbd_request *r, const struct lun_extent *extents,
               size_t n, uint8_t *out)
{
    uint64_t left = r->count;
    uint8_t *p = out + 20;

    if (n > REQUEST_EXTENTS)
        n = REQUEST_EXTENTS;
    if (r->flags & NBD_CMD_FLAG_REQ_ONE)
        n = 1;
    p = nbd_put32(p, CONTEXT_ID);
    for (size_t i = 0; i < n && left > 0; i++) {
        uint64_t count = extents[i].count < left ? extents[i].count : left;

        p = nbd_put32(p, (uint32_t)count);
        p = nbd_put32(p, extents[i].hole ? NBD_STATE_HOLE | NBD_STATE_ZERO : 0);
        left -= count;
    }
    chunk(r, NBD_REPLY_FLAG_DONE, NBD_REPLY_TYPE_BLOCK_STATUS,
          (size_t)(p - out) - 20, out);
    return (size_t)(p - out);
}
