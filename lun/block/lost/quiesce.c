/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks the target for its timers, and keeps the result. */
#include "lun/block/lost/quiesce.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"
#include "lun/block/disks/disks.h"
#include "lun/disk/disk.h"
#include "lun/error.h"
#include "lun/keys/notice.h"

/* With traffic based keep alive; otherwise two would do. */
constexpr unsigned KEEP_ALIVE_TIMEOUTS = 3;

static uint64_t
time_of(uint64_t kato_ms, uint64_t cqt_ms)
{
    return kato_ms == CLOCK_NEVER ? CLOCK_NEVER
                                  : KEEP_ALIVE_TIMEOUTS * kato_ms + cqt_ms;
}

int
quiesce_init(struct quiesce *q, struct block *b)
{
    const char *statedir = b->opt->statedir;

    q->unknown_cqt_ms = b->opt->quiesce_time_ms;
    q->statedir = statedir ? strdup(statedir) : nullptr;
    q->jobs = job_group_create(1);
    if (b->holds_writes || !b->drains)
        q->by_target_ms =
            notice_read(statedir, b->name, NOTICE_QUIESCE, b->host_number);
    b->on_nvme = q->by_target_ms != 0;
    return q->jobs && (q->statedir || !statedir) ? 0 : -ENOMEM;
}

struct question {
    struct block *b;       /* a reference */
    struct device *device; /* likewise */
    const struct quiesce *q;
    uint64_t kato_ms;
    uint64_t answer_ms;
};

void
quiesce_fini(struct quiesce *q)
{
    struct question ignored;

    if (q->question)
        job_finish(q->question,
                   &(struct job){.arg = &ignored, .size = sizeof ignored});
    job_group_destroy(q->jobs);
    free(q->statedir);
}

void
quiesce_follow(struct quiesce *q, uint64_t kato_ms, uint16_t controllers)
{
    if (kato_ms)
        q->kato_ms = kato_ms;
    q->controllers = controllers;
}

uint64_t
quiesce_ms(const struct quiesce *q)
{
    uint64_t kato_ms = q->kato_ms, by_target_ms = q->by_target_ms;

    if (q->asked || !kato_ms)
        return MAX(by_target_ms, time_of(kato_ms, 0));
    return MAX(by_target_ms, time_of(kato_ms, q->unknown_cqt_ms));
}

/* Any of the controllers may answer, so a longer timeout in sysfs still counts.  So
 * does sysfs alone if the target refuses the question. */
static int
ask(void *arg)
{
    struct question *a = arg;
    struct block_slaves disks = block_disks_of(a->device);
    SCOPED_DISK disk = disk_at(a->device, 0);
    struct nvme_timers t = {};
    int err = disks.n > 0 ? 0 : -ENOLINK;

    if (!err && !a->device->nvme)
        err = disk_open(&disk, disks.names[0], O_RDONLY);
    if (!err)
        err = disk_query(&disk, DISK_TIMERS, &t);
    if (err && lun_error_class(err) == LUN_CLASS_PATH && err != -EIO)
        return err;
    a->answer_ms =
        time_of(MAX(a->kato_ms, t.kato_ms), t.cqt_ms ?: a->q->unknown_cqt_ms);
    if (a->answer_ms != a->q->by_target_ms)
        notice_post(a->q->statedir, a->b->name, NOTICE_QUIESCE,
                    a->b->host_number, a->answer_ms);
    return 0;
}

static void
end(void *arg)
{
    struct question *a = arg;

    device_put(a->device);
    block_put(a->b);
}

void
quiesce_tend(struct quiesce *q, struct block *b)
{
    struct question a = {.q = q, .kato_ms = q->kato_ms};
    const struct job j = {ask, end, &a, sizeof a};

    if (q->question && job_wait(q->jobs, &q->question, 1, 0) == 0) {
        if (job_finish(q->question, &j) == 0) {
            q->by_target_ms = a.answer_ms;
            q->asked = q->asking;
        }
        q->question = nullptr;
        return;
    }
    if (q->question || !q->controllers || q->controllers == q->asked)
        return;
    a.device = block_device(b);
    if (!a.device)
        return;
    a.b = block_get(b);
    q->asking = q->controllers;
    if (job_start(q->jobs, &j, &q->question) < 0)
        q->question = nullptr;
}
