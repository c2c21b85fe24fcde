/* SPDX-License-Identifier: BSD-3-Clause */
/* The table from SCSI status and sense data to what to do about it. */
#include "lun/disk/sense.h"

#include <errno.h>
#include <stdbool.h>

#define ALL     0x00, 0xFF /* every ASCQ */
#define ANY_ASC 0xFFFFu    /* every ASC */

enum sense_key {
    NO_SENSE = 0x0,
    RECOVERED_ERROR = 0x1,
    NOT_READY = 0x2,
    MEDIUM_ERROR = 0x3,
    HARDWARE_ERROR = 0x4,
    ILLEGAL_REQUEST = 0x5,
    UNIT_ATTENTION = 0x6,
    DATA_PROTECT = 0x7,
    BLANK_CHECK = 0x8,
    COPY_ABORTED = 0xA,
    ABORTED_COMMAND = 0xB,
    VOLUME_OVERFLOW = 0xD,
    MISCOMPARE = 0xE,
};

struct rule {
    uint8_t key;
    uint16_t asc;
    uint8_t first, last; /* ASCQ */
    struct sense_verdict verdict;
};

#define VERDICT(action, error, news, text)                                     \
    {                                                                          \
        action, -(error), news, text                                           \
    }
#define DONE(text)         VERDICT(SENSE_DONE, 0, 0, text)
#define FAIL(error, text)  VERDICT(SENSE_FAIL, error, 0, text)
#define RETRY(error, text) VERDICT(SENSE_RETRY, error, 0, text)
#define AGAIN(news, text)  VERDICT(SENSE_AGAIN, 0, news, text)
#define LATER(text)        VERDICT(SENSE_LATER, 0, 0, text)
#define ABORTED(text)      VERDICT(SENSE_ABORTED, EREMOTEIO, 0, text)
#define PATH(error, text)  VERDICT(SENSE_PATH, error, 0, text)

/* The first rule that fits is taken, so the general ones close each key. */
static const struct rule rules[] = {
    /* sd_done(): an unknown amount was transferred.  A flush, which transfers
     * nothing, Linux believes done; here it is asked again as well. */
    {NO_SENSE, ANY_ASC, ALL, RETRY(EIO, "unspecified error")},
    {RECOVERED_ERROR, ANY_ASC, ALL, DONE("recovered error")},

    /* scsi_io_completion_action() waits for what passes by itself.  Standby
     * and unavailable hold for this port only (SPC-5 5.15), and so do the
     * other controller's LUNs (scsi_dh_emc: 04h/03h, scsi_dh_rdac: 04h/81h).
     * 04h/A1h and A1h/02h are scsi_dh_rdac's. */
    {NOT_READY, 0x04, 0x01, 0x01, LATER("becoming ready")},
    {NOT_READY, 0x04, 0x04, 0x09, LATER("an operation is in progress")},
    {NOT_READY, 0x04, 0x0A, 0x0A, LATER("asymmetric access state transition")},
    {NOT_READY, 0x04, 0x0B, 0x0B,
     PATH(ENOLINK, "target port in standby state")},
    {NOT_READY, 0x04, 0x0C, 0x0C, PATH(ENOLINK, "target port unavailable")},
    {NOT_READY, 0x04, 0x11, 0x11, LATER("waiting to spin up")},
    {NOT_READY, 0x04, 0x14, 0x14,
     VERDICT(SENSE_LATER, ENOSPC, 0, "space allocation in progress")},
    {NOT_READY, 0x04, 0x1A, 0x1B, LATER("an operation is in progress")},
    {NOT_READY, 0x04, 0x1D, 0x1D, LATER("configuration in progress")},
    {NOT_READY, 0x04, 0xA1, 0xA1, LATER("quiescence in progress")},
    {NOT_READY, 0xA1, 0x02, 0x02, LATER("quiescence in progress")},
    /* Linux's own target says so of a bad block: every error of its disk but a
     * few is TCM_LOGICAL_UNIT_COMMUNICATION_FAILURE (target_core_iblock.c,
     * target_core_transport.c).  So it may be the LUN's, or the path's. */
    {NOT_READY, 0x08, ALL, FAIL(EIO, "logical unit communication failure")},
    {NOT_READY, ANY_ASC, ALL, PATH(ENOLINK, "not ready")},

    /* scsi_check_sense(): these three are final, others are tried again */
    {MEDIUM_ERROR, 0x11, ALL, FAIL(ENODATA, "unrecovered read error")},
    {MEDIUM_ERROR, 0x13, ALL, FAIL(ENODATA, "medium error")},
    {MEDIUM_ERROR, 0x14, ALL, FAIL(ENODATA, "medium error")},
    {MEDIUM_ERROR, ANY_ASC, ALL, RETRY(ENODATA, "medium error")},

    {HARDWARE_ERROR, ANY_ASC, ALL, FAIL(EREMOTEIO, "hardware error")},

    {ILLEGAL_REQUEST, 0x10, ALL, FAIL(EILSEQ, "protection check failed")},
    {ILLEGAL_REQUEST, 0x20, ALL, FAIL(EOPNOTSUPP, "unknown command")},
    {ILLEGAL_REQUEST, 0x21, ALL, FAIL(EINVAL, "block address out of range")},
    {ILLEGAL_REQUEST, 0x22, ALL, FAIL(EINVAL, "illegal function")},
    {ILLEGAL_REQUEST, 0x24, ALL, FAIL(EINVAL, "invalid field in the command")},
    /* scsi_dh_emc: an array's own copy is in progress */
    {ILLEGAL_REQUEST, 0x25, 0x01, 0x01, FAIL(EIO, "the array copies the LUN")},
    /* The LUN is no longer mapped to this port: another port may have it. */
    {ILLEGAL_REQUEST, 0x25, ALL, PATH(ENXIO, "logical unit not supported")},
    {ILLEGAL_REQUEST, 0x26, ALL, FAIL(EINVAL, "invalid parameter")},
    {ILLEGAL_REQUEST, 0x27, ALL, FAIL(EROFS, "write protected")},
    {ILLEGAL_REQUEST, 0x55, 0x04, 0x04,
     FAIL(EUSERS, "insufficient registration resources")},
    /* scsi_dh_rdac */
    {ILLEGAL_REQUEST, 0x94, 0x01, 0x01,
     PATH(ENOLINK, "another controller owns the LUN")},
    {ILLEGAL_REQUEST, ANY_ASC, ALL, FAIL(EREMOTEIO, "illegal request")},

    /* SPC-5 5.14: the command was not carried out.  After a reset (29h) or
     * "cleared by another initiator" (2Fh) others of ours may have been
     * dropped without an answer (TAS = 0).  A transition (scsi_dh_alua) and
     * quiescence (scsi_dh_rdac) are told so as well, each time anew. */
    {UNIT_ATTENTION, 0x04, 0x0A, 0x0A,
     LATER("asymmetric access state transition")},
    {UNIT_ATTENTION, 0x8B, 0x02, 0x02, LATER("quiescence in progress")},
    {UNIT_ATTENTION, 0x29, 0x01, 0x01,
     AGAIN(SENSE_RESET | SENSE_KEYS | SENSE_POWER, "power on")},
    {UNIT_ATTENTION, 0x29, ALL, AGAIN(SENSE_RESET | SENSE_KEYS, "reset")},
    {UNIT_ATTENTION, 0x2F, ALL, AGAIN(SENSE_DROPPED, "commands cleared")},
    {UNIT_ATTENTION, 0x2A, 0x03, 0x03,
     AGAIN(SENSE_KEYS, "reservations preempted")},
    {UNIT_ATTENTION, 0x2A, 0x04, 0x04,
     AGAIN(SENSE_KEYS, "reservations released")},
    {UNIT_ATTENTION, 0x2A, 0x05, 0x05,
     AGAIN(SENSE_KEYS, "registrations preempted")},
    {UNIT_ATTENTION, ANY_ASC, ALL, AGAIN(0, "unit attention")},

    /* 27h/07h: a thin LUN whose pool is full (SBC-4 4.7.3.6). */
    {DATA_PROTECT, 0x27, 0x07, 0x07, FAIL(ENOSPC, "space allocation failed")},
    {DATA_PROTECT, 0x27, ALL, FAIL(EROFS, "write protected")},
    {DATA_PROTECT, ANY_ASC, ALL, FAIL(EROFS, "data protect")},

    {ABORTED_COMMAND, 0x10, ALL, FAIL(EILSEQ, "protection check failed")},
    {ABORTED_COMMAND, ANY_ASC, ALL, ABORTED("aborted command")},

    {BLANK_CHECK, ANY_ASC, ALL, FAIL(EREMOTEIO, "blank check")},
    {COPY_ABORTED, ANY_ASC, ALL, FAIL(EREMOTEIO, "copy aborted")},
    {VOLUME_OVERFLOW, ANY_ASC, ALL, FAIL(EREMOTEIO, "volume overflow")},
    {MISCOMPARE, ANY_ASC, ALL, FAIL(EREMOTEIO, "miscompare")},
};

struct sense_verdict
sense_judge(uint8_t key, uint8_t asc, uint8_t ascq)
{
    struct sense_verdict v = ABORTED("unknown sense key");

    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
        const struct rule *r = &rules[i];

        if (r->key == key && (r->asc == ANY_ASC || r->asc == asc) &&
            r->first <= ascq && ascq <= r->last) {
            v = r->verdict;
            break;
        }
    }
    if (key == ILLEGAL_REQUEST)
        v.news |= SENSE_REFUSED;
    if (key == UNIT_ATTENTION)
        v.news |= SENSE_UNSURE;
    return v;
}

/* A deferred error tells of an earlier command.  Its keys say whether that one
 * took effect after all. */
static struct sense_verdict
judge_deferred(uint8_t key)
{
    if (key == NO_SENSE || key == RECOVERED_ERROR || key == UNIT_ATTENTION)
        return (struct sense_verdict)AGAIN(0, "deferred recovered error");
    return (struct sense_verdict)AGAIN(
        SENSE_LOST, "deferred error: a write that was acknowledged is lost");
}

/* A byte that was not sent counts as 0 (SPC-4 4.5.1). */
static uint8_t
byte_at(const uint8_t *data, size_t len, size_t at)
{
    return at < len ? data[at] : 0;
}

struct sense_codes
sense_parse(const uint8_t *data, size_t len)
{
    uint8_t code = byte_at(data, len, 0) & 0x7F;
    bool fixed = code < 0x72; /* else the descriptor format */
    size_t asc_at = fixed ? 12 : 2;

    if (code < 0x70 || code > 0x73)
        return (struct sense_codes){0};
    return (struct sense_codes){.key = byte_at(data, len, fixed ? 2 : 1) & 0xF,
                                .asc = byte_at(data, len, asc_at),
                                .ascq = byte_at(data, len, asc_at + 1)};
}

struct sense_verdict
sense_judge_data(const uint8_t *data, size_t len)
{
    uint8_t code = byte_at(data, len, 0) & 0x7F;
    struct sense_codes s = sense_parse(data, len);

    if (code < 0x70 || code > 0x73)
        return (struct sense_verdict)RETRY(EIO, "an error without sense data");
    if (code == 0x71 || code == 0x73)
        return judge_deferred(s.key);
    return sense_judge(s.key, s.asc, s.ascq);
}

struct sense_verdict
sense_judge_status(uint8_t status)
{
    switch (status) {
    case 0x00:
        return (struct sense_verdict)DONE("good");
    case 0x04:
        return (struct sense_verdict)DONE("condition met");
    case 0x08:
        return (struct sense_verdict)LATER("busy");
    case 0x18:
        return (struct sense_verdict)FAIL(EBADE, "reservation conflict");
    case 0x28:
        return (struct sense_verdict)LATER("task set full");
    case 0x30: /* somebody else's, as no command of ours sets NACA */
        return (struct sense_verdict)LATER("ACA active");
    case 0x40:
        return (struct sense_verdict)LATER("task aborted");
    default:
        return (struct sense_verdict)ABORTED("unexpected status");
    }
}
