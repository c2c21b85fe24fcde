/* SPDX-License-Identifier: BSD-3-Clause */
/* Persistent reservations on a kernel block device: one call, one command. */
#include "lun/disk/pr_block.h"

#include <errno.h>
#include <linux/pr.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "common/clock.h"
#include "common/thread.h"
#include "lun/disk/nvme.h"
#include "lun/disk/nvme_command.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/quirk.h"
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
#define NVME_DO_NOT_RETRY           0x4000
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
    if (answer == STATUS_TARGET_FAILURE)
        return -EIO;
    return answer & ~(STATUS_MASK | NVME_DO_NOT_RETRY) ? -ENOLINK : -EIO;
}

static int
try_ioctl(int fd, unsigned long request, void *arg, int tries)
{
    int ret = 0;

    for (int i = 0; i < tries; i++) {
        ret = ioctl(fd, request, arg);
        if (ret > 0)
            ret &= ~DRIVER_MASK;
        if (ret != STATUS_CHECK_CONDITION)
            break;
    }
    /* An NVMe controller was lost: nvme_execute_rq() in nvme/host/core.c. */
    if (ret < 0 && errno == EINTR)
        return -ENOLINK;
    if (ret < 0)
        return errno == ENOTTY || errno == EINVAL ? -EOPNOTSUPP : -errno;
    return ret == 0 ? 0 : judge(ret);
}

static int
pr_ioctl(int fd, unsigned long request, void *arg)
{
    return try_ioctl(fd, request, arg, TRIES);
}

/* Unlike the ioctls, this shows why a command has failed.  errors: sg_write */
static int
reserve_out(int fd, struct pr_wire_command c)
{
    uint8_t cdb[PR_WIRE_CDB_LEN], list[PR_WIRE_LIST_LEN];

    pr_wire_out(cdb, list, c);
    return sg_write(fd, cdb, sizeof cdb, list, sizeof list);
}

enum target {
    TARGET_SCSI,
    TARGET_NVME,
    TARGET_LINUX_NVME,
    TARGET_SPDK,
};

static enum target
target_of(int fd)
{
    struct lun_array names;

    if (!nvme_command_namespace(fd))
        return TARGET_SCSI;
    names = nvme_names_of(fd);
    if (quirk_is_spdk(&names))
        return TARGET_SPDK;
    return quirk_is_linux_nvme(&names) ? TARGET_LINUX_NVME : TARGET_NVME;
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
    /* A map without disks succeeds, and leaves the list as it was allocated. */
    if (in.num_keys == room && s->keys[0] == 0)
        return -ENOLINK;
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
    enum target target = target_of(fd);
    uint32_t nsid;
    int err;

    s->n = 0;
    s->abort_only = target == TARGET_NVME || target == TARGET_SPDK;
    s->skips_replace = target == TARGET_SPDK;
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

/* Linux repeats an aborted ioctl, but no SG_IO: scsi_decide_disposition().  Another
 * host's reset would then pass for this port's refusal of the key. */
static int
register_directly(int fd, struct pr_wire_command c)
{
    int err = -ECANCELED;

    for (int i = 0; i < TRIES && err == -ECANCELED; i++)
        err = reserve_out(fd, c);
    return err == -ECANCELED ? -EAGAIN : err;
}

/* Linux always sets APTPL, which tgt and FreeBSD's ctld refuse as an invalid
 * field.  No other failure may drop that bit, because the last REGISTER of any
 * host decides it for all keys.  On NVMe the setting is left as it is. */
static int
send_register(int fd, struct pr_registration *r)
{
    struct pr_wire_command c = {r->flags & PR_FL_IGNORE_KEY ? PR_REGISTER_IGNORE
                                                            : PR_REGISTER,
                                r->old_key, r->new_key, .persists = true};
    int first = pr_ioctl(fd, IOC_PR_REGISTER, r), err;
    uint32_t nsid;

    if (first != -EIO && first != -EOPNOTSUPP)
        return first;
    nsid = nvme_command_namespace(fd);
    err = nsid ? nvme_command_register(fd, nsid, r) : register_directly(fd, c);
    c.persists = false;
    if (!nsid && err == -EINVAL)
        err = register_directly(fd, c);
    if (err == -EAGAIN || err == -EUSERS)
        return -EIO;
    return !err || err == -EBADE ? err : first;
}

int
pr_block_register(int fd, uint64_t key)
{
    struct pr_registration out = {.new_key = key, .flags = PR_FL_IGNORE_KEY};
    int err = send_register(fd, &out);

    if (err != -EBADE)
        return err;
    /* On NVMe this was "register", which is refused to a host that has another
     * key there; any old one makes it "replace" (nvme_pr_register() in
     * drivers/nvme/host/pr.c).  That alone will not do: Linux's target long
     * refused it to a host that has none. */
    out.old_key = key;
    return send_register(fd, &out);
}

int
pr_block_replace(int fd, uint64_t key, uint64_t by)
{
    struct pr_registration out = {.old_key = key, .new_key = by};
    uint32_t nsid = by ? 0 : nvme_command_namespace(fd);

    /* Linux would register 0 as a key: nvme_pr_register(). */
    if (nsid)
        return nvme_command_register(fd, nsid, &out);
    return send_register(fd, &out);
}

/* Both types let write who is registered.  Where one host holds the reservation
 * and preempts another's key, Linux's own NVMe target says that it was done and
 * keeps the key: nvmet_pr_preempt() in drivers/nvme/target/pr.c, before "nvmet:
 * fix preempt of another registrant by the reservation holder" of 2026.  All it
 * does is to change the type, so that the next PREEMPT works.  SPDK cannot
 * restore the other type: lun/disk/quirk.h. */
static enum pr_type
type_for(enum target target)
{
    return target == TARGET_SCSI || target == TARGET_SPDK
               ? PR_WRITE_EXCLUSIVE_REG_ONLY
               : PR_WRITE_EXCLUSIVE_ALL_REGS;
}

int
pr_block_reserve(int fd, uint64_t key)
{
    struct pr_reservation out = {.key = key, .type = type_for(target_of(fd))};

    return pr_ioctl(fd, IOC_PR_RESERVE, &out);
}

int
pr_block_clear(int fd, uint64_t own)
{
    struct pr_clear out = {.key = own};

    return pr_ioctl(fd, IOC_PR_CLEAR, &out);
}

/* SPDK also reports success if another host's abort has removed the key and then
 * failed.  That cannot have happened this soon after the key was seen. */
static int
abort_on_spdk(int fd, struct pr_preempt *out)
{
    uint64_t until_ms = clock_real_ms() + QUIRK_SPDK_ABORT_MS * 99 / 100;
    struct lun_keys keys;
    int err = pr_block_read_keys(fd, &keys);
    bool present = false;

    for (size_t i = 0; !err && i < keys.n; i++)
        present |= keys.keys[i] == out->new_key;
    if (!err && !present)
        err = -EBADE;
    if (!err)
        err = try_ioctl(fd, IOC_PR_PREEMPT_ABORT, out, 1);
    return !err && clock_real_ms() >= until_ms ? -EIO : err;
}

int
pr_block_preempt(int fd, uint64_t own, uint64_t victim, bool abort)
{
    enum target target = target_of(fd);
    struct pr_preempt out = {
        .old_key = own, .new_key = victim, .type = type_for(target)};
    const struct pr_wire_command again = {.action = abort ? PR_PREEMPT_ABORT
                                                          : PR_PREEMPT,
                                          .key = own,
                                          .other = victim};
    /* NVMe has no unit attentions, and a second try would hide a failure. */
    int err = abort && target == TARGET_SPDK
                  ? abort_on_spdk(fd, &out)
                  : try_ioctl(fd, abort ? IOC_PR_PREEMPT_ABORT : IOC_PR_PREEMPT,
                              &out, target == TARGET_SCSI ? TRIES : 1);

    if (err != -EIO)
        return err;
    /* Only the sense data tell a refusal from a port that is not ready. */
    err = target == TARGET_SCSI ? reserve_out(fd, again) : -EAGAIN;
    if (err == -ECANCELED)
        return -EAGAIN;
    return err == -EINVAL || err == -ENOTTY ? -EOPNOTSUPP : err;
}
