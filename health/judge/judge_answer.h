/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of what a plugin or the proxy reports in its /status. */
#ifndef DETOUR_HEALTH_JUDGE_JUDGE_ANSWER_H
#define DETOUR_HEALTH_JUDGE_JUDGE_ANSWER_H

#include "health/judge/bench.h"

/* judge_answer_plugin, judge_answer_proxy - add the checks of one answer. */
void judge_answer_plugin(struct bench *b, const json_t *answer);
void judge_answer_proxy(struct bench *b, const json_t *answer);

#endif
