/* SPDX-License-Identifier: BSD-3-Clause */
/* Which of the host's disks and directories need the SAN.  No disk is opened.
 *
 * root and the names of disks are as in disk.h. */
#ifndef DETOUR_CTL_SYSTEM_SAN_H
#define DETOUR_CTL_SYSTEM_SAN_H

#include <stdbool.h>

/* san_has_disk - does the disk rest on iSCSI, Fibre Channel, NVMe over Fabrics
 * or several paths of another kind? */
bool san_has_disk(const char *root, const char *name);

/* san_disk_under - the name of such a disk, or of detour's own, that holds the
 * file system of a directory, which need not exist yet.
 *
 * returns: a new string; NULL if there is none */
char *san_disk_under(const char *root, const char *directory);

/* san_is_in_memory - is that directory on no disk at all, but on a tmpfs? */
bool san_is_in_memory(const char *root, const char *directory);

/* Its arguments are the directory and the disk. */
#define SAN_STATE_RISK                                                         \
    "The state directory %s is on the SAN (%s). A failover must write there, " \
    "so VMs freeze when the paths fail."
#define SAN_STATE_ADVICE "Keep the system and statedir on local disks."

#endif
