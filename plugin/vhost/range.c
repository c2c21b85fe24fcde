/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds a VM's part of the LUN. */
#include "plugin/vhost/range.h"

#include <blkid.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/range.h"

#define TABLE_MAX (1U << 20) /* bytes at either end of the LUN */

/* libblkid wants a file, and the LUN may be reachable only through a peer.  So
 * it gets a sparse copy.  returns: the descriptor, or -errno */
static int
copy_ends(const struct router_lun *lun, range_read *read)
{
    size_t count = lun->size < TABLE_MAX ? lun->size : TABLE_MAX;
    const uint64_t offsets[] = {0, lun->size - count};
    int fd = memfd_create("detour-partitions", MFD_CLOEXEC), e = 0;
    void *buf = malloc(count);

    if (fd < 0 || !buf || ftruncate(fd, (off_t)lun->size) < 0)
        e = -errno;
    for (size_t i = 0; i < 2 && e == 0; i++) {
        e = read(buf, offsets[i], count);
        if (e == 0 &&
            pwrite(fd, buf, count, (off_t)offsets[i]) != (ssize_t)count)
            e = -ENOMEM;
    }
    free(buf);
    if (e < 0 && fd >= 0)
        close(fd);
    return e < 0 ? e : fd;
}

/* Only the top table counts: a VM can write another one into its partition. */
static bool
matches(blkid_partlist list, blkid_partition p, const struct range *r)
{
    const char *uuid = blkid_partition_get_uuid(p);

    return blkid_partition_is_primary(p) &&
           blkid_partition_get_table(p) == blkid_partlist_get_table(list) &&
           blkid_partition_get_size(p) > 0 &&
           (*r->uuid ? uuid && strcasecmp(uuid, r->uuid) == 0
                     : blkid_partition_get_partno(p) == (int)r->partition);
}

/* returns: how many match */
static int
find_partition(int fd, uint32_t block_size, struct range *r)
{
    blkid_probe probe = blkid_new_probe();
    blkid_partlist list = NULL;
    int found = 0;

    if (probe && blkid_probe_set_device(probe, fd, 0, 0) == 0 &&
        blkid_probe_set_sectorsize(probe, block_size) == 0)
        list = blkid_probe_get_partitions(probe);
    for (int i = 0; list && i < blkid_partlist_numof_partitions(list); i++) {
        blkid_partition p = blkid_partlist_get_partition(list, i);

        if (!matches(list, p, r))
            continue;
        found++;
        r->partition = (unsigned)blkid_partition_get_partno(p);
        /* libblkid always counts in units of 512 bytes */
        r->offset = (uint64_t)blkid_partition_get_start(p) * 512;
        r->size = (uint64_t)blkid_partition_get_size(p) * 512;
    }
    blkid_free_probe(probe);
    return found;
}

bool
range_is_partition(const struct range *r)
{
    return r->partition || *r->uuid;
}

bool
range_continues(const struct range_grant *before, const struct range_grant *now)
{
    return strncmp(before->lun, now->lun, sizeof now->lun) == 0 &&
           before->offset == now->offset && before->size <= now->size;
}

const char *
range_locate(struct range *r, const struct router_lun *lun, range_read *read)
{
    if (range_is_partition(r)) {
        int fd = copy_ends(lun, read), found;

        if (fd < 0)
            return "the partition table cannot be read";
        found = find_partition(fd, lun->block_size, r);
        close(fd);
        if (found != 1)
            return found ? "several partitions have this PARTUUID"
                         : "the LUN has no such GPT or primary partition";
    }
    if (r->offset >= lun->size || !range_fits(r->offset, r->size, lun->size))
        return "the range goes beyond the end of the LUN";
    if (r->offset % lun->block_size || r->size % lun->block_size)
        return "offset and size must be multiples of the LUN's block size";
    if (!r->size)
        r->size = lun->size - r->offset;
    return NULL;
}
