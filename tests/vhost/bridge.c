/* SPDX-License-Identifier: BSD-3-Clause */
/* An nbdkit plugin that is a VM with a vhost-user-blk disk, so that the lab's
 * NBD clients can be its guest: nbdkit -U SOCKET THIS vhost=PATH.
 *
 * The VM boots with the first NBD connection.  It is killed when the last one
 * closes, or when a client leaves with a request in flight.  Meanwhile it
 * reconnects as QEMU does, and requests wait. */
#define NBDKIT_API_VERSION 2
#define THREAD_MODEL       NBDKIT_THREAD_MODEL_PARALLEL

#include <nbdkit-plugin.h>

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <time.h>

#include "tests/vhost/driver.h"

#define LOOK_MS 50

enum {
    FREE = -1,
    BUSY = -2, /* else the request's status */
};

static const char *path;
static pthread_mutex_t life = PTHREAD_MUTEX_INITIALIZER; /* boot and halt */
static unsigned connections;
static pthread_t reaper;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t moved = PTHREAD_COND_INITIALIZER;
/* guarded by lock */
static struct driver vm;
static bool killed;
static int slots[DRIVER_SLOTS];

static void *
reap(void *unused)
{
    pthread_mutex_lock(&lock);
    while (!killed) {
        struct pollfd fds[] = {{vm.socket, POLLIN, 0}, {vm.call, POLLIN, 0}};
        uint8_t status;
        eventfd_t n;

        pthread_mutex_unlock(&lock);
        poll(fds, 2, LOOK_MS);
        pthread_mutex_lock(&lock);
        if (fds[1].revents)
            eventfd_read(vm.call, &n);
        /* Only after an interrupt, so that a lost one is noticed. */
        for (int slot;
             fds[1].revents && (slot = driver_reap(&vm, &status)) >= 0;) {
            if (slots[slot] != BUSY) /* completed twice */
                abort();
            slots[slot] = status;
        }
        if (!killed && (fds[0].revents || vm.socket < 0))
            driver_connect(&vm, path);
        pthread_cond_broadcast(&moved);
    }
    pthread_mutex_unlock(&lock);
    return unused;
}

/* returns: false: the VM was killed */
static bool
wait_locked(void)
{
    if (!killed)
        pthread_cond_wait(&moved, &lock);
    if (!killed && nbdkit_nanosleep(0, 0) < 0) {
        killed = true;
        shutdown(vm.socket, SHUT_RDWR);
    }
    return !killed;
}

static void
bridge_close(void *handle)
{
    (void)handle;
    pthread_mutex_lock(&life);
    if (--connections == 0) {
        pthread_mutex_lock(&lock);
        killed = true;
        eventfd_write(vm.call, 1);
        pthread_mutex_unlock(&lock);
        pthread_join(reaper, NULL);
        driver_fini(&vm);
    }
    pthread_mutex_unlock(&life);
}

static void *
bridge_open(int readonly)
{
    bool up;

    (void)readonly;
    pthread_mutex_lock(&life);
    pthread_mutex_lock(&lock);
    if (connections++ == 0) {
        killed = false;
        for (size_t i = 0; i < DRIVER_SLOTS; i++)
            slots[i] = FREE;
        if (driver_init(&vm, DRIVER_QUEUES) < 0 ||
            pthread_create(&reaper, NULL, reap, NULL) != 0)
            abort();
    }
    pthread_mutex_unlock(&life);
    while (vm.config.capacity == 0 && wait_locked())
        ;
    up = !killed;
    pthread_mutex_unlock(&lock);
    if (!up)
        bridge_close(NULL);
    return up ? NBDKIT_HANDLE_NOT_NEEDED : NULL;
}

static unsigned
free_slot(void)
{
    unsigned slot = 0;

    while (slot < DRIVER_SLOTS && slots[slot] != FREE)
        slot++;
    return slot;
}

/* from, to: the data to send or to receive, or NULL */
static int
request(uint32_t type, uint64_t offset, uint32_t bytes, const void *from,
        void *to)
{
    int status = BUSY;
    unsigned slot;

    pthread_mutex_lock(&lock);
    while ((slot = free_slot()) == DRIVER_SLOTS && wait_locked())
        ;
    if (!killed && slot < DRIVER_SLOTS) {
        slots[slot] = BUSY;
        if (from)
            memcpy(driver_data(&vm, slot), from, bytes);
        driver_offer(&vm, slot, type, offset, bytes);
        driver_kick(&vm);
        while ((status = slots[slot]) == BUSY && wait_locked())
            ;
        if (to)
            memcpy(to, driver_data(&vm, slot), bytes);
        if (status != BUSY)
            slots[slot] = FREE;
        pthread_cond_broadcast(&moved);
    }
    pthread_mutex_unlock(&lock);
    nbdkit_set_error(status == BUSY ? ESHUTDOWN : EIO);
    return status == VIRTIO_BLK_S_OK ? 0 : -1;
}

static int
transfer(const char *from, char *to, uint32_t count, uint64_t offset)
{
    int e = 0;

    for (uint32_t at = 0; at < count && e == 0; at += DRIVER_SLOT_BYTES)
        e = request(from ? VIRTIO_BLK_T_OUT : VIRTIO_BLK_T_IN, offset + at,
                    count - at < DRIVER_SLOT_BYTES ? count - at
                                                   : DRIVER_SLOT_BYTES,
                    from ? from + at : NULL, to ? to + at : NULL);
    return e;
}

static int
bridge_pread(void *handle, void *buf, uint32_t count, uint64_t offset,
             uint32_t flags)
{
    (void)handle, (void)flags;
    return transfer(NULL, buf, count, offset);
}

static int
bridge_pwrite(void *handle, const void *buf, uint32_t count, uint64_t offset,
              uint32_t flags)
{
    (void)handle, (void)flags;
    return transfer(buf, NULL, count, offset);
}

static int
bridge_flush(void *handle, uint32_t flags)
{
    (void)handle, (void)flags;
    return request(VIRTIO_BLK_T_FLUSH, 0, 0, NULL, NULL);
}

static int
bridge_trim(void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
    const struct virtio_blk_discard_write_zeroes r = {offset / 512, count / 512,
                                                      0};

    (void)handle, (void)flags;
    return request(VIRTIO_BLK_T_DISCARD, 0, sizeof r, &r, NULL);
}

static int
bridge_zero(void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
    const struct virtio_blk_discard_write_zeroes r = {
        offset / 512, count / 512, flags & NBDKIT_FLAG_MAY_TRIM ? 1 : 0};

    (void)handle;
    return request(VIRTIO_BLK_T_WRITE_ZEROES, 0, sizeof r, &r, NULL);
}

static int64_t
bridge_get_size(void *handle)
{
    (void)handle;
    return (int64_t)vm.config.capacity * 512;
}

static int
bridge_block_size(void *handle, uint32_t *minimum, uint32_t *preferred,
                  uint32_t *maximum)
{
    (void)handle;
    *minimum = vm.config.blk_size;
    *preferred = *minimum < 4096 ? 4096 : *minimum;
    *maximum = 32U << 20;
    return 0;
}

static int
bridge_can_multi_conn(void *handle)
{
    (void)handle;
    return 1;
}

static int
bridge_config(const char *key, const char *value)
{
    path = value;
    return strcmp(key, "vhost") == 0 ? 0 : -1;
}

static struct nbdkit_plugin plugin = {
    .name = "vhost",
    .config = bridge_config,
    .open = bridge_open,
    .close = bridge_close,
    .get_size = bridge_get_size,
    .block_size = bridge_block_size,
    .can_multi_conn = bridge_can_multi_conn,
    .pread = bridge_pread,
    .pwrite = bridge_pwrite,
    .flush = bridge_flush,
    .trim = bridge_trim,
    .zero = bridge_zero,
};

/* The macro makes it without one. */
struct nbdkit_plugin *plugin_init(void);

NBDKIT_REGISTER_PLUGIN(plugin)
