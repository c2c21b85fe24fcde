/* SPDX-License-Identifier: BSD-3-Clause */
/* Linux reads a LUN's cache and write protection when it finds a disk, and at a
 * rescan: sd_revalidate_disk(). */
#include "tests/sim/host.h"

bool
view_array_has_cache(void)
{
    return site.cache || hosts[0].faults[CACHE] > 0;
}

static bool
has_disks(struct host *h)
{
    EACH_PATH(p, h) {
        if (p->state != PATH_ABSENT)
            return true;
    }
    return false;
}

void
view_rescan(struct host *h)
{
    bool readonly = h->faults[PROTECT] > 0;

    h->view.disks_have_cache = view_array_has_cache();
    if (readonly != h->view.readonly)
        h->view.protection_changed = now;
    h->view.readonly = readonly;
}

void
view_repair(struct host *h)
{
    view_rescan(h);
    h->view.map_has_cache = view_array_has_cache();
}

void
view_add_disk(struct host *h)
{
    if (!h->has_map)
        view_repair(h);
    else if (!has_disks(h))
        view_rescan(h);
}

/* Linux 6.1 lacks the ioctls that read keys.  It also takes a table without
 * disks for "write through": dm_table_supports_flush(). */
bool
view_sends_flushes(struct host *h)
{
    if (site.transport == SCSI && !site.pr_ioctls && !has_disks(h))
        return false;
    return h->view.map_has_cache;
}
