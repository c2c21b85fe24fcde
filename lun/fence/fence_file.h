/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@.fenced: the last fence that a process of this host completed.
 *
 * Without it, the next process to fence the same host would find no key and
 * reset the LUN.  That is also all that a missing or damaged file costs.
 *
 * RUNDIR/LUN@.fencing-HOST: a process has preempted that host, and has not seen its
 * writes end.  The proxy reports this to detourctl gone, which would otherwise take
 * a host without a key for fenced. */
#ifndef DETOUR_LUN_FENCE_FILE_H
#define DETOUR_LUN_FENCE_FILE_H

#include "lun/fence/fence.h"

/* A result expires, because PRGENERATION may restart and come round again.  A
 * proxy reads the keys once a second. */
#define FENCE_FILE_MS 3000

/* fence_file_save - replace the file.  Does nothing if rundir is NULL. */
void fence_file_save(const char *rundir, const char *lun,
                     const struct fence_result *r);

/* fence_file_load - returns: host 0 if there is no result, or it has expired */
struct fence_result fence_file_load(const char *rundir, const char *lun);

/* fence_file_begin - a key of host is about to be preempted.
 * fence_file_end - a fence of host has completed. */
void fence_file_begin(const char *rundir, const char *lun, unsigned host);
void fence_file_end(const char *rundir, const char *lun, unsigned host);

/* fence_file_unfinished_ms - returns: the age of that preempt; CLOCK_NEVER if there
 * is none, or it is older than any abort */
uint64_t fence_file_unfinished_ms(const char *rundir, const char *lun,
                                  unsigned host);

#endif
