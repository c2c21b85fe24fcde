/* SPDX-License-Identifier: BSD-3-Clause */
/* The ioctls that send one command: SG_IO, IOC_PR_* and SG_SCSI_RESET. */
#include <linux/nvme_ioctl.h>
#include <linux/pr.h>
#include <scsi/sg.h>
#include <sys/ioctl.h>

#include "common/bytes.h"
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/adapter.h"
#include "tests/sim/san/array.h"
#include "tests/sim/san/device.h"
#include "tests/sim/san/view.h"

/* Of newer kernels' linux/pr.h. */
struct keys_in {
    uint32_t generation, n;
    uint64_t keys;
};
struct reservation_in {
    uint64_t key;
    uint32_t generation, type;
};
#define READ_KEYS        _IOWR('p', 206, struct keys_in)
#define READ_RESERVATION _IOR('p', 207, struct reservation_in)

enum {
    STATUS_CHECK = 0x02,
    STATUS_CONFLICT = 0x18,
    STATUS_ABORTED = 0x40
};
enum {
    DID_NO_CONNECT = 1,
    DID_TIME_OUT = 3,
    DID_DISRUPTED = 14,
    DID_FAILFAST
};
enum {
    NVME_INVALID_OPCODE = 1,
    NVME_CONFLICT = 0x83,
    NVME_WRITE_FAULT = 0x280,
    NVME_PATH_ERROR = 0x370
};

struct call {
    struct path *path;
    struct command command;
    unsigned retries;
    enum outcome outcome;
    bool done;
};

static void *
run_call(void *arg)
{
    struct call *call = arg;

    call->outcome = path_execute(call->path, &call->command, call->retries);
    call->done = true;
    wake(call);
    return NULL;
}

/* In production the helper sends these commands, so they outlive their process.
 * It keeps the process's locks during those that change something.  Here the
 * process itself lasts that long. */
static enum outcome
send(struct node d, struct command *c, unsigned retries)
{
    struct call *call = NEW(struct call);
    enum outcome outcome;

    c->lun = d.lun;
    *call = (struct call){d.path, *c,
                          .retries = site.transport == SCSI ? retries : 0};
    if (c->op == OP_PR_OUT)
        kernel_enter();
    spawn(d.path->host->kernel, run_call, call);
    while (!call->done)
        wait_on(call, NEVER);
    *c = call->command;
    outcome = call->outcome;
    free(call);
    if (outcome == WRITE_ERROR)
        judge_returned(d.path->host, c, ENODATA);
    kernel_leave();
    return outcome;
}

/* ---- linux/pr.h ---- */

/* sd_scsi_to_pr_err() and nvme_status_to_pr_err() */
static int
pr_result(enum outcome outcome)
{
    switch (outcome) {
    case GOOD:
        return 0;
    case CONFLICT:
        return STATUS_CONFLICT;
    case INVALID_CDB:
    case INVALID_PARAMETER:
        return fail_with(EINVAL);
    case DISRUPTED:
        return site.transport == NVME ? fail_with(EINTR) : DID_DISRUPTED << 16;
    case OFFLINE:
        return DID_FAILFAST << 16;
    case IN_TRANSITION:
        return site.transport == NVME ? DID_NO_CONNECT << 16 : STATUS_CHECK;
    default:
        return STATUS_CHECK;
    }
}

static int
pr_out(struct node d, uint8_t action, uint64_t key, uint64_t other,
       uint32_t type)
{
    struct command c = {OP_PR_OUT,
                        .order = {.action = action,
                                  .type = type == PR_WRITE_EXCLUSIVE_ALL_REGS
                                              ? RESERVE_WRITE_ALL
                                              : RESERVE_WRITE_REGISTRANTS,
                                  .key = key,
                                  .action_key = other,
                                  .aptpl = action == RESERVE_REGISTER ||
                                           action == RESERVE_REGISTER_IGNORE}};

    return pr_result(send(d, &c, SD_RETRIES));
}

static int
pr_in(struct node d, struct keys_in *keys, struct reservation_in *reservation)
{
    struct command c = {OP_PR_IN, .order.action = !keys};
    int status =
        site.pr_ioctls ? pr_result(send(d, &c, SD_RETRIES)) : fail_with(ENOTTY);

    if (!c.reply)
        return status;
    if (keys) {
        uint32_t room = keys->n;

        keys->generation = (uint32_t)bytes_get(c.reply, 4);
        keys->n = (uint32_t)bytes_get(c.reply + 4, 4) / 8;
        for (size_t i = 0; i < MIN(room, keys->n); i++)
            ((uint64_t *)(uintptr_t)keys->keys)[i] =
                bytes_get(c.reply + 8 + 8 * i, 8);
    } else if (reservation && c.reply[21]) {
        *reservation = (struct reservation_in){
            bytes_get(c.reply + 8, 8), (uint32_t)bytes_get(c.reply, 4),
            c.reply[21] == RESERVE_WRITE_ALL ? PR_WRITE_EXCLUSIVE_ALL_REGS
                                             : PR_WRITE_EXCLUSIVE_REG_ONLY};
    }
    free(c.reply);
    return status;
}

static int
pr_ioctl(struct node d, unsigned long request, void *arg)
{
    const struct pr_registration *registration = arg;
    const struct pr_reservation *reservation = arg;
    const struct pr_preempt *preemption = arg;

    switch (request) {
    case IOC_PR_REGISTER:
        return pr_out(
            d, registration->flags ? RESERVE_REGISTER_IGNORE : RESERVE_REGISTER,
            registration->old_key, registration->new_key, 0);
    case IOC_PR_RESERVE:
        return pr_out(d, RESERVE_RESERVE, reservation->key, 0,
                      reservation->type);
    case IOC_PR_PREEMPT:
    case IOC_PR_PREEMPT_ABORT:
        return pr_out(
            d,
            request == IOC_PR_PREEMPT ? RESERVE_PREEMPT : RESERVE_PREEMPT_ABORT,
            preemption->old_key, preemption->new_key, preemption->type);
    case READ_KEYS:
        return pr_in(d, arg, NULL);
    case READ_RESERVATION:
        return pr_in(d, NULL, arg);
    default:
        return fail_with(ENOTTY);
    }
}

static int
nvme_status(enum outcome outcome)
{
    switch (outcome) {
    case GOOD:
        return 0;
    case CONFLICT:
        return NVME_CONFLICT;
    case WRITE_ERROR:
        return NVME_WRITE_FAULT;
    default:
        return NVME_PATH_ERROR;
    }
}

/* Only Flush, and Reservation Register, which leaves PTPL alone. */
static int
nvme_command(struct node d, const struct nvme_passthru_cmd *n)
{
    const uint64_t *keys = (const uint64_t *)(uintptr_t)n->addr;
    struct command c = {.op = OP_PR_OUT};

    if (n->opcode == 0x00)
        return nvme_status(send(d, &(struct command){.op = OP_FLUSH}, 0));
    if (n->opcode != 0x0D)
        return NVME_INVALID_OPCODE;
    c.order = (struct reserve_order){
        .action = n->cdw10 & 8 ? RESERVE_REGISTER_IGNORE : RESERVE_REGISTER,
        .key = le64toh(keys[0]),
        .action_key = le64toh(keys[1]),
        .aptpl = reservations[d.lun].aptpl};
    return nvme_status(send(d, &c, 0));
}

/* Identify, with a Command Quiesce Time of 0, and the keep alive timeout. */
static int
nvme_admin_command(struct nvme_passthru_cmd *n)
{
    n->result = n->opcode == 0x0A ? path_kato_s() * 1000 : 0;
    return 0;
}

/* ---- scsi/sg.h ---- */

constexpr uint8_t MODE_SENSE = 0x1A;

static struct command
decode(const uint8_t *cdb, const uint8_t *data)
{
    switch (cdb[0]) {
    case 0x00:
    case MODE_SENSE:
        return (struct command){.op = OP_TEST};
    case 0x12:
        return (struct command){.op = OP_INQUIRY};
    case 0x35:
        return (struct command){.op = OP_FLUSH};
    case 0x5E:
        return (struct command){OP_PR_IN, .order.action = cdb[1]};
    case 0x5F:
        return (struct command){OP_PR_OUT,
                                .order = {.action = cdb[1],
                                          .type = cdb[2],
                                          .key = bytes_get(data, 8),
                                          .action_key = bytes_get(data + 8, 8),
                                          .aptpl = data[20] & 1}};
    default:
        return (struct command){.op = OP_READ};
    }
}

static void
give(struct sg_io_hdr *h, const void *data, size_t size)
{
    size = MIN(size, h->dxfer_len);
    memcpy(h->dxferp, data, size);
    h->resid = (int)(h->dxfer_len - size);
}

/* sg_io() in drivers/scsi/scsi_ioctl.c allows no retry. */
static int
sg_io(struct node d, struct sg_io_hdr *h)
{
    struct command c = decode(h->cmdp, h->dxferp);
    struct vpd_83 page = vpd_83_of(d.lun);
    enum outcome o = send(d, &c, 0);
    const uint8_t mode[24] = {23, [4] = 0x08, 18,
                              view_array_has_cache() ? 0x04 : 0};

    h->status = o >= SENSE      ? STATUS_CHECK
                : o == CONFLICT ? STATUS_CONFLICT
                : o == ABORTED  ? STATUS_ABORTED
                                : 0;
    h->host_status = o == DISRUPTED   ? DID_DISRUPTED
                     : o == OFFLINE   ? DID_FAILFAST
                     : o == TIMED_OUT ? DID_TIME_OUT
                                      : 0;
    if (o >= SENSE) {
        const uint8_t sense[18] = {0x70,
                                   0,
                                   (uint8_t)(o >> 16),
                                   [7] = 10,
                                   [12] = (uint8_t)(o >> 8),
                                   (uint8_t)o};

        memcpy(h->sbp, sense, h->sb_len_wr = sizeof sense);
    }
    if (c.reply)
        give(h, c.reply, c.reply_len);
    else if (o == GOOD && h->cmdp[0] == MODE_SENSE)
        give(h, mode, sizeof mode);
    else if (o == GOOD && c.op == OP_INQUIRY && h->cmdp[1])
        give(h, &page, sizeof page);
    else if (o == GOOD && c.op == OP_INQUIRY)
        give(h, INQUIRY_DATA, INQUIRY_SIZE);
    free(c.reply);
    return 0;
}

static int
sg_reset(struct node d, int what)
{
    if (adapter_is_stopped(adapter_of(d.path)))
        return fail_with(EAGAIN);
    return what == SG_SCSI_RESET_NOTHING || adapter_reset_lun(d.path, d.lun)
               ? 0
               : fail_with(EIO);
}

/* scsi_ioctl_block_when_processing_errors(), for a disk opened with O_NONBLOCK */
static int
scsi_ioctl(struct node d, unsigned long request, void *arg)
{
    if (request == SG_SCSI_RESET)
        return sg_reset(d, *(int *)arg);
    adapter_await(d.path);
    if (path_is_offline(d.path, d.lun))
        return fail_with(ENODEV);
    if (request == SG_IO)
        return sg_io(d, arg);
    return request == SG_GET_VERSION_NUM ? 0 : fail_with(ENOTTY);
}

int
passthrough_ioctl(struct node d, unsigned long request, void *arg)
{
    bool nvme = site.transport == NVME;

    d.path = d.path ?: multipath_choose(current->host, d.lun, 0);
    if (!d.path)
        return fail_with(nvme ? EWOULDBLOCK : EIO);
    if (_IOC_TYPE(request) == 'p')
        return pr_ioctl(d, request, arg);
    if (nvme && request == NVME_IOCTL_IO_CMD)
        return nvme_command(d, arg);
    if (nvme && request == NVME_IOCTL_ADMIN_CMD)
        return nvme_admin_command(arg);
    if (nvme)
        return request == NVME_IOCTL_ID ? (int)d.lun + 1 : fail_with(ENOTTY);
    return scsi_ioctl(d, request, arg);
}
