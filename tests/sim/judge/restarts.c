/* SPDX-License-Identifier: BSD-3-Clause */
/* Records each restart of a VM, and what detourctl gone had said before it. */
#include "tests/sim/judge/restarts.h"

#include "tests/sim/san/array.h"
#include "tests/sim/vm.h"

#define GONE_PATIENCE (30 * SECOND) /* with a fence that fails */
#define SILENCE       (5 * SECOND)  /* until peers miss a host's heartbeats */
#define KEY_CHECK     (5 * SECOND)  /* until a host notices a loss of keys */

static struct restart {
    struct restart *next;
    const struct volume *volume;
    uint32_t version; /* the last of the old run */
    enum fault_kind cause;
    const struct host *from;
    uint64_t died, time;
    uint64_t fenced;                   /* last before the restart, or 0 */
    uint64_t warned_of, without_proxy; /* sets of hosts */
    uint64_t keyless;                  /* likewise */
    bool unreserved;
} * restarts;

static uint64_t
hosts_that_just(unsigned lun, enum event_kind e)
{
    uint64_t set = 0;

    EACH_HOST(h) {
        set |= now < judge_last(h, lun, e) + 100 * MS ? h->bit : 0;
    }
    return set;
}

void
judge_restart(const struct vm *old, enum fault_kind cause)
{
    struct restart *r = NEW(struct restart);

    *r = (struct restart){
        .next = restarts,
        .volume = old->volume,
        .version = old->volume->version,
        .cause = cause,
        .from = old->plugin->host,
        .died = now,
        .time = now,
        .fenced = judge_last(old->plugin->host, old->volume->lun, WAS_FENCED),
        .warned_of = hosts_that_just(old->volume->lun, GONE_WARNED),
        .without_proxy = hosts_that_just(old->volume->lun, RAN_WITHOUT_PROXY)};
    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        if (f->kind == cause && (f->hosts & r->from->bit) && f->began)
            r->died = MIN(r->died, f->began);
    EACH_HOST(h) {
        if (!keys_of(h->paths, old->volume->lun))
            r->keyless |= h->bit;
    }
    r->unreserved = !reservations[old->volume->lun].type;
    restarts = r;
    if (BIT(cause) & POWER_FAULTS & ~BIT(REBOOT))
        control_overwrites(r->from);
}

const struct host *
restarts_home(const struct volume *v, uint32_t version)
{
    const struct host *home = vms[v - volumes]->plugin->host;

    for (const struct restart *r = restarts; r; r = r->next)
        if (r->volume == v && version <= r->version)
            home = r->from;
    return home;
}

static bool
lies_between(const struct restart *r, const struct task *t, unsigned cell)
{
    const struct stamp *s = &t->command.stamp;

    return r->volume == s->volume && s->versions[cell] <= r->version &&
           r->version < s->volume->cells[cell].stored;
}

uint64_t
restarts_between(const struct task *t, unsigned cell)
{
    uint64_t causes = 0;

    for (const struct restart *r = restarts; r; r = r->next)
        causes |= lies_between(r, t, cell) ? BIT(r->cause) : 0;
    return causes;
}

/* NVMe aborts by key only, and the sender had no new one before the restart. */
static bool
target_forgot_sender(const struct restart *r, const struct task *t)
{
    return site.transport == NVME && (r->keyless & t->path->host->bit) &&
           story_count(BIT(FORGET), ANY_HOST, t->command.began);
}

/* Without gone, only a peer's writes end: it has a third host fence it. */
static bool
outlasts_lease(const struct restart *r, const struct task *t)
{
    const struct host *peer = t->path->host;

    if (peer == r->from || site.fence == FENCE_DRAIN || t->aborted ||
        target_forgot_sender(r, t) ||
        story_count(HOST_FAULTS, peer->bit, t->command.began) ||
        story_count(NETWORK_FAULTS, peer->bit | r->from->bit, r->died))
        return true;
    EACH_HOST(third) {
        if (third != peer && !story_count(ANY_FAULT, third->bit, r->died))
            return false;
    }
    return true;
}

/* gone --any leaves a host's own writes alone if only its proxy is down.  Where
 * fences are costly it also spares a silent one, and says so. */
static bool
was_spared(const struct restart *r, const struct host *h)
{
    return r->cause == VANISH &&
           ((r->without_proxy & h->bit) ||
            ((r->warned_of & h->bit) && !site_aborts_cheaply()));
}

/* It was fenced while it was silent, and nobody could see it die. */
static bool
died_unnoticed(const struct restart *r)
{
    return r->cause == VANISH && r->fenced && r->fenced < r->died &&
           story_count(NETWORK_FAULTS, r->from->bit,
                       r->died - MIN(r->died, SILENCE));
}

/* It has booted, and its heartbeats show that only one link is down. */
static bool
was_heard_elsewhere(const struct restart *r)
{
    return r->cause == VANISH && r->from->booted > r->died &&
           r->from->booted < r->time &&
           story_count(BIT(SPLIT), r->from->bit, r->from->booted);
}

/* NVMe aborts by key only, and a dead host gets no new one. */
static bool
has_lost_nvme_key(const struct restart *r, const struct task *t)
{
    if (site.transport != NVME)
        return false;
    if (!t->aborted)
        return !keys_of(t->path, t->command.lun) &&
               story_count(BIT(FORGET), ANY_HOST, t->command.began);
    /* Or the proxy that knew of the abort has restarted. */
    return (r->warned_of & r->from->bit) ||
           story_count(KINDS(KILL_PROXY, STOP_PROXY) | POWER_FAULTS,
                       ~r->from->bit, t->aborted);
}

/* After a boot, a SCSI host must end its old writes before it sends a new one. */
static bool
owes_own_abort(const struct task *t)
{
    const struct host *h = t->path->host;

    return site.transport == SCSI && site.fence == FENCE_PR &&
           h->booted > t->sent &&
           judge_last(h, t->command.lun, WROTE) > h->booted;
}

/* Those that are off at that time, or before they can have read the keys. */
static uint64_t
hosts_that_miss(uint64_t time)
{
    uint64_t set = 0;

    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        if ((BIT(f->kind) & POWER_FAULTS) && f->began &&
            f->began < time + KEY_CHECK && (!f->ended || f->ended > time))
            set |= f->hosts;
    return set;
}

/* No process has seen the reservation vanish, so that can look like a release. */
static bool
was_unreserved_unnoticed(const struct restart *r, const struct task *t)
{
    if (!r->unreserved || !(r->warned_of & t->path->host->bit))
        return false;
    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        if (f->kind == FORGET && f->began > t->command.began &&
            hosts_that_miss(f->began) == BIT(site.hosts) - 1)
            return true;
    return false;
}

static enum allowance
allowance_of(const struct restart *r, const struct task *t)
{
    const struct host *h = t->path->host;

    if (r->cause == LEASE)
        return outlasts_lease(r, t) ? ALLOW_EARLY_START : NOT_ALLOWED;
    if (r->cause != DEATH && r->cause != VANISH)
        return NOT_ALLOWED;
    if (was_unreserved_unnoticed(r, t))
        return ALLOW_UNRESERVED;
    if (h != r->from)
        return NOT_ALLOWED;
    if (owes_own_abort(t))
        return NOT_ALLOWED;
    if (was_spared(r, h) || died_unnoticed(r) || was_heard_elsewhere(r) ||
        has_lost_nvme_key(r, t) ||
        ((r->warned_of & h->bit) && r->time > r->died + GONE_PATIENCE))
        return ALLOW_UNNAMED;
    return NOT_ALLOWED;
}

enum allowance
restarts_allowance(const struct task *t, unsigned cell)
{
    for (const struct restart *r = restarts; r; r = r->next)
        if (lies_between(r, t, cell) && allowance_of(r, t))
            return allowance_of(r, t);
    return NOT_ALLOWED;
}
