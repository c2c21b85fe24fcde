/* SPDX-License-Identifier: BSD-3-Clause */
/* The file is an array of slots, and lasts for one boot. */
#include "lun/keys/pending.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/file/slots.h"
#include "common/scoped.h"
#include "lun/keys/boot_mark.h"

constexpr size_t SLOTS = 256;
constexpr size_t FILE_BYTES = SLOTS * sizeof(struct pending_slot);
/* A plugin that restarts has dealt with a younger write. */
constexpr uint64_t YOUNG_MS = 5000;

/* A copy of the file, and where it belongs. */
struct table {
    const struct config *config;
    const char *lun;
    char *missing; /* for find_missing */
    struct pending_slot slots[SLOTS];
};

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
find_slot(struct pending_slot *slots, const char *client)
{
    uint64_t id = id_of(client);

    for (size_t i = 0; i < SLOTS; i++)
        if (slots[i].id == id)
            return &slots[i];
    return nullptr;
}

static struct pending_slot *
take_slot(struct pending_slot *slots, const char *client)
{
    for (size_t i = 0; i < SLOTS; i++) {
        uint64_t unused = 0;

        if (atomic_compare_exchange_strong(&slots[i].id, &unused,
                                           id_of(client))) {
            snprintf(slots[i].client, PENDING_NAME_MAX, "%s", client);
            return &slots[i];
        }
    }
    return nullptr;
}

/* Only a plugin has a state file, and it locks that file while it runs.
 * returns: a descriptor, or -1 and errno */
static int
open_state(const struct config *c, const char *lun, const char *client)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/%s.%s", c->statedir, lun, client);
    return shared_open(path, O_RDONLY, 0);
}

static int
enter_unknown(void *opaque, const char *process)
{
    struct table *t = opaque;
    SCOPED_FD state = open_state(t->config, t->lun, process);
    struct pending_slot *slot;

    if (state < 0 && errno == ENOENT)
        return 0;
    slot = take_slot(t->slots, process);
    if (!slot)
        return -EUSERS;
    slot->since_ms = PENDING_UNKNOWN;
    return 0;
}

/* All pages are written, because a store to one without space would raise SIGBUS. */
static int
create(const char *path, const struct config *c, const char *lun)
{
    struct table t = {.config = c, .lun = lun};
    struct draft d;
    int err = draft_begin(&d, path, 0600);

    if (!err)
        err = boot_mark_each_current(c->statedir, lun, enter_unknown, &t);
    if (!err && pwrite(d.fd, t.slots, FILE_BYTES, 0) != (ssize_t)FILE_BYTES)
        err = -ENOSPC;
    return draft_end(&d, err, DRAFT_IF_ABSENT);
}

/* returns: a descriptor, or -errno */
static int
open_file(const struct config *c, const char *lun, int flags)
{
    char path[PATH_MAX];
    int err = slots_path(path, c->rundir, lun, "pending");
    struct stat st;
    int fd;

    if (!err && lstat(path, &st) == 0 && st.st_size < (off_t)FILE_BYTES)
        unlink(path);
    if (!err && access(path, F_OK) < 0)
        err = create(path, c, lun);
    if (err)
        return err;
    fd = shared_open(path, flags, 0);
    return fd < 0 ? -errno : fd;
}

static int
map_file(struct pending *p, const struct config *c, const char *lun)
{
    SCOPED_FD fd = open_file(c, lun, O_RDWR);
    struct stat st;
    void *map;

    *p = (struct pending){};
    if (fd < 0)
        return fd;
    if (fstat(fd, &st) < 0)
        return -errno;
    map = mmap(nullptr, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED)
        return -errno;
    *p = (struct pending){.slots = map, .inode = st.st_ino};
    return 0;
}

int
pending_open(struct pending *p, const struct config *c, const char *lun,
             const char *client)
{
    int err = map_file(p, c, lun);

    if (err)
        return err;
    p->own = find_slot(p->slots, client) ?: take_slot(p->slots, client);
    if (p->own && p->own->since_ms == PENDING_STOPPED)
        p->own->since_ms = PENDING_UNKNOWN;
    if (p->own)
        return 0;
    pending_close(p);
    return -EUSERS;
}

bool
pending_is_visible(const struct pending *p, const struct config *c,
                   const char *lun)
{
    char path[PATH_MAX];
    struct stat st;

    return p->own && slots_path(path, c->rundir, lun, "pending") == 0 &&
           lstat(path, &st) == 0 && st.st_ino == p->inode;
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

static bool
read_table(struct table *t)
{
    SCOPED_FD fd = open_file(t->config, t->lun, O_RDONLY);

    return fd >= 0 && pread(fd, t->slots, FILE_BYTES, 0) == (ssize_t)FILE_BYTES;
}

static void
copy_name(char client[PENDING_NAME_MAX], const char *name)
{
    snprintf(client, PENDING_NAME_MAX, "%.*s", (int)PENDING_NAME_MAX - 1, name);
}

uint64_t
pending_oldest(const struct config *c, const char *lun,
               char client[PENDING_NAME_MAX])
{
    struct table t = {.config = c, .lun = lun};
    uint64_t oldest_ms = 0;

    copy_name(client, "unknown");
    if (!read_table(&t))
        return PENDING_UNKNOWN;
    for (size_t i = 0; i < SLOTS; i++) {
        uint64_t since_ms = t.slots[i].since_ms;

        if (!since_ms || (oldest_ms && oldest_ms <= since_ms))
            continue;
        oldest_ms = since_ms;
        copy_name(client, t.slots[i].client);
    }
    return oldest_ms;
}

/* A plugin takes its slot before it sets its mark, and may have done both since the
 * table was read. */
static int
find_missing(void *opaque, const char *process)
{
    struct table *t = opaque;
    SCOPED_FD state = -1;

    if (find_slot(t->slots, process))
        return 0;
    state = open_state(t->config, t->lun, process);
    if (state < 0 ? errno == ENOENT : flock(state, LOCK_SH | LOCK_NB) == 0)
        return 0;
    copy_name(t->missing, process);
    return !read_table(t) || !find_slot(t->slots, process);
}

bool
pending_lacks_plugin(const struct config *c, const char *lun,
                     char client[PENDING_NAME_MAX])
{
    struct table t = {.config = c, .lun = lun, .missing = client};

    return !read_table(&t) ||
           boot_mark_each_current(c->statedir, lun, find_missing, &t) != 0;
}

static bool
is_old(uint64_t since_ms)
{
    return since_ms && since_ms + YOUNG_MS < clock_real_ms();
}

/* returns: whether the slot has changed */
static bool
tend_slot(const struct config *c, const char *lun, struct pending_slot *slot,
          bool fenced, char stopped[PENDING_NAME_MAX])
{
    char client[PENDING_NAME_MAX];
    SCOPED_FD state = -1;
    bool was_marked;

    copy_name(client, slot->client);
    if (!is_old(slot->since_ms) || id_of(client) != slot->id)
        return false;
    state = open_state(c, lun, client);
    if (state < 0 || flock(state, LOCK_SH | LOCK_NB) < 0 || !slot->since_ms ||
        id_of(client) != slot->id)
        return false;
    was_marked = slot->since_ms == PENDING_STOPPED;
    if (was_marked && fenced) {
        slot->since_ms = 0;
        slot->id = 0;
        return true;
    }
    slot->since_ms = PENDING_STOPPED;
    copy_name(stopped, client);
    return !was_marked;
}

bool
pending_find_stopped(const struct config *c, const char *lun, bool fenced,
                     char client[PENDING_NAME_MAX])
{
    bool any_is_old = is_old(pending_oldest(c, lun, client));
    bool changed = false;
    struct pending p;

    client[0] = '\0';
    if (!any_is_old || map_file(&p, c, lun) < 0)
        return false;
    for (size_t i = 0; i < SLOTS; i++)
        changed |= tend_slot(c, lun, &p.slots[i], fenced, client);
    pending_close(&p);
    return changed;
}
