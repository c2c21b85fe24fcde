/* SPDX-License-Identifier: BSD-3-Clause */
/* A kernel's own copy of the LUN's properties, which can be out of date. */
#ifndef DETOUR_TESTS_SIM_SAN_VIEW_H
#define DETOUR_TESTS_SIM_SAN_VIEW_H

#include "tests/sim/base.h"

struct host;

struct view {
    bool map_has_cache, disks_have_cache;
    bool readonly;
    uint64_t protection_changed; /* when readonly did */
    unsigned uevents;            /* since the boot */
};

/* view_array_has_cache - the truth, at this moment. */
bool view_array_has_cache(void);

/* view_add_disk - a disk or controller of the host is about to appear. */
void view_add_disk(struct host *h);

/* view_rescan - the disks read their properties again.  A dm-multipath device
 * takes over their write protection, but not their cache. */
void view_rescan(struct host *h);

/* view_repair - an administrator brings all of the host's view up to date. */
void view_repair(struct host *h);

/* view_sends_flushes - does the multipath device pass on flushes and FUA? */
bool view_sends_flushes(struct host *h);

#endif
