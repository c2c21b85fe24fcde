/* SPDX-License-Identifier: BSD-3-Clause */
/* What the layers of a block device say in sysfs. */
#include "lun/disk/stack.h"

#include <unistd.h>

#include "common/helper/helper.h"

enum layer_kind {
    LAYER_VOLUME, /* the walk goes deeper only here */
    LAYER_MULTIPATH,
    LAYER_DISK,
};

struct walk {
    void (*visit)(const char *layer, enum layer_kind kind, void *opaque);
    void *opaque;
};

/* A multipath device hands finished requests to its disks, so their own flags
 * discard nothing: blk_insert_cloned_request(). */
static void
descend(const char *name, void *opaque)
{
    const struct walk *w = opaque;
    char disk[SYSFS_NAME_MAX];

    if (sysfs_is_multipath(name)) {
        w->visit(name, LAYER_MULTIPATH, w->opaque);
    } else if (sysfs_whole_disk(name, disk)) {
        descend(disk, opaque);
    } else if (sysfs_slaves(name, NULL, 0) == 0) {
        w->visit(name, LAYER_DISK, w->opaque);
    } else {
        w->visit(name, LAYER_VOLUME, w->opaque);
        sysfs_each(name, "slaves", descend, opaque);
    }
}

/* Without a cache, submit_bio_noacct() completes a flush, and removes FUA. */
static bool
cache_is(const char *name, const char *mode)
{
    char text[32];

    return sysfs_read(name, "queue/write_cache", text, sizeof text) == 0 &&
           strcmp(text, mode) == 0;
}

static void
note_discarding(const char *layer, enum layer_kind kind, void *discards)
{
    (void)kind;
    if (cache_is(layer, "write through"))
        *(bool *)discards = true;
}

bool
stack_passes_flushes(const char *name)
{
    unsigned failures = sysfs_failures();
    bool discards = false;

    descend(name, &(struct walk){note_discarding, &discards});
    return !discards && sysfs_failures() == failures;
}

struct lun_visitor {
    void (*visit)(const char *lun, void *opaque);
    void *opaque;
};

static void
visit_lun(const char *layer, enum layer_kind kind, void *opaque)
{
    const struct lun_visitor *v = opaque;

    if (kind != LAYER_VOLUME)
        v->visit(layer, v->opaque);
}

void
stack_each_lun(const char *name, void (*visit)(const char *lun, void *opaque),
               void *opaque)
{
    struct lun_visitor v = {visit, opaque};

    descend(name, &(struct walk){visit_lun, &v});
}

static bool
takes_commands(const char *disk)
{
    char type[8];

    if (!helper_is_used() && geteuid() != 0)
        return false;
    if (sysfs_read(disk, "device/type", type, sizeof type) == 0)
        return strcmp(type, "0") == 0; /* a SCSI disk */
    return sysfs_read_number(disk, "nsid") != 0;
}

struct sizes {
    uint64_t transfer, discard, zeroes; /* bytes */
};

struct survey {
    struct sizes map; /* of the multipath device whose paths are being read */
    struct stack_limits limits;
    bool has_disk, has_cache, discards;
};

static struct sizes
read_sizes(const char *name)
{
    return (struct sizes){
        .transfer = sysfs_read_number(name, "queue/max_sectors_kb") * 1024,
        .discard = sysfs_read_number(name, "queue/discard_max_bytes"),
        .zeroes = sysfs_read_number(name, "queue/write_zeroes_max_bytes")};
}

/* A disk with the limit 0 refuses the request as unsupported, which is harmless. */
static bool
is_lower(uint64_t of_disk, uint64_t of_map)
{
    return of_disk > 0 && of_disk < of_map;
}

static void
survey_path(const char *disk, void *opaque)
{
    struct survey *s = opaque;
    const struct sizes takes = read_sizes(disk);

    s->has_cache |= cache_is(disk, "write back");
    s->limits.commands = s->limits.commands || takes_commands(disk);
    s->has_disk = s->has_disk || sysfs_read_number(disk, "size") > 0;
    if (is_lower(takes.transfer, s->limits.transfer ?: s->map.transfer))
        s->limits.transfer = takes.transfer;
    s->limits.lower_discard |= is_lower(takes.discard, s->map.discard);
    s->limits.lower_zeroes |= is_lower(takes.zeroes, s->map.zeroes);
}

static void
survey_layer(const char *layer, enum layer_kind kind, void *opaque)
{
    struct survey *s = opaque;

    if (cache_is(layer, "write through"))
        s->discards = true;
    else
        s->has_cache = true;
    if (kind == LAYER_MULTIPATH) {
        s->map = read_sizes(layer);
        sysfs_each(layer, "slaves", survey_path, s);
    } else if (kind == LAYER_DISK) {
        s->has_disk = true;
        s->limits.commands |= takes_commands(layer);
    }
}

struct lun_view
stack_read(const char *name, struct stack_limits *limits)
{
    struct survey s = {0};
    struct lun_view view = {.flush = VIEW_FLUSH_NATIVE};

    descend(name, &(struct walk){survey_layer, &s});
    *limits = s.limits;
    if (!s.has_disk)
        return (struct lun_view){0};
    view.cache = s.has_cache ? VIEW_CACHE_VOLATILE : VIEW_CACHE_NONE;
    if (s.discards)
        view.flush = s.limits.commands ? VIEW_FLUSH_DIRECT : VIEW_FLUSH_NEVER;
    view.oversized =
        s.limits.transfer || s.limits.lower_discard || s.limits.lower_zeroes;
    return view;
}
