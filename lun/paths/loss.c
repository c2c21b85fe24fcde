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

/* The wait counts against the request only while every path completes commands,
 * and while the host gives the array no slow work of its own. */
static bool
wait_is_unexplained(const struct loss *l, const struct loss_sample *s,
                    uint64_t now_ms)
{
    bool paths_work = now_ms < s->life.worked_ms + 2 * (uint64_t)l->timeout_ms;

    return paths_work && !s->slow_work;
}

/* A later command can also pass one that waits in a full queue, or that Linux
 * has repeated after a change of paths.  Neither is a sign of a loss. */
static bool
is_overtaken(const struct loss_sample *s)
{
    bool later_completed = s->life.worked_ms > s->oldest_ms + LATER_MS;
    bool was_queued = s->backlog || s->life.crowded_ms >= s->oldest_ms;
    bool was_repeated = s->changed_ms >= s->oldest_ms;

    return later_completed && !was_queued && !was_repeated;
}

static bool
has_waited_too_long(const struct loss *l, const struct loss_sample *s,
                    uint64_t now_ms)
{
    return l->unexplained_ms >= patience_ms(s) &&
           now_ms >= s->oldest_ms + l->io_timeout_ms;
}

/* Behind a backlog the reads wait too, which a failover does end.  A write that was
 * slow itself may have been sent before this one. */
static bool
only_writes_hang(const struct loss *l, const struct loss_sample *s)
{
    bool reads_wait = s->op == LUN_READ || l->read_was_late || s->backlog;
    const struct lun_writes *w = &s->life.writes;
    bool later_write_completed =
        MIN(w->done_ms, w->prompt_ms) > s->oldest_ms + LATER_MS;

    return !reads_wait && !later_write_completed;
}

void
loss_step(struct loss *l, const struct loss_sample *s, uint64_t now_ms)
{
    if (s->oldest_ms != l->oldest_ms)
        *l = (struct loss){.timeout_ms = l->timeout_ms,
                           .io_timeout_ms = l->io_timeout_ms,
                           .oldest_ms = s->oldest_ms,
                           .sampled_ms = now_ms};
    if (!s->oldest_ms || s->op == LUN_FLUSH)
        return;
    if (wait_is_unexplained(l, s, now_ms))
        l->unexplained_ms += now_ms - l->sampled_ms;
    l->sampled_ms = now_ms;
    l->unexplained_ms =
        MIN(l->unexplained_ms, now_ms - MIN(explained_ms(s, now_ms), now_ms));
    l->read_was_late |= s->read_is_late;
    l->overtaken = is_overtaken(s);
    l->doubtful = l->overtaken && l->unexplained_ms >= LUN_PROMPT_MS;
    l->lost |= has_waited_too_long(l, s, now_ms);
    l->only_writes = l->lost && only_writes_hang(l, s);
}
