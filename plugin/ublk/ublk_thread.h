/* SPDX-License-Identifier: BSD-3-Clause */
/* One of the threads that serve a ublk device.  It has some of the tags of the
 * device's one queue, a ring for their commands, and an event loop.
 *
 * plugin/ublk/ublk.c starts the threads, and makes the calls below in their order. */
#ifndef DETOUR_PLUGIN_UBLK_THREAD_H
#define DETOUR_PLUGIN_UBLK_THREAD_H

#include <stdatomic.h>

#include "plugin/ublk/ublk.h"
#include "plugin/ublk/ublk_pool.h"

/* Bytes.  Each request of a deep device can have a buffer of this size. */
#define UBLK_SMALL_IO (UBLK_POOL_MOST / UBLK_DEEP)

struct ublk_thread;

/* What the threads share.  Fixed while they run, except for the atomics. */
struct ublk_queue {
    struct ublk_device device;
    struct ublk_thread *threads[CONFIG_UBLK_THREADS_MAX];
    unsigned nthreads;
    /* One for the device: any thread's flush must report any thread's loss. */
    struct flush_client *client;
    int fd;                           /* of /dev/ublkcN, or -1 */
    const struct ublk_request *asked; /* mapped from fd, by tag; or NULL */
    size_t asked_size;
    atomic_uint rings;         /* whoever closes the last one closes fd too */
    _Atomic uint64_t barriers; /* how many were requested */
};

/* ublk_thread_create - the state and the buffers of thread number index.
 *
 * errors:  NULL: no memory */
struct ublk_thread *ublk_thread_create(struct ublk_queue *q, unsigned index);

/* These four are called by that thread.  Errors are -errno.
 *
 * ublk_thread_prepare - create the ring.  The driver learns nothing of it.
 * ublk_thread_fetch - claim the tags, in one system call.  Needs fd.
 * ublk_thread_run - serve until ublk_thread_stop, or until the device ends.
 * ublk_thread_leave - close the ring, if there is one. */
int ublk_thread_prepare(struct ublk_thread *t);
int ublk_thread_fetch(struct ublk_thread *t);
void ublk_thread_run(struct ublk_thread *t);
void ublk_thread_leave(struct ublk_thread *t);

/* ublk_thread_stop - as front_stop.  threads: any */
void ublk_thread_stop(struct ublk_thread *t);

/* ublk_thread_destroy - after all threads of the queue have left.  NULL is fine. */
void ublk_thread_destroy(struct ublk_thread *t);

#endif
