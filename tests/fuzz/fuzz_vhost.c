/* SPDX-License-Identifier: BSD-3-Clause */
/* What a VM sends to the vhost-user disk.  The lowest bit of the first byte
 * chooses what the rest is:
 *
 *   0  the guest's memory with a virtqueue, and then its in-flight record
 *   1  RAM bytes of memory, and then messages.  A byte before each one tells
 *      which descriptors it carries. */
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include "plugin/vhost/vuser.h"
#include "tests/fuzz/fuzz.h"

#define RAM       ((size_t)1024)
#define FILE_SIZE (1 << 16)

static const struct vblk_disk disk = {
    .offset = 1 << 20, .size = 1 << 20, .block_size = 512};

static void
serve(struct virtq *q, const struct virtq_chain *c)
{
    static uint8_t data[2 * RAM];
    struct lun_command command;
    int status = vblk_parse(&disk, 0, q->guest, c, &command);
    bool reads = command.op == LUN_READ;

    must(c->head < q->size && c->nparts <= VIRTQ_SIZE_MAX && c->writable > 0);
    virtq_take(q, c->head);
    if (status == VBLK_SUBMIT && command.op != LUN_FLUSH) {
        must(command.offset >= disk.offset && command.count <= disk.size);
        must(command.offset - disk.offset <= disk.size - command.count);
        must((command.offset | command.count) % disk.block_size == 0);
        if (command.count <= sizeof data)
            virtq_copy(q->guest, c, reads ? VBLK_READ_AT : VBLK_WRITE_AT, data,
                       command.count, reads);
    }
    vblk_complete(q, c, status == VBLK_SUBMIT ? 0 : status, command.count);
}

static void
run_queue(struct virtq *q)
{
    static struct virtq_part parts[VIRTQ_SIZE_MAX];
    struct virtq_chain c = {.parts = parts};

    for (int i = 0; i < 32 && virtq_peek(q, &c); i++)
        serve(q, &c);
    virtq_wants_interrupt(q);
    must(q->busy == 0);
}

/* Two regions and a log from malloc, so that the sanitizer sees their ends. */
static void
fuzz_queue(unsigned options, const uint8_t *data, size_t len)
{
    static const size_t maps[] = {0, 1, GUEST_LOG, GUEST_RECORD};
    const size_t sizes[] = {RAM, RAM, 1, sizeof(struct virtq_record)};
    struct guest g = {.regions[1] = {RAM, RAM, RAM, 0}, .logs = options & 1};
    struct virtq q = {.guest = &g,
                      .size = 1U << (options >> 2 & 7),
                      .avail_address = 256,
                      .used_address = 320,
                      .event_index = options & 2};

    for (size_t i = 0; i < 4; i++) {
        size_t n = len < sizes[i] ? len : sizes[i];
        uint8_t *bytes = calloc(1, sizes[i]);

        if (!bytes)
            abort();
        g.maps[maps[i]] =
            (struct guest_map){.bytes = memcpy(bytes, data, n), sizes[i]};
        data += n;
        len -= n;
    }
    must(virtq_start(&q, (void *)g.maps[GUEST_RECORD].bytes) == 0);
    run_queue(&q);
    virtq_stop(&q);
    for (size_t i = 0; i < 4; i++)
        free(g.maps[maps[i]].bytes);
}

/* how: 0 to 3 files, or with 4 added eventfds; 8: the file is truncated */
static int
deliver(struct vuser *v, const int pair[2], int file, unsigned how,
        const uint8_t *data, size_t len)
{
    struct vuser_message m;
    int e;

    must(write(pair[0], data, len) == (ssize_t)len);
    e = vuser_receive(pair[1], &m);
    while (m.nfds < (how & 3))
        m.fds[m.nfds++] = how & 4 ? eventfd(0, 0) : dup(file);
    if (how & 8)
        must(ftruncate(file, 0) == 0);
    if (e == 0)
        e = vuser_handle(v, &m);
    must(e <= 1 && (e < 1 || m.header.size <= sizeof m.body));
    vuser_message_fini(&m);
    return e;
}

static void
fuzz_messages(const uint8_t *data, size_t len)
{
    static struct vuser v;
    int file = memfd_create("guest", 0), epoll = epoll_create1(0), pair[2];
    int e = 0;

    must(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0);
    must(write(file, data, RAM) == RAM && ftruncate(file, FILE_SIZE) == 0);
    vuser_init(&v, &disk, epoll);
    guest_guard(&v.guest);
    for (size_t at = RAM, n; e >= 0 && at < len; at += n) {
        unsigned how = data[at++];
        struct vuser_header h = {0};

        n = len - at;
        memcpy(&h, data + at, n < sizeof h ? n : sizeof h);
        if (n > sizeof h && n - sizeof h > h.size)
            n = sizeof h + h.size;
        e = deliver(&v, pair, file, how, data + at, n);
        for (size_t i = 0; e >= 0 && i < v.nqueues; i++)
            run_queue(&v.queues[i].q);
        if (e >= 0)
            vuser_notify(&v);
    }
    vuser_fini(&v);
    close(pair[0]);
    close(pair[1]);
    close(epoll);
    close(file);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    if (len > 0 && !(data[0] & 1))
        fuzz_queue(data[0] >> 1, data + 1, len - 1);
    else if (len > RAM)
        fuzz_messages(data + 1, len - 1);
    return 0;
}
