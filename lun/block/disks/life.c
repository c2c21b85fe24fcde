/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares each sample of a path's counters with the one before. */
#include "lun/block/disks/life.h"

#include <sys/param.h>

/* What has completed since an older sample says nothing about the present. */
#define COMPARABLE_MS 5000
static constexpr unsigned REFILL_MS = 1000;

void
life_note_read(struct life *l, uint64_t done_ms)
{
    l->signs.worked_ms = MAX(l->signs.worked_ms, done_ms);
}

/* What has completed is dated to the sample before, the earliest possible time. */
static void
compare_writes(struct life *l, const struct traffic *t, uint64_t now_ms)
{
    struct lun_writes *w = &l->signs.writes;
    /* Linux prints the time with 32 bits. */
    uint32_t took_ms = (uint32_t)(t->writes_ms - l->writes_ms);
    /* It also counts the writes that the array refuses, and their sectors. */
    uint32_t errors = t->errors - l->errors;

    if (t->uncounted)
        w->done_ms = MAX(w->done_ms, l->signs.crowded_ms);
    if (t->writes > l->writes) {
        w->done_ms = l->sampled_ms;
        if (t->written != l->written && t->writes - l->writes > errors &&
            took_ms / (t->writes - l->writes) < LUN_PROMPT_MS)
            w->prompt_ms = l->sampled_ms;
    }
    w->flowing_ms = t->writing ? MAX(w->flowing_ms, w->prompt_ms) : now_ms;
    l->written = t->written;
    l->writes = t->writes;
    l->errors = t->errors;
    l->writes_ms = t->writes_ms;
}

static void
compare(struct life *l, const struct traffic *t, uint64_t now_ms)
{
    bool comparable = l->sampled_ms && now_ms <= l->sampled_ms + COMPARABLE_MS;
    bool moved = t->sectors != l->sectors;

    if (!comparable) /* it is not known for how long it has held writes */
        l->signs.writes.flowing_ms = now_ms - MIN(now_ms, LUN_PROMPT_MS);
    compare_writes(l, t, now_ms);
    if (!comparable || moved || l->signs.worked_ms >= l->sampled_ms) {
        l->quiet_ms = now_ms;
        l->commands = t->commands;
        l->has_sent = false;
    }
    if (moved) /* at the earliest */
        life_note_read(l, l->sampled_ms);
    l->knows_port &= comparable && l->signs.held_ms == l->sampled_ms;
    l->has_sent |= t->commands > l->commands;
    l->commands = MIN(l->commands, t->commands);
    l->sectors = t->sectors;
    l->sampled_ms = now_ms;
    if (t->refused)
        l->signs.heard_ms = now_ms;
    if (t->refused || t->full)
        l->signs.crowded_ms = now_ms;
}

bool
life_sample_disk(struct life *l, const struct traffic *t, uint64_t read_ms,
                 uint64_t now_ms)
{
    /* A sample can catch a full queue between a completion and the next command. */
    bool refilled =
        t->full && l->signs.held_ms && now_ms < l->signs.held_ms + REFILL_MS;

    compare(l, t, now_ms);
    if (t->uncounted && t->commands == 0)
        l->signs.writes.prompt_ms = now_ms;
    if (!read_ms || l->quiet_ms == now_ms || (l->has_sent && !refilled))
        return false;
    /* A read that others have overtaken is lost, unless the queue was full. */
    if (read_ms < l->quiet_ms && now_ms > l->signs.crowded_ms + COMPARABLE_MS)
        return false;
    l->signs.held_ms = l->signs.crowded_ms = now_ms;
    return true;
}

bool
life_sample_nvme(struct life *l, const struct traffic *t, uint64_t probe_ms,
                 uint64_t now_ms)
{
    bool probe_waits = probe_ms && probe_ms <= l->sampled_ms;

    /* What left the host before the probe does not show that it had room. */
    if (!probe_waits) {
        l->commands = t->commands;
        l->has_sent = false;
    }
    compare(l, t, now_ms);
    if (t->uncounted && probe_waits)
        l->signs.held_ms = l->signs.crowded_ms = now_ms;
    else if (t->uncounted)
        life_note_read(l, now_ms);
    /* Growth disproves only a guessed share.  A busy queue grows to its limit. */
    if (!t->full || (l->has_sent && !t->exhausted))
        return false;
    l->signs.held_ms = now_ms;
    return true;
}

void
life_sample_port(struct life *l, uint32_t port)
{
    if (l->knows_port && (int32_t)(port - l->port) > 0)
        l->signs.heard_ms = l->sampled_ms;
    l->knows_port = true;
    l->port = port;
}

struct lun_life
life_of_all(struct life *const *paths, size_t n)
{
    struct lun_life all = {
        .worked_ms = UINT64_MAX, .heard_ms = UINT64_MAX, .held_ms = UINT64_MAX};

    for (size_t i = 0; i < n; i++) {
        const struct lun_life *one = &paths[i]->signs;
        uint64_t heard_ms = MAX(one->worked_ms, one->heard_ms);
        uint64_t held_ms = MAX(heard_ms, one->held_ms);

        all.worked_ms = MIN(all.worked_ms, one->worked_ms);
        all.heard_ms = MIN(all.heard_ms, heard_ms);
        all.held_ms = MIN(all.held_ms, held_ms);
        all.crowded_ms = MAX(all.crowded_ms, one->crowded_ms);
    }
    return n > 0 ? all : (struct lun_life){0};
}

struct lun_writes
life_of_writes(struct life *const *paths, size_t n)
{
    struct lun_writes all = {.flowing_ms = n > 0 ? UINT64_MAX : 0};

    for (size_t i = 0; i < n; i++) {
        const struct lun_writes *one = &paths[i]->signs.writes;

        all.done_ms = MAX(all.done_ms, one->done_ms);
        all.prompt_ms = MAX(all.prompt_ms, one->prompt_ms);
        all.flowing_ms = MIN(all.flowing_ms, one->flowing_ms);
    }
    return all;
}
