/* SPDX-License-Identifier: BSD-3-Clause */
/* The kernel's events, in place of libudev. */
#include "tests/sim/san/device.h"

struct uevents {
    struct file file;
    LIST_ENTRY(uevents) entry;
    int fd;
    unsigned sent, taken;
    struct uevent events[16];
};

static LIST_HEAD(, uevents) listeners[HOSTS_MAX];

void
uevent_send(const struct path *p, unsigned lun, enum uevent_kind kind)
{
    struct uevent e = {.kind = kind};
    struct uevents *u;

    if (p->side == CONTROL)
        return;
    snprintf(e.name, sizeof e.name, "%s", map_name(lun));
    e.connected = kind == UEVENT_NVME;
    if (e.connected)
        snprintf(e.name, sizeof e.name, "nvme%u", p->index);
    if (kind == UEVENT_VOLUME)
        snprintf(e.name, sizeof e.name, "%u:0:0:%u", p->index, lun + 1);
    snprintf(e.path, sizeof e.path, "8:%u", minor(path_dev(p, lun)));
    p->host->view.uevents++;
    LIST_FOREACH(u, &listeners[p->host->index], entry) {
        u->events[u->sent++ % COUNT(u->events)] = e;
        file_changed(&u->file);
    }
}

static int
listener_events(struct file *f)
{
    const struct uevents *u = (struct uevents *)f;

    return u->taken < u->sent ? POLLIN : 0;
}

static void
listener_release(struct file *f)
{
    LIST_REMOVE((struct uevents *)f, entry);
    free(f);
}

REPLACE(struct uevents *, uevents_open, void)
{
    static const struct file_type type = {.events = listener_events,
                                          .release = listener_release};
    struct uevents *u = NEW(struct uevents);

    u->fd = file_install(&u->file, &type);
    LIST_INSERT_HEAD(&listeners[current->host->index], u, entry);
    return u;
}

REPLACE(void, uevents_close, struct uevents *u)
{
    if (u)
        file_close(u->fd);
}

REPLACE(int, uevents_fd, struct uevents *u)
{
    return u->fd;
}

REPLACE(int, uevents_next, struct uevents *u, struct uevent *e)
{
    if (u->sent - u->taken > COUNT(u->events)) {
        u->taken = u->sent;
        return -ENOBUFS;
    }
    if (u->taken == u->sent)
        return 0;
    *e = u->events[u->taken++ % COUNT(u->events)];
    return 1;
}
