/* SPDX-License-Identifier: BSD-3-Clause */
/* A counter that also knows its last hour. */
#include "common/recent.h"

#include <jansson.h>
#include <sys/param.h>

void
recent_add(struct recent *r, uint64_t amount, uint64_t now_ms)
{
    uint64_t last = r->last_ms / RECENT_STEP_MS, now = now_ms / RECENT_STEP_MS;
    uint32_t *step = &r->steps[now % RECENT_STEPS];

    for (uint64_t i = last + 1; i <= MIN(now, last + RECENT_STEPS); i++)
        r->steps[i % RECENT_STEPS] = 0;
    *step = (uint32_t)MIN(*step + amount, UINT32_MAX);
    r->total += amount;
    r->last_ms = now_ms;
}

uint64_t
recent_hour(const struct recent *r, uint64_t now_ms)
{
    struct recent now = *r;
    uint64_t sum = 0;

    recent_add(&now, 0, MAX(now_ms, r->last_ms));
    for (unsigned i = 0; i < RECENT_STEPS; i++)
        sum += now.steps[i];
    return sum;
}

json_t *
recent_json(const struct recent *r, uint64_t now_ms)
{
    double age_s = (double)(now_ms - MIN(r->last_ms, now_ms)) / 1000;

    return json_pack("{s:I, s:I, s:o}", "total", (json_int_t)r->total, "hour",
                     (json_int_t)recent_hour(r, now_ms), "age_s",
                     r->total ? json_real(age_s) : json_null());
}
