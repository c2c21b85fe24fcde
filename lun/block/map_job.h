/* SPDX-License-Identifier: BSD-3-Clause */
/* A command for device mapper, as a job that is left behind if it hangs. */
#ifndef DETOUR_LUN_MAP_JOB_H
#define DETOUR_LUN_MAP_JOB_H

#include "lun/block/job.h"
#include "lun/disk/disk.h"

struct map_job {
    struct device *device; /* that to refers to, or NULL */
    struct disk to;
    dev_t path;        /* for DISK_FAIL_PATH */
    struct dm_map map; /* from DISK_READ_MAP */
    enum disk_command command;
};

/* map_job_run - run command in group, and wait for a fraction of a second.
 *
 * errors:  as job_run
 */
int map_job_run(struct job_group *group, struct map_job *j,
                enum disk_command command);

#endif
