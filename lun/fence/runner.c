/* SPDX-License-Identifier: BSD-3-Clause */
/* Carries out the steps of lun/fence/fence.h on either backend.
 * Any thread enters here. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/link/rival.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "lun/error_text.h"
#include "lun/fence/fence_file.h"
#include "lun/fence/fence_turn.h"
#include "lun/keys/notice.h"
#include "lun/lun_impl.h"

/* After a command that got no answer, until another path may be there. */
#define RETRY_MS      20
#define RETRY_MOST_MS 160

/* Between questions to a rival.  It gets so many to read the same keys as we. */
#define RIVAL_MS    100
#define RIVAL_TRIES 12

/* A process whose abort is late keeps its turn for so long, to resume the fence. */
#define RESUME_MS 2000

/* A new key outdates its host's receipt.  One below an aborted key shows that the host
 * has been reinstalled, and counts its epochs anew. */
static void
withdraw_receipts_locked(struct lun *l, const struct lun_keys *keys)
{
    const struct lun_keys *before = &l->known_keys.keys;

    for (size_t i = 0; i < keys->n; i++) {
        uint64_t key = keys->keys[i];
        unsigned host = reading_host_of(l->opt.cluster_number, key);

        if (host == READING_FOREIGN || host == l->opt.host_number ||
            key_among(before->keys, before->n, key))
            continue;
        notice_post(l->opt.rundir, l->opt.name, NOTICE_RECEIPT, host, 0);
        if (key < notice_read(l->opt.rundir, l->opt.name, NOTICE_ABORTED, host))
            notice_post(l->opt.rundir, l->opt.name, NOTICE_ABORTED, host, 0);
    }
}

void
lun_keys_read(struct lun *l, struct lun_keys *keys, uint64_t asked_ms)
{
    struct fence_result other = fence_file_load(l->opt.rundir, l->opt.name);

    keys->asked_ms = asked_ms;
    keys->answered_ms = clock_ms();
    SCOPED_LOCK(&l->keys_lock);
    if (!fence_is_overtaken(&l->known_keys, keys))
        withdraw_receipts_locked(l, keys);
    fence_follow(&l->known_keys, keys);
    fence_adopt(&l->known_keys, &other);
}

void
lun_note_fence(struct lun *l, enum lun_fence_news news)
{
    l->backend->note_fence(l->b, news);
}

/* A fence that has failed is kept, so that its aborts count for the next. */
struct fence_try {
    struct fence fence;
    struct lun_via via;
    uint64_t registration_no;
    struct fence_try *next;
};

static struct fence_try **
failed_fence_locked(struct lun *l, unsigned host)
{
    struct fence_try **at = &l->failed_fences;

    while (*at && (*at)->fence.host != host)
        at = &(*at)->next;
    return at;
}

void
lun_fences_fini(struct lun *l)
{
    for (struct fence_try *t; (t = l->failed_fences); free(t))
        l->failed_fences = t->next;
}

/* Is the abort of a failed fence still running, or has it just succeeded? */
static bool
is_aborting(struct lun *l, unsigned host)
{
    uint64_t since_ms = clock_ms() - FENCE_FILE_MS, victims[LUN_KEYS_MAX];
    size_t n;
    const struct fence_try *t;

    pthread_mutex_lock(&l->lock);
    t = *failed_fence_locked(l, host);
    n = t ? t->fence.nvictims : 0;
    if (n > 0)
        memcpy(victims, t->fence.victims, n * sizeof *victims);
    pthread_mutex_unlock(&l->lock);
    for (size_t i = 0; i < n; i++)
        if (l->backend->await_abort(l->b, victims[i], since_ms, 0) != -ENOENT)
            return true;
    return false;
}

bool
lun_has_fenced(struct lun *l, unsigned host)
{
    return host > 0 && host <= KEY_HOST_MAX &&
           (LOCKED(&l->lock, l->fencing[host]) || is_aborting(l, host) ||
            LOCKED(&l->keys_lock, fence_holds(&l->known_keys, host)) ||
            fence_file_load(l->opt.rundir, l->opt.name).host == host);
}

/* An old reading proves nothing, as in lun/fence/fence_file.h. */
bool
lun_as_rival(struct lun *l, unsigned host, struct rival *r)
{
    bool running = LOCKED(&l->lock, l->fencing[host] && !l->yields[host]) ||
                   is_aborting(l, host);
    struct fence_result proof;

    SCOPED_LOCK(&l->keys_lock);
    proof = fence_proof(&l->known_keys, host);
    *r = (struct rival){.running = proof.host == FENCE_NO_HOST};
    if (!r->running &&
        clock_ms() < l->known_keys.keys.asked_ms + FENCE_FILE_MS) {
        r->generation = proof.generation;
        r->keys_sum = proof.keys_sum;
    }
    return running || !r->running;
}

void
lun_as_victim(struct lun *l, struct rival *r)
{
    struct lun_status st;

    lun_get_status(l, &st);
    if (!st.own_initiator)
        r->promise = notice_read(l->opt.rundir, l->opt.name, NOTICE_PROMISE,
                                 l->opt.host_number);
    r->clearing = notice_is_clearing(l->opt.rundir, l->opt.name);
}

bool
lun_lacks_receipt(struct lun *l, unsigned host)
{
    struct lun_status st;
    struct lun_keys k;

    lun_get_status(l, &st);
    return !st.nvme && lun_get_keys(l, &k) &&
           reading_count(l->opt.cluster_number, host, &k) == 0 &&
           !notice_read(l->opt.rundir, l->opt.name, NOTICE_RECEIPT, host);
}

uint32_t
lun_aborted_epoch(struct lun *l, unsigned host)
{
    struct key key = {0};

    key_unpack(notice_read(l->opt.rundir, l->opt.name, NOTICE_ABORTED, host),
               &key);
    return key.epoch;
}

bool
lun_get_keys(struct lun *l, struct lun_keys *k)
{
    LOCKED(&l->keys_lock, *k = l->known_keys.keys);
    return k->answered_ms != 0;
}

uint64_t
lun_refill_ms(struct lun *l)
{
    return LOCKED(&l->keys_lock, l->known_keys.refill_ms);
}

/* ---- one fence ---------------------------------------------------------- */

/* The next reading shows whether another try has a chance. */
static int
or_restart(int err)
{
    return err == -ENOLINK || err == -ETIMEDOUT || err == -EAGAIN ? -ERESTART
                                                                  : err;
}

/* An NVMe host waits for this, even if the rest of its fence fails. */
static void
report_abort(struct lun *l, const struct fence *f)
{
    struct lun_status st;

    lun_get_status(l, &st);
    if (st.nvme && f->ordinary)
        notice_post(l->opt.rundir, l->opt.name, NOTICE_ABORTED, f->host,
                    f->ordinary);
}

static int
preempt(struct lun *l, struct fence *f, const struct lun_via *via)
{
    int results[LUN_KEYS_MAX];
    int err = 0;

    if (f->host != l->opt.host_number)
        fence_file_begin(l->opt.rundir, l->opt.name, f->host);
    l->backend->preempt(l->b, via, f->victims, f->nvictims, results);
    for (size_t i = 0; i < f->nvictims && results[i] != LUN_NOT_SENT; i++) {
        fence_preempted(f, f->victims[i], results[i]);
        if (!err && results[i] < 0 && results[i] != -EBADE)
            err = results[i];
    }
    report_abort(l, f);
    return err;
}

static int
reset(struct lun *l, struct fence *f, const struct lun_via *via)
{
    int err = l->backend->reset(l->b, via, f->reset_no);

    if (err < 0)
        return err;
    if (err)
        log_debug("lun %s: all earlier aborts have completed", l->opt.name);
    else
        log_info("lun %s: sent a LUN RESET to fence host %u", l->opt.name,
                 f->host);
    LOCKED(&l->keys_lock, fence_was_reset(f, &l->known_keys));
    return 0;
}

static void
pause_for(struct lun *l, unsigned ms, uint64_t deadline_ms)
{
    uint64_t until_ms = clock_ms() + ms;

    SCOPED_LOCK(&l->lock);
    while (wait_cond(&l->fenced, &l->lock,
                     until_ms < deadline_ms ? until_ms : deadline_ms))
        ;
}

/* A key that our own abort has removed calls for no reset, however long that
 * abort takes.
 *
 * returns: 0 go on with keys; 1 they are outdated by the wait; -ETIMEDOUT */
static int
await_aborts(struct lun *l, struct fence *f, const struct lun_keys *keys,
             uint64_t deadline_ms)
{
    bool waited = false;

    for (uint64_t victim; (victim = fence_next_vanished(f, keys));) {
        uint64_t seen_ms = f->expected.asked_ms;
        int err = l->backend->await_abort(l->b, victim, seen_ms, 0);

        waited |= err != -ENOENT;
        if (err == -EINPROGRESS)
            err = l->backend->await_abort(l->b, victim, seen_ms, deadline_ms);
        if (err)
            return err == -EINPROGRESS ? -ETIMEDOUT : waited;
        fence_aborted_late(f, victim);
    }
    return waited;
}

/* Of one call of lun_fence_via. */
struct progress {
    unsigned outages; /* of the LUN, at its start */
    struct rival rival;
    unsigned rival_tries, promise_tries;
};

int
lun_ask_for_receipt(struct lun *l, unsigned host, struct rival *r)
{
    struct fence_result proof = {.host = host};

    if (l->opt.ask_rival)
        l->opt.ask_rival(l->opt.opaque, host, r);
    if (!r->number || r->running)
        return r->number ? -EINPROGRESS : -ENOENT;
    proof.generation = r->generation;
    proof.keys_sum = r->keys_sum;
    if (!LOCKED(&l->keys_lock, fence_adopt(&l->known_keys, &proof)))
        return -EAGAIN;
    log_info("lun %s: host %u has already fenced host %u", l->opt.name,
             r->number, host);
    return 0;
}

/* Has another's abort of that host's last key had all the time that ours would? */
static bool
is_overdue(struct lun *l, unsigned host)
{
    SCOPED_LOCK(&l->keys_lock);
    return clock_ms() > MAX(l->known_keys.lost_s[host] * UINT64_C(1000),
                            l->known_keys.first_ms) +
                            ABORTS_WAIT_MS;
}

/* The key may be gone because another peer has fenced the same host.  Its result
 * is as good as if our client had asked that peer, so the fence begins again.
 *
 * returns: false: no rival helps */
static bool
yield_to_rival(struct lun *l, struct fence *f, struct progress *p,
               uint64_t deadline_ms)
{
    int err;

    if (!fence_may_have_rival(f) || p->rival_tries >= RIVAL_TRIES)
        return false;
    LOCKED(&l->lock, l->yields[f->host] = true);
    err = lun_ask_for_receipt(l, f->host, &p->rival);
    if (err == -ENOENT) {
        p->rival_tries = RIVAL_TRIES;
        return false;
    }
    p->rival_tries += err != -EINPROGRESS || is_overdue(l, f->host);
    if (err)
        pause_for(l, RIVAL_MS, deadline_ms);
    else
        *f = (struct fence){.host = f->host};
    return true;
}

/* A host that is ending its old writes will soon have an ordinary key to abort.
 *
 * returns: false: it is not doing so */
static bool
wait_for_victim(struct lun *l, const struct fence *f, uint64_t deadline_ms)
{
    struct rival r = {.number = f->host, .asks_victim = true};

    if (!l->opt.ask_rival || f->no_new_keys)
        return false;
    l->opt.ask_rival(l->opt.opaque, f->host, &r);
    if (!r.clearing || is_overdue(l, f->host))
        return false;
    LOCKED(&l->lock, l->yields[f->host] = true);
    pause_for(l, RIVAL_MS, deadline_ms);
    return true;
}

/* During a slow abort, other hosts' commands can leave a gap in PRGENERATION.  The
 * host that is being fenced knows whether they were its own.
 *
 * returns: false: it promises nothing */
static bool
ask_for_promise(struct lun *l, struct fence *f, struct progress *p,
                uint64_t deadline_ms)
{
    struct rival r = {.number = f->host, .asks_victim = true};

    if (!l->opt.ask_rival || f->no_new_keys || p->promise_tries >= RIVAL_TRIES)
        return false;
    l->opt.ask_rival(l->opt.opaque, f->host, &r);
    p->promise_tries = r.promise ? p->promise_tries + 1 : RIVAL_TRIES;
    f->promise = r.promise;
    if (r.promise && r.promise != f->ordinary) /* it is registering that key */
        pause_for(l, RETRY_MS, deadline_ms);
    return r.promise != 0;
}

static void
announce_reset(struct lun *l, enum notice what, uint64_t ms)
{
    notice_post(l->opt.rundir, l->opt.name, what, l->opt.host_number,
                ms ? clock_real_ms() + ms : 0);
}

static enum shared_reset_step
consult_on_reset(struct lun *l, struct shared_reset *s, uint32_t generation)
{
    bool asked_all = !s->peers.follows;
    struct lun_status st;

    if (s->sent || !l->opt.ask_own_writes || l->opt.nmembers < 2)
        return SHARED_RESET_SEND;
    announce_reset(l, NOTICE_RESET_DUE, RESUME_MS);
    if (!shared_reset_may_ask(s, generation, clock_real_ms()))
        return SHARED_RESET_WAIT;
    lun_get_status(l, &st);
    memcpy(s->peers.id, st.id, sizeof st.id);
    l->opt.ask_own_writes(l->opt.opaque, &s->peers);
    return shared_reset_next(s, asked_all, clock_real_ms());
}

/* For a host's fence of its own old keys: lun/fence/shared_reset.h. */
static int
share_reset(struct lun *l, struct fence *f, const struct lun_via *via)
{
    enum shared_reset_step step =
        consult_on_reset(l, &f->shared, f->expected.generation);
    int err = 0;

    if (step == SHARED_RESET_WAIT) {
        pause_for(l, 2 * RIVAL_MS, via->deadline_ms);
        return 0;
    }
    if (step == SHARED_RESET_DONE) {
        log_info("lun %s: another host's LUN RESET has ended this host's old "
                 "writes",
                 l->opt.name);
        fence_shares_reset(f);
    } else {
        f->shared.sent = true;
        announce_reset(l, NOTICE_RESETTING,
                       (uint64_t)clock_left_ms(via->deadline_ms, clock_ms()) +
                           RESUME_MS);
        err = reset(l, f, via);
    }
    if (err != -ETIMEDOUT)
        announce_reset(l, NOTICE_RESETTING, 0);
    announce_reset(l, NOTICE_RESET_DUE, 0);
    return err;
}

/* A host that has lost all its paths meanwhile cannot serve the client that
 * asked.  Its fence would only cost the next peer a LUN RESET.
 *
 * returns: 1 the host is fenced; 0 read the keys again; -errno */
static int
take_step(struct lun *l, struct fence *f, struct lun_via *via,
          struct progress *p)
{
    struct lun_keys keys;
    enum fence_step step;
    int err = l->backend->read_keys(l->b, via, &keys);

    /* A busy array does not end the fence: the next peer would find no key. */
    if (f->preempted && (err == -EIO || err == -EAGAIN))
        return -ERESTART;
    if (!err)
        err = await_aborts(l, f, &keys, via->deadline_ms);
    if (err)
        return err < 0 ? err : 0;
    step = LOCKED(&l->keys_lock,
                  fence_next(f, &l->known_keys, &keys, via->nexus, via->key));
    if (step == FENCE_DONE)
        return 1;
    if (step == FENCE_UNREGISTERED)
        return l->backend->unregistered(l->b, via);
    if (step == FENCE_RESET && f->no_new_keys && fence_may_have_rival(f))
        return -EIDRM;
    if (fence_meets_temporary_keys(f) &&
        wait_for_victim(l, f, via->deadline_ms))
        return 0;
    if (step == FENCE_RESET && fence_wants_promise(f) &&
        ask_for_promise(l, f, p, via->deadline_ms))
        return 0;
    if ((step == FENCE_RESET || step == FENCE_IMPOSSIBLE) &&
        yield_to_rival(l, f, p, via->deadline_ms))
        return 0;
    LOCKED(&l->lock, l->yields[f->host] = false);
    if (step == FENCE_IMPOSSIBLE)
        return -EIDRM;
    if (l->outages != p->outages)
        return -ENOLINK;
    if (step == FENCE_PREEMPT) {
        f->shared.gone_ms = 0;
        return or_restart(preempt(l, f, via));
    }
    if (step == FENCE_RESET && f->no_new_keys)
        return or_restart(share_reset(l, f, via));
    if (step == FENCE_RESET)
        return or_restart(reset(l, f, via));
    pause_for(l, f->wait_ms, via->deadline_ms);
    return 0;
}

int
lun_fence_via(struct lun *l, struct fence *f, struct lun_via *via)
{
    struct progress p = {.outages = l->outages};
    unsigned restarts = 0;

    do {
        int err = take_step(l, f, via, &p);

        if (err == -ERESTART)
            pause_for(
                l, clock_patience_ms(RETRY_MS, restarts++ / 4, RETRY_MOST_MS),
                via->deadline_ms);
        else if (err)
            return err < 0 ? err : 0;
    } while (clock_ms() < via->deadline_ms);
    return -ETIMEDOUT;
}

/* returns: NULL without memory */
static struct fence_try *
begin_try_locked(struct lun *l, unsigned host)
{
    struct fence_try **at = failed_fence_locked(l, host);
    struct fence_try *t = *at;

    if (t)
        *at = t->next;
    if (t && t->registration_no == l->registration_no) {
        fence_resume(&t->fence);
        return t;
    }
    free(t);
    t = calloc(1, sizeof *t);
    if (t) {
        t->fence.host = host;
        t->registration_no = l->registration_no;
    }
    return t;
}

static int
try_fence(struct lun *l, unsigned host, uint64_t deadline_ms)
{
    struct fence_try *t = LOCKED(&l->lock, begin_try_locked(l, host));
    struct fence_result result;
    struct lun_status st;
    int err;

    if (!t)
        return -ENOMEM;
    lun_get_status(l, &st);
    t->fence.keyless |= lun_lacks_reservation(&st) && !st.nvme;
    t->via.deadline_ms = deadline_ms;
    err = lun_fence_via(l, &t->fence, &t->via);
    if (err && t->fence.preempted && err != -EOPNOTSUPP) {
        err = t->fence.expected.abort_only ? -ENOTRECOVERABLE : err;
        LOCKED(&l->lock, t->next = l->failed_fences, l->failed_fences = t);
        return err;
    }
    if (err == -ETIMEDOUT && t->fence.expected.abort_only)
        err = -EIDRM; /* a rival's abort is late */
    result = LOCKED(&l->keys_lock, fence_result_of(&t->fence, &l->known_keys));
    if (!err && result.host != FENCE_NO_HOST) {
        fence_file_save(l->opt.rundir, l->opt.name, &result);
        notice_post(l->opt.rundir, l->opt.name, NOTICE_RECEIPT, host, true);
    }
    if (!err) /* its abort may have been late */
        report_abort(l, &t->fence);
    if (!err && host != FENCE_NO_HOST)
        fence_file_end(l->opt.rundir, l->opt.name, host);
    free(t);
    return err;
}

/* NVMe cannot take back the abort that the other fence may have sent. */
static int
missed_turn(struct lun *l)
{
    return LOCKED(&l->keys_lock, l->known_keys.keys.abort_only)
               ? -ENOTRECOVERABLE
               : -ETIMEDOUT;
}

/* No rival waits for us meanwhile, because the other process may wait for it. */
static int
fence_after_other_processes(struct lun *l, unsigned host, uint64_t deadline_ms)
{
    int err;

    while (!fence_turn_take(l->opt.rundir, l->opt.name, host,
                            deadline_ms - MIN(clock_ms(), deadline_ms) +
                                RIVAL_MS)) {
        LOCKED(&l->lock, l->yields[host] = true);
        pause_for(l, RETRY_MS, deadline_ms);
        if (clock_ms() >= deadline_ms)
            return missed_turn(l);
    }
    LOCKED(&l->lock, l->yields[host] = false);
    err = try_fence(l, host, deadline_ms);
    fence_turn_take(l->opt.rundir, l->opt.name, host,
                    is_aborting(l, host) ? RESUME_MS : 0);
    return err;
}

/* All plugins of a host ask for its fence at the same moment.  Side by side,
 * each fence would see the key vanish and reset the LUN.  In turn, the later
 * ones find the host fenced. */
static int
fence_in_turn(struct lun *l, unsigned host, uint64_t deadline_ms)
{
    bool busy;
    int err;

    pthread_mutex_lock(&l->lock);
    while (l->fencing[host] && wait_cond(&l->fenced, &l->lock, deadline_ms))
        ;
    busy = l->fencing[host];
    l->fencing[host] = true;
    pthread_mutex_unlock(&l->lock);
    if (busy)
        return missed_turn(l);
    err = host == FENCE_NO_HOST
              ? try_fence(l, host, deadline_ms)
              : fence_after_other_processes(l, host, deadline_ms);
    LOCKED(&l->lock, l->fencing[host] = false;
           pthread_cond_broadcast(&l->fenced));
    return err;
}

int
lun_fence(struct lun *l, unsigned host_number, uint64_t deadline_ms)
{
    uint64_t begin_ms = clock_ms();
    int err;

    if (l->opt.fence == LUN_FENCE_DRAIN)
        return -EOPNOTSUPP;
    if (l->registration_no == 0)
        return -EBADE;
    if (host_number == 0 || host_number > KEY_HOST_MAX ||
        host_number == l->opt.host_number)
        return -EINVAL;
    err = lun_reservation_require(l, deadline_ms);
    if (!err)
        err = fence_in_turn(l, host_number, deadline_ms);
    if (!err && l->opt.reserve == LUN_RESERVE_NEVER) /* nothing restores it */
        err = lun_reservation_require(l, deadline_ms);
    if (err)
        log_warning(
            "lun %s: host %u could not be fenced: %s", l->opt.name, host_number,
            err == -EPERM ? "the LUN is not reserved" : lun_error_text(err));
    else
        log_info("lun %s: host %u is fenced, in %llu ms", l->opt.name,
                 host_number, (unsigned long long)(clock_ms() - begin_ms));
    return err;
}

int
lun_abort_host(struct lun *l, unsigned host_number, uint64_t deadline_ms)
{
    if (l->registration_no == 0)
        return -EBADE;
    return fence_in_turn(l, host_number, deadline_ms);
}

int
lun_refresh_keys(struct lun *l, uint64_t deadline_ms)
{
    int err;

    if (l->opt.fence == LUN_FENCE_DRAIN)
        return -EOPNOTSUPP;
    err = l->registration_no ? lun_reservation_require(l, deadline_ms) : -EBADE;
    return err ? err : fence_in_turn(l, FENCE_NO_HOST, deadline_ms);
}
