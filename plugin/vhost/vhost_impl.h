/* SPDX-License-Identifier: BSD-3-Clause */
/* What the threads of the vhost-user disk share, for vhost*.c only.
 *
 * vhost.c answers the VM's process.  Its thread waits for the LUN only to look
 * up the range (vhost_disk.c) and to stop a queue.  vhost_requests.c runs the
 * guest's requests on an event loop.  A third thread watches the partition
 * table. */
#ifndef DETOUR_PLUGIN_VHOST_IMPL_H
#define DETOUR_PLUGIN_VHOST_IMPL_H

#include <pthread.h>

#include "plugin/front/front.h"
#include "plugin/vhost/vhost.h"
#include "plugin/vhost/vuser.h"

/* A connection.  The event loop frees it when it is closed and has no jobs. */
struct vhost_vm {
    LIST_ENTRY(vhost_vm) entry;
    int fd; /* kept_socket(); -1: closed */
    int64_t pid;
    bool gone; /* the guest's memory must not be touched for it any more */
    struct flush_client *client; /* NULL until the event loop has seen it */
    unsigned jobs;
};

struct vhost {
    /* fixed after vhost_start */
    struct vhost_options opt;
    int epoll; /* edges: kicks, the bell, and the end of the connection */
    int bell;  /* an eventfd that wakes the event loop */
    struct front front;

    pthread_mutex_t turnstile; /* a busy event loop cannot keep the lock */
    pthread_mutex_t lock;
    pthread_cond_t moved; /* a queue may have become idle, or a thread ended */
    /* guarded by lock */
    struct vblk_disk disk;   /* its size is 0 until the socket exists */
    unsigned partition;      /* the disk's number in the table, or 0 */
    bool grows;              /* the disk ends where the LUN does */
    const char *range_error; /* of the last look-up, or NULL */
    int64_t absent_pid; /* a predecessor's VM that has not reconnected, or 0 */
    unsigned without_space; /* writes that wait because the LUN is full */
    struct vhost_vm *vm;    /* the open connection, or NULL */
    struct vuser device;    /* of that */
    LIST_HEAD(, vhost_vm) vms;
};

extern struct vhost vhost;

static inline void
vhost_lock(void)
{
    pthread_mutex_lock(&vhost.turnstile);
    pthread_mutex_lock(&vhost.lock);
    pthread_mutex_unlock(&vhost.turnstile);
}

static inline void
vhost_unlock(void)
{
    pthread_mutex_unlock(&vhost.lock);
}

/* vhost_is_gone - has vm closed its connection, or have we?  Asks the kernel.
 * The lock must be held. */
bool vhost_is_gone(struct vhost_vm *vm);

/* vhost_give_up - log why, and exit. */
_Noreturn void vhost_give_up(const char *why);

/* The functions of vhost_disk.c are for the thread of vhost.c, without the
 * lock.  Those that look up the range may wait for a route.
 * errors:  -ESHUTDOWN; -ENXIO see vhost.range_error */

/* vhost_disk_is_reachable - false: a look-up would wait for a route. */
bool vhost_disk_is_reachable(void);

/* vhost_disk_locate - look up the range while no VM has the disk. */
int vhost_disk_locate(void);

/* vhost_disk_grant - look up the range for process pid, and note it in g.  If g
 * has a range already, the disk keeps those blocks and can only grow. */
int vhost_disk_grant(struct range_grant *g, int64_t pid);

/* vhost_disk_release - that process has disconnected, and loses its grant. */
void vhost_disk_release(int64_t pid);

/* vhost_disk_tend - call it every second, with the VM's grant or NULL. */
void vhost_disk_tend(struct range_grant *g);

/* vhost_disk_watch - note in vhost.range_error whether the partition table still
 * gives the VM its blocks.  If not, it would get others when it migrates.
 * threads: one of its own, because QEMU's messages must not wait for the LUN */
void vhost_disk_watch(void);

/* vhost_serve_requests - run the event loop until front_stop. */
void vhost_serve_requests(void);

#endif
