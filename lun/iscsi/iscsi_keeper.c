/* SPDX-License-Identifier: BSD-3-Clause */
/* The keeper: registers, has new nexuses join, buries dead ones, looks at news.
 *
 * It works through whatever nexus is there, one thing at a time, and tries
 * again after a pause when a thing failed: a path that failed meanwhile shows
 * up as a change, everything else passes or is said by who finds it.
 *
 * Its work has no deadline as a whole; each command has its own.  Registering
 * and checking are errands for callers that do have one.  They wait for the
 * result, and a caller that comes back after its deadline finds the work done.
 * So both complete at any latency.
 */
#include <errno.h>
#include <string.h>

#include "common/log.h"
#include "common/thread.h"
#include "lun/iscsi/iscsi_pr.h"

/* after something failed */
#define RETRY_MS      50
#define SAVE_RETRY_MS 500 /* a key could not be saved */
/* between two attempts for a caller */
#define ERRAND_RETRY_MS 20

enum work {
    WORK_NONE,
    WORK_ENROL,
    WORK_JOIN,
    WORK_BURY,
    WORK_LOOK,
    WORK_CHECK,
    WORK_MODE
};

/* A target may tell write protection only to registered sessions, and may lift
 * it without a unit attention. */
static bool
mode_is_open_locked(const struct iscsi_lun *l)
{
    return l->known && (!l->info.mode_known || l->info.readonly);
}

static enum work
find_upkeep_locked(struct iscsi_lun *l, struct lun_via *via, uint64_t now_ms)
{
    bool pr = l->opt->fence == LUN_FENCE_PR;
    bool member = iscsi_pr_via_locked(l, ISCSI_MEMBER, CLOCK_NEVER, via);

    if (pr && l->registration != LUN_REGISTERED) {
        l->check_keys = false; /* nothing to lose */
    } else if (member && pr && l->check_keys) {
        return WORK_LOOK; /* without its key the member cannot bury anybody */
    } else if (member && l->bury_ms <= now_ms &&
               iscsi_fence_graves_due_locked(l)) {
        return WORK_BURY;
    } else if (pr && iscsi_pr_via_locked(l, ISCSI_FRESH, CLOCK_NEVER, via)) {
        return WORK_JOIN;
    }
    if (mode_is_open_locked(l) && l->mode_ms <= now_ms &&
        (member || (l->info.readonly &&
                    iscsi_pr_via_locked(l, ISCSI_ANY, CLOCK_NEVER, via))))
        return WORK_MODE;
    return WORK_NONE;
}

/* A check is routine and comes last, unless other work keeps failing. */
static enum work
find_work_locked(struct iscsi_lun *l, struct lun_via *via, bool failing,
                 uint64_t now_ms)
{
    enum work work;

    if (l->enrol.wanted)
        return WORK_ENROL;
    work = find_upkeep_locked(l, via, now_ms);
    if (!l->check.wanted || (work != WORK_NONE && !failing))
        return work;
    if (!iscsi_pr_via_locked(l, ISCSI_MEMBER, CLOCK_NEVER, via))
        via->path = NULL;
    return WORK_CHECK;
}

static uint64_t
next_work_ms_locked(const struct iscsi_lun *l, uint64_t now_ms)
{
    uint64_t at_ms = l->bury_ms > now_ms ? l->bury_ms : CLOCK_NEVER;

    if (mode_is_open_locked(l) && l->mode_ms > now_ms && l->mode_ms < at_ms)
        at_ms = l->mode_ms;
    return at_ms;
}

/* A successor that found a fenced key in the file would end its session again.
 * While that session's port is down, this takes a LUN RESET. */
static int
forget_fenced(struct iscsi_lun *l, int err)
{
    if (!err && l->opt->fence == LUN_FENCE_PR)
        iscsi_inherit_forget(l);
    return err;
}

static int
do_work(struct iscsi_lun *l, enum work work, struct lun_via *via)
{
    switch (work) {
    case WORK_ENROL:
        return forget_fenced(l, iscsi_pr_enrol(l));
    case WORK_CHECK:
        return via->path ? iscsi_pr_look(l, via) : -ENOLINK;
    case WORK_MODE:
        return iscsi_setup_mode(via);
    case WORK_JOIN:
        return iscsi_pr_join(l, via);
    case WORK_BURY:
        return forget_fenced(l, iscsi_fence_graves(l, via, NULL));
    case WORK_LOOK:
        return iscsi_pr_look(l, via);
    case WORK_NONE:
        break;
    }
    return 0;
}

/* Worth another attempt when something changes, or a little later?  Otherwise
 * the target answered, and will hardly answer something else in a moment. */
static bool
passing(int err)
{
    return err == -ENOLINK || err == -EAGAIN || err == -EBADE ||
           err == -ETIMEDOUT;
}

static void
refused_locked(struct iscsi_lun *l, int err)
{
    /* of a refused LUN RESET it was told already */
    if (l->bury_backoff_ms == 0 && err != -EOPNOTSUPP)
        log_error("lun %s: cannot abort the commands of a lost session, so "
                  "writes to the same blocks wait: the target reports: %s",
                  l->opt->name, strerror(-err));
    l->bury_backoff_ms = MAX(2 * l->bury_backoff_ms, ISCSI_REFUSED_MIN_MS);
    l->bury_backoff_ms = MIN(l->bury_backoff_ms, ISCSI_REFUSED_MAX_MS);
    l->bury_ms = clock_ms() + l->bury_backoff_ms;
}

static void
failed_locked(struct iscsi_lun *l, enum work work, const struct lun_via *via,
              int err)
{
    if (work == WORK_LOOK || (err == -EBADE && work != WORK_MODE))
        l->check_keys = true;
    if (work == WORK_BURY && !passing(err))
        refused_locked(l, err);
    /* A nexus that answers probes but not this is of no use. */
    if (err == -ETIMEDOUT && iscsi_pr_nexus_locked(via) &&
        via->path->silent >= ISCSI_DEAF)
        iscsi_path_drop_locked(via->path, ISCSI_FAIL, "does not answer");
    log_debug("lun %s: path %s: reservation task %d: error %d", l->opt->name,
              via->path->portal, work, -err);
    /* without room on our own disk each try costs it an fsync all the same */
    wait_cond(&l->changed, &l->lock,
              clock_ms() + (l->save_error ? SAVE_RETRY_MS : RETRY_MS));
}

/* One piece of work, in the keeper's turn; false: it has failed. */
static bool
work_locked(struct iscsi_lun *l, enum work work, struct lun_via *via)
{
    struct iscsi_errand *errand = work == WORK_ENROL   ? &l->enrol
                                  : work == WORK_CHECK ? &l->check
                                                       : NULL;
    enum lun_registration before = l->registration;
    bool changed;
    int err;

    l->busy = true;
    if (errand) {
        errand->wanted = false;
        errand->begun++;
    }
    if (work == WORK_LOOK)
        l->check_keys = false; /* news that come now count again */
    if (work == WORK_MODE)
        l->mode_ms = clock_ms() + ISCSI_MODE_MS;
    pthread_mutex_unlock(&l->lock);
    err = do_work(l, work, via);
    changed = (work != WORK_LOOK && work != WORK_CHECK && work != WORK_ENROL) ||
              LOCKED(&l->lock, l->registration != before);
    if (changed)
        lun_changed(l->owner);
    pthread_mutex_lock(&l->lock);
    if (errand) {
        errand->error = err;
        errand->ended++;
    }
    iscsi_pr_turn_over_locked(l);
    if (err && !errand)
        failed_locked(l, work, via, err);
    else if (work == WORK_BURY)
        l->bury_backoff_ms = 0;
    return !err || errand;
}

void *
iscsi_keeper_main(void *lun)
{
    struct iscsi_lun *l = lun;
    bool failing = false;

    SCOPED_LOCK(&l->lock);
    while (!l->stopping) {
        struct lun_via via;
        uint64_t now_ms = clock_ms();
        enum work work =
            l->busy ? WORK_NONE : find_work_locked(l, &via, failing, now_ms);

        if (work == WORK_NONE)
            wait_cond(&l->changed, &l->lock, next_work_ms_locked(l, now_ms));
        else
            failing = !work_locked(l, work, &via);
    }
    return NULL;
}

/* ---- errands, in the callers' threads ----------------------------------- */

/* Waits until run number `run` has ended; false: deadline_ms came first. */
static bool
await_locked(struct iscsi_lun *l, struct iscsi_errand *e, unsigned run,
             uint64_t deadline_ms)
{
    if (e->begun + 1 == run) {
        e->wanted = true;
        pthread_cond_broadcast(&l->changed);
    }
    while ((int)(e->ended - run) < 0)
        if (l->stopping || !wait_cond(&l->changed, &l->lock, deadline_ms))
            return false;
    return true;
}

/* The result may be that of a run for an earlier call, so what a success
 * promises is checked again. */
static int
take_enrolment_locked(struct iscsi_lun *l)
{
    l->enrol_taken = l->enrol.ended;
    if (l->enrol.error)
        return l->enrol.error;
    return l->registration == LUN_REGISTERED &&
                   l->registration_no != l->retired_no &&
                   l->abandoned_writes == 0 && !iscsi_route_any_dirty_locked(l)
               ? 0
               : -EAGAIN;
}

static int
enrol_locked(struct iscsi_lun *l, uint64_t deadline_ms)
{
    while (await_locked(l, &l->enrol, l->enrol_taken + 1, deadline_ms)) {
        uint64_t until_ms = clock_ms() + ERRAND_RETRY_MS;
        int err = take_enrolment_locked(l);

        if (!passing(err))
            return err;
        wait_cond(&l->changed, &l->lock, MIN(until_ms, deadline_ms));
        if (clock_ms() >= deadline_ms)
            break;
    }
    return iscsi_route_good_locked(l) > 0 ? -ETIMEDOUT : -ENOLINK;
}

/* Without reservations there is nothing to do but wait for the graves. */
static int
wait_for_orphans_locked(struct iscsi_lun *l, uint64_t deadline_ms)
{
    while (l->abandoned_writes > 0 || !TAILQ_EMPTY(&l->graves) || !l->known)
        if (!wait_cond(&l->changed, &l->lock, deadline_ms))
            return iscsi_route_good_locked(l) > 0 ? -ETIMEDOUT : -ENOLINK;
    return 0;
}

int
iscsi_keeper_register(void *b, uint64_t deadline_ms)
{
    struct iscsi_lun *l = b;
    bool no_reset, tell;
    unsigned withheld;
    int err;

    if (l->opt->fence == LUN_FENCE_DRAIN)
        return LOCKED(&l->lock, wait_for_orphans_locked(l, deadline_ms));
    pthread_mutex_lock(&l->lock);
    err = l->wrong_id ? -ESTALE : enrol_locked(l, deadline_ms);
    if (err && l->wrong_id)
        err = -ESTALE;
    no_reset = l->no_reset;
    tell = (err == -EBUSY || err == -EOPNOTSUPP) &&
           limit_allow(&l->refusals, clock_ms(), &withheld);
    pthread_mutex_unlock(&l->lock);
    if (tell && err == -EBUSY)
        log_error("lun %s: the reservation type is not \"write exclusive, "
                  "registrants only\": clear that reservation first",
                  l->opt->name);
    else if (tell && !no_reset)
        log_error(
            "lun %s: the target does not support persistent reservations: set "
            "fence = drain",
            l->opt->name);
    lun_changed(l->owner);
    return err;
}

/* Another path may do where one failed. */
int
iscsi_keeper_check(void *b, uint64_t deadline_ms)
{
    struct iscsi_lun *l = b;
    struct lun_via via;

    SCOPED_LOCK(&l->lock);
    while (l->registration == LUN_REGISTERED) {
        int err;

        if (!await_locked(l, &l->check, l->check.begun + 1, deadline_ms))
            return -ETIMEDOUT;
        err = l->check.error;
        if (l->registration == LUN_REGISTERED &&
            ((err != -ETIMEDOUT && err != -ENOLINK) ||
             !iscsi_pr_via_locked(l, ISCSI_MEMBER, deadline_ms, &via)))
            return err;
    }
    return l->registration == LUN_FENCED ? -EBADE : 0;
}
