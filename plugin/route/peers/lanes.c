/* SPDX-License-Identifier: BSD-3-Clause */
#include "plugin/route/peers/lanes.h"

#define SMALL_MAX  (32U << 10)
#define BACKLOG_MS 20
#define MEMORY_MS  2000

bool
lanes_is_large(const struct lun_command *c)
{
    return (c->op == LUN_READ || c->op == LUN_WRITE) && !c->extents &&
           c->count > SMALL_MAX;
}

size_t
lanes_choose(struct lanes *l, bool large, unsigned turn, size_t n,
             uint64_t now_ms)
{
    if (!large)
        l->small_ms = now_ms + MEMORY_MS;
    if (n == 1 || now_ms >= l->small_ms || now_ms >= l->backlog_ms)
        return turn % n;
    return large ? 1 + turn % (n - 1) : 0;
}

void
lanes_note_queue(struct lanes *l, uint64_t oldest_ms, uint64_t now_ms)
{
    if (oldest_ms && oldest_ms + BACKLOG_MS <= now_ms)
        l->backlog_ms = now_ms + MEMORY_MS;
}
