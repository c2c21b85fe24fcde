/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs a command for device mapper on a thread that holds the device. */
#include "lun/block/base/map_job.h"

#include <errno.h>

#include "common/clock.h"

static int
work(void *arg)
{
    struct map_job *j = arg;

    return j->command == DISK_READ_MAP ? disk_query(&j->to, j->command, &j->map)
                                       : disk_command(&j->to, j->command, 0, 0);
}

static void
end(void *arg)
{
    device_put(((struct map_job *)arg)->device);
}

static struct job
prepare(struct map_job *j, enum disk_command command)
{
    j->command = command;
    if (j->device)
        device_get(j->device);
    return (struct job){work, end, j, sizeof *j};
}

int
map_job_run(struct job_group *group, struct map_job *j,
            enum disk_command command, unsigned ms)
{
    const struct job job = prepare(j, command);

    return job_run(group, &job, clock_ms() + ms);
}

int
map_job_start(struct job_group *group, struct map_job *j,
              enum disk_command command, struct job_call **call)
{
    const struct job job = prepare(j, command);

    return job_start(group, &job, call);
}

int
map_job_finish(struct job_call **call, struct map_job *j)
{
    struct job_call *c = *call;

    *call = NULL;
    return c ? job_finish(c, &(struct job){work, end, j, sizeof *j}) : -ENOENT;
}
