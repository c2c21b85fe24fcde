/* SPDX-License-Identifier: BSD-3-Clause */
/* A cluster manager, which restarts VMs as the manual requires. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/vm.h"

static void
restart(const struct vm *old, struct host *h, enum fault_kind cause)
{
    trace("vm%td starts on %s", old->volume - volumes + 1, h->name);
    judge_restart(old, cause);
    vm_start(old->volume,
             h->plugins + (old->plugin - old->plugin->host->plugins));
}

bool
vm_may_start(struct host *h, const char *about, unsigned wait_s)
{
    uint64_t began = now;
    int status = detourctl(h, "gone %s --wait %us", about, wait_s);

    result->longest_start = MAX(result->longest_start, now - began);
    result->refused_starts += status > 0;
    return status == 0;
}

static void *
recover(void *vm)
{
    const struct vm *v = vm;
    const struct host *dead = v->plugin->host;
    struct host *h;

    do {
        sleep_for(v->fate == LEASE ? LEASE_TIME
                                   : dice(one_in(3) ? 6 * SECOND : SECOND));
        h = host_other_than(dead);
    } while (v->fate != LEASE &&
             !vm_may_start(h, v->fate == DEATH ? dead->name : "--any", 60));
    restart(v, h, v->fate);
    return NULL;
}

void
vm_lose_host(struct host *h, enum fault_kind how)
{
    EACH_VM(v) {
        if (v->plugin->host != h || v->killed)
            continue;
        v->killed = true;
        v->fate = how;
        if (how == REBOOT)
            restart(v, h, how);
        else
            spawn(&world, recover, v);
    }
}

/* Without settled, only gone protects the VM, and only if it hears its old host. */
static struct host *
await_move(struct host *from)
{
    struct host *to;

    while (site.settles && detourctl(from, "settled --wait 60s") != 0)
        sleep_for(SECOND);
    sleep_for(50 * MS);
    for (to = host_other_than(from);
         !site.settles && !vm_may_start(to, "--any", 60);
         to = host_other_than(from))
        sleep_for(SECOND);
    return to;
}

void
vm_kill(struct host *h)
{
    EACH_VM(v) {
        bool moves = !one_in(3);

        if (v->plugin->host != h || v->killed)
            continue;
        v->killed = true;
        if (!moves)
            sleep_for(50 * MS);
        restart(v, moves ? await_move(h) : h, KILL_VM);
        return;
    }
}

static bool
has_requests(struct vm *v)
{
    EACH_REQUEST(r, v) {
        if (r->state != REQUEST_FREE)
            return true;
    }
    return false;
}

bool
vm_migrate(struct host *h, uint64_t until)
{
    EACH_VM(v) {
        if (v->plugin->host != h || v->killed || v->paused)
            continue;
        v->paused = true;
        do
            sleep_for(20 * MS);
        while (has_requests(v) && !v->killed && now < until);
        v->paused = false;
        if (v->killed || has_requests(v))
            return false;
        v->killed = true;
        restart(v, host_other_than(h), MIGRATE);
        return true;
    }
    return false;
}
