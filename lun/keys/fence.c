/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides the steps of a fence. */
#include "lun/keys/fence.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/rules.h"

/* Between the preemptions of keys that the array keeps. */
#define WAIT_MS      20
#define WAIT_MOST_MS 200

/* In place of a host number, for the keys of other clusters and programs. */
#define FOREIGN (KEY_HOST_MAX + 1)

static const struct fence_hosts nobody;

static bool
is_in(const struct fence_hosts *set, unsigned host)
{
    return (set->bits[host / 64] >> host % 64 & 1) != 0;
}

static void
put(struct fence_hosts *set, unsigned host, bool in)
{
    set->bits[host / 64] &= ~(UINT64_C(1) << host % 64);
    set->bits[host / 64] |= (uint64_t)in << host % 64;
}

/* ---- comparing two readings ---------------------------------------------- */

static unsigned
host_of(const struct fence_memory *m, uint64_t key)
{
    struct key k;

    return key_unpack(key, &k) && k.cluster == m->cluster ? k.host : FOREIGN;
}

/* A host on a kernel device has one key, which is listed once for each path. */
static bool
is_repetition(const struct lun_keys *k, size_t i)
{
    return key_among(k->keys, i, k->keys[i]);
}

/* Is a->keys[i] the first listing of a key that b lacks? */
static bool
is_only_in(const struct lun_keys *a, size_t i, const struct lun_keys *b)
{
    return !key_among(b->keys, b->n, a->keys[i]) && !is_repetition(a, i);
}

static size_t
registrations_of(const struct fence_memory *m, unsigned host,
                 const struct lun_keys *k)
{
    size_t n = 0;

    for (size_t i = 0; i < k->n; i++)
        n += host_of(m, k->keys[i]) == host;
    return n;
}

static bool
has_lost_a_key(const struct fence_memory *m, unsigned host,
               const struct lun_keys *before, const struct lun_keys *now)
{
    for (size_t i = 0; i < before->n; i++)
        if (host_of(m, before->keys[i]) == host && is_only_in(before, i, now))
            return true;
    return false;
}

/* The registrations that only one of two readings has. */
static void
compare(const struct lun_keys *before, const struct lun_keys *now,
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
fewest_commands(const struct fence_memory *m, const struct lun_keys *before,
                const struct lun_keys *now)
{
    struct lun_keys gone, added;
    size_t preempts = 0, uncounted = 0;

    compare(before, now, &gone, &added);
    for (size_t i = 0; i < gone.n; i++) {
        if (is_repetition(&gone, i))
            continue;
        if (registrations_of(m, host_of(m, gone.keys[i]), &added) == 0)
            preempts++;
        else
            uncounted += now->skips_replace && uncounted < added.n;
    }
    return added.n - uncounted + preempts;
}

/* Could a key have come and gone between two readings?  That takes two more
 * commands than the visible changes.  If PRGENERATION has counted too few, the
 * array has lost keys or restarted its count, and anything may have happened.
 *
 * source:  SPC-4 6.15.2: each REGISTER and PREEMPT increments PRGENERATION, as
 *          in tgt's spc.c; LIO's target_core_pr.c skips an unregistration */
static bool
has_gap(const struct fence_memory *m, const struct lun_keys *before,
        const struct lun_keys *now)
{
    int64_t counted = (int64_t)now->generation - before->generation;
    int64_t visible = (int64_t)fewest_commands(m, before, now);

    return counted < visible || counted >= visible + 2;
}

/* ---- between fences ------------------------------------------------------ */

static void
forget_own_commands(struct fence_memory *m)
{
    m->fenced = m->resetting = nobody;
    m->reset_counts = false;
}

static void
forget_hosts_with_keys(struct fence_memory *m)
{
    for (size_t i = 0; i < m->keys.n; i++) {
        unsigned host = host_of(m, m->keys.keys[i]);

        if (host != FOREIGN && m->keys.keys[i] != m->reset_key) {
            put(&m->fenced, host, false);
            put(&m->adopted, host, false);
            put(&m->resetting, host, false);
        }
    }
}

static uint32_t
recently_missed(const struct fence_missing *x, const struct lun_keys *now)
{
    bool recent =
        now->answered_ms / 1000 <= x->seen_s + FENCE_MISSING_MS / 1000;

    return recent ? x->n : 0;
}

/* A guess keeps resets rare, and docs/guarantees.md lists the gap: each new
 * registration of a host is taken to replace one that it has lost.  One that was on
 * a dead path is not replaced, and its abort may still be waiting. */
static void
count_missing(struct fence_memory *m, const struct lun_keys *now)
{
    struct lun_keys gone, added;

    compare(&m->keys, now, &gone, &added);
    if (added.n > 0 || now->reserved != m->keys.reserved)
        m->refill_ms = now->answered_ms;
    for (size_t i = 0; i < gone.n; i++) {
        unsigned host = host_of(m, gone.keys[i]);

        if (host == FOREIGN)
            continue;
        /* A key with fewer paths may have been preempted and registered again. */
        m->losses[host] += 1 + key_among(now->keys, now->n, gone.keys[i]);
        m->missing[host].n = recently_missed(&m->missing[host], now) + 1;
        m->missing[host].seen_s = (uint32_t)(now->answered_ms / 1000);
    }
    for (size_t i = 0; i < added.n; i++) {
        unsigned host = host_of(m, added.keys[i]);

        if (host != FOREIGN && m->missing[host].n > 0)
            m->missing[host].n--;
    }
}

/* Two threads' readings can complete in either order.  The older one would look
 * like a restart of PRGENERATION, and cost the next fence a LUN RESET.  A real
 * restart shows in the next reading. */
static bool
is_overtaken(const struct fence_memory *m, const struct lun_keys *keys)
{
    return keys->reserved && keys->generation < m->keys.generation &&
           keys->asked_ms < m->keys.answered_ms;
}

void
fence_follow(struct fence_memory *m, const struct lun_keys *keys)
{
    if (is_overtaken(m, keys))
        return;
    m->lapses += !keys->reserved || keys->generation < m->keys.generation;
    if (!m->first_ms)
        m->first_ms = keys->answered_ms;
    count_missing(m, keys);
    if (!keys->reserved || has_gap(m, &m->keys, keys)) {
        m->gaps++;
        forget_own_commands(m);
        m->adopted = nobody;
    }
    m->keys = *keys;
    forget_hosts_with_keys(m);
    witnesses_follow(&m->witnesses, keys->keys, keys->n);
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
        if (n > most && host_of(m, k->keys[i]) != FOREIGN)
            most = n;
    }
    return most;
}

bool
fence_lacks_history(const struct fence_memory *m, unsigned host)
{
    size_t n = registrations_of(m, host, &m->keys);

    return m->keys.answered_ms < m->first_ms + FENCE_MISSING_MS &&
           !m->keys.abort_only && !is_in(&m->recalled, host) && n > 0 &&
           n < most_paths(m, &m->keys);
}

unsigned
fence_history(const struct fence_memory *m, unsigned host, uint64_t now_ms)
{
    if (now_ms > m->keys.answered_ms + FENCE_MISSING_MS)
        return 0;
    return (unsigned)registrations_of(m, host, &m->keys) +
           recently_missed(&m->missing[host], &m->keys);
}

void
fence_recall(struct fence_memory *m, unsigned host, unsigned had)
{
    put(&m->recalled, host, true);
    if (had <= fence_history(m, host, m->keys.answered_ms))
        return;
    m->missing[host].n = had - (uint32_t)registrations_of(m, host, &m->keys);
    m->missing[host].seen_s = (uint32_t)(m->keys.answered_ms / 1000);
}

/* ---- one fence ----------------------------------------------------------- */

static int
older_first(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

static void
find_victims(struct fence *f, const struct fence_memory *m,
             const struct lun_keys *keys)
{
    uint64_t found[LUN_KEYS_MAX];
    bool any_new = false;
    size_t n = 0;

    for (size_t i = 0; i < keys->n; i++) {
        uint64_t key = keys->keys[i];

        if (host_of(m, key) != f->host || key == f->own ||
            is_repetition(keys, i))
            continue;
        found[n++] = key;
        any_new |= !key_among(f->victims, f->nvictims, key);
    }
    f->repeats = any_new || n != f->nvictims ? 0 : f->repeats + 1;
    memcpy(f->victims, found, n * sizeof *found);
    qsort(f->victims, n, sizeof *found, older_first);
    f->nvictims = n;
    if (!rule_kept(RULE_EVERY_KEY) && n > 0) {
        f->victims[0] = found[n - 1];
        f->nvictims = !f->begun;
    }
}

/* Has PRGENERATION counted only a REGISTER for each key that the host has lost?  An
 * abort of the new key then covers the same sessions. */
static bool
has_replaced_its_keys(const struct fence_memory *m, unsigned host,
                      const struct lun_keys *before, const struct lun_keys *now)
{
    struct lun_keys gone, added;

    compare(before, now, &gone, &added);
    return !now->skips_replace && gone.n == added.n &&
           registrations_of(m, host, &gone) == gone.n &&
           registrations_of(m, host, &added) == added.n &&
           now->generation - before->generation == added.n;
}

/* During a slow abort, another host's key can come and go.  Do the readings in
 * between show every key, and no loss of this host's but by our preemptions? */
static bool
was_watched(const struct fence *f, const struct fence_memory *m,
            const struct lun_keys *keys)
{
    return f->followed && keys->generation == m->keys.generation &&
           f->gaps == m->gaps && f->losses == m->losses[f->host];
}

/* May the host have lost a key to something other than our own abort? */
static bool
key_was_taken(const struct fence *f, const struct fence_memory *m,
              const struct lun_keys *keys)
{
    if (!f->no_new_keys &&
        has_replaced_its_keys(m, f->host, &f->expected, keys))
        return false;
    return has_lost_a_key(m, f->host, &f->expected, keys) ||
           (!f->no_new_keys && has_gap(m, &f->expected, keys) &&
            !was_watched(f, m, keys));
}

/* Will the victims' aborts cover all that the host has sent?  Another thread's
 * older reading may have brought a missing key back since ours. */
static bool
has_all_its_keys(const struct fence *f, const struct fence_memory *m,
                 const struct lun_keys *keys)
{
    return f->nvictims > 0 && !recently_missed(&m->missing[f->host], keys) &&
           keys->answered_ms / 1000 >= m->missing[f->host].reset_s &&
           !has_lost_a_key(m, f->host, &m->keys, keys);
}

/* Another thread's older reading may have adopted a result since. */
static bool
is_adopted(const struct fence *f, const struct fence_memory *m,
           const struct lun_keys *keys)
{
    return is_in(&m->adopted, f->host) &&
           keys->generation == m->keys.generation;
}

/* Keeps f->accounted true to this reading. */
static void
account(struct fence *f, const struct fence_memory *m,
        const struct lun_keys *keys)
{
    if (f->begun &&
        (key_was_taken(f, m, keys) || (f->resumed && f->lapses != m->lapses)))
        f->accounted = false;
    if (f->host == FENCE_NO_HOST || is_in(&m->fenced, f->host))
        f->accounted = true;
    else if (!f->begun || f->resumed)
        f->accounted |= has_all_its_keys(f, m, keys) || is_adopted(f, m, keys);
}

/* A reset that outlasts one fence counts for the next, if only lost keys call
 * for it, or if the host has had no key since. */
static enum fence_step
reset(struct fence *f, struct fence_memory *m)
{
    bool reuse = m->reset_counts && m->reset_key == f->own &&
                 (f->accounted || is_in(&m->resetting, f->host));

    if (!f->accounted)
        m->missing[f->host].reset_s =
            (uint32_t)((f->expected.answered_ms + FENCE_MISSING_MS) / 1000);
    if (!reuse) {
        m->reset_counts = true;
        memset(&m->resetting, 0xFF, sizeof m->resetting);
        m->reset_key = f->own;
        forget_hosts_with_keys(m);
        m->reset_no++;
    }
    f->reset_no = m->reset_no;
    return FENCE_RESET;
}

static enum fence_step
done(const struct fence *f, struct fence_memory *m)
{
    INVARIANT(f->was_reset || (f->accounted && f->nvictims == 0) ||
              !rule_kept(RULE_ABORT));
    m->missing[f->host] = (struct fence_missing){0};
    put(&m->recalled, f->host, true);
    return FENCE_DONE;
}

/* A host cannot abort its own commands: docs/guarantees.md lists that gap. */
static enum fence_step
do_without_reset(const struct fence *f)
{
    return f->aborted || f->no_new_keys ? FENCE_DONE : FENCE_IMPOSSIBLE;
}

enum fence_step
fence_next(struct fence *f, struct fence_memory *m, const struct lun_keys *keys,
           uint64_t nexus, uint64_t own)
{
    /* A PREEMPT conflicts if its victim is gone, or its sender has no key. */
    bool refused = key_among(keys->keys, keys->n, f->conflict) &&
                   nexus == f->nexus &&
                   keys->generation == f->expected.generation;

    if (refused || !key_among(keys->keys, keys->n, own))
        return FENCE_UNREGISTERED;
    /* Only a later answer on the same nexus proves that the earlier ones came
     * from this LUN. */
    if (nexus != m->nexus)
        forget_own_commands(m);
    if (f->begun && nexus != f->nexus)
        f->accounted = f->was_reset = f->aborted = false;
    m->nexus = f->nexus = nexus;
    f->own = own;
    f->conflict = 0;
    /* A key that the host has registered during the reset has no old write. */
    if (f->was_reset)
        return done(f, m);
    /* The memory is of another reading.  That only matters for the last step. */
    if (is_overtaken(m, keys) &&
        (fence_holds(m, f->host) || registrations_of(m, f->host, keys) == 0)) {
        f->wait_ms = 0;
        return FENCE_WAIT;
    }

    find_victims(f, m, keys);
    account(f, m, keys);
    f->begun = true;
    f->resumed = false;
    f->lapses = m->lapses;
    f->gaps = m->gaps;
    f->losses = m->losses[f->host];
    f->followed = keys->generation == m->keys.generation;
    f->expected = *keys;

    /* A new key is preempted at once, or the host would register once more.
     * Keys that stay are preempted again after a pause. */
    if (f->nvictims > 0) {
        f->wait_ms = clock_patience_ms(WAIT_MS, f->repeats / 2, WAIT_MOST_MS);
        return f->repeats > 0 && f->repeats % 2 == 0 ? FENCE_WAIT
                                                     : FENCE_PREEMPT;
    }
    if (keys->abort_only && !f->accounted && rule_kept(RULE_ABORT))
        return do_without_reset(f);
    if (!keys->abort_only && rule_kept(RULE_ABORT) &&
        (!f->accounted || witnesses_gone(&m->witnesses, keys->keys, keys->n)))
        return reset(f, m);
    if (keys->generation == m->keys.generation) /* no newer reading */
        put(&m->fenced, f->host, true);
    return done(f, m);
}

void
fence_preempted(struct fence *f, uint64_t victim, int result)
{
    struct lun_keys *e = &f->expected;

    if (result == -EBADE)
        f->conflict = victim;
    else
        f->preempted = true;
    if (result < 0) /* the next reading shows whether the key is gone */
        return;
    f->accounted &= result == 0;
    f->unaborted |= result > 0;
    if (result == 0 && e->abort_only)
        f->accounted = f->aborted = true;
    e->generation++;
    for (size_t at; (at = key_find(e->keys, e->n, victim)) < e->n;) {
        e->keys[at] = e->keys[--e->n];
        f->losses++;
    }
}

uint64_t
fence_next_vanished(const struct fence *f, const struct lun_keys *keys)
{
    for (size_t i = 0; i < f->nvictims; i++)
        if (key_among(f->expected.keys, f->expected.n, f->victims[i]) &&
            !key_among(keys->keys, keys->n, f->victims[i]))
            return f->victims[i];
    return 0;
}

/* The abort may be older than the request, so the keys must confirm it. */
void
fence_aborted_late(struct fence *f, uint64_t victim)
{
    fence_preempted(f, victim, 0);
    f->aborted = false;
}

void
fence_resume(struct fence *f)
{
    f->resumed = true;
    f->was_reset = f->aborted = false;
    f->conflict = f->repeats = 0;
}

void
fence_was_reset(struct fence *f, struct fence_memory *m)
{
    f->was_reset = true;
    if (f->reset_no == m->reset_no)
        m->fenced = m->resetting;
    witnesses_add(&m->witnesses, f->own);
}

bool
fence_holds(const struct fence_memory *m, unsigned host)
{
    return is_in(&m->fenced, host) || is_in(&m->adopted, host);
}

/* ---- sharing a result with the host's other processes -------------------- */

/* PRGENERATION identifies a reading.  This checksum only adds a guard against a
 * count that has restarted; its form is fixed by lun/keys/fence_file.h. */
static uint64_t
keys_sum(const struct fence_memory *m)
{
    uint64_t sum = m->cluster;

    for (size_t i = 0; i < m->keys.n; i++)
        sum += m->keys.keys[i];
    return sum;
}

struct fence_result
fence_result_of(const struct fence *f, const struct fence_memory *m)
{
    return (struct fence_result){is_in(&m->fenced, f->host) ? f->host
                                                            : FENCE_NO_HOST,
                                 m->keys.generation, keys_sum(m)};
}

struct fence_result
fence_proof(const struct fence_memory *m, unsigned host)
{
    return (struct fence_result){fence_holds(m, host) ? host : FENCE_NO_HOST,
                                 m->keys.generation, keys_sum(m)};
}

bool
fence_may_have_rival(const struct fence *f)
{
    return !f->accounted && !f->unaborted && !f->unrivalled;
}

bool
fence_adopt(struct fence_memory *m, const struct fence_result *r)
{
    if (r->host == FENCE_NO_HOST || !m->keys.reserved ||
        r->generation != m->keys.generation || r->keys_sum != keys_sum(m))
        return false;
    put(&m->adopted, r->host, true);
    m->missing[r->host] = (struct fence_missing){0};
    put(&m->recalled, r->host, true);
    return true;
}
