/* SPDX-License-Identifier: BSD-3-Clause */
/* The rules about what a fence costs, in time and to other hosts. */
#include <errno.h>

#include "common/clock.h"
#include "ctl/base/lost_path.h"
#include "ctl/prove/trial.h"
#include "lun/disk/quirk.h"

#define SAMPLES 5
/* A faster command is over before a read could show whether it waits. */
#define VISIBLE_US 20000
#define SLOW_US    100000

enum step {
    STEP_READ,
    STEP_KEYS,
    STEP_PREEMPT,
    STEP_REGISTER,
    STEPS
};

static int
take_step(struct trial *t, enum step step)
{
    struct lun_keys keys;

    switch (step) {
    case STEP_READ:
        return scsi_data(t, &t->a, 0, TRIAL_MARK_AT, t->block);
    case STEP_KEYS:
        return pr_keys(t, &t->a, &keys);
    case STEP_PREEMPT:
        return pr_out(t, &t->a,
                      t->aborts_passed ? PR_PREEMPT_ABORT : PR_PREEMPT,
                      t->a.key, t->b.key);
    default:
        return trial_register(t, &t->b);
    }
}

static int
measure(struct trial *t, uint64_t median_us[STEPS])
{
    uint64_t us[STEPS][SAMPLES];

    for (size_t i = 0; i < SAMPLES; i++)
        for (enum step step = 0; step < STEPS; step++) {
            uint64_t began_us = clock_us();
            int err = take_step(t, step);

            if (err)
                return err;
            us[step][i] = clock_us() - began_us;
        }
    for (enum step step = 0; step < STEPS; step++)
        median_us[step] = trial_median(us[step], SAMPLES);
    return 0;
}

/* a reads while b's REGISTER, which takes command_us, is in the array.
 * returns: 1 the read has taken most of the remaining time; 0; -errno */
static int
read_waits(struct trial *t, uint64_t command_us)
{
    uint64_t until_ms = clock_ms() + TRIAL_COMMAND_MS, began_us;
    uint8_t list[PR_WIRE_LIST_LEN];
    struct nexus_command c;
    int result;

    t->b.key = ++t->last_key;
    pr_prepare(t, &c, list,
               (struct pr_wire_command){PR_REGISTER_IGNORE, .other = t->b.key});
    nexus_send(t->b.nexus, &c);
    trial_pause(t, (unsigned)(command_us / 4000));
    began_us = clock_us();
    result = take_step(t, STEP_READ);
    if (!result)
        result = clock_us() - began_us > command_us / 2;
    while (!c.done && clock_ms() < until_ms && !trial_over(t))
        trial_poll(t, until_ms);
    if (c.done)
        return result;
    way_close(&t->b);
    return -ETIMEDOUT;
}

void
rule_fence_cost(struct trial *t)
{
    static const struct advice pauses = {
        "sends one PREEMPT for a failover, and one REGISTER on each path for a "
        "failback; "
        "an abort may also wait for the fenced host's slowest write",
        NULL};
    uint64_t us[STEPS] = {0};
    int err = measure(t, us), waits = 0;
    bool visible = us[STEP_REGISTER] >= VISIBLE_US &&
                   us[STEP_REGISTER] >= 4 * us[STEP_READ];
    bool serial, costly;

    for (int i = 0; err >= 0 && visible && i < SAMPLES; i++) {
        err = read_waits(t, us[STEP_REGISTER]);
        waits += err > 0;
    }
    if (err < 0) {
        trial_error(t, "timing reservation commands", err);
        return;
    }
    serial = waits > SAMPLES / 2 || quirk_is_scst(t->array.names.vendor);
    t->serial = serial;
    costly =
        serial || us[STEP_PREEMPT] >= SLOW_US || us[STEP_REGISTER] >= SLOW_US;
    trial_say(
        t, costly ? PROVE_NOTE : PROVE_PASS, costly ? pauses : none,
        "PREEMPT takes %.1f ms, REGISTER %.1f ms, and READ KEYS %.1f ms; %s",
        (double)us[STEP_PREEMPT] / 1000, (double)us[STEP_REGISTER] / 1000,
        (double)us[STEP_KEYS] / 1000,
        serial    ? "the I/O of all hosts waits while a key changes"
        : visible ? "the I/O of other hosts continues while a key changes"
                  : "that is too short to tell whether other hosts wait");
}

/* What the earlier rules have found; it sends no command. */
void
rule_lost_path(struct trial *t)
{
    static const struct advice holds = {
        "holds such a write until its first copy can no longer overwrite newer "
        "data; " LOST_PATH_OFF,
        NULL};
    const char *cost = lost_path_cost((struct lost_path_facts){
        .nvme = t->nvme,
        .resets = t->no_abort || t->partial_abort,
        .drops = t->dropped > 0,
        .serial = t->serial,
    });

    if (cost)
        trial_say(t, PROVE_NOTE, holds, "%s%s", cost,
                  t->nvme ? ", unless a peer can fence its host" : "");
    else
        trial_say(t, PROVE_PASS, none,
                  "a host that loses a path with writes in flight pauses no "
                  "other host");
}
