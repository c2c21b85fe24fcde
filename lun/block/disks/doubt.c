/* SPDX-License-Identifier: BSD-3-Clause */
/* Which disks must confirm the LUN's identity, and what I/O does meanwhile. */
#include "lun/block/disks/doubt.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

struct doubt *
doubt_find(struct doubts *all, const char *disk)
{
    for (size_t i = 0; i < all->n; i++)
        if (strcmp(all->of[i].disk, disk) == 0)
            return &all->of[i];
    return NULL;
}

static void
begin_waiting(struct doubt *d, uint64_t now_ms)
{
    d->holds = true;
    d->since_ms = now_ms;
    d->ended_ms = 0;
}

void
doubt_raise(struct doubts *all, const char *disk, enum doubt_reason why,
            uint64_t now_ms)
{
    struct doubt *d = doubt_find(all, disk);

    if (!d) {
        if (all->n == LUN_PATH_MAX)
            return;
        d = &all->of[all->n++];
        *d = (struct doubt){0};
        snprintf(d->disk, sizeof d->disk, "%s", disk);
    }
    d->serial = ++all->serial;
    if (why != DOUBT_EVENTS_LOST &&
        (!d->reported || now_ms >= d->since_ms + DOUBT_RENEW_MS))
        begin_waiting(d, now_ms);
    d->reported |= why == DOUBT_REPORTED;
}

static uint64_t
next_question_ms(const struct doubt *d, uint64_t now_ms)
{
    bool soon = d->nopen ? d->question != d->serial
                         : d->holds && now_ms < d->since_ms + DOUBT_AGAIN_MS;
    uint64_t pause_ms = soon ? DOUBT_SOON_MS : DOUBT_AGAIN_MS;

    if (d->nopen)
        return d->asked_ms + (pause_ms << d->nopen);
    return d->ended_ms ? d->ended_ms + pause_ms : 0;
}

const struct doubt *
doubt_next_question(struct doubts *all, uint64_t now_ms)
{
    for (size_t i = 0; i < all->n; i++) {
        struct doubt *d = &all->of[i];

        if (d->nopen < DOUBT_OPEN_MAX &&
            now_ms >= next_question_ms(d, now_ms)) {
            d->question = d->open[d->nopen++] = d->serial;
            d->asked_ms = now_ms;
            return d;
        }
    }
    return NULL;
}

/* returns: the doubt that had this question in flight, or NULL */
static struct doubt *
close_question(struct doubts *all, uint64_t question)
{
    for (struct doubt *d = all->of; d < all->of + all->n; d++)
        for (size_t i = 0; i < d->nopen; i++)
            if (d->open[i] == question) {
                d->open[i] = d->open[--d->nopen];
                return d;
            }
    return NULL;
}

void
doubt_answered(struct doubts *all, uint64_t question, enum doubt_answer answer,
               uint64_t now_ms)
{
    struct doubt *d = close_question(all, question);

    if (!d)
        return;
    /* An older question must not confirm the LUN after this answer. */
    if (answer == DOUBT_OTHER && d->nopen > 0)
        d->serial = ++all->serial;
    d->other |= answer == DOUBT_OTHER;
    if (answer == DOUBT_SAME && question != d->serial)
        return; /* ask again without a pause */
    d->ended_ms = now_ms;
    if (answer == DOUBT_SAME) {
        all->confirmed_ms = now_ms;
        *d = all->of[--all->n];
    } else if (answer != DOUBT_NO_ANSWER && question == d->serial) {
        d->other = answer == DOUBT_OTHER;
        d->reported = false;
    }
}

bool
doubt_is_substitute(struct doubts *all, const struct doubt_disk *disk)
{
    return disk->used && !disk->standby && !doubt_find(all, disk->name);
}

static bool
is_replaceable(struct doubts *all, const struct doubt_view *view,
               const struct doubt_disk *disk)
{
    for (size_t i = 0; disk->map && i < view->n; i++) {
        const struct doubt_disk *by = &view->disks[i];

        if (by->map == disk->map && doubt_is_substitute(all, by))
            return true;
    }
    return false;
}

static void
step_disk(struct doubts *all, struct doubt *d, struct doubt_disk *disk,
          uint64_t now_ms)
{
    if (!d->reported || !disk->used) {
        d->holds &= !d->ended_ms && now_ms < d->since_ms + all->patience_ms;
        return;
    }
    if (!d->holds && !d->nopen) /* reinstated: it may answer by now */
        begin_waiting(d, now_ms);
    d->holds = true;
    /* On a slow array, only a disk that lags behind the others is silent. */
    disk->overdue =
        now_ms >= MAX(d->since_ms, all->confirmed_ms) + all->patience_ms;
}

void
doubt_step(struct doubts *all, struct doubt_view *view, uint64_t now_ms)
{
    for (size_t i = all->n; i-- > 0;) {
        struct doubt *d = &all->of[i];
        struct doubt_disk *disk = view->disks, *end = disk + view->n;

        while (disk < end && strcmp(disk->name, d->disk) != 0)
            disk++;
        if (disk < end) {
            /* Failing another disk would leave I/O to the paused one. */
            if (view->paused && d->reported && disk->used)
                d->since_ms = now_ms;
            step_disk(all, d, disk, now_ms);
            disk->fail = disk->overdue && is_replaceable(all, view, disk);
        } else if (d->serial <= view->serial) {
            *d = all->of[--all->n];
        }
    }
}

bool
doubt_holds_io(const struct doubts *all)
{
    for (size_t i = 0; i < all->n; i++)
        if (all->of[i].holds)
            return true;
    return false;
}

bool
doubt_found_other(const struct doubts *all)
{
    for (size_t i = 0; i < all->n; i++)
        if (all->of[i].other)
            return true;
    return false;
}
