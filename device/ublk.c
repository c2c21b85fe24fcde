/* SPDX-License-Identifier: BSD-3-Clause */
/* The kernel's ublk driver: a device whose requests a process takes by
 * io_uring.
 *
 * That is the plugin (plugin/ublk/ublk.h), which is asked for it in the name of an
 * NBD export.  The driver wants to be told when a server begins, and not before
 * the last one has gone.
 *
 * source: Linux 6.12, drivers/block/ublk_drv.c */
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "common/log.h"
#include "common/nbd/nbd.h"
#include "common/scoped.h"
#include "common/linux/ublk.h"
#include "device/driver.h"
#include "device/through.h"
#include "device/users.h"

/* One queue: with two, 6.12 may fail when the next server comes.  It is as
 * deep as what a multipath LUN admits at once (lun/block/io/block_async.c). */
#define DEPTH  128
#define MAX_IO (256u * 1024)

/* Bytes in one request.  Larger ones take fewer tags.  But a job that still
 * takes all tags makes other I/O wait until some of its requests complete. */
#define MAX_DISCARD (1u << 30)
#define MAX_ZEROES  (256u << 20)

/* Linux counts a request's bytes in 32 bits.  Discards stay at the size of the
 * plugin's pieces, because it can join only adjacent ones. */
#define DEEP_MAX_ZEROES (4064u << 20)

#define LET_GO_S 2 /* for a server to do so */

#define DELETE_S   1 /* for UBLK_DELETE_WAIT */
#define RECOVERY_S 5 /* for UBLK_END_RECOVERY and UBLK_ADD */

/* What older drivers return for a command that they do not know. */
#define KERNEL_ENOTSUPP 524

#define LEAVE_MS    100 /* between two looks for users */
#define LEAVE_TRIES 10

/* Names of devices, for udev: it has no file of the device's to read a mark
 * from. */
#define NAMES "/run/detour"

static bool deep; /* for a new device */

void
driver_ublk_set_deep(bool wanted)
{
    deep = wanted;
}

/* ---- orders -------------------------------------------------------------- */

/* Callers take these two errors for the driver's statement about a device. */
static int
unanswered(int e)
{
    return e == -ENODEV || e == -EINVAL ? -EIO : e;
}

/* UBLK_DELETE_WAIT removes the device at once, but returns only when its last
 * user has closed it.  UBLK_END_RECOVERY waits for a server that may have
 * died.  Closing the ring interrupts these waits.  UBLK_ADD never returns if the
 * kernel has crashed in it. */
static int
talk(int fd, uint32_t what, const struct ublk_order *o)
{
    bool deletes = what == UBLK_DELETE_WAIT;
    bool limited = deletes || what == UBLK_END_RECOVERY || what == UBLK_ADD;
    struct __kernel_timespec limit = {.tv_sec =
                                          deletes ? DELETE_S : RECOVERY_S};
    struct io_uring ring;
    struct io_uring_cqe *cqe;
    struct io_uring_sqe *sqe;
    int e = io_uring_queue_init(1, &ring, IORING_SETUP_SQE128);

    if (e < 0)
        return unanswered(e);
    sqe = io_uring_get_sqe(&ring);
    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, fd, NULL, 0, 0);
    sqe->cmd_op = what;
    memcpy(sqe->cmd, o, sizeof *o);
    do
        e = io_uring_submit_and_wait(&ring, limited ? 0 : 1);
    while (e == -EINTR);
    if (e >= 0)
        e = io_uring_wait_cqe_timeout(&ring, &cqe, limited ? &limit : NULL);
    e = e == 0 ? cqe->res : unanswered(e);
    io_uring_queue_exit(&ring);
    if (limited && e == -ETIME)
        return deletes ? 0 : -ETIMEDOUT;
    if (what == UBLK_ADD && e == -EACCES) /* ublks_max */
        return -EUSERS;
    return e == -KERNEL_ENOTSUPP ? -EOPNOTSUPP : e;
}

/* what, about device n; addr has len bytes. */
static int
order(uint32_t what, int n, uint64_t value, void *addr, size_t len)
{
    const struct ublk_order o = {
        .device = (uint32_t)n,
        .queue = UINT16_MAX,
        .len = (uint16_t)len,
        .addr = (uintptr_t)addr,
        .value = value,
    };
    SCOPED_FD fd = open("/dev/ublk-control", O_RDWR | O_CLOEXEC);

    return fd < 0 ? unanswered(-errno) : talk(fd, what, &o);
}

static int
get_info(int n, struct ublk_info *info)
{
    return order(UBLK_GET_INFO, n, 0, info, sizeof *info);
}

bool
driver_ublk_is_complete(void)
{
    const uint64_t needed = UBLK_RECOVERS | UBLK_RESIZES;
    uint64_t features = 0;

    return order(UBLK_GET_FEATURES, -1, 0, &features, sizeof features) == 0 &&
           (features & needed) == needed;
}

/* UBLK_DELETE is missing or broken before Linux 6.11. */
static int
delete_device(int n)
{
    int e = order(UBLK_DELETE, n, 0, NULL, 0);

    return e == 0 || e == -ENODEV ? e : order(UBLK_DELETE_WAIT, n, 0, NULL, 0);
}

/* ---- marks --------------------------------------------------------------- */

/* The driver keeps a number: FNV-1a, of 64 bits. */
static uint64_t
number_of(const char *mark)
{
    uint64_t h = UINT64_C(0xcbf29ce484222325);

    for (; *mark; mark++)
        h = (h ^ (unsigned char)*mark) * UINT64_C(0x100000001b3);
    return h;
}

/* EINVAL: the device is another user's, for which the driver wants a path. */
static int
read_mark(int n, const char *mark, struct ublk_info *info)
{
    int e = get_info(n, info);

    if (e == -ENODEV || e == -EINVAL)
        return 0;
    return e < 0 ? e : info->mark == number_of(mark);
}

static int
has_mark(int n, const char *mark)
{
    return read_mark(n, mark, &(struct ublk_info){0});
}

static int
find(const char *mark)
{
    return driver_search("/sys/class/ublk-char", "ublkc", mark, has_mark);
}

/* The number of a deleted device stays in use until its last user is gone. */
static bool
lingers(int n, const char *mark)
{
    struct ublk_info info = {0};
    int has = read_mark(n, mark, &info);

    return has < 0 || (has && info.state == UBLK_DEAD);
}

static int
write_name(int n, const char *mark)
{
    char path[64];
    FILE *f;
    bool good;

    mkdir(NAMES, 0755); /* or it is there */
    snprintf(path, sizeof path, NAMES "/ublkb%d", n);
    unlink(path); /* the plugins' user may have put a link there */
    f = fopen(path, "wxe");
    good = f && fprintf(f, "DETOUR_DEVICE=%s\n", mark) > 0;
    if (f && fclose(f) != 0)
        good = false;
    return good ? 0 : -errno;
}

/* ---- with a server ------------------------------------------------------- */

/* Another program's server would not know the name, and say yes to it.  Only
 * one process has the device open. */
static bool
is_taken(const char *path)
{
    SCOPED_FD fd = open(path, O_RDWR | O_CLOEXEC);

    return fd < 0 && errno == EBUSY;
}

/* Have the server take device n; s is the connection then by which it was
 * asked.
 */
static int
ask_server(int n, const struct ublk_info *info, bool reads, struct served *s)
{
    struct served now;
    char name[64], path[32];
    int e;

    snprintf(path, sizeof path, "/dev/ublkc%d", n);
    if (s->uid != geteuid() && chown(path, s->uid, (gid_t)-1) < 0)
        return -errno;
    snprintf(name, sizeof name, UBLK_EXPORT "%s", (unsigned)n, info->depth,
             info->max_io, s->through ? THROUGH_SUFFIX : "");
    e = served_open(&s->by, name, reads, &now);
    if (e < 0)
        return e;
    served_close(s);
    *s = now;
    return is_taken(path) ? 0 : -EPROTO;
}

/* The exponent of the largest power of two that divides size. */
static uint8_t
shift_of(uint32_t size)
{
    return (uint8_t)__builtin_ctz(size);
}

/* ublk takes only powers of two.  A fraction of a stripe is no optimal size. */
static uint32_t
power_of_two_or(uint32_t size, uint32_t fallback)
{
    return __builtin_popcount(size) == 1 ? size : fallback;
}

static int
set_params(int n, const struct served *s)
{
    struct topology t = topology_checked(s->topology, s->block_size);
    uint32_t minimum = power_of_two_or(t.minimum, t.physical);
    struct ublk_params p = {
        .len = sizeof p,
        .types = s->flags & NBD_FLAG_SEND_TRIM ? 3 : 1,
        .attributes = UBLK_VOLATILE_CACHE | UBLK_FUA |
                      (s->flags & NBD_FLAG_READ_ONLY ? UBLK_READ_ONLY : 0),
        .logical_shift = shift_of(s->block_size),
        .physical_shift = shift_of(t.physical),
        .minimal_shift = shift_of(minimum),
        .optimal_shift = shift_of(power_of_two_or(t.optimal, minimum)),
        .max_sectors = MAX_IO / 512,
        .sectors = s->size / 512,
        .discard_granularity = t.discard,
        .max_discard_sectors = MAX_DISCARD / 512,
        .max_zeroes_sectors = (deep ? DEEP_MAX_ZEROES : MAX_ZEROES) / 512,
        .max_discard_segments = 1,
    };

    return order(UBLK_SET_PARAMS, n, 0, &p, sizeof p);
}

/* The driver reads the partition table while it starts a device, and can be
 * told nothing more of it until that has ended: so the LUN must have answered
 * before.
 */
static int
start(int n, const char *mark, const struct ublk_info *info, struct served *s)
{
    int e = set_params(n, s);

    if (e == 0)
        e = write_name(n, mark);
    if (e == 0)
        e = ask_server(n, info, true, s);
    if (e == 0)
        e = order(UBLK_START, n, (uint64_t)s->pid, NULL, 0);
    if (e == 0 && s->through)
        e = through_set(&driver_ublk, n, true);
    if (e == 0)
        e = driver_write(&driver_ublk, n, "queue/io_timeout", DRIVER_NOTICE_MS);
    if (e == 0) /* 60-detour.rules waits for that */
        e = driver_write(&driver_ublk, n, "uevent", "change");
    return e;
}

/* The driver stops a device when nothing is under way to its server, which may
 * hold requests for as long as nobody reaches the LUN. */
static void
have_let_go(int n, const char *path)
{
    const struct itimerspec soon = {.it_value.tv_sec = LET_GO_S};
    struct served_by by = {path, timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC)};
    struct served none;
    char name[64];

    if (by.stop < 0)
        return;
    timerfd_settime(by.stop, 0, &soon, NULL);
    snprintf(name, sizeof name, UBLK_EXPORT, (unsigned)n, 0u, 0u);
    served_open(&by, name, false, &none);
    served_close(&none);
    close(by.stop);
}

static int
end(int n, const struct served_by *by)
{
    char path[64];
    int e;

    have_let_go(n, by->path);
    e = order(UBLK_STOP, n, 0, NULL, 0);

    if (e == 0)
        e = delete_device(n);
    snprintf(path, sizeof path, NAMES "/ublkb%d", n);
    if (e == 0 || e == -ENODEV)
        unlink(path);
    return e;
}

static int
attach(const char *mark, struct served *s)
{
    static struct ublk_info info; /* an order that has timed out may write it */
    int n, e;

    info = (struct ublk_info){
        .queues = 1,
        .depth = deep ? UBLK_DEEP : DEPTH,
        .max_io = MAX_IO,
        .device = UINT32_MAX,
        .flags = UBLK_RECOVERS | (deep ? UBLK_USER_COPY : 0),
        .mark = number_of(mark),
    };
    e = order(UBLK_ADD, -1, 0, &info, sizeof info);
    if (e < 0)
        return e;
    n = (int)info.device;
    e = (info.flags & UBLK_RECOVERS) == UBLK_RECOVERS ? start(n, mark, &info, s)
                                                      : -EOPNOTSUPP;
    if (e < 0)
        end(n, &s->by);
    return e < 0 ? e : n;
}

static int
recover(int n, const struct ublk_info *info, struct served *s)
{
    int e = order(UBLK_START_RECOVERY, n, 0, NULL, 0);

    /* The last server has not gone; or it is the next one, and whoever asked it
     * has died before he could say so. */
    if (e == -EBUSY)
        have_let_go(n, s->by.path);
    if (e < 0 && e != -EINVAL) /* EINVAL: somebody has begun with it before */
        return e;
    e = ask_server(n, info, false, s);
    return e < 0 ? e : order(UBLK_END_RECOVERY, n, (uint64_t)s->pid, NULL, 0);
}

static int
renew(int n, const char *mark, struct served *s)
{
    struct ublk_info info;
    int e = get_info(n, &info);

    (void)mark;
    if (e < 0)
        return e;
    switch (info.state) {
    case UBLK_LIVE: /* with the server before, until the driver has seen its end
                     */
        return info.pid == s->pid ? 0 : -EBUSY;
    case UBLK_QUIESCED:
        return recover(n, &info, s);
    default: /* it was never started, or somebody has stopped it */
        end(n, &s->by);
        return -ENODEV;
    }
}

static int
resize(int n, const char *mark, uint64_t size)
{
    (void)mark;
    return order(UBLK_UPDATE_SIZE, n, size / 512, NULL, 0);
}

/* The driver has no word for it.  udev looks at a disk when its last user has
 * closed it. */
static int
leave(int n, const char *mark, const struct served_by *by)
{
    char disk[32];

    (void)mark;
    snprintf(disk, sizeof disk, "ublkb%d", n);
    for (int tries = 0; users_has(disk); tries++) {
        if (tries == LEAVE_TRIES)
            return -EBUSY;
        usleep(LEAVE_MS * 1000);
    }
    return end(n, by);
}

const struct driver driver_ublk = {
    .name = "ublk",
    .module = "ublk_drv",
    .disk = "ublkb",
    .find = find,
    .lingers = lingers,
    .attach = attach,
    .renew = renew,
    .resize = resize,
    .leave = leave,
    .end = end,
};
