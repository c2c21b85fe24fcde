/* SPDX-License-Identifier: BSD-3-Clause */
/* VMs' requests, any number of them in one thread.
 *
 * A request is in its place at the gate from the moment it comes, so that no
 * younger one that overlaps it can overtake it, however long it is held. */
#ifndef DETOUR_PLUGIN_LOOP_H
#define DETOUR_PLUGIN_LOOP_H

#include <poll.h>
#include <sys/queue.h>

#include "common/link/link.h"
#include "plugin/io/attempt.h"
#include "plugin/route/peers/peers.h"

struct loop;

struct loop_request {
    struct request request; /* set by the caller, each time */
    /* Called once, from loop_turn; answer: as of request_run.  r is the
     * caller's again, and may be given to loop_submit at once.  After
     * router_hand_over, not called for errors that are not the LUN's. */
    void (*done)(struct loop_request *r, int answer);
    /* the loop's own */
    struct loop *loop;
    struct attempt attempt;
    struct link_call call;     /* at a peer */
    struct course_event heard; /* what came of it there */
    TAILQ_ENTRY(loop_request) entry;
};

/* loop_create - a loop for a router, which it must not outlive.
 *
 * limit_ms: as request_run's, for each request
 *
 * errors:  NULL, errno
 * owns:    ended with loop_destroy
 * threads: the calls below are made by one thread at a time */
struct loop *loop_create(struct router *r, unsigned limit_ms);

/* loop_set_limit - another limit_ms, while no request is in flight. */
void loop_set_limit(struct loop *l, unsigned limit_ms);

/* loop_destroy - nothing may be under way any more; NULL is fine. */
void loop_destroy(struct loop *l);

/* loop_queue - where the loop waits: for lun_queue_interrupt.
 * threads: any */
struct lun_queue *loop_queue(const struct loop *l);

/* loop_submit - carry r->request out.
 *
 * owns:    r and its data must stay where they are until r->done is called */
void loop_submit(struct loop *l, struct loop_request *r);

/* loop_turn - send what was submitted, take what has come, and answer it.
 *
 * Waits until something has come, be it for a request that is not answered yet,
 * deadline_ms (0: do not wait), or an interrupt of loop_queue.
 *
 * returns: how many were answered */
unsigned loop_turn(struct loop *l, uint64_t deadline_ms);

/* Entries that loop_poll needs for itself. */
#define LOOP_FDS (1 + SESSION_FDS)

/* loop_poll - wait as loop_turn would, or until one of the caller's descriptors
 * is ready.  Then loop_turn is called with deadline 0.
 *
 * The loop polls the connections to a peer here as well, so that replies cross
 * no thread.  So a caller that has begun with this must go on with it, and must
 * not block elsewhere while requests are in flight.
 *
 * shapes:  fds has room for n + LOOP_FDS entries */
void loop_poll(struct loop *l, struct pollfd *fds, size_t n,
               uint64_t deadline_ms);

#endif
