/* SPDX-License-Identifier: BSD-3-Clause */
/* SCSI commands to a kernel device through SG_IO. */
#include "lun/disk/sg.h"

#include <errno.h>
#include <scsi/sg.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "lun/disk/sense.h"

/* Of <scsi/scsi.h>, which is missing the ones after 2004. */
#define STATUS_CHECK_CONDITION      0x02
#define STATUS_RESERVATION_CONFLICT 0x18
#define STATUS_TASK_ABORTED         0x40
#define SENSE_ILLEGAL_REQUEST       0x05
#define SENSE_UNIT_ATTENTION        0x06

/* Linux 4.1: do not go on to target, bus and host reset; scsi/sg.h. */
#ifndef SG_SCSI_RESET_NO_ESCALATE
#define SG_SCSI_RESET_NO_ESCALATE 0x100
#endif

#define COMMAND_TIMEOUT_MS 30000 /* the kernel's own for SCSI disks */
#define SYNCHRONIZE_CACHE_10 0x35
#define UNIT_ATTENTIONS    5     /* one for each event; they come once each */

constexpr uint8_t MODE_CACHING = 0x08; /* the page */
constexpr uint8_t MODE_WCE = 0x04;

static _Thread_local bool lost_write;

static int
judge(const struct sg_io_hdr *h, unsigned *key)
{
    *key = 0;
    if (h->status == STATUS_RESERVATION_CONFLICT)
        return -EBADE;
    if (h->status == STATUS_CHECK_CONDITION) {
        *key = sense_parse(h->sbp, h->sb_len_wr).key;
        return *key == SENSE_ILLEGAL_REQUEST ? -EOPNOTSUPP : -EIO;
    }
    if (h->host_status)
        return -ENOLINK;
    if (h->status == STATUS_TASK_ABORTED &&
        h->dxfer_direction == SG_DXFER_TO_DEV)
        return -ECANCELED;
    return h->status ? -EIO : 0;
}

/* *verdict: of the last CHECK CONDITION, if there was one. */
static int
run(int fd, int direction, const uint8_t *cdb, uint8_t cdb_len, void *buf,
    unsigned len, struct sense_verdict *verdict)
{
    unsigned key = 0;
    int err = 0;

    for (int i = 0; i <= UNIT_ATTENTIONS; i++) {
        uint8_t sense[64] = {0};
        struct sg_io_hdr h = {
            .interface_id = 'S',
            .dxfer_direction = direction,
            .cmd_len = cdb_len,
            .cmdp = (uint8_t *)cdb,
            .dxfer_len = len,
            .dxferp = buf,
            .mx_sb_len = sizeof sense,
            .sbp = sense,
            /* SD_FLUSH_TIMEOUT_MULTIPLIER */
            .timeout = cdb[0] == SYNCHRONIZE_CACHE_10 ? 2 * COMMAND_TIMEOUT_MS
                                                      : COMMAND_TIMEOUT_MS,
        };

        if (direction == SG_DXFER_FROM_DEV)
            memset(buf, 0, len);
        if (ioctl(fd, SG_IO, &h) < 0)
            return errno == EINVAL ? -ENOTTY : -errno;
        err = judge(&h, &key);
        if (!err)
            return (int)len - h.resid;
        *verdict = sense_judge_data(sense, h.sb_len_wr);
        if (verdict->news & SENSE_LOST)
            lost_write = true; /* and this command was not carried out */
        else if (key != SENSE_UNIT_ATTENTION)
            break;
    }
    return err;
}

int
sg_read(int fd, const uint8_t *cdb, uint8_t cdb_len, void *buf, unsigned len)
{
    struct sense_verdict v;

    return run(fd, SG_DXFER_FROM_DEV, cdb, cdb_len, buf, len, &v);
}

int
sg_write(int fd, const uint8_t *cdb, uint8_t cdb_len, void *buf, unsigned len)
{
    struct sense_verdict v = {.action = SENSE_PATH};
    int n = run(fd, SG_DXFER_TO_DEV, cdb, cdb_len, buf, len, &v);

    if (n != -EIO && n != -EOPNOTSUPP)
        return n < 0 ? n : 0;
    if (v.action != SENSE_FAIL || v.error == -EIO)
        return v.action == SENSE_PATH ? -ENOLINK : -EAGAIN;
    return v.error == -EINVAL || v.error == -EUSERS ? v.error : -EOPNOTSUPP;
}

int
sg_empty_write(int fd)
{
    static const uint8_t write_10[10] = {0x2a};
    struct sense_verdict v = {0};
    int n = run(fd, SG_DXFER_NONE, write_10, sizeof write_10, NULL, 0, &v);

    return n < 0 && v.error == -EROFS ? -EROFS : n;
}

int
sg_flush(int fd)
{
    static const uint8_t cdb[10] = {SYNCHRONIZE_CACHE_10};
    struct sense_verdict v = {.action = SENSE_PATH};
    int n = run(fd, SG_DXFER_NONE, cdb, sizeof cdb, NULL, 0, &v);

    if (n >= 0 || v.action == SENSE_DONE)
        return 0;
    if (n == -EBADE)
        return n;
    if (v.action == SENSE_FAIL &&
        ((v.news & SENSE_REFUSED) || v.error == -EROFS))
        return -EOPNOTSUPP;
    if (v.action == SENSE_FAIL || v.error == -ENODATA)
        return v.error;
    return -ENOLINK;
}

int
sg_mode_has_cache(const uint8_t *data, int n)
{
    if (n < 4)
        return -EOPNOTSUPP;
    n = MIN(n, data[0] + 1);
    for (int at = 4 + data[3]; at + 2 < n; at += 2 + data[at + 1])
        if ((data[at] & 0x7F) == MODE_CACHING)
            return (data[at + 2] & MODE_WCE) != 0;
    return -EOPNOTSUPP;
}

int
sg_read_cache(int fd)
{
    uint8_t data[64];
    const uint8_t cdb[6] = {0x1A, 0x08, MODE_CACHING, 0, sizeof data};
    int n = sg_read(fd, cdb, sizeof cdb, data, sizeof data);

    return n < 0 ? n : sg_mode_has_cache(data, n);
}

bool
sg_take_lost_write(void)
{
    bool lost = lost_write;

    lost_write = false;
    return lost;
}

void
sg_note_lost_write(void)
{
    lost_write = true;
}

int
sg_inquire(int fd, uint8_t data[SG_INQUIRY_LEN])
{
    const uint8_t cdb[6] = {0x12, [4] = SG_INQUIRY_LEN};

    return sg_read(fd, cdb, sizeof cdb, data, SG_INQUIRY_LEN);
}

int
sg_reset_lun(int fd, bool dry)
{
    int what = dry ? SG_SCSI_RESET_NOTHING
                   : SG_SCSI_RESET_DEVICE | SG_SCSI_RESET_NO_ESCALATE;

    if (ioctl(fd, SG_SCSI_RESET, &what) == 0)
        return 0;
    return errno == ENOTTY || errno == EINVAL ? -EOPNOTSUPP : -errno;
}

bool
sg_is_scsi(int fd)
{
    int version;

    return ioctl(fd, SG_GET_VERSION_NUM, &version) == 0;
}
