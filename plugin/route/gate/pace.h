/* SPDX-License-Identifier: BSD-3-Clause */
/* How much trimming or zeroing may be in flight.  No I/O, lock or clock.
 *
 * Such a request carries no data, so a client can ask for minutes of work at
 * once.  What was sent cannot be recalled: a route change, other VMs' trims and
 * the restart of a killed VM all wait for it.  So only a window of bytes is
 * sent, which grows while pieces complete quickly and shrinks when they do not.
 */
#ifndef DETOUR_PLUGIN_PACE_H
#define DETOUR_PLUGIN_PACE_H

#include "common/command.h"

#define PACE_REQUESTS 16 /* of similar size in flight, whatever the window */
#define PACE_LEAST    (UINT64_C(32) << 20)

/* Of one operation on one route; begins as zeroes. */
struct pace {
    uint64_t extra;      /* bytes above PACE_LEAST */
    uint64_t fastest_ms; /* the time of the fastest piece */
    uint64_t until_ms;   /* when both expire */
};

/* pace_window - the bytes that may be in flight, and in one piece. */
uint64_t pace_window(const struct pace *p, uint64_t now_ms);

/* pace_widest - what pace_window returns at most, at any time. */
uint64_t pace_widest(const struct pace *p);

/* pace_note - a piece that was sent at sent_ms has succeeded. */
void pace_note(struct pace *p, const struct lun_command *piece,
               uint64_t sent_ms, uint64_t now_ms);

#endif
