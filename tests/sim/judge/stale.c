/* SPDX-License-Identifier: BSD-3-Clause */
/* Which stale writes the guarantees allow. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/vm.h"

/* The fence of a single path may take so long, when nothing disturbs it. */
#define PATH_FENCE_LIMIT (12 * SECOND)

/* Other errors, such as a full pool's, are answers that go to the VM. */
static bool
needs_fence(int error)
{
    return error == EIO || error == ENOLINK || error == EBADE;
}

void
judge_returned(struct host *h, const struct command *c, int error)
{
    struct task *t;

    if (needs_fence(error))
        judge_note(h, REQUEST_FAILED);
    if (c->op == OP_FLUSH && error == ENODATA)
        judge_flush_failed();
    if (c->op != OP_WRITE)
        return;
    TAILQ_FOREACH(t, &tasks, entry)
        if (t->command.id == c->id && !t->ended) {
            trace("a write returns (%s), but the array holds its copy from %s",
                  strerror(error), t->path->name);
            t->returned = now;
            t->error = error;
        } else if (!error && t->returned && t->path->host == h &&
                   t->command.stamp.volume == c->stamp.volume &&
                   memcmp(t->command.stamp.versions, c->stamp.versions,
                          sizeof c->stamp.versions) == 0) {
            t->resent = true;
        }
}

/* Was the fence of the path refused, interrupted or slow? */
static bool
path_fence_may_miss(const struct task *t)
{
    uint64_t host = t->path->host->bit;
    uint64_t lately = now - MIN(now, PATH_FENCE_LIMIT);

    if (t->returned < t->command.began + 600 * MS || t->aborted ||
        site.preempt == PREEMPT_FAILS ||
        story_count(HOST_FAULTS, host, t->command.began))
        return true;
    if (now > t->returned + 2500 * MS && t->returned > lately)
        return true;
    return story_count(PATH_FAULTS | ARRAY_FAULTS, host, lately) > 1;
}

/* Without gone, only a peer's writes end: it has a third host fence it. */
static bool
outlasts_lease(const struct task *t, const struct host *newer)
{
    uint64_t host = t->path->host->bit;

    return (t->command.stamp.volume->restarts & BIT(LEASE)) &&
           (story_count(BIT(LEASE), host, 0) || site.fence == FENCE_DRAIN ||
            site.hosts == 2 || site.preempt == PREEMPT_FAILS || t->aborted ||
            story_count(ANY_FAULT & ~BIT(REDIRECT), ~host, 0) > 1 ||
            story_count(ANY_FAULT & ~PATH_FAULTS, host, 0) ||
            story_count(BIT(LEASE), newer->bit, 0));
}

static bool
was_in_absent_proxy(const struct task *t)
{
    return (t->command.stamp.volume->restarts & BIT(VANISH)) &&
           judge_last(t->path->host, CARRIED) &&
           judge_last(t->path->host, RAN_WITHOUT_PROXY);
}

static bool
abort_is_overlooked(const struct task *t)
{
    const struct host *h = t->path->host;

    /* The proxy that knew of it has restarted. */
    if (story_count(KINDS(KILL_PROXY, STOP_PROXY) | POWER_FAULTS, ~h->bit,
                    t->aborted) &&
        story_count(POWER_FAULTS, h->bit, t->command.began))
        return true;
    return site.transport == SCSI && judge_last(h, WAS_FENCED) > t->aborted &&
           judge_last(h, CHANGED_KEY) > t->aborted &&
           (now > t->aborted + 30 * SECOND ||
            story_count(HOST_FAULTS & ~PAUSES, ~h->bit, t->aborted - SECOND));
}

/* Its writer's successor finds neither a disk nor a key for that path. */
static bool
has_left_no_trace(const struct task *t)
{
    return (t->path->state == PATH_ABSENT ||
            now < t->path->disk_changed + MS) &&
           !keys_of(t->path) &&
           story_count(CRASHES | BIT(KILL_PROXY), t->path->host->bit,
                       t->command.began) &&
           judge_last(t->path->host, CHANGED_KEY) > t->command.began;
}

/* The write has gone on to another controller, as with the control.  Its plugin has
 * asked for no fence, and so cannot know of this abort. */
static bool
met_foreign_fence(const struct task *t, const struct host *newer)
{
    uint64_t asked =
        vms[t->command.stamp.volume - volumes]->plugin->chose_a_peer;

    if (t->error == EBADE)
        return asked < t->command.began || asked > t->returned;
    return asked < t->command.began && newer == t->path->host;
}

/* And has taken a new key, which is all that it can do on NVMe. */
static bool
has_rebooted(const struct task *t)
{
    const struct host *h = t->path->host;

    return h->booted > t->command.began &&
           judge_last(h, CHANGED_KEY) > h->booted;
}

static bool
is_of_unnamed_host(const struct task *t, const struct host *newer)
{
    const struct host *h = t->path->host;

    return newer != h && story_count(BIT(VANISH), h->bit, t->command.began) &&
           (!site_aborts_cheaply() || judge_last(h, WAS_FENCED) ||
            judge_last(h, RAN_WITHOUT_PROXY));
}

/* NVMe aborts by key only, and a dead host gets no new one. */
static bool
cannot_be_aborted(const struct task *t)
{
    const struct host *h = t->path->host;

    return site.transport == NVME && !keys_of(t->path) && !t->aborted &&
           story_count(BIT(FORGET), ANY_HOST, t->command.began) &&
           story_count(POWER_FAULTS, h->bit, t->command.began);
}

enum allowance
stale_allowance(const struct task *t, const struct host *newer)
{
    bool given_up = !task_is_connected(t);
    bool repeated = t->returned && !needs_fence(t->error);
    bool drained = given_up &&
                   (t->returned || story_count(POWER_FAULTS, t->path->host->bit,
                                               t->command.began));

    if (outlasts_lease(t, newer) || was_in_absent_proxy(t))
        return ALLOW_EARLY_START;
    if (site.fence == FENCE_DRAIN)
        return drained ? ALLOW_DRAIN_RETURNED : NOT_ALLOWED;
    if (t->unreserved && (drained || judge_last(t->path->host, WAS_FENCED)))
        return ALLOW_UNRESERVED;
    if (t->aborted && abort_is_overlooked(t))
        return ALLOW_EARLIER_ABORT;
    if (site.transport == SCSI && has_left_no_trace(t))
        return ALLOW_NO_DISK;
    if (given_up && (is_of_unnamed_host(t, newer) || cannot_be_aborted(t)))
        return ALLOW_UNNAMED;
    if (repeated && !site_fences_paths())
        return ALLOW_ONE_PATH;
    if (repeated && path_fence_may_miss(t))
        return ALLOW_PATH_FENCE_MISSED;
    if (site.transport == NVME && given_up &&
        ((newer == t->path->host && !t->abort_failed) ||
         (t->resent && !t->aborted) || met_foreign_fence(t, newer) ||
         has_rebooted(t)))
        return ALLOW_NVME_OWN;
    return NOT_ALLOWED;
}
