/* SPDX-License-Identifier: BSD-3-Clause */
/* poll, epoll and eventfd. */
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include "tests/sim/os/file.h"

static int
events_of(struct file *f, int wanted)
{
    return f->type->events(f) & (wanted | POLLERR | POLLHUP);
}

static uint64_t
deadline_of(int timeout_ms)
{
    return timeout_ms < 0 ? NEVER : now + (uint64_t)timeout_ms * MS;
}

/* Even a call that does not wait takes time, so a busy loop ends. */
int
file_poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
    uint64_t until = deadline_of(timeout_ms);
    const void *files[WAIT_MAX];

    if (n > WAIT_MAX)
        abort();
    preempt();
    for (bool in_time = true;;) {
        size_t nfiles = 0;
        int ready = 0;

        for (struct pollfd *p = fds; p != fds + n; p++) {
            struct file *f = p->fd < 0 ? NULL : file_of(p->fd, NULL);

            p->revents = (short)(f           ? events_of(f, p->events)
                                 : p->fd < 0 ? 0
                                             : POLLNVAL);
            ready += p->revents != 0;
            if (f)
                files[nfiles++] = f;
        }
        if (ready || !in_time)
            return ready;
        in_time = wait_any(files, nfiles, until);
    }
}

REPLACE(int, poll, struct pollfd *fds, nfds_t n, int timeout_ms)
{
    return file_poll(fds, n, timeout_ms);
}

/* ---- eventfd ---- */

struct event {
    struct file file;
    bool readable;
};

static int
event_events(struct file *f)
{
    return ((struct event *)f)->readable ? POLLIN : 0;
}

static const struct file_type event_type = {.events = event_events};

int
event_create(void)
{
    return file_install(&NEW(struct event)->file, &event_type);
}

void
event_set(struct file *f, bool readable)
{
    ((struct event *)f)->readable = readable;
    if (readable)
        file_changed(f);
}

STUB(eventfd, event_create());

REPLACE(int, eventfd_write, int fd, eventfd_t value UNUSED)
{
    struct file *f = file_of(fd, &event_type);

    if (f)
        event_set(f, true);
    return f ? 0 : -1;
}

REPLACE(int, eventfd_read, int fd, eventfd_t *value)
{
    struct event *e = file_of(fd, &event_type);

    if (!e || !e->readable)
        return fail_with(e ? EAGAIN : EBADF);
    e->readable = false;
    *value = 1;
    return 0;
}

/* ---- epoll ---- */

struct epoll {
    struct file file;
    LIST_HEAD(, watch) watched;
};

struct watch {
    LIST_ENTRY(watch) of_file, of_epoll;
    struct epoll *epoll;
    struct file *file;
    struct epoll_event event;
    bool armed; /* false after an edge was reported */
};

void
file_changed(struct file *f)
{
    struct watch *w;

    wake(f);
    LIST_FOREACH(w, &f->watches, of_file) {
        w->armed = true;
        file_changed(&w->epoll->file);
    }
}

static void
remove_watch(struct watch *w)
{
    LIST_REMOVE(w, of_file);
    LIST_REMOVE(w, of_epoll);
    free(w);
}

void
file_unwatch(struct file *f)
{
    for (struct watch *next, *w = LIST_FIRST(&f->watches); w; w = next) {
        next = LIST_NEXT(w, of_file);
        remove_watch(w);
    }
}

static struct watch *
first_ready(struct epoll *e)
{
    struct watch *w;

    LIST_FOREACH(w, &e->watched, of_epoll)
        if (w->armed && events_of(w->file, (int)w->event.events))
            break;
    return w;
}

static int
epoll_events(struct file *f)
{
    return first_ready((struct epoll *)f) ? POLLIN : 0;
}

static void
epoll_release(struct file *f)
{
    struct epoll *e = (struct epoll *)f;

    for (struct watch *next, *w = LIST_FIRST(&e->watched); w; w = next) {
        next = LIST_NEXT(w, of_epoll);
        remove_watch(w);
    }
    free(e);
}

static const struct file_type epoll_type = {.events = epoll_events,
                                            .release = epoll_release};

STUB(epoll_create1, file_install(&NEW(struct epoll)->file, &epoll_type));

REPLACE(int, epoll_ctl, int epoll, int op, int fd, struct epoll_event *event)
{
    struct epoll *e = file_of(epoll, &epoll_type);
    struct file *f = file_of(fd, NULL);
    struct watch *w;

    if (!e || !f)
        return -1;
    LIST_FOREACH(w, &f->watches, of_file)
        if (w->epoll == e)
            break;
    if (!w != (op == EPOLL_CTL_ADD))
        return fail_with(w ? EEXIST : ENOENT);
    if (w)
        remove_watch(w);
    if (op == EPOLL_CTL_DEL)
        return 0;
    w = NEW(struct watch);
    *w = (struct watch){.epoll = e, .file = f, .event = *event, .armed = true};
    LIST_INSERT_HEAD(&f->watches, w, of_file);
    LIST_INSERT_HEAD(&e->watched, w, of_epoll);
    file_changed(&e->file);
    return 0;
}

REPLACE(int, epoll_wait, int epoll, struct epoll_event *events, int max UNUSED,
        int timeout_ms)
{
    struct epoll *e = file_of(epoll, &epoll_type);
    uint64_t until = deadline_of(timeout_ms);
    struct watch *w;

    if (!e)
        return -1;
    while (!(w = first_ready(e)))
        if (!wait_on(e, until))
            return 0;
    events->data = w->event.data;
    events->events = (uint32_t)events_of(w->file, (int)w->event.events);
    w->armed = !(w->event.events & EPOLLET);
    return 1;
}
