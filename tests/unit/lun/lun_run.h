/* SPDX-License-Identifier: BSD-3-Clause */
/* One request at a time, for tests that need no more. */
#ifndef DETOUR_TESTS_LUN_RUN_H
#define DETOUR_TESTS_LUN_RUN_H

#include "lun/lun.h"

/* lun_run - one request, start to end, on a queue with nothing under way.
 *
 * Waits for io until deadline_ms or an interrupt; then abandons it.
 *
 * returns: true: it finished, io->error tells and io is the caller's;
 *          false: it was abandoned, io is gone
 */
static inline bool
lun_run(struct lun_queue *q, struct lun_io *io, uint64_t deadline_ms)
{
    struct lun_io *done;

    lun_submit(q, io);
    if (lun_reap(q, &done, 1, deadline_ms) == 1)
        return true;
    lun_abandon(io);
    return false;
}

#endif
