/* SPDX-License-Identifier: BSD-3-Clause */
/* Compares what the hosts' kernels believe about a LUN: common/link/view.h. */
#ifndef DETOUR_HEALTH_JUDGE_VIEWS_H
#define DETOUR_HEALTH_JUDGE_VIEWS_H

#include "health/judge/bench.h"

/* judge_views - add a warning if a host's view is out of date.  status is a
 * process's "lun_status", and peers a plugin's "peers" or NULL. */
void judge_views(struct bench *b, const char *lun, const json_t *status,
                 const json_t *peers);

#endif
