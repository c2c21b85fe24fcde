/* SPDX-License-Identifier: BSD-3-Clause */
/* Which part of the LUN a VM gets: all of it, a partition, or a range. */
#ifndef DETOUR_PLUGIN_VHOST_RANGE_H
#define DETOUR_PLUGIN_VHOST_RANGE_H

#include "plugin/route/router.h"
#include "plugin/vhost/vblk.h"

/* All zeroes: the whole LUN. */
struct range {
    unsigned partition; /* counted from 1; 0: use offset and size */
    uint64_t offset;    /* bytes */
    uint64_t size;      /* bytes; 0: up to the end, also when the LUN grows */
};

/* Reads from the LUN; 0 or -errno. */
typedef int range_read(void *buf, uint64_t offset, uint64_t count);

/* range_locate - set the offset, size, block size and write protection of d.
 * A partition is looked up in the LUN's GPT, or among the primary partitions of
 * its MBR.
 *
 * returns: NULL, or what is wrong */
const char *range_locate(const struct range *asked,
                         const struct router_lun *lun, range_read *read,
                         struct vblk_disk *d);

#endif
