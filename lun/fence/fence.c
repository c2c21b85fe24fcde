/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides the steps of a fence. */
#include "lun/fence/fence.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/rules.h"

/* Between the preemptions of keys that the array keeps. */
#define WAIT_MS      20
#define WAIT_MOST_MS 200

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

        if (reading_host_of(m->cluster, key) != f->host || key == f->own ||
            reading_repeats(keys, i))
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
        reading_shows_replacement(m->cluster, f->host, &f->expected, keys))
        return false;
    return reading_lost_a_key(m->cluster, f->host, &f->expected, keys) ||
           (!f->no_new_keys &&
            reading_has_gap(m->cluster, &f->expected, keys) &&
            !was_watched(f, m, keys));
}

static size_t
count_victims(const struct fence *f, bool (*is_of_kind)(uint64_t key))
{
    size_t n = 0;

    for (size_t i = 0; i < f->nvictims; i++)
        n += is_of_kind(f->victims[i]);
    return n;
}

/* Will the victims' aborts cover all that the host has sent?  The LUN can still
 * store the ordinary key of an iscsi:// session from before 0.7.0. */
static bool
victims_suffice(const struct fence *f)
{
    if (f->no_new_keys)
        return key_among(f->victims, f->nvictims, f->doubted);
    if (!rule_kept(RULE_KEY_ORDER))
        return f->nvictims > 0;
    return count_victims(f, key_is_ordinary) == 1 &&
           count_victims(f, key_is_of_session) == 0;
}

/* Another thread's older reading may have adopted a result since. */
static bool
is_adopted(const struct fence *f, const struct fence_memory *m,
           const struct lun_keys *keys)
{
    return fence_hosts_have(&m->adopted, f->host) &&
           keys->generation == m->keys.generation;
}

/* Keeps f->accounted true to this reading. */
static void
account(struct fence *f, const struct fence_memory *m,
        const struct lun_keys *keys)
{
    bool proven = f->host != FENCE_NO_HOST &&
                  (fence_hosts_have(&m->fenced, f->host) ||
                   ((!f->begun || f->resumed) && is_adopted(f, m, keys)));

    if (f->begun &&
        (key_was_taken(f, m, keys) || (f->resumed && f->lapses != m->lapses))) {
        f->accounted = false;
        f->promise = 0;
    }
    if (key_among(f->victims, f->nvictims, f->ordinary))
        f->ordinary = 0; /* we have aborted it between two of its REGISTERs */
    proven |= fence_wants_promise(f) && f->ordinary == f->promise;
    if (proven || f->host == FENCE_NO_HOST)
        f->accounted = true;
    else if (!f->begun || f->resumed)
        f->accounted |= victims_suffice(f);
}

/* A reset that outlasts one fence counts for the next, if the host has had no key
 * since. */
static enum fence_step
reset(struct fence *f, struct fence_memory *m)
{
    bool reuse = m->reset_counts && m->reset_key == f->own &&
                 fence_hosts_have(&m->resetting, f->host);

    if (!reuse) {
        m->reset_counts = true;
        memset(&m->resetting, 0xFF, sizeof m->resetting);
        m->reset_key = f->own;
        fence_forget_hosts_with_keys(m);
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
    m->lost_s[f->host] = 0;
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
        fence_forget_own_commands(m);
    if (f->begun && nexus != f->nexus) {
        f->accounted = f->was_reset = f->aborted = false;
        f->ordinary = 0;
    }
    m->nexus = f->nexus = nexus;
    f->own = own;
    f->conflict = 0;
    /* A key that the host has registered during the reset has no old write. */
    if (f->was_reset)
        return done(f, m);
    /* The memory is of another reading.  That only matters for the last step. */
    if (fence_is_overtaken(m, keys) &&
        (fence_holds(m, f->host) ||
         reading_count(m->cluster, f->host, keys) == 0)) {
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
    if (!f->accounted && rule_kept(RULE_ABORT))
        return keys->abort_only ? do_without_reset(f) : reset(f, m);
    if (keys->generation == m->keys.generation) /* no newer reading */
        fence_hosts_put(&m->fenced, f->host, true);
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
    f->accounted &= result == 0 && !f->keyless;
    f->owes_reset |= result > 0 || key_is_of_session(victim) || f->keyless;
    f->promise = 0;
    if (result == 0 && key_is_ordinary(victim))
        f->ordinary = victim;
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
    f->promise = f->conflict = f->repeats = 0;
}

void
fence_was_reset(struct fence *f, struct fence_memory *m)
{
    f->was_reset = true;
    if (f->reset_no == m->reset_no)
        m->fenced = m->resetting;
}

void
fence_shares_reset(struct fence *f)
{
    f->was_reset = true;
}

struct fence_result
fence_result_of(const struct fence *f, const struct fence_memory *m)
{
    return fence_proof(
        m, fence_hosts_have(&m->fenced, f->host) ? f->host : FENCE_NO_HOST);
}

bool
fence_meets_temporary_keys(const struct fence *f)
{
    return f->nvictims > 0 && !f->accounted &&
           count_victims(f, key_is_ordinary) == 0 &&
           count_victims(f, key_is_of_session) == 0;
}

bool
fence_wants_promise(const struct fence *f)
{
    return f->ordinary != 0 && !f->owes_reset;
}

bool
fence_may_have_rival(const struct fence *f)
{
    return !f->accounted && !f->owes_reset && !f->unrivalled;
}
