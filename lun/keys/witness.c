/* SPDX-License-Identifier: BSD-3-Clause */
/* Follows the keys on a LUN, and stores them one to a line (slots.h). */
#include "lun/keys/witness.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "lun/keys/key.h"
#include "common/file/slots.h"

#define LINE_LEN 17

static const struct slots_kind kind = {"detour-witnesses", 4096};

bool
witnesses_among(const struct witnesses *w, const uint64_t *keys, size_t n)
{
    for (size_t i = 0; i < w->n; i++)
        if (key_standing(keys, n, w->keys[i]))
            return true;
    return false;
}

bool
witnesses_gone(const struct witnesses *w, const uint64_t *keys, size_t n)
{
    struct key k;

    if (w->n == 0 || witnesses_among(w, keys, n))
        return false;
    for (size_t i = 0; i < n; i++)
        if (key_unpack(keys[i], &k) &&
            key_among(keys, n, witness_receipt(keys[i])))
            return false;
    return true;
}

/* Other programs register the same key again, so theirs prove nothing. */
void
witnesses_follow(struct witnesses *w, const uint64_t *keys, size_t n)
{
    struct key k;

    if (witnesses_gone(w, keys, n))
        return;
    w->n = 0;
    for (size_t i = 0; i < n && w->n < WITNESSES_MAX; i++)
        if (key_unpack(keys[i], &k))
            witnesses_add(w, keys[i]);
}

void
witnesses_add(struct witnesses *w, uint64_t key)
{
    if (key_among(w->keys, w->n, key))
        return;
    if (w->n < WITNESSES_MAX)
        w->n++;
    w->keys[w->n - 1] = key;
}

bool
witnesses_outdated(const struct witnesses *saved, const struct witnesses *now,
                   unsigned host)
{
    size_t kept = 0, missing = 0;
    struct key k;

    for (size_t i = 0; i < now->n; i++) {
        if (!key_unpack(now->keys[i], &k) || k.host == host)
            continue;
        if (key_among(saved->keys, saved->n, now->keys[i]))
            kept++;
        else
            missing++;
    }
    return missing > 0 && missing >= kept;
}

static struct witnesses
load(const char *statedir, const char *lun, const char *suffix)
{
    struct witnesses w = {.n = 0};
    char path[PATH_MAX];
    int err = slots_path(path, statedir, lun, suffix);
    char *text = err ? NULL : slots_read(path, &kind);

    if (err || (!text && errno == ENOENT))
        return w;
    for (char *at = text; at && w.n < WITNESSES_MAX; w.n++) {
        w.keys[w.n] = strtoull(at, &at, 16);
        if (w.keys[w.n] == 0)
            break;
    }
    free(text);
    if (w.n == 0)
        witnesses_add(&w, key_pack((struct key){.epoch = 0}));
    return w;
}

static int
save(const char *statedir, const char *lun, const char *suffix,
     const struct witnesses *w)
{
    char path[PATH_MAX];
    char text[WITNESSES_MAX * LINE_LEN + 1] = "";
    int err = slots_path(path, statedir, lun, suffix);

    for (size_t i = 0; i < w->n; i++)
        snprintf(text + i * LINE_LEN, LINE_LEN + 1, "%016" PRIx64 "\n",
                 w->keys[i]);
    return err ? err : slots_make(path, statedir, &kind, text, true);
}

struct witnesses
witnesses_load(const char *statedir, const char *lun)
{
    return load(statedir, lun, "witnesses");
}

int
witnesses_save(const char *statedir, const char *lun, const struct witnesses *w)
{
    return save(statedir, lun, "witnesses", w);
}

struct witnesses
witnesses_shared(const char *rundir, const char *lun)
{
    return load(rundir, lun, "new-witnesses");
}

void
witnesses_share(const char *rundir, const char *lun, const struct witnesses *w)
{
    (void)save(rundir, lun, "new-witnesses", w);
}
