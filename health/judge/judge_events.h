/* SPDX-License-Identifier: BSD-3-Clause */
/* The checks of events that were long or have recurred: stalls, crashes and
 * path failures.  They warn also after the event, and are marked as past. */
#ifndef DETOUR_HEALTH_JUDGE_EVENTS_H
#define DETOUR_HEALTH_JUDGE_EVENTS_H

#include "health/judge/bench.h"

/* Within an hour: so many events recur, and stalls of so much time in total are
 * long.  An array's upgrade fails each path once or twice. */
#define JUDGE_EVENTS_RECUR 3
#define JUDGE_STALLED_MS   20000
/* The warning lasts so long after the last event. */
#define JUDGE_EVENTS_WARN_S 900

/* judge_events_process - of a plugin's or the proxy's status; lun may be NULL.
 * judge_events_paths - of a "lun_status" in it. */
void judge_events_process(struct bench *b, const char *lun,
                          const json_t *answer);
void judge_events_paths(struct bench *b, const char *lun, const json_t *status);

#endif
