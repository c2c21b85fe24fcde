/* SPDX-License-Identifier: BSD-3-Clause */
/* The list of checks that judge() is writing. */
#ifndef DETOUR_HEALTH_JUDGE_BENCH_H
#define DETOUR_HEALTH_JUDGE_BENCH_H

#include "health/judge/judge.h"

/* Where checks are being written to. */
struct bench {
    const struct picture *p;
    const struct moment *now;
    json_t *checks;        /* NULL: there was no memory */
    const json_t *stalled; /* as compare_stalled_hosts */

    /* of the process that is looked at */
    const char *source;
    uint64_t heard_ms; /* when it answered; 0: never */
};

struct check {
    const char *lun, *aspect;
    enum level level;
    json_t *value; /* taken; NULL: none */
    const char *unit, *reason;
    const char *advice; /* or NULL */
    json_t *since_s;    /* taken; NULL: not known */
    bool later;         /* all works, until something else fails or restarts */
    bool past;          /* it reports events, and not the present state */
};

/* bench_add - append c, about b's current source. */
void bench_add(struct bench *b, const struct check *c);

#endif
