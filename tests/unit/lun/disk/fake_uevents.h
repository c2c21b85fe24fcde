/* SPDX-License-Identifier: BSD-3-Clause */
/* The kernel's events, as a test tells them. */
#ifndef DETOUR_TESTS_FAKE_UEVENTS_H
#define DETOUR_TESTS_FAKE_UEVENTS_H

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>

#include "lun/disk/uevent.h"
#include "tests/unit/lun/lun_fixture.h"

#define EVENTS_MAX 16

static struct {
    pthread_mutex_t lock;
    int fd; /* readable while there are some */
    /* guarded by lock */
    struct uevent events[EVENTS_MAX];
    size_t n;
    bool lost, refused;
} heard = {.lock = PTHREAD_MUTEX_INITIALIZER, .fd = -1};

struct uevents *__wrap_uevents_open(void);
void __wrap_uevents_close(struct uevents *u);
int __wrap_uevents_fd(struct uevents *u);
int __wrap_uevents_next(struct uevents *u, struct uevent *ev);

struct uevents *
__wrap_uevents_open(void)
{
    errno = EPERM;
    return heard.refused ? NULL : (struct uevents *)&heard;
}

void
__wrap_uevents_close(struct uevents *u)
{
    (void)u;
}

int
__wrap_uevents_fd(struct uevents *u)
{
    (void)u;
    return heard.fd;
}

int
__wrap_uevents_next(struct uevents *u, struct uevent *ev)
{
    eventfd_t value;
    int got = 0;

    (void)u;
    pthread_mutex_lock(&heard.lock);
    if (heard.lost) {
        heard.lost = false;
        got = -ENOBUFS;
    } else if (heard.n > 0) {
        *ev = heard.events[0];
        memmove(heard.events, heard.events + 1, --heard.n * sizeof *ev);
        got = 1;
    } else {
        eventfd_read(heard.fd, &value);
    }
    pthread_mutex_unlock(&heard.lock);
    return got;
}

static inline void
tell(enum uevent_kind what, const char *name, const char *path)
{
    struct uevent ev = {.kind = what};

    snprintf(ev.name, sizeof ev.name, "%s", name);
    snprintf(ev.path, sizeof ev.path, "%s", path);
    pthread_mutex_lock(&heard.lock);
    assert_true(heard.n < EVENTS_MAX);
    heard.events[heard.n++] = ev;
    pthread_mutex_unlock(&heard.lock);
    eventfd_write(heard.fd, 1);
}

static inline void
lose_events(void)
{
    pthread_mutex_lock(&heard.lock);
    heard.lost = true;
    pthread_mutex_unlock(&heard.lock);
    eventfd_write(heard.fd, 1);
}

static inline void
fake_uevents_start(void)
{
    heard.fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    heard.n = 0;
    heard.lost = heard.refused = false;
}

#endif
