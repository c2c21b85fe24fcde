/* SPDX-License-Identifier: BSD-3-Clause */
/* A host's registration on a kernel device, shared by its processes. */
#include <errno.h>
#include <string.h>

#include "common/log.h"
#include "common/rules.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "lun/block/block_pr.h"
#include "lun/disk/nvme.h"
#include "lun/disk/quirk.h"
#include "lun/keys/claim.h"
#include "lun/keys/epoch.h"
#include "lun/keys/key.h"

/* lun_register and its kin: one owner's thread at a time, lun_fence: any.
 *
 * The host has one nexus (for each path), and so one key for all of its
 * processes: that of the last epoch in statedir.  Each process holds the
 * host's lock shared while it may write.  Registering anew needs it
 * exclusively, which means that every process has drained:
 *
 *   the key of the last epoch is on the LUN    keep it: a process that
 *                                              started, or another one that
 *                                              has registered anew
 *   it is not: we were fenced                  every process notices (a
 *                                              conflict, the monitor's tick),
 *                                              drains, comes here
 *   it is, but writes met a conflict: a path   a new epoch makes the key
 *   came back that is not registered           stale for the others, who
 *                                              drain and come here as well
 *
 * The last goes for RESERVE and PREEMPT too: after a new login the key
 * may be that of sessions which are gone, and no write may have shown it.
 *
 * A late path is not simply registered with the present key: a fence may
 * have taken that key away meanwhile, and the REGISTER would give it back to
 * what the fence was for (NO_RULE_LATE_PATH in tests/model/). */

#define LOOK_AGAIN_MS      100
#define LOOK_AGAIN_MOST_MS 10000
#define FENCE_AGAIN_MS     5
#define FENCE_MOST_MS      200

static uint64_t
key_of(const struct block *b, unsigned host, uint32_t epoch)
{
    return key_pack((struct key){b->opt->cluster_number, host, epoch});
}

/* The key that the host's processes agree on now; 0: there is none yet.
 * errors:  -errno it cannot be read, which says nothing of it */
static int
host_key(const struct block *b, uint64_t *key)
{
    uint32_t epoch = epoch_last(b->opt->statedir, b->opt->name);

    *key = epoch ? key_of(b, b->opt->host_number, epoch) : 0;
    return epoch ? 0 : -errno;
}

static bool
has_key(const struct pr_block_state *s, uint64_t key)
{
    for (size_t i = 0; i < s->nkeys; i++)
        if (s->keys[i] == key)
            return key != 0;
    return false;
}

/* ---- registering ------------------------------------------------- */

static int
wait_for_orphans(struct block *b, uint64_t deadline_ms)
{
    int err = block_succeed(b, deadline_ms);

    if (err)
        return err;
    if (!job_group_wait(b->registers, deadline_ms))
        return -ETIMEDOUT;
    SCOPED_LOCK(&b->lock);
    while (b->orphans > 0 && wait_cond(&b->moved, &b->lock, deadline_ms))
        ;
    return b->orphans == 0 ? 0 : -ETIMEDOUT;
}

/* Tell the host's other processes that the key is to be replaced. */
static int
call_off(struct block *b, uint64_t key, const struct pr_block_state *s)
{
    uint64_t agreed;
    int err = host_key(b, &agreed);

    if (err || key != agreed || !has_key(s, key))
        return err; /* they see that for themselves */
    return epoch_next(b->opt->statedir, b->opt->name) ? 0 : -errno;
}

static int
accept_reservation(struct block *b, const struct pr_block_state *s)
{
    if (!s->usable_type)
        return -EBUSY;
    lun_reservation_seen(b->lun);
    return 0;
}

/* The key is ours, and a reservation makes it count, once that is due.
 * errors:  -EAGAIN, -EIO: perhaps with another key; this one is called off */
static int
provide_reservation(struct block *b, const struct pr_block_state *s,
                    uint64_t key, uint64_t deadline_ms)
{
    struct pr_block_state now;
    int refusal, err;

    if (s->reserved)
        return accept_reservation(b, s);
    if (!lun_reservation_due(b->lun))
        return 0;
    refusal = block_pr_reserve(b, key, deadline_ms);
    if (!refusal)
        lun_reservation_seen(b->lun);
    /* Another host was quicker, or none of our paths has the key, which to LIO
     * is no conflict but a failure: core_scsi3_pro_reserve(). */
    if (refusal != -EBADE && refusal != -EIO)
        return refusal;
    err = block_pr_look(b, &now, deadline_ms);
    if (err)
        return err;
    if (now.reserved)
        return accept_reservation(b, &now);
    err = call_off(b, key, &now);
    return err ? err : refusal == -EBADE ? -EAGAIN : refusal;
}

/* May the key on the LUN be kept?  Not the one that met a conflict. */
static bool
keepable(struct block *b, uint64_t key, const struct pr_block_state *s)
{
    SCOPED_LOCK(&b->lock);
    return !(b->registration == LUN_FENCED && b->key == key) && has_key(s, key);
}

/* Under the exclusive lock.
 * errors:  1 another process has registered meanwhile; else 0 or -errno */
static int
register_anew(struct block *b, uint64_t deadline_ms)
{
    struct pr_block_state s;
    struct block_slaves tried;
    uint32_t epoch;
    uint64_t key;
    int err = block_pr_look(b, &s, deadline_ms);

    if (!err)
        err = host_key(b, &key);
    if (err)
        return err;
    if (keepable(b, key, &s))
        return 1;
    if (s.reserved && !s.usable_type)
        return -EBUSY;
    epoch = epoch_next(b->opt->statedir, b->opt->name);
    if (epoch == 0)
        return -errno;
    err = block_pr_register(b, key_of(b, b->opt->host_number, epoch), &tried,
                            deadline_ms);
    if (err)
        return err;
    SCOPED_LOCK(&b->lock);
    b->tried = tried;
    b->tried_key = key_of(b, b->opt->host_number, epoch);
    return 0;
}

static void
adopt_key(struct block *b, uint64_t key)
{
    pthread_mutex_lock(&b->lock);
    if (b->registration_no == 0 || b->registration == LUN_FENCED ||
        b->key != key)
        b->registration_no++;
    b->registration = LUN_REGISTERED;
    b->key = key;
    b->cut_off = (struct cut_off){.generation = 0};
    pthread_mutex_unlock(&b->lock);
    log_info("lun %s: registered with key %016llx", b->name,
             (unsigned long long)key);
}

/* One round: shared lock, look; else exclusive lock, register, and let the
 * next round look again, since flock may let another process in between.
 * lock_ms: when it looks again at the latest, since another process may have
 * registered in our place.
 * errors:  1 go round again */
static int
round_of(struct block *b, unsigned lock_ms, uint64_t deadline_ms)
{
    uint64_t again_ms;
    struct pr_block_state s;
    uint64_t key;
    int err = hostlock_shared(&b->lock_of_host, deadline_ms);

    if (!err)
        err = host_key(b, &key);
    if (!err)
        err = block_pr_look(b, &s, deadline_ms);
    if (err)
        return err;
    if (keepable(b, key, &s)) {
        err = provide_reservation(b, &s, key, deadline_ms);
        if (!err)
            adopt_key(b, key);
        return err;
    }
    err = call_off(b, key, &s);
    again_ms = clock_ms() + lock_ms;
    if (!err)
        err = hostlock_exclusive(
            &b->lock_of_host, again_ms < deadline_ms ? again_ms : deadline_ms);
    if (err == -ETIMEDOUT)
        return 1;
    if (!err)
        err = register_anew(b, deadline_ms);
    return err < 0 ? err : 1;
}

static int
check_device(struct block *b)
{
    SCOPED_LOCK(&b->lock);
    if (b->wrong_id)
        return -ESTALE;
    return b->device ? 0 : -ENOLINK;
}

/* Only a known conflict stops the registration: a run directory that is full
 * must not. */
static int
claim_lun(struct block *b)
{
    char wwid[256], owner[CLAIM_NAME_MAX];
    struct device *d = b->claim < 0 ? block_device(b) : NULL;
    bool named = d && d->name[0] && sysfs_lun_of(d->name, wwid, sizeof wwid);
    int fd = named ? claim_take(b->opt->rundir, wwid, b->name, owner) : 0;

    device_put(d);
    if (named && fd >= 0)
        b->claim = fd;
    if (fd == -EEXIST && !b->told_claimed)
        log_error("lun %s: not used: %s is on the same LUN as [lun %s], and a "
                  "host has only one reservation key on a LUN: configure the "
                  "whole LUN as one [lun], or set fence = drain for both",
                  b->name, b->path, owner);
    b->told_claimed = fd == -EEXIST;
    return fd == -EEXIST || fd == -EAGAIN ? fd : 0;
}

/* The disks below a device are all of one LUN, or it is not registered. */
static void
look_at_target(struct block *b)
{
    struct device *d = block_device(b);
    char disk[1][SYSFS_NAME_MAX];
    struct lun_array names = {.vendor = ""};

    if (d && d->name[0])
        names = nvme_names(sysfs_disks(d->name, disk, 1) > 0 ||
                                   sysfs_whole_disk(d->name, disk[0])
                               ? disk[0]
                               : d->name);
    device_put(d);
    if (quirk_nvme_no_abort(&names))
        lun_reservation_useless(b->lun, QUIRK_LINUX_NVME);
}

static int
register_pr(struct block *b, uint64_t deadline_ms)
{
    unsigned round = 0;
    bool stands;
    int err;

    look_at_target(b);
    do /* less and less often: whoever looks keeps the others from registering
        */
        err = round_of(
            b, clock_patience_ms(LOOK_AGAIN_MS, round++, LOOK_AGAIN_MOST_MS),
            deadline_ms);
    while (err > 0 && clock_ms() < deadline_ms);
    if (err == 0)
        return 0;
    SCOPED_LOCK(&b->lock);
    stands = b->registration == LUN_REGISTERED;
    if (stands)
        b->registration = LUN_UNREGISTERED;
    b->drop_lock = true;
    block_drop_lock_locked(b);
    return err > 0 ? -ETIMEDOUT : err;
}

int
block_register(void *opaque, uint64_t deadline_ms)
{
    struct block *b = opaque;
    int err = check_device(b);

    if (!err && b->opt->fence == LUN_FENCE_PR)
        err = claim_lun(b);
    if (!err)
        err = wait_for_orphans(b, deadline_ms);
    if (err)
        return err;
    /* if there still is one that is to be dropped */
    LOCKED(&b->lock, b->drop_lock = false);
    if (b->opt->fence == LUN_FENCE_PR)
        err = register_pr(b, deadline_ms);
    else
        err = hostlock_shared(&b->lock_of_host, deadline_ms);
    block_changed(b);
    return err;
}

void
block_release(void *opaque)
{
    struct block *b = opaque;

    pthread_mutex_lock(&b->lock);
    if (b->registration == LUN_REGISTERED)
        b->registration = LUN_UNREGISTERED;
    b->drop_lock = true;
    block_drop_lock_locked(b);
    pthread_mutex_unlock(&b->lock);
    block_changed(b);
}

/* ---- checking ---------------------------------------------------- */

static bool
tried_locked(const struct block *b, const char *name)
{
    for (size_t i = 0; i < b->tried.n; i++)
        if (strcmp(b->tried.names[i], name) == 0)
            return true;
    return false;
}

/* returns: false if there is no room for it */
static bool
note_tried(struct block *b, const char *name)
{
    SCOPED_LOCK(&b->lock);
    if (b->tried.n == LUN_PATH_MAX)
        return false;
    strcpy(b->tried.names[b->tried.n++], name);
    return true;
}

/* Does a path lack the key?  Only those are asked that were not good when we
 * registered.  One that has merely got another name, as after dev_loss_tmo, is
 * the same nexus and still has it.  One that does not answer is asked again. */
static bool
path_lacks_key(struct block *b, uint64_t key, uint64_t deadline_ms)
{
    struct device *d = block_device(b);
    struct block_slaves good = {0};

    if (d)
        block_good_disks(d, &good);
    device_put(d);
    for (size_t i = 0; i < good.n; i++) {
        int err;

        if (LOCKED(&b->lock,
                   b->tried_key != key || tried_locked(b, good.names[i])))
            continue;
        /* A path that hangs must not use up the jobs that fences need. */
        if (job_group_stuck(b->jobs) > 0)
            return false;
        err = block_pr_confirm(b, good.names[i], key, deadline_ms);
        if (err == -EBADE || err == -EIO ||
            (!err && !note_tried(b, good.names[i])))
            return true;
    }
    return false;
}

int
block_check_registration(void *opaque, uint64_t deadline_ms)
{
    struct block *b = opaque;
    struct pr_block_state s;
    uint64_t no, key, agreed;
    bool registered;
    int err;

    pthread_mutex_lock(&b->lock);
    registered = b->registration == LUN_REGISTERED;
    no = b->registration_no;
    key = b->key;
    pthread_mutex_unlock(&b->lock);
    if (!registered)
        return -EBADE;
    err = block_pr_look(b, &s, deadline_ms);
    if (!err && !has_key(&s, key))
        err = -EBADE;
    if (!err)
        err = host_key(b, &agreed);
    if (!err && (key != agreed || path_lacks_key(b, key, deadline_ms)))
        err = -EBADE;
    if (err == -EBADE)
        block_fenced(b, no);
    return err ? err : provide_reservation(b, &s, key, deadline_ms);
}

/* ---- fencing another host ----------------------------------------
 *
 * A key that is gone proves nothing: whoever took it may have died between
 * PREEMPT and LUN RESET, or its abort may not have ended.  Only an abort or a
 * LUN RESET of our own does, and that we remember, as long as the keys have
 * not changed since. */

struct campaign {
    unsigned host;
    uint64_t own, no;    /* our key, and the registration it is of */
    uint64_t refused;    /* a key whose PREEMPT met a conflict, */
    uint32_t refused_at; /* and PRGENERATION before that */
    uint64_t victim;     /* the highest key of the last round that had any */
    unsigned rounds;     /* since that changed */
    bool looked;         /* at the keys, once */
    bool reset_due;      /* a key went away without an abort of ours */
    bool completed;      /* no key was left, and a LUN RESET followed */
    uint32_t expected;   /* PRGENERATION, if nobody else has changed the keys */
};

static void
note_cut_off(struct block *b, unsigned host, uint32_t generation)
{
    SCOPED_LOCK(&b->lock);
    cut_off_note(&b->cut_off, host, 0, generation);
}

static int
preempt(struct block *b, struct campaign *c, uint64_t victim,
        uint64_t deadline_ms)
{
    int err = rule_kept(RULE_ABORT)
                  ? block_pr_preempt_abort(b, c->own, victim, deadline_ms)
                  : block_pr_preempt(b, c->own, victim, deadline_ms);

    if (err == 0)
        return 0;
    c->reset_due = true; /* the key goes, or went, in another way */
    if (err != -EOPNOTSUPP)
        return err;
    /* Not before it is sure that the reset can follow. */
    err = block_pr_can_reset(b, deadline_ms);
    if (err)
        return err;
    if (!atomic_exchange(&b->warned_reset, true))
        log_warning("lun %s: the target has no reliable PREEMPT AND ABORT: "
                    "fencing with LUN RESET, which disturbs every host",
                    b->name);
    return block_pr_preempt(b, c->own, victim, deadline_ms);
}

static bool
is_victim(const struct block *b, uint64_t key, unsigned host)
{
    struct key k;

    return key_unpack(key, &k) && k.cluster == b->opt->cluster_number &&
           k.host == host;
}

/* A host's key stands there once for each of its paths. */
static bool
seen_before(const struct pr_block_state *s, size_t i)
{
    for (size_t j = 0; j < i; j++)
        if (s->keys[j] == s->keys[i])
            return true;
    return false;
}

/* Each of the host's keys.  *any: it has one. */
static int
preempt_all(struct block *b, struct campaign *c, const struct pr_block_state *s,
            uint64_t deadline_ms, bool *any)
{
    uint64_t highest = 0;
    int err = 0;

    *any = false;
    for (size_t i = 0; i < s->nkeys; i++) {
        if (!is_victim(b, s->keys[i], c->host) || seen_before(s, i))
            continue;
        *any = true;
        highest = s->keys[i] > highest ? s->keys[i] : highest;
        err = preempt(b, c, s->keys[i], deadline_ms);
        c->expected += err == 0;
        /* somebody took the victim's key away, or our paths have none */
        if (err == -EBADE) {
            c->refused = s->keys[i];
            c->refused_at = s->generation;
        } else if (err) {
            return err;
        }
    }
    if (highest && highest != c->victim) {
        c->victim = highest;
        c->rounds = 0;
    }
    return 0;
}

/* Where there is no LUN RESET (NVMe), a host of ours takes a key with the
 * abort or not at all.  Whether that is known here is asked with a key that
 * nobody has: epochs begin at 1. */
static int
ask_for_abort(struct block *b, const struct campaign *c, uint64_t deadline_ms)
{
    uint64_t nobody = key_of(b, b->opt->host_number, 0);
    int err = block_pr_preempt_abort(b, c->own, nobody, deadline_ms);

    return err == -EBADE ? 0 : err;
}

/* The host had no key at generation; end what it may have under way. */
static int
end_commands(struct block *b, struct campaign *c, uint32_t generation,
             uint64_t deadline_ms)
{
    int err = block_pr_reset(b, deadline_ms);

    if (err == -EOPNOTSUPP)
        err = ask_for_abort(b, c, deadline_ms);
    else if (!err)
        log_info("lun %s: host %u has no key to preempt: sending a LUN RESET",
                 b->name, c->host);
    if (err)
        return err;
    c->completed = true;
    note_cut_off(b, c->host, generation);
    lun_was_reset(b->lun, c->own);
    return 0;
}

/* One round.
 * returns: 1 the host is cut off; 0 look again; -errno */
static int
fence_round(struct block *b, struct campaign *c, uint64_t deadline_ms)
{
    struct pr_block_state s;
    bool any = false;
    int err = block_pr_look(b, &s, deadline_ms);

    if (err)
        return err;
    if (!has_key(&s, c->own) ||
        (has_key(&s, c->refused) && s.generation == c->refused_at)) {
        block_fenced(b, c->no);
        return -EBADE;
    }
    if (c->completed) /* a key that the host has by now is a new one */
        return 1;
    if (!c->looked)
        c->expected = s.generation;
    /* first: without a reservation a host needs no key */
    err = provide_reservation(b, &s, c->own, deadline_ms);
    if (err)
        return err;
    err = preempt_all(b, c, &s, deadline_ms, &any);
    if (!err && !any) {
        if (!c->looked)
            c->reset_due =
                !LOCKED(&b->lock, cut_off_stands(&b->cut_off, c->host, 0,
                                                 s.generation)) &&
                rule_kept(RULE_ABORT);
        if (!c->reset_due && !lun_keys_lost(b->lun, s.keys, s.nkeys)) {
            /* else it may have registered again, and lost that key to another
             */
            if (s.generation == c->expected)
                note_cut_off(b, c->host, s.generation);
            return 1;
        }
        err = end_commands(b, c, s.generation, deadline_ms);
    }
    c->looked = true;
    return err == -EAGAIN ? 0 : err;
}

/* A key takes at most three rounds, unless the target keeps it though it says
 * otherwise.  A new key restarts the count: a pause after its PREEMPT would let
 * the host register once more. */
static void
pause_fence(struct block *b, unsigned round, uint64_t deadline_ms)
{
    uint64_t until_ms =
        clock_ms() + clock_patience_ms(FENCE_AGAIN_MS, round, FENCE_MOST_MS);

    if (round < 2)
        return;
    SCOPED_LOCK(&b->lock);
    while (wait_cond(&b->moved, &b->lock,
                     until_ms < deadline_ms ? until_ms : deadline_ms))
        ;
}

int
block_fence(void *opaque, unsigned host, uint64_t deadline_ms)
{
    struct block *b = opaque;
    struct campaign c = {.host = host};
    int err;

    pthread_mutex_lock(&b->lock);
    c.own = b->registration == LUN_REGISTERED ? b->key : 0;
    c.no = b->registration_no;
    pthread_mutex_unlock(&b->lock);
    if (!c.own)
        return -EBADE;
    while ((err = fence_round(b, &c, deadline_ms)) == 0 &&
           clock_ms() < deadline_ms)
        pause_fence(b, c.rounds++, deadline_ms);
    return err > 0 ? 0 : err == 0 ? -ETIMEDOUT : err;
}

/* ---- the last day -------------------------------------------------------- */

int
block_look(void *opaque, bool *reserved, uint64_t deadline_ms)
{
    struct pr_block_state s;
    int err = block_pr_look(opaque, &s, deadline_ms);

    *reserved = !err && s.reserved;
    return err;
}

int
block_clear(void *opaque, uint64_t deadline_ms)
{
    struct block *b = opaque;
    struct pr_block_state s;
    uint64_t own =
        LOCKED(&b->lock, b->registration == LUN_REGISTERED ? b->key : 0);
    int err;

    if (!own)
        return -EBADE;
    /* what this host's other processes left in the kernel would need no key */
    err = b->opt->reserve == LUN_RESERVE_NEVER
              ? 0
              : hostlock_exclusive(&b->lock_of_host, deadline_ms);
    if (err)
        return err == -ETIMEDOUT ? -EINPROGRESS : err;
    err = block_pr_clear(b, own, deadline_ms);
    /* one that was lost on its way back has taken our key as well */
    if (!err || err == -EBADE)
        err = block_pr_look(b, &s, deadline_ms);
    return !err && (s.nkeys > 0 || s.reserved) ? -EBUSY : err;
}
