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
 * A key that may have a write in the array is replaced in the same way, and is
 * then fenced: lun/block/block_own.h.
 *
 * The last row goes for RESERVE and PREEMPT too: after a new login the key
 * may be that of sessions which are gone, and no write may have shown it.
 *
 * A late path is not simply registered with the present key: a fence may
 * have taken that key away meanwhile, and the REGISTER would give it back to
 * what the fence was for (NO_RULE_LATE_PATH in tests/model/). */

#define REPLACING "this host is replacing its key"

#define LOOK_AGAIN_MS      100
#define LOOK_AGAIN_MOST_MS 10000

static uint64_t
key_of(const struct block *b, unsigned host, uint32_t epoch)
{
    return key_pack((struct key){b->opt->cluster_number, host, epoch});
}

int
block_host_key(const struct block *b, uint64_t *key)
{
    uint32_t epoch = epoch_last(b->opt->statedir, b->opt->name);

    *key = epoch ? key_of(b, b->opt->host_number, epoch) : 0;
    return epoch ? 0 : -errno;
}

static bool
has_key(const struct lun_keys *s, uint64_t key)
{
    return key_among(s->keys, s->n, key);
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
call_off(struct block *b, uint64_t key, const struct lun_keys *s)
{
    uint64_t agreed;
    int err = block_host_key(b, &agreed);

    if (err || key != agreed || !key_standing(s->keys, s->n, key))
        return err; /* they see that for themselves */
    return epoch_next(b->opt->statedir, b->opt->name) ? 0 : -errno;
}

/* The key is ours, and a reservation makes it count, once that is due.
 * errors:  -EAGAIN, -EIO: perhaps with another key; this one is called off */
static int
provide_reservation(struct block *b, const struct lun_keys *s, uint64_t key,
                    uint64_t deadline_ms)
{
    struct lun_keys now;
    int refusal, err = lun_reservation_check(b->lun, s);

    if (err <= 0)
        return err;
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
        return lun_reservation_check(b->lun, &now);
    err = call_off(b, key, &now);
    return err ? err : refusal == -EBADE ? -EAGAIN : refusal;
}

/* May the key on the LUN be kept?  Not one that met a conflict, or may
 * have a write in the array. */
static bool
keepable(struct block *b, uint64_t key, const struct lun_keys *s)
{
    SCOPED_LOCK(&b->lock);
    return has_key(s, key) && key != b->keyless.key &&
           !block_own_forbids_locked(b, key) &&
           !(b->registration == LUN_FENCED && b->key == key);
}

/* Under the exclusive lock.
 * errors:  1 another process has registered meanwhile; else 0 or -errno */
static int
register_anew(struct block *b, uint64_t deadline_ms)
{
    struct lun_keys s;
    struct block_slaves tried;
    uint32_t epoch;
    bool blocked;
    uint64_t key;
    int err = block_pr_look(b, &s, deadline_ms);

    if (!err)
        err = block_host_key(b, &key);
    if (err)
        return err;
    if (keepable(b, key, &s))
        return 1;
    if (s.reserved && !s.usable)
        return -EBUSY;
    epoch = epoch_next(b->opt->statedir, b->opt->name);
    if (epoch == 0)
        return -errno;
    blocked = s.reserved && LOCKED(&b->lock, b->registration == LUN_FENCED &&
                                                 has_key(&s, b->key));
    err = block_pr_register(b, key_of(b, b->opt->host_number, epoch), blocked,
                            &tried, deadline_ms);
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
round_of(struct block *b, struct lun_keys *s, unsigned lock_ms,
         uint64_t deadline_ms)
{
    uint64_t again_ms;
    uint64_t key;
    int err = hostlock_shared(&b->lock_of_host, deadline_ms);

    if (!err)
        err = block_host_key(b, &key);
    if (!err)
        err = block_pr_look(b, s, deadline_ms);
    if (err)
        return err;
    block_own_review(b, key, s, deadline_ms);
    if (keepable(b, key, s)) {
        err = provide_reservation(b, s, key, deadline_ms);
        if (!err)
            err = block_keyless_check(b, key, s, deadline_ms);
        if (!err)
            adopt_key(b, key);
        return err;
    }
    if (b->keyless.conflict && key == b->key && has_key(s, key))
        log_info("lun %s: this host was not fenced: a path lacks its key",
                 b->name);
    err = call_off(b, key, s);
    /* the others hold the lock while they read the keys */
    again_ms = clock_ms() + lock_ms + (s->answered_ms - s->asked_ms);
    if (!err)
        err = hostlock_exclusive(&b->lock_of_host, MIN(again_ms, deadline_ms));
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
    char disk[LUN_PATH_MAX][SYSFS_NAME_MAX];
    struct lun_array names = {.vendor = ""};
    size_t n = d && d->name[0] ? sysfs_disks(d->name, disk, LUN_PATH_MAX) : 0;

    if (d && d->name[0])
        names = nvme_names(
            n > 0 || sysfs_whole_disk(d->name, disk[0]) ? disk[0] : d->name);
    device_put(d);
    if (!block_own_owes(b) || n > b->own.ndisks)
        b->own.ndisks = n;
    if (quirk_nvme_no_abort(&names))
        lun_reservation_useless(b->lun, QUIRK_LINUX_NVME);
}

static int
register_pr(struct block *b, uint64_t deadline_ms)
{
    struct lun_keys keys;
    unsigned round = 0;
    int err;

    if (block_keyless_waits(b))
        return -ENOKEY;
    look_at_target(b);
    do /* less and less often: whoever looks keeps the others from registering
        */
        err = round_of(
            b, &keys,
            clock_patience_ms(LOOK_AGAIN_MS, round++, LOOK_AGAIN_MOST_MS),
            deadline_ms);
    while (err > 0 && clock_ms() < deadline_ms);
    if (err == 0)
        err = block_own_fence(b, &keys, deadline_ms);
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
    if (err && b->opt->fence == LUN_FENCE_PR)
        block_release(b);
    else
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

/* Does a path lack the key?  Only those are asked that were not good when we
 * registered.  One that has merely got another name, as after dev_loss_tmo, is
 * the same nexus and still has it.  One that does not answer is asked again. */
static bool
path_lacks_key(struct block *b, uint64_t key, uint64_t deadline_ms)
{
    struct device *d = block_device(b);
    struct block_slaves good = {0};

    if (d)
        block_good_disks(b, d, &good);
    device_put(d);
    for (size_t i = 0; i < good.n; i++) {
        int err;

        if (LOCKED(&b->lock, b->tried_key != key ||
                                 block_slaves_has(&b->tried, good.names[i])))
            continue;
        /* A path that hangs must not use up the jobs that fences need. */
        if (job_group_stuck(b->jobs) > 0)
            return false;
        err = block_pr_replace(b, good.names[i], key, key, deadline_ms);
        if (err == -EIO && b->path_fence.on)
            continue; /* its port is starting; else a write will conflict */
        if (err == -EBADE || err == -EIO ||
            (!err &&
             !LOCKED(&b->lock, block_slaves_has(&b->tried, good.names[i]))))
            return true; /* or the list is full, which a new key ends too */
    }
    return false;
}

static int
lose_key(struct block *b, uint64_t no, const char *why)
{
    block_fenced(b, no, why);
    return -EBADE;
}

void
block_check_epoch(void *opaque)
{
    struct block *b = opaque;
    uint64_t no, key, agreed;

    LOCKED(&b->lock, no = b->registration_no, key = b->key);
    if (block_host_key(b, &agreed) == 0 && key != agreed)
        block_fenced(b, no, REPLACING);
}

int
block_check_registration(void *opaque, uint64_t deadline_ms)
{
    struct block *b = opaque;
    struct lun_keys s;
    uint64_t no, key, agreed, standing;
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
    if (err)
        return err == -EBADE ? lose_key(b, no, BLOCK_CONFLICT) : err;
    standing = key_standing(s.keys, s.n, key);
    if (!standing)
        return lose_key(
            b, no, "another host fenced this host, or the array lost its key");
    err = block_host_key(b, &agreed);
    if (err)
        return err;
    if (key != agreed)
        return lose_key(b, no, REPLACING);
    if (path_lacks_key(b, standing, deadline_ms))
        return lose_key(b, no, "a path has returned without this host's key");
    err = provide_reservation(b, &s, standing, deadline_ms);
    if (!err)
        path_fence_review(b, deadline_ms);
    return err;
}

/* ---- fencing another host ---------------------------------------- */

/* The nexus of a fence is the registration under which it began. */
int
block_read_keys(void *opaque, struct lun_via *via, struct lun_keys *keys)
{
    struct block *b = opaque;
    int err;

    pthread_mutex_lock(&b->lock);
    if (!via->nexus && b->registration == LUN_REGISTERED) {
        via->nexus = b->registration_no;
        via->key = b->key;
    }
    pthread_mutex_unlock(&b->lock);
    err = via->nexus ? block_pr_look(b, keys, via->deadline_ms) : -EBADE;
    if (err || !key_standing(keys->keys, keys->n, via->key))
        return err;
    via->key = key_standing(keys->keys, keys->n, via->key);
    return provide_reservation(b, keys, via->key, via->deadline_ms);
}

int
block_unregistered(void *opaque, const struct lun_via *via)
{
    return lose_key(opaque, via->nexus, BLOCK_CONFLICT);
}

/* ---- the last day -------------------------------------------------------- */

int
block_clear(void *opaque, uint64_t deadline_ms)
{
    struct block *b = opaque;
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
    return err == -EBADE ? 0 : err;
}
