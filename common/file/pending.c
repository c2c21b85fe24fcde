/* SPDX-License-Identifier: BSD-3-Clause */
/* The file is an array of slots, and lasts for one boot. */
#include "common/file/pending.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/file/slots.h"
#include "common/scoped.h"

constexpr size_t SLOTS = 256;
constexpr size_t FILE_BYTES = SLOTS * sizeof(struct pending_slot);
constexpr size_t PAGE_BYTES = 4096; /* the smallest */

static_assert(PAGE_BYTES % sizeof(struct pending_slot) == 0);

/* returns: a descriptor, or -errno */
static int
open_file(const char *rundir, const char *lun, int flags)
{
    char path[PATH_MAX];
    int fd = slots_path(path, rundir, lun, "pending");

    if (fd < 0)
        return fd;
    fd = shared_open(path, flags, 0600);
    return fd < 0 ? -errno : fd;
}

/* A store to a page without space would raise SIGBUS.  The last byte of a page ends
 * a name, so it is 0 already. */
static int
allocate(int fd)
{
    for (size_t end = FILE_BYTES; end > 0; end -= PAGE_BYTES)
        if (pwrite(fd, "", 1, (off_t)end - 1) < 0)
            return -errno;
    return 0;
}

/* FNV-1a, made odd so that it is never 0. */
static uint64_t
id_of(const char *client)
{
    uint64_t id = UINT64_C(0xCBF29CE484222325);

    for (const char *c = client; *c; c++)
        id = (id ^ (unsigned char)*c) * UINT64_C(0x100000001B3);
    return id | 1;
}

static struct pending_slot *
take_slot(struct pending_slot *slots, const char *client)
{
    uint64_t id = id_of(client);

    for (size_t i = 0; i < SLOTS; i++)
        if (slots[i].id == id)
            return &slots[i];
    for (size_t i = 0; i < SLOTS; i++) {
        uint64_t unused = 0;

        if (atomic_compare_exchange_strong(&slots[i].id, &unused, id)) {
            snprintf(slots[i].client, PENDING_NAME_MAX, "%s", client);
            return &slots[i];
        }
    }
    return nullptr;
}

int
pending_open(struct pending *p, const char *rundir, const char *lun,
             const char *client)
{
    SCOPED_FD fd = open_file(rundir, lun, O_RDWR | O_CREAT);
    int err = fd < 0 ? fd : allocate(fd);
    void *map;

    *p = (struct pending){};
    if (err)
        return err;
    map = mmap(nullptr, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED)
        return -errno;
    p->slots = map;
    p->own = take_slot(p->slots, client);
    if (p->own)
        return 0;
    pending_close(p);
    return -EUSERS;
}

void
pending_close(struct pending *p)
{
    if (p->own && !p->own->since_ms)
        p->own->id = 0;
    if (p->slots)
        munmap(p->slots, FILE_BYTES);
    *p = (struct pending){};
}

uint64_t
pending_oldest(const char *rundir, const char *lun,
               char client[PENDING_NAME_MAX])
{
    SCOPED_FD fd = open_file(rundir, lun, O_RDONLY);
    struct pending_slot slots[SLOTS];
    ssize_t n = fd < 0 ? -1 : pread(fd, slots, sizeof slots, 0);
    uint64_t oldest_ms = 0;

    snprintf(client, PENDING_NAME_MAX, "unknown");
    if (n < 0)
        return fd == -ENOENT ? 0 : 1;
    for (size_t i = 0; i < (size_t)n / sizeof *slots; i++) {
        uint64_t since_ms = slots[i].since_ms;

        if (!since_ms || (oldest_ms && oldest_ms <= since_ms))
            continue;
        oldest_ms = since_ms;
        memcpy(client, slots[i].client, PENDING_NAME_MAX - 1);
        client[PENDING_NAME_MAX - 1] = '\0';
    }
    return oldest_ms;
}
