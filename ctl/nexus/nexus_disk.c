/* SPDX-License-Identifier: BSD-3-Clause */
/* A nexus of the kernel's: a SCSI disk, an NVMe namespace, or a path of either.
 *
 * SG_IO waits for its answer, perhaps for ever, so each command has a thread
 * and a copy of its data; both are left behind when the nexus is closed before.
 */
#include <errno.h>
#include <fcntl.h>
#include <scsi/sg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/thread.h"
#include "lun/disk/nvme.h"
#include "lun/disk/pr_block.h"
#include "lun/disk/pr_wire.h"
#include "lun/disk/sense.h"
#include "lun/disk/sg.h"
#include "lun/disk/sysfs.h"
#include "ctl/nexus/nexus_impl.h"
#include "ctl/nexus/nexus_nvme.h"

#define COMMAND_TIMEOUT_MS 8000 /* then the kernel aborts it */
#define RESERVE_OUT        0x5F
#define STATUS_CONFLICT    0x18
#define ALIGN              4096

struct order {
    struct disk *disk;
    struct nexus_command *command; /* the owner's */
    struct nexus_command answer;   /* the thread's own */
    /* Set by the thread when it has the answer, and by the owner when it
     * closes.  Whoever finds it set frees the order. */
    atomic_bool left;
};

struct disk {
    struct nexus nexus;
    struct nexus_nvme nvme;
    int fd;
    int event;                        /* an order has its answer */
    atomic_uint refs;                 /* the owner's, and one for each thread */
    struct order *open[NEXUS_ORDERS]; /* the owner's only */
};

/* ---- what a device string names ----------------------------------------- */

/* SG_IO addresses the whole LUN, whichever part of it a device exposes.  So a
 * partition, a logical volume or an md array must never be accepted.
 *
 * returns: what name is, or NULL for a whole disk with nothing below it */
static const char *
layered_kind(const char *name)
{
    char text[160];

    if (sysfs_read(name, "partition", text, sizeof(text)) == 0)
        return "a partition";
    if (sysfs_read(name, "dm/uuid", text, sizeof(text)) == 0)
        return strncmp(text, "LVM-", 4) == 0   ? "a logical volume"
               : strncmp(text, "part", 4) == 0 ? "a partition"
                                               : "a device-mapper device";
    if (sysfs_read(name, "loop/backing_file", text, sizeof(text)) == 0)
        return "a loop device";
    return sysfs_slaves(name, NULL, 0) > 0 ? "built on other devices" : NULL;
}

/* returns: the number of paths, or -EINVAL and the reason in why */
static int
list_multipath(const char *device, const char *map,
               char disks[NEXUS_MAX][SYSFS_NAME_MAX], char why[200])
{
    size_t n = sysfs_slaves(map, disks, NEXUS_MAX);

    if (n == 0 || n > NEXUS_MAX) {
        snprintf(why, 200, "%.120s: has %zu paths; 1 to %d are supported",
                 device, n, NEXUS_MAX);
        return -EINVAL;
    }
    for (size_t i = 0; i < n; i++) {
        const char *kind = layered_kind(disks[i]);

        if (!kind && sysfs_read_number(disks[i], "size") >
                         sysfs_read_number(map, "size"))
            kind = "larger than the multipath device";
        if (kind) {
            snprintf(why, 200, "%.100s: not a whole disk: its path %.32s is %s",
                     device, disks[i], kind);
            return -EINVAL;
        }
    }
    return (int)n;
}

static int
list(const char *device, dev_t number, char names[NEXUS_MAX][LUN_ID_MAX],
     char why[200])
{
    char disks[NEXUS_MAX][SYSFS_NAME_MAX];
    char name[SYSFS_NAME_MAX];
    const char *kind = "missing from /sys";
    int n = 1;

    if (sysfs_name(number, name) == 0)
        kind = sysfs_is_multipath(name) ? NULL : layered_kind(name);
    if (kind) {
        snprintf(why, 200,
                 "%.90s: not a whole disk: it is %s; use a spare LUN or its "
                 "multipath device",
                 device, kind);
        return -EINVAL;
    }
    if (sysfs_is_multipath(name))
        n = list_multipath(device, name, disks, why);
    else if (nvme_is_head(name))
        n = nexus_nvme_paths(name, disks, why);
    else
        memcpy(disks[0], name, sizeof(name));
    for (int i = 0; i < n; i++)
        snprintf(names[i], LUN_ID_MAX, "/dev/%.100s", disks[i]);
    return n;
}

/* Mounted, or a part of something: only its map may be had. */
int
nexus_disk_paths(const char *device, char names[NEXUS_MAX][LUN_ID_MAX],
                 int *claim, char why[200])
{
    int fd = open(device, O_RDONLY | O_EXCL | O_NONBLOCK | O_CLOEXEC);
    struct stat st;
    int n = -EINVAL;

    if (fd >= 0 && fstat(fd, &st) == 0 && S_ISBLK(st.st_mode))
        n = list(device, st.st_rdev, names, why);
    else
        snprintf(why, 200, "%.120s: %s", device,
                 fd >= 0          ? "not a block device"
                 : errno == EBUSY ? "this host uses it"
                                  : strerror(errno));
    if (n >= 0)
        *claim = fd;
    else if (fd >= 0)
        close(fd);
    return n;
}

static void
note_entry(const char *entry, void *name)
{
    snprintf(name, SYSFS_NAME_MAX, "%s", entry);
}

static bool
read_connection(const char *disk, const char *session, const char *name,
                char *value, size_t len)
{
    const char *number = session + strcspn(session, "0123456789");
    char attribute[4 * SYSFS_NAME_MAX];

    snprintf(
        attribute, sizeof attribute,
        "device/../../connection%.10s:0/iscsi_connection/connection%.10s:0/%s",
        number, number, name);
    return sysfs_read(disk, attribute, value, len) == 0;
}

void
nexus_url(const char *path, char url[NEXUS_URL_MAX])
{
    const char *disk = path + strlen("/dev/"), *lun;
    char session[SYSFS_NAME_MAX] = "", unit[SYSFS_NAME_MAX] = "";
    char attribute[4 * SYSFS_NAME_MAX], target[224], address[48], port[8];

    sysfs_each(disk, "device/../../iscsi_session", note_entry, session);
    sysfs_each(disk, "device/scsi_device", note_entry, unit); /* "2:0:0:7" */
    lun = strrchr(unit, ':');
    snprintf(attribute, sizeof attribute,
             "device/../../iscsi_session/%s/targetname", session);
    url[0] = '\0';
    if (lun && sysfs_read(disk, attribute, target, sizeof target) == 0 &&
        read_connection(disk, session, "persistent_address", address,
                        sizeof address) &&
        read_connection(disk, session, "persistent_port", port, sizeof port))
        snprintf(url, NEXUS_URL_MAX,
                 strchr(address, ':') ? "iscsi://[%s]:%s/%s/%.10s"
                                      : "iscsi://%s:%s/%s/%.10s",
                 address, port, target, lun + 1);
}

/* ---- a command's thread ------------------------------------------------- */

static void
destroy(struct disk *d)
{
    close(d->fd);
    close(d->event);
    free(d);
}

static void
put(struct disk *d)
{
    if (--d->refs == 0)
        destroy(d);
}

static void
free_order(struct order *o)
{
    free(o->answer.data);
    free(o);
}

static int
reserve_as_detour(int fd, const struct nexus_command *c)
{
    const uint8_t *list = c->data;
    uint64_t key = bytes_get(list, 8), other = bytes_get(&list[8], 8);

    switch (c->cdb[1]) {
    case PR_REGISTER_IGNORE:
        return pr_block_register(fd, other);
    case PR_REGISTER:
        return pr_block_replace(fd, key, other);
    case PR_RESERVE:
        return pr_block_reserve(fd, key);
    case PR_CLEAR:
        return pr_block_clear(fd, key);
    default:
        return pr_block_preempt(fd, key, other, c->cdb[1] == PR_PREEMPT_ABORT);
    }
}

static int
carry_out(int fd, struct nexus_command *c)
{
    struct sense_codes codes;
    uint8_t sense[64] = {0};
    struct sg_io_hdr h = {
        .interface_id = 'S',
        .dxfer_direction = c->len == 0 ? SG_DXFER_NONE
                           : c->writes ? SG_DXFER_TO_DEV
                                       : SG_DXFER_FROM_DEV,
        .cmd_len = (uint8_t)c->cdb_len,
        .cmdp = c->cdb,
        .dxfer_len = (unsigned)c->len,
        .dxferp = c->data,
        .mx_sb_len = sizeof(sense),
        .sbp = sense,
        .timeout = COMMAND_TIMEOUT_MS,
    };

    if (c->cdb_len == 0)
        return sg_reset_lun(fd, false);
    if (c->cdb[0] == RESERVE_OUT && !c->verbatim) {
        int err = reserve_as_detour(fd, c);

        c->status = err == -EBADE ? STATUS_CONFLICT : 0;
        if (!err || err == -EBADE)
            return 0;
        /* For the sense data of a failure, the command is sent again. */
        if (err != -EIO && err != -EAGAIN)
            return err == -EOPNOTSUPP ? err : -ENOLINK;
    }
    if (ioctl(fd, SG_IO, &h) < 0)
        return -ENOLINK;
    if (h.host_status != 0)
        return -ENOLINK;
    c->status = h.status;
    codes = sense_parse(sense, h.sb_len_wr);
    c->key = codes.key;
    c->code = (uint16_t)(codes.asc << 8 | codes.ascq);
    c->got = h.resid > 0 && (size_t)h.resid <= c->len ? c->len - (size_t)h.resid
                                                      : c->len;
    return 0;
}

static void *
work(void *opaque)
{
    struct order *o = opaque;
    struct disk *d = o->disk;

    o->answer.error = d->nvme.nsid ? nexus_nvme_run(&d->nvme, d->fd, &o->answer)
                                   : carry_out(d->fd, &o->answer);
    if (atomic_exchange(&o->left, true))
        free_order(o);
    else
        eventfd_write(d->event, 1);
    put(d);
    return NULL;
}

/* ---- the owner's side --------------------------------------------------- */

/* A controller has no block device of its own: its namespace is the device. */
static struct nexus_nvme
describe(dev_t device, const char *path)
{
    char name[SYSFS_NAME_MAX];
    bool head = sysfs_name(device, name) == 0 && nvme_is_head(name);

    return nexus_nvme_describe(head ? name : path + strlen("/dev/"));
}

static struct nexus *
begin(const struct lun_options *opt, size_t path, char why[200])
{
    char names[NEXUS_MAX][LUN_ID_MAX];
    struct disk *d = calloc(1, sizeof(*d));
    struct stat st;
    int n = -ENODEV;

    snprintf(why, 200, "%.120s: it is gone", opt->device);
    if (stat(opt->device, &st) == 0)
        n = list(opt->device, st.st_rdev, names, why);
    if (!d || n <= (int)path) {
        free(d);
        return NULL;
    }
    d->nexus.kind = &nexus_disk;
    d->nvme = describe(st.st_rdev, names[path]);
    d->nexus.nvme = d->nvme.nsid != 0;
    d->refs = 1;
    d->event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    d->fd = open(names[path], O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (d->fd >= 0 && d->event >= 0 && (d->nexus.nvme || sg_is_scsi(d->fd)))
        return &d->nexus;
    snprintf(why, 200, "%.120s: %s", names[path],
             d->fd < 0 ? strerror(errno)
                       : "accepts neither SCSI nor NVMe commands");
    destroy(d);
    return NULL;
}

static void
end(struct nexus *n)
{
    struct disk *d = (struct disk *)n;

    for (size_t i = 0; i < NEXUS_ORDERS; i++) {
        if (!d->open[i])
            continue;
        nexus_done(d->open[i]->command, -ENOLINK);
        if (atomic_exchange(&d->open[i]->left, true))
            free_order(d->open[i]);
    }
    put(d);
}

static struct order *
create_order(struct disk *d, struct nexus_command *c)
{
    struct order *o = calloc(1, sizeof(*o));

    if (!o)
        return NULL;
    o->disk = d;
    o->command = c;
    o->answer = *c;
    o->answer.data = NULL;
    if (c->len > 0 && posix_memalign(&o->answer.data, ALIGN, c->len) != 0) {
        free(o);
        return NULL;
    }
    if (c->len > 0)
        memcpy(o->answer.data, c->data, c->len);
    return o;
}

static void
give(struct nexus *n, struct nexus_command *c)
{
    struct disk *d = (struct disk *)n;
    struct order *o = create_order(d, c);
    size_t i = 0;

    while (i < NEXUS_ORDERS && d->open[i])
        i++;
    d->refs++;
    if (o && i < NEXUS_ORDERS && thread_start(NULL, work, o) == 0) {
        d->open[i] = o;
        return;
    }
    d->refs--;
    if (o)
        free_order(o);
    nexus_done(c, -ENOLINK);
}

static struct pollfd
wants(const struct nexus *n)
{
    return (struct pollfd){.fd = ((const struct disk *)n)->event,
                           .events = POLLIN};
}

static void
serve(struct nexus *n, short events)
{
    struct disk *d = (struct disk *)n;
    eventfd_t count;

    (void)events;
    (void)eventfd_read(d->event, &count);
    for (size_t i = 0; i < NEXUS_ORDERS; i++) {
        struct order *o = d->open[i];
        struct nexus_command *c;

        if (!o || !o->left)
            continue;
        c = o->command;
        c->status = o->answer.status;
        c->key = o->answer.key;
        c->code = o->answer.code;
        c->got = o->answer.got;
        if (!c->writes && c->len > 0)
            memcpy(c->data, o->answer.data, c->len);
        d->open[i] = NULL;
        nexus_done(c, o->answer.error);
        free_order(o);
    }
}

const struct nexus_kind nexus_disk = {
    .open = begin,
    .close = end,
    .send = give,
    .wants = wants,
    .serve = serve,
};
