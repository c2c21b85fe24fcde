/* SPDX-License-Identifier: BSD-3-Clause */
/* The control: each VM has a twin on plain multipath, which gets the same requests.
 *
 * The twins have their own paths, adapters and LUNs.  Each fault strikes both sides,
 * and no command, reset or timer of one side reaches the other.
 */
#ifndef DETOUR_TESTS_SIM_TWIN_H
#define DETOUR_TESTS_SIM_TWIN_H

#include "tests/sim/vm.h"

/* twin_create - with as many slots for requests as the VM.  Never freed. */
struct twin *twin_create(const struct vm *v);

/* twin_offer - send q in the first free one of these slots, if there is any. */
void twin_offer(struct twin *t, const struct request *q, uint64_t lot,
                unsigned first, unsigned slots);

/* twin_stay - its VM has migrated.  The twin could not have done so with requests in
 * flight, so these still count as waits. */
void twin_stay(struct twin *t);

/* twins_note_waits - measure the requests in flight.  false: there are none. */
bool twins_note_waits(void);

/* When the last write of a burst or to a slow block has completed; or 0. */
extern uint64_t twins_burst_ended;

#endif
