/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@.pending: for each plugin, when its oldest write began that may still
 * reach the LUN.
 *
 * The proxy reports this to detourctl gone, because that write may be a killed VM's.
 * Plugins keep their slots up to date in shared memory.  The proxy therefore waits
 * for no plugin, and also learns of one that is frozen or has crashed.
 *
 * A missing file or slot is no evidence, because the run directory can be emptied.
 * Whoever creates the file enters PENDING_UNKNOWN for each plugin that has a boot
 * mark.  A plugin that runs then moves to the new file. */
#ifndef DETOUR_LUN_PENDING_H
#define DETOUR_LUN_PENDING_H

#include <stddef.h>
#include <stdint.h>

#include "common/config/config.h"

/* With the final NUL.  A longer name is cut off. */
constexpr size_t PENDING_NAME_MAX = 48;

/* In place of a time.  Both are older than any question. */
constexpr uint64_t PENDING_UNKNOWN = 1;
constexpr uint64_t PENDING_STOPPED = 2; /* no plugin has run since it was set */

/* Only the holder of the lock on the client's state file writes it. */
struct pending_slot {
    _Atomic uint64_t id;       /* of the client; 0: the slot is free */
    _Atomic uint64_t since_ms; /* of clock_real_ms; 0: there is no such write */
    char client[PENDING_NAME_MAX];
};

struct pending {
    struct pending_slot *slots; /* nullptr: not open */
    struct pending_slot *own;   /* with what a predecessor has left */
    uint64_t inode;
};

/* pending_open - find the slot of this client, or take a free one.
 *
 * errors:  -EUSERS none is free; those of open, write and mmap
 */
[[nodiscard]] int pending_open(struct pending *p, const struct config *c,
                               const char *lun, const char *client);

/* pending_is_visible - is p open, and still the file that others read? */
bool pending_is_visible(const struct pending *p, const struct config *c,
                        const char *lun);

/* pending_close - the slot stays taken while it has a write.  p need not be open. */
void pending_close(struct pending *p);

/* pending_oldest - of all plugins of the LUN.  client becomes that plugin's name.
 *
 * returns: since_ms, or 0; PENDING_UNKNOWN if the file cannot be read or created
 * threads: any; waits for no plugin, and for the disk only if the file is missing
 */
uint64_t pending_oldest(const struct config *c, const char *lun,
                        char client[PENDING_NAME_MAX]);

/* pending_lacks_plugin - does a plugin run that could not take a slot?  client
 * becomes its name.  Also true if the state directory cannot be listed. */
bool pending_lacks_plugin(const struct config *c, const char *lun,
                          char client[PENDING_NAME_MAX]);

/* pending_find_stopped - set PENDING_STOPPED for the writes of plugins that do not
 * run.  client becomes the name of one such plugin, or "".
 *
 * fenced:  a fence of this host has begun since the last call that returned true,
 *          and has completed.  The slots that had the mark then become free.
 * returns: whether a slot has changed
 */
bool pending_find_stopped(const struct config *c, const char *lun, bool fenced,
                          char client[PENDING_NAME_MAX]);

#endif
