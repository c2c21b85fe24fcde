/* SPDX-License-Identifier: BSD-3-Clause */
/* The front end of vhost-user-blk, for tests and benchmarks. */
#include "tests/vhost/driver.h"

#include <errno.h>
#include <linux/virtio_config.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define BIT(n)              (UINT64_C(1) << (n))
#define LOAD(field)         __atomic_load_n(&(field), __ATOMIC_SEQ_CST)
#define STORE(field, value) __atomic_store_n(&(field), value, __ATOMIC_SEQ_CST)

#define QUEUE_SIZE 128
#define RING_BYTES ((size_t)16384)
#define HEADS_AT   (DRIVER_QUEUES * RING_BYTES)
#define MEMORY     ((size_t)(1 + DRIVER_SLOTS) * DRIVER_SLOT_BYTES)

#define F_PROTOCOL BIT(30)
#define P_MQ       BIT(0)
#define P_CONFIG   BIT(9)
#define P_INFLIGHT BIT(12)

struct head {
    struct virtio_blk_outhdr header;
    uint8_t status;
};

int
driver_init(struct driver *d, unsigned nqueues)
{
    *d = (struct driver){.nqueues = nqueues, .socket = -1};
    d->memory_fd = memfd_create("guest", MFD_CLOEXEC);
    d->call = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (d->memory_fd < 0 || d->call < 0 || ftruncate(d->memory_fd, MEMORY) < 0)
        return -errno;
    d->memory =
        mmap(NULL, MEMORY, PROT_READ | PROT_WRITE, MAP_SHARED, d->memory_fd, 0);
    if (d->memory == MAP_FAILED)
        return -errno;
    for (unsigned i = 0; i < nqueues; i++) {
        vring_init(&d->queues[i].ring, QUEUE_SIZE, d->memory + i * RING_BYTES,
                   4096);
        d->queues[i].kick = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    }
    return 0;
}

void
driver_fini(struct driver *d)
{
    if (d->socket >= 0)
        close(d->socket);
    for (unsigned i = 0; i < d->nqueues; i++)
        close(d->queues[i].kick);
    vuser_message_fini(&d->record);
    munmap(d->memory, MEMORY);
    close(d->memory_fd);
    close(d->call);
}

/* ---- messages ------------------------------------------------------------ */

/* After a failure the socket is shut down, so the last reply fails too. */
static void
tell(struct driver *d, uint32_t request, union vuser_body body, uint32_t size,
     int fd)
{
    struct vuser_message m = {{request, 1, size}, body, {fd}, fd >= 0};

    if (vuser_send(d->socket, &m) < 0)
        shutdown(d->socket, SHUT_RDWR);
}

static void
tell_number(struct driver *d, uint32_t request, uint64_t number, int fd)
{
    tell(d, request, (union vuser_body){number}, sizeof number, fd);
}

static uint64_t
ask_number(struct driver *d, uint32_t request)
{
    struct vuser_message m;

    tell(d, request, (union vuser_body){0}, 0, -1);
    return vuser_receive(d->socket, &m) == 0 ? m.body.number : 0;
}

static void
share_record(struct driver *d)
{
    const union vuser_body wanted = {
        .area = {.queues = (uint16_t)d->nqueues, .queue_size = QUEUE_SIZE}};

    if (d->record.nfds == 0) {
        tell(d, VUSER_GET_INFLIGHT_FD, wanted, sizeof wanted.area, -1);
        if (vuser_receive(d->socket, &d->record) < 0)
            vuser_message_fini(&d->record);
    }
    if (d->record.nfds > 0)
        tell(d, VUSER_SET_INFLIGHT_FD, d->record.body, sizeof wanted.area,
             d->record.fds[0]);
}

static void
start_queue(struct driver *d, uint32_t i)
{
    const struct vring *r = &d->queues[i].ring;
    const union vuser_body where = {.addresses = {i, 0, (uintptr_t)r->desc,
                                                  (uintptr_t)r->used,
                                                  (uintptr_t)r->avail, 0}};

    tell_number(d, VUSER_SET_VRING_NUM, i | (uint64_t)QUEUE_SIZE << 32, -1);
    tell_number(d, VUSER_SET_VRING_BASE, i | (uint64_t)LOAD(r->used->idx) << 32,
                -1);
    tell(d, VUSER_SET_VRING_ADDR, where, sizeof where.addresses, -1);
    tell_number(d, VUSER_SET_VRING_CALL, i, d->call);
    tell_number(d, VUSER_SET_VRING_KICK, i, d->queues[i].kick);
    tell_number(d, VUSER_SET_VRING_ENABLE, i | BIT(32), -1);
}

static int
negotiate(struct driver *d)
{
    const union vuser_body config = {.config.size = 36};
    const union vuser_body memory = {
        .memory = {1, 0, {{0, MEMORY, (uintptr_t)d->memory, 0}}}};
    uint64_t protocol;
    struct vuser_message m;

    d->features =
        ask_number(d, VUSER_GET_FEATURES) &
        (F_PROTOCOL | BIT(VIRTIO_F_VERSION_1) | BIT(VIRTIO_RING_F_EVENT_IDX) |
         BIT(VIRTIO_BLK_F_FLUSH) | BIT(VIRTIO_BLK_F_RO));
    protocol = ask_number(d, VUSER_GET_PROTOCOL_FEATURES) &
               (P_MQ | P_CONFIG | P_INFLIGHT);
    tell_number(d, VUSER_SET_PROTOCOL_FEATURES, protocol, -1);
    tell_number(d, VUSER_SET_FEATURES, d->features, -1);
    if (protocol & P_INFLIGHT)
        share_record(d);
    tell(d, VUSER_SET_MEM_TABLE, memory, 8 + sizeof(struct guest_region),
         d->memory_fd);
    for (uint32_t i = 0; i < d->nqueues; i++)
        start_queue(d, i);
    tell(d, VUSER_GET_CONFIG, config, 12 + config.config.size, -1);
    if (vuser_receive(d->socket, &m) < 0)
        return -ECONNRESET;
    memcpy(&d->config, m.body.config.bytes, config.config.size);
    return 0;
}

int
driver_connect(struct driver *d, const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int e;

    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    if (d->socket >= 0)
        close(d->socket);
    d->socket = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (d->socket < 0)
        return -errno;
    e = connect(d->socket, (struct sockaddr *)&address, sizeof address) < 0
            ? -errno
            : negotiate(d);
    if (e < 0) {
        close(d->socket);
        d->socket = -1;
    }
    return e;
}

/* ---- requests ------------------------------------------------------------ */

static struct head *
head_of(const struct driver *d, unsigned slot)
{
    return (struct head *)(d->memory + HEADS_AT) + slot;
}

uint8_t *
driver_data(const struct driver *d, unsigned slot)
{
    return d->memory + (size_t)(1 + slot) * DRIVER_SLOT_BYTES;
}

static void
describe(const struct driver *d, struct vring *r, unsigned i, const void *what,
         uint32_t size, uint16_t flags)
{
    r->desc[i] =
        (struct vring_desc){(uint64_t)((const uint8_t *)what - d->memory), size,
                            flags, (uint16_t)(i + 1)};
}

void
driver_offer(struct driver *d, unsigned slot, uint32_t type, uint64_t offset,
             uint32_t bytes)
{
    struct driver_queue *q = &d->queues[slot % d->nqueues];
    struct head *h = head_of(d, slot);
    unsigned i = 3 * slot;

    *h = (struct head){{type, 0, offset / 512}, UINT8_MAX};
    q->ring.avail->ring[q->offered++ % QUEUE_SIZE] = (uint16_t)i;
    describe(d, &q->ring, i++, h, sizeof h->header, VRING_DESC_F_NEXT);
    if (bytes > 0)
        describe(d, &q->ring, i++, driver_data(d, slot), bytes,
                 VRING_DESC_F_NEXT |
                     (type == VIRTIO_BLK_T_IN ? VRING_DESC_F_WRITE : 0));
    describe(d, &q->ring, i, &h->status, 1, VRING_DESC_F_WRITE);
}

void
driver_kick(struct driver *d)
{
    for (struct driver_queue *q = d->queues; q < d->queues + d->nqueues; q++) {
        uint16_t *event = (uint16_t *)&q->ring.used->ring[QUEUE_SIZE];

        STORE(q->ring.avail->idx, q->offered);
        if (vring_need_event(LOAD(*event), q->offered, q->kicked))
            eventfd_write(q->kick, 1);
        q->kicked = q->offered;
    }
}

int
driver_reap(struct driver *d, uint8_t *status)
{
    for (struct driver_queue *q = d->queues; q < d->queues + d->nqueues; q++) {
        unsigned slot;

        if (LOAD(q->ring.used->idx) == q->seen)
            STORE(q->ring.avail->ring[QUEUE_SIZE], q->seen);
        if (LOAD(q->ring.used->idx) == q->seen)
            continue;
        slot = q->ring.used->ring[q->seen++ % QUEUE_SIZE].id / 3 % DRIVER_SLOTS;
        *status = head_of(d, slot)->status;
        return (int)slot;
    }
    return -1;
}
