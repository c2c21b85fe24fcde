/* SPDX-License-Identifier: BSD-3-Clause */
/* Persistent reservations on a kernel block device: one call, one command. */
#include "lun/disk/pr_block.h"

#include <errno.h>
#include <linux/pr.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "common/thread.h"
#include "lun/disk/nvme_command.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/sg.h"

/* linux/pr.h of Linux 6.19 */
#ifndef IOC_PR_READ_KEYS
struct pr_read_keys {
    uint32_t generation;
    uint32_t num_keys;
    uint64_t keys_ptr;
};
struct pr_read_reservation {
    uint64_t key;
    uint32_t generation;
    uint32_t type;
};
#define IOC_PR_READ_KEYS        _IOWR('p', 206, struct pr_read_keys)
#define IOC_PR_READ_RESERVATION _IOR('p', 207, struct pr_read_reservation)
#endif

/* A positive answer is a SCSI status in the low byte and what the host
 * adapter says in bits 16 to 23: enum pr_status of linux/pr.h.  Older kernels:
 *
 *   SCSI < 5.14  the driver byte, bits 24 to 31, marks sense data
 *                (sd_pr_command() in drivers/scsi/sd.c)
 *   SCSI 6.1     bits 8 to 15 mark sense data that another path would give
 *                too, such as ILLEGAL REQUEST (SCSIML_STAT_TGT_FAILURE)
 *   NVMe < 6.3   NVMe's own status: code, type from bit 8, "do not retry" in
 *                bit 14 (nvme_pr_command() in drivers/nvme/host) */
#define STATUS_CHECK_CONDITION      0x02
#define STATUS_RESERVATION_CONFLICT 0x18
#define STATUS_TARGET_FAILURE       0x402 /* a reserved type in NVMe */
#define STATUS_MASK                 0xff
#define DRIVER_MASK                 (0x7f << 24)
#define NVME_CONFLICT               0x83 /* no SCSI status is odd */
#define NVME_STATUS_MASK            0x7ff

/* The kernel does not tell what the CHECK CONDITION was; mostly it is one
 * UNIT ATTENTION after another, and those end. */
#define TRIES 6

static int
judge(int answer)
{
    if ((answer & STATUS_MASK) == STATUS_RESERVATION_CONFLICT ||
        (answer & NVME_STATUS_MASK) == NVME_CONFLICT)
        return -EBADE;
    if (answer == STATUS_CHECK_CONDITION || answer == STATUS_TARGET_FAILURE)
        return -EIO;
    return answer & ~STATUS_MASK ? -ENOLINK : -EIO;
}

static int
pr_ioctl(int fd, unsigned long request, void *arg)
{
    int ret = 0;

    for (int i = 0; i < TRIES; i++) {
        ret = ioctl(fd, request, arg);
        if (ret > 0)
            ret &= ~DRIVER_MASK;
        if (ret != STATUS_CHECK_CONDITION)
            break;
    }
    if (ret < 0)
        return errno == ENOTTY || errno == EINVAL ? -EOPNOTSUPP : -errno;
    return ret == 0 ? 0 : judge(ret);
}

/* PERSISTENT RESERVE IN; returns the bytes that came. */
static int
reserve_in(int fd, enum pr_wire_in action, uint8_t *buf, uint16_t len)
{
    uint8_t cdb[PR_WIRE_CDB_LEN];
    int n;

    pr_wire_in(cdb, action, len);
    n = sg_read(fd, cdb, sizeof cdb, buf, len);
    return n == -ENOTTY ? -EOPNOTSUPP : n;
}

/* How many keys are asked for at first.  The most there can be are asked for
 * only where there are many: NVMe has 64 bytes for each, and a controller may
 * take no transfer as large as that (MDTS), which looks like EINVAL.  The
 * kernel's own limit is far away: PR_KEYS_MAX of linux/pr.h, 65536. */
#define KEYS_AT_FIRST 256

/* ALLOCATION LENGTH has 16 bits: SPC-4 6.15.1. */
_Static_assert(PR_WIRE_KEYS_LEN(LUN_KEYS_MAX + 1) <= UINT16_MAX, "one command");

static int
ask_kernel(int fd, struct lun_keys *s, uint32_t room)
{
    struct pr_read_keys in = {.num_keys = room, .keys_ptr = (uintptr_t)s->keys};
    int err = pr_ioctl(fd, IOC_PR_READ_KEYS, &in);

    if (err)
        return err;
    if (in.num_keys >= room) /* see ask_twice */
        return -E2BIG;
    s->n = in.num_keys;
    s->generation = in.generation;
    return 0;
}

static int
ask_target(int fd, struct lun_keys *s, uint32_t room)
{
    uint16_t len = (uint16_t)PR_WIRE_KEYS_LEN(room);
    uint8_t *buf = malloc(len);
    int n = buf ? reserve_in(fd, PR_READ_KEYS, buf, len) : -ENOMEM;

    if (n >= 0) /* one less: see ask_twice */
        n = pr_wire_keys(buf, (size_t)n, s->keys, room - 1, &s->generation);
    free(buf);
    if (n < 0)
        return n == -EOVERFLOW ? -E2BIG : n == -EPROTO ? -EIO : n;
    s->n = (size_t)n;
    return 0;
}

/* Once more with all the room there is, where that is needed.
 *
 * A list that fills its room may be a part of one: older LIOs tell the length
 * of what they send, not of what there is (core_scsi3_pri_read_keys() in
 * drivers/target/target_core_pr.c). */
static int
ask_twice(int (*ask)(int, struct lun_keys *, uint32_t), int fd,
          struct lun_keys *s)
{
    int err = ask(fd, s, KEYS_AT_FIRST);

    return err == -E2BIG ? ask(fd, s, LUN_KEYS_MAX + 1) : err;
}

int
pr_block_read_keys(int fd, struct lun_keys *s)
{
    uint32_t nsid;
    int err;

    s->n = 0;
    err = ask_twice(ask_kernel, fd, s);
    if (err != -EOPNOTSUPP)
        return err;
    nsid = nvme_command_namespace(fd);
    return nsid ? nvme_command_report(fd, nsid, s)
                : ask_twice(ask_target, fd, s);
}

struct reservation {
    int fd;
    int error;
    bool reserved, usable;
    uint32_t generation; /* Linux may leave it 0 if there is no reservation */
    bool lost_write;     /* sg_take_lost_write, of a thread of its own */
};

static int
ask_namespace(struct reservation *r, uint32_t nsid)
{
    struct lun_keys now = {.reserved = false};
    int err = nvme_command_report(r->fd, nsid, &now);

    r->reserved = now.reserved;
    r->usable = now.usable;
    r->generation = now.generation;
    return err;
}

static int
read_reservation(struct reservation *r)
{
    struct pr_read_reservation in = {0};
    uint8_t buf[PR_WIRE_RESERVATION_LEN];
    struct pr_wire_reservation wire;
    uint32_t nsid;
    int err = pr_ioctl(r->fd, IOC_PR_READ_RESERVATION, &in);

    if (!err) {
        r->reserved = in.type != 0;
        r->usable = in.type == PR_WRITE_EXCLUSIVE_REG_ONLY ||
                    in.type == PR_WRITE_EXCLUSIVE_ALL_REGS;
        r->generation = in.generation;
    }
    if (err != -EOPNOTSUPP)
        return err;
    nsid = nvme_command_namespace(r->fd);
    if (nsid)
        return ask_namespace(r, nsid);
    err = reserve_in(r->fd, PR_READ_RESERVATION, buf, sizeof buf);
    if (err < 0)
        return err;
    if (pr_wire_reservation(buf, (size_t)err, &wire) < 0)
        return -EIO;
    r->reserved = wire.type != 0;
    r->usable = wire.usable;
    r->generation = wire.generation;
    return 0;
}

int
pr_block_read_reservation(int fd, struct lun_keys *s)
{
    struct reservation r = {.fd = fd};
    int err = read_reservation(&r);

    s->reserved = r.reserved;
    s->usable = r.usable;
    return err;
}

static void *
read_beside(void *opaque)
{
    struct reservation *r = opaque;

    r->error = read_reservation(r);
    r->lost_write = sg_take_lost_write();
    return NULL;
}

/* The array may execute the two commands in either order.  With equal
 * generations no key has changed between them, so the order does not matter. */
int
pr_block_read_both(int fd, struct lun_keys *s, bool at_once)
{
    struct reservation r = {.fd = fd};
    pthread_t thread;
    bool beside = at_once && thread_start(&thread, read_beside, &r) == 0;
    int err = pr_block_read_keys(fd, s);

    if (beside)
        pthread_join(thread, NULL);
    if (r.lost_write)
        sg_note_lost_write();
    if (err)
        return err;
    if (!beside || r.error || r.generation != s->generation)
        return pr_block_read_reservation(fd, s);
    s->reserved = r.reserved;
    s->usable = r.usable;
    return 0;
}

int
pr_block_register(int fd, uint64_t key)
{
    struct pr_registration out = {.new_key = key, .flags = PR_FL_IGNORE_KEY};
    int err = pr_ioctl(fd, IOC_PR_REGISTER, &out);

    if (err != -EBADE)
        return err;
    /* On NVMe this was "register", which is refused to a host that has another
     * key there; any old one makes it "replace" (nvme_pr_register() in
     * drivers/nvme/host/pr.c).  That alone will not do: Linux's target long
     * refused it to a host that has none. */
    out.old_key = key;
    return pr_ioctl(fd, IOC_PR_REGISTER, &out);
}

int
pr_block_replace(int fd, uint64_t key, uint64_t by)
{
    struct pr_registration out = {.old_key = key, .new_key = by};

    return pr_ioctl(fd, IOC_PR_REGISTER, &out);
}

/* Both types let write who is registered.  Where one host holds the reservation
 * and preempts another's key, Linux's own NVMe target says that it was done and
 * keeps the key: nvmet_pr_preempt() in drivers/nvme/target/pr.c, before "nvmet:
 * fix preempt of another registrant by the reservation holder" of 2026.  All it
 * does is to change the type, so that the next PREEMPT works. */
static enum pr_type
type_for(int fd)
{
    return nvme_command_namespace(fd) ? PR_WRITE_EXCLUSIVE_ALL_REGS
                                      : PR_WRITE_EXCLUSIVE_REG_ONLY;
}

int
pr_block_reserve(int fd, uint64_t key)
{
    struct pr_reservation out = {.key = key, .type = type_for(fd)};

    return pr_ioctl(fd, IOC_PR_RESERVE, &out);
}

int
pr_block_clear(int fd, uint64_t own)
{
    struct pr_clear out = {.key = own};

    return pr_ioctl(fd, IOC_PR_CLEAR, &out);
}

int
pr_block_preempt(int fd, uint64_t own, uint64_t victim, bool abort)
{
    struct pr_preempt out = {
        .old_key = own, .new_key = victim, .type = type_for(fd)};
    int err = pr_ioctl(fd, abort ? IOC_PR_PREEMPT_ABORT : IOC_PR_PREEMPT, &out);

    /* an ILLEGAL REQUEST looks like any other CHECK CONDITION here */
    return abort && err == -EIO ? -EOPNOTSUPP : err;
}
