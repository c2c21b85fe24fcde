/* SPDX-License-Identifier: BSD-3-Clause */
/* Every write ends: fences must not keep aborting one that would complete. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/vm.h"

/* Load may mislead the VM's host, and then each of a few peers. */
#define MISJUDGEMENTS 6

static void
count_abort(struct vm_request *r)
{
    unsigned faults = story_count(~(LOADS | BIT(CALM)), ANY_HOST, 0);

    r->aborted++;
    result->most_aborted = MAX(result->most_aborted, r->aborted);
    if (r->aborted > MISJUDGEMENTS + faults)
        judge_object(STUCK, "fences have aborted one write of vm%td %u times",
                     r->vm->volume - volumes + 1, r->aborted);
}

static bool
carries(const struct task *t, const struct vm_request *r)
{
    const struct stamp *s = &t->command.stamp;

    return r->state == REQUEST_SENT && s->offset == r->stamp.offset &&
           memcmp(s->versions, r->stamp.versions, sizeof s->versions) == 0;
}

void
judge_progress(const struct host *victim, unsigned lun)
{
    const struct task *t;

    TAILQ_FOREACH(t, &tasks, entry) {
        if (t->path->host != victim || t->command.lun != lun ||
            t->command.op != OP_WRITE || !t->admitted || t->ended ||
            t->aborted || task_hangs(t))
            continue;
        EACH_REQUEST(r, vms[t->command.stamp.volume - volumes]) {
            if (carries(t, r))
                count_abort(r);
        }
    }
}
