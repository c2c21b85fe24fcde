/* SPDX-License-Identifier: BSD-3-Clause */
/* Follows the states of a device's SCSI disks. */
#include "lun/block/lost/disks.h"

#include <string.h>
#include <sys/param.h>

/* A disk that is away needs a login and another timeout to be lost again. */
constexpr unsigned RETURN_MS = 3000;

static const struct lost_disk *
find(const struct lost_disks *t, const char *name)
{
    for (size_t i = 0; i < t->n; i++)
        if (strcmp(t->disks[i].name, name) == 0)
            return &t->disks[i];
    return nullptr;
}

/* Could the disk send a write after the sample old, other than by running now? */
static bool
has_run(const struct lost_disk *old, enum lost_state now, uint64_t gap_ms)
{
    return old->state == LOST_RUNNING || gap_ms >= RETURN_MS ||
           (old->state == LOST_AWAY && now == LOST_BLOCKED);
}

/* The counter also rises under load and at each unit attention.  So it is a loss only
 * while the disk was not running, or may not have been. */
static bool
has_failed_commands(const struct lost_disk *old, const struct lost_disk *d,
                    uint64_t gap_ms)
{
    bool steady = old->state == LOST_RUNNING && d->state == LOST_RUNNING &&
                  gap_ms < LOST_DISK_MS && !d->hasty;

    return d->state == LOST_AWAY || (d->errors != old->errors && !steady);
}

static void
follow(struct lost_disk *d, const struct lost_disk *old, uint64_t gap_ms,
       uint64_t now_ms)
{
    uint64_t ran_ms = has_run(old, d->state, gap_ms) ? now_ms : old->usable_ms;

    d->usable_ms = d->state == LOST_RUNNING ? now_ms : ran_ms;
    if (d->keeps_login)
        d->exposed_ms =
            has_failed_commands(old, d, gap_ms) ? ran_ms : old->exposed_ms;
    else
        d->exposed_ms = d->state == LOST_AWAY ? ran_ms : 0;
}

void
lost_disks_follow(struct lost_disks *t, const struct lost_disks *sample)
{
    const struct lost_disks before = *t;
    uint64_t now_ms = sample->sampled_ms, gap_ms = now_ms - before.sampled_ms;

    *t = *sample;
    t->removed_ms = before.removed_ms;
    t->removed = before.removed;
    for (struct lost_disk *d = t->disks; d < t->disks + t->n; d++) {
        const struct lost_disk added = {.errors = d->errors};

        t->removed &= ~path_bit(d->name);
        follow(d, find(&before, d->name) ?: &added, gap_ms, now_ms);
    }
    for (const struct lost_disk *old = before.disks;
         old < before.disks + before.n; old++)
        if (!find(t, old->name)) {
            t->removed |= path_bit(old->name);
            t->removed_ms =
                MAX(t->removed_ms,
                    has_run(old, LOST_AWAY, gap_ms) ? now_ms : old->usable_ms);
        }
}

struct lost_exposure
lost_disks_exposure(const struct lost_disks *t, uint64_t sent_ms)
{
    bool removed = sent_ms <= t->removed_ms;
    struct lost_exposure e = {.any = removed,
                              .disks = removed ? t->removed : 0,
                              .may_log_in = !removed};

    for (const struct lost_disk *d = t->disks; d < t->disks + t->n; d++)
        if (sent_ms <= d->exposed_ms) {
            e.any = true;
            e.disks |= path_bit(d->name);
            e.may_log_in &= !d->keeps_login;
        }
    return e;
}

uint64_t
lost_disks_used_since(const struct lost_disks *t, uint64_t sent_ms)
{
    uint64_t disks = lost_disks_exposure(t, sent_ms).disks;

    for (const struct lost_disk *d = t->disks; d < t->disks + t->n; d++)
        if (sent_ms <= d->usable_ms || d->hasty)
            disks |= path_bit(d->name);
    return disks;
}
