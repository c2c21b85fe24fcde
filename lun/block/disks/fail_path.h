/* SPDX-License-Identifier: BSD-3-Clause */
/* Fails a path in its multipath device, but never the last usable one.
 *
 * Each process of a host decides by itself, from an earlier reading of the table.
 * Two of them could each fail the path that the other relies on.  So a process
 *
 *   1. announces its path, by a shared lock on one byte of RUNDIR/@@fail-path.lock.
 *      The offset is the disk's device number.
 *   2. discards the substitutes that are announced.
 *   3. reads the table, and fails its path only if a remaining substitute is active.
 *
 * An announcement lasts until the command has completed, even in a job that was
 * left behind or in the helper of a killed process.  So of two rivals, the later one
 * sees either the announcement or the failed path.  Both may give way.
 *
 * No process waits for another.  A frozen one only keeps its own path from counting
 * as a substitute.  If the file cannot be opened, only step 3 applies.
 *
 * threads: any, without block.lock
 */
#ifndef DETOUR_LUN_BLOCK_FAIL_PATH_H
#define DETOUR_LUN_BLOCK_FAIL_PATH_H

#include "lun/block/base/base.h"

/* block_fail_path - fail the disk with this kernel name, which is below d.
 *
 * substitutes: the disks that the caller trusts to carry the I/O.  The list may
 * include the disk itself, and disks of other multipath devices.
 *
 * errors:  -EBUSY no substitute is left, or no multipath device has the disk;
 *          those of dm_read, dm_fail_path and job_run, after MAP_JOB_PATIENT_MS
 */
int block_fail_path(struct block *b, struct device *d, const char *disk,
                    const struct block_slaves *substitutes);

#endif
