/* SPDX-License-Identifier: BSD-3-Clause */
/* Slots with messages and descriptors, and their way to another process. */
#include "plugin/vhost/store.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/time.h>
#include <unistd.h>

/* Slots that were never used are not written to, and so take no memory. */
static void
empty(struct vuser_message *slot)
{
    if (!slot->header.request)
        return;
    vuser_message_fini(slot);
    slot->header = (struct vuser_header){0};
}

void
store_take(struct store *s, uint32_t slot, struct vuser_message *m)
{
    empty(&s->slots[slot]);
    if (m) {
        s->slots[slot] = *m;
        m->nfds = 0;
    } else if (slot == STORE_CONNECTION) {
        for (size_t i = 0; i < STORE_SLOTS; i++)
            empty(&s->slots[i]);
    }
}

int
store_socket(const struct store *s)
{
    const struct vuser_message *m = &s->slots[STORE_CONNECTION];

    return m->nfds > 0 ? m->fds[0] : -1;
}

int
store_prepare(int socket)
{
    const struct timeval limit = {.tv_sec = STORE_WAIT_S};

    if (fcntl(socket, F_SETFL, 0) < 0 ||
        setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) < 0)
        return -errno;
    return 0;
}

int
store_send(const struct store *s, uint32_t slot, int socket)
{
    struct pollfd room = {.fd = socket, .events = POLLOUT};
    struct vuser_message m = s->slots[slot];

    m.header.flags = slot;
    if (TEMP_FAILURE_RETRY(poll(&room, 1, STORE_WAIT_S * 1000)) == 0)
        return -ETIMEDOUT;
    return vuser_send(socket, &m);
}

int
store_send_all(const struct store *s, int socket)
{
    int e = 0;

    for (uint32_t i = STORE_CONNECTION + 1; i < STORE_SLOTS && e == 0; i++)
        if (s->slots[i].header.request)
            e = store_send(s, i, socket);
    return e < 0 ? e : store_send(s, STORE_CONNECTION, socket);
}

int
store_receive(struct store *s, int socket)
{
    struct vuser_message m;
    int e = vuser_receive(socket, &m);

    if (e == 0 && m.header.flags >= STORE_SLOTS)
        e = -EPROTO;
    if (e == 0 && s)
        store_take(s, m.header.flags, m.header.request ? &m : NULL);
    vuser_message_fini(&m);
    return e < 0 ? e : (int)m.header.flags;
}
