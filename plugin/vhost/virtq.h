/* SPDX-License-Identifier: BSD-3-Clause */
/* A split virtqueue, and its record of requests in flight.
 *
 * The guest can change its rings at any time.  Each value is read once, and
 * then checked.  A queue that makes no sense is stopped until the guest resets
 * the device.
 *
 * source: Virtio 1.2, 2.7; QEMU's docs/interop/vhost-user.rst, "Inflight I/O
 *         tracking" */
#ifndef DETOUR_PLUGIN_VHOST_VIRTQ_H
#define DETOUR_PLUGIN_VHOST_VIRTQ_H

#include <linux/virtio_ring.h>

#include "plugin/vhost/guest.h"

#define VIRTQ_SIZE_MAX 1024 /* entries, and descriptors of one request */

/* QEMU keeps this for our successor.  All zeroes: nothing is in flight. */
struct virtq_record {
    uint64_t features;
    uint16_t version, size, last_head, used;
    struct {
        uint8_t in_flight, padding[5];
        uint16_t next;
        uint64_t counter;
    } heads[VIRTQ_SIZE_MAX];
};

struct virtq_part {
    uint64_t address; /* in the guest; not checked */
    uint32_t size;
};

/* A request's descriptors: first those that we read, then those that we write.
 */
struct virtq_chain {
    uint16_t head;
    size_t nparts;
    uint64_t readable, writable; /* bytes */
    struct virtq_part *parts;
};

struct virtq {
    /* set by the owner */
    const struct guest *guest;
    uint32_t size; /* entries; fixed while it is started */
    uint64_t desc_address, used_address, avail_address; /* for guest_find */
    uint64_t used_log_address;                          /* for guest_log */
    bool event_index; /* VIRTIO_RING_F_EVENT_IDX */
    bool disabled;    /* no new request is taken, unless it is stopping */
    uint16_t next;    /* in the available ring */

    /* its own */
    bool started, stopping;
    uint16_t
        left; /* while it is stopping: requests that are still to be taken */
    const char *broken; /* why it has stopped; NULL: it has not */
    unsigned busy;      /* requests between virtq_take and virtq_complete */
    struct vring ring;
    struct virtq_record *record; /* or NULL */
    uint16_t used, announced;
    uint64_t counter;
    uint16_t *resend; /* a predecessor's requests, the oldest last */
    size_t nresend;
};

/* virtq_start - begin with the requests that record, or NULL, has in flight.
 *
 * errors:  -ENOMEM */
int virtq_start(struct virtq *q, struct virtq_record *record);

/* virtq_stop - requests that are busy must not be completed afterwards. */
void virtq_stop(struct virtq *q);

/* virtq_locate - find the rings again, after the regions have changed. */
void virtq_locate(struct virtq *q);

/* virtq_drain - take what the guest has offered until now, and nothing more.
 * Later calls change nothing.
 *
 * returns: whether all of that has been completed */
bool virtq_drain(struct virtq *q);

/* virtq_peek - copy the next request's descriptors.
 *
 * shapes:  c->parts has room for VIRTQ_SIZE_MAX
 * returns: false: there is none, and the guest will kick when there is; else
 *          c->writable > 0 */
bool virtq_peek(struct virtq *q, struct virtq_chain *c);

/* virtq_take - the request of the last virtq_peek is in flight. */
void virtq_take(struct virtq *q, uint16_t head);

/* virtq_complete - give it back, with written bytes. */
void virtq_complete(struct virtq *q, uint16_t head, uint32_t written);

/* virtq_drop - a request cannot be given back: stop the queue. */
void virtq_drop(struct virtq *q, const char *why);

/* virtq_wants_interrupt - for the requests completed since the last call? */
bool virtq_wants_interrupt(struct virtq *q);

/* virtq_copy - as guest_copy, for size bytes from byte at of c's readable
 * parts, or with to_guest of its writable ones.  false also if they are too
 * short. */
bool virtq_copy(const struct guest *g, const struct virtq_chain *c, uint64_t at,
                void *buf, size_t size, bool to_guest);

#endif
