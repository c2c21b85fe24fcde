/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs a command for device mapper on a thread that holds the device. */
#include "lun/block/map_job.h"

#include "common/clock.h"

#define WAIT_MS 200

static int
work(void *arg)
{
    struct map_job *j = arg;

    return j->command == DISK_READ_MAP
               ? disk_query(&j->to, j->command, &j->map)
               : disk_command(&j->to, j->command, j->path, 0);
}

static void
end(void *arg)
{
    device_put(((struct map_job *)arg)->device);
}

int
map_job_run(struct job_group *group, struct map_job *j,
            enum disk_command command)
{
    const struct job job = {work, end, j, sizeof *j};

    j->command = command;
    if (j->device)
        device_get(j->device);
    return job_run(group, &job, clock_ms() + WAIT_MS);
}
