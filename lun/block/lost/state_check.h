/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds out whether the state directory would take a new key, before a fence takes the
 * old one.  Its disk may hang, so a job does the test.
 *
 * threads: one for each state_check */
#ifndef DETOUR_LUN_BLOCK_LOST_STATE_CHECK_H
#define DETOUR_LUN_BLOCK_LOST_STATE_CHECK_H

#include "lun/block/base/base.h"

/* Starts zeroed. */
struct state_check {
    struct job_call *call;
    bool passed;
    uint64_t ended_ms; /* of the last test; or 0 */
};

/* state_check_passes - has a recent test passed?  Starts one if that is due, and waits
 * a moment for it.  Needs b->statedir. */
bool state_check_passes(struct block *b, struct state_check *c);

/* state_check_end - abandon a test that is still running. */
void state_check_end(struct state_check *c);

#endif
