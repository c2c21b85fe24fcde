/* SPDX-License-Identifier: BSD-3-Clause */
/* Fails a path in its multipath device, but never the last usable one. */
#include "lun/block/disks/fail_path.h"

#include <errno.h>
#include <fcntl.h>

#include "common/clock.h"
#include "lun/block/base/map_job.h"
#include "lun/block/disks/disks_impl.h"

/* The job's argument, which owns the reference and the file. */
struct attempt {
    struct device *device;
    struct hostlock file;
    struct disk map;
    dev_t path;
    dev_t substitutes[LUN_PATH_MAX];
    size_t nsubstitutes;
};

static void
announce(int fd, dev_t path)
{
    struct flock byte = {.l_type = F_RDLCK, .l_start = (off_t)path, .l_len = 1};

    if (fd >= 0)
        (void)fcntl(fd, F_OFD_SETLK, &byte);
}

static bool
is_announced(int fd, dev_t path)
{
    struct flock byte = {.l_type = F_WRLCK, .l_start = (off_t)path, .l_len = 1};

    return fd >= 0 && fcntl(fd, F_OFD_GETLK, &byte) == 0 &&
           byte.l_type != F_UNLCK;
}

static bool
any_is_active(const struct dm_map *table, const dev_t *disks, size_t n)
{
    for (size_t i = 0; i < table->npaths; i++)
        for (size_t k = 0; k < n; k++)
            if (table->paths[i].dev == disks[k] && table->paths[i].active)
                return true;
    return false;
}

static int
try_to_fail(void *arg)
{
    struct attempt *a = arg;
    int fd = a->file.fds[0];
    dev_t remaining[LUN_PATH_MAX];
    size_t n = 0;
    struct dm_map table;

    announce(fd, a->path);
    disk_hold(&a->map, fd);
    for (size_t i = 0; i < a->nsubstitutes; i++)
        if (a->substitutes[i] != a->path &&
            !is_announced(fd, a->substitutes[i]))
            remaining[n++] = a->substitutes[i];

    int err = disk_query(&a->map, DISK_READ_MAP, &table);

    if (err)
        return err;
    if (!any_is_active(&table, remaining, n))
        return -EBUSY;
    return disk_command(&a->map, DISK_FAIL_PATH, a->path, 0);
}

static void
end_attempt(void *arg)
{
    struct attempt *a = arg;

    hostlock_close(&a->file);
    device_put(a->device);
}

int
block_fail_path(struct block *b, struct device *d, const char *disk,
                const struct block_slaves *substitutes)
{
    dev_t map = sysfs_multipath_of(disk);

    if (!map)
        return -EBUSY;

    struct attempt a = {.device = device_get(d),
                        .file = {{-1, -1}},
                        .map = disk_at(d, map),
                        .path = sysfs_dev(disk),
                        .nsubstitutes = substitutes->n};
    const struct job job = {try_to_fail, end_attempt, &a, sizeof a};

    for (size_t i = 0; i < substitutes->n; i++)
        a.substitutes[i] = sysfs_dev(substitutes->names[i]);
    if (b->disks->rundir) /* no LUN has an empty name */
        (void)hostlock_open(&a.file, b->disks->rundir, nullptr, "",
                            "@fail-path");
    return job_run(b->identity_jobs, &job, clock_ms() + MAP_JOB_PATIENT_MS);
}
