/* SPDX-License-Identifier: BSD-3-Clause */
/* Pauses that this host causes itself, for all of its processes and LUNs.
 *
 * Closing a connection stops its session until the login.  A LUN RESET stops every
 * disk of the sender's SCSI host, which is one iSCSI session or one HBA port
 * (scsi_ioctl_reset()).  The other LUNs would take that for a fault.
 *
 * The process that causes a pause locks one byte of RUNDIR/@@pause.lock, whose offset
 * is the number of the SCSI host.  The lock ends with the process.  It only delays
 * reactions, so a pause that cannot be announced costs at most a failover.
 *
 * threads: any
 */
#ifndef DETOUR_LUN_BLOCK_PAUSE_H
#define DETOUR_LUN_BLOCK_PAUSE_H

#include "common/file/hostlock.h"

/* pause_open - the file, for pause_stops; until hostlock_close.  rundir may be NULL.
 * pause_begin - the same, and announce a pause of the disk's SCSI host until then. */
struct hostlock pause_open(const char *rundir);
struct hostlock pause_begin(const char *rundir, const char *disk);

/* pause_stops - does a pause stop this disk?
 * pause_stops_any - or any disk of the host?  This takes one system call. */
bool pause_stops(const struct hostlock *file, const char *disk);
bool pause_stops_any(const struct hostlock *file);

#endif
