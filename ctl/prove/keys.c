/* SPDX-License-Identifier: BSD-3-Clause */
/* Rules about keys and the reservation: who is registered may write. */
#include <errno.h>

#include "ctl/prove/trial.h"
#include "lun/disk/quirk.h"

#define OLD 0x11 /* what stands on the LUN before somebody writes */
#define NEW 0x22

static const struct advice unfit = {
    "has no workaround: set fence = drain",
    "ask the vendor for persistent reservations that conform to SPC-4"};

void
rule_reserve(struct trial *t)
{
    unsigned type = 0;
    int err = pr_type(t, &t->b, &type);

    if (err)
        trial_error(t, "READ RESERVATION", err);
    else if (type != PR_TYPE_REGISTRANTS)
        trial_say(
            t, PROVE_FAIL, unfit,
            "after RESERVE, the array reports the wrong reservation type %u",
            type);
    else
        trial_say(t, PROVE_PASS, none,
                  "the LUN accepts a Registrants Only reservation");
}

void
rule_key_each(struct trial *t)
{
    static const struct advice one = {
        "cannot use it over iscsi://, where each session needs a key",
        "must keep one registration per session (I_T nexus); otherwise use a "
        "kernel device"};
    static const struct advice alone = {
        "registers all of a device's paths with the same key", NULL};
    static const struct advice one_host_id = {
        "uses one registration per host for all paths",
        "map the namespace to a second host NQN as well, and connect this host "
        "with it: nvme connect --hostnqn NQN --hostid UUID"};

    t->alone = t->one_key && !t->b.nexus->renews;
    if (t->alone)
        trial_say(t, PROVE_NOTE, t->nvme ? one_host_id : alone,
                  "%s: this host cannot act as two hosts, so tests that need "
                  "two are skipped",
                  t->nvme                  ? "its paths have one host ID"
                  : t->a.path == t->b.path ? "there is one active path"
                                           : "its paths share one key");
    else if (t->one_key)
        trial_say(t, PROVE_FAIL, one,
                  "a second session of this host replaces the first one's key");
    else
        trial_say(t, PROVE_PASS, none, "each session has a key of its own");
}

void
rule_registered(struct trial *t)
{
    int err = scsi_mark(t, &t->a, OLD);

    if (!err)
        err = scsi_mark(t, &t->b, NEW);
    if (err) {
        trial_error(t, "a write by a registered host", err);
        return;
    }
    err = scsi_sees(t, &t->a, TRIAL_MARK_AT, NEW);
    if (err < 0)
        trial_error(t, "READ", err);
    else if (!err)
        trial_say(t, PROVE_FAIL, none,
                  "one host does not read back what the other host wrote");
    else
        trial_say(t, PROVE_PASS, none, "a registered host can write");
}

/* After a's block was OLD, somebody without a key writes NEW. */
static void
judge_stranger(struct trial *t, const char *who, struct way *writer,
               struct way *reader)
{
    int written = scsi_mark(t, writer, NEW);
    int kept = scsi_sees(t, reader, TRIAL_MARK_AT, OLD);

    if (kept < 0)
        trial_error(t, "READ", kept);
    else if (written == -EBADE && kept)
        trial_say(t, PROVE_PASS, none, "%s cannot write", who);
    else if (!kept)
        trial_say(t, PROVE_FAIL, unfit, "%s can write", who);
    else if (written == 0)
        trial_say(t, PROVE_FAIL, unfit,
                  "%s gets a success status for a write that was discarded",
                  who);
    else
        trial_error(t, "a write without a key", written);
}

void
rule_strangers(struct trial *t)
{
    int err = scsi_mark(t, &t->a, OLD);

    if (!err)
        err = pr_out(t, &t->b, PR_REGISTER, t->b.key, 0);
    if (err)
        trial_error(t, "removing a key", err);
    else
        judge_stranger(t, "an unregistered host", &t->b, &t->a);
}

void
rule_cut_off(struct trial *t)
{
    struct lun_keys k;
    int err = scsi_mark(t, &t->b, OLD);

    if (!err)
        err = pr_out(t, &t->a, PR_PREEMPT, t->a.key, t->b.key);
    if (!err)
        err = pr_keys(t, &t->a, &k);
    if (err)
        trial_error(t, "PREEMPT", err);
    else if (pr_has(&k, t->b.key))
        trial_say(t, PROVE_FAIL, unfit, "PREEMPT does not remove the key");
    else
        judge_stranger(t, "a preempted host", &t->b, &t->a);
}

void
rule_power_loss(struct trial *t)
{
    static const struct advice lost = {
        "registers without APTPL, and reserves the LUN again after the array "
        "restarts; until then every "
        "initiator can write",
        "enable persistence through power loss (APTPL), if it has such a "
        "setting"};
    const struct advice spdk = {lost.detour,
                                "add the namespace with a ptpl_file"};
    int err;

    t->verbatim = true; /* detour's own call would hide a refusal */
    err = trial_register(t, &t->b);
    t->verbatim = false;
    if (err)
        trial_error(t, "REGISTER", err);
    else if (t->no_power)
        trial_say(t, PROVE_NOTE, quirk_is_spdk(&t->array.names) ? spdk : lost,
                  "keys do not survive a power loss of the array");
    else
        trial_say(t, PROVE_PASS, none,
                  "the array accepts APTPL, so keys survive a power loss");
}

/* Does every path show the key of a, and that of b unless it was preempted?  If
 * not, the rule has been told. */
static bool
paths_agree(struct trial *t, bool preempted)
{
    static const struct advice apart = {
        "rejects a peer whose keys are not visible, because that peer cannot "
        "be fenced",
        "must share its registrations among all ports and controllers"};

    for (size_t i = 0; i < t->array.paths; i++) {
        struct lun_keys k;
        int err = pr_keys(t, &t->paths[i], &k);

        if (err) {
            trial_error(t, "READ KEYS", err);
            return false;
        }
        if (!pr_has(&k, t->a.key) || pr_has(&k, t->b.key) == preempted) {
            trial_say(t, PROVE_FAIL, apart, "%s %s", t->names[i],
                      preempted ? "reports the wrong keys after a PREEMPT"
                                : "does not report every key of the LUN");
            return false;
        }
    }
    return true;
}

/* FreeBSD's second controller removes all keys but the preempted one:
 * ctl_pro_preempt_other() in sys/cam/ctl/ctl.c. */
void
rule_keys_everywhere(struct trial *t)
{
    int err;

    if (!paths_agree(t, false))
        return;
    err = pr_out(t, &t->a, PR_PREEMPT, t->a.key, t->b.key);
    if (err)
        trial_error(t, "PREEMPT", err);
    if (err || !paths_agree(t, true))
        return;
    t->keys_everywhere = true;
    trial_say(t, PROVE_PASS, none, "every path reports the same keys");
}

void
rule_generation(struct trial *t)
{
    static const struct advice still = {
        "on kernel devices, may miss that a fenced host has registered again",
        "must increment PRGENERATION on each REGISTER and PREEMPT (SPC-4 "
        "6.15.2)"};
    struct lun_keys before;
    struct lun_keys between;
    struct lun_keys after;
    /* The fence allows for it: lun_keys.skips_replace. */
    bool skips = quirk_is_spdk(&t->array.names);
    int err = skips ? pr_out(t, &t->b, PR_REGISTER, t->b.key, 0) : 0;

    if (!err)
        err = pr_keys(t, &t->a, &before);
    if (!err)
        err = trial_register(t, &t->b);
    if (!err)
        err = pr_keys(t, &t->a, &between);
    if (!err)
        err = pr_out(t, &t->a, PR_PREEMPT, t->a.key, t->b.key);
    if (!err)
        err = pr_keys(t, &t->a, &after);
    if (err)
        trial_error(t, "REGISTER, PREEMPT, and READ KEYS after each", err);
    else if (before.generation == between.generation ||
             between.generation == after.generation)
        trial_say(t, PROVE_FAIL, still,
                  "the keys changed, and PRGENERATION did not");
    else
        trial_say(t, PROVE_PASS, none, "PRGENERATION counts every %s",
                  skips ? "new and every removed key" : "change of the keys");
}

/* UNMAP and WRITE SAME, which write as well. */
void
rule_strangers_zero(struct trial *t)
{
    static const struct advice spared = {
        "sends neither command to this target, so discards by VMs have no "
        "effect",
        NULL};
    bool known = quirk_plain_only(t->inquiry, t->inquiry_len);
    int err = scsi_mark(t, &t->a, OLD);
    int kept;

    if (!err)
        err = pr_out(t, &t->b, PR_REGISTER, t->b.key, 0);
    if (err) {
        trial_error(t, "removing a key", err);
        return;
    }
    (void)scsi_same(t, &t->b, NEW);
    (void)scsi_unmap(t, &t->b);
    kept = scsi_sees(t, &t->a, TRIAL_MARK_AT, OLD);
    if (kept < 0)
        trial_error(t, "READ", kept);
    else if (!kept)
        trial_say(t, known ? PROVE_NOTE : PROVE_FAIL, known ? spared : unfit,
                  "an unregistered host can write with UNMAP or WRITE SAME");
    else
        trial_say(t, PROVE_PASS, none,
                  "an unregistered host cannot write with UNMAP or WRITE SAME");
}

void
rule_reservation_stays(struct trial *t)
{
    unsigned type = 0;
    int err = pr_out(t, &t->b, PR_PREEMPT, t->b.key, t->a.key);

    if (!err)
        err = pr_type(t, &t->b, &type);
    if (err)
        trial_error(t, "PREEMPT of the reservation's holder", err);
    else if (type != PR_TYPE_REGISTRANTS)
        trial_say(t, PROVE_FAIL, unfit,
                  "preempting the holder releases the reservation, so every "
                  "initiator can write");
    else
        trial_say(t, PROVE_PASS, none,
                  "the reservation stays when its holder is preempted");
}

void
rule_fenced_fences(struct trial *t)
{
    struct lun_keys k;
    int err = pr_out(t, &t->b, PR_PREEMPT, t->b.key, t->a.key);

    if (!err) {
        (void)pr_out(t, &t->a, PR_PREEMPT, t->a.key, t->b.key);
        err = pr_keys(t, &t->b, &k);
    }
    if (err)
        trial_error(t, "PREEMPT", err);
    else if (!pr_has(&k, t->b.key))
        trial_say(t, PROVE_FAIL, unfit,
                  "a fenced host can preempt other hosts without a key");
    else
        trial_say(t, PROVE_PASS, none,
                  "a fenced host cannot preempt other hosts");
}

void
rule_late_preempt(struct trial *t)
{
    uint64_t old = t->b.key;
    struct lun_keys k;
    int err = trial_register(t, &t->b);

    if (!err) {
        (void)pr_out(t, &t->a, PR_PREEMPT, t->a.key, old);
        err = pr_keys(t, &t->a, &k);
    }
    if (err)
        trial_error(t, "REGISTER under another key", err);
    else if (!pr_has(&k, t->b.key) || !pr_has(&k, t->a.key))
        trial_say(
            t, PROVE_FAIL, unfit,
            "a PREEMPT of a key that no longer exists removes other keys");
    else
        trial_say(t, PROVE_PASS, none,
                  "a late PREEMPT does not remove a newer key");
}

void
rule_attention(struct trial *t)
{
    static const struct advice asks = {"detects the fence by reading the keys "
                                       "regularly, or on its next write",
                                       NULL};
    int err = pr_out(t, &t->b, PR_PREEMPT, t->b.key, t->a.key);

    if (!err)
        err = scsi_data(t, &t->a, 0, TRIAL_MARK_AT, t->block);
    if (err)
        trial_error(t, "a read after the key was preempted", err);
    else if (t->a.attentions == 0)
        trial_say(t, PROVE_NOTE, asks,
                  "a preempted host gets no unit attention");
    else
        trial_say(t, PROVE_PASS, none,
                  "a preempted host is notified (unit attention %02X/%02X)",
                  t->a.attention >> 8, t->a.attention & 0xFF);
}

/* A path that is lost and comes back. */
void
rule_return(struct trial *t)
{
    static const struct advice gone = {
        "registers each new session, but the reservation may be lost with its "
        "holder's session; every initiator can then write",
        "must keep registrations after a session closes"};
    uint64_t old;
    struct lun_keys k;
    unsigned type = 0;
    int err;

    if (!t->a.nexus->renews) {
        trial_say(t, PROVE_SKIP, none,
                  "not tested: the kernel owns the session");
        return;
    }
    old = t->a.key;
    err = scsi_mark(t, &t->a, OLD);
    way_close(&t->a);
    if (!err)
        err = pr_keys(t, &t->b, &k);
    if (!err)
        err = pr_type(t, &t->b, &type);
    if (err) {
        trial_error(t, "READ KEYS after a session has closed", err);
        return;
    }
    if (!pr_has(&k, old) || type != PR_TYPE_REGISTRANTS) {
        trial_say(t, PROVE_FAIL, gone,
                  "closing the holder's session removes its %s",
                  type == PR_TYPE_REGISTRANTS ? "key" : "reservation");
        return;
    }
    judge_stranger(t, "a session that reconnects without a key", &t->a, &t->b);
}
