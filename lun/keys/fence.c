/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides the steps of a fence. */
#include "lun/keys/fence.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/rules.h"

/* Between the preemptions of keys that the array keeps. */
#define WAIT_MS      20
#define WAIT_MOST_MS 200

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

/* returns: 0 for a key of another cluster or program */
static unsigned
host_of(const struct fence_memory *m, uint64_t key)
{
    struct key k;

    return key_unpack(key, &k) && k.cluster == m->cluster ? k.host : 0;
}

/* Could a key have come and gone between two readings?  That takes two steps of
 * PRGENERATION more than the visible changes need at least.  Fewer steps than
 * those mean that the array has lost keys or restarted its count.
 *
 * source:  SPC-4 6.15.2: each REGISTER and PREEMPT increments PRGENERATION, as
 *          in tgt's spc.c; LIO's target_core_pr.c skips an unregistration */
static bool
has_gap(const struct fence_memory *m, const struct lun_keys *before,
        const struct lun_keys *now)
{
    struct lun_keys gone = *before;
    struct fence_hosts registered = {{0}};
    uint32_t steps = now->generation - before->generation;

    for (size_t i = 0; i < now->n; i++) {
        size_t at = key_find(gone.keys, gone.n, now->keys[i]);

        if (at < gone.n) {
            gone.keys[at] = gone.keys[--gone.n];
        } else {
            put(&registered, host_of(m, now->keys[i]), true);
            steps--;
        }
    }
    /* One PREEMPT removes all copies of a key, and a REGISTER may replace it. */
    for (size_t i = 0; i < gone.n; i++)
        steps -= !key_among(gone.keys, i, gone.keys[i]) &&
                 !is_in(&registered, host_of(m, gone.keys[i]));
    return steps >= 2;
}

static void
forget_hosts_with_keys(struct fence_memory *m)
{
    for (size_t i = 0; i < m->keys.n; i++) {
        unsigned host = host_of(m, m->keys.keys[i]);

        if (host && m->keys.keys[i] != m->reset_key) {
            put(&m->fenced, host, false);
            put(&m->adopted, host, false);
            put(&m->resetting, host, false);
        }
    }
}

/* returns: the host of a->keys[i], if b lacks that key and it is no repetition;
 *          otherwise 0 */
static unsigned
host_if_only_in(const struct fence_memory *m, const struct lun_keys *a,
                size_t i, const struct lun_keys *b)
{
    uint64_t key = a->keys[i];

    return key_among(b->keys, b->n, key) || key_among(a->keys, i, key)
               ? 0
               : host_of(m, key);
}

static bool
has_lost_a_key(const struct fence_memory *m, unsigned host,
               const struct lun_keys *before, const struct lun_keys *now)
{
    for (size_t i = 0; i < before->n && host; i++)
        if (host_if_only_in(m, before, i, now) == host)
            return true;
    return false;
}

static uint32_t
recently_missed(const struct fence_missing *x, const struct lun_keys *now)
{
    return now->answered_ms / 1000 <= x->seen_s + FENCE_MISSING_MS / 1000 ? x->n
                                                                          : 0;
}

/* Two guesses keep resets rare; docs/guarantees.md lists the gap.  A new key is
 * taken to replace a lost one.  A key on several paths, which is a kernel
 * device's, is taken to replace all.  Entry 0 collects keys that do not count.
 */
static void
count_missing(struct fence_memory *m, const struct lun_keys *now)
{
    for (size_t i = 0; i < m->keys.n; i++) {
        struct fence_missing *x =
            &m->missing[host_if_only_in(m, &m->keys, i, now)];

        *x = (struct fence_missing){recently_missed(x, now) + 1,
                                    (uint32_t)(now->answered_ms / 1000)};
    }
    for (size_t i = 0; i < now->n; i++) {
        struct fence_missing *x =
            &m->missing[host_if_only_in(m, now, i, &m->keys)];

        x->n -= x->n > 0;
        if (key_among(now->keys, i, now->keys[i]))
            m->missing[host_of(m, now->keys[i])].n = 0;
    }
}

void
fence_follow(struct fence_memory *m, const struct lun_keys *keys)
{
    count_missing(m, keys);
    if (!keys->reserved || has_gap(m, &m->keys, keys))
        m->fenced = m->adopted = m->resetting = nobody;
    m->keys = *keys;
    forget_hosts_with_keys(m);
    witnesses_follow(&m->witnesses, keys->keys, keys->n);
}

/* A host on a kernel device has one key, which is listed once for each path. */
static void
find_victims(struct fence *f, const struct fence_memory *m,
             const struct lun_keys *keys)
{
    uint64_t sum = 0;

    f->nvictims = 0;
    for (size_t i = 0; i < keys->n && f->host; i++) {
        uint64_t key = keys->keys[i];

        if (host_of(m, key) == f->host && key != f->own &&
            !key_among(f->victims, f->nvictims, key)) {
            f->victims[f->nvictims++] = key;
            sum += key;
        }
    }
    if (!rule_kept(RULE_EVERY_KEY) && f->nvictims > 0) {
        f->victims[0] = f->victims[f->nvictims - 1];
        f->nvictims = !f->begun;
    }
    f->repeats = sum == f->victims_sum ? f->repeats + 1 : 0;
    f->victims_sum = sum;
}

/* May the host have lost a key to something other than our own abort? */
static bool
key_was_taken(const struct fence *f, const struct fence_memory *m,
              const struct lun_keys *keys)
{
    return has_lost_a_key(m, f->host, &f->expected, keys) ||
           has_gap(m, &f->expected, keys);
}

/* Will the victims' aborts cover all that the host has sent?  Another thread's
 * older reading may have brought a missing key back since ours. */
static bool
has_all_its_keys(const struct fence *f, const struct fence_memory *m,
                 const struct lun_keys *keys)
{
    return f->nvictims > 0 && !recently_missed(&m->missing[f->host], keys) &&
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

/* A reset that outlasts one fence counts for the next, if the host has had no
 * key since.  Bit 0 stands for a reset that only lost keys call for. */
static enum fence_step
reset(struct fence *f, struct fence_memory *m)
{
    if (m->reset_key != f->own ||
        !is_in(&m->resetting, f->accounted ? 0 : f->host)) {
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
    m->missing[f->host].n = 0;
    return FENCE_DONE;
}

enum fence_step
fence_next(struct fence *f, struct fence_memory *m, const struct lun_keys *keys,
           uint64_t nexus, uint64_t own)
{
    if (!key_among(keys->keys, keys->n, own) ||
        (key_among(keys->keys, keys->n, f->conflict) && nexus == f->nexus &&
         keys->generation == f->expected.generation))
        return FENCE_UNREGISTERED;
    /* Only a later answer on the same nexus proves that the earlier ones came
     * from this LUN. */
    if (nexus != m->nexus)
        m->fenced = m->resetting = nobody;
    if (f->begun && nexus != f->nexus)
        f->accounted = f->was_reset = false;
    m->nexus = f->nexus = nexus;
    f->own = own;
    f->conflict = 0;
    /* A key that the host has registered during the reset has no old write. */
    if (f->was_reset)
        return done(f, m);

    find_victims(f, m, keys);
    if (!f->begun)
        f->accounted |= has_all_its_keys(f, m, keys) || is_adopted(f, m, keys);
    else if (key_was_taken(f, m, keys))
        f->accounted = false;
    f->accounted |= f->host == 0 || is_in(&m->fenced, f->host);
    f->begun = true;
    f->expected = *keys;

    /* A new key is preempted at once, or the host would register once more. */
    if (f->nvictims > 0) {
        f->wait_ms = clock_patience_ms(WAIT_MS, f->repeats / 2, WAIT_MOST_MS);
        return f->repeats > 0 && f->repeats % 2 == 0 ? FENCE_WAIT
                                                     : FENCE_PREEMPT;
    }
    if (rule_kept(RULE_ABORT) &&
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
    if (result < 0) /* the next reading shows whether the key is gone */
        return;
    f->accounted &= result == 0;
    e->generation++;
    for (size_t at; (at = key_find(e->keys, e->n, victim)) < e->n;)
        e->keys[at] = e->keys[--e->n];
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
    return (struct fence_result){is_in(&m->fenced, f->host) ? f->host : 0,
                                 m->keys.generation, keys_sum(m)};
}

void
fence_adopt(struct fence_memory *m, const struct fence_result *r)
{
    if (r->host && m->keys.reserved && r->generation == m->keys.generation &&
        r->keys_sum == keys_sum(m)) {
        put(&m->adopted, r->host, true);
        m->missing[r->host].n = 0;
    }
}
