/* SPDX-License-Identifier: BSD-3-Clause */
/* Measures for how long nothing has explained the oldest request's delay. */
#include "lun/paths/loss.h"

#include <sys/param.h>

#include "lun/paths/busy.h"

/* Commands that were sent at about the same time complete in any order. */
#define LATER_MS 100

/* returns: the last time that anything explained the whole delay until then */
static uint64_t
explained_ms(const struct loss_sample *s, uint64_t now_ms)
{
    uint64_t full_ms = s->backlog ? now_ms : s->life.crowded_ms;

    if (s->op == LUN_WRITE)
        full_ms = MIN(full_ms, s->life.writes.done_ms);
    return MAX(full_ms, s->changed_ms);
}

static unsigned
patience_ms(const struct loss_sample *s)
{
    if (s->op == LUN_TRIM || s->op == LUN_ZERO)
        return BUSY_MOST_MS;
    return MAX(LOSS_MS, s->grace_ms);
}

void
loss_step(struct loss *l, const struct loss_sample *s, uint64_t now_ms)
{
    uint64_t later_ms = s->oldest_ms + LATER_MS;
    bool paths_work = now_ms < s->life.worked_ms + 2 * (uint64_t)l->timeout_ms;

    if (s->oldest_ms != l->oldest_ms)
        *l = (struct loss){.timeout_ms = l->timeout_ms,
                           .oldest_ms = s->oldest_ms,
                           .sampled_ms = now_ms};
    if (!s->oldest_ms || s->op == LUN_FLUSH)
        return;
    if (paths_work && !s->slow_work)
        l->unexplained_ms += now_ms - l->sampled_ms;
    l->sampled_ms = now_ms;
    l->unexplained_ms =
        MIN(l->unexplained_ms, now_ms - MIN(explained_ms(s, now_ms), now_ms));
    l->read_was_late |= s->read_is_late;
    l->overtaken = s->life.worked_ms > later_ms && !s->backlog &&
                   MAX(s->life.crowded_ms, s->changed_ms) < s->oldest_ms;
    l->lost |= l->unexplained_ms >= patience_ms(s);
    /* Behind a backlog the reads wait too, which a failover does end. */
    l->only_writes = l->lost && s->op != LUN_READ && !l->read_was_late &&
                     s->life.writes.done_ms <= later_ms && !s->backlog;
}
