/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@.pending: for each plugin, when its oldest write began that may still
 * reach the LUN.
 *
 * The proxy reports this to detourctl gone, because that write may be a killed VM's.
 * Plugins keep their slots up to date in shared memory.  The proxy therefore waits
 * for no plugin, and also learns of one that is frozen or has crashed. */
#ifndef DETOUR_COMMON_FILE_PENDING_H
#define DETOUR_COMMON_FILE_PENDING_H

#include <stddef.h>
#include <stdint.h>

/* With the final NUL.  A longer name is cut off. */
constexpr size_t PENDING_NAME_MAX = 48;

/* Only the client's one running plugin writes it. */
struct pending_slot {
    _Atomic uint64_t id;       /* of the client; 0: the slot is free */
    _Atomic uint64_t since_ms; /* of clock_real_ms; 0: there is no such write */
    char client[PENDING_NAME_MAX];
};

struct pending {
    struct pending_slot *slots; /* nullptr: not open */
    struct pending_slot *own;   /* with what a predecessor has left */
};

/* pending_open - find the slot of this client, or take a free one.
 *
 * errors:  -EUSERS none is free; those of open, write and mmap
 */
[[nodiscard]] int pending_open(struct pending *p, const char *rundir,
                               const char *lun, const char *client);

/* pending_close - the slot stays taken while it has a write.  p need not be open. */
void pending_close(struct pending *p);

/* pending_oldest - of all plugins of the LUN.  client becomes that plugin's name.
 *
 * returns: since_ms, or 0; 1 if the file exists and cannot be read
 * threads: any; waits for no disk or plugin
 */
uint64_t pending_oldest(const char *rundir, const char *lun,
                        char client[PENDING_NAME_MAX]);

#endif
