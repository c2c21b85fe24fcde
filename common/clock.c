/* SPDX-License-Identifier: BSD-3-Clause */
/* A clock that goes only as far as a thread of this process has allowed.
 *
 * The thread that calls clock_beat() is the only writer.  If it does not run, the
 * clock stops at limit_us, whichever thread wakes first after the pause. */
#include "common/clock.h"

#include <stdatomic.h>

#include "common/log.h"
#include "common/thread.h"

#define REPORT_MS 1000 /* a pause of this length is logged */

/* Written in this order and read in the other, so the clock never goes back. */
static _Atomic uint64_t skipped_us;
static _Atomic uint64_t limit_us = UINT64_MAX;
static _Atomic uint64_t last_pause_ms, resumed_ms;

/* Sets *lag_us to how far the result is behind CLOCK_MONOTONIC. */
static uint64_t
read_us(uint64_t *lag_us)
{
    uint64_t limit = limit_us;
    uint64_t skipped = skipped_us;
    struct timespec ts;
    uint64_t real, now;

    clock_gettime(CLOCK_MONOTONIC, &ts);
    real = (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000 + 1;
    now = real - skipped < limit ? real - skipped : limit;
    *lag_us = real - now;
    return now;
}

uint64_t
clock_us(void)
{
    uint64_t lag_us;

    return read_us(&lag_us);
}

uint64_t
clock_real_ms(void)
{
    uint64_t lag_us;
    uint64_t now_us = read_us(&lag_us);

    return (now_us + lag_us) / 1000 + 1;
}

uint64_t
clock_paused_ms(uint64_t since_ms)
{
    uint64_t skipped = skipped_us, lag_us;

    read_us(&lag_us);
    if (lag_us > skipped) /* it has not ended for the clock */
        return (lag_us - skipped) / 1000;
    return resumed_ms >= since_ms ? last_pause_ms : 0;
}

struct timespec
clock_deadline(uint64_t deadline_ms)
{
    uint64_t lag_us;

    read_us(&lag_us);
    return clock_timespec(deadline_ms + lag_us / 1000);
}

void
clock_beat(void)
{
    uint64_t lag_us;
    uint64_t now_us = read_us(&lag_us);
    uint64_t pause_ms = (lag_us - skipped_us) / 1000;

    if (pause_ms > 0) {
        last_pause_ms = pause_ms;
        resumed_ms = now_us / 1000 + 1;
    }
    skipped_us = lag_us;
    limit_us = now_us + UINT64_C(1000) * CLOCK_PAUSE_MS;
    if (pause_ms >= REPORT_MS)
        log_warning("this process did not run for %.1f s: check whether "
                    "the host is short of CPU time or memory",
                    (double)pause_ms / 1000);
}

static void *
beat(void *unused)
{
    const struct timespec rest = clock_timespec(CLOCK_BEAT_MS);

    for (;;) {
        clock_beat();
        nanosleep(&rest, NULL);
    }
    return unused;
}

int
clock_skip_pauses(void)
{
    int e = thread_start(NULL, beat, NULL);

    if (e < 0)
        limit_us = UINT64_MAX;
    return e;
}
