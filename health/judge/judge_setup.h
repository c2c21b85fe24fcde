/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of the host's setup, from the facts of survey.h. */
#ifndef DETOUR_HEALTH_JUDGE_SETUP_H
#define DETOUR_HEALTH_JUDGE_SETUP_H

#include "health/judge/bench.h"

/* judge_setup - add the findings of the periodic check, or that it has stopped.
 */
void judge_setup(struct bench *b);

/* judge_setup_bypass - add the volumes that bypass detour on lun, unless its
 * lun_status shows that it is not reserved: an adoption may be in progress. */
void judge_setup_bypass(struct bench *b, const char *lun, const json_t *status);

#endif
