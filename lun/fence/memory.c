/* SPDX-License-Identifier: BSD-3-Clause */
/* Follows the readings, and keeps the results of fences. */
#include "lun/fence/memory.h"

static const struct fence_hosts nobody;

void
fence_forget_own_commands(struct fence_memory *m)
{
    m->fenced = m->resetting = nobody;
    m->reset_counts = false;
}

void
fence_forget_hosts_with_keys(struct fence_memory *m)
{
    for (size_t i = 0; i < m->keys.n; i++) {
        unsigned host = reading_host_of(m->cluster, m->keys.keys[i]);

        if (host != READING_FOREIGN && m->keys.keys[i] != m->reset_key) {
            fence_hosts_put(&m->fenced, host, false);
            fence_hosts_put(&m->adopted, host, false);
            fence_hosts_put(&m->resetting, host, false);
        }
    }
}

/* Two threads' readings can complete in either order.  The older one would look
 * like a restart of PRGENERATION, and cost the next fence a LUN RESET.  A real
 * restart shows in the next reading.  Within one millisecond the order is unknown. */
bool
fence_is_overtaken(const struct fence_memory *m, const struct lun_keys *keys)
{
    return keys->reserved && keys->generation < m->keys.generation &&
           keys->asked_ms <= m->keys.answered_ms;
}

static void
note_changes(struct fence_memory *m, const struct lun_keys *now)
{
    struct lun_keys gone, added;

    if (!m->first_ms)
        m->first_ms = now->answered_ms;
    reading_compare(&m->keys, now, &gone, &added);
    if (added.n > 0 || now->reserved != m->keys.reserved)
        m->refill_ms = now->answered_ms;
    for (size_t i = 0; i < gone.n; i++) {
        unsigned host = reading_host_of(m->cluster, gone.keys[i]);

        if (host == READING_FOREIGN)
            continue;
        /* A key with fewer paths may have been preempted and registered again. */
        m->losses[host] += 1 + key_among(now->keys, now->n, gone.keys[i]);
        m->lost_s[host] = (uint32_t)(now->answered_ms / 1000);
    }
}

void
fence_follow(struct fence_memory *m, const struct lun_keys *keys)
{
    if (fence_is_overtaken(m, keys))
        return;
    m->lapses += !keys->reserved || keys->generation < m->keys.generation;
    note_changes(m, keys);
    if (!keys->reserved || reading_has_gap(m->cluster, &m->keys, keys)) {
        m->gaps++;
        fence_forget_own_commands(m);
        m->adopted = nobody;
    }
    m->keys = *keys;
    fence_forget_hosts_with_keys(m);
}

bool
fence_holds(const struct fence_memory *m, unsigned host)
{
    return fence_hosts_have(&m->fenced, host) ||
           fence_hosts_have(&m->adopted, host);
}

/* ---- sharing a result with the host's other processes -------------------- */

/* PRGENERATION identifies a reading.  This checksum only adds a guard against a
 * count that has restarted; its form is fixed by lun/fence/fence_file.h. */
static uint64_t
keys_sum(const struct fence_memory *m)
{
    uint64_t sum = m->cluster;

    for (size_t i = 0; i < m->keys.n; i++)
        sum += m->keys.keys[i];
    return sum;
}

struct fence_result
fence_proof(const struct fence_memory *m, unsigned host)
{
    return (struct fence_result){fence_holds(m, host) ? host : FENCE_NO_HOST,
                                 m->keys.generation, keys_sum(m)};
}

bool
fence_adopt(struct fence_memory *m, const struct fence_result *r)
{
    if (r->host == FENCE_NO_HOST || !m->keys.reserved ||
        r->generation != m->keys.generation || r->keys_sum != keys_sum(m))
        return false;
    fence_hosts_put(&m->adopted, r->host, true);
    m->lost_s[r->host] = 0;
    return true;
}
