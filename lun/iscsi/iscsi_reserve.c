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
#include "lun/disk/quirk.h"
#include "lun/iscsi/iscsi_impl.h"

/* SPC-5 table 69; WERO = write exclusive, registrants only */
#define TYPE_WERO SCSI_PERSISTENT_RESERVE_TYPE_WRITE_EXCLUSIVE_REGISTRANTS_ONLY
#define TYPE_WEAR SCSI_PERSISTENT_RESERVE_TYPE_WRITE_EXCLUSIVE_ALL_REGISTRANTS

#define KEYS_HEADER      8
#define RESERVATION_LEN  24
#define PARAMETER_LEN    24
#define APTPL            0x01
#define RESERVE_ATTEMPTS 3

/* ---- PERSISTENT RESERVE IN ---------------------------------------------- */

static int
reserve_in(const struct iscsi_via *via, const char *name, uint8_t action,
           size_t max, struct iscsi_control **out)
{
    uint8_t cdb[10] = {SCSI_OPCODE_PERSISTENT_RESERVE_IN, action};
    struct iscsi_control *c;
    int err;

    scsi_set_uint16(&cdb[7], (uint16_t)max);
    c = iscsi_control_create(name, cdb, sizeof(cdb), max);
    if (!c)
        return -ENOMEM;
    err = iscsi_control_run(via->path, via->nexus, c, via->deadline_ms);
    if (err == 0 && c->in_len < KEYS_HEADER)
        err = -EPROTO;
    else if (err != 0 && err != -ETIMEDOUT && err != -ENOLINK && c->refused)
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
    size_t len;
    int err = reserve_in(via, "READ KEYS", SCSI_PERSISTENT_RESERVE_READ_KEYS,
                         KEYS_HEADER + 8 * ISCSI_KEYS_MAX, &c);

    if (err)
        return err;
    len = scsi_get_uint32(&c->in[4]);
    /* a list that was cut short must not pass for a complete one */
    if (len > c->in_len - KEYS_HEADER) {
        err = -EOVERFLOW;
    } else {
        keys->generation = scsi_get_uint32(&c->in[0]);
        keys->n = len / 8;
        for (size_t i = 0; i < keys->n; i++)
            keys->keys[i] = scsi_get_uint64(&c->in[KEYS_HEADER + 8 * i]);
        lun_keys_read(via->path->lun->owner, keys->keys, keys->n,
                      keys->generation, asked_ms);
    }
    iscsi_control_put(via->path->lun, c);
    return err;
}

bool
iscsi_reserve_has(const struct iscsi_keys *keys, uint64_t key)
{
    for (size_t i = 0; i < keys->n; i++)
        if (keys->keys[i] == key)
            return true;
    return false;
}

/* *type is 0 when there is no reservation; *holder is a key. */
static int
read_reservation(const struct iscsi_via *via, unsigned *type, uint64_t *holder)
{
    struct iscsi_control *c;
    int err = reserve_in(via, "READ RESERVATION",
                         SCSI_PERSISTENT_RESERVE_READ_RESERVATION,
                         RESERVATION_LEN, &c);

    if (err)
        return err;
    *type = 0;
    *holder = 0;
    if (scsi_get_uint32(&c->in[4]) >= 16 && c->in_len >= RESERVATION_LEN) {
        *type = c->in[21] & 0xF;
        *holder = scsi_get_uint64(&c->in[8]);
    }
    iscsi_control_put(via->path->lun, c);
    return 0;
}

/* ---- PERSISTENT RESERVE OUT --------------------------------------------- */

static int
reserve_out(const struct iscsi_via *via, const char *name, uint8_t action,
            uint64_t key, uint64_t action_key, bool *refused)
{
    uint8_t cdb[10] = {SCSI_OPCODE_PERSISTENT_RESERVE_OUT, action, TYPE_WERO};
    struct iscsi_control *c;
    int err;

    scsi_set_uint32(&cdb[5], PARAMETER_LEN);
    c = iscsi_control_create(name, cdb, sizeof(cdb), 0);
    if (!c)
        return -ENOMEM;
    scsi_set_uint64(&c->out[0], key);
    scsi_set_uint64(&c->out[8], action_key);
    if (action == SCSI_PERSISTENT_RESERVE_REGISTER &&
        !via->path->lun->aptpl_refused)
        c->out[20] = APTPL;
    c->out_len = PARAMETER_LEN;
    err = iscsi_control_run(via->path, via->nexus, c, via->deadline_ms);
    /* a target that has no room for another key knows the command well */
    *refused = err != 0 && err != -ETIMEDOUT && err != -ENOLINK &&
               err != -ENOSPC && c->refused;
    iscsi_control_put(via->path->lun, c);
    return err;
}

/* The last REGISTER of any host decides whether all keys and the reservation
 * outlive a power loss (APTPL).  Linux's sd asks for that, and so does this; a
 * target that cannot (tgtd) refuses the command as a whole. */
int
iscsi_reserve_register(const struct iscsi_via *via, uint64_t key)
{
    struct iscsi_lun *l = via->path->lun;
    bool refused;
    int err = reserve_out(via, "REGISTER", SCSI_PERSISTENT_RESERVE_REGISTER,
                          via->key, key, &refused);

    if (refused && !l->aptpl_refused) {
        l->aptpl_refused = true;
        err = reserve_out(via, "REGISTER", SCSI_PERSISTENT_RESERVE_REGISTER,
                          via->key, key, &refused);
        l->aptpl_refused = !refused;
    }
    return refused ? -EOPNOTSUPP : err;
}

int
iscsi_reserve_unregister(const struct iscsi_via *via)
{
    uint64_t holder;
    unsigned type;
    int err = read_reservation(via, &type, &holder);

    /* a key left on an unreserved LUN would count as a host that is there */
    if (!err && type != 0 && (type != TYPE_WERO || holder == via->key))
        err = -EBUSY;
    return err ? err : iscsi_reserve_register(via, 0);
}

int
iscsi_reserve_ensure(const struct iscsi_via *via)
{
    struct lun *owner = via->path->lun->owner;
    struct iscsi_keys keys;
    uint64_t holder;
    bool refused;
    unsigned type;
    int err;

    for (int i = 0; i < RESERVE_ATTEMPTS; i++) {
        err = read_reservation(via, &type, &holder);
        if (err)
            return err;
        if (type == TYPE_WERO || type == TYPE_WEAR) {
            lun_reservation_seen(owner);
            return 0;
        }
        if (type != 0)
            return -EBUSY;
        err = iscsi_reserve_read_keys(via, &keys);
        if (err || !lun_reservation_due(owner))
            return err;
        err = reserve_out(via, "RESERVE", SCSI_PERSISTENT_RESERVE_RESERVE,
                          via->key, 0, &refused);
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
    err = reserve_out(via, "PREEMPT", SCSI_PERSISTENT_RESERVE_PREEMPT, via->key,
                      victim, &refused);
    point_pass(POINT_PREEMPTED);
    return err;
}

/* PREEMPT AND ABORT was of no use, why; is said once. */
static void
note_no_abort(struct iscsi_lun *l, const char *why)
{
    if (!EXCHANGED(&l->lock, l->no_abort, true))
        log_warning("lun %s: the target %s; fencing takes a LUN RESET, which "
                    "disturbs all hosts",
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

int
iscsi_reserve_preempt_abort(const struct iscsi_via *via, uint64_t victim)
{
    struct iscsi_lun *l = via->path->lun;
    bool no_abort = LOCKED(&l->lock, l->no_abort);
    bool refused;
    int err;

    if (!no_abort && aborts_in_part(l)) {
        note_no_abort(l, "may abort a part only after PREEMPT AND ABORT");
    } else if (!no_abort) {
        point_pass(POINT_PREEMPT);
        err = reserve_out(via, "PREEMPT AND ABORT",
                          SCSI_PERSISTENT_RESERVE_PREEMPT_AND_ABORT, via->key,
                          victim, &refused);
        point_pass(POINT_PREEMPTED);
        if (err == 0 || err == -EBADE)
            l->has_abort = true;
        if (!refused)
            return err;
        note_no_abort(l, "refuses PREEMPT AND ABORT");
    }
    err = iscsi_reserve_preempt(via, victim);
    return err ? err : 1;
}

/* ---- the last day -------------------------------------------------------- */

int
iscsi_reserve_look(const struct iscsi_via *via, struct iscsi_keys *keys,
                   bool *reserved)
{
    int err = iscsi_reserve_read_keys(via, keys);
    uint64_t holder;
    unsigned type;

    if (!err)
        err = read_reservation(via, &type, &holder);
    *reserved = !err && type != 0;
    return err;
}

int
iscsi_reserve_clear(const struct iscsi_via *via)
{
    bool refused;
    int err = reserve_out(via, "CLEAR", SCSI_PERSISTENT_RESERVE_CLEAR, via->key,
                          0, &refused);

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
        log_error("lun %s: the target refuses LUN RESET: what a lost session "
                  "or a fenced host has sent cannot be ended, and writes "
                  "wait: allow LUN RESET for initiator %s",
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
    err = await_reset(via, c, why);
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
