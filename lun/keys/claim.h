/* SPDX-License-Identifier: BSD-3-Clause */
/* Which [lun] section of this host holds the registration on a LUN.
 *
 * The kernel has one nexus for each path, so a host has one key on a LUN.  Two
 * sections on volumes of one LUN would replace each other's key without end. */
#ifndef DETOUR_LUN_CLAIM_H
#define DETOUR_LUN_CLAIM_H

#define CLAIM_NAME_MAX 64 /* with the final NUL */

/* claim_take - claim the LUN wwid for the section name, through a lock on
 * RUNDIR/@WWID.claim.  All processes of one section share the claim.
 *
 * returns: a descriptor; the claim lasts until it is closed
 * errors:  -EEXIST: another section has it, and owner is its name;
 *          -EAGAIN: another process is taking it just now; -errno
 */
int claim_take(const char *rundir, const char *wwid, const char *name,
               char owner[CLAIM_NAME_MAX]);

#endif
