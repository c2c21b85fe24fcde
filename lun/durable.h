/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides which requests need the array's word that data is durable.
 *
 * Two hosts have a say: the VM's, and the one that serves the request.  A flush
 * or FUA may end in the kernel only if both know that the LUN has no volatile
 * cache.  lun_submit applies this to every request of every backend. */
#ifndef DETOUR_LUN_DURABLE_H
#define DETOUR_LUN_DURABLE_H

#include "common/command.h"
#include "common/link/view.h"

/* What a process has seen of the cache; zeroes at first. */
struct durable_memory {
    bool was_volatile;
};

/* durable_learn - what this host may assume, given what it sees now.
 *
 * A cache that has vanished is "unknown" for good, because Linux also reports
 * none if it could not read the mode page: sd_read_cache_type().
 */
enum view_cache durable_learn(struct durable_memory *m, enum view_cache seen);

/* For whom a request is carried out. */
enum durable_client {
    DURABLE_OWN_HOST,
    DURABLE_PLAIN_NBD,
    DURABLE_PLUGIN,
};

struct durable_origin {
    enum durable_client client;
    enum view_cache cache; /* as a remote client has reported it */
};

struct durable_need {
    bool fua; /* the request gets LUN_FUA, if it lacks that flag */
    /* What its flush or FUA must assume; "none" if it has neither.  With any
     * other value, only the array may complete it. */
    enum view_cache cache;
};

/* durable_need - for a request with these flags, on a host that assumes own. */
struct durable_need durable_need(enum lun_op op, unsigned flags,
                                 enum view_cache own,
                                 struct durable_origin origin);

#endif
