/* SPDX-License-Identifier: BSD-3-Clause */
/* Rules about writes that are under way when their host is cut off.
 *
 * Host a writes many blocks at once.  In the middle of it b cuts a off and,
 * with the answer, writes to the end of whatever of a's has not been answered.
 * These blocks are b's now; any that is a's once more, at the end, was written
 * late.
 */
#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "ctl/prove/trial.h"
#include "lun/disk/quirk.h"

#define WRITES TRIAL_WRITES
#define ROUND  ((uint64_t)WRITES * TRIAL_CHUNK)
#define LATE   0xAA
#define NEWER  0xBB
/* So long a's writes have to get into the array, unless one is done before. */
#define HEAD_START_MS 5

/* A write without an answer was dropped after so long.  Linux begins to abort it
 * a little later, and may take this long for that. */
#define DROPPED_MS  7000
#define RECOVERY_MS 40000

#define STATUS_TASK_ABORTED 0x40
#define KEY_ABORTED_COMMAND 0x0B

struct storm {
    bool reset; /* by PREEMPT and LUN RESET, else PREEMPT AND ABORT */
    int (*fence)(void *opaque); /* or by this, in one round that has begun */
    void *opaque;
    struct way *holder; /* who has the reservation */
    unsigned open;      /* of a's writes, before a was cut off; all rounds */
    unsigned silent;    /* of these: never answered */
    unsigned late;      /* blocks of b's that were a's again */
    struct round {
        struct nexus_command writes[WRITES], over[WRITES];
        bool mine[WRITES]; /* b's in the end */
    } rounds[TRIAL_ROUNDS];
    uint8_t old_data[TRIAL_CHUNK], new_data[4096];
};

static uint64_t
end_of(const struct trial *t, unsigned round, unsigned i)
{
    return round * ROUND + (i + 1) * (uint64_t)TRIAL_CHUNK - t->block;
}

static unsigned
count_open(const struct nexus_command *c)
{
    unsigned n = 0;

    for (unsigned i = 0; i < WRITES; i++)
        n += !c[i].done;
    return n;
}

static void
wait_until(struct trial *t, const struct nexus_command *c, uint64_t until_ms)
{
    while (count_open(c) > 0 && clock_ms() < until_ms && !trial_over(t))
        trial_poll(t, until_ms);
}

static int
cut_off(struct trial *t, const struct storm *s)
{
    int err;

    if (s->fence)
        return s->fence(s->opaque);
    if (!s->reset)
        return pr_out(t, &t->b, PR_PREEMPT_ABORT, t->b.key, t->a.key);
    err = pr_out(t, &t->b, PR_PREEMPT, t->b.key, t->a.key);
    return err ? err : lun_reset(t, &t->b);
}

/* b writes where a's writes were open. */
static int
overwrite(struct trial *t, struct storm *s, unsigned round)
{
    struct round *r = &s->rounds[round];
    int err = way_open(t, &t->b);

    if (err)
        return err;
    for (unsigned i = 0; i < WRITES; i++) {
        struct nexus_command *c = &r->over[i];

        scsi_prepare(t, c, SCSI_WRITE, end_of(t, round, i), s->new_data,
                     t->block);
        c->done = !r->mine[i];
        if (r->mine[i])
            nexus_send(t->b.nexus, c);
    }
    wait_until(t, r->over, clock_ms() + TRIAL_COMMAND_MS);
    if (count_open(r->over) > 0) {
        way_close(&t->b);
        return -ETIMEDOUT;
    }
    for (unsigned i = 0; i < WRITES && !err; i++) /* "busy", a unit attention */
        if (r->mine[i] && (r->over[i].error || r->over[i].status))
            err = scsi_run(t, &t->b, &r->over[i]);
    return err;
}

/* A new session for a, and the reservation with whom it belongs.  The LUN must
 * be reserved all the time: what the old sessions have still to send would
 * pass.
 */
static int
begin_again(struct trial *t, const struct storm *s)
{
    int err = trial_register(t, &t->a);

    if (err || s->holder == &t->b)
        return err;
    err = pr_out(t, &t->a, PR_PREEMPT, t->a.key, t->b.key);
    return err ? err : trial_register(t, &t->b);
}

/* Counts those that were never answered, and those reported as aborted. */
static void
count_answers(struct trial *t, struct storm *s, const struct nexus_command *c)
{
    for (unsigned i = 0; i < WRITES; i++) {
        bool silent = !c[i].done || c[i].error;

        s->silent += silent;
        t->dropped += silent;
        t->aborted += !silent && (c[i].status == STATUS_TASK_ABORTED ||
                                  c[i].key == KEY_ABORTED_COMMAND);
    }
}

/* a leaves its session, as it was: with it the array might drop what it should
 * have ended.  The kernel has one only, which must not get another key before
 * all is back: lun/block/block_register.c. */
static int
leave(struct trial *t, struct storm *s, const struct nexus_command *writes,
      unsigned round, int err)
{
    if (!t->a.nexus)
        return err ? err : -ENOLINK;
    if (t->a.nexus->renews) {
        t->parked[round] = t->a;
        t->a.nexus = NULL;
        return err;
    }
    wait_until(t, writes,
               clock_ms() + (s->silent ? TRIAL_LINGER_MS : DROPPED_MS));
    count_answers(t, s, writes);
    /* Linux returns a session's commands when its own LUN RESET completes.
     * Their timeout would take far longer, because open-iscsi extends it. */
    if (count_open(writes) > 0)
        (void)lun_reset(t, &t->a);
    wait_until(t, writes, clock_ms() + RECOVERY_MS);
    if (count_open(writes) == 0)
        return err;
    way_close(&t->a);
    return err ? err : -ETIMEDOUT;
}

/* returns: 0; 1: it could not begin, and that was told; -errno */
static int
run_round(struct trial *t, struct storm *s, unsigned round)
{
    struct nexus_command *writes = s->rounds[round].writes;
    uint64_t until_ms;
    int err = s->fence     ? 0
              : round == 0 ? trial_begin(t, s->holder)
                           : begin_again(t, s);

    if (err)
        return round == 0 ? 1 : err;
    until_ms = clock_ms() + HEAD_START_MS;
    for (unsigned i = 0; i < WRITES; i++) {
        scsi_prepare(t, &writes[i], SCSI_WRITE,
                     round * ROUND + i * (uint64_t)TRIAL_CHUNK, s->old_data,
                     TRIAL_CHUNK);
        nexus_send(t->a.nexus, &writes[i]);
    }
    while (count_open(writes) == WRITES && clock_ms() < until_ms &&
           !trial_over(t))
        trial_poll(t, until_ms);
    for (unsigned i = 0; i < WRITES; i++)
        s->rounds[round].mine[i] = !writes[i].done;
    s->open += count_open(writes);
    err = cut_off(t, s);
    if (!err)
        err = overwrite(t, s, round);
    return leave(t, s, writes, round, err);
}

static int
count_late(struct trial *t, struct storm *s)
{
    for (unsigned round = 0; round < TRIAL_ROUNDS; round++)
        for (unsigned i = 0; i < WRITES; i++) {
            int kept = s->rounds[round].mine[i]
                           ? scsi_sees(t, &t->b, end_of(t, round, i), NEWER)
                           : 1;

            if (kept < 0)
                return kept;
            s->late += !kept;
        }
    return 0;
}

static int
run_storm(struct trial *t, struct storm *s)
{
    unsigned rounds = s->fence ? 1 : TRIAL_ROUNDS;
    int err = 0;

    memset(s->old_data, LATE, sizeof(s->old_data));
    memset(s->new_data, NEWER, sizeof(s->new_data));
    for (unsigned round = 0; round < rounds && !err; round++)
        err = run_round(t, s, round);
    if (s->open > 0) /* after an error too, or they land during the next rule */
        trial_pause(t, TRIAL_LINGER_MS);
    for (unsigned round = 0; round < TRIAL_ROUNDS; round++) {
        if (!err && t->parked[round].nexus) {
            /* A busy array answers late, which must not count as silence. */
            if (s->silent == 0)
                wait_until(t, s->rounds[round].writes, clock_ms() + DROPPED_MS);
            count_answers(t, s, s->rounds[round].writes);
        }
        way_close(&t->parked[round]);
    }
    return err ? err : count_late(t, s);
}

int
trial_storm(struct trial *t, int (*fence)(void *opaque), void *opaque)
{
    struct storm s = {.fence = fence, .opaque = opaque};
    int err = run_storm(t, &s);

    return err ? err : (int)s.late;
}

/* ---- the rules ----------------------------------------------------------- */

#define ASK_MAKER                                                              \
    "ask the vendor: SPC-4 lets an abort complete only when the aborted "      \
    "commands "                                                                \
    "can no longer change data"

#define SET_TAS                                                                \
    "make it report commands that another host aborts: set TAS = 1 in the "    \
    "array's host settings, or for each LUN with sdparm --set TAS=1 --save; "  \
    "repeat this test, because some arrays ignore it"

#define SILENCE_COSTS                                                          \
    "about 3 s for each path with open-iscsi over TCP, which logs in again; "  \
    "30 s on Fibre Channel; 60 s and a risk of LUN resets with other iSCSI "   \
    "adapters or reconnect = no"

static const struct advice resets = {
    "sends a LUN RESET after each PREEMPT; every host then retries its "
    "commands in flight",
    NULL};
static const struct advice cannot_fence = {
    "cannot fence, so a failover would never complete: set fence = drain",
    "must support Preempt and Abort, as SPDK does since 26.01"};
static const struct advice broken = {
    "has no workaround: a stale write may overwrite newer data", ASK_MAKER};
static const struct advice known_now = {
    "sends a LUN RESET after each PREEMPT on hosts that have this result; "
    "every host then retries its commands in flight",
    ASK_MAKER};

static const struct advice broken_reset = {
    "registers and reserves again; until then every initiator can write",
    "must keep persistent reservations across a LUN RESET"};

static bool
resets_anyway(const struct trial *t)
{
    return quirk_partial_abort(t->inquiry, t->inquiry_len, t->array.id, NULL);
}

static void
say_storm(struct trial *t, const struct storm *s, const char *what)
{
    /* after an abort a LUN RESET can still help */
    bool helps = !s->reset && !t->nvme;

    t->partial_abort |= s->late > 0 && helps;
    if (s->late > 0)
        trial_say(t, helps ? PROVE_NOTE : PROVE_FAIL,
                  helps ? known_now : broken,
                  "after %s, %u of %u writes in flight still reached the LUN",
                  what, s->late, s->open);
    else if (s->open == 0)
        trial_say(t, PROVE_NOTE, none,
                  "inconclusive: every write completed before the %s", what);
    else
        trial_say(t, PROVE_PASS, none,
                  "%s aborts the writes in flight (%u writes)", what, s->open);
}

static void
try_abort(struct trial *t, struct way *holder)
{
    struct storm s = {.holder = holder};
    bool refused;
    int err;

    if (quirk_nvme_no_abort(&t->array.names)) {
        trial_say(
            t, PROVE_FAIL,
            (struct advice){"gives the guarantees of fence = drain", NULL},
            "not tested: " QUIRK_LINUX_NVME);
        return;
    }
    if (resets_anyway(t)) { /* over tcm_loop it would also wait for itself */
        t->no_abort = true;
        trial_say(t, PROVE_NOTE, resets,
                  "not tested: this target is known to complete the command "
                  "before the writes are aborted");
        return;
    }
    err = run_storm(t, &s);
    refused = err == -EOPNOTSUPP || err == -EINVAL;
    t->no_abort |= refused;
    if (refused) /* NVMe has no LUN RESET */
        trial_say(t, t->nvme ? PROVE_FAIL : PROVE_NOTE,
                  t->nvme ? cannot_fence : resets,
                  "PREEMPT AND ABORT is refused");
    else if (err < 0)
        trial_error(t, "PREEMPT AND ABORT with writes in flight", err);
    else if (err == 0)
        say_storm(t, &s, "PREEMPT AND ABORT");
    t->aborts_passed += err == 0 && s.late == 0 && s.open > 0;
}

void
rule_abort_holder(struct trial *t)
{
    try_abort(t, &t->a);
}

/* Linux's target ends only what came while the key held the reservation. */
void
rule_abort_other(struct trial *t)
{
    try_abort(t, &t->b);
}

void
rule_reset(struct trial *t)
{
    static const struct advice refused = {
        "cannot fence a host that uses iscsi://, or one that has lost its key",
        "must allow LUN RESET for all hosts"};
    struct storm s = {.holder = &t->b, .reset = true};
    int err = run_storm(t, &s);

    if (err == -EOPNOTSUPP)
        trial_say(t, PROVE_FAIL, refused, "LUN RESET is refused");
    else if (err < 0)
        trial_error(t, "LUN RESET with writes in flight", err);
    if (err != 0)
        return;
    say_storm(t, &s, "LUN RESET");
    t->reset_open = s.open;
    t->reset_silent = s.silent;
}

void
rule_reset_keys(struct trial *t)
{
    struct lun_keys k;
    unsigned type = 0;
    int err = lun_reset(t, &t->b);

    if (!err)
        err = pr_keys(t, &t->b, &k);
    if (!err)
        err = pr_type(t, &t->b, &type);
    if (err)
        trial_error(t, "LUN RESET", err);
    else if (!pr_has(&k, t->a.key) || !pr_has(&k, t->b.key) ||
             type != PR_TYPE_REGISTRANTS)
        trial_say(t, PROVE_FAIL, broken_reset,
                  "a LUN RESET removes keys or the reservation");
    else
        trial_say(t, PROVE_PASS, none, "keys survive a LUN RESET");
}

static struct advice
for_target(const struct trial *t, struct advice a)
{
    if (quirk_is_scst(t->array.names.vendor))
        a.array = "has no setting for this over iSCSI, where SCST ignores TAS";
    return a;
}

/* What all fences have shown. */
void
rule_abort_told(struct trial *t)
{
    static const struct advice silent = {
        "avoids fencing a host that may be healthy, because its VMs would "
        "stall: " SILENCE_COSTS,
        SET_TAS};

    if (t->dropped > 0)
        trial_say(t, PROVE_NOTE, for_target(t, silent),
                  "aborts are silent: a fenced host got no answer to %u writes",
                  t->dropped);
    else if (t->aborted > 0 || t->nvme)
        trial_say(t, PROVE_PASS, none,
                  "a fenced host gets an answer to each write, and can resume "
                  "at once");
    else
        trial_say(
            t, PROVE_PASS,
            (struct advice){"does not count on cheap aborts, and may end a "
                            "dropped command late",
                            "repeat this test while the array is busy"},
            "a fenced host got an answer to each write, but none was aborted");
}

/* What rule_reset has seen. */
void
rule_reset_told(struct trial *t)
{
    static const struct advice silent = {
        "retries after 5 s over iscsi://; on kernel devices every host "
        "stalls: " SILENCE_COSTS,
        SET_TAS};

    if (t->reset_silent > 0)
        trial_say(
            t, PROVE_NOTE, for_target(t, silent),
            "%u of %u writes of another host never completed after a LUN RESET",
            t->reset_silent, t->reset_open);
    else if (t->reset_open == 0)
        trial_say(t, PROVE_SKIP, none, "inconclusive: no write was in flight");
    else
        trial_say(t, PROVE_PASS, none,
                  "commands that a LUN RESET aborts are reported to all hosts");
}
