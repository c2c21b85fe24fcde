/* SPDX-License-Identifier: BSD-3-Clause */
/* How many paths a kernel device should have.
 *
 * Linux removes a failed path after dev_loss_tmo or ctrl_loss_tmo, and a host
 * that boots with a dead fabric never has it.  So the largest number of paths
 * that have worked at once is kept in STATEDIR/LUN@.paths, for all processes of
 * the host.  Only the administrator lowers it. */
#ifndef DETOUR_LUN_PATHS_PATH_COUNT_H
#define DETOUR_LUN_PATHS_PATH_COUNT_H

#include <stdatomic.h>

#include "lun/lun.h"

/* All zero: nothing is known. */
struct path_count {
    atomic_uint expected; /* any thread may read it */
    unsigned stored;      /* what the file said last */
};

/* path_count_update - raise the count to the paths that work, or take over a
 * count that another process has stored.
 *
 * May block on the state directory, but not while all paths are down.  If that
 * refuses a write, the count lasts until the process exits.
 */
void path_count_update(struct path_count *c, const char *statedir,
                       const char *lun, const struct lun_status *st);

/* path_count_store - the LUN with identity id has count paths from now on.
 *
 * errors:  -errno
 */
int path_count_store(const char *statedir, const char *lun, const char *id,
                     unsigned count);

#endif
