/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs a privileged command, or has the helper run it. */
#include "lun/disk/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "common/helper/helper.h"
#include "common/rules.h"
#include "common/scoped.h"
#include "lun/disk/connection.h"
#include "lun/disk/identity.h"
#include "lun/disk/nvme_command.h"
#include "lun/disk/pr_block.h"
#include "lun/disk/rescan.h"

/* ---- where to ------------------------------------------------------------ */

struct disk
disk_at(const struct device *d, dev_t dev)
{
    return (struct disk){
        .lun = d->helper_name, .lun_fd = d->fd, .dev = dev, .fd = -1};
}

struct disk
disk_at_path(const char *path, dev_t dev)
{
    return (struct disk){
        .lun = helper_name(path), .lun_fd = -1, .dev = dev, .fd = -1};
}

/* A client gets no descriptor of a disk, since its LUN may be only a part of it. */
int
disk_open(struct disk *to, const char *name, int mode)
{
    char path[SYSFS_NAME_MAX + 8];

    if (helper_is_used()) {
        to->dev = sysfs_dev(name);
        return to->dev ? 0 : -ENXIO;
    }
    /* Without O_EXCL a path may be opened although dm holds it. */
    snprintf(path, sizeof path, "/dev/%s", name);
    to->fd = open(path, mode | O_NONBLOCK | O_CLOEXEC, 0);
    return to->fd < 0 ? -errno : 0;
}

void
disk_close(const struct disk *to)
{
    scoped_fd_end(&to->fd);
}

void
disk_hold(struct disk *to, int fd)
{
    bool fits = to->nlocks < sizeof to->locks / sizeof *to->locks;

    INVARIANT(fits);
    if (fd >= 0 && fits)
        to->locks[to->nlocks++] = fd;
}

/* ---- in this process ----------------------------------------------------- */

/* Linux would repeat an ordinary read for minutes while a port is starting. */
static int
probe(int fd)
{
    static const uint8_t read_10[10] = {0x28, [8] = 1};
    _Alignas(LUN_BUFFER_ALIGN) char block[LUN_BUFFER_ALIGN];
    unsigned size = 0;
    int n;

    if (ioctl(fd, BLKSSZGET, &size) < 0 || size > sizeof block)
        return -EOPNOTSUPP;
    n = sg_read(fd, read_10, sizeof read_10, block, size);
    return n < 0 ? n : 0;
}

static int
flush(int fd)
{
    uint32_t nsid = nvme_command_namespace(fd);

    return nsid ? nvme_command_flush(fd, nsid) : sg_flush(fd);
}

static int
rescan(dev_t dev, char *why)
{
    char name[SYSFS_NAME_MAX];
    int err = sysfs_name(dev, name);

    return err ? err : rescan_disk(name, why, DISK_WHY_MAX);
}

static int
reconnect(dev_t dev, unsigned port)
{
    char name[SYSFS_NAME_MAX];
    int err = sysfs_name(dev, name);

    return err ? err : connection_close(name, port);
}

int
disk_run(const struct disk *to, const struct helper_request *r, void *data)
{
    int fd = to->fd >= 0 ? to->fd : to->lun_fd;

    switch (r->command) {
    case DISK_READ_MAP:
        return dm_read(to->dev, data);
    case DISK_FAIL_QUEUED:
        return dm_fail_queued(to->dev);
    case DISK_FAIL_PATH:
        return dm_fail_path(to->dev, r->args[0]);
    case DISK_RESCAN:
        return rescan(to->dev, data);
    case DISK_RECONNECT:
        return reconnect(to->dev, (unsigned)r->args[0]);
    case DISK_INQUIRE:
        return sg_inquire(fd, data);
    case DISK_IDENTIFY:
        return identity_of_disk(fd, data);
    case DISK_PROBE:
        return probe(fd);
    case DISK_EMPTY_WRITE:
        return sg_empty_write(fd);
    case DISK_FLUSH:
        return flush(fd);
    case DISK_READ_CACHE:
        return sg_read_cache(fd);
    case DISK_TIMERS:
        return nvme_command_timers(fd, data);
    case DISK_IS_SCSI:
        return sg_is_scsi(fd);
    case DISK_READ_KEYS:
        return pr_block_read_both(fd, data, r->args[0]);
    case DISK_REGISTER:
        return pr_block_register(fd, r->args[0]);
    case DISK_REPLACE:
        return pr_block_replace(fd, r->args[0], r->args[1]);
    case DISK_RESERVE:
        return pr_block_reserve(fd, r->args[0]);
    case DISK_CLEAR:
        return pr_block_clear(fd, r->args[0]);
    case DISK_PREEMPT:
    case DISK_PREEMPT_ABORT:
        return pr_block_preempt(fd, r->args[0], r->args[1],
                                r->command == DISK_PREEMPT_ABORT);
    case DISK_CAN_RESET:
    case DISK_RESET:
        return sg_reset_lun(fd, r->command == DISK_CAN_RESET);
    default:
        return -ENXIO;
    }
}

size_t
disk_data_len(enum disk_command command)
{
    static const size_t lengths[DISK_COMMANDS] = {
        [DISK_READ_MAP] = sizeof(struct dm_map),
        [DISK_RESCAN] = DISK_WHY_MAX,
        [DISK_INQUIRE] = SG_INQUIRY_LEN,
        [DISK_IDENTIFY] = LUN_ID_MAX,
        [DISK_READ_KEYS] = sizeof(struct lun_keys),
        [DISK_TIMERS] = sizeof(struct nvme_timers),
    };

    return command < DISK_COMMANDS ? lengths[command] : 0;
}

/* ---- here or in the helper ----------------------------------------------- */

/* The locks travel with the request.  So they are held while it waits in the
 * socket and while it runs, whichever of the two processes is killed. */
static struct helper_call
call_of(const struct disk *to, enum disk_command command)
{
    struct helper_call c = {
        .request = {HELPER_DISK, command, to->lun, to->dev, {0}},
        .fds = {to->lun_fd},
        .nfds = to->lun_fd >= 0};
    bool needs_locks =
        command >= DISK_FIRST_FENCING || command == DISK_FAIL_PATH;

    if (needs_locks && rule_kept(RULE_HELPER))
        for (size_t i = 0; i < to->nlocks; i++)
            c.fds[c.nfds++] = to->locks[i];
    return c;
}

static int
run(const struct disk *to, struct helper_call *c)
{
    int result =
        helper_is_used() ? helper_call(c) : disk_run(to, &c->request, c->data);

    if (c->reply.lost_write)
        sg_note_lost_write();
    return result;
}

int
disk_command(const struct disk *to, enum disk_command command, uint64_t first,
             uint64_t second)
{
    struct helper_call c = call_of(to, command);

    c.request.args[0] = first;
    c.request.args[1] = second;
    return run(to, &c);
}

int
disk_query(const struct disk *to, enum disk_command command, void *data)
{
    struct helper_call c = call_of(to, command);

    c.data = data;
    c.len = disk_data_len(command);
    return run(to, &c);
}

int
disk_read_keys(const struct disk *to, struct lun_keys *keys, bool at_once)
{
    struct helper_call c = call_of(to, DISK_READ_KEYS);

    c.request.args[0] = at_once;
    c.data = keys;
    c.len = sizeof *keys;
    return run(to, &c);
}

int
disk_disable_queueing(const struct disk *map, struct multipathd *m,
                      uint64_t deadline_ms)
{
    struct helper_call c = call_of(map, DISK_DISABLE_QUEUEING);
    char command[96], name[SYSFS_NAME_MAX];
    int err = sysfs_name(map->dev, name);

    if (err)
        return err;
    if (helper_is_used())
        return multipathd_take_fd(
            m, helper_post(&c, SOCK_STREAM | SOCK_NONBLOCK), deadline_ms);
    snprintf(command, sizeof command, "disablequeueing map %s", name);
    return multipathd_ask(m, command, deadline_ms);
}
