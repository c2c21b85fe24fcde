/* SPDX-License-Identifier: BSD-3-Clause */
/* The retry budget of one request: what follows a command that did not succeed.
 * No I/O and no clock.
 *
 * A request's failure is not a path's failure, so no step here fails a path.
 * The reverse holds too: a request is given up only on a path that has
 * completed another command meanwhile.
 *
 * source:  Linux 6.1, scsi_decide_disposition() and scsi_io_completion_action()
 */
#ifndef DETOUR_LUN_ISCSI_RETRY_H
#define DETOUR_LUN_ISCSI_RETRY_H

#include <stdbool.h>
#include <stdint.h>

#include "lun/disk/sense.h"

#define ISCSI_RETRIES_MAX 5 /* on each path; SD_MAX_RETRIES of Linux */
/* Several unit attentions may be pending at once. */
#define ISCSI_ATTENTIONS_MAX 10
/* How long a request waits when the target asks for it: (5 retries + 1) times
 * the command timeout, as in Linux. */
#define ISCSI_WAIT_MS 180000
/* The pause between retries doubles from the first value to the second. */
#define ISCSI_PAUSE_MS     10
#define ISCSI_PAUSE_MAX_MS 160

/* All zeroes for a new request, and again whenever it has made progress. */
struct iscsi_retry {
    unsigned tries;    /* failed on the present path */
    unsigned pauses;   /* on all paths */
    unsigned timeouts; /* on all paths */
    uint64_t since_ms; /* of the first failure; 0: none */
};

enum iscsi_next {
    ISCSI_NEXT_SEND,         /* again, on this path, now */
    ISCSI_NEXT_PAUSE,        /* again, on this path, after a pause */
    ISCSI_NEXT_MOVE_OR_WAIT, /* on a path that it has not tried; else pause */
    ISCSI_NEXT_MOVE_OR_FAIL, /* on a path that it has not tried; else fail */
    ISCSI_NEXT_FAIL,
};

/* iscsi_retry_step - count a command that ended with v, which is not
 * SENSE_DONE.
 *
 * healthy: the path has completed a command since the request first failed
 * there
 */
enum iscsi_next iscsi_retry_step(struct iscsi_retry *r,
                                 const struct sense_verdict *v, bool healthy,
                                 uint64_t now_ms);

/* iscsi_retry_timeout - count a command that timed out and was aborted. */
enum iscsi_next iscsi_retry_timeout(struct iscsi_retry *r);

/* iscsi_retry_pause_ms - the length of the pause that begins now. */
unsigned iscsi_retry_pause_ms(struct iscsi_retry *r);

#endif
