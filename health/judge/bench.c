/* SPDX-License-Identifier: BSD-3-Clause */
/* The list of checks that judge() is writing. */
#include "health/judge/bench.h"

#include "health/judge/fields.h"

void
bench_add(struct bench *b, const struct check *c)
{
    const char *reason = c->reason && *c->reason ? c->reason : NULL;
    const char *advice = c->level == LEVEL_PASS ? NULL : c->advice;

    field_append(
        &b->checks,
        json_pack(
            "{s:s?, s:s, s:s, s:s, s:o?, s:s?, s:s?, s:s?, s:b, s:o?, s:o, "
            "s:o*}",
            "lun", c->lun, "source", b->source, "aspect", c->aspect, "status",
            level_name(c->level), "value", c->value, "unit", c->unit, "reason",
            reason, "advice", advice, "later", (int)c->later, "since_s",
            c->since_s, "age_s", picture_age(b->heard_ms, b->now), "past",
            c->past ? json_true() : NULL));
}
