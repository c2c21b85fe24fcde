/* SPDX-License-Identifier: BSD-3-Clause */
/* Which part of the LUN a VM gets: all of it, a partition, or a range. */
#ifndef DETOUR_PLUGIN_VHOST_RANGE_H
#define DETOUR_PLUGIN_VHOST_RANGE_H

#include "plugin/route/router.h"

#define RANGE_UUID_MAX 36

/* All zeroes: the whole LUN. */
struct range {
    char uuid[RANGE_UUID_MAX + 1]; /* of a partition, in lower case; or "" */
    unsigned partition;            /* counted from 1; or 0 */
    uint64_t offset;               /* bytes */
    uint64_t size; /* bytes; 0: up to the end, also when the LUN grows */
};

/* What a VM was given.  The next plugin reads it, so the layout must stay. */
struct range_grant {
    int64_t pid; /* of the VM's process */
    char lun[128];
    uint64_t ends_with_lun; /* 1: it has neither a size nor a partition */
    uint64_t offset, size; /* bytes; size 0: nothing */
};

/* range_is_partition - is r looked up in the partition table? */
bool range_is_partition(const struct range *r);

/* range_continues - may a running VM that had before go on with now? */
bool range_continues(const struct range_grant *before,
                     const struct range_grant *now);

/* Reads from the LUN; 0 or -errno. */
typedef int range_read(void *buf, uint64_t offset, uint64_t count);

/* range_locate - set the offset and size of r, and a partition's number.
 * A partition is looked up in the LUN's GPT, or among the primary partitions of
 * its MBR.
 *
 * returns: NULL, or what is wrong */
const char *range_locate(struct range *r, const struct router_lun *lun,
                         range_read *read);

#endif
