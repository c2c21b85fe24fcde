/* SPDX-License-Identifier: BSD-3-Clause */
/* Tells one silent path from a silent LUN, and both from busy ones.
 *
 * Linux chooses the path of each request, so soon every request and probe waits
 * on the silent one.  Only a read from each disk shows that another path works.
 *
 * If all those reads are slow, the array is overloaded, and the reads of all hosts
 * could keep it so.  They then rest for several times as long as they took.
 */
#ifndef DETOUR_LUN_BLOCK_PATH_READS_H
#define DETOUR_LUN_BLOCK_PATH_READS_H

#include "lun/block/disks/life.h"
#include "lun/disk/sysfs.h"
#include "lun/lun.h"

#define PATH_READS_EACH 3 /* in flight on one disk */

struct block;

struct path_read {
    char disk[SYSFS_NAME_MAX];
    uint64_t sent_ms;
    /* It only looks for life, and is not compared with other paths. */
    bool extra;
    struct job_call *call;
};

/* Those in flight.  Starts zeroed. */
struct path_reads {
    size_t n;
    struct path_read of[PATH_READS_EACH * LUN_PATH_MAX];
    struct life lives[LUN_PATH_MAX];
    unsigned slow_in_a_row; /* of the reads that have succeeded */
    uint64_t slow_ms;       /* when the last of those ended */
    uint64_t rest_ms;       /* none is sent before then */
    bool owed;              /* reads were wanted during the rest */
};

/* path_reads_fini - abandon the reads in flight. */
void path_reads_fini(struct block *b);

#endif
