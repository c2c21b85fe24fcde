/* SPDX-License-Identifier: BSD-3-Clause */
/* Moments at which all processes of a host do their routine work.  Waking an
 * idle processor costs more than such work, so they share that cost. */
#ifndef DETOUR_CONTROL_TICK_H
#define DETOUR_CONTROL_TICK_H

#include "common/clock.h"

/* tick_left_ms - the time until the host's next tick: 1 to period_ms.
 * Without a period it is 0. */
static inline uint64_t
tick_left_ms(uint64_t period_ms)
{
    return period_ms ? period_ms - clock_real_ms() % period_ms : 0;
}

#endif
