/* SPDX-License-Identifier: BSD-3-Clause */
/* One LUN RESET serves all hosts that are fencing their own old keys.
 *
 * A lost port makes many hosts need one at the same time.  Each first removes its old
 * key, so the array admits no more of its old writes.  A reset that begins after that
 * ends the rest, whichever host sends it.  So the one with the lowest number sends it when
 * the keys have stopped changing, and the others wait for its result.  Time only decides
 * when a host stops waiting, and sends its own.
 *
 * Pure functions.  Times are those of clock_real_ms. */
#ifndef DETOUR_LUN_FENCE_SHARED_RESET_H
#define DETOUR_LUN_FENCE_SHARED_RESET_H

#include "common/link/own_writes.h"

/* Starts zeroed. */
struct shared_reset {
    uint64_t gone_ms; /* a reading before then showed none of the old keys */
    uint64_t changed_ms, asked_ms;
    uint32_t generation;
    bool sent; /* this host has begun its own */
    struct own_writes peers;
};

/* shared_reset_may_ask - after another reading without the old keys.
 *
 * returns: whether own_writes_ask is due; otherwise the host waits
 */
bool shared_reset_may_ask(struct shared_reset *s, uint32_t generation,
                          uint64_t now_ms);

enum shared_reset_step {
    SHARED_RESET_DONE, /* another host's has completed */
    SHARED_RESET_WAIT,
    SHARED_RESET_SEND,
};

/* shared_reset_next - after own_writes_ask has updated s->peers.
 *
 * asked_all: s->peers.follows was 0 before that
 */
enum shared_reset_step shared_reset_next(const struct shared_reset *s,
                                         bool asked_all, uint64_t now_ms);

#endif
