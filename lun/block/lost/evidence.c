/* SPDX-License-Identifier: BSD-3-Clause */
/* Chooses the cheapest evidence that a write is over. */
#include "lun/block/lost/evidence.h"

/* Time only decides when to stop hoping for a login. */
enum lost_next
lost_next_on_scsi(const struct lost_scsi_write *w)
{
    bool login_is_cheaper =
        w->paused || (w->stalls_others && w->held_ms < LOST_LOGIN_MS);

    if (!w->exposure.any || w->fenced)
        return LOST_OVER;
    if (!w->answered)
        return LOST_FENCE;
    /* A fence without a new key would stop all other requests too. */
    if (w->cannot_save || (w->exposure.may_log_in && login_is_cheaper))
        return LOST_WAIT;
    return LOST_FENCE;
}

enum lost_next
lost_next_on_nvme(const struct lost_nvme_write *w,
                  const struct lost_nvme_view *v)
{
    bool aborted = w->epoch != 0 && v->aborted >= w->epoch &&
                   (!v->ordered_ms || w->lost_ms <= v->ordered_ms);
    bool quiesced =
        v->now_ms >= w->lost_ms && v->now_ms - w->lost_ms >= v->quiesce_ms;

    return !w->lost_ms || aborted || quiesced ? LOST_OVER : LOST_WAIT;
}
