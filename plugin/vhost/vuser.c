/* SPDX-License-Identifier: BSD-3-Clause */
/* Receives and carries out the messages of a vhost-user front end. */
#include "plugin/vhost/vuser.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/virtio_config.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#define BIT(n) (UINT64_C(1) << (n))

#define VERSION_MASK    3U
#define FLAG_REPLY      4U
#define FLAG_NEED_REPLY 8U

#define F_LOG_ALL  BIT(26)
#define F_PROTOCOL BIT(30)

/* MQ, LOG_SHMFD, REPLY_ACK, BACKEND_REQ, CONFIG and INFLIGHT_SHMFD.  Not
 * CONFIGURE_MEM_SLOTS: QEMU would change a region by removing and adding it,
 * and requests in flight would find no memory in between. */
#define PROTOCOL (BIT(0) | BIT(1) | BIT(3) | BIT(5) | BIT(9) | BIT(12))

#define CONFIG_HEADER 12U

#define BACKEND_CONFIG_CHANGE 2

/* Closes *to, and moves the message's descriptor there if there is one. */
static void
replace_fd(int *to, struct vuser_message *m)
{
    if (*to >= 0)
        close(*to);
    *to = -1;
    if (m && m->nfds > 0) {
        *to = m->fds[0];
        m->fds[0] = -1;
    }
}

static int
reply(struct vuser_message *m, size_t size)
{
    vuser_message_fini(m);
    m->header.flags = VUSER_VERSION | FLAG_REPLY;
    m->header.size = (uint32_t)size;
    return 1;
}

static int
reply_number(struct vuser_message *m, uint64_t number)
{
    m->body.number = number;
    return reply(m, sizeof number);
}

/* ---- queues -------------------------------------------------------------- */

static bool
is_started(const struct vuser *v)
{
    for (size_t i = 0; i < v->nqueues; i++)
        if (v->queues[i].q.started)
            return true;
    return false;
}

static void
interrupt(const struct vuser_queue *u)
{
    if (u->call >= 0 && u->q.started)
        eventfd_write(u->call, 1);
}

/* The VM's process keeps the file open, so closing it would not end the watch.
 */
static void
set_kick(struct vuser *v, struct vuser_queue *u, struct vuser_message *m)
{
    if (u->kick >= 0)
        epoll_ctl(v->epoll, EPOLL_CTL_DEL, u->kick, NULL);
    replace_fd(&u->kick, m);
}

static int
start_queue(struct vuser *v, struct vuser_queue *u, struct vuser_message *m)
{
    const struct guest_map *map = &v->guest.maps[GUEST_RECORD];
    struct virtq_record *records = (struct virtq_record *)map->bytes;
    struct epoll_event edge = {.events = EPOLLIN | EPOLLET};
    size_t i = (size_t)(u - v->queues);
    int e;

    set_kick(v, u, m);
    if (epoll_ctl(v->epoll, EPOLL_CTL_ADD, u->kick, &edge) < 0)
        return -errno;
    if (u->q.started)
        return 0;
    if (records && i >= map->size / sizeof *records)
        return -EINVAL;
    u->q.event_index = v->features & BIT(VIRTIO_RING_F_EVENT_IDX);
    e = virtq_start(&u->q, records ? &records[i] : NULL);
    /* QEMU does not read the size again when it reconnects, and ignores an
     * announcement while the device is stopped. */
    v->announced_size = 0;
    interrupt(u); /* a predecessor may have died before it did */
    return e;
}

/* After the reply the VM may run on another host.  So none of its writes may be
 * in flight, even if that keeps QEMU waiting for the LUN.  None may be left in
 * the ring either: QEMU starts the queue of a migrated VM again when it
 * reconnects, and our successor would send them over newer data. */
static int
stop_queue(struct vuser *v, struct vuser_queue *u, struct vuser_message *m)
{
    if (!virtq_drain(&u->q) && (u->q.busy > 0 || vuser_may_run(v)))
        return -EAGAIN;
    if (virtq_wants_interrupt(&u->q))
        interrupt(u);
    virtq_stop(&u->q);
    set_kick(v, u, NULL);
    if (!is_started(v)) /* QEMU sends another one with the next start */
        guest_unmap(&v->guest, GUEST_LOG);
    m->body.state.number = u->q.next;
    return reply(m, sizeof m->body.state);
}

static int
handle_queue(struct vuser *v, struct vuser_message *m, uint32_t index)
{
    const union vuser_body *b = &m->body;
    struct vuser_queue *u;

    if (index >= VUSER_QUEUES)
        return -EINVAL;
    u = &v->queues[index];
    if (index >= v->nqueues)
        v->nqueues = index + 1;
    switch (m->header.request) {
    case VUSER_SET_VRING_NUM:
        if (u->q.started)
            return -EBUSY;
        u->q.size = b->state.number;
        return 0;
    case VUSER_SET_VRING_BASE:
        if (u->q.started)
            return -EBUSY;
        u->q.next = (uint16_t)b->state.number;
        return 0;
    case VUSER_SET_VRING_ADDR:
        u->q.desc_address = b->addresses.desc;
        u->q.used_address = b->addresses.used;
        u->q.avail_address = b->addresses.avail;
        u->q.used_log_address = b->addresses.log;
        virtq_locate(&u->q);
        return 0;
    case VUSER_SET_VRING_ENABLE: /* QEMU before 7.2 never enables a queue */
        u->q.disabled = b->state.number == 0;
        return 0;
    case VUSER_SET_VRING_KICK:
        return start_queue(v, u, m);
    case VUSER_SET_VRING_CALL:
        replace_fd(&u->call, m);
        if (u->call >= 0 && fcntl(u->call, F_SETFL, O_NONBLOCK) < 0)
            return -errno;
        interrupt(u); /* QEMU may not look at the old one any more */
        return 0;
    default:
        return stop_queue(v, u, m);
    }
}

/* ---- the device ---------------------------------------------------------- */

static int
set_memory(struct vuser *v, const struct vuser_message *m)
{
    const union vuser_body *b = &m->body;
    int e;

    if (b->memory.n != m->nfds ||
        m->header.size < offsetof(union vuser_body, memory.regions) +
                             m->nfds * sizeof *b->memory.regions)
        return -EINVAL;
    e = guest_set_regions(&v->guest, b->memory.regions, m->fds, m->nfds);
    for (size_t i = 0; i < v->nqueues; i++)
        virtq_locate(&v->queues[i].q);
    return e;
}

static int
map_area(struct vuser *v, size_t map, const struct vuser_message *m)
{
    if (m->nfds != 1 || m->body.area.offset % sizeof(uint64_t))
        return -EINVAL;
    return guest_map(&v->guest, map, m->fds[0], m->body.area.offset,
                     m->body.area.size);
}

static int
create_record(struct vuser_message *m)
{
    uint16_t queues = m->body.area.queues;
    int fd;

    if (queues == 0 || queues > VUSER_QUEUES)
        return -EINVAL;
    m->body.area.size = queues * sizeof(struct virtq_record);
    m->body.area.offset = 0;
    reply(m, m->header.size);
    fd = memfd_create("detour-in-flight", MFD_CLOEXEC);
    if (fd < 0)
        return -errno;
    m->fds[m->nfds++] = fd;
    return ftruncate(fd, (off_t)m->body.area.size) < 0 ? -errno : 1;
}

static int
get_config(const struct vuser *v, struct vuser_message *m)
{
    const struct virtio_blk_config config = vblk_config(v->disk, VUSER_QUEUES);
    uint32_t offset = m->body.config.offset, size = m->body.config.size;
    uint8_t space[sizeof m->body.config.bytes] = {0};

    if (size != m->header.size - CONFIG_HEADER || size > sizeof space ||
        offset > sizeof space - size)
        return -EINVAL;
    memcpy(space, &config, sizeof config);
    memcpy(m->body.config.bytes, space + offset, size);
    return reply(m, m->header.size);
}

/* The least size of a request's body. */
static size_t
size_for(uint32_t request)
{
    switch (request) {
    case VUSER_GET_FEATURES:
    case VUSER_SET_OWNER:
    case VUSER_RESET_OWNER:
    case VUSER_GET_PROTOCOL_FEATURES:
    case VUSER_GET_QUEUE_NUM:
    case VUSER_SET_BACKEND_REQ_FD:
        return 0;
    case VUSER_GET_CONFIG:
        return CONFIG_HEADER;
    case VUSER_SET_LOG_BASE:
        return offsetof(union vuser_body, area.queues);
    case VUSER_GET_INFLIGHT_FD:
    case VUSER_SET_INFLIGHT_FD:
        return offsetof(union vuser_body, area.queue_size) + sizeof(uint16_t);
    case VUSER_SET_VRING_ADDR:
        return sizeof((union vuser_body){0}.addresses);
    default:
        return sizeof(uint64_t);
    }
}

static int
dispatch(struct vuser *v, struct vuser_message *m)
{
    int e;

    switch (m->header.request) {
    case VUSER_SET_OWNER:
    case VUSER_RESET_OWNER:
    case VUSER_SET_PROTOCOL_FEATURES:
    case VUSER_SET_VRING_ERR:
        return 0;
    case VUSER_GET_FEATURES:
        return reply_number(m, vblk_features(v->disk) | F_LOG_ALL | F_PROTOCOL |
                                   BIT(VIRTIO_F_VERSION_1) |
                                   BIT(VIRTIO_RING_F_EVENT_IDX) |
                                   BIT(VIRTIO_RING_F_INDIRECT_DESC));
    case VUSER_SET_FEATURES:
        v->features = m->body.number;
        v->guest.logs = v->features & F_LOG_ALL;
        return 0;
    case VUSER_GET_PROTOCOL_FEATURES:
        return reply_number(m, PROTOCOL);
    case VUSER_GET_QUEUE_NUM:
        return reply_number(m, VUSER_QUEUES);
    case VUSER_GET_CONFIG:
        return get_config(v, m);
    case VUSER_SET_BACKEND_REQ_FD:
        replace_fd(&v->channel, m);
        return 0;
    case VUSER_SET_MEM_TABLE:
        return set_memory(v, m);
    case VUSER_SET_LOG_BASE:
        e = map_area(v, GUEST_LOG, m);
        return e < 0 ? e : reply_number(m, 0);
    case VUSER_GET_INFLIGHT_FD:
        return create_record(m);
    case VUSER_SET_INFLIGHT_FD:
        return is_started(v) ? -EBUSY : map_area(v, GUEST_RECORD, m);
    case VUSER_SET_VRING_KICK:
    case VUSER_SET_VRING_CALL:
        return handle_queue(v, m, m->body.number & VUSER_QUEUE_MASK);
    case VUSER_SET_VRING_NUM:
    case VUSER_SET_VRING_BASE:
    case VUSER_SET_VRING_ADDR:
    case VUSER_SET_VRING_ENABLE:
    case VUSER_GET_VRING_BASE:
        return handle_queue(v, m, m->body.state.index);
    default:
        return -EOPNOTSUPP;
    }
}

int
vuser_handle(struct vuser *v, struct vuser_message *m)
{
    int e;

    if ((m->header.flags & VERSION_MASK) != VUSER_VERSION ||
        m->header.size < size_for(m->header.request))
        return -EPROTO;
    e = dispatch(v, m);
    if (v->guest.lost)
        return -EFAULT;
    return e == 0 && m->header.flags & FLAG_NEED_REPLY ? reply_number(m, 0) : e;
}

bool
vuser_may_run(const struct vuser *v)
{
    return !v->guest.logs || v->guest.maps[GUEST_LOG].bytes;
}

void
vuser_notify(struct vuser *v)
{
    for (size_t i = 0; i < v->nqueues; i++)
        if (virtq_wants_interrupt(&v->queues[i].q))
            interrupt(&v->queues[i]);
    if (v->announced_size != v->disk->size && v->channel >= 0 &&
        is_started(v)) {
        struct vuser_message m = {
            .header = {BACKEND_CONFIG_CHANGE, VUSER_VERSION, 0}};

        v->announced_size = v->disk->size;
        vuser_send(v->channel, &m);
    }
}

void
vuser_init(struct vuser *v, const struct vblk_disk *disk, int epoll)
{
    *v = (struct vuser){.disk = disk, .epoll = epoll, .channel = -1};
    for (size_t i = 0; i < VUSER_QUEUES; i++)
        v->queues[i] =
            (struct vuser_queue){.q.guest = &v->guest, .kick = -1, .call = -1};
}

void
vuser_fini(struct vuser *v)
{
    for (size_t i = 0; i < v->nqueues; i++) {
        virtq_stop(&v->queues[i].q);
        set_kick(v, &v->queues[i], NULL);
        replace_fd(&v->queues[i].call, NULL);
    }
    v->nqueues = 0;
    replace_fd(&v->channel, NULL);
    guest_fini(&v->guest);
}
