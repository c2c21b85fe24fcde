/* SPDX-License-Identifier: BSD-3-Clause */
/* How much one process may have in the kernel for a LUN.  No I/O.
 *
 * - A process cannot exit while it waits for a tag of a device with hung paths.
 *   Plugin and proxy therefore take half of the device's queue each.
 * - What exceeds the paths' queues waits in the kernel, where a probe cannot
 *   pass it.
 * - Dead paths keep their requests' buffers, so a failover needs as much free
 *   memory as is in flight. */
#ifndef DETOUR_LUN_CAP_H
#define DETOUR_LUN_CAP_H

#include <stdbool.h>
#include <stdint.h>

#define CAP_USUAL_SHARES 128U /* half of the default nr_requests */

/* A limit, or what is in flight. */
struct cap {
    unsigned shares; /* requests, after the kernel has split large ones */
    uint64_t bytes;
};

/* What a cap depends on.  0: not known. */
struct cap_facts {
    uint64_t nr_requests; /* of the multipath device */
    uint64_t path_depths; /* the sum of its disks' queue_depth */
    uint64_t available;   /* bytes of the host's memory */
};

/* cap_for - the limit.  It has at least CAP_USUAL_SHARES. */
struct cap cap_for(struct cap_facts f);

/* cap_shares - of a read or write of count bytes. */
unsigned cap_shares(uint64_t count);

/* cap_admits - may count more bytes be sent?  A request alone always may. */
bool cap_admits(struct cap limit, struct cap in_flight, uint64_t count);

#endif
