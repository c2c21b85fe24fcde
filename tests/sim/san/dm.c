/* SPDX-License-Identifier: BSD-3-Clause */
/* /dev/mapper/control: multipath_status() and multipath_message() in
 * drivers/md/dm-mpath.c. */
#include <linux/dm-ioctl.h>
#include <sys/ioctl.h>

#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"

static bool
is_in_group(const struct path *p, bool optimized)
{
    return p->state != PATH_ABSENT && array_is_optimized(p) == optimized;
}

static void
print_status(char *at, struct host *h, unsigned lun)
{
    unsigned sizes[2] = {0};
    bool uses_optimized = false;

    EACH_PATH(p, h) {
        sizes[array_is_optimized(p)] += p->state != PATH_ABSENT;
        uses_optimized |= is_in_group(p, true) && !p->in_map[lun].failed;
    }
    at += sprintf(at, "2 0 0 0 %d 1", (sizes[0] > 0) + (sizes[1] > 0));
    for (int optimized = 1; optimized >= 0; optimized--) {
        if (sizes[optimized])
            at += sprintf(at, " %c 0 %u 0",
                          optimized == uses_optimized ? 'A' : 'E',
                          sizes[optimized]);
        EACH_PATH(p, h) {
            if (is_in_group(p, optimized))
                at += sprintf(at, " 8:%u %c %u", minor(path_dev(p, lun)),
                              p->in_map[lun].failed ? 'F' : 'A',
                              p->in_map[lun].failures);
        }
    }
}

int
dm_ioctl(struct file *control UNUSED, unsigned long request, void *arg)
{
    struct dm_ioctl *io = arg;
    void *data = (char *)arg + io->data_start;
    struct dm_target_spec *target = data;
    unsigned lun = minor(io->dev), disk;

    if (major(io->dev) != MAP_MAJOR)
        return fail_with(ENXIO);
    if (request == DM_TARGET_MSG) {
        if (sscanf(((struct dm_target_msg *)data)->message, "fail_path 8:%u",
                   &disk) == 1)
            multipath_set(node_of_disk(disk).path, lun, true);
        return 0;
    }
    io->target_count = 1;
    sprintf(io->name, "mpath%c", 'a' + lun);
    strcpy(target->target_type, "multipath");
    if (io->flags & DM_STATUS_TABLE_FLAG)
        strcpy((char *)(target + 1), "0 0");
    else
        print_status((char *)(target + 1), current->host, lun);
    return 0;
}
