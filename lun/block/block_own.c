/* SPDX-License-Identifier: BSD-3-Clause */
/* Keeps track of the fence that a process owes, and carries it out. */
#include "lun/block/block_own.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/rules.h"
#include "lun/block/block_pr.h"
#include "lun/keys/boot_mark.h"
#include "lun/keys/epoch.h"

/* A PREEMPT AND ABORT that is not waited for costs every host a LUN RESET. */
#define FIRST_TRY_MS 3000
#define LEAVE_MS     1000

/* ---- what is owed -------------------------------------------------------- */

int
block_own_init(struct block *b)
{
    struct block_own *o = &b->own;
    int err;

    if (b->drains)
        return 0;
    o->statedir = strdup(b->opt->statedir);
    if (!o->statedir)
        return -ENOMEM;
    o->crashed = b->opt->spoiled && rule_kept(RULE_OWN_KEY);
    o->rebooted =
        boot_mark_any_old(o->statedir, b->name) && rule_kept(RULE_OWN_BOOT);
    err = block_own_owes(b) ? block_host_key(b, &o->inherited_key) : 0;
    if (err && err != -EUCLEAN) /* a damaged epoch is never used again */
        return err;
    boot_mark_set(o->statedir, b->name, b->opt->process);
    return 0;
}

bool
block_own_owes(const struct block *b)
{
    const struct block_own *o = &b->own;

    return o->crashed || o->rebooted ||
           (o->failed_no > o->fenced_no && rule_kept(RULE_OWN_KEY));
}

void
block_own_tend(struct block *b)
{
    if (b->own.rebooted && !boot_mark_any_old(b->own.statedir, b->name))
        b->own.rebooted = false;
}

bool
block_own_forbids_locked(const struct block *b, uint64_t key)
{
    const struct block_own *o = &b->own;

    if (key == o->inherited_key && (o->crashed || o->rebooted))
        return true;
    return key == b->key && (b->registration_no == o->failed_no ||
                             b->registration_no == o->retired_no);
}

/* All that was sent up to registration no is fenced. */
static void
settle(struct block *b, uint64_t no)
{
    struct block_own *o = &b->own;

    if (o->rebooted)
        boot_mark_clear_old(o->statedir, b->name, NULL);
    SCOPED_LOCK(&b->lock);
    if (no > o->fenced_no)
        o->fenced_no = no;
    o->crashed = o->rebooted = false;
}

void
block_own_note_fence(void *opaque, enum lun_fence_news news)
{
    struct block *b = opaque;

    if (news == LUN_FENCE_REQUESTED)
        LOCKED(&b->lock, b->own.retired_no = b->registration_no);
    else
        settle(b, b->own.retired_no);
}

/* ---- the host's processes take turns ------------------------------------- */

/* The contents of the turn's lock file.  A process that finds no old key learns
 * from it whether the abort of that key has completed. */
struct record {
    uint64_t begun; /* the new key of a fence that has not completed; or 0 */
    uint64_t done;  /* that of the last one that has */
};

_Static_assert(sizeof(struct record) == BLOCK_OWN_RECORD, "the file is shared");

/* Where rundir takes no file, every process gets its turn and an empty record.
 * The turn ends with hostlock_close, also after an error. */
static int
take_turn(struct block *b, struct hostlock *turn, struct record *r,
          uint64_t deadline_ms)
{
    int err = 0;

    if (hostlock_open(turn, b->opt->rundir, NULL, b->name, BLOCK_OWN_TURN) == 0)
        err = hostlock_exclusive(turn, deadline_ms);
    if (pread(turn->fds[0], r, sizeof *r, 0) != sizeof *r)
        *r = (struct record){0};
    return err;
}

static void
save(struct block *b, const struct hostlock *turn, struct record r)
{
    if (pwrite(turn->fds[0], &r, sizeof r, 0) != sizeof r)
        log_warning("lun %s: cannot record this host's own fence in %s",
                    b->name, b->opt->rundir);
}

/* ---- fencing ------------------------------------------------------------- */

/* good: the disks that work; a device without disks below it is one, "". */
static bool
all_paths_work(struct block *b, struct block_slaves *good)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    struct device *d = block_device(b);
    bool all = d != NULL;

    if (d && block_good_disks(b, d, good))
        all = good->n >= b->own.ndisks &&
              good->n == sysfs_disks(d->name, disks, LUN_PATH_MAX);
    else
        *good = (struct block_slaves){.n = 1};
    device_put(d);
    return all;
}

/* How many registrations this host has, with other keys than except. */
static size_t
count_ours(const struct block *b, const struct lun_keys *keys, uint64_t except)
{
    size_t n = 0;
    struct key k;

    for (size_t i = 0; i < keys->n; i++)
        n += keys->keys[i] != except && key_unpack(keys->keys[i], &k) &&
             k.cluster == b->opt->cluster_number && k.host == b->host_number;
    return n;
}

/* A new key would pause every VM of the host.  It is of no use if each of the
 * host's registrations belongs to a path that answers. */
void
block_own_review(struct block *b, uint64_t key, const struct lun_keys *keys,
                 uint64_t deadline_ms)
{
    struct block_own *o = &b->own;
    struct block_slaves good;
    struct hostlock turn;
    struct record r;
    bool clean;

    if (atomic_exchange(&o->conflict_no, 0) &&
        key_standing(keys->keys, keys->n, b->key))
        o->failed_no = b->registration_no;
    if (o->failed_no == b->registration_no)
        o->failed_key = b->key;
    block_own_tend(b);
    if (!o->crashed || o->rebooted || key != o->inherited_key ||
        !key_among(keys->keys, keys->n, key))
        return;
    clean = take_turn(b, &turn, &r, deadline_ms) == 0 && !r.begun &&
            all_paths_work(b, &good) && count_ours(b, keys, 0) == good.n;
    hostlock_close(&turn);
    for (size_t i = 0; clean && i < good.n; i++)
        clean = block_pr_replace(b, good.names[i], key, key, deadline_ms) == 0;
    if (clean)
        o->crashed = false;
}

/* A dead path may hold the write even if its key is gone: somebody's abort may
 * still be waiting for it.  So a fence that finds no old key resets the LUN,
 * unless all paths work.
 *
 * Each try goes on with the same fence, which knows of its own abort or reset.
 */
static int
fence_in_turn(struct block *b, const struct hostlock *turn, struct record r,
              uint64_t key, const struct lun_keys *keys, uint64_t deadline_ms)
{
    struct block_own *o = &b->own;
    struct lun_via via = {.deadline_ms = deadline_ms};
    struct block_slaves good;
    int err;

    INVARIANT(b->registration_no != o->failed_no);
    /* The dead paths were fenced before, and have had no key since. */
    if (!o->fencing && !r.begun && !o->rebooted &&
        count_ours(b, keys, key) == 0 &&
        path_fence_covers(b, turn->fds[0],
                          o->crashed ? o->inherited_key : o->failed_key))
        return 0;
    if (!o->fencing) {
        o->fence = (struct fence){.host = b->host_number, .no_new_keys = true};
        o->fence.accounted = !r.begun && all_paths_work(b, &good);
        via.deadline_ms = MAX(deadline_ms, clock_ms() + FIRST_TRY_MS);
    } else if (r.begun && !o->fence.begun) {
        o->fence.accounted = false;
    }
    /* All paths work and have the new key.  If the array has lost its keys, the
     * hosts take turns at that reset, and no write waits for it. */
    if (!o->fencing && o->fence.accounted && count_ours(b, keys, key) == 0)
        return 0;
    if (!o->fencing)
        log_warning("lun %s: fencing this host's old key: a failed path may "
                    "hold stale writes",
                    b->name);
    o->fencing = true;
    save(b, turn, (struct record){.begun = key});
    err = lun_fence_via(b->lun, &o->fence, &via);
    if (!err)
        save(b, turn, (struct record){.done = key});
    return err;
}

int
block_own_fence(struct block *b, const struct lun_keys *keys,
                uint64_t deadline_ms)
{
    struct block_own *o = &b->own;
    struct lun_status st;
    struct hostlock turn;
    struct record r;
    int err;

    lun_get_status(b->lun, &st);
    if (!st.spoiled && !o->fencing)
        return 0;
    err = take_turn(b, &turn, &r, deadline_ms);
    if (!err && st.spoiled && r.done != st.key && !lun_lacks_reservation(&st))
        err = fence_in_turn(b, &turn, r, st.key, keys, deadline_ms);
    else if (!err && r.begun && r.begun == o->fence.own)
        save(b, &turn, (struct record){0}); /* a peer has completed it */
    if (!err) {
        settle(b, o->failed_no);
        o->fencing = false;
    }
    hostlock_close(&turn);
    return err;
}

/* ---- a clean stop -------------------------------------------------------- */

/* The key must stay, because it may hold the reservation.  The epoch goes first,
 * so that no process of any release writes with that key again. */
static void
mark_stopped(struct block *b, uint64_t deadline_ms)
{
    const char *statedir = b->own.statedir;
    struct block_slaves good;
    struct lun_keys keys;
    uint64_t key;

    if (boot_mark_any(statedir, b->name) || job_group_stuck(b->jobs) > 0 ||
        !all_paths_work(b, &good) || good.n < 2 ||
        !lun_get_keys(b->lun, &keys) || !keys.reserved ||
        !block_pr_needs_reset(b, deadline_ms) ||
        hostlock_exclusive(&b->lock_of_host, deadline_ms) < 0)
        return;
    if (block_host_key(b, &key) == 0 && key_among(keys.keys, keys.n, key) &&
        !boot_mark_any(statedir, b->name) && epoch_next(statedir, b->name))
        (void)block_pr_replace(b, good.names[0], key, key_stopped(key),
                               deadline_ms);
    hostlock_drop(&b->lock_of_host);
}

void
block_own_leave(struct block *b, const char *process)
{
    if (b->drains || block_own_owes(b))
        return;
    boot_mark_clear(b->own.statedir, b->name, process);
    /* A REGISTER in flight needs the lock that this process holds. */
    if (job_group_stuck(b->registers) == 0 &&
        b->inflight == LOCKED(&b->lock, b->orphan_reads))
        mark_stopped(b, clock_ms() + LEAVE_MS);
}
