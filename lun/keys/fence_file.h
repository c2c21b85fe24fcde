/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@.fenced: the last fence that a process of this host completed.
 *
 * Without it, the next process to fence the same host would find no key and
 * reset the LUN.  That is also all that a missing or damaged file costs. */
#ifndef DETOUR_LUN_FENCE_FILE_H
#define DETOUR_LUN_FENCE_FILE_H

#include "lun/keys/fence.h"

/* A result expires, because PRGENERATION may restart and come round again.  A
 * proxy reads the keys once a second. */
#define FENCE_FILE_MS 3000

/* fence_file_save - replace the file.  Does nothing if rundir is NULL. */
void fence_file_save(const char *rundir, const char *lun,
                     const struct fence_result *r);

/* fence_file_load - returns: host 0 if there is no result, or it has expired */
struct fence_result fence_file_load(const char *rundir, const char *lun);

#endif
