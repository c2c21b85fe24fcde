/* SPDX-License-Identifier: BSD-3-Clause */
/* STATEDIR/LUN@PROCESS.BOOT_ID.boot: an empty file that exists while a process
 * may have writes in the array.  One of an earlier boot shows that the host did
 * not shut down cleanly, even if that process never starts again. */
#ifndef DETOUR_LUN_BOOT_MARK_H
#define DETOUR_LUN_BOOT_MARK_H

#include <stdbool.h>

/* boot_mark_set - the mark is on disk when this returns; a failure is logged. */
void boot_mark_set(const char *statedir, const char *lun, const char *process);

/* boot_mark_is_set - has a process of this name set it since the boot? */
bool boot_mark_is_set(const char *statedir, const char *lun,
                      const char *process);

/* boot_mark_clear - the process ends, and all its writes have ended. */
void boot_mark_clear(const char *statedir, const char *lun,
                     const char *process);

/* boot_mark_any_old - has an earlier boot left a mark?  Also true if statedir
 * cannot be read. */
bool boot_mark_any_old(const char *statedir, const char *lun);

/* boot_mark_any - the same for any boot, including this one. */
bool boot_mark_any(const char *statedir, const char *lun);

/* boot_mark_each_old - call f for each mark of an earlier boot.
 * boot_mark_each_current - the same for this boot.
 *
 * errors:  -errno, or the first result of f that is not 0 */
int boot_mark_each_old(const char *statedir, const char *lun,
                       int (*f)(void *opaque, const char *process),
                       void *opaque);
int boot_mark_each_current(const char *statedir, const char *lun,
                           int (*f)(void *opaque, const char *process),
                           void *opaque);

/* boot_mark_clear_old - the keys that process had in earlier boots are fenced;
 * NULL: those of all processes. */
void boot_mark_clear_old(const char *statedir, const char *lun,
                         const char *process);

#endif
