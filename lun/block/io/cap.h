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

#include <stdatomic.h>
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

/* A limit and what is in flight, which all threads use without a lock.  Each is a
 * struct cap in one word.  Begins as zeroes. */
struct cap_account {
    _Atomic uint64_t limit, in_flight;
};

/* cap_set_limit - for the requests that are charged from now on. */
void cap_set_limit(struct cap_account *a, struct cap limit);

/* cap_has_room - cap_admits at this moment. */
bool cap_has_room(const struct cap_account *a, uint64_t count);

/* cap_charge - the same; if so, the request counts until cap_release. */
bool cap_charge(struct cap_account *a, uint64_t count);
void cap_release(struct cap_account *a, uint64_t count);

#endif
