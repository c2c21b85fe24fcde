/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts the registrations that hosts have lost. */
#include "lun/keys/history.h"

static uint32_t
recently_missed(const struct fence_missing *x, const struct lun_keys *now)
{
    bool recent =
        now->answered_ms / 1000 <= x->seen_s + FENCE_MISSING_MS / 1000;

    return recent ? x->n : 0;
}

/* A guess keeps resets rare, and docs/internals/gaps.md lists the gap: each new
 * registration of a host is taken to replace one that it has lost.  One that was on
 * a dead path is not replaced, and its abort may still be waiting. */
void
history_follow(struct fence_memory *m, const struct lun_keys *now)
{
    struct lun_keys gone, added;

    if (!m->first_ms)
        m->first_ms = now->answered_ms;
    witnesses_follow(&m->witnesses, now->keys, now->n);
    reading_compare(&m->keys, now, &gone, &added);
    if (added.n > 0 || now->reserved != m->keys.reserved)
        m->refill_ms = now->answered_ms;
    for (size_t i = 0; i < gone.n; i++) {
        unsigned host = reading_host_of(m->cluster, gone.keys[i]);

        if (host == READING_FOREIGN)
            continue;
        /* A key with fewer paths may have been preempted and registered again. */
        m->losses[host] += 1 + key_among(now->keys, now->n, gone.keys[i]);
        m->missing[host].n = recently_missed(&m->missing[host], now) + 1;
        m->missing[host].seen_s = (uint32_t)(now->answered_ms / 1000);
    }
    for (size_t i = 0; i < added.n; i++) {
        unsigned host = reading_host_of(m->cluster, added.keys[i]);

        if (host != READING_FOREIGN && m->missing[host].n > 0)
            m->missing[host].n--;
    }
}

/* Another thread's older reading may have brought a missing key back since ours. */
struct history_doubts
history_doubts(const struct fence_memory *m, unsigned host,
               const struct lun_keys *keys)
{
    return (struct history_doubts){
        .earlier_abort = recently_missed(&m->missing[host], keys) ||
                         keys->answered_ms / 1000 < m->missing[host].reset_s ||
                         reading_lost_a_key(m->cluster, host, &m->keys, keys),
        .lost_keys = witnesses_gone(&m->witnesses, keys->keys, keys->n),
    };
}

void
history_note_reset(struct fence_memory *m, unsigned host, uint64_t now_ms)
{
    m->missing[host].reset_s = (uint32_t)((now_ms + FENCE_MISSING_MS) / 1000);
}

void
history_note_fence(struct fence_memory *m, unsigned host)
{
    m->missing[host] = (struct fence_missing){0};
    fence_hosts_put(&m->recalled, host, true);
}

/* ---- what a new process has not seen ------------------------------------- */

/* The most paths on which one key of the cluster is registered. */
static uint32_t
most_paths(const struct fence_memory *m, const struct lun_keys *k)
{
    uint32_t most = 0;

    for (size_t i = 0; i < k->n; i++) {
        uint32_t n = 0;

        for (size_t j = i; j < k->n; j++)
            n += k->keys[j] == k->keys[i];
        if (n > most &&
            reading_host_of(m->cluster, k->keys[i]) != READING_FOREIGN)
            most = n;
    }
    return most;
}

bool
history_is_short(const struct fence_memory *m, unsigned host)
{
    size_t n = reading_count(m->cluster, host, &m->keys);

    return m->keys.answered_ms < m->first_ms + FENCE_MISSING_MS &&
           !m->keys.abort_only && !fence_hosts_have(&m->recalled, host) &&
           n > 0 && n < most_paths(m, &m->keys);
}

unsigned
history_registrations(const struct fence_memory *m, unsigned host,
                      uint64_t now_ms)
{
    if (now_ms > m->keys.answered_ms + FENCE_MISSING_MS)
        return 0;
    return (unsigned)reading_count(m->cluster, host, &m->keys) +
           recently_missed(&m->missing[host], &m->keys);
}

void
history_recall(struct fence_memory *m, unsigned host, unsigned had)
{
    fence_hosts_put(&m->recalled, host, true);
    if (had <= history_registrations(m, host, m->keys.answered_ms))
        return;
    m->missing[host].n =
        had - (uint32_t)reading_count(m->cluster, host, &m->keys);
    m->missing[host].seen_s = (uint32_t)(m->keys.answered_ms / 1000);
}
