/* SPDX-License-Identifier: BSD-3-Clause */
/* NVMe commands through the kernel's passthrough ioctls. */
#include "lun/disk/nvme_command.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FLUSH                0x00
#define RESERVATION_REGISTER 0x0D
#define REGISTER_UNREGISTER  1
#define REGISTER_REPLACE     2
#define REGISTER_IGNORE_KEY  8
#define RESERVATION_REPORT   0x0E

enum {
    ADMIN_IDENTIFY = 0x06,
    ADMIN_GET_FEATURES = 0x0A,
    IDENTIFY_CONTROLLER = 1,
    IDENTIFY_LEN = 4096,
    IDENTIFY_CQT_AT = 386,
    FEATURE_KEEP_ALIVE = 0x0F,
};

/* The status code and, from bit 8, its type. */
enum {
    STATUS_MASK = 0x7FF,
    STATUS_INVALID_OPCODE = 0x01,
    STATUS_INVALID_FIELD = 0x02,
    STATUS_HOST_ID_FORMAT = 0x18,
    STATUS_CONFLICT = 0x83,
    STATUS_INTERNAL_ERROR = 0x06,
    STATUS_TYPE_MEDIA = 2,
    STATUS_TYPE_PATH = 3,
    STATUS_DO_NOT_RETRY = 0x4000,
};

/* A report has a header, and an entry of the same size for each registrant. */
struct layout {
    uint32_t extended; /* EDS: for host identifiers of 128 bits */
    size_t size;
    size_t key_at;
};

static const struct layout extended = {1, 64, 8};
static const struct layout plain = {0, 24, 16};

/* One page, which every controller transfers. */
#define ENTRIES_AT_FIRST 63

uint32_t
nvme_command_namespace(int fd)
{
    int nsid = ioctl(fd, NVME_IOCTL_ID, 0);

    return nsid == -1 ? 0 : (uint32_t)nsid;
}

int
nvme_command_run(int fd, unsigned long request, struct nvme_passthru_cmd *c)
{
    int status = ioctl(fd, request, c);

    /* EWOULDBLOCK: the namespace has no path; EINTR: its controller was reset
     */
    if (status < 0)
        return errno == EWOULDBLOCK || errno == EINTR ? -ENOLINK : -errno;
    switch (status & STATUS_MASK) {
    case 0:
        return 0;
    case STATUS_INVALID_OPCODE:
    case STATUS_INVALID_FIELD:
        return -EOPNOTSUPP;
    case STATUS_HOST_ID_FORMAT:
        return -EPROTOTYPE;
    case STATUS_CONFLICT:
        return -EBADE;
    default:
        return (status & STATUS_MASK) >> 8 == STATUS_TYPE_PATH ? -ENOLINK
                                                               : -EIO;
    }
}

int
nvme_command_timers(int fd, struct nvme_timers *t)
{
    uint8_t page[IDENTIFY_LEN] = {};
    struct nvme_passthru_cmd identify = {.opcode = ADMIN_IDENTIFY,
                                         .addr = (uintptr_t)page,
                                         .data_len = sizeof page,
                                         .cdw10 = IDENTIFY_CONTROLLER};
    struct nvme_passthru_cmd feature = {.opcode = ADMIN_GET_FEATURES,
                                        .cdw10 = FEATURE_KEEP_ALIVE};
    int err = nvme_command_run(fd, NVME_IOCTL_ADMIN_CMD, &identify);

    if (!err)
        err = nvme_command_run(fd, NVME_IOCTL_ADMIN_CMD, &feature);
    t->cqt_ms = page[IDENTIFY_CQT_AT] | (uint32_t)page[IDENTIFY_CQT_AT + 1]
                                            << 8;
    t->kato_ms = err ? 0 : feature.result;
    return err;
}

int
nvme_command_flush(int fd, uint32_t nsid)
{
    struct nvme_passthru_cmd c = {.opcode = FLUSH, .nsid = nsid};
    int status = ioctl(fd, NVME_IOCTL_IO_CMD, &c);
    int code = status & STATUS_MASK;

    if (status < 0 || code >> 8 == STATUS_TYPE_PATH)
        return -ENOLINK;
    if (code == 0)
        return 0;
    if (code == STATUS_CONFLICT)
        return -EBADE;
    if (code == STATUS_INVALID_OPCODE)
        return -EOPNOTSUPP;
    if (code >> 8 == STATUS_TYPE_MEDIA)
        return -ENODATA;
    if (code == STATUS_INTERNAL_ERROR || (status & STATUS_DO_NOT_RETRY))
        return -EIO;
    return -ENOLINK;
}

int
nvme_command_register(int fd, uint32_t nsid, const struct pr_registration *r)
{
    uint64_t keys[2] = {htole64(r->old_key), htole64(r->new_key)};
    uint32_t action = r->new_key ? REGISTER_REPLACE : REGISTER_UNREGISTER;
    struct nvme_passthru_cmd c = {
        .opcode = RESERVATION_REGISTER,
        .nsid = nsid,
        .addr = (uintptr_t)keys,
        .data_len = sizeof keys,
        .cdw10 = (r->old_key ? action : 0) |
                 (r->flags & PR_FL_IGNORE_KEY ? REGISTER_IGNORE_KEY : 0),
    };

    return nvme_command_run(fd, NVME_IOCTL_IO_CMD, &c);
}

static int
parse_report(const uint8_t *report, const struct layout *layout, size_t room,
             struct lun_keys *s)
{
    size_t n = report[5] | (size_t)report[6] << 8;
    uint32_t generation;

    s->n = n;
    if (n > room)
        return -E2BIG;
    memcpy(&generation, report, sizeof(generation));
    s->generation = le32toh(generation);
    s->reserved = report[4] != 0;
    s->usable =
        report[4] == NVME_REGISTRANTS_ONLY || report[4] == NVME_ALL_REGISTRANTS;
    for (size_t i = 0; i < n; i++) {
        uint64_t key;

        memcpy(&key, report + (i + 1) * layout->size + layout->key_at,
               sizeof(key));
        s->keys[i] = le64toh(key);
    }
    return 0;
}

static int
report_as(int fd, uint32_t nsid, const struct layout *layout, size_t room,
          struct lun_keys *s)
{
    size_t len = (room + 1) * layout->size;
    uint8_t *report = calloc(1, len);
    struct nvme_passthru_cmd c = {
        .opcode = RESERVATION_REPORT,
        .nsid = nsid,
        .addr = (uintptr_t)report,
        .data_len = (uint32_t)len,
        .cdw10 = (uint32_t)(len / 4) - 1,
        .cdw11 = layout->extended,
    };
    int err = report ? nvme_command_run(fd, NVME_IOCTL_IO_CMD, &c) : -ENOMEM;

    if (!err)
        err = parse_report(report, layout, room, s);
    free(report);
    return err;
}

int
nvme_command_report(int fd, uint32_t nsid, struct lun_keys *s)
{
    const struct layout *layout = &extended;
    size_t room = ENTRIES_AT_FIRST;
    int err;

    s->n = 0;
    err = report_as(fd, nsid, layout, room, s);
    if (err == -EPROTOTYPE) {
        layout = &plain;
        err = report_as(fd, nsid, layout, room, s);
    }
    /* Only the reported count, since a controller may transfer as little as
     * 64 KiB.  The count can grow again meanwhile. */
    while (err == -E2BIG && s->n > room && s->n <= LUN_KEYS_MAX) {
        room = s->n;
        err = report_as(fd, nsid, layout, room, s);
    }
    if (err)
        s->n = 0;
    return err;
}
