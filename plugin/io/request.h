/* SPDX-License-Identifier: BSD-3-Clause */
/* One request of a VM, from its arrival to its answer. */
#ifndef DETOUR_PLUGIN_REQUEST_H
#define DETOUR_PLUGIN_REQUEST_H

#include <stdbool.h>
#include <stdint.h>

#include "lun/flushes.h"
#include "lun/lun.h"
#include "plugin/route/router.h"

struct request {
    enum lun_op op;
    unsigned flags;  /* LUN_FUA, LUN_NO_HOLE */
    uint64_t offset; /* bytes */
    uint64_t count;  /* bytes; 0 for LUN_FLUSH */
    char *data;      /* READ: filled; WRITE: read only; the VM's buffer */
    /* Not for request_run: data is from buffers_get or arena_take, and goes to
     * the device without a copy.  An abandoned request may keep it; data is then
     * replaced from buffers_get; or by NULL, and the request fails with -ENOMEM. */
    bool lends;
    bool waits_for_space; /* the caller repeats it after -ENOSPC */
    size_t room;          /* lends: bytes of such a buffer; 0: count */
    /* has the client gone that asked for it?  Called by the thread that runs
     * the request; NULL: nobody can tell */
    bool (*client_gone)(const struct request *q);
    struct flush_client *client; /* who asked; a flush needs one */
};

/* request_run - carry it out on whatever route there is, for as long as it
 * takes.
 *
 * limit_ms: how long it may be held without a route, or wait for a final
 *           answer; 0: for ever
 *
 * errors:  -errno the LUN's final answer (lun/course.c); -EINVAL misaligned
 *          or out of range; -EIO held too long; -ESHUTDOWN; -ECANCELED the client
 *          went while it was held: it is not sent (again).  A flush also fails
 *          with that of another one, which its client has not heard of
 * owns:    q and its data stay the caller's and are never touched after the
 *          return
 * threads: many at once, with the same r as request_reset
 */
int request_run(struct router *r, const struct request *q, unsigned limit_ms);

#define REQUEST_COMPLAINT_MAX 256

/* request_complaint - the log line for a request that failed with -errno e.
 *
 * returns: false: too many have been logged lately
 * threads: any */
bool request_complaint(const char *lun, const struct request *q, int e,
                       char text[REQUEST_COMPLAINT_MAX]);

/* request_extents - as lun_extents, on whatever route there is.
 *
 * Never waits for a route and never fails because of one: where nothing can
 * be told, the range is allocated. */
int request_extents(struct router *r, uint64_t offset, uint64_t count,
                    struct lun_extent *extents, size_t max);

/* request_reset - replace the idle loops of request_run by one new loop.  Idle
 * loops keep memory, and the device that they used last.
 *
 * r: NULL frees them all, while no request runs, before the router is stopped
 * threads: any */
void request_reset(struct router *r);

#endif
