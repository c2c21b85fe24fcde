/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads from a SCSI array whether its write cache is volatile. */
#include "lun/block/disks/cache.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/block/disks/disks_impl.h"
#include "lun/disk/disk.h"
#include "lun/disk/stack.h"
#include "lun/flushes.h"

constexpr uint64_t EVERY_MS = 60000;
constexpr uint64_t RETRY_MS = 500; /* doubles with each failure */
constexpr uint64_t LATE_MS = 3000; /* then another path is tried */
constexpr uint64_t WAIT_MS = 20;   /* or the keeper's next round collects it */
constexpr unsigned STUCK_MAX = 4;

/* One disk of each LUN that the device is made of. */
struct reading {
    struct device *device;
    struct block_slaves disks;
    bool is_volatile, lost_write;
};

int
block_cache_init(struct block *b)
{
    b->disks->cache.jobs = job_group_create(STUCK_MAX);
    return b->disks->cache.jobs ? 0 : -ENOMEM;
}

/* ---- a reading ----------------------------------------------------------- */

static int
read_disk(const struct device *d, const char *name)
{
    SCOPED_DISK disk = disk_at(d, 0);
    int err = strcmp(name, d->name) == 0 ? 0 : disk_open(&disk, name, O_RDONLY);

    return err ? -ENOLINK : disk_command(&disk, DISK_READ_CACHE, 0, 0);
}

/* Where the array has no such setting to show, Linux's copy must do. */
static int
work(void *arg)
{
    struct reading *r = arg;
    int err = 0;

    for (size_t i = 0; i < r->disks.n; i++) {
        int result = read_disk(r->device, r->disks.names[i]);

        if (result > 0)
            r->is_volatile = true;
        else if (result < 0 && result != -EOPNOTSUPP && result != -ENOTTY &&
                 result != -EPERM)
            err = result;
    }
    r->lost_write = sg_take_lost_write();
    return err;
}

static void
end(void *arg)
{
    device_put(((struct reading *)arg)->device);
}

static int
finish(struct block_cache *c, struct reading *r)
{
    int err = job_finish(c->reading, &(struct job){work, end, r, sizeof *r});

    c->reading = nullptr;
    return err;
}

void
block_cache_fini(struct block *b)
{
    struct block_cache *c = &b->disks->cache;

    if (c->reading)
        finish(c, &(struct reading){});
    job_group_destroy(c->jobs);
}

struct choice {
    struct block *b;
    struct block_slaves *disks;
    bool incomplete;
};

static void
choose_disk(const char *lun, void *opaque)
{
    struct choice *choice = opaque;
    struct block *b = choice->b;
    struct block_slaves paths = {.n = 1};

    if (sysfs_is_multipath(lun))
        paths.n = sysfs_slaves(lun, paths.names, LUN_PATH_MAX);
    else
        snprintf(paths.names[0], sizeof paths.names[0], "%s", lun);
    paths.n = MIN(paths.n, LUN_PATH_MAX);
    for (size_t i = 0; i < paths.n && choice->disks->n < LUN_PATH_MAX; i++) {
        const char *disk = paths.names[(b->disks->cache.turn + i) % paths.n];

        if (block_path_good(disk) && !block_has_given_up(b, disk) &&
            !block_same_avoids(b, disk)) {
            memcpy(choice->disks->names[choice->disks->n++], disk,
                   SYSFS_NAME_MAX);
            return;
        }
    }
    choice->incomplete = true;
}

/* ---- when ---------------------------------------------------------------- */

static bool
can_ask(const struct block *b)
{
    const struct device *d = b->device;

    return d && !b->brief && !d->file && !d->nvme && !d->no_commands;
}

void
block_cache_open_locked(struct block *b)
{
    b->disks->cache.changes++;
    b->disks->cache.due_ms = 0;
}

static bool
has_disk(struct block *b, const char *address)
{
    const struct block_slaves disks = block_all_disks(b);

    for (size_t i = 0; i < disks.n; i++)
        if (sysfs_has_address(disks.names[i], address))
            return true;
    return false;
}

/* A reset or power-on hides the announcement, but rarely comes with a change. */
void
block_cache_hear(struct block *b, const struct uevent *ev)
{
    bool announced = ev->kind == UEVENT_MODE;

    if ((!announced && ev->kind != UEVENT_VOLUME) || !has_disk(b, ev->name))
        return;
    pthread_mutex_lock(&b->lock);
    b->disks->cache.changes += announced;
    b->disks->cache.due_ms = 0;
    b->look_now = true;
    pthread_cond_broadcast(&b->moved);
    pthread_mutex_unlock(&b->lock);
    if (announced)
        block_changed(b);
}

static bool
is_due(struct block *b)
{
    struct block_cache *c = &b->disks->cache;

    SCOPED_LOCK(&b->lock);
    for (size_t i = 0; i < b->paths.n; i++) {
        const struct lun_path *p = &b->paths.paths[i];

        if (p->state == LUN_PATH_GOOD && p->since_ms > c->path_ms) {
            c->path_ms = p->since_ms;
            c->due_ms = 0;
        }
    }
    return can_ask(b) && !b->other && clock_ms() >= c->due_ms;
}

static void
start(struct block *b)
{
    struct block_cache *c = &b->disks->cache;
    struct reading r = {};
    struct choice choice = {.b = b, .disks = &r.disks};
    unsigned failures = sysfs_failures();

    stack_each_lun(b->device->name, choose_disk, &choice);
    if (choice.incomplete || sysfs_failures() != failures)
        return;
    c->sent_ms = clock_ms();
    LOCKED(&b->lock, c->covers = c->changes; c->due_ms = c->sent_ms + EVERY_MS);
    r.device = device_get(b->device);
    if (job_start(c->jobs, &(struct job){work, end, &r, sizeof r},
                  &c->reading) < 0)
        LOCKED(&b->lock, c->due_ms = 0);
}

static void
retry_later(struct block *b)
{
    struct block_cache *c = &b->disks->cache;
    uint64_t due_ms = clock_ms() + (RETRY_MS << MIN(c->failures, 7));

    c->failures++;
    c->turn++;
    LOCKED(&b->lock, c->due_ms = MIN(c->due_ms, due_ms));
}

static void
collect(struct block *b)
{
    struct block_cache *c = &b->disks->cache;
    struct reading r = {};
    int err = finish(c, &r);
    enum view_cache before;
    enum view_cache now;

    if (r.lost_write && block_enter(b)) {
        flushes_lose(lun_flushes(b->lun), -EREMOTEIO);
        block_leave(b);
    }
    if (err) {
        retry_later(b);
        return;
    }
    c->failures = 0;
    pthread_mutex_lock(&b->lock);
    before = block_cache_locked(b);
    c->known = c->covers;
    c->is_volatile = r.is_volatile;
    now = block_cache_locked(b);
    pthread_mutex_unlock(&b->lock);
    if (now == before)
        return;
    if (now == VIEW_CACHE_VOLATILE)
        log_warning("lun %s: the array has a volatile write cache of which "
                    "Linux does not know: sending flushes directly",
                    b->name);
    block_changed(b);
}

void
block_cache_tend(struct block *b)
{
    struct block_cache *c = &b->disks->cache;

    if (!c->reading && is_due(b))
        start(b);
    if (c->reading &&
        (job_wait(c->jobs, &c->reading, 1, c->sent_ms + WAIT_MS) == 0 ||
         clock_ms() >= c->sent_ms + LATE_MS))
        collect(b);
}

enum view_cache
block_cache_locked(const struct block *b)
{
    const struct block_cache *c = &b->disks->cache;

    if (c->is_volatile)
        return VIEW_CACHE_VOLATILE;
    if (b->facts.view.cache == VIEW_CACHE_NONE && c->known != c->changes &&
        can_ask(b))
        return VIEW_CACHE_UNKNOWN;
    return b->facts.view.cache;
}
