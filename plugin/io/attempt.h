/* SPDX-License-Identifier: BSD-3-Clause */
/* One request of a VM on its way.  course.c decides, the functions here do it,
 * and loop.c waits: for the gate, the LUN, or a peer. */
#ifndef DETOUR_PLUGIN_ATTEMPT_H
#define DETOUR_PLUGIN_ATTEMPT_H

#include "lun/course.h"
#include "lun/flushes.h"
#include "plugin/io/request.h"

struct attempt {
    /* set before attempt_begin, and so is rq.queue; the rest zeroed */
    struct router *router;
    struct request *q;
    /* what the loop reads, and hands to the gate */
    struct course course;
    struct gate_request rq;
    struct lun_io *io; /* valid with ATTEMPT_LUN */
    /* its own */
    bool entered;  /* the last time that it asked the gate */
    bool withheld; /* by gate_withhold */
    bool through;  /* no flush will follow this write: plugin/front/through.h */
    unsigned cache_changes; /* through: those of its flushes, when it began */
    _Atomic uint64_t *writes_ended; /* of flushes_write; or nullptr */
    struct flush flush;
    uint64_t begun_us;
};

/* What a request waits for. */
enum attempt_wait {
    ATTEMPT_GATE,   /* advance it again when rq.queue is interrupted */
    ATTEMPT_PAUSE,  /* advance it again soon; no interrupt will come */
    ATTEMPT_LUN,    /* submit io; then attempt_came or attempt_abandon */
    ATTEMPT_PEER,   /* send attempt_command; then attempt_step */
    ATTEMPT_DOUBTS, /* a completed flush: until attempt_is_settled */
    ATTEMPT_DONE,
};

/* attempt_begin - a->q has come. */
void attempt_begin(struct attempt *a);

/* attempt_advance - run it until it must wait.  limit_ms: as gate_try's.  A
 * request that was held is refused if its client has gone. */
enum attempt_wait attempt_advance(struct attempt *a, unsigned limit_ms);

/* attempt_command - what is to be sent now, with its data. */
struct lun_command attempt_command(const struct attempt *a);

/* The three ends of a wait; attempt_advance follows.  attempt_step: ev has
 * happened.  attempt_came: a->io was reaped.  attempt_abandon: it hangs. */
void attempt_step(struct attempt *a, const struct course_event *ev);
void attempt_came(struct attempt *a);
void attempt_abandon(struct attempt *a);

/* attempt_is_queued - after ATTEMPT_LUN: is a->io a write, trim or zero that
 * the device does not have yet? */
bool attempt_is_queued(const struct attempt *a);

/* attempt_recall - after ATTEMPT_LUN: drop such a request if its client has
 * gone.  It must be older than age_ms, because nbdkit reports an orderly
 * disconnect in the same way.
 *
 * returns: true: it is dropped, and attempt_advance follows */
bool attempt_recall(struct attempt *a, unsigned age_ms);

/* attempt_is_settled - after ATTEMPT_DOUBTS: is it known whether the flushes
 * beside this one have failed?  Until then, the wait counts as a stall. */
bool attempt_is_settled(struct attempt *a);

/* attempt_end - after ATTEMPT_DOUBTS or ATTEMPT_DONE.
 *
 * returns: what the VM is told; where that is an error and not a->course.lost,
 *          nothing if the gate is sealed */
int attempt_end(struct attempt *a);

/* attempt_add_flush - after attempt_end has returned 0: must a flush decide the
 * request's answer, because Linux drops its client's flushes?
 *
 * returns: true: a is that flush now, and attempt_advance follows */
[[nodiscard]] bool attempt_add_flush(struct attempt *a);

#endif
