/* SPDX-License-Identifier: BSD-3-Clause */
/* Cutting off: other hosts, and our own nexuses that died.
 *
 * A nexus is cut off when its key is gone and everything that the target had
 * under way through it has ended.  PREEMPT AND ABORT does both.  A target
 * that refuses it gets PREEMPT, which lets nothing new in, and afterwards a
 * LUN RESET, which is answered when everything older has ended (tgt).
 *
 * A key that is found gone already was removed by somebody else, whose abort
 * or LUN RESET may still be on its way, so it proves nothing.  A nexus of our
 * own is then ended by a login under its name (iscsi_session.c), which no other
 * host notices.  Another host's takes a LUN RESET, and so does ours where that
 * login fails or the array's aborts are not trusted.
 *
 * A key that is there does not prove that its host has no other nexus.  After
 * the array has lost its keys, the first fence therefore takes a LUN RESET too
 * (lun/keys/witness.h).
 *
 * All this holds while the reservation stands, so it is seen to first.
 *
 * Without reservations (LUN_FENCE_DRAIN) a LUN RESET is all there is: it ends
 * what is in the target, while the RST of the dead session has thrown away
 * what was still queued on our side.
 */
#include <errno.h>
#include <stdlib.h>

#include "common/log.h"
#include "common/rules.h"
#include "common/thread.h"
#include "lun/iscsi/iscsi_pr.h"
#include "lun/keys/key.h"

/* Graves buried in one go. */
#define GRAVES_MAX 64
/* until another path may be there */
#define RETRY_MS      20
#define RETRY_MOST_MS 200

/* ---- our own dead ------------------------------------------------------- */

struct grave {
    struct iscsi_nexus *nexus; /* stays: only whose turn it is frees graves */
    uint64_t key;
    struct iscsi_name name;
    bool dirty, answered, present, reinstated;
};

static bool
due_locked(const struct iscsi_nexus *n)
{
    return !n->missed || iscsi_route_dirty_locked(n) ||
           clock_ms() - n->died_ms > ISCSI_STRAY_MS;
}

bool
iscsi_fence_graves_due_locked(const struct iscsi_lun *l)
{
    const struct iscsi_nexus *n;

    TAILQ_FOREACH(n, &l->graves, link)
        if (due_locked(n))
            return true;
    return false;
}

static size_t
gather_locked(struct iscsi_lun *l, struct grave *graves)
{
    struct iscsi_nexus *n;
    size_t count = 0;

    TAILQ_FOREACH(n, &l->graves, link) {
        if (count == GRAVES_MAX || !due_locked(n))
            continue;
        graves[count++] = (struct grave){
            .nexus = n,
            .key = n->key,
            .name = n->name,
            .dirty = iscsi_route_dirty_locked(n) || n->inherited,
            .answered = n->answered,
            .reinstated = n->reinstated,
        };
    }
    return count;
}

/* Ends what a nexus without a key may still have in the target.  A target that
 * refuses PREEMPT AND ABORT is not trusted to reinstate sessions either (tgt
 * does neither), so it is asked for that first, with the key that is gone.
 *
 * returns: 0 it has ended, 1 a LUN RESET is needed, or -errno */
static int
end_session(const struct iscsi_via *via, const struct grave *g)
{
    struct iscsi_lun *l = via->path->lun;

    if (g->name.ports == 0 || g->key == 0 || !iscsi_reserve_aborts(l))
        return 1;
    if (!l->has_abort) {
        int err = iscsi_reserve_preempt_abort(via, g->key);

        if (err == -ETIMEDOUT || err == -ENOLINK)
            return err;
    }
    return !l->has_abort ||
           (!g->reinstated && iscsi_session_end(l, g->name) != 0);
}

/* Removes the keys; *reset: a LUN RESET has to follow. */
static int
preempt_graves(const struct iscsi_via *via, struct grave *graves, size_t n,
               bool *reset)
{
    struct iscsi_keys keys;
    int err = iscsi_reserve_read_keys(via, &keys);

    if (err)
        return err;
    if (!iscsi_reserve_has(&keys, via->key))
        return -EBADE;
    for (size_t i = 0; i < n; i++) {
        struct grave *g = &graves[i];

        g->present = iscsi_reserve_has(&keys, g->key);
        if (g->present && !g->dirty)
            err = iscsi_reserve_preempt(via, g->key);
        else if (g->present)
            err = iscsi_reserve_preempt_abort(via, g->key);
        else if (g->dirty)
            err = *reset ? 1 : end_session(via, g);
        else
            err = 0;
        if (err < 0)
            return err == -EBADE ? -EAGAIN : err;
        *reset |= err > 0;
    }
    return 0;
}

static int
check_gone(const struct iscsi_via *via, const struct grave *graves, size_t n)
{
    struct iscsi_keys keys;
    int err = iscsi_reserve_read_keys(via, &keys);

    if (err)
        return err;
    for (size_t i = 0; i < n; i++)
        if (iscsi_reserve_has(&keys, graves[i].key))
            return -EAGAIN;
    return iscsi_reserve_has(&keys, via->key) ? 0 : -EBADE;
}

static void
settle(struct iscsi_lun *l, const struct grave *graves, size_t n)
{
    SCOPED_LOCK(&l->lock);
    for (size_t i = 0; i < n; i++) {
        const struct grave *g = &graves[i];
        uint64_t age_ms = clock_ms() - g->nexus->died_ms;

        /* A REGISTER that was never answered may still land. */
        if (!g->answered && !g->present && g->key != 0 &&
            age_ms < ISCSI_STRAY_MS)
            g->nexus->missed = true;
        else
            iscsi_route_settle_locked(l, g->nexus);
    }
    iscsi_route_held_locked(l);
    pthread_cond_broadcast(&l->changed);
}

int
iscsi_fence_graves(struct iscsi_lun *l, const struct iscsi_via *via)
{
    bool pr = l->opt->fence == LUN_FENCE_PR;
    struct grave graves[GRAVES_MAX];
    size_t n = LOCKED(&l->lock, gather_locked(l, graves));
    bool reset = !pr;
    int err = 0;

    if (n == 0)
        return 0;
    if (!rule_kept(RULE_GRAVES)) {
        settle(l, graves, n);
        return 0;
    }
    if (pr)
        err = preempt_graves(via, graves, n, &reset);
    if (!err && pr && reset)
        err = iscsi_reserve_ensure(via);
    if (!err && reset && rule_kept(RULE_ABORT))
        err = iscsi_reserve_lun_reset(via, NULL);
    if (!err && pr)
        err = check_gone(via, graves, n);
    if (err)
        return err;
    settle(l, graves, n);
    log_debug("lun %s: path %s: %zu dead sessions fenced%s", l->opt->name,
              via->path->portal, n, reset ? " with a LUN RESET" : "");
    return 0;
}

/* A peer that finds no key of ours resets the LUN.  One that finds a new key
 * does so only if it has noticed a loss of all keys, which older releases never
 * do.  Where aborts are not trusted, every fence resets.
 *
 * Without a reservation a reset would end nothing that is still in the network,
 * so it is left to iscsi_fence_graves. */
int
iscsi_fence_keyless(struct iscsi_lun *l, const struct iscsi_via *via)
{
    struct grave graves[GRAVES_MAX];
    struct iscsi_keys keys;
    size_t n = LOCKED(&l->lock, gather_locked(l, graves));
    size_t left = 0;
    bool reserved;
    int err;

    for (size_t i = 0; i < n; i++)
        if (graves[i].dirty && !graves[i].reinstated)
            graves[left++] = graves[i];
    if (left == 0 || !rule_kept(RULE_GRAVES) || !rule_kept(RULE_ABORT) ||
        !iscsi_reserve_aborts(l))
        return 0;
    err = iscsi_reserve_read_keys(via, &keys);
    if (err)
        return err;
    n = left;
    left = 0;
    for (size_t i = 0; i < n; i++) {
        const struct grave *g = &graves[i];

        if (iscsi_reserve_has(&keys, g->key))
            continue;
        if (left == 0 && iscsi_session_end(l, g->name) == 0)
            LOCKED(&l->lock, g->nexus->reinstated = true);
        else
            graves[left++] = *g;
    }
    if (left == 0)
        return 0;
    err = iscsi_reserve_look(via, &keys, &reserved);
    if (err || !reserved)
        return err;
    err = iscsi_reserve_lun_reset(via, NULL);
    if (!err)
        settle(l, graves, left);
    return err;
}

/* ---- other hosts -------------------------------------------------------- */

struct campaign {
    unsigned cluster, host;
    bool looked;       /* a round has acted on what READ KEYS showed */
    bool reset_due;    /* a key went away without an abort of ours */
    bool completed;    /* no key was left, and a LUN RESET followed */
    uint64_t nexus;    /* that did so far what was done */
    uint32_t expected; /* PRGENERATION, if nobody else has changed the keys */
    uint64_t victim;   /* the highest key of the last round that had any */
    unsigned rounds;   /* since that changed */
    struct iscsi_keys last; /* all keys of the last round; none: no round yet */
    bool preempted;         /* that round has dealt with the host's keys */
};

static bool
is_victim(const struct campaign *c, uint64_t key)
{
    struct key k;

    return key_unpack(key, &k) && k.cluster == c->cluster && k.host == c->host;
}

/* May another host have removed a key of the victim since the last round?  That
 * host's abort may not have completed.  A key that came and went in between
 * shows as two steps of PRGENERATION that no changed key explains. */
static bool
key_was_taken(const struct campaign *c, const struct iscsi_keys *now)
{
    size_t gone = 0, added = 0;

    for (size_t i = 0; i < c->last.n; i++) {
        if (iscsi_reserve_has(now, c->last.keys[i]))
            continue;
        if (!c->preempted && is_victim(c, c->last.keys[i]))
            return true;
        gone++;
    }
    for (size_t i = 0; i < now->n; i++)
        added += !iscsi_reserve_has(&c->last, now->keys[i]);
    return c->last.n > 0 &&
           now->generation - c->last.generation >= gone + added + 2;
}

/* The keys of the host but for own, moved to the front of keys. */
static void
keep_victims(struct iscsi_keys *keys, const struct campaign *c, uint64_t own)
{
    size_t n = 0;

    for (size_t i = 0; i < keys->n; i++)
        if (is_victim(c, keys->keys[i]) && keys->keys[i] != own)
            keys->keys[n++] = keys->keys[i];
    if (!rule_kept(RULE_EVERY_KEY) && n > 0) {
        keys->keys[0] = keys->keys[n - 1];
        n = !c->looked;
    }
    keys->n = n;
}

static int
preempt_victims(const struct iscsi_via *via, struct campaign *c,
                const struct iscsi_keys *victims)
{
    uint64_t highest = 0;
    int err = 0;

    for (size_t i = 0; i < victims->n; i++)
        highest = victims->keys[i] > highest ? victims->keys[i] : highest;
    if (highest != c->victim)
        c->rounds = 0;
    c->victim = highest;
    for (size_t at = 0; at < victims->n && !err; at += ISCSI_VICTIMS_MAX) {
        size_t n = victims->n - at;
        int results[ISCSI_VICTIMS_MAX];

        if (n > ISCSI_VICTIMS_MAX)
            n = ISCSI_VICTIMS_MAX;
        iscsi_reserve_preempt_abort_all(via, victims->keys + at, n, results);
        for (size_t i = 0; i < n; i++) {
            c->expected += results[i] >= 0;
            c->reset_due |= results[i] != 0; /* 0: it was aborted */
            if (!err && results[i] < 0 && results[i] != -EBADE)
                err = results[i]; /* EBADE: gone meanwhile */
        }
    }
    return err;
}

/* Our own key is gone: this nexus may not fence, and perhaps none of ours. */
static int
cast_out(const struct iscsi_via *via)
{
    struct iscsi_lun *l = via->path->lun;

    SCOPED_LOCK(&l->lock);
    if (via->path->nexus && via->path->nexus->id == via->nexus)
        iscsi_path_drop_locked(via->path, ISCSI_RENEW, "its key was removed");
    l->check_keys = true;
    pthread_cond_broadcast(&l->changed);
    return -ENOLINK;
}

/* The host had no key at this PRGENERATION.  Ends what it has in the target.
 *
 * A reset that outlasts its fence counts for the next one if the keys are
 * unchanged.  One for lost keys alone counts as long as via's own key stays. */
static int
end_commands(const struct iscsi_via *via, struct campaign *c,
             uint32_t generation)
{
    struct iscsi_lun *l = via->path->lun;
    struct iscsi_keyless why = {.host = 0};
    int err;

    if (c->reset_due)
        why = (struct iscsi_keyless){c->host, generation};
    err = iscsi_reserve_late_reset(via, why);
    if (err == -ENOENT) {
        if (!c->reset_due)
            log_info("lun %s: the array may have lost its keys: sending a LUN "
                     "RESET",
                     l->opt->name);
        err = iscsi_reserve_ensure(via);
        if (!err)
            err = iscsi_reserve_lun_reset(via, &why);
    }
    if (err)
        return err;
    /* A reset for lost keys alone may be older than the host's last key. */
    if (c->reset_due)
        LOCKED(&l->lock,
               cut_off_note(&l->cut_off, c->host, via->nexus, generation));
    c->reset_due = false;
    c->completed = true;
    return 0;
}

/* One round.  1: the host is cut off; 0: look again.
 *
 * A reset comes last, when the host was seen without a key.  The round after it
 * only confirms via's own key: a healthy host registers again during the reset,
 * and must not be preempted for that. */
static int
fence_round(const struct iscsi_via *via, struct campaign *c)
{
    struct iscsi_lun *l = via->path->lun;
    struct iscsi_keys keys;
    bool keys_lost;
    int err = iscsi_reserve_read_keys(via, &keys);

    if (err)
        return err;
    if (!iscsi_reserve_has(&keys, via->key))
        return cast_out(via);
    /* A nexus that is gone may have been cutting off the host from another LUN:
     * its last answers were not followed by one that proves which
     * (iscsi_setup.c).
     */
    c->reset_due |= c->looked && c->nexus != via->nexus;
    c->nexus = via->nexus;
    if (c->completed && !c->reset_due)
        return 1;
    c->completed = false;
    c->reset_due |= key_was_taken(c, &keys);
    c->last = keys;
    c->preempted = false;
    keys_lost = lun_keys_lost(l->owner, keys.keys, keys.n);
    keep_victims(&keys, c, via->key);
    if (!c->looked) {
        c->expected = keys.generation;
        c->reset_due |=
            keys.n == 0 &&
            !LOCKED(&l->lock, cut_off_stands(&l->cut_off, c->host, via->nexus,
                                             keys.generation));
    }
    c->reset_due &= rule_kept(RULE_ABORT);
    /* first: what is sent while there is none needs no key */
    err = keys.n > 0 ? iscsi_reserve_ensure(via) : 0;
    if (err)
        return err == -EBADE ? 0 : err;
    c->looked = c->preempted = true;
    if (keys.n > 0) {
        err = preempt_victims(via, c, &keys);
    } else {
        /* else it may have registered again, and lost that key to another */
        if (!c->reset_due && keys.generation == c->expected)
            LOCKED(&l->lock, cut_off_note(&l->cut_off, c->host, via->nexus,
                                          keys.generation));
        if (!c->reset_due && !keys_lost)
            return 1;
        err = end_commands(via, c, keys.generation);
    }
    return err == -EBADE ? 0 : err;
}

/* A key takes at most three rounds, unless the target keeps it though it says
 * otherwise.  A new key restarts the count: a pause after its PREEMPT would let
 * the host register once more.
 *
 * returns: go on? */
static bool
pause_fence(struct iscsi_lun *l, unsigned round, int err, uint64_t deadline_ms)
{
    uint64_t until_ms = clock_ms();

    if (err)
        until_ms += RETRY_MS;
    else if (round >= 2)
        until_ms += clock_patience_ms(RETRY_MS, round - 2, RETRY_MOST_MS);
    SCOPED_LOCK(&l->lock);
    while (!l->stopping &&
           wait_cond(&l->changed, &l->lock,
                     until_ms < deadline_ms ? until_ms : deadline_ms) &&
           !err)
        ;
    return clock_ms() < deadline_ms && !l->stopping;
}

/* Another path may do where one failed.  With none left it is given up: they
 * may be long in coming, and who asked knows other hosts to ask.
 *
 * A change of paths in mid-fence costs a LUN RESET, so a path that is only slow
 * is kept. */
static int
fence_until(struct iscsi_lun *l, struct campaign *c, uint64_t deadline_ms)
{
    struct iscsi_via via = {0};
    int err = -ENOLINK;

    do {
        bool registered;
        bool found;
        bool cut_off;

        pthread_mutex_lock(&l->lock);
        registered = l->registration == LUN_REGISTERED;
        found = registered &&
                ((c->looked && iscsi_pr_via_holds_locked(&via)) ||
                 iscsi_pr_via_locked(l, ISCSI_MEMBER, deadline_ms, &via));
        cut_off = iscsi_route_good_locked(l) == 0;
        pthread_mutex_unlock(&l->lock);
        if (!registered || cut_off)
            return registered ? -ENOLINK : -EBADE;
        err = found ? fence_round(&via, c) : -ENOLINK;
        if (err > 0)
            return 0;
        if (err != 0 && err != -ENOLINK && err != -ETIMEDOUT)
            return err;
    } while (pause_fence(l, c->rounds++, err, deadline_ms));
    return err == 0 ? -ETIMEDOUT : err;
}

int
iscsi_fence(void *b, unsigned host_number, uint64_t deadline_ms)
{
    struct iscsi_lun *l = b;
    struct campaign c = {.cluster = l->opt->cluster_number,
                         .host = host_number};

    return fence_until(l, &c, deadline_ms);
}

/* ---- the last day -------------------------------------------------------- */

int
iscsi_look(void *b, bool *reserved, uint64_t deadline_ms)
{
    struct iscsi_lun *l = b;
    struct iscsi_keys keys;
    struct iscsi_via via;
    bool found =
        LOCKED(&l->lock, iscsi_pr_via_locked(l, ISCSI_ANY, deadline_ms, &via));

    *reserved = false;
    return found ? iscsi_reserve_look(&via, &keys, reserved) : -ENOLINK;
}

/* Our host's other processes, of which one may have ended with a write in the
 * target: CLEAR aborts nothing. */
static int
fence_own(struct iscsi_lun *l, const struct iscsi_via *via)
{
    struct campaign c = {.cluster = l->opt->cluster_number,
                         .host = l->opt->host_number,
                         .looked = true,
                         .nexus = via->nexus};
    unsigned round = 0;
    int err;

    do
        err = fence_round(via, &c);
    while (err == 0 && pause_fence(l, round++, err, via->deadline_ms));
    return err > 0 ? 0 : err == 0 ? -ETIMEDOUT : err;
}

/* In one's turn: a path that joins at this moment would leave its key. */
int
iscsi_clear(void *b, uint64_t deadline_ms)
{
    struct iscsi_lun *l = b;
    struct iscsi_keys keys;
    struct iscsi_via via;
    bool found, reserved;
    int err = -EBADE;

    pthread_mutex_lock(&l->lock);
    if (!iscsi_pr_turn_locked(l, deadline_ms)) {
        pthread_mutex_unlock(&l->lock);
        return -ETIMEDOUT;
    }
    found = l->registration == LUN_REGISTERED &&
            iscsi_pr_via_locked(l, ISCSI_MEMBER, deadline_ms, &via);
    if (found)
        l->registration = LUN_UNREGISTERED; /* nobody joins it any more */
    pthread_mutex_unlock(&l->lock);
    if (found)
        err = l->opt->reserve == LUN_RESERVE_NEVER ? 0 : fence_own(l, &via);
    if (!err)
        err = iscsi_reserve_clear(&via);
    if (!err)
        err = iscsi_reserve_look(&via, &keys, &reserved);
    if (!err && (keys.n > 0 || reserved))
        err = -EBUSY;
    SCOPED_LOCK(&l->lock);
    iscsi_pr_turn_over_locked(l);
    return err;
}
