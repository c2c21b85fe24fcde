/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares waits with those of plain multipath.
 *
 * Each host also writes to the control LUN.  A VM's request is charged for the
 * time in which the control does not wait, and no allowance applies.
 */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/vm.h"

#define TICK          (100 * MS)
#define CONTROL_DEPTH 8
#define HUNG          (4 * SECOND)
#define OPEN_TIMEOUT  (5 * SECOND)
#define NVME_RETRY    (60 * SECOND)

#define BYSTANDER_LIMIT (1500 * MS)
#define FAULT_LIMIT     (4 * SECOND) /* for each fault: notice it, and recover */

static struct control_host {
    const struct process *kernel;
    uint64_t began[CONTROL_DEPTH]; /* 0: free */
} controls[HOSTS_MAX];

/* What holds in this tick: sets of hosts. */
struct moment {
    uint64_t control_waits;
    uint64_t dropped;   /* the array has aborted a command silently */
    uint64_t unfenced;  /* an abort was late; detour may not have tried again */
    uint64_t key_hangs; /* its reservation command waits for one port */
    bool reserving;     /* it works on a reservation command or a reset */
};

static void *
write_control(void *slot)
{
    uint64_t *began = slot,
             *longest = &result->longest[CONTROL][current->host->index];

    multipath_execute(current->host,
                      &(struct command){.op = OP_WRITE, .lun = CONTROL});
    *longest = MAX(*longest, now - *began);
    *began = 0;
    return NULL;
}

/* returns: whether a request has waited since the last tick */
static bool
run_control(struct host *h)
{
    struct control_host *c = &controls[h->index];
    uint64_t *free_slot = NULL;
    bool waits = false;

    if (!h->on)
        return true;
    if (c->kernel != h->kernel)
        *c = (struct control_host){.kernel = h->kernel};
    for (size_t i = 0; i < CONTROL_DEPTH; i++)
        if (c->began[i])
            waits = true;
        else
            free_slot = &c->began[i];
    if (free_slot && story_count(PATH_FAULTS | ARRAY_FAULTS, h->bit, 0)) {
        *free_slot = now;
        spawn(h->kernel, write_control, free_slot);
    }
    return waits;
}

/* returns: 0 for a bystander */
static unsigned
faults_of(const struct host *h)
{
    return story_count(ANY_FAULT, h->bit | judge_carriers(h), 0) +
           (judge_last(h, WAS_FENCED) != 0);
}

/* A drill depends on its peer before that peer carries anything. */
static uint64_t
drilled_peers(const struct host *h)
{
    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        if (f->kind == DRILL && (f->hosts & h->bit) && f->began &&
            now < f->began + OPEN_TIMEOUT)
            return judge_asked(h);
    return 0;
}

static enum allowance
excuse(const struct vm *v, const struct moment *m)
{
    struct host *h = v->plugin->host;
    uint64_t peers = judge_carriers(h);

    if (!service_runs(v->plugin) || !v->plugin->router)
        return ALLOW_PLUGIN_DOWN;
    if (m->dropped & (h->bit | peers | judge_asked(h)))
        return ALLOW_RESET;
    if (m->reserving && (site.pr_order == PR_EXCLUSIVE || faults_of(h)))
        return ALLOW_SLOW_ARRAY;
    if (h->faults[BUSY] || h->faults[FLAKY] ||
        ((h->faults[PAUSE_PROXY] || h->faults[PAUSE_PLUGIN] ||
          (m->key_hangs & h->bit)) &&
         judge_may_need_key(h)))
        return ALLOW_MUST_REGISTER;
    if (h->faults[SLOW_DISK] || h->faults[BAD_DISK])
        return ALLOW_STATE_DIRECTORY;
    if (judge_last(h, SENT_BULK) && now < judge_last(h, SENT_BULK) + 5 * SECOND)
        return ALLOW_BULK;
    if (site.transport == NVME && ((m->unfenced & (h->bit | peers))))
        return ALLOW_NVME_ABORT;
    if (m->control_waits & (peers | drilled_peers(h)))
        return ALLOW_PEER;
    if (site.fence == FENCE_DRAIN && peers &&
        story_count(ANY_FAULT, peers | h->bit, now))
        return ALLOW_DRAIN_WAITS;
    return NOT_ALLOWED;
}

static uint64_t
limit_of(const struct host *h)
{
    unsigned faults = faults_of(h);

    /* Another host's reset can cost a bystander a path. */
    if (!faults && site_fences_paths() && judge_last(h, PATH_FAILED))
        faults = allow(ALLOW_PATH_FENCE);
    return faults ? faults * FAULT_LIMIT : BYSTANDER_LIMIT;
}

/* A host that alone has lost all its paths must not wait like the control. */
static bool
must_fail_over(const struct host *h)
{
    const struct fault *f = story.faults;

    return story.n == 1 && !site.misnumbered && f->kind <= DROP &&
           f->hosts == h->bit && f->paths == BIT(site.paths) - 1 &&
           site.fence == FENCE_PR && site.preempt != PREEMPT_FAILS;
}

static void
charge(struct vm *v, const struct moment *m)
{
    const struct host *h = v->plugin->host;

    if (v->killed || ((m->control_waits & h->bit) && !must_fail_over(h)))
        return;
    EACH_REQUEST(r, v) {
        if (r->state == REQUEST_FREE || now < r->began + TICK ||
            allow(excuse(v, m)))
            continue;
        r->excess += TICK;
        if (r->excess > limit_of(h))
            judge_object(
                STALLED,
                "a %s on %s has waited %.1f s, %.1f s of it without a reason",
                judge_op_name(r), h->name, seconds(now - r->began),
                seconds(r->excess));
    }
}

/* Its abort was late, or its request for a fence or the answer may have been lost. */
static bool
may_seem_unfenced(const struct host *h)
{
    uint64_t lately = now - MIN(now, NVME_RETRY);

    if (judge_last(h, ABORT_WAS_LATE))
        return story_count(ANY_FAULT, ANY_HOST, lately);
    return (judge_last(h, WAS_FENCED) || judge_last(h, CHOSE_A_PEER)) &&
           story_count(NETWORK_FAULTS | PROXY_FAULTS | CRASHES, ~h->bit,
                       lately);
}

/* The array does not see the commands that wait in the initiator. */
static void
note_blocked_paths(struct host *h, struct moment *m)
{
    EACH_PATH(p, h) {
        uint64_t ops = p->state == PATH_BLOCKED ? p->held_ops : 0;

        m->key_hangs |= ops & BIT(OP_PR_OUT) ? h->bit : 0;
        if ((ops & BIT(OP_PR_OUT)) ||
            ((ops & BIT(OP_WRITE)) && now > p->blocked + HUNG))
            judge_note(h, COMMAND_HUNG);
    }
}

static void *
watch(void *unused)
{
    for (;; sleep_for(TICK)) {
        struct moment m = {0};
        const struct task *t;

        EACH_HOST(h) {
            m.control_waits |= run_control(h) ? h->bit : 0;
            m.unfenced |= may_seem_unfenced(h) ? h->bit : 0;
            note_blocked_paths(h, &m);
        }
        TAILQ_FOREACH(t, &tasks, entry) {
            m.reserving |=
                t->command.op >= OP_PR_OUT && t->admitted && !t->ended;
            if (t->command.op == OP_PR_OUT && !t->ended &&
                task_is_connected(t) &&
                (t->path->faults[STALL] || t->path->silent_since))
                m.key_hangs |= t->path->host->bit;
            if (!t->ended && now > t->sent + HUNG)
                judge_note(t->path->host, COMMAND_HUNG);
            if (t->aborted && !t->ended && now > t->aborted + SECOND)
                judge_note(t->path->host, ABORT_WAS_LATE);
            if (t->ended && !t->answered && task_is_connected(t))
                m.dropped |= t->path->host->bit;
        }
        EACH_VM(v) {
            charge(v, &m);
        }
    }
    return unused;
}

void
waits_start(void)
{
    spawn(&world, watch, NULL);
}
