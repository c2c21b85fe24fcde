/* SPDX-License-Identifier: BSD-3-Clause */
/* A counter that also knows its last hour.  No I/O, lock or clock. */
#ifndef DETOUR_COMMON_RECENT_H
#define DETOUR_COMMON_RECENT_H

#include <stdint.h>

#define RECENT_STEPS   12
#define RECENT_STEP_MS 300000

/* Begins as zeroes.  It holds no pointer, so a file can keep it. */
struct recent {
    uint64_t total;
    uint64_t last_ms;             /* of the last addition */
    uint32_t steps[RECENT_STEPS]; /* a ring that ends with last_ms's step */
};

/* recent_add - count amount at now_ms, which never decreases. */
void recent_add(struct recent *r, uint64_t amount, uint64_t now_ms);

/* recent_hour - the sum of the last 55 to 60 minutes. */
uint64_t recent_hour(const struct recent *r, uint64_t now_ms);

/* recent_json - a new {"total", "hour", "age_s"}; the age is null while the
 * total is 0.  NULL without memory. */
struct json_t *recent_json(const struct recent *r, uint64_t now_ms);

#endif
