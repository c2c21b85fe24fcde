/* SPDX-License-Identifier: BSD-3-Clause */
/* The window doubles with each window of quick pieces, and halves with each
 * window of slow ones.  On an array that takes long for any piece, a piece is
 * quick if it takes little longer than the job's fastest. */
#include "plugin/route/gate/pace.h"

#include <sys/param.h>

/* Both are below the default probe_timeout and io_timeout. */
#define QUICK_MS 300
#define SLOW_MS  600

/* Twice a quick piece's time must stay below LUN_BULK_PATIENCE_MS. */
#define FASTEST_MOST_MS 1500

#define EXPIRES_MS 5000 /* the next job may meet other data, or another load */

#define TRIM_MOST (UINT64_C(16) << 30)
#define ZERO_MOST (UINT64_C(256) << 20) /* an array may have to write it all */

uint64_t
pace_widest(const struct pace *p)
{
    return PACE_LEAST + p->extra;
}

uint64_t
pace_window(const struct pace *p, uint64_t now_ms)
{
    return now_ms < p->until_ms ? pace_widest(p) : PACE_LEAST;
}

void
pace_note(struct pace *p, const struct lun_command *piece, uint64_t sent_ms,
          uint64_t now_ms)
{
    uint64_t most = piece->op == LUN_TRIM ? TRIM_MOST : ZERO_MOST;
    uint64_t took_ms = now_ms - sent_ms;

    if (piece->count <= LUN_BULK_SMALL) /* it says nothing about large ones */
        return;
    if (now_ms >= p->until_ms)
        *p = (struct pace){.fastest_ms = FASTEST_MOST_MS};
    p->fastest_ms = MIN(p->fastest_ms, took_ms);
    if (took_ms < MAX(QUICK_MS, p->fastest_ms * 5 / 4))
        p->extra = MIN(p->extra + piece->count, most - PACE_LEAST);
    else if (took_ms > MAX(SLOW_MS, p->fastest_ms * 7 / 4))
        p->extra -= MIN(p->extra, piece->count / 2);
    p->until_ms = now_ms + EXPIRES_MS;
}
