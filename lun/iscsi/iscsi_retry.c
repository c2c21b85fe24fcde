/* SPDX-License-Identifier: BSD-3-Clause */
/* The retry budget of one request.
 *
 *   answer                 within the budget    then
 *   SENSE_FAIL             -                    fail; a hardware error or an
 *                                               EIO may be the port's: move
 *   SENSE_RETRY            5 retries, at once   move or fail
 *   SENSE_AGAIN            10, at once (1)      move or fail (2)
 *   SENSE_ABORTED          5, with pauses       move or fail (2)
 *   SENSE_LATER            5, with pauses       move or wait; after 180 s (2)
 *   SENSE_PATH             -                    move or wait; after 180 s (2)
 *   timeout                5, on other paths    fail
 *
 *   (1) 5 for a deferred error
 *   (2) it fails only on a healthy path, and otherwise goes on waiting
 */
#include "lun/iscsi/iscsi_retry.h"

#include <errno.h>

#include "common/clock.h"

static enum iscsi_next
wait_step(const struct iscsi_retry *r, bool moves, bool healthy,
          uint64_t now_ms)
{
    if (healthy && now_ms - r->since_ms >= ISCSI_WAIT_MS)
        return ISCSI_NEXT_FAIL;
    return moves ? ISCSI_NEXT_MOVE_OR_WAIT : ISCSI_NEXT_PAUSE;
}

enum iscsi_next
iscsi_retry_step(struct iscsi_retry *r, const struct sense_verdict *v,
                 bool healthy, uint64_t now_ms)
{
    bool attention = v->action == SENSE_AGAIN && !(v->news & SENSE_LOST);
    bool spent =
        ++r->tries > (attention ? ISCSI_ATTENTIONS_MAX : ISCSI_RETRIES_MAX);

    if (r->since_ms == 0)
        r->since_ms = now_ms;
    switch (v->action) {
    case SENSE_RETRY:
        return spent ? ISCSI_NEXT_MOVE_OR_FAIL : ISCSI_NEXT_SEND;
    case SENSE_AGAIN:
    case SENSE_ABORTED:
        if (spent && healthy)
            return ISCSI_NEXT_MOVE_OR_FAIL;
        return spent || v->action == SENSE_ABORTED ? ISCSI_NEXT_PAUSE
                                                   : ISCSI_NEXT_SEND;
    case SENSE_LATER:
    case SENSE_PATH:
        return wait_step(r, spent || v->action == SENSE_PATH, healthy, now_ms);
    default:
        return v->error == -EREMOTEIO || v->error == -EIO
                   ? ISCSI_NEXT_MOVE_OR_FAIL
                   : ISCSI_NEXT_FAIL;
    }
}

enum iscsi_next
iscsi_retry_timeout(struct iscsi_retry *r)
{
    return ++r->timeouts > ISCSI_RETRIES_MAX ? ISCSI_NEXT_FAIL
                                             : ISCSI_NEXT_MOVE_OR_WAIT;
}

unsigned
iscsi_retry_pause_ms(struct iscsi_retry *r)
{
    return clock_patience_ms(ISCSI_PAUSE_MS, r->pauses++, ISCSI_PAUSE_MAX_MS);
}
