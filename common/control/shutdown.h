/* SPDX-License-Identifier: BSD-3-Clause */
/* How far this host's shutdown is, as detour-down.service records it. */
#ifndef DETOUR_COMMON_SHUTDOWN_H
#define DETOUR_COMMON_SHUTDOWN_H

enum shutdown_phase {
    SHUTDOWN_NONE,
    SHUTDOWN_VMS,      /* units that may run VMs are stopping */
    SHUTDOWN_SERVICES, /* they are gone */
};

/* shutdown_phase - reads the directory RUNDIR-down, which holds the file "vms"
 * during SHUTDOWN_VMS.  Only root can create it, unlike files in rundir.
 *
 * threads: any
 */
enum shutdown_phase shutdown_phase(const char *rundir);

#endif
