/* SPDX-License-Identifier: BSD-3-Clause */
/* Translates the SCSI commands of detourctl prove to NVMe, so that one set of
 * rules tests both.  Reservations have the same type as in
 * lun/disk/pr_block.c, and are shown as PR_TYPE_REGISTRANTS.
 *
 * source:  NVMe Base Specification 2.0, 5.17 and 7; NVM Command Set 1.0, 3.2
 */
#include "ctl/nexus/nexus_nvme.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/bytes.h"
#include "lun/disk/nvme.h"
#include "lun/disk/nvme_command.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/quirk.h"

enum {
    OP_FLUSH = 0x00,
    OP_WRITE = 0x01,
    OP_READ = 0x02,
    OP_IDENTIFY = 0x06,
    OP_WRITE_ZEROES = 0x08,
    OP_DATASET = 0x09,
    OP_REGISTER = 0x0D,
    OP_ACQUIRE = 0x11,
    OP_RELEASE = 0x15,
};

/* Actions, in cdw10. */
enum {
    REGISTER = 0,
    UNREGISTER = 1,
    REPLACE = 2,
    ACQUIRE = 0,
    PREEMPT = 1,
    PREEMPT_ABORT = 2,
    CLEAR = 1,
};

#define IGNORE_KEY (1U << 3)
#define PERSIST    (3U << 30)
#define FUA        (1U << 30)
#define DEALLOCATE (1U << 2)

/* Identify Namespace. */
enum {
    IDENTIFY_LEN = 4096,
    FORMAT_IN_USE = 26,
    RESERVATION_CAPABILITIES = 31,
    FORMATS = 128,
};

struct call {
    const struct nexus_nvme *ns;
    int fd;
    struct nexus_command *c;
};

/* ---- paths ----------------------------------------------------------------
 */

struct nexus_nvme
nexus_nvme_describe(const char *name)
{
    struct nexus_nvme ns = {.nsid = (uint32_t)sysfs_read_number(name, "nsid"),
                            .names = nvme_names(name)};

    sysfs_read(name, "wwid", ns.wwid, sizeof(ns.wwid));
    return ns;
}

int
nexus_nvme_paths(const char *head, char disks[NEXUS_MAX][SYSFS_NAME_MAX],
                 char why[200])
{
    struct nvme_path paths[NEXUS_MAX];
    size_t n = nvme_paths(head, paths, NEXUS_MAX);
    const char *first = NULL;
    bool several = false;
    bool two = false;
    int used = 0;

    for (size_t i = 0; i < n && i < NEXUS_MAX; i++) {
        const struct nvme_path *p = &paths[i];

        several |= strcmp(p->host_id, paths[0].host_id) != 0;
        /* nvme_dev_user_cmd() in Linux takes I/O for one namespace only */
        if (p->namespaces != 1 || !nvme_path_usable(p))
            continue;
        first = first ? first : p->host_id;
        memcpy(disks[used++], p->controller, SYSFS_NAME_MAX);
        if (!two && strcmp(p->host_id, first) != 0) {
            two = true;
            memmove(disks[used - 1], disks[1], SYSFS_NAME_MAX);
            memcpy(disks[1], p->controller, SYSFS_NAME_MAX);
        }
    }
    if (two)
        return used;
    snprintf(disks[0], SYSFS_NAME_MAX, "%s", head);
    if (!several)
        return 1;
    snprintf(why, 200,
             "%s: two of its host IDs each need a live controller that has no "
             "other namespace",
             head);
    return -EINVAL;
}

/* ---- bytes ----------------------------------------------------------------
 */

static int
reply(const struct call *x, const void *data, size_t len)
{
    x->c->got = len < x->c->len ? len : x->c->len;
    memcpy(x->c->data, data, x->c->got);
    return 0;
}

static int
send_io(const struct call *x, struct nvme_passthru_cmd c, void *data,
        size_t len)
{
    c.nsid = x->ns->nsid;
    c.addr = (uintptr_t)data;
    c.data_len = (uint32_t)len;
    return nvme_command_run(x->fd, NVME_IOCTL_IO_CMD, &c);
}

/* ---- identity and size ----------------------------------------------------
 */

static int
identify(const struct call *x, uint8_t data[IDENTIFY_LEN])
{
    struct nvme_passthru_cmd c = {.opcode = OP_IDENTIFY,
                                  .nsid = x->ns->nsid,
                                  .addr = (uintptr_t)data,
                                  .data_len = IDENTIFY_LEN};

    return nvme_command_run(x->fd, NVME_IOCTL_ADMIN_CMD, &c);
}

/* Standard data, or the WWID as the SCSI name string of VPD page 83h. */
static int
inquiry(const struct call *x)
{
    const struct lun_array *a = &x->ns->names;
    size_t len = strlen(x->ns->wwid);
    uint8_t data[8 + LUN_ID_MAX] = {0};

    if (!x->c->cdb[1]) {
        snprintf((char *)&data[8], 29, "%-8s%-16s%-4s", a->vendor, a->product,
                 a->revision);
        return reply(x, data, 36);
    }
    if (x->c->cdb[2] != 0x83)
        return -EOPNOTSUPP;
    data[1] = 0x83;
    data[3] = (uint8_t)(4 + len);
    data[5] = 8;
    data[7] = (uint8_t)len;
    memcpy(&data[8], x->ns->wwid, len + 1);
    return reply(x, data, 8 + len);
}

static int
capacity(const struct call *x)
{
    uint8_t id[IDENTIFY_LEN] = {0};
    uint8_t data[32] = {0};
    const uint8_t *format;
    uint64_t blocks = 0;
    int err = identify(x, id);

    if (err)
        return err;
    format = &id[FORMATS + 4 * ((id[FORMAT_IN_USE] & 0x0F) |
                                (id[FORMAT_IN_USE] & 0x60) >> 1)];
    if (format[0] || format[1] || format[2] > 16) /* metadata, huge blocks */
        return -EOPNOTSUPP;
    for (size_t i = 8; i > 0; i--)
        blocks = blocks << 8 | id[i - 1];
    bytes_put(data, blocks - 1, 8);
    bytes_put(&data[8], UINT64_C(1) << format[2], 4);
    return reply(x, data, sizeof(data));
}

/* ---- data -----------------------------------------------------------------
 */

static int
transfer(const struct call *x, uint8_t opcode)
{
    struct nexus_command *c = x->c;
    uint64_t block = bytes_get(&c->cdb[2], 8);
    size_t len = opcode == OP_WRITE_ZEROES ? 0 : c->len;
    struct nvme_passthru_cmd io = {
        .opcode = opcode,
        .cdw10 = (uint32_t)block,
        .cdw11 = (uint32_t)(block >> 32),
        .cdw12 = (uint32_t)(bytes_get(&c->cdb[10], 4) - 1) |
                 (c->cdb[1] & 0x08 ? FUA : 0),
    };

    c->got = c->len;
    return send_io(x, io, len ? c->data : NULL, len);
}

static int
deallocate(const struct call *x)
{
    const uint8_t *list = x->c->data;
    /* 32 bits of attributes and 32 of length, then the first block */
    uint64_t range[2] = {htole64(bytes_get(&list[16], 4) << 32),
                         htole64(bytes_get(&list[8], 8))};

    return send_io(
        x,
        (struct nvme_passthru_cmd){.opcode = OP_DATASET, .cdw11 = DEALLOCATE},
        range, sizeof(range));
}

/* ---- reservations ---------------------------------------------------------
 */

static int
reserve_in(const struct call *x)
{
    uint8_t data[PR_WIRE_KEYS_LEN(LUN_KEYS_MAX)] = {0};
    struct lun_keys s;
    size_t len = 0;
    int err = nvme_command_report(x->fd, x->ns->nsid, &s);

    if (err)
        return err;
    if (x->c->cdb[1] == PR_READ_KEYS) {
        for (size_t i = 0; i < s.n; i++, len += 8)
            bytes_put(&data[8 + len], s.keys[i], 8);
    } else if (s.reserved) {
        len = 16;
        data[21] = s.usable ? PR_TYPE_REGISTRANTS : 1;
    }
    bytes_put(data, s.generation, 4);
    bytes_put(&data[4], len, 4);
    return reply(x, data, 8 + len);
}

static int
send_keys(const struct call *x, uint8_t opcode, uint32_t action)
{
    const uint8_t *list = x->c->data;
    uint64_t keys[2] = {htole64(bytes_get(list, 8)),
                        htole64(bytes_get(&list[8], 8))};

    return send_io(
        x, (struct nvme_passthru_cmd){.opcode = opcode, .cdw10 = action}, keys,
        opcode == OP_RELEASE ? 8 : sizeof(keys));
}

/* Linux's own target accepts a request for persistence without having it, so the
 * namespace's capabilities answer for APTPL too. */
static int
register_key(const struct call *x)
{
    const uint8_t *list = x->c->data;
    uint32_t flags = IGNORE_KEY | (list[20] & 1 ? PERSIST : 0);
    uint8_t id[IDENTIFY_LEN] = {0};
    int err = flags & PERSIST ? identify(x, id) : 0;

    if (!err && (flags & PERSIST) && !(id[RESERVATION_CAPABILITIES] & 1))
        err = -EINVAL;
    if (!err)
        err = send_keys(x, OP_REGISTER, REGISTER | flags);
    if (err == -EBADE)
        err = send_keys(x, OP_REGISTER, REPLACE | flags);
    return err == -EOPNOTSUPP ? -EINVAL : err;
}

static int
reserve_out(const struct call *x)
{
    const uint8_t *list = x->c->data;
    const uint32_t type =
        (uint32_t)(quirk_is_spdk(&x->ns->names) ? NVME_REGISTRANTS_ONLY
                                                : NVME_ALL_REGISTRANTS)
        << 8;

    switch (x->c->cdb[1]) {
    case PR_REGISTER_IGNORE:
        return register_key(x);
    case PR_REGISTER:
        return send_keys(x, OP_REGISTER,
                         bytes_get(&list[8], 8) ? REPLACE : UNREGISTER);
    case PR_RESERVE:
        return send_keys(x, OP_ACQUIRE, ACQUIRE | type);
    case PR_PREEMPT:
        return send_keys(x, OP_ACQUIRE, PREEMPT | type);
    case PR_PREEMPT_ABORT:
        return send_keys(x, OP_ACQUIRE, PREEMPT_ABORT | type);
    case PR_CLEAR:
        return send_keys(x, OP_RELEASE, CLEAR);
    default:
        return -EOPNOTSUPP;
    }
}

/* ---- any command ----------------------------------------------------------
 */

static int
translate(const struct call *x)
{
    static const uint8_t knows_fua[4] = {3, 0, 0x10};

    switch (x->c->cdb[0]) {
    case 0x12: /* INQUIRY */
        return inquiry(x);
    case 0x1A: /* MODE SENSE (6) */
        return reply(x, knows_fua, sizeof(knows_fua));
    case 0x42: /* UNMAP */
        return deallocate(x);
    case 0x5E: /* PERSISTENT RESERVE IN */
        return reserve_in(x);
    case 0x5F: /* PERSISTENT RESERVE OUT */
        return reserve_out(x);
    case 0x88: /* READ (16) */
        return transfer(x, OP_READ);
    case 0x8A: /* WRITE (16) */
        return transfer(x, OP_WRITE);
    case 0x91: /* SYNCHRONIZE CACHE (16) */
        return send_io(x, (struct nvme_passthru_cmd){.opcode = OP_FLUSH}, NULL,
                       0);
    case 0x93: /* WRITE SAME (16), sent only to see that it is refused */
        return transfer(x, OP_WRITE_ZEROES);
    case 0x9E: /* READ CAPACITY (16) */
        return capacity(x);
    default:
        return -EOPNOTSUPP;
    }
}

int
nexus_nvme_run(const struct nexus_nvme *ns, int fd, struct nexus_command *c)
{
    const struct call x = {ns, fd, c};
    int err;

    if (c->cdb_len == 0)
        return -EOPNOTSUPP;
    err = translate(&x);
    switch (-err) {
    case 0:
        return 0;
    case EBADE:
        c->status = 0x18; /* RESERVATION CONFLICT */
        return 0;
    case EOPNOTSUPP:
    case EINVAL: /* ILLEGAL REQUEST: operation code, parameter list */
        c->key = 5;
        c->code = err == -EINVAL ? 0x2600 : 0x2000;
        break;
    case EIO: /* HARDWARE ERROR: internal target failure */
        c->key = 4;
        c->code = 0x4400;
        break;
    default:
        return -ENOLINK;
    }
    c->status = 0x02; /* CHECK CONDITION */
    return 0;
}
