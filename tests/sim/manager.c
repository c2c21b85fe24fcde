/* SPDX-License-Identifier: BSD-3-Clause */
/* A cluster manager, which restarts VMs as the manual requires. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/vm.h"

#define ROUND (2 * SECOND) /* of the questions of gone */

static void
restart(const struct vm *old, struct host *h, enum fault_kind cause)
{
    trace("vm%td starts on %s", old->volume - volumes + 1, h->name);
    judge_restart(old, cause);
    vm_start(old->volume,
             h->plugins + (old->plugin - old->plugin->host->plugins));
}

/* With the dead host back, gone --any may see only one unreachable host.
 * A killed proxy's successors exit for as long as its writes hang. */
static void
note_absent_proxies(unsigned lun)
{
    uint64_t kinds = site.fence == FENCE_DRAIN ? PROXY_FAULTS | NETWORK_FAULTS
                                               : PROXY_FAULTS;

    EACH_HOST(h) {
        bool cannot_start = h->proxy.exited > MAX(h->booted, now - ROUND) &&
                            story_count(BIT(KILL_PROXY), h->bit, h->booted);

        if (cannot_start || story_count(kinds, h->bit, now - ROUND))
            judge_note(h, lun, RAN_WITHOUT_PROXY);
    }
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
             detourctl(h, "gone %s --wait 60s",
                       v->fate == DEATH ? dead->name : "--any") != 0);
    if (dead->on && v->fate == VANISH)
        note_absent_proxies(v->volume->lun);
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

void
vm_kill(struct host *h)
{
    EACH_VM(v) {
        bool moves = !one_in(3);

        if (v->plugin->host != h || v->killed)
            continue;
        v->killed = true;
        if (moves)
            while (detourctl(h, "settled --wait 60s") != 0)
                sleep_for(SECOND);
        sleep_for(50 * MS);
        restart(v, moves ? host_other_than(h) : h, KILL_VM);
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
