/* SPDX-License-Identifier: BSD-3-Clause */
/* Mirrors the VM's connection to detour-keeper, and takes it back. */
#include "plugin/vhost/kept.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/control/unix_socket.h"
#include "common/log.h"
#include "plugin/vhost/store.h"

/* The request of slot STORE_CONNECTION.  It stands for the layout of the slots
 * and of the page, which the next release must be able to read. */
#define FORMAT 1

/* The messages that are kept, in the order of their slots and of the replay.
 * The first row of slots is the device's, and each further one a queue's. */
#define ROW 8
static const uint32_t of_device[ROW] = {[STORE_CONNECTION + 1] =
                                            VUSER_SET_PROTOCOL_FEATURES,
                                        VUSER_SET_BACKEND_REQ_FD,
                                        VUSER_SET_FEATURES,
                                        VUSER_SET_INFLIGHT_FD,
                                        VUSER_SET_MEM_TABLE,
                                        VUSER_SET_LOG_BASE};
static const uint32_t of_queue[ROW] = {
    VUSER_SET_VRING_NUM,  VUSER_SET_VRING_BASE,   VUSER_SET_VRING_ADDR,
    VUSER_SET_VRING_CALL, VUSER_SET_VRING_ENABLE, VUSER_SET_VRING_KICK};

/* The second descriptor of slot STORE_CONNECTION. */
struct page {
    bool mirrored; /* no change was withheld from the keeper */
    struct range_grant grant;
    struct mmsghdr reply;        /* msg_len > 0: the message was answered */
    struct vuser_header removed; /* request > 0: it has left the socket */
};

static struct store store;
static struct page *page; /* NULL: there is no connection */
static int keeper = -1;
static bool attached; /* the keeper has sent its store, and now follows ours */

/* ---- slots --------------------------------------------------------------- */

/* returns: 0: such a message is not kept */
static uint32_t
slot_of(uint32_t request, uint32_t queue)
{
    for (uint32_t i = 0; i < ROW; i++) {
        if (of_device[i] == request)
            return i;
        if (of_queue[i] == request)
            return ROW * (1 + (queue & VUSER_QUEUE_MASK)) + i;
    }
    return 0;
}

static bool
has(uint32_t request, uint32_t queue)
{
    return store.slots[slot_of(request, queue)].header.request != 0;
}

static bool
is_started(void)
{
    for (uint32_t queue = 0; queue < VUSER_QUEUES; queue++)
        if (has(VUSER_SET_VRING_KICK, queue))
            return true;
    return false;
}

static void
lose_keeper(int e)
{
    if (page) {
        page->mirrored = false;
        log_warning("lost the connection to detour-keeper: %s", strerror(-e));
    }
    close(keeper);
    keeper = -1;
    attached = false;
}

static void
put(uint32_t slot, struct vuser_message *m)
{
    int e;

    store_take(&store, slot, m);
    if (attached && (e = store_send(&store, slot, keeper)) < 0)
        lose_keeper(e);
}

/* ---- messages ------------------------------------------------------------ */

static int
finish_message(const struct vuser_message *m)
{
    union vuser_body body;
    struct iovec parts[] = {{&page->removed, sizeof page->removed},
                            {&body, m->header.size}};
    struct msghdr h = {.msg_iov = parts, .msg_iovlen = 2};

    if (!page->removed.request && recvmsg(kept_socket(), &h, MSG_DONTWAIT) < 0)
        return -errno;
    page->reply.msg_len = 0; /* first, or the next message counts as answered */
    __atomic_store_n(&page->removed.request, 0, __ATOMIC_RELEASE);
    return 0;
}

/* QEMU sends each message in one piece.  One that comes in several is lost if
 * the plugin stops before kept_commit, so the connection ends in that case. */
int
kept_receive(struct vuser_message *m)
{
    int e = vuser_peek(kept_socket(), m);

    if (e != -EAGAIN)
        return e;
    vuser_message_fini(m);
    page->mirrored = false;
    e = vuser_receive(kept_socket(), m);
    page->removed = m->header;
    return e;
}

/* As stop_queue() in vuser.c leaves the device. */
static void
keep_stop(const struct vuser_message *reply)
{
    struct vuser_message base = *reply;
    uint32_t queue = reply->body.state.index;

    base.header.request = VUSER_SET_VRING_BASE;
    put(slot_of(VUSER_SET_VRING_BASE, queue), &base);
    put(slot_of(VUSER_SET_VRING_KICK, queue), NULL);
    if (!is_started())
        put(slot_of(VUSER_SET_LOG_BASE, 0), NULL);
}

int
kept_commit(struct vuser_message *m, struct vuser_message *reply)
{
    uint32_t request = m->header.request;
    bool eventfd =
        request == VUSER_SET_VRING_KICK || request == VUSER_SET_VRING_CALL;
    uint32_t slot = slot_of(request, eventfd ? (uint32_t)m->body.number
                                             : m->body.state.index);
    int e;

    if (request == VUSER_GET_VRING_BASE)
        keep_stop(reply);
    else if (slot)
        put(slot, m);
    e = reply ? vuser_send_with_receipt(kept_socket(), reply, &page->reply) : 0;
    page->mirrored = attached;
    return e < 0 ? e : finish_message(m);
}

/* Without an in-flight record, a queue would go back to where it started. */
int
kept_replay(struct vuser *v)
{
    int e =
        is_started() && !has(VUSER_SET_INFLIGHT_FD, 0) ? -ENOTRECOVERABLE : 0;

    if (page->removed.request) /* see kept_receive */
        return -EPROTO;
    for (size_t i = STORE_CONNECTION + 1; i < STORE_SLOTS && e >= 0; i++) {
        struct vuser_message m;

        if (!store.slots[i].header.request)
            continue;
        e = vuser_message_copy(&m, &store.slots[i]);
        m.header.flags = VUSER_VERSION;
        if (e == 0)
            e = vuser_handle(v, &m);
        vuser_message_fini(&m);
    }
    return e < 0 ? e : 0;
}

/* ---- the connection ------------------------------------------------------ */

static bool
map_page(int fd)
{
    void *p =
        mmap(NULL, sizeof *page, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    page = p == MAP_FAILED ? NULL : p;
    if (page) /* a page fault would fail in a process that is being killed */
        mlock(page, sizeof *page);
    return page != NULL;
}

int
kept_take_socket(int fd)
{
    int shared = memfd_create("detour-connection", MFD_CLOEXEC);
    struct vuser_message m = {
        .header.request = FORMAT, .fds = {fd, shared}, .nfds = 2};

    if (shared < 0 || ftruncate(shared, sizeof *page) < 0 ||
        store_prepare(fd) < 0 || !map_page(shared)) {
        int e = -errno;

        vuser_message_fini(&m);
        return e;
    }
    page->mirrored = attached;
    put(STORE_CONNECTION, &m);
    return 0;
}

int
kept_socket(void)
{
    return store_socket(&store);
}

struct range_grant *
kept_grant(void)
{
    return &page->grant;
}

void
kept_end(void)
{
    if (kept_socket() >= 0)
        shutdown(kept_socket(), SHUT_RDWR);
    if (page)
        munmap(page, sizeof *page);
    page = NULL;
    put(STORE_CONNECTION, NULL);
}

/* ---- the keeper ---------------------------------------------------------- */

static bool
adopt(void)
{
    const struct vuser_message *c = &store.slots[STORE_CONNECTION];
    struct vuser_message m = {0};
    int e = 0;

    if (c->header.request != FORMAT || c->nfds != 2 || !map_page(c->fds[1]) ||
        !page->mirrored)
        return false;
    if (!page->reply.msg_len && !page->removed.request)
        return true;
    if (!page->removed.request)
        e = vuser_peek(kept_socket(), &m);
    vuser_message_fini(&m);
    return e == 0 && finish_message(&m) == 0;
}

static int
mirror(void)
{
    struct vuser_message clear = {.header.flags = STORE_CONNECTION};
    int e = vuser_send(keeper, &clear);

    if (e == 0)
        e = store_send_all(&store, keeper);
    page->mirrored = e == 0 && !page->removed.request; /* see kept_receive */
    return e;
}

void
kept_hear_keeper(void)
{
    int e = attached ? -ECONNRESET : 1;

    while (e > STORE_CONNECTION)
        e = store_receive(page ? NULL : &store, keeper);
    if (e == 0 && page)
        e = mirror();
    if (e < 0) {
        lose_keeper(e);
        if (!page) /* a part of its store may have come */
            store_take(&store, STORE_CONNECTION, NULL);
        return;
    }
    attached = true;
    if (!page && kept_socket() >= 0 && !adopt()) {
        log_warning("cannot resume the connection that detour-keeper holds: "
                    "the VM must reconnect");
        kept_end();
    }
}

int
kept_find_keeper(const char *path)
{
    char name[PATH_MAX + sizeof STORE_SUFFIX];
    int e;

    if (keeper >= 0)
        return keeper;
    snprintf(name, sizeof name, "%s" STORE_SUFFIX, path);
    keeper = unix_socket_connect(name);
    if (keeper < 0)
        keeper = -1;
    else if ((e = store_prepare(keeper)) < 0)
        lose_keeper(e);
    return keeper;
}

bool
kept_has_keeper(void)
{
    return attached;
}
