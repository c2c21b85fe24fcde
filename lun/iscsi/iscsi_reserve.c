/* SPDX-License-Identifier: BSD-3-Clause */
/* PERSISTENT RESERVE IN and OUT and LUN RESET, one command each: SPC-5 6.13,
 * 6.14, SAM-5 7.7. */
#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/point.h"
#include "common/rules.h"
#include "common/thread.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/quirk.h"
#include "lun/iscsi/iscsi_pr.h"

#define RESERVE_ATTEMPTS 3
/* Preemptions in flight; so many fit a target's command window. */
#define VICTIMS_MAX 16

/* ---- PERSISTENT RESERVE IN ---------------------------------------------- */

/* NULL: no memory. */
static struct iscsi_control *
post_in(const struct lun_via *via, const char *name, enum pr_wire_in action,
        uint16_t max)
{
    uint8_t cdb[PR_WIRE_CDB_LEN];
    struct iscsi_control *c;

    pr_wire_in(cdb, action, max);
    c = iscsi_control_create(name, cdb, sizeof(cdb), max);
    if (c)
        iscsi_control_post(via->path, via->nexus, c);
    return c;
}

/* errors:  -EOPNOTSUPP the target does not know the command */
static int
await(const struct lun_via *via, struct iscsi_control *c)
{
    int err = c ? iscsi_control_wait(via->path, c, via->deadline_ms) : -ENOMEM;

    /* a target that has no room for another key knows the command well */
    return c && err != 0 && err != -ETIMEDOUT && err != -ENOLINK &&
                   err != -EUSERS && c->refused
               ? -EOPNOTSUPP
               : err;
}

static int
look(const struct lun_via *via, struct lun_keys *keys,
     struct pr_wire_reservation *r)
{
    uint64_t asked_ms = clock_ms();
    struct iscsi_control *of_keys = post_in(via, "READ KEYS", PR_READ_KEYS,
                                            PR_WIRE_KEYS_LEN(ISCSI_KEYS_MAX));
    struct iscsi_control *of_holder = post_in(
        via, "READ RESERVATION", PR_READ_RESERVATION, PR_WIRE_RESERVATION_LEN);
    int n = await(via, of_keys);

    if (n == 0)
        n = await(via, of_holder);
    if (n == 0)
        n = pr_wire_reservation(of_holder->in, of_holder->in_len, r);
    if (n == 0)
        n = pr_wire_keys(of_keys->in, of_keys->in_len, keys->keys,
                         ISCSI_KEYS_MAX, &keys->generation);
    iscsi_control_put(via->path->lun, of_keys);
    iscsi_control_put(via->path->lun, of_holder);
    if (n < 0)
        return n;
    keys->n = (size_t)n;
    keys->reserved = r->type != 0;
    keys->usable = r->usable;
    keys->abort_only = keys->skips_replace = false;
    /* The two commands ran side by side. */
    via->path->lun->keys_ms = 2 * (unsigned)(clock_ms() - asked_ms);
    lun_keys_read(via->path->lun->owner, keys, asked_ms);
    return 0;
}

int
iscsi_reserve_look(const struct lun_via *via, struct lun_keys *keys)
{
    struct pr_wire_reservation r;

    return look(via, keys, &r);
}

/* ---- PERSISTENT RESERVE OUT --------------------------------------------- */

/* NULL: no memory. */
static struct iscsi_control *
post_out(const struct lun_via *via, const char *name, enum pr_wire_out action,
         uint64_t other)
{
    const struct pr_wire_command command = {action, via->key, other,
                                            !via->path->lun->aptpl_refused};
    uint8_t cdb[PR_WIRE_CDB_LEN], list[PR_WIRE_LIST_LEN];
    struct iscsi_control *c;

    pr_wire_out(cdb, list, command);
    c = iscsi_control_create(name, cdb, sizeof(cdb), 0);
    if (!c)
        return NULL;
    memcpy(c->out, list, sizeof(list));
    c->command.dir = SCSI_XFER_WRITE;
    c->command.data = c->out;
    c->command.len = sizeof(list);
    c->victim = action == PR_PREEMPT_ABORT ? other : 0;
    iscsi_control_post(via->path, via->nexus, c);
    return c;
}

/* Takes the reference on c, which may be NULL. */
static int
await_out(const struct lun_via *via, struct iscsi_control *c)
{
    int err = await(via, c);

    iscsi_control_put(via->path->lun, c);
    return err;
}

static int
reserve_out(const struct lun_via *via, const char *name,
            enum pr_wire_out action, uint64_t other)
{
    return await_out(via, post_out(via, name, action, other));
}

/* The last REGISTER of any host decides whether all keys and the reservation
 * outlive a power loss (APTPL).  Linux's sd asks for that, and so does this; a
 * target that cannot (tgtd) refuses the command as a whole. */
int
iscsi_reserve_register(const struct lun_via *via, uint64_t key)
{
    struct iscsi_lun *l = via->path->lun;
    int err = reserve_out(via, "REGISTER", PR_REGISTER, key);

    if (err == -EOPNOTSUPP && !l->aptpl_refused) {
        l->aptpl_refused = true;
        err = reserve_out(via, "REGISTER", PR_REGISTER, key);
        l->aptpl_refused = err != -EOPNOTSUPP;
    }
    return err;
}

/* A key left on an unreserved LUN would count as a host that is there. */
int
iscsi_reserve_unregister(const struct lun_via *via)
{
    struct pr_wire_reservation r;
    struct lun_keys keys;
    int err = look(via, &keys, &r);

    if (err)
        return err;
    if (r.type != 0 && r.type != PR_TYPE_REGISTRANTS)
        return -EBUSY;
    return r.type != 0 && r.holder == via->key ? 1
                                               : iscsi_reserve_register(via, 0);
}

int
iscsi_reserve_ensure(const struct lun_via *via, struct lun_keys *keys)
{
    for (int i = 0; i < RESERVE_ATTEMPTS; i++) {
        int err = lun_reservation_check(via->path->lun->owner, keys);

        if (err <= 0)
            return err;
        err = reserve_out(via, "RESERVE", PR_RESERVE, 0);
        /* a conflict: another host was faster */
        if (err == 0 || err == -EBADE)
            err = iscsi_reserve_look(via, keys);
        if (err)
            return err;
    }
    return -EBADE;
}

int
iscsi_reserve_preempt(const struct lun_via *via, uint64_t victim)
{
    int err;

    point_pass(POINT_PREEMPT);
    err = reserve_out(via, "PREEMPT", PR_PREEMPT, victim);
    point_pass(POINT_PREEMPTED);
    return err;
}

/* PREEMPT AND ABORT was of no use, why; is said once. */
static void
note_no_abort(struct iscsi_lun *l, const char *why)
{
    if (!EXCHANGED(&l->lock, l->no_abort, true))
        log_warning("lun %s: the target %s; fencing requires a LUN RESET, "
                    "which disturbs all hosts",
                    l->opt->name, why);
}

static bool
aborts_in_part(struct iscsi_lun *l)
{
    struct iscsi_info info = LOCKED(&l->lock, l->info);

    return quirk_partial_abort(info.inquiry, sizeof(info.inquiry), info.id,
                               l->opt->statedir);
}

bool
iscsi_reserve_aborts(struct iscsi_lun *l)
{
    return LOCKED(&l->lock, !l->no_abort && !l->info.plain_only) &&
           !aborts_in_part(l);
}

/* Sent together, they cost a slow array's latency once.  And a fence that times
 * out leaves no key behind whose removal the next one would take for the whole
 * job. */
static void
preempt_together(struct iscsi_lun *l, const struct lun_via *via,
                 const uint64_t *victims, size_t n, int *results)
{
    struct iscsi_control *sent[VICTIMS_MAX] = {NULL};
    bool aborts = !LOCKED(&l->lock, l->no_abort) && rule_kept(RULE_ABORT);

    if (aborts && aborts_in_part(l)) {
        note_no_abort(l, "may abort only some commands on PREEMPT AND ABORT");
        aborts = false;
    }
    point_pass(POINT_PREEMPT);
    for (size_t i = 0; i < n; i++)
        sent[i] = aborts ? post_out(via, "PREEMPT AND ABORT", PR_PREEMPT_ABORT,
                                    victims[i])
                         : post_out(via, "PREEMPT", PR_PREEMPT, victims[i]);
    for (size_t i = 0; i < n; i++) {
        int err = await_out(via, sent[i]);
        bool refused = err == -EOPNOTSUPP;

        point_pass(POINT_PREEMPTED);
        if (aborts && refused) {
            note_no_abort(l, "refuses PREEMPT AND ABORT");
            err = iscsi_reserve_preempt(via, victims[i]);
        } else if (aborts && (err == 0 || err == -EBADE)) {
            l->has_abort = true;
        }
        results[i] = err ? err : !aborts || refused;
    }
}

void
iscsi_reserve_preempt_abort(void *b, const struct lun_via *via,
                            const uint64_t *victims, size_t n, int *results)
{
    for (size_t at = 0; at < n; at += VICTIMS_MAX)
        preempt_together(b, via, victims + at, MIN(n - at, VICTIMS_MAX),
                         results + at);
}

int
iscsi_reserve_await_abort(void *opaque, uint64_t victim, uint64_t seen_ms,
                          uint64_t deadline_ms)
{
    struct iscsi_lun *l = opaque;
    int err;

    SCOPED_LOCK(&l->lock);
    do
        err = aborts_result(&l->aborts, victim, seen_ms, clock_ms());
    while (err == -EINPROGRESS &&
           wait_cond(&l->changed, &l->lock, deadline_ms));
    return err;
}

int
iscsi_reserve_clear(const struct lun_via *via)
{
    return reserve_out(via, "CLEAR", PR_CLEAR, 0);
}

/* ---- LUN RESET ---------------------------------------------------------- */

/* Nothing else ends what was sent on a session that is lost, or by a host
 * whose key somebody took: it is a person's turn. */
static void
note_reset(struct iscsi_lun *l, int err)
{
    bool news;

    pthread_mutex_lock(&l->lock);
    news = err == -EOPNOTSUPP && !l->no_reset;
    if (news || err == 0)
        l->no_reset = news;
    pthread_mutex_unlock(&l->lock);
    if (news)
        log_error("lun %s: the target refuses LUN RESET: the commands of a "
                  "lost session or a fenced host cannot be aborted, so writes "
                  "are blocked: allow LUN RESET for initiator %s",
                  l->opt->name, l->opt->initiator);
}

/* Requests that come meanwhile stay in the path's inbox. */
static void
rest(const struct lun_via *via)
{
    struct iscsi_path *p = via->path;
    uint64_t until_ms = clock_ms() + ISCSI_REST_MS;

    until_ms = MIN(until_ms, via->deadline_ms);
    SCOPED_LOCK(&p->lun->lock);
    p->resting = true;
    while (iscsi_pr_nexus_locked(via) && p->nsent > 0 && clock_ms() < until_ms)
        wait_cond(&p->lun->changed, &p->lun->lock, clock_ms() + 2);
}

/* Without this a reset that takes longer than a fence may wait would be sent
 * again and again, and never count.
 * returns: 1 no reset with this number is in flight or has succeeded */
static int
await_earlier_reset(struct iscsi_lun *l, unsigned number, uint64_t deadline_ms)
{
    SCOPED_LOCK(&l->lock);
    while (l->reset_open == number)
        if (!wait_cond(&l->changed, &l->lock, deadline_ms))
            return -ETIMEDOUT;
    return l->reset_done != number;
}

/* tgt never answers a reset if a later one, of any host, finds the same command
 * in progress (abort_cmd() in usr/target.c).  So there a late reset is not
 * waited for again, and the keeper sends another after a time that doubles. */
int
iscsi_reserve_lun_reset(void *b, const struct lun_via *via, unsigned number)
{
    struct iscsi_lun *l = b;
    bool tgt = LOCKED(&l->lock, l->info.plain_only);
    uint64_t until_ms = via->deadline_ms;
    int err = number && !tgt ? await_earlier_reset(l, number, until_ms) : 1;
    struct iscsi_control *c;

    if (err <= 0)
        return err;
    c = iscsi_control_create("LUN RESET", NULL, 0, 0);
    if (!c)
        return -ENOMEM;
    c->reset_no = number;
    rest(via);
    if (tgt && until_ms == CLOCK_NEVER)
        until_ms = clock_ms() + clock_patience_ms(ISCSI_ASK_MS, l->late_resets,
                                                  ISCSI_COMMAND_MS);
    point_pass(POINT_RESET);
    err = iscsi_control_run(via->path, via->nexus, c, until_ms);
    point_pass(POINT_WAS_RESET);
    iscsi_control_put(l, c);
    l->late_resets = err == -ETIMEDOUT ? l->late_resets + 1 : 0;
    note_reset(l, err);
    LOCKED(&l->lock, via->path->resting = false; iscsi_path_wake(via->path));
    return err;
}
