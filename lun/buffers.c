/* SPDX-License-Identifier: BSD-3-Clause */
/* Aligned buffers, kept for the next request. */
#include "lun/buffers.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/scoped.h"
#include "lun/arena.h"
#include "lun/lun.h"

static pthread_mutex_t shared_lock = PTHREAD_MUTEX_INITIALIZER;
static struct buffers shared; /* guarded by shared_lock */

static size_t
class_size(unsigned class)
{
    return (size_t)LUN_BUFFER_ALIGN << class;
}

static unsigned
class_of(size_t size)
{
    unsigned class = 0;

    while (class_size(class) < size)
        class++;
    return class;
}

static void *
take(struct buffers *s, unsigned class)
{
    void *buf = s->idle[class];

    if (buf) {
        memcpy(&s->idle[class], buf, sizeof(void *));
        s->kept -= class_size(class);
    }
    return buf;
}

static void *
take_other_size(struct buffers *s, unsigned class)
{
    for (unsigned other = 0; other < BUFFERS_CLASSES; other++)
        if (other != class && s->idle[other])
            return take(s, other);
    return nullptr;
}

/* Idle buffers of other sizes make way, or a past job's would stay for good.
 * returns: nullptr if buf is kept; else a buffer to free: buf, or one that has
 *          made way for another try */
static void *
lay(struct buffers *s, unsigned class, void *buf, size_t most)
{
    if (class_size(class) > most)
        return buf;
    if (class_size(class) > most - s->kept)
        return take_other_size(s, class) ?: buf;
    memcpy(buf, &s->idle[class], sizeof(void *));
    s->idle[class] = buf;
    s->kept += class_size(class);
    return nullptr;
}

void *
buffers_get(struct buffers *b, size_t size)
{
    unsigned class;
    void *buf;

    if (size > BUFFERS_MAX)
        return NULL;
    class = class_of(size);
    buf = size <= BUFFERS_SMALL ? take(b, class)
                                : LOCKED(&shared_lock, take(&shared, class));
    if (buf)
        return buf;
    if (posix_memalign(&buf, LUN_BUFFER_ALIGN, class_size(class)) != 0)
        return NULL;
    return buf;
}

void
buffers_put(struct buffers *b, void *buf, size_t size)
{
    while (buf) {
        unsigned class = class_of(size);
        void *surplus = size <= BUFFERS_SMALL
                            ? lay(b, class, buf, BUFFERS_KEPT)
                            : LOCKED(&shared_lock,
                                     lay(&shared, class, buf, BUFFERS_SHARED));

        if (!surplus)
            return;
        if (surplus == buf)
            buf = nullptr;
        free(surplus);
    }
}

void
buffers_free(void *buf)
{
    if (buf && !arena_return(buf))
        free(buf);
}

void
buffers_fini(struct buffers *b)
{
    for (unsigned class = 0; class < BUFFERS_CLASSES; class++) {
        void *buf;

        while ((buf = take(b, class)))
            free(buf);
    }
}
