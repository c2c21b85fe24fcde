/* SPDX-License-Identifier: BSD-3-Clause */
/* One request of a VM on its way.  course.c decides, the functions here do it,
 * and loop.c waits: for the gate, the LUN, or a peer. */
#ifndef DETOUR_PLUGIN_ATTEMPT_H
#define DETOUR_PLUGIN_ATTEMPT_H

#include "common/link/link.h"
#include "plugin/io/course.h"
#include "plugin/io/request.h"

struct attempt {
    /* set before attempt_begin, and so is rq.queue; the rest zeroed */
    struct router *router;
    struct request *q;
    /* what the loop reads, and hands to the gate */
    struct course course;
    struct gate_request rq;
    /* its own */
    bool entered;   /* the last time that it asked the gate */
    unsigned begun; /* of a flush: flushes_begin */
    uint64_t begun_us;
};

/* attempt_begin - a->q has come.  It may be in COURSE_DONE at once. */
void attempt_begin(struct attempt *a);

/* attempt_enter - COURSE_ENTER: ask the gate, as gate_try.  A request that was
 * held is refused if its client has gone.
 *
 * returns: false: it is held; true: ev tells what came of it */
bool attempt_enter(struct attempt *a, unsigned limit_ms,
                   struct course_event *ev);

/* attempt_prepare - before COURSE_SEND and COURSE_LOOK; false: no memory. */
bool attempt_prepare(struct attempt *a);

/* attempt_io - what COURSE_SEND, or COURSE_LOOK, asks of our own paths.
 *
 * errors:  NULL, no memory */
struct lun_io *attempt_io(const struct attempt *a);

/* attempt_may_start - false: not on this route, which is being left. */
bool attempt_may_start(const struct attempt *a);

/* attempt_came - io has come back: its data are where they belong, and it is
 * put back. */
struct course_event attempt_came(const struct attempt *a, struct lun_io *io);

/* attempt_command - what COURSE_SEND, or COURSE_LOOK, asks of a peer. */
struct lun_command attempt_command(const struct attempt *a);

/* attempt_step - carry out what ev means, up to the next wait. */
void attempt_step(struct attempt *a, const struct course_event *ev);

/* attempt_end - COURSE_DONE, and gate_finish was called.  For a flush that
 * went well, not while flushes_in_doubt.
 *
 * returns: what the VM is told; where that is an error and not a->course.lost,
 *          nothing if the gate is sealed */
int attempt_end(struct attempt *a);

#endif
