/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether lost commands are a path's fault. */
#include "lun/paths/blame.h"

#include <stdio.h>
#include <string.h>

#include "lun/keys/key.h"

/* As long as the backend names a path after its last loss. */
static constexpr unsigned BLAMED_MS = 180000;

/* A host can have a second key for a while, whose removal is no fence. */
static bool
keeps_a_key(unsigned host, const struct lun_keys *now,
            const struct lun_keys *before)
{
    struct key key;

    for (size_t i = 0; i < before->n; i++)
        if (key_unpack(before->keys[i], &key) && key.host == host &&
            key_among(now->keys, now->n, before->keys[i]))
            return true;
    return false;
}

static bool
shows_a_peers_fence(const struct lun_keys *now, const struct lun_keys *before,
                    uint64_t own_key)
{
    struct key own = {}, key;

    key_unpack(own_key, &own);
    for (size_t i = 0; i < before->n; i++)
        if (key_unpack(before->keys[i], &key) && key.host != own.host &&
            !keeps_a_key(key.host, now, before))
            return true;
    return false;
}

void
blame_note_keys(struct blame *b, const struct lun_keys *keys, uint64_t own_key)
{
    if (keys->generation != b->keys.generation &&
        shows_a_peers_fence(keys, &b->keys, own_key)) {
        b->fence_ms = keys->answered_ms;
        /* The fence can drop a reading too, and so be seen after a timeout. */
        if (b->blamed_ms >= b->keys.asked_ms)
            b->blamed_ms = 0;
    }
    b->keys = *keys;
}

void
blame_note_test(struct blame *b, uint64_t began_ms)
{
    if (b->by_failure && began_ms >= b->blamed_ms)
        b->blamed_ms = 0;
}

bool
blame_path(struct blame *b, const struct lun_path *path, uint64_t now_ms)
{
    bool explained =
        b->fence_ms && path->lossy_ms < b->fence_ms + BLAME_FENCE_MS;

    if (path->lossy_ms > b->judged_ms) {
        b->judged_ms = path->lossy_ms;
        if (!explained) {
            b->blamed_ms = path->lossy_ms;
            b->by_failure = path->lossy_ms == path->failure_ms;
            snprintf(b->path, sizeof b->path, "%s", path->name);
        }
    }
    return b->blamed_ms && now_ms < b->blamed_ms + BLAMED_MS &&
           strcmp(b->path, path->name) == 0;
}
