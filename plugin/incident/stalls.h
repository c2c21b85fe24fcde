/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts the stalls of common/stall.h, and their time.  No I/O, lock or clock.
 * Requests that wait at the same time belong to one stall. */
#ifndef DETOUR_PLUGIN_STALLS_H
#define DETOUR_PLUGIN_STALLS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/recent.h"

/* Begins as zeroes. */
struct stalls {
    uint64_t count;
    uint64_t long_count; /* those in which a request reached STALL_FAIL_MS */
    struct recent time_ms;
    /* of the last stall */
    uint64_t counted_ms; /* time_ms covers it until then */
    bool is_long;
};

/* stalls_note - account for requests; call it about once a second.
 *
 * answered_ms: the longest wait of those answered since the last call
 * waiting_ms:  the longest wait of the others */
void stalls_note(struct stalls *s, uint64_t answered_ms, uint64_t waiting_ms,
                 uint64_t now_ms);

#endif
