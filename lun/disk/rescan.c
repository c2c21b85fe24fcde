/* SPDX-License-Identifier: BSD-3-Clause */
/* Makes the kernel and multipathd take up the size of a LUN that has grown. */
#include "lun/disk/rescan.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/scoped.h"
#include "lun/disk/dm.h"
#include "lun/disk/multipathd.h"
#include "lun/disk/sysfs.h"

#define RESIZE_MS 30000

/* Only a SCSI disk has this attribute.  The write returns after the rescan. */
static int
rescan_path(const char *name, char *why, size_t len)
{
    char path[PATH_MAX];
    SCOPED_FD fd = -1;
    int err;

    snprintf(path, sizeof path, "%s/class/block/%s/device/rescan", sysfs_root,
             name);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0 ? errno == ENOENT : write(fd, "1", 1) == 1)
        return 0;
    err = -errno;
    snprintf(why, len, "cannot rescan %s: %s", name, strerror(-err));
    return err;
}

/* A rescan can hang for minutes on a path that multipath has given up. */
static int
rescan_paths(const char *name, char paths[][SYSFS_NAME_MAX], size_t n,
             char *why, size_t len)
{
    struct dm_map map;
    const char *failed = NULL, *good = NULL;
    int err = 0;

    if (dm_read(sysfs_dev(name), &map) < 0)
        map.npaths = 0;
    for (size_t i = 0; i < n && !err; i++) {
        if (dm_has_failed(&map, sysfs_dev(paths[i]))) {
            failed = paths[i];
        } else {
            good = paths[i];
            err = rescan_path(good, why, len);
        }
    }
    if (err || !failed || !good ||
        sysfs_read_number(failed, "size") == sysfs_read_number(good, "size"))
        return err;
    snprintf(why, len, "path %s has failed: restore or remove it first",
             failed);
    return -ERANGE;
}

/* Returns negative if multipathd has not replied. */
static int
ask_to_resize(const char *name)
{
    char command[sizeof "resize map " + SYSFS_NAME_MAX];
    struct multipathd m;
    int result;

    snprintf(command, sizeof command, "resize map %s", name);
    multipathd_init(&m, NULL);
    result = multipathd_ask(&m, command, clock_ms() + RESIZE_MS);
    if (result == 0)
        result = multipathd_wait(&m);
    multipathd_fini(&m);
    return result;
}

/* Older versions of multipathd take the first path's size, even a smaller one:
 * cli_resize in multipathd/cli_handlers.c. */
int
rescan_disk(const char *name, char *why, size_t len)
{
    char paths[LUN_PATH_MAX][SYSFS_NAME_MAX];
    uint64_t had = sysfs_read_number(name, "size"), sectors = had;
    size_t n = sysfs_slaves(name, paths, LUN_PATH_MAX);
    int err;

    if (!sysfs_is_multipath(name))
        return rescan_path(name, why, len);
    if (n > LUN_PATH_MAX) {
        snprintf(why, len, "%s has more than %d paths", name, LUN_PATH_MAX);
        return -E2BIG;
    }
    if ((err = rescan_paths(name, paths, n, why, len)) < 0)
        return err;
    for (size_t i = 0; i < n; i++) {
        sectors = sysfs_read_number(paths[i], "size");
        if (sectors < had || sectors != sysfs_read_number(paths[0], "size")) {
            snprintf(why, len, "path %s reports %s", paths[i],
                     sectors < had ? "a smaller size than before"
                                   : "another size than the first path");
            return -ERANGE;
        }
    }
    if (sectors == had)
        return 0;
    err = ask_to_resize(name);
    if (sysfs_read_number(name, "size") >= sectors)
        return 0;
    snprintf(why, len, "multipathd has not resized %s: %s", name,
             err < 0 ? strerror(-err) : "see its log");
    return -EIO;
}
