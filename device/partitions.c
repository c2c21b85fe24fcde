/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads a partition table with libblkid, and passes its changes to the kernel. */
#include "device/partitions.h"

#include <blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/blkpg.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "common/scoped.h"
#include "device/driver.h"

/* Like the kernel's scan, this cuts a partition off at the end of the disk, and
 * an extended one after its boot record. */
static struct blkpg_partition
describe(blkid_probe probe, blkid_partition p)
{
    long long start = blkid_partition_get_start(p) * 512;
    long long length = blkid_partition_is_extended(p)
                           ? MAX(blkid_probe_get_sectorsize(probe), 1024)
                           : blkid_partition_get_size(p) * 512;

    return (struct blkpg_partition){
        .start = start,
        .length = MIN(length, blkid_probe_get_size(probe) - start)};
}

static int
read_table(int fd, struct blkpg_partition table[PARTITIONS_MAX])
{
    char gpt[] = "gpt", dos[] = "dos", *types[] = {gpt, dos, NULL};
    blkid_probe probe = blkid_new_probe();
    blkid_partlist list = NULL;
    int result = -1; /* 1: there is no table */

    if (probe && blkid_probe_set_device(probe, fd, 0, 0) == 0) {
        blkid_probe_enable_superblocks(probe, false);
        blkid_probe_enable_partitions(probe, true);
        blkid_probe_filter_partitions_type(probe, BLKID_FLTR_ONLYIN, types);
        result = blkid_do_fullprobe(probe);
    }
    if (result == 0)
        list = blkid_probe_get_partitions(probe);
    for (int i = 1; list && i < PARTITIONS_MAX; i++) {
        blkid_partition p = blkid_partlist_get_partition_by_partno(list, i);

        if (p)
            table[i] = describe(probe, p);
    }
    blkid_free_probe(probe);
    return list || result == 1 ? 0 : -EIO;
}

/* 0 if the kernel has no such partition. */
static long long
kernel_bytes(int n, int partition, const char *attribute)
{
    char file[64], sectors[32];

    snprintf(file, sizeof file, "%s%dp%d/%s", driver_ublk.disk, n, partition,
             attribute);
    return driver_read(&driver_ublk, n, file, sectors, sizeof sectors)
               ? strtoll(sectors, NULL, 10) * 512
               : 0;
}

/* EBUSY: it is in use, exists already, or overlaps another one. */
static int
change(int fd, int op, struct blkpg_partition *p)
{
    struct blkpg_ioctl_arg arg = {.op = op, .datalen = sizeof *p, .data = p};

    return ioctl(fd, BLKPG, &arg) < 0 && errno != EBUSY ? -errno : 0;
}

int
partitions_update(int n)
{
    struct blkpg_partition table[PARTITIONS_MAX] = {0};
    SCOPED_FD fd = -1;
    char node[32];
    int e;

    snprintf(node, sizeof node, "/dev/%s%d", driver_ublk.disk, n);
    fd = open(node, O_RDONLY | O_CLOEXEC);
    /* Another host may have changed the table since it was cached here. */
    if (fd < 0 || ioctl(fd, BLKFLSBUF, 0) < 0)
        return -errno;
    e = read_table(fd, table);
    for (int i = 1; i < PARTITIONS_MAX && e == 0; i++) {
        table[i].pno = i;
        if (kernel_bytes(n, i, "start") != table[i].start ||
            kernel_bytes(n, i, "size") != table[i].length)
            change(fd, BLKPG_DEL_PARTITION, &table[i]);
    }
    for (int i = 1; i < PARTITIONS_MAX && e == 0; i++)
        if (table[i].length > 0)
            e = change(fd, BLKPG_ADD_PARTITION, &table[i]);
    return e;
}
