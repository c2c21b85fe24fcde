/* SPDX-License-Identifier: BSD-3-Clause */
/* The paths below a kernel device as they were last seen, and since when. */
#include "lun/block/base/path_set.h"

#include <string.h>

#include "common/file/slots.h"

#define LOSSY_MS 180000 /* after a path's last lost command */

const struct lun_path *
path_set_find(const struct path_set *s, const char *name)
{
    for (size_t i = 0; i < s->n; i++)
        if (strcmp(s->paths[i].name, name) == 0)
            return &s->paths[i];
    return NULL;
}

static bool
is_recent(uint64_t then_ms, uint64_t now_ms)
{
    return then_ms && now_ms < then_ms + LOSSY_MS;
}

/* Some drivers, such as libfc, fail a lost command before the disk's timeout.  The
 * map then fails the path, and multipathd reinstates it, again and again. */
static void
carry_losses(struct lun_path *p, const struct lun_path *old, uint64_t now_ms)
{
    bool failed = p->failures > old->failures;

    p->failure_ms = failed ? now_ms : old->failure_ms;
    p->lossy_ms = old->lossy_ms;
    if (p->timeouts > old->timeouts ||
        (failed && is_recent(old->failure_ms, now_ms)))
        p->lossy_ms = now_ms;
}

bool
path_set_carry(struct path_set *seen, const struct path_set *before,
               uint64_t now_ms)
{
    bool news = seen->n != before->n;

    for (size_t i = 0; i < seen->n; i++) {
        struct lun_path *p = &seen->paths[i];
        const struct lun_path *old = path_set_find(before, p->name);

        p->since_ms = old && old->state == p->state ? old->since_ms : now_ms;
        if (old && old->link_up && p->link_up)
            carry_losses(p, old, now_ms);
        p->outages = old ? old->outages : (struct recent){0};
        if (old && old->state == LUN_PATH_GOOD && p->state == LUN_PATH_FAILED)
            recent_add(&p->outages, 1, now_ms);
        news |=
            !old || old->state != p->state || strcmp(old->error, p->error) != 0;
    }
    return news;
}

uint64_t
path_bit(const char *name)
{
    return UINT64_C(1) << slots_sum(name) % 64;
}

const char *
path_set_lossy(const struct path_set *s, uint64_t now_ms)
{
    const struct lun_path *lossy = NULL;

    for (const struct lun_path *p = s->paths; p < s->paths + s->n; p++) {
        if (p->state != LUN_PATH_GOOD || !is_recent(p->lossy_ms, now_ms))
            continue;
        if (lossy)
            return "";
        lossy = p;
    }
    return lossy && path_set_good(s) > 1 ? lossy->name : "";
}

unsigned
path_set_good(const struct path_set *s)
{
    unsigned n = 0;

    for (size_t i = 0; i < s->n; i++)
        n += s->paths[i].state == LUN_PATH_GOOD;
    return n;
}
