/* SPDX-License-Identifier: BSD-3-Clause */
/* A VM on plain multipath.  Each request is a thread of its host's kernel. */
#include "tests/sim/twin.h"

#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"

/* Its address is woken when it ends. */
struct twin_request {
    struct twin *twin;
    const struct process *kernel; /* nullptr while it waits for a boot */
    uint64_t began;               /* 0: the slot is free */
    uint64_t lot;                 /* a later request has a higher one */
    enum lun_op op;
    uint64_t offset, count;
};

struct twin {
    struct twin *next;
    const struct vm *vm;
    struct host *host;
    unsigned lun;
    bool stays;
    struct twin_request requests[];
};

uint64_t twins_burst_ended;

static struct twin *twins;

static bool
is_alive(const struct twin *t)
{
    return !t->vm->killed || t->stays;
}

/* The twin has no plugin, so it stands still while the story keeps the VM's plugin
 * stopped or frozen.  The time that detour needs to start again is not included. */
static bool
is_held(const struct twin *t)
{
    const struct service *s = t->vm->plugin;

    if (s == t->host->plugins &&
        (t->host->faults[KILL_PLUGIN] || t->host->faults[STOP_PLUGIN]))
        return true;
    return s->process && s->process->state == PROCESS_ALIVE &&
           s->process->pauses;
}

static void
await_release(const struct twin *t)
{
    while (is_held(t))
        wait_any((const void *[]){t->host, t->vm->plugin->process}, 2, NEVER);
}

/* A real guest sends no overlapping writes at once.  The simulated one leaves their
 * order to detour, so its twin must keep that order itself.
 *
 * returns: an older write that r must wait for, or nullptr */
static const struct twin_request *
older_write(const struct twin_request *r)
{
    for (unsigned i = 0; i < site.depth && lun_op_writes(r->op); i++) {
        const struct twin_request *other = &r->twin->requests[i];

        if (other->began && other->lot < r->lot && lun_op_writes(other->op) &&
            other->offset < r->offset + r->count &&
            r->offset < other->offset + other->count)
            return other;
    }
    return nullptr;
}

static struct command
command_for(const struct twin_request *r)
{
    struct command c = {OP_READ, r->twin->lun, .lot = r->lot,
                        .stamp = data_range(r->offset, r->count)};

    if (r->op == LUN_FLUSH)
        c.op = OP_FLUSH;
    if (lun_op_writes(r->op))
        c.op = OP_WRITE;
    if (r->op == LUN_WRITE)
        c.work = vm_write_time(&c.stamp);
    if (lun_op_is_bulk(r->op))
        c.work = vm_zero_time(r->count);
    return c;
}

/* Linux has returned its request, or its host has lost power. */
static bool
is_left_behind(const struct task *t)
{
    return t->command.op == OP_WRITE && t->admitted && !t->ended &&
           now < t->ends && (t->returned || t->sent <= t->path->host->went_off);
}

/* As with detour, a write is stale once a newer one to its cells has succeeded.  A trim
 * need not do anything. */
static void
judge_write(const struct twin_request *r, const struct command *c, int error)
{
    struct task *t;

    TAILQ_FOREACH(t, &control_tasks, entry) {
        const struct stamp *old = &t->command.stamp;

        if (t->command.id == c->id)
            t->returned = now;
        else if (!error && r->op != LUN_TRIM && is_left_behind(t) &&
                 old->volume == c->stamp.volume && old->first < c->stamp.end &&
                 c->stamp.first < old->end)
            result->stale[CONTROL] = true;
    }
}

static void
execute(const struct twin_request *r)
{
    struct host *h = r->twin->host;
    struct command c = command_for(r);
    int error;

    if (c.op == OP_FLUSH && !h->view.map_has_cache)
        return;
    error = multipath_execute(h, &c);
    if (c.op == OP_WRITE)
        judge_write(r, &c, error);
}

static void
complete(const struct twin_request *r)
{
    await_release(r->twin);
    if (!is_alive(r->twin))
        return;
    waits_note(r->twin->host, r->twin->lun, r->began);
    if (now > r->began + SECOND)
        trace_detail("a request of the control has taken %.1f s",
                     seconds(now - r->began));
}

static void *
run_request(void *request)
{
    struct twin_request *r = request;
    const struct twin *t = r->twin;
    bool is_for_bursts = r >= t->requests + site.depth;

    r->kernel = current;
    await_release(t);
    for (const struct twin_request *older; (older = older_write(r));)
        wait_on(older, NEVER);
    while (is_alive(t)) {
        execute(r);
        complete(r);
        if (!is_for_bursts)
            break;
        twins_burst_ended = now;
        if (now >= t->vm->burst_until || t->vm->paused || t->vm->killed)
            break;
        r->began = now;
        r->lot = 0;
    }
    r->began = 0;
    wake(r);
    return nullptr;
}

static void *
run_after_boot(void *request)
{
    struct host *h = ((struct twin_request *)request)->twin->host;

    while (!h->on)
        wait_on(h, NEVER);
    spawn(h->kernel, run_request, request);
    return nullptr;
}

void
twin_offer(struct twin *t, const struct request *q, uint64_t lot,
           unsigned first, unsigned slots)
{
    for (unsigned i = first; i < first + slots; i++) {
        struct twin_request *r = &t->requests[i];

        if (r->began)
            continue;
        *r = (struct twin_request){.twin = t,
                                   .began = now,
                                   .lot = lot,
                                   .op = q->op,
                                   .offset = q->offset,
                                   .count = q->count};
        if (t->host->on)
            spawn(t->host->kernel, run_request, r);
        else
            spawn(&world, run_after_boot, r);
        return;
    }
}

struct twin *
twin_create(const struct vm *v)
{
    struct twin *t = zalloc(sizeof *t + (v->nrequests * sizeof *t->requests));

    t->next = twins;
    t->vm = v;
    t->host = v->plugin->host;
    t->lun = CONTROL + v->plugin->lun;
    twins = t;
    return t;
}

void
twin_stay(struct twin *t)
{
    t->stays = true;
}

bool
twins_note_waits(void)
{
    bool any = false;

    for (const struct twin *t = twins; t; t = t->next) {
        for (unsigned i = 0; i < t->vm->nrequests && is_alive(t); i++) {
            const struct twin_request *r = &t->requests[i];

            if (!r->began || !r->kernel || r->kernel->state != PROCESS_ALIVE)
                continue;
            waits_note(t->host, t->lun, r->began);
            any = true;
        }
    }
    return any;
}
