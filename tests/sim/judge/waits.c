/* SPDX-License-Identifier: BSD-3-Clause */
/* Measures each host's longest wait, with detour and with plain multipath.
 * For the latter, each host also writes to the control LUN. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/vm.h"

#define TICK          (100 * MS)
#define CONTROL_DEPTH 8
#define NOTICEABLE    (2 * SECOND)

uint64_t waits_since_ms, control_burst_ended;

static struct control_host {
    const struct process *kernel;
    uint64_t burst_until;
    uint64_t began[CONTROL_DEPTH]; /* 0: free */
    unsigned
        reopened[PATHS_MAX]; /* the connection after one that detour closed */
} controls[HOSTS_MAX];

/* The waits of a host's requests overlap, and count once. */
static void
note_frozen(const struct host *h, unsigned side, uint64_t began)
{
    static uint64_t counted[LUNS][HOSTS_MAX];
    uint64_t from = MAX(began + NOTICEABLE, counted[side][h->index]);

    if (now <= from)
        return;
    result->frozen[side][h->index] += now - from;
    counted[side][h->index] = now;
}

void
waits_note(const struct host *h, unsigned lun, uint64_t began)
{
    unsigned side = lun == CONTROL ? CONTROL : DETOUR;
    uint64_t *longest = &result->longest[side][h->index];

    began = MAX(MAX(began, h->booted), STORY_START + waits_since_ms * MS);
    note_frozen(h, side, began);
    if (now > began)
        *longest = MAX(*longest, now - began);
    if (now > began && lun != CONTROL && story_spares(lun))
        result->spared_wait = MAX(result->spared_wait, now - began);
}

void
control_overwrites(const struct host *h)
{
    const struct task *t;

    TAILQ_FOREACH(t, &control_tasks, entry)
        result->stale[CONTROL] |=
            t->path->host == h && t->command.op == OP_WRITE && t->admitted &&
            !t->ended && now < t->ends && !task_is_connected(t);
}

static void *
write_control(void *slot)
{
    struct host *h = current->host;
    uint64_t *began = slot;

    multipath_execute(h, &(struct command){.op = OP_WRITE, .lun = CONTROL});
    waits_note(h, CONTROL, *began);
    /* Only a write that Linux has repeated, or one after a boot, overlaps. */
    if (now > *began + TICK || h->booted > STORY_START)
        control_overwrites(h);
    *began = 0;
    return NULL;
}

static void
run_control(struct host *h)
{
    struct control_host *c = &controls[h->index];
    uint64_t *free_slot = NULL;

    if (c->kernel != h->kernel)
        memset(c->began, 0, sizeof c->began);
    c->kernel = h->kernel;
    for (size_t i = 0; i < CONTROL_DEPTH; i++)
        if (c->began[i])
            waits_note(h, CONTROL, c->began[i]);
        else
            free_slot = &c->began[i];
    if (free_slot) {
        *free_slot = now;
        spawn(h->kernel, write_control, free_slot);
    }
}

void
control_hurry(const struct fault *f)
{
    EACH_HOST(h) {
        if (h->on && (f->hosts & h->bit) &&
            (BIT(f->kind) & (SAN_FAULTS | POWER_FAULTS)))
            run_control(h);
    }
}

static void *
write_slowly(void *unused)
{
    struct host *h = current->host;

    do {
        struct command c = {OP_WRITE, CONTROL, .work = site.slow_ms * MS};

        multipath_execute(h, &c);
        waits_note(h, CONTROL, c.began);
        control_burst_ended = now;
    } while (now < controls[h->index].burst_until);
    return unused;
}

void
control_burst(struct host *h, uint64_t until)
{
    controls[h->index].burst_until = until;
    for (unsigned i = 0; i < BURST_WRITES && h->on; i++)
        spawn(h->kernel, write_slowly, NULL);
}

static void *
write_slow_block(void *unused)
{
    struct command c = {OP_WRITE, CONTROL, .work = site.block_ms * MS};

    multipath_execute(current->host, &c);
    waits_note(current->host, CONTROL, c.began);
    control_burst_ended = now;
    return unused;
}

void
control_slow_block(struct host *h)
{
    if (h->on)
        spawn(h->kernel, write_slow_block, nullptr);
}

void
control_disturb(const struct path *p)
{
    controls[p->host->index].reopened[p->index] = p->connection + 1;
}

/* Stops the clock of the writes that no fault had held up before. */
static void
discount_new_login(struct host *h)
{
    struct control_host *c = &controls[h->index];
    bool disturbed = false;

    EACH_PATH(p, h) {
        disturbed |= p->state == PATH_BLOCKED &&
                     p->connection == c->reopened[p->index] &&
                     !p->silent_since && !p->faults[DROP];
    }
    for (size_t i = 0; i < CONTROL_DEPTH && disturbed; i++)
        if (c->began[i] && now < c->began[i] + SECOND)
            c->began[i] = MIN(now, c->began[i] + TICK);
}

static void
note_slow_keys(void)
{
    const struct task *t;

    TAILQ_FOREACH(t, &tasks, entry)
        if ((t->command.op == OP_PR_OUT || t->command.op == OP_PR_IN) &&
            t->arrived && !t->ended && task_is_connected(t) &&
            now > t->sent + 2500 * MS)
            judge_note(t->path->host, t->command.lun, KEYS_WERE_SLOW);
}

/* A request counts even if it never completes. */
static void *
watch(void *unused)
{
    for (;; sleep_for(TICK)) {
        note_slow_keys();
        EACH_HOST(h) {
            discount_new_login(h);
            /* Without a fault of its SAN, plain multipath does not wait. */
            if (h->on && story_count(SAN_FAULTS, h->bit, 0))
                run_control(h);
        }
        EACH_VM(v) {
            EACH_REQUEST(r, v) {
                if (r->state != REQUEST_FREE && !v->killed &&
                    v->plugin->host->on)
                    waits_note(v->plugin->host, v->volume->lun, r->began);
            }
        }
    }
    return unused;
}

void
waits_start(void)
{
    spawn(&world, watch, NULL);
}
