/* SPDX-License-Identifier: BSD-3-Clause */
/* PERSISTENT RESERVE IN and OUT and LUN RESET, one command each: SPC-5 6.13,
 * 6.14, SAM-5 7.7. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/point.h"
#include "common/thread.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/quirk.h"
#include "lun/iscsi/iscsi_pr.h"

#define RESERVE_ATTEMPTS 3

/* ---- PERSISTENT RESERVE IN ---------------------------------------------- */

static int
reserve_in(const struct iscsi_via *via, const char *name,
           enum pr_wire_in action, uint16_t max, struct iscsi_control **out)
{
    uint8_t cdb[PR_WIRE_CDB_LEN];
    struct iscsi_control *c;
    int err;

    pr_wire_in(cdb, action, max);
    c = iscsi_control_create(name, cdb, sizeof(cdb), max);
    if (!c)
        return -ENOMEM;
    err = iscsi_control_run(via->path, via->nexus, c, via->deadline_ms);
    if (err != 0 && err != -ETIMEDOUT && err != -ENOLINK && c->refused)
        err = -EOPNOTSUPP;
    if (err) {
        iscsi_control_put(via->path->lun, c);
        return err;
    }
    *out = c;
    return 0;
}

int
iscsi_reserve_read_keys(const struct iscsi_via *via, struct iscsi_keys *keys)
{
    uint64_t asked_ms = clock_ms();
    struct iscsi_control *c;
    int n = reserve_in(via, "READ KEYS", PR_READ_KEYS,
                       PR_WIRE_KEYS_LEN(ISCSI_KEYS_MAX), &c);

    if (n < 0)
        return n;
    n = pr_wire_keys(c->in, c->in_len, keys->keys, ISCSI_KEYS_MAX,
                     &keys->generation);
    iscsi_control_put(via->path->lun, c);
    if (n < 0)
        return n;
    keys->n = (size_t)n;
    lun_keys_read(via->path->lun->owner, keys->keys, keys->n, keys->generation,
                  asked_ms);
    return 0;
}

bool
iscsi_reserve_has(const struct iscsi_keys *keys, uint64_t key)
{
    for (size_t i = 0; i < keys->n; i++)
        if (keys->keys[i] == key)
            return true;
    return false;
}

static int
read_reservation(const struct iscsi_via *via, struct pr_wire_reservation *r)
{
    struct iscsi_control *c;
    int err = reserve_in(via, "READ RESERVATION", PR_READ_RESERVATION,
                         PR_WIRE_RESERVATION_LEN, &c);

    if (err)
        return err;
    err = pr_wire_reservation(c->in, c->in_len, r);
    iscsi_control_put(via->path->lun, c);
    return err;
}

/* ---- PERSISTENT RESERVE OUT --------------------------------------------- */

/* NULL: no memory. */
static struct iscsi_control *
post_out(const struct iscsi_via *via, const char *name, enum pr_wire_out action,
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
    c->out_len = sizeof(list);
    iscsi_control_post(via->path, via->nexus, c);
    return c;
}

/* Takes the reference on c, which may be NULL. */
static int
await_out(const struct iscsi_via *via, struct iscsi_control *c, bool *refused)
{
    int err = c ? iscsi_control_wait(via->path, c, via->deadline_ms) : -ENOMEM;

    /* a target that has no room for another key knows the command well */
    *refused = c && err != 0 && err != -ETIMEDOUT && err != -ENOLINK &&
               err != -ENOSPC && c->refused;
    iscsi_control_put(via->path->lun, c);
    return err;
}

static int
reserve_out(const struct iscsi_via *via, const char *name,
            enum pr_wire_out action, uint64_t other, bool *refused)
{
    return await_out(via, post_out(via, name, action, other), refused);
}

/* The last REGISTER of any host decides whether all keys and the reservation
 * outlive a power loss (APTPL).  Linux's sd asks for that, and so does this; a
 * target that cannot (tgtd) refuses the command as a whole. */
int
iscsi_reserve_register(const struct iscsi_via *via, uint64_t key)
{
    struct iscsi_lun *l = via->path->lun;
    bool refused;
    int err = reserve_out(via, "REGISTER", PR_REGISTER, key, &refused);

    if (refused && !l->aptpl_refused) {
        l->aptpl_refused = true;
        err = reserve_out(via, "REGISTER", PR_REGISTER, key, &refused);
        l->aptpl_refused = !refused;
    }
    return refused ? -EOPNOTSUPP : err;
}

int
iscsi_reserve_unregister(const struct iscsi_via *via)
{
    struct pr_wire_reservation r;
    int err = read_reservation(via, &r);

    /* a key left on an unreserved LUN would count as a host that is there */
    if (!err && r.type != 0 &&
        (r.type != PR_TYPE_REGISTRANTS || r.holder == via->key))
        err = -EBUSY;
    return err ? err : iscsi_reserve_register(via, 0);
}

int
iscsi_reserve_ensure(const struct iscsi_via *via)
{
    struct lun *owner = via->path->lun->owner;
    struct iscsi_keys keys;
    struct pr_wire_reservation r;
    bool refused;
    int err;

    for (int i = 0; i < RESERVE_ATTEMPTS; i++) {
        err = read_reservation(via, &r);
        if (err)
            return err;
        if (r.usable) {
            lun_reservation_seen(owner);
            return 0;
        }
        if (r.type != 0)
            return -EBUSY;
        err = iscsi_reserve_read_keys(via, &keys);
        if (err || !lun_reservation_due(owner))
            return err;
        err = reserve_out(via, "RESERVE", PR_RESERVE, 0, &refused);
        if (refused)
            return -EOPNOTSUPP;
        /* a conflict: another host was faster, so look again */
        if (err != 0 && err != -EBADE)
            return err;
    }
    return -EBADE;
}

int
iscsi_reserve_preempt(const struct iscsi_via *via, uint64_t victim)
{
    bool refused;
    int err;

    point_pass(POINT_PREEMPT);
    err = reserve_out(via, "PREEMPT", PR_PREEMPT, victim, &refused);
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
void
iscsi_reserve_preempt_abort_all(const struct iscsi_via *via,
                                const uint64_t *victims, size_t n, int *results)
{
    struct iscsi_lun *l = via->path->lun;
    struct iscsi_control *sent[ISCSI_VICTIMS_MAX] = {NULL};
    bool aborts = !LOCKED(&l->lock, l->no_abort);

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
        bool refused;
        int err = await_out(via, sent[i], &refused);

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

int
iscsi_reserve_preempt_abort(const struct iscsi_via *via, uint64_t victim)
{
    int result;

    iscsi_reserve_preempt_abort_all(via, &victim, 1, &result);
    return result;
}

/* ---- the last day -------------------------------------------------------- */

int
iscsi_reserve_look(const struct iscsi_via *via, struct iscsi_keys *keys,
                   bool *reserved)
{
    int err = iscsi_reserve_read_keys(via, keys);
    struct pr_wire_reservation r;

    if (!err)
        err = read_reservation(via, &r);
    *reserved = !err && r.type != 0;
    return err;
}

int
iscsi_reserve_clear(const struct iscsi_via *via)
{
    bool refused;
    int err = reserve_out(via, "CLEAR", PR_CLEAR, 0, &refused);

    return refused ? -EOPNOTSUPP : err;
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
rest(const struct iscsi_via *via)
{
    struct iscsi_path *p = via->path;
    uint64_t until_ms = clock_ms() + ISCSI_REST_MS;

    if (until_ms > via->deadline_ms)
        until_ms = via->deadline_ms;
    SCOPED_LOCK(&p->lun->lock);
    p->resting = true;
    while (p->nexus && p->nexus->id == via->nexus && p->nsent > 0 &&
           clock_ms() < until_ms)
        wait_cond(&p->lun->changed, &p->lun->lock, clock_ms() + 2);
}

/* Takes the reference on c.  Without this a reset that takes longer than a
 * fence may wait would be sent again and again, and never count. */
static int
await_reset(const struct iscsi_via *via, struct iscsi_control *c,
            const struct iscsi_keyless *why)
{
    struct iscsi_lun *l = via->path->lun;
    int err = iscsi_control_wait(via->path, c, via->deadline_ms);

    pthread_mutex_lock(&l->lock);
    if (err == -ETIMEDOUT && why && !c->done) {
        struct iscsi_control *older = l->late_reset.control;

        l->late_reset = (struct iscsi_late_reset){c, via->nexus, *why};
        c = older;
    }
    pthread_mutex_unlock(&l->lock);
    iscsi_control_put(l, c);
    note_reset(l, err);
    if (!err && via->key != 0)
        lun_was_reset(l->owner, via->key);
    return err;
}

/* tgt never answers a reset if a later one, of any host, finds the same command
 * in progress (abort_cmd() in usr/target.c).  So there a late reset is not
 * waited for again, and the keeper sends another after a time that doubles. */
static int
await_reset_of_tgt(const struct iscsi_via *via, struct iscsi_control *c)
{
    struct iscsi_lun *l = via->path->lun;
    struct iscsi_via bounded = *via;
    int err;

    if (via->deadline_ms == CLOCK_NEVER)
        bounded.deadline_ms =
            clock_ms() +
            clock_patience_ms(ISCSI_ASK_MS, l->late_resets, ISCSI_COMMAND_MS);
    err = await_reset(&bounded, c, NULL);
    l->late_resets = err == -ETIMEDOUT ? l->late_resets + 1 : 0;
    return err;
}

int
iscsi_reserve_lun_reset(const struct iscsi_via *via,
                        const struct iscsi_keyless *why)
{
    struct iscsi_control *c = iscsi_control_create("LUN RESET", NULL, 0, 0);
    struct iscsi_path *p = via->path;
    int err;

    if (!c)
        return -ENOMEM;
    rest(via);
    point_pass(POINT_RESET);
    iscsi_control_post(p, via->nexus, c);
    err = LOCKED(&p->lun->lock, p->lun->info.plain_only)
              ? await_reset_of_tgt(via, c)
              : await_reset(via, c, why);
    point_pass(POINT_WAS_RESET);
    LOCKED(&p->lun->lock, p->resting = false; iscsi_path_wake(p));
    return err;
}

int
iscsi_reserve_late_reset(const struct iscsi_via *via, struct iscsi_keyless why)
{
    struct iscsi_lun *l = via->path->lun;
    struct iscsi_control *c;

    pthread_mutex_lock(&l->lock);
    c = l->late_reset.control;
    if (c && l->late_reset.nexus == via->nexus &&
        l->late_reset.why.host == why.host &&
        l->late_reset.why.generation == why.generation &&
        !(c->done && c->error))
        c->refs++;
    else
        c = NULL;
    pthread_mutex_unlock(&l->lock);
    return c ? await_reset(via, c, NULL) : -ENOENT;
}
