/* SPDX-License-Identifier: BSD-3-Clause */
/* The paths below a block device, put together from all who know of them. */
#include <errno.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "lun/block/disks/disks_impl.h"
#include "lun/disk/dm.h"
#include "lun/disk/multipathd.h"
#include "lun/disk/nvme.h"

/* What the SCSI layer (device/state: running, offline, transport-offline,
 * blocked, ...) or NVMe (live, connecting, ...) thinks of a path.  sysfs is
 * memory: reading it does not touch the device. */
static enum lun_path_state
path_state(const char *name, char *why, size_t len)
{
    if (sysfs_read(name, "device/state", why, len) < 0 || !*why)
        return LUN_PATH_UNKNOWN;
    return strcmp(why, "running") == 0 || strcmp(why, "live") == 0
               ? LUN_PATH_GOOD
               : LUN_PATH_FAILED;
}

bool
block_slaves_has(const struct block_slaves *s, const char *name)
{
    for (size_t i = 0; i < s->n; i++)
        if (strcmp(s->names[i], name) == 0)
            return true;
    return false;
}

bool
block_path_good(const char *name)
{
    char why[64], size[32];
    unsigned failures = sysfs_failures();
    enum lun_path_state state = path_state(name, why, sizeof why);

    /* NVMe's own multipath tells none, as long as there is a device */
    return state == LUN_PATH_GOOD ||
           (state == LUN_PATH_UNKNOWN && sysfs_failures() == failures &&
            !sysfs_read(name, "size", size, 32));
}

bool
block_has_given_up(struct block *b, const char *disk)
{
    const struct lun_path *p;

    SCOPED_LOCK(&b->lock);
    p = path_set_find(&b->paths, disk);
    return p && p->given_up;
}

bool
block_same_avoids(struct block *b, const char *disk)
{
    const struct doubt *d;

    SCOPED_LOCK(&b->lock);
    d = doubt_find(&b->disks->doubts, disk);
    return d && (d->other || (d->reported && !d->holds));
}

bool
block_good_disks(struct block *b, const struct device *d,
                 struct block_slaves *good)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    unsigned failures = sysfs_failures();
    size_t n = sysfs_disks(d->name, disks, LUN_PATH_MAX);
    size_t some = n < LUN_PATH_MAX ? n : LUN_PATH_MAX;
    char uuid[160];

    good->n = 0;
    for (size_t i = 0; i < some; i++)
        if (block_path_good(disks[i]) && !block_has_given_up(b, disks[i]) &&
            !block_same_avoids(b, disks[i]))
            strcpy(good->names[good->n++], disks[i]);
    /* a volume on a map that has lost its paths is no disk either */
    return n > 0 || d->multipath ||
           sysfs_read(d->name, "dm/uuid", uuid, sizeof uuid) == 0 ||
           sysfs_failures() != failures;
}

/* ---- words ------------------------------------------------------- */

/* Append, after a comma when there is something. */
static void __attribute__((format(printf, 3, 4)))
add(char *to, size_t len, const char *fmt, ...)
{
    size_t n = strlen(to);
    va_list ap;

    if (n > 0 && n + 2 < len) {
        strcpy(to + n, ", ");
        n += 2;
    }
    va_start(ap, fmt);
    vsnprintf(to + n, len - n, fmt, ap);
    va_end(ap);
}

static void
fail(struct lun_path *p, const char *who, const char *why)
{
    p->state = LUN_PATH_FAILED;
    add(p->error, sizeof p->error, "%s %s", who, why);
}

/* ---- dm-multipath ------------------------------------------------ */

/* The map names its paths by number, which sysfs turns into a name; a path
 * that is just going away has none any more. */
static const struct dm_path *
find_in_map(const struct dm_map *map, const char *name)
{
    char found[SYSFS_NAME_MAX];

    for (size_t i = 0; map && i < map->npaths; i++)
        if (sysfs_name(map->paths[i].dev, found) == 0 &&
            strcmp(found, name) == 0)
            return &map->paths[i];
    return NULL;
}

static const struct multipathd_path *
find_in_daemon(const struct multipathd_map *daemon, const char *name)
{
    for (size_t i = 0; daemon && i < daemon->npaths; i++)
        if (strcmp(daemon->paths[i].name, name) == 0)
            return &daemon->paths[i];
    return NULL;
}

/* dm holds it: it is good unless something speaks against it.
 *
 * returns: what its driver says */
static enum lun_path_state
fill_slave(struct lun_path *p, const char *name, const struct dm_path *dm,
           const struct multipathd_path *daemon)
{
    char why[64];
    enum lun_path_state state = path_state(name, why, sizeof why);

    *p = (struct lun_path){.state = LUN_PATH_GOOD};
    snprintf(p->name, sizeof p->name, "%s", name);
    if (state == LUN_PATH_FAILED)
        fail(p, "state", why);
    p->spare = dm && dm->spare;
    p->given_up = dm && !dm->active;
    if (p->given_up)
        fail(p, "failed", "in the map");
    if (dm)
        add(p->detail, sizeof p->detail, "group %u", dm->group);
    if (dm && dm->failures > 0)
        add(p->detail, sizeof p->detail, "failed %u times", dm->failures);
    p->link_up = state == LUN_PATH_GOOD;
    p->failures = dm ? dm->failures : 0;
    p->timeouts = traffic_timeouts(name);
    if (p->timeouts > 0)
        add(p->detail, sizeof p->detail, "%u timeouts", p->timeouts);
    if (daemon && daemon->priority >= 0)
        add(p->detail, sizeof p->detail, "priority %d", daemon->priority);
    if (daemon && daemon->checker[0])
        add(p->detail, sizeof p->detail, "%s checker: %s", daemon->checker,
            daemon->state);
    return state;
}

/* A removed disk stays a slave until the map is reloaded. */
static bool
is_removed(const char *name, enum lun_path_state state)
{
    char text[64];

    return state == LUN_PATH_UNKNOWN &&
           sysfs_read(name, "size", text, sizeof text) == -ENOENT;
}

static size_t
gather_slaves(const struct device *d, const struct dm_map *map,
              const struct multipathd_map *daemon, struct lun_path *paths)
{
    char slaves[LUN_PATH_MAX][SYSFS_NAME_MAX];
    size_t n = sysfs_slaves(d->name, slaves, LUN_PATH_MAX), found = 0;

    n = MIN(n, LUN_PATH_MAX); /* the keeper reports more (block.c) */
    for (size_t i = 0; i < n; i++) {
        enum lun_path_state state =
            fill_slave(&paths[found], slaves[i], find_in_map(map, slaves[i]),
                       find_in_daemon(daemon, slaves[i]));

        found += !is_removed(slaves[i], state);
    }
    return found;
}

/* ---- NVMe -------------------------------------------------------- */

static void
fill_nvme(struct lun_path *p, const struct nvme_path *from)
{
    *p = (struct lun_path){.state = LUN_PATH_GOOD};
    snprintf(p->name, sizeof p->name, "%s", from->name);
    if (!nvme_path_usable(from)) {
        fail(p, "controller", from->state[0] ? from->state : "gone");
        if (from->ana[0])
            add(p->error, sizeof p->error, "ANA %s", from->ana);
    } else if (from->ana[0]) {
        add(p->detail, sizeof p->detail, "ANA %s", from->ana);
    }
    add(p->detail, sizeof p->detail, "%s", from->controller);
    if (from->transport[0])
        add(p->detail, sizeof p->detail, "%s", from->transport);
    if (from->address[0])
        add(p->detail, sizeof p->detail, "%s", from->address);
}

static size_t
gather_nvme(const struct device *d, struct lun_path *paths)
{
    struct nvme_path found[LUN_PATH_MAX];
    size_t n = nvme_paths(d->name, found, LUN_PATH_MAX);

    n = MIN(n, LUN_PATH_MAX);
    for (size_t i = 0; i < n; i++)
        fill_nvme(&paths[i], &found[i]);
    return n;
}

/* ---- any --------------------------------------------------------- */

void
block_paths_gather(const struct device *d, const struct lun_path *whole,
                   const struct dm_map *map,
                   const struct multipathd_map *daemon, struct path_set *seen)
{
    if (d && d->multipath) {
        seen->n = gather_slaves(d, map, daemon, seen->paths);
    } else if (d && d->nvme) {
        seen->n = gather_nvme(d, seen->paths);
    } else {
        char why[64];

        seen->n = 1;
        seen->paths[0] = *whole;
        if (d && !d->file &&
            path_state(d->name, why, sizeof why) == LUN_PATH_FAILED)
            fail(&seen->paths[0], "state", why);
    }
}

size_t
block_get_paths(void *opaque, struct lun_path *paths, size_t max)
{
    struct block *b = opaque;

    SCOPED_LOCK(&b->lock);
    memcpy(paths, b->paths.paths, MIN(b->paths.n, max) * sizeof *paths);
    return b->paths.n;
}
