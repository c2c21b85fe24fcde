/* SPDX-License-Identifier: BSD-3-Clause */
/* Samples the paths, and shares the losses of controllers with the host's other
 * processes. */
#include "lun/block/lost/lost.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/rules.h"
#include "lun/block/disks/disks.h"
#include "lun/block/lost/controllers.h"
#include "lun/block/lost/quiesce.h"
#include "lun/disk/nvme.h"
#include "lun/disk/ports.h"
#include "lun/disk/quirk.h"
#include "lun/keys/boot_mark.h"
#include "lun/keys/notice.h"

constexpr unsigned SAMPLE_MS = 1000;
/* A write that is sent so soon after a look may be held for an earlier loss. */
constexpr unsigned FRESH_MS = 20;
/* No time of clock_real_ms is earlier. */
constexpr uint64_t BOOT_MS = 1;
constexpr unsigned DIGEST_BITS = 16; /* of NOTICE_WATCHED, below the time */

struct block_lost {
    /* fixed */
    char *rundir;
    bool follows_crash; /* a predecessor of this boot may have left writes */

    struct quiesce quiesce;
    uint64_t due_ms;   /* the watcher's own */
    atomic_bool hasty; /* one of the disks is */
    atomic_uint count;
    _Atomic uint64_t looked_ms;

    pthread_mutex_t lock; /* is taken last */
    /* guarded by lock */
    struct lost_disks disks;
    struct controllers controllers;
    uint64_t lost_ms;
    uint64_t
        unwatched_ms; /* a loss before the first sample; 0: no sample yet */
    uint64_t sampled_ms;
};

int
lost_init(struct block *b)
{
    const struct lun_options *opt = b->opt;
    struct block_lost *l = calloc(1, sizeof *l);

    if (!l)
        return -ENOMEM;
    b->lost = l;
    pthread_mutex_init(&l->lock, nullptr);
    l->rundir = opt->rundir ? strdup(opt->rundir) : nullptr;
    l->follows_crash =
        opt->spoiled &&
        !(opt->statedir && boot_mark_any_old(opt->statedir, opt->name));
    if (opt->rundir && !l->rundir)
        return -ENOMEM;
    return quiesce_init(&l->quiesce, b);
}

void
lost_fini(struct block *b)
{
    struct block_lost *l = b->lost;

    if (!l)
        return;
    quiesce_fini(&l->quiesce);
    controllers_fini(&l->controllers);
    pthread_mutex_destroy(&l->lock);
    free(l->rundir);
    free(l);
}

/* ---- SCSI ---------------------------------------------------------------- */

/* A disk of another kind has no state. */
static enum lost_state
state_of(const char *disk)
{
    char state[32];

    sysfs_read(disk, "device/state", state, sizeof state);
    if (strstr(state, "blocked") || strcmp(state, "quiesce") == 0)
        return LOST_BLOCKED;
    return block_path_good(disk) ? LOST_RUNNING : LOST_AWAY;
}

/* The counter comes first, so that a state explains the errors before it. */
static void
sample_disk(struct lost_disk *d, const char *name)
{
    const struct lun_array array = device_read_names(name);
    char errors[32] = "";

    strcpy(d->name, name);
    d->keeps_login = (ports_keep_login(name) && rule_kept(RULE_FC_LOGIN)) ||
                     quirk_keeps_sessions(&array);
    if (d->keeps_login)
        sysfs_read(name, "device/ioerr_cnt", errors, sizeof errors);
    d->errors = strtoull(errors, nullptr, 16);
    d->state = state_of(name);
    d->hasty = ports_fail_at_once(name);
}

static bool
sample_disks_locked(struct block_lost *l, const struct block_slaves *disks)
{
    struct lost_disks sample = {.n = disks->n};
    unsigned failures = sysfs_failures();
    bool hasty = false;

    for (size_t i = 0; i < disks->n; i++) {
        sample_disk(&sample.disks[i], disks->names[i]);
        hasty |= sample.disks[i].hasty;
    }
    sample.sampled_ms = clock_real_ms();
    if (sysfs_failures() != failures)
        return false;
    lost_disks_follow(&l->disks, &sample);
    l->hasty = hasty;
    return true;
}

bool
lost_may_be_repeated(const struct block *b, uint64_t sent_ms)
{
    return b->lost->hasty || clock_real_ms() >= sent_ms + LOST_DISK_MS;
}

struct lost_exposure
lost_exposure_of(struct block *b, uint64_t sent_ms, bool *paused)
{
    const struct lost_disks t = LOCKED(&b->lost->lock, b->lost->disks);

    *paused = false;
    for (const struct lost_disk *d = t.disks; d < t.disks + t.n; d++)
        *paused |= sent_ms <= d->exposed_ms && block_disk_is_paused(b, d->name);
    return lost_disks_exposure(&t, sent_ms);
}

uint64_t
lost_used_since(struct block *b, uint64_t sent_ms)
{
    SCOPED_LOCK(&b->lost->lock);
    return lost_disks_used_since(&b->lost->disks, sent_ms);
}

/* ---- NVMe ---------------------------------------------------------------- */

static void
note_loss_locked(struct block_lost *l)
{
    l->lost_ms = clock_real_ms();
    l->count++;
}

static uint64_t
read_notice(const struct block *b, enum notice what)
{
    return notice_read(b->lost->rundir, b->name, what, b->host_number);
}

/* Has a controller been lost while none of the host's processes was watching? */
static uint64_t
find_unwatched_loss_locked(const struct block *b, uint64_t now_ms)
{
    const struct block_lost *l = b->lost;
    uint64_t watched = read_notice(b, NOTICE_WATCHED);
    uint64_t gap_ms = now_ms - MIN(watched >> DIGEST_BITS, now_ms);

    if (!watched)
        return l->follows_crash ? now_ms : BOOT_MS;
    if (gap_ms >= l->controllers.reconnect_ms ||
        (uint16_t)watched != controllers_digest(&l->controllers))
        return now_ms;
    return read_notice(b, NOTICE_LOST) ?: now_ms;
}

static bool
sample_controllers_locked(struct block *b, const struct block_slaves *disks)
{
    struct block_lost *l = b->lost;
    struct controllers *c = &l->controllers;
    uint64_t now_ms = clock_real_ms();
    bool lost = controllers_take_events(c);

    lost |= !c->events && c->n > 0 && now_ms - l->sampled_ms >= c->reconnect_ms;
    lost |= c->listed ? controllers_look(c) : controllers_list(c, disks);
    if (lost)
        note_loss_locked(l);
    l->looked_ms = now_ms;
    if (!c->listed)
        return false;
    if (!l->unwatched_ms)
        l->unwatched_ms = find_unwatched_loss_locked(b, now_ms);
    l->sampled_ms = now_ms;
    quiesce_follow(&l->quiesce, c->kato_ms, controllers_digest(c));
    return true;
}

/* A successor reads the two notices in the other order. */
static void
post_notices(struct block *b)
{
    struct block_lost *l = b->lost;
    uint64_t lost_ms, watched;

    pthread_mutex_lock(&l->lock);
    lost_ms = MAX(l->lost_ms, l->unwatched_ms);
    watched =
        l->sampled_ms << DIGEST_BITS | controllers_digest(&l->controllers);
    pthread_mutex_unlock(&l->lock);
    if (lost_ms > read_notice(b, NOTICE_LOST))
        notice_post(l->rundir, b->name, NOTICE_LOST, b->host_number, lost_ms);
    notice_post(l->rundir, b->name, NOTICE_WATCHED, b->host_number, watched);
}

unsigned
lost_count(const struct block *b)
{
    return b->lost->count;
}

unsigned
lost_count_after(struct block *b)
{
    struct block_lost *l = b->lost;

    SCOPED_LOCK(&l->lock);
    if (controllers_look(&l->controllers) || !l->controllers.listed)
        note_loss_locked(l);
    return l->count;
}

unsigned
lost_count_before(struct block *b, uint64_t now_ms)
{
    struct block_lost *l = b->lost;

    if (now_ms < l->looked_ms + FRESH_MS)
        return l->count;
    l->looked_ms = now_ms;
    return lost_count_after(b);
}

uint64_t
lost_last_ms(struct block *b)
{
    return LOCKED(&b->lost->lock, b->lost->lost_ms);
}

uint64_t
lost_last_on_host_ms(struct block *b)
{
    struct block_lost *l = b->lost;
    uint64_t posted_ms = read_notice(b, NOTICE_LOST);

    SCOPED_LOCK(&l->lock);
    return MAX(MAX(l->lost_ms, l->unwatched_ms), posted_ms);
}

uint64_t
lost_quiesce_ms(const struct block *b)
{
    return quiesce_ms(&b->lost->quiesce);
}

bool
lost_has_controller(struct block *b)
{
    return LOCKED(&b->lost->lock, controllers_live(&b->lost->controllers)) > 0;
}

/* ---- both ---------------------------------------------------------------- */

static bool
sample(struct block *b, const struct device *d)
{
    struct block_lost *l = b->lost;
    unsigned failures = sysfs_failures();
    struct block_slaves disks = block_disks_of(d);

    if (sysfs_failures() != failures)
        return false;
    SCOPED_LOCK(&l->lock);
    return b->on_nvme ? sample_controllers_locked(b, &disks)
                      : sample_disks_locked(l, &disks);
}

bool
lost_sample(struct block *b)
{
    struct device *d = block_device(b);
    bool complete = sample(b, d);

    device_put(d);
    return complete;
}

void
lost_open(struct block *b, const struct device *d)
{
    struct block_slaves disks = block_disks_of(d);

    if (d->nvme || (disks.n > 0 && nvme_is_namespace(disks.names[0])))
        b->on_nvme = b->holds_writes || !b->drains;
    else if (disks.n > 0 || d->file)
        b->on_nvme = false;
    LOCKED(&b->lost->lock, b->lost->controllers.listed = false);
    (void)sample(b, d);
}

static bool
any_keeps_login(struct block_lost *l)
{
    SCOPED_LOCK(&l->lock);
    for (size_t i = 0; i < l->disks.n; i++)
        if (l->disks.disks[i].keeps_login)
            return true;
    return false;
}

uint64_t
lost_tend(struct block *b, bool news)
{
    struct block_lost *l = b->lost;
    bool has_paths = LOCKED(&b->lock, b->device && b->device->name[0]);

    if (!has_paths || (b->drains && !b->on_nvme))
        return CLOCK_NEVER;
    if (!news && clock_ms() < l->due_ms)
        return l->due_ms;
    if (lost_sample(b) && b->on_nvme) {
        post_notices(b);
        quiesce_tend(&l->quiesce, b);
    }
    l->due_ms =
        clock_ms() + (any_keeps_login(l) ? LOST_DISK_MS / 2 : SAMPLE_MS);
    return l->due_ms;
}
