/* SPDX-License-Identifier: BSD-3-Clause */
/* Tells one silent path from a silent LUN.
 *
 * Linux chooses the path of each request, so soon every request and probe waits
 * on the silent one.  Only a read from each disk shows that another path works.
 */
#ifndef DETOUR_LUN_BLOCK_PATH_READS_H
#define DETOUR_LUN_BLOCK_PATH_READS_H

#include "lun/disk/sysfs.h"
#include "lun/lun.h"

struct block;

struct path_read {
    char disk[SYSFS_NAME_MAX];
    uint64_t sent_ms;
    struct job_call *call;
};

/* Those in flight.  Starts zeroed. */
struct path_reads {
    size_t n;
    struct path_read of[LUN_PATH_MAX];
};

/* path_reads_fini - abandon the reads in flight. */
void path_reads_fini(struct block *b);

#endif
