/* SPDX-License-Identifier: BSD-3-Clause */
/* What a SCSI status and its sense data mean for the command.
 *
 * The table judges as Linux's own initiator does (drivers/scsi, Linux 6.1:
 * scsi_check_sense() and scsi_decide_disposition() in scsi_error.c,
 * scsi_io_completion_action() in scsi_lib.c, sd_done() in sd.c, the
 * check_sense() of scsi_dh_alua, scsi_dh_rdac and scsi_dh_emc), so that a LUN
 * behaves the same over either backend.  Where that one has counters and device
 * flags to go by, this one takes what is safe for data, and says why.
 */
#ifndef DETOUR_LUN_SENSE_H
#define DETOUR_LUN_SENSE_H

#include <stddef.h>
#include <stdint.h>

enum sense_action {
    SENSE_DONE,    /* it was carried out */
    SENSE_FAIL,    /* the answer is error; asking again gives the same one */
    SENSE_RETRY,   /* perhaps it was carried out in part: send it again at once;
                      after a few such answers the answer is error */
    SENSE_AGAIN,   /* it was not carried out: send it again at once */
    SENSE_LATER,   /* it was not carried out: send it again after a pause */
    SENSE_ABORTED, /* the same, but nothing says that waiting helps: after a few
                      such answers the answer is error */
    SENSE_PATH,    /* it was not carried out: this path cannot, another may */
};

/* What else the answer tells, whatever happens to the command. */
#define SENSE_RESET   1u  /* a reset has ended the commands sent earlier */
#define SENSE_KEYS    2u  /* registrations or the reservation changed */
#define SENSE_UNSURE  4u  /* perhaps another LUN by now, or another size */
#define SENSE_LOST    8u  /* a write that was acknowledged is not on the LUN */
#define SENSE_REFUSED 16u /* ILLEGAL REQUEST: it does not take this command */
#define SENSE_POWER   64u /* a volatile cache has lost its contents */
#define SENSE_DROPPED                                                          \
    32u /* an abort may have dropped them, or some of them   \
                           */

struct sense_verdict {
    enum sense_action action;
    /* -errno if the command is given up; 0: SENSE_DONE, or none in particular.
     * -EIO is no final answer of the LUN: dm-multipath would not pass it up. */
    int error;
    unsigned news;    /* SENSE_RESET, ... */
    const char *text; /* for people */
};

struct sense_codes {
    uint8_t key, asc, ascq;
};

/* sense_parse - fixed or descriptor sense data (SPC-4 4.5).  What is missing is 0. */
struct sense_codes sense_parse(const uint8_t *data, size_t len);

/* sense_judge_data - judge a CHECK CONDITION by its sense data.
 *
 * A deferred error (response codes 71h and 73h) is about an earlier command:
 * this one was not carried out.  Nothing that could be understood is
 * SENSE_RETRY.
 *
 * shapes:  data holds len bytes as the target sent them, not to be trusted;
 *          NULL and 0: there were none
 * source:  SPC-4 4.5.2, 4.5.3, 4.5.7
 */
struct sense_verdict sense_judge_data(const uint8_t *data, size_t len);

/* sense_judge - the same for current sense data, by sense key, ASC and ASCQ.
 *
 * A pair that is not listed is judged by its key alone, an unknown key is
 * SENSE_ABORTED.
 *
 * source:  SPC-5 table 29 (keys) and annex F (ASC and ASCQ), SBC-4; the
 *          errno values are those of Linux' scsi_result_to_blk_status(), or
 *          finer
 */
struct sense_verdict sense_judge(uint8_t key, uint8_t asc, uint8_t ascq);

/* sense_judge_status - the same for every other status of SAM-5 table 45.
 *
 * RESERVATION CONFLICT is SENSE_FAIL with -EBADE.  CHECK CONDITION belongs to
 * sense_judge_data.
 */
struct sense_verdict sense_judge_status(uint8_t status);

#endif
