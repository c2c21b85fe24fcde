/* SPDX-License-Identifier: BSD-3-Clause */
/* Requests and payloads out of a stream of bytes. */
#include "common/nbd/inbox.h"

#include "common/nbd/nbd.h"

static bool
reads_directly(const struct inbox *in)
{
    return in->left > 0 && in->payload && in->start == in->stop;
}

static void
advance_payload(struct inbox *in, size_t n)
{
    if (in->payload)
        in->payload += n;
    in->left -= n;
}

size_t
inbox_room(struct inbox *in, uint8_t **to)
{
    if (reads_directly(in)) {
        *to = in->payload;
        return in->left;
    }
    memmove(in->bytes, in->bytes + in->start, in->stop - in->start);
    in->stop -= in->start;
    in->start = 0;
    *to = in->bytes + in->stop;
    return sizeof in->bytes - in->stop;
}

void
inbox_filled(struct inbox *in, size_t n)
{
    if (reads_directly(in))
        advance_payload(in, n);
    else
        in->stop += n;
}

enum inbox_event
inbox_next(struct inbox *in, struct nbd_request *r)
{
    size_t n = in->stop - in->start;

    if (in->in_payload) {
        n = n < in->left ? n : in->left;
        if (in->payload)
            memcpy(in->payload, in->bytes + in->start, n);
        in->start += n;
        advance_payload(in, n);
        in->in_payload = in->left > 0;
        return in->in_payload ? INBOX_MORE : INBOX_PAYLOAD;
    }
    if (n < NBD_REQUEST_SIZE)
        return INBOX_MORE;
    if (request_parse(in->bytes + in->start, r) < 0 ||
        request_payload(r) > REQUEST_PAYLOAD_MAX)
        return INBOX_BROKEN;
    return INBOX_REQUEST;
}

bool
inbox_ready(const struct inbox *in)
{
    size_t n = in->stop - in->start;

    return in->in_payload ? n > 0 || in->left == 0 : n >= NBD_REQUEST_SIZE;
}

void
inbox_take(struct inbox *in, const struct nbd_request *r, void *payload)
{
    in->start += NBD_REQUEST_SIZE;
    inbox_expect(in, payload, request_payload(r));
}

void
inbox_expect(struct inbox *in, void *payload, size_t count)
{
    in->left = count;
    in->in_payload = count > 0;
    in->payload = payload;
}
