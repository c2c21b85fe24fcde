/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs ledger_check as a job. */
#include "lun/block/lost/state_check.h"

#include "common/clock.h"
#include "lun/keys/ledger.h"

constexpr unsigned MOMENT_MS = 50;
constexpr unsigned RECENT_MS = 1000;

static int
test(void *arg)
{
    const struct block *b = *(struct block **)arg;

    return ledger_check(
        &(struct lun_options){.name = b->name, .statedir = b->statedir});
}

static void
end(void *arg)
{
    block_put(*(struct block **)arg);
}

static int
finish(struct state_check *c)
{
    struct block *b = nullptr;
    int err =
        job_finish(c->call, &(struct job){.arg = &b, .size = sizeof(void *)});

    c->call = nullptr;
    return err;
}

bool
state_check_passes(struct block *b, struct state_check *c)
{
    const struct job j = {test, end, &b, sizeof(void *)};

    if (!c->call && c->ended_ms && clock_ms() < c->ended_ms + RECENT_MS)
        return c->passed;
    if (!c->call) {
        block_get(b);
        if (job_start(b->state_jobs, &j, &c->call) < 0) {
            c->call = nullptr;
            return job_group_stuck(b->state_jobs) == 0;
        }
    }
    if (job_wait(b->state_jobs, &c->call, 1, clock_ms() + MOMENT_MS) != 0)
        return false;
    c->passed = finish(c) == 0;
    c->ended_ms = clock_ms();
    return c->passed;
}

void
state_check_end(struct state_check *c)
{
    if (c->call)
        (void)finish(c);
}
