/* SPDX-License-Identifier: BSD-3-Clause */
/* Splits the bytes from an NBD client into requests and their payloads.  Does
 * no I/O.  One read may bring many requests; a large payload is read directly
 * into its buffer. */
#ifndef DETOUR_COMMON_NBD_INBOX_H
#define DETOUR_COMMON_NBD_INBOX_H

#include "common/nbd/request.h"

#define INBOX_SIZE 32768

/* Zeroed at first.  Bytes that were read earlier may be put at bytes[0], with
 * their number in stop. */
struct inbox {
    bool in_payload;
    uint8_t *payload;   /* where its next byte goes; NULL: it is discarded */
    size_t left;        /* bytes of it that are still to come */
    size_t start, stop; /* the unparsed part of bytes */
    uint8_t bytes[INBOX_SIZE];
};

enum inbox_event {
    INBOX_MORE,    /* read more */
    INBOX_REQUEST, /* returned again and again until inbox_take */
    INBOX_PAYLOAD, /* the payload of the last request is complete */
    INBOX_BROKEN,  /* bad magic, or more than REQUEST_PAYLOAD_MAX: close */
};

/* inbox_room - where to read to, and how many bytes at most.  Not 0 after
 * INBOX_MORE.  inbox_filled - so many were read. */
size_t inbox_room(struct inbox *in, uint8_t **to);
void inbox_filled(struct inbox *in, size_t n);

/* inbox_next - parse; with INBOX_REQUEST r is the request. */
enum inbox_event inbox_next(struct inbox *in, struct nbd_request *r);

/* inbox_ready - would inbox_next get further without another read? */
bool inbox_ready(const struct inbox *in);

/* inbox_take - accept r.  If it has a payload, in_payload is set, and the bytes
 * go to payload, or nowhere if that is NULL.
 *
 * owns: payload stays the caller's, and must stay until INBOX_PAYLOAD */
void inbox_take(struct inbox *in, const struct nbd_request *r, void *payload);

/* inbox_expect - to read a payload in pieces: the next count bytes go to
 * payload.  Call it after inbox_take, and after each INBOX_PAYLOAD but the
 * last. */
void inbox_expect(struct inbox *in, void *payload, size_t count);

#endif
