/* SPDX-License-Identifier: BSD-3-Clause */
/* STATEDIR/LUN@.reserved: this host has seen the LUN reserved.
 *
 * All processes of the host share the file.  Without it, a process that finds
 * no reservation treats the LUN as one that was never reserved. */
#ifndef DETOUR_LUN_RESERVE_FILE_H
#define DETOUR_LUN_RESERVE_FILE_H

#include "common/config/config.h"
#include "lun/keys/reserve_rule.h"

/* reserve_file_load - memory is empty if the file is missing or damaged.
 *
 * errors:  -errno: the file cannot be read now; memory is empty
 */
int reserve_file_load(const char *statedir, const char *lun,
                      struct reserve_memory *memory);

/* reserve_file_save - replace the file atomically; errors: -errno. */
int reserve_file_save(const char *statedir, const char *lun,
                      const struct reserve_memory *memory);

/* reserve_file_remove - errors: -errno; a missing file is no error. */
int reserve_file_remove(const char *statedir, const char *lun);

/* reserve_file_forget_others - remove the files of LUNs that c does not give to
 * this host.  If one of them is added again, it starts as never reserved. */
void reserve_file_forget_others(const struct config *c);

#endif
