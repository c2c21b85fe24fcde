/* SPDX-License-Identifier: BSD-3-Clause */
/* An array under load.  Each LUN has a task set and a QoS limit of its own. */
#include "tests/sim/san/array.h"

/* A path that has no command in the task set is granted one. */
static bool
is_task_set_full(const struct task *t)
{
    const struct task *other;
    unsigned all = 0, own = 0;

    TAILQ_FOREACH(other, tasks_of(t->path), entry)
        if (other->command.lun == t->command.lun && other->admitted &&
            !other->ended) {
            all++;
            own += other->path == t->path;
        }
    return own > 0 && all >= site.capacity * site.hosts;
}

enum outcome
load_refusal(const struct task *t)
{
    if (t->command.op > OP_WRITE)
        return GOOD;
    if (task_suffers(t, REJECT))
        return TARGET_BUSY;
    return task_suffers(t, OVERLOAD) && is_task_set_full(t) ? TASK_SET_FULL
                                                            : GOOD;
}

bool
load_holds(const struct task *t)
{
    return site.transport == NVME && load_refusal(t) != GOOD;
}

static uint64_t
time_until_turn(const struct task *t)
{
    static uint64_t turns[HOSTS_MAX][LUNS];
    unsigned host = site.lun_qos ? 0 : t->path->host->index;
    uint64_t *turn = &turns[host][t->command.lun];

    *turn = MAX(now, *turn + SECOND / site.iops);
    return *turn - now;
}

uint64_t
load_delay(struct task *t)
{
    bool heavy = task_suffers(t, HEAVY) || task_suffers(t, OVERLOAD);
    uint64_t time = 0;

    if (t->command.op == OP_FLUSH && heavy)
        return site.slow_ms * MS;
    if (t->command.op > OP_WRITE)
        return 0;
    if ((heavy && t->command.op == OP_WRITE) ||
        (task_suffers(t, TAIL) && dice_by(&t->lot, site.tail_in) == 0))
        time += site.slow_ms * MS;
    if (task_suffers(t, THROTTLE))
        time += time_until_turn(t);
    return time;
}
