/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares readings of the keys. */
#include "lun/fence/reading.h"

#include <string.h>

unsigned
reading_host_of(unsigned cluster, uint64_t key)
{
    struct key k;

    return key_unpack(key, &k) && k.cluster == cluster ? k.host
                                                       : READING_FOREIGN;
}

bool
reading_repeats(const struct lun_keys *k, size_t i)
{
    return key_among(k->keys, i, k->keys[i]);
}

/* Is a->keys[i] the first listing of a key that b lacks? */
static bool
is_only_in(const struct lun_keys *a, size_t i, const struct lun_keys *b)
{
    return !key_among(b->keys, b->n, a->keys[i]) && !reading_repeats(a, i);
}

size_t
reading_count(unsigned cluster, unsigned host, const struct lun_keys *k)
{
    size_t n = 0;

    for (size_t i = 0; i < k->n; i++)
        n += reading_host_of(cluster, k->keys[i]) == host;
    return n;
}

bool
reading_lost_a_key(unsigned cluster, unsigned host,
                   const struct lun_keys *before, const struct lun_keys *now)
{
    for (size_t i = 0; i < before->n; i++)
        if (reading_host_of(cluster, before->keys[i]) == host &&
            is_only_in(before, i, now))
            return true;
    return false;
}

void
reading_compare(const struct lun_keys *before, const struct lun_keys *now,
                struct lun_keys *gone, struct lun_keys *added)
{
    gone->n = before->n;
    memcpy(gone->keys, before->keys, before->n * sizeof *before->keys);
    added->n = 0;
    for (size_t i = 0; i < now->n; i++) {
        size_t at = key_find(gone->keys, gone->n, now->keys[i]);

        if (at < gone->n)
            gone->keys[at] = gone->keys[--gone->n];
        else
            added->keys[added->n++] = now->keys[i];
    }
}

/* The fewest commands that lead from one reading to the other: a REGISTER for
 * each new registration, and a PREEMPT for each key that no REGISTER of its
 * host can have replaced. */
static size_t
fewest_commands(unsigned cluster, const struct lun_keys *before,
                const struct lun_keys *now)
{
    struct lun_keys gone, added;
    size_t preempts = 0, uncounted = 0;

    reading_compare(before, now, &gone, &added);
    for (size_t i = 0; i < gone.n; i++) {
        if (reading_repeats(&gone, i))
            continue;
        if (reading_count(cluster, reading_host_of(cluster, gone.keys[i]),
                          &added) == 0)
            preempts++;
        else
            uncounted += now->skips_replace && uncounted < added.n;
    }
    return added.n - uncounted + preempts;
}

bool
reading_has_gap(unsigned cluster, const struct lun_keys *before,
                const struct lun_keys *now)
{
    int64_t counted = (int64_t)now->generation - before->generation;
    int64_t visible = (int64_t)fewest_commands(cluster, before, now);

    return counted < visible || counted >= visible + 2;
}

bool
reading_shows_replacement(unsigned cluster, unsigned host,
                          const struct lun_keys *before,
                          const struct lun_keys *now)
{
    struct lun_keys gone, added;

    reading_compare(before, now, &gone, &added);
    return !now->skips_replace && gone.n == added.n &&
           reading_count(cluster, host, &gone) == gone.n &&
           reading_count(cluster, host, &added) == added.n &&
           now->generation - before->generation == added.n;
}
