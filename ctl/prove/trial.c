/* SPDX-License-Identifier: BSD-3-Clause */
/* A proof from start to end: is the LUN free, the rules, and cleaning up. */
#include "ctl/prove/trial.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/iscsi_url.h"
#include "common/scoped.h"
#include "ctl/prove/signature.h"
#include "ctl/system/text.h"
#include "lun/disk/kept.h"
#include "lun/disk/quirk.h"
#include "lun/keys/key.h"

/* 16 bits magic, so that another proof knows what a killed one has left, and
 * none of detour's own (lun/keys/key.h); 32 of chance; 16 to count. */
#define MAGIC 0xDE71u

/* Where whoever begins to use a disk writes first. */
#define HEAD_CHUNKS ((size_t)16)
/* Tries to read there; the last rule may have cost the session. */
#define LOOKS 3

/* What a rule needs. */
enum {
    BEGUN = 1,    /* trial_begin, with a as the holder */
    TWO_KEYS = 2, /* a registration for each host */
    RESETS = 4,   /* LUN RESET, which NVMe does not have */
};

static const struct {
    const char *name;
    void (*run)(struct trial *t);
    unsigned needs;
} rules[] = {
    {"paths", rule_paths, 0},
    {"identity", rule_identity, 0},
    {"size", rule_size, 0},
    {"same-data", rule_same_data, 0},
    {"flush", rule_flush, 0},
    {"fua", rule_fua, 0},
    {"latency", rule_latency, 0},
    {"key-each", rule_key_each, BEGUN},
    {"reserve", rule_reserve, BEGUN},
    {"power-loss", rule_power_loss, BEGUN},
    {"registered", rule_registered, BEGUN},
    {"keys-everywhere", rule_keys_everywhere, BEGUN | TWO_KEYS},
    {"generation", rule_generation, BEGUN | TWO_KEYS},
    {"strangers", rule_strangers, BEGUN | TWO_KEYS},
    {"strangers-trim", rule_strangers_zero, BEGUN | TWO_KEYS},
    {"cut-off", rule_cut_off, BEGUN | TWO_KEYS},
    {"holder-cut-off", rule_reservation_stays, BEGUN | TWO_KEYS},
    {"cut-off-harmless", rule_fenced_fences, BEGUN | TWO_KEYS},
    {"late-preempt", rule_late_preempt, BEGUN | TWO_KEYS},
    {"attention", rule_attention, BEGUN | TWO_KEYS},
    {"path-returns", rule_return, BEGUN | TWO_KEYS},
    {"abort-holder", rule_abort_holder, TWO_KEYS},
    {"abort-other", rule_abort_other, TWO_KEYS},
    {"reset", rule_reset, TWO_KEYS | RESETS},
    {"reset-keys", rule_reset_keys, BEGUN | TWO_KEYS | RESETS},
    {"reset-told", rule_reset_told, TWO_KEYS | RESETS},
    {"abort-told", rule_abort_told, TWO_KEYS},
    {"fence-cost", rule_fence_cost, BEGUN | TWO_KEYS},
    {"lost-path", rule_lost_path, TWO_KEYS},
    {"detour", rule_detour, TWO_KEYS},
};

/* ---- saying -------------------------------------------------------------- */

static const char *running; /* the rule */

/* An NVMe target completes every command.  Answers after a LUN RESET alone get a
 * word of their own, or hosts would take such a fence for cheap. */
static unsigned
seen(const struct trial *t)
{
    unsigned bits = t->no_power ? KEPT_NO_APTPL : 0;

    if (t->dropped > 0 && t->aborts_passed == 0)
        bits |= KEPT_PLAIN_PREEMPT;
    if (t->dropped > 0)
        return bits | KEPT_ABORT_SILENT;
    if (t->nvme || (t->aborted > 0 && t->aborts_passed > 0))
        return bits | KEPT_ABORT_ANSWERED;
    if (t->aborted > 0)
        return bits | KEPT_DROPS_NOTHING;
    return bits;
}

void
trial_say(struct trial *t, enum prove_outcome outcome, struct advice a,
          const char *fmt, ...)
{
    struct prove_finding f = {.rule = running,
                              .outcome = outcome,
                              .detour = a.detour,
                              .array = a.array,
                              .incomplete = t->incomplete,
                              .seen = seen(t),
                              .partial_abort = t->partial_abort};
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(f.text, sizeof(f.text), fmt, ap);
    va_end(ap);
    t->opt->found(t->opt->opaque, &f);
}

void
trial_untested(struct trial *t, const char *what, const char *why)
{
    t->incomplete = true;
    trial_say(t, PROVE_SKIP, none, "not tested: %s: %s", what, why);
}

bool
trial_is_wrong(int err)
{
    return err < 0 && err != -ETIMEDOUT && err != -ENOLINK && err != -ENXIO &&
           err != -ENOSPC && err != -EROFS && err != -ENOMEM;
}

void
trial_error(struct trial *t, const char *what, int err)
{
    const char *why = err == -ETIMEDOUT ? "no response"
                      : err == -ENOLINK ? "the path is lost"
                      : err == -EBADE   ? "reservation conflict"
                      : err == -EPROTO  ? "invalid response"
                                        : strerror(-err);

    if (trial_is_wrong(err) && !t->stopped)
        trial_say(t, PROVE_FAIL, none, "%s: %s", what, why);
    else
        trial_untested(t, what, why);
}

/* ---- keys ---------------------------------------------------------------- */

static uint64_t
new_key(struct trial *t)
{
    if (t->last_key == 0) {
        uint32_t chance = 1;

        (void)!getrandom(&chance, sizeof(chance), GRND_NONBLOCK);
        t->last_key = (uint64_t)MAGIC << 48 | (uint64_t)chance << 16;
    }
    return ++t->last_key;
}

static bool
is_ours(uint64_t key)
{
    return key >> 48 == MAGIC;
}

/* Of the hosts that rule_detour makes up; a cluster may have such numbers. */
static bool
is_made_up(uint64_t raw)
{
    struct key key;

    return key_unpack(raw, &key) && key.cluster == TRIAL_CLUSTER &&
           (key.host == TRIAL_HOST_A || key.host == TRIAL_HOST_B);
}

/* Somebody else uses the LUN: then nothing more is done to it. */
static int
look_for_others(struct trial *t, struct way *w, struct lun_keys *k)
{
    int err = pr_keys(t, w, k);
    bool ours = t->made_up;

    for (size_t i = 0; !err && i < k->n; i++)
        ours |= is_ours(k->keys[i]);
    for (size_t i = 0; !err && i < k->n; i++)
        if (!is_ours(k->keys[i]) && !(ours && is_made_up(k->keys[i])))
            t->foreign = k->keys[i];
    return err ? err : t->foreign ? -EEXIST : 0;
}

int
trial_register(struct trial *t, struct way *w)
{
    uint64_t key = new_key(t);
    int err = pr_out(t, w, PR_REGISTER_IGNORE, 0, key);

    if (err == -EINVAL &&
        !t->no_power) { /* as lun/iscsi/iscsi_reserve.c does */
        t->no_power = true;
        err = pr_out(t, w, PR_REGISTER_IGNORE, 0, key);
    }
    w->key = err ? 0 : key;
    return err;
}

/* Through a nexus that has a key now, whatever it had. */
static int
clear(struct trial *t, struct way *w)
{
    struct lun_keys k;
    int err = look_for_others(t, w, &k);
    unsigned type = 0;

    if (!err)
        err = pr_type(t, w, &type);
    if (err || (k.n == 0 && type == 0))
        return err;
    err = trial_register(t, w);
    if (!err)
        err = pr_out(t, w, PR_CLEAR, w->key, 0);
    w->key = 0;
    return err;
}

int
trial_begin(struct trial *t, struct way *holder)
{
    const char *what = "removing all keys from the LUN";
    struct lun_keys k;
    int err = clear(t, &t->b);

    if (!err) {
        what = "REGISTER";
        err = trial_register(t, &t->a);
    }
    if (!err)
        err = trial_register(t, &t->b);
    if (!err)
        err = pr_keys(t, &t->b, &k);
    t->one_key = !err && !pr_has(&k, t->a.key) && pr_has(&k, t->b.key);
    if (t->one_key)
        t->a.key = t->b.key;
    if (!err) {
        what = "RESERVE";
        err = pr_out(t, holder, PR_RESERVE, holder->key, 0);
    }
    if (err)
        trial_error(t, what, err);
    return err;
}

/* ---- is it free? --------------------------------------------------------- */

static bool
is_empty(const struct trial *t, size_t chunks)
{
    return t->buf[0] == 0 &&
           memcmp(t->buf, t->buf + 1, chunks * TRIAL_CHUNK - 1) == 0;
}

/* All that will be written to, and samples of the rest, the end among them: a
 * number that tells them from others, and whether there is anything. */
static int
look_at_data(struct trial *t, struct way *w, uint64_t *sum, bool *empty)
{
    const size_t all = TRIAL_CHUNKS + TRIAL_SAMPLES + 1;
    int err = 0;

    *sum = 0;
    *empty = true;
    for (size_t i = 0; !err && i < all; i += SCSI_CHUNKS) {
        size_t n = MIN(all - i, SCSI_CHUNKS);

        err = scsi_chunks(t, w, 0, i, n);
        if (i == 0)
            t->signature = signature_find(t->buf, n * TRIAL_CHUNK);
        *empty &= is_empty(t, n);
        for (size_t k = 0; k < n * TRIAL_CHUNK; k++) /* FNV-1a */
            *sum = (*sum ^ t->buf[k]) * UINT64_C(0x100000001b3);
    }
    return err;
}

static int
cannot_read(int err, char why[PROVE_TEXT])
{
    if (err == -EOPNOTSUPP)
        snprintf(why, PROVE_TEXT,
                 "the LUN does not support persistent reservations: only fence "
                 "= drain is possible");
    else if (err)
        snprintf(why, PROVE_TEXT, "cannot read the LUN: %s", strerror(-err));
    return err;
}

/* data: what is on it, as one number. */
static int
refuse_used(struct trial *t, struct way *w, uint64_t *data,
            char why[PROVE_TEXT])
{
    struct lun_keys k;
    int err = look_for_others(t, w, &k);
    unsigned type = 0;
    bool empty = false;

    if (err == -EEXIST) {
        snprintf(why, PROVE_TEXT,
                 "the key %016" PRIx64 " is registered, so the LUN is in use%s",
                 t->foreign,
                 is_made_up(t->foreign)
                     ? ", unless a killed test has left that key: then clear "
                       "the reservation with sg_persist or nvme resv-release"
                     : "");
        return err;
    }
    if (!err && k.n == 0)
        err = pr_type(t, w, &type);
    if (type != 0) {
        snprintf(why, PROVE_TEXT, "another initiator has reserved the LUN");
        return -EEXIST;
    }
    if (!err)
        err = look_at_data(t, w, data, &empty);
    /* with keys: a proof was killed, and the data are its own, too */
    if (err || empty || k.n > 0 || t->opt->overwrite)
        return cannot_read(err, why);
    snprintf(why, PROVE_TEXT,
             "the LUN holds %s; --overwrite allows its destruction",
             t->signature ? t->signature : "data");
    return -ENOTEMPTY;
}

/* Does w lead to the LUN that is free, and has those data?  By mistake it may
 * be another one, of the same identity even, which somebody uses.  A standby
 * port shows no data, so it only ever gets commands that change nothing. */
static int
refuse_other(struct trial *t, struct way *w, uint64_t data,
             char why[PROVE_TEXT])
{
    char id[LUN_ID_MAX] = "";
    uint64_t its = 0;
    int err = trial_identify(t, w, id);

    if (!w->standby && err != -ENOLINK && err != -ETIMEDOUT)
        err = refuse_used(t, w, &its, why);
    if (err && err != -EEXIST && err != -ENOTEMPTY)
        return cannot_read(err, why);
    if (!err && (w->standby || its == data) && strcmp(id, t->array.id) == 0)
        return 0;
    snprintf(why, PROVE_TEXT,
             "%s leads to another LUN than the other paths, or another host "
             "writes to it: map the same volume to each port",
             t->names[w->path]);
    return -EEXIST;
}

/* Nothing is sent over a path of which it is not known where it leads. */
static int
refuse_any(struct trial *t, struct way *first, char why[PROVE_TEXT])
{
    uint64_t data = 0;
    int err = refuse_used(t, first, &data, why);

    for (size_t i = 0; !err && i < t->array.paths; i++) {
        struct way *w = &t->paths[i];

        if (w == first)
            continue;
        if (w->nexus)
            err = refuse_other(t, w, data, why);
        w->shut = err || !w->nexus;
        if (!w->nexus && !w->why[0])
            snprintf(w->why, sizeof(w->why), "no response");
        if (!err || err == -EEXIST)
            continue;
        way_close(w);
        snprintf(w->why, sizeof(w->why), "%.190s", why);
        err = 0;
    }
    return err;
}

/* Has somebody begun to use it, without a key of his own?  Then there is a
 * label, or a file system's first blocks; ours are all of one byte each.
 * Sets t->newcomer, unless the read fails. */
static int
look_for_newcomer(struct trial *t, struct way *w)
{
    int err = scsi_chunks(t, w, 0, 0, HEAD_CHUNKS);

    if (err == -ETIMEDOUT && !trial_over(t))
        t->silences++;
    for (size_t i = 0; !err && i < HEAD_CHUNKS * TRIAL_CHUNK; i += 512)
        t->newcomer |= memcmp(&t->buf[i], &t->buf[i + 1], 511) != 0;
    return err;
}

/* ---- beginning and ending ------------------------------------------------ */

/* Over the first path that answers, which is returned. */
static struct way *
meet(struct trial *t, char why[PROVE_TEXT])
{
    struct way *found = NULL;

    for (size_t i = 0; i < t->array.paths && !trial_over(t); i++) {
        struct way *w = &t->paths[i];
        int n, err;

        if (way_open(t, w) < 0)
            continue;
        w->standby = scsi_is_standby(t, w);
        if (found || w->standby || !w->nexus)
            continue;
        n = scsi_inquire(t, w, 0, t->inquiry, sizeof(t->inquiry));
        if (n < 36 || scsi_capacity(t, w, &t->array.size, &t->block) != 0)
            continue;
        t->inquiry_len = (size_t)n;
        /* that it has no identity is an answer, and told by a rule */
        err = trial_identify(t, w, t->array.id);
        if (err != -ENOLINK && err != -ETIMEDOUT)
            found = w;
    }
    if (!found) {
        snprintf(why, PROVE_TEXT, "%s: %s", t->names[0],
                 t->paths[0].standby
                     ? "the port is in standby, and no other path is active"
                 : t->paths[0].why[0] ? t->paths[0].why
                                      : "the LUN does not respond");
        return NULL;
    }
    t->nvme = found->nexus->nvme;
    t->array.names = kept_names(t->inquiry, t->inquiry_len);
    return found;
}

static int
wipe(struct trial *t, struct way *w)
{
    int err = 0;

    memset(t->buf, 0, (size_t)SCSI_CHUNKS * TRIAL_CHUNK);
    for (size_t i = 0; !err && i < TRIAL_CHUNKS; i += SCSI_CHUNKS)
        err = scsi_chunks(t, w, SCSI_WRITE, i,
                          MIN(TRIAL_CHUNKS - i, SCSI_CHUNKS));
    return err;
}

/* Destroys the user's data, but only if the keys show no other user. */
static int
overwrite(struct trial *t, struct way *w, char why[PROVE_TEXT])
{
    struct lun_keys k;
    int err = look_for_others(t, w, &k);

    if (err)
        return cannot_read(err, why);
    err = wipe(t, w);
    if (err)
        snprintf(why, PROVE_TEXT, "cannot write to the LUN: %s",
                 strerror(-err));
    return err;
}

/* It stays reserved until the data are gone: a newcomer's would go as well. */
static int
clean_over(struct trial *t, struct way *w)
{
    struct lun_keys k;
    int err = look_for_others(t, w, &k);
    int unread, left = 0;

    if (err)
        return err;
    if (k.n > 0)
        (void)trial_register(t, w);
    unread = look_for_newcomer(t, w);
    if (!unread && !t->newcomer)
        left = wipe(t, w);
    err = clear(t, w);
    if (err)
        return err;
    return left ? wipe(t, w) : unread;
}

/* No key, no reservation and no data are left; or -errno and why. */
static int
trial_clean(struct trial *t, char why[PROVE_TEXT])
{
    int err = -ENOLINK;

    if (t->foreign)
        return 0;
    way_close(&t->a); /* what it had under way goes with it */
    for (size_t i = 0; err && i < t->array.paths && !trial_over(t); i++)
        if (way_is_active(&t->paths[i]))
            err = clean_over(t, &t->paths[i]);
    if (!err && t->newcomer) {
        snprintf(why, PROVE_TEXT,
                 "another host has begun to use the LUN: format it again, "
                 "because test data is in its first %u MiB",
                 (unsigned)(TRIAL_AREA >> 20) + 1);
        return -EEXIST;
    }
    if (err == -ETIMEDOUT || err == -ENOLINK)
        snprintf(
            why, PROVE_TEXT,
            "the LUN does not respond, and may still hold this test's keys, "
            "reservation and data; run the command again to remove them");
    else if (err)
        snprintf(why, PROVE_TEXT, "cannot clean up the LUN: %s",
                 strerror(-err));
    return err;
}

/* returns: -errno if a newcomer cannot be ruled out, so that rules are left */
static int
run_rules(struct trial *t, struct way *w)
{
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
        int err = -EAGAIN;

        for (int n = 0; err && n < LOOKS && !trial_over(t) && !t->foreign; n++)
            err = look_for_newcomer(t, w);
        if (trial_over(t) || t->foreign || t->newcomer)
            break;
        if (err)
            return err;
        running = rules[i].name;
        if (rules[i].needs & RESETS && t->nvme)
            trial_say(t, PROVE_SKIP, none, "not tested: NVMe has no LUN RESET");
        else if (rules[i].needs & TWO_KEYS && t->one_key)
            trial_say(
                t, PROVE_SKIP, none,
                "not tested: this needs two hosts, each with its own key");
        else if (!(rules[i].needs & BEGUN) || trial_begin(t, &t->a) == 0)
            rules[i].run(t);
    }
    return 0;
}

static int
judge_end(const struct trial *t, char why[PROVE_TEXT])
{
    if (t->foreign)
        snprintf(why, PROVE_TEXT,
                 "the test stopped, because another initiator registered the "
                 "key %016" PRIx64 "",
                 t->foreign);
    else if (t->stopped)
        snprintf(why, PROVE_TEXT, "stopped");
    else if (t->silences >= TRIAL_SILENCES)
        snprintf(why, PROVE_TEXT, "the LUN did not respond to %u commands",
                 t->silences);
    else if (t->alone)
        snprintf(why, PROVE_TEXT,
                 "tests that need two hosts were skipped, because this host "
                 "has only one registration");
    else
        snprintf(why, PROVE_TEXT, "the LUN is too slow: the test timed out");
    return -ECANCELED;
}

static int
run(struct trial *t, char why[PROVE_TEXT])
{
    struct way *w = meet(t, why);
    int err, left;

    if (!w)
        return t->stopped ? judge_end(t, why) : -ENOLINK;
    if (!t->opt->met(t->opt->opaque, &t->array, why))
        return -EBUSY;
    if (t->array.size < TRIAL_AREA + TRIAL_CHUNK) {
        snprintf(why, PROVE_TEXT,
                 "the LUN is too small: the test needs 32 MiB");
        return -ENOSPC;
    }
    /* Our keys could not be taken off it again. */
    if (iscsi_url_is(t->opt->lun.device) &&
        quirk_is_lio(t->array.names.vendor, t->array.id)) {
        snprintf(why, PROVE_TEXT, QUIRK_LIO_UNFIT ": " QUIRK_LIO_ADVICE);
        return -EOPNOTSUPP;
    }
    if (refuse_any(t, w, why) < 0)
        return t->stopped ? judge_end(t, why) : -EBUSY;
    t->a.path = w->path;
    t->b.path = way_next_active(t, w->path);
    (void)clear(t, w); /* what is wrong with keys is told by a rule */
    err = t->opt->overwrite ? overwrite(t, w, why) : 0;
    if (err)
        return t->stopped || t->foreign ? judge_end(t, why) : err;
    err = cannot_read(run_rules(t, w), why);
    if (trial_over(t) || t->foreign || t->alone)
        err = judge_end(t, why);
    t->cleaning = true; /* it has its own time */
    t->stopped = false;
    t->silences = 0;
    t->end_ms = clock_ms() + TRIAL_CLEAN_MS;
    left = trial_clean(t, why);
    return left ? left : err;
}

static void
advise(const struct trial *t, int err, struct prove_advice *next)
{
    const char *first =
        "make sure that all paths work and that the array is not busy";

    if (t->alone && !t->nvme && DETOUR_ISCSI &&
        !quirk_is_lio(t->array.names.vendor, t->array.id))
        nexus_url(t->names[t->a.path], next->device);
    if (next->device[0]) {
        snprintf(next->first, PROVE_TEXT,
                 "give the initiator %s access to the LUN",
                 t->opt->lun.initiator);
        return;
    }
    if (t->alone)
        first =
            t->nvme
                ? "connect with a second --hostnqn and --hostid"
                : "add a path from another port of this host to an active port";
    else if (err && err != -ENOLINK && err != -ETIMEDOUT && err != -ECANCELED)
        first = "correct that, or choose another unused LUN";
    snprintf(next->first, PROVE_TEXT, "%s", first);
}

int
prove_run(const struct prove_options *opt, char why[PROVE_TEXT],
          struct prove_advice *next)
{
    FREED struct trial *t = text_array(0, sizeof *t);
    FREED uint8_t *buf = text_array(SCSI_CHUNKS, TRIAL_CHUNK);
    SCOPED_FD claim = -1;
    int n = nexus_paths(opt->lun.device, t->names, &claim, why);
    int err;

    *next = (struct prove_advice){.first = "correct the device"};
    if (n <= 0)
        return -EINVAL;
    t->opt = opt;
    t->buf = buf;
    t->array.paths = (size_t)n;
    for (size_t i = 0; i < t->array.paths; i++)
        t->paths[i].path = i;
    t->end_ms = clock_ms() + TRIAL_RULES_MS;
    err = run(t, why);
    advise(t, err, next);
    way_close(&t->a);
    way_close(&t->b);
    for (size_t i = 0; i < t->array.paths; i++)
        way_close(&t->paths[i]);
    return err;
}
