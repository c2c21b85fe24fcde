/* SPDX-License-Identifier: BSD-3-Clause */
/* A command for device mapper, as a job that is left behind if it hangs. */
#ifndef DETOUR_LUN_MAP_JOB_H
#define DETOUR_LUN_MAP_JOB_H

#include "lun/block/base/job.h"
#include "lun/disk/disk.h"

/* How long a command is waited for: if it will be repeated anyway, and if all I/O
 * stops without its answer.  On a busy host the first may never be enough. */
#define MAP_JOB_MS         200
#define MAP_JOB_PATIENT_MS 3000

struct map_job {
    struct device *device; /* that to refers to, or NULL */
    struct disk to;
    struct dm_map map; /* from DISK_READ_MAP */
    enum disk_command command;
};

/* map_job_run - run command in group, and wait for it for ms.
 *
 * errors:  as job_run
 */
int map_job_run(struct job_group *group, struct map_job *j,
                enum disk_command command, unsigned ms);

/* map_job_start, map_job_finish - as job_start and job_finish.  The latter sets
 * *call to NULL, and returns -ENOENT if it was NULL. */
int map_job_start(struct job_group *group, struct map_job *j,
                  enum disk_command command, struct job_call **call);
int map_job_finish(struct job_call **call, struct map_job *j);

#endif
