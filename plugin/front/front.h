/* SPDX-License-Identifier: BSD-3-Clause */
/* A front end: a thread that takes clients' requests and runs them on an event
 * loop (plugin/io/loop.h).  The rules for reload and shutdown are here, so
 * that they are the same for the NBD socket, ublk and vhost. */
#ifndef DETOUR_PLUGIN_FRONT_H
#define DETOUR_PLUGIN_FRONT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <sys/queue.h>

#include "plugin/io/loop.h"

enum front_order {
    FRONT_SERVE,
    FRONT_PAUSE, /* take nothing new; leave the router when all completed */
    FRONT_STOP,  /* disconnect the clients */
};

struct front_request {
    struct loop_request r; /* the caller sets r.request */
    struct front *front;
};

struct front {
    /* Set by the owner, and called in its thread. */
    void (*turn)(struct front *f, enum front_order order); /* see loop_poll */
    void (*completed)(struct front_request *r, int answer);

    /* Valid during those calls. */
    struct router *router;
    const struct config_lun *lun;
    struct loop *loop;
    unsigned in_flight; /* the router is not left before this is 0 */

    atomic_bool stops; /* front_stop was called; cleared by the owner */
    LIST_ENTRY(front) entry;
};

/* front_run - serve with one router after the other, until front_stop.
 *
 * threads: the front end's, which nobody may join (lun_queue_fd) */
void front_run(struct front *f);

/* front_stop - make front_run return when nothing is in flight.  threads: any
 */
void front_stop(struct front *f);

/* front_wake - make f take a turn, as soon as it has a router.  threads: any */
void front_wake(struct front *f);

/* front_submit - as loop_submit; f->completed is called with the result. */
void front_submit(struct front *f, struct front_request *r);

/* fronts_join_lun - from now on all front ends send their requests to r.
 *
 * owns: r and lun must stay until fronts_leave_lun has succeeded */
void fronts_join_lun(struct router *r, const struct config_lun *lun);

/* fronts_leave_lun - no front end takes a request until fronts_join_lun.  Waits
 * for those that are in flight.
 *
 * returns: false: some were still in flight after wait_ms */
bool fronts_leave_lun(unsigned wait_ms);

#endif
