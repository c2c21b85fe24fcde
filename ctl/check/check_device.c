/* SPDX-License-Identifier: BSD-3-Clause */
/* The devices themselves: are they the LUNs they should be, and can they do
 * what detour will ask?  A device may hang, so that it is a child process
 * that looks at it, which is left to the kernel when it does. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/check/check.h"
#include "ctl/system/disk.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"
#include "lun/disk/connection.h"
#include "lun/disk/device.h"
#include "lun/disk/dm.h"
#include "lun/disk/identity.h"
#include "lun/disk/kept.h"
#include "lun/disk/nvme.h"
#include "lun/disk/pr_block.h"
#include "lun/disk/quirk.h"
#include "lun/disk/sg.h"
#include "lun/disk/sysfs.h"
#include "lun/keys/key.h"

#define DEVICE_TIMEOUT_MS 5000
/* Devices that are inspected at once.  If 256 hang, the check takes 40 s. */
#define DEVICE_BATCH 32
#define FOREIGN_MAX  32

/* What the child found out, step by step; small enough for one write. */
struct found {
    bool queues; /* the map's table has queue_if_no_path */
    int open_error;
    bool file;
    char name[SYSFS_NAME_MAX], holder[SYSFS_NAME_MAX], id[LUN_ID_MAX];
    char lun[LUN_ID_MAX]; /* with fence = pr: the WWID of the LUN below it */
    uint64_t size;
    int pr_error;
    size_t paths;    /* 0: none below it */
    bool wrong_type; /* reserved, in a way that is not ours */
    bool resets;     /* each fence takes a LUN RESET */
    bool mute;       /* which tells nobody whose commands it has ended */
    bool cached;     /* it has a volatile write cache */
    uint64_t foreign_keys[FOREIGN_MAX]; /* 0 ends the list */
    struct lun_array array;
};

/* ---- in the child -------------------------------------------------------- */

/* Without opening it: that may hang already. */
static void
look_at_map(struct found *d, const char *path)
{
    struct dm_map map;
    struct stat st;

    /* not as it was configured: what the kernel does now */
    if (stat(path, &st) == 0 && S_ISBLK(st.st_mode) &&
        sysfs_name(st.st_rdev, d->name) == 0 && dm_read(st.st_rdev, &map) == 0)
        d->queues = map.queues;
}

/* Notes a holder of the device if that is a multipath device. */
static void
look_at_holder(const char *holder, void *opaque)
{
    struct found *d = opaque;

    if (sysfs_is_multipath(holder))
        strcpy(d->holder, holder);
}

/* A key is listed once for each of its paths. */
static void
note_foreign(struct found *d, uint64_t key)
{
    for (size_t i = 0; i < FOREIGN_MAX; i++)
        if (!d->foreign_keys[i] || d->foreign_keys[i] == key) {
            d->foreign_keys[i] = key;
            return;
        }
}

static void
look_at_reservation(struct found *d, int fd, unsigned cluster)
{
    static struct lun_keys s;
    struct key key;

    d->pr_error = pr_block_read_keys(fd, &s);
    if (d->pr_error == 0)
        d->pr_error = pr_block_read_reservation(fd, &s);
    if (d->pr_error)
        return;
    d->wrong_type = s.reserved && !s.usable;
    for (size_t i = 0; i < s.n; i++)
        if (!key_unpack(s.keys[i], &key) || key.cluster != cluster)
            note_foreign(d, s.keys[i]);
}

/* SPC-4 7.5.8, Control mode page: TAS.  Other devices than SCSI disks have
 * none. */
static void
look_at_resets(struct found *d, int fd, const char *statedir)
{
    const uint8_t sense[6] = {0x1a, 0x08, 0x0a, [4] = 255}; /* no descriptors */
    uint8_t data[255];
    int n = sg_inquire(fd, data);

    if (n > 0)
        d->array = kept_names(data, (size_t)n);
    d->resets = n > 0 && quirk_partial_abort(data, (size_t)n, d->id, statedir);
    n = sg_read(fd, sense, sizeof sense, data, sizeof data);
    d->mute = n >= 4 + 6 && (data[4] & 0x3f) == 0x0a && !(data[4 + 5] & 0x40);
}

static void
look(int to, const struct config_lun *l, const struct config *c)
{
    struct found d = {.queues = false};
    struct device *device;
    int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    ssize_t n;

    /* If it hangs in the kernel, a pipe that reads the report must still end.
     */
    dup2(null, STDOUT_FILENO);
    dup2(null, STDERR_FILENO);
    look_at_map(&d, l->device);
    n = write(to, &d, sizeof d); /* it was seen, whatever comes now */
    device = device_open(l->device, true, c->self->number);
    if (!device)
        d.open_error = -errno;
    else {
        d.file = device->file;
        d.size = device->size;
        d.paths = device_count_paths(device);
        memcpy(d.name, device->name, sizeof d.name);
        memcpy(d.id, device->id, sizeof d.id);
        d.cached = device->facts.view.cache == VIEW_CACHE_VOLATILE;
        d.array = nvme_names(d.name);
        if (!d.file && !device->multipath)
            sysfs_each(d.name, "holders", look_at_holder, &d);
        if (!d.file && l->fence == CONFIG_FENCE_PR) {
            if (!sysfs_lun_of(d.name, d.lun, sizeof d.lun))
                d.lun[0] = '\0';
            if (device->multipath && d.paths == 0)
                d.pr_error = -ENOLINK;
            else
                look_at_reservation(&d, device->fd, c->cluster_number);
            look_at_resets(&d, device->fd, c->statedir);
        }
    }
    if (n == (ssize_t)sizeof d)
        n = write(to, &d, sizeof d);
    _exit(n == (ssize_t)sizeof d ? 0 : 1);
}

/* ---- its parent ---------------------------------------------------------- */

struct child {
    pid_t pid; /* -1: not started, because of error */
    int error, fd;
    uint64_t deadline_ms;
};

static struct child
start_child(const struct config_lun *l, const struct config *c)
{
    int fds[2], error;
    pid_t pid;

    if (!config_lun_is_kernel(l) || pipe2(fds, O_CLOEXEC) < 0)
        return (struct child){.pid = -1, .error = errno};
    pid = fork();
    error = errno;
    if (pid == 0)
        look(fds[1], l, c);
    close(fds[1]);
    if (pid < 0)
        close(fds[0]);
    return (struct child){pid, error, fds[0], clock_ms() + DEVICE_TIMEOUT_MS};
}

static bool
read_report(const struct child *child, struct found *d)
{
    struct pollfd p = {.fd = child->fd, .events = POLLIN};

    return poll(&p, 1, clock_left_ms(child->deadline_ms, clock_ms())) > 0 &&
           read(child->fd, d, sizeof *d) == (ssize_t)sizeof *d;
}

/* Returns false if the child hangs or has died.  d then has its first report,
 * if there was one. */
static bool
finish_child(const struct child *child, struct found *d)
{
    int reports = 0;

    if (child->pid < 0)
        return false;
    while (reports < 2 && read_report(child, d))
        reports++;
    /* It can hang in the kernel even now, when it closes the device. */
    kill(child->pid, SIGKILL);
    tool_wait(child->pid, child->pid, child->deadline_ms);
    close(child->fd);
    return reports == 2;
}

/* Each key has its own name, so that accepting one hides no other. */
static void
judge_foreign(struct check *k, const struct config_lun *l,
              unsigned long long key)
{
    TEXT *name = text_format("foreign-key-%016llx", key);

    check_named(k, name, CHECK_PROBLEM, l->name,
                "Find out what else uses reservations on the LUN, such as "
                "multipathd or another cluster.",
                "A key that does not belong to this cluster is registered on "
                "%s: %016llx",
                l->device, key);
}

static void
judge_reservation(struct check *k, const struct config_lun *l,
                  const struct found *d)
{
    bool refused = d->pr_error == -EOPNOTSUPP || d->pr_error == -ENOTTY;

    if (d->pr_error && !refused)
        check_incomplete(k);
    if (refused)
        check_add(
            k, CHECK_PROBLEM, l->name,
            "Enable them on the array, or set fence = drain on all hosts.",
            "fence = pr, but the target of %s refuses persistent "
            "reservations",
            l->device);
    else if (d->pr_error == -EPERM || d->pr_error == -EACCES)
        check_add(k, CHECK_WARNING, l->name, "Run the check as root.",
                  "Permission to read the reservations was denied.");
    else if (d->pr_error == -ENOLINK)
        check_add(k, CHECK_UNSAVED, l->name, "Check the paths and the array.",
                  "The reservations of %s cannot be read: no path", l->device);
    else if (d->pr_error)
        check_add(k, CHECK_UNSAVED, l->name, "Check the paths and the array.",
                  "The reservations of %s cannot be read: %s", l->device,
                  strerror(-d->pr_error));
    else if (d->wrong_type)
        check_add(k, CHECK_PROBLEM, l->name,
                  "Find out which initiator holds it, and release it there. "
                  "Another cluster may depend on it.",
                  "%s has a reservation of a type that detour cannot use.",
                  l->device);
    else
        for (size_t i = 0; i < FOREIGN_MAX && d->foreign_keys[i]; i++)
            judge_foreign(k, l, d->foreign_keys[i]);
}

static bool
can_reconnect(const struct config_lun *l, const char *device)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    size_t n = sysfs_disks(device, disks, LUN_PATH_MAX);

    if (n == 0 && !sysfs_whole_disk(device, disks[0]))
        strcpy(disks[0], device);
    return l->reconnect && connection_is_tcp(disks[0]);
}

static const char *
cost_of_drops(bool reconnects, enum quirk_aborts aborts)
{
    if (!reconnects || aborts == QUIRK_ABORTS_ANSWERED)
        return "Linux retries them after 30 s. Over iSCSI it takes 60 s, and "
               "may reset the LUN again.";
    if (aborts == QUIRK_ABORTS_UNKNOWN)
        return "Until detourctl prove has confirmed that, this host waits 10 s "
               "before it logs in again.";
    return "This host then logs in again, which takes about 3 s for each path.";
}

static void
judge_resets(struct check *k, const struct config_lun *l, const struct found *d)
{
    bool reconnects = can_reconnect(l, d->name);
    bool scst = quirk_is_scst(d->array.vendor);
    struct kept_proof proof = kept_read(k->config->statedir, &d->array);
    enum quirk_aborts aborts = quirk_aborts(&d->array, &proof);
    const char *advice =
        d->mute && !(scst && reconnects)
            ? "Set TAS = 1 on the array, or with sdparm --set TAS=1 --save, "
              "and repeat detourctl prove. SCST ignores it over iSCSI."
            : "";

    /* check_proof advises the test if this revision has had none. */
    if (reconnects && aborts == QUIRK_ABORTS_UNKNOWN && proof.state == KEPT_FIT)
        check_add(
            k, CHECK_NOTE, l->name,
            "Repeat detourctl prove, best while the array is busy.",
            "It is not known whether its array drops aborted commands. If it "
            "does, a fence or reset pauses this host for over 10 s.");
    if (d->mute || proof.aborts_silent)
        check_named(k, "silent-reset",
                    d->resets && !reconnects ? CHECK_WARNING : CHECK_NOTE,
                    l->name, advice,
                    "%s a LUN RESET, and this target %s answer the "
                    "commands that a fence or reset aborts. %s",
                    d->resets ? "Each fence needs" : "A fence sometimes needs",
                    aborts == QUIRK_ABORTS_UNKNOWN ? "may not" : "does not",
                    cost_of_drops(reconnects, aborts));
    else if (d->resets)
        check_add(k, CHECK_NOTE, l->name, "",
                  "On this target, each fence needs a LUN RESET. All hosts "
                  "then retry their commands in flight.");
}

void
check_proof(struct check *k, const struct config_lun *l,
            const struct lun_array *a)
{
    static const char advice[] =
        "Run detourctl prove on an unused LUN. If another host has done so, "
        "copy the file \"" KEPT_FILE "\" from its statedir.";
    static const char copy[] = "Copy the file again, or run detourctl prove.";
    struct kept_proof proof;

    if (a->vendor[0] == '\0')
        return;
    proof = kept_read(k->config->statedir, a);
    if (proof.error && proof.error != EACCES)
        check_named(k, "proof-file", CHECK_RISK, l->name, copy,
                    "%s/" KEPT_FILE ": %s", k->config->statedir,
                    strerror(proof.error));
    if (proof.bad_line)
        check_named(k, "proof-file", CHECK_RISK, l->name, copy,
                    "%s/" KEPT_FILE ":%u: not a result of detourctl prove",
                    k->config->statedir, proof.bad_line);
    if (proof.no_aptpl)
        check_add(
            k, CHECK_NOTE, l->name,
            "Enable persistent reservations through power loss (APTPL), if the "
            "array has such a setting.",
            "Its array, %s %s, loses all keys when it restarts. Fenced hosts "
            "can then write until detour has reserved the LUN again.",
            a->vendor, a->product);
    if (proof.state == KEPT_FIT)
        return;
    if (proof.state == KEPT_UNFIT)
        check_add(k, CHECK_PROBLEM, l->name,
                  "Run detourctl prove to see what fails, or set fence = drain "
                  "on all hosts.",
                  "detourctl prove found that its array, %s %s, is not fit for "
                  "fence = pr.",
                  a->vendor, a->product);
    else if (proof.state == KEPT_CHANGED)
        check_named(k, "new-firmware", CHECK_WARNING, l->name, advice,
                    "The firmware of its array, %s %s, has changed to %s since "
                    "the test.",
                    a->vendor, a->product, a->revision);
    else
        check_add(k, CHECK_NOTE, l->name, advice,
                  "Fencing has not been tested on its array, %s %s.", a->vendor,
                  a->product);
}

static void
judge_fence(struct check *k, const struct config_lun *l, const struct found *d)
{
    if (l->fence == CONFIG_FENCE_DRAIN)
        return;
    if (d->file)
        check_add(k, CHECK_PROBLEM, l->name, "Set fence = drain on all hosts.",
                  "fence = pr, but %s is a file: it cannot be reserved",
                  l->device);
    else
        judge_reservation(k, l, d);
    judge_resets(k, l, d);
    if (quirk_is_lio(d->array.vendor, d->id))
        check_lio(k, l->name, d->name);
    if (!k->dry_run)
        check_proof(k, l, &d->array);
}

/* plugin/front/through.h */
static void
judge_mark(struct check *k, const struct config_lun *l, const struct found *d)
{
    TEXT *disk = d->cached ? disk_of_detour(k->sysroot, l->name) : nullptr;
    TEXT *mode =
        disk ? disk_attribute(k->sysroot, disk, "queue/write_cache") : nullptr;

    if (mode && strcmp(mode, "write through") == 0)
        check_named(k, "write-through", CHECK_WARNING, l->name,
                    "Migrate this host's VMs away, and deactivate the LUN's "
                    "volumes for a minute. A reboot works too.",
                    "The LUN has got a volatile write cache since "
                    "/dev/detour/%s was created. Each write now bypasses that "
                    "cache, which is safe but can be slow.",
                    l->name);
}

static void
judge_cache(struct check *k, const struct config_lun *l, const struct found *d)
{
    if (!d->cached || strcmp(d->array.vendor, "NVMe") != 0)
        return;
    if (quirk_flush_is_partial(&d->array))
        check_add(k, CHECK_NOTE, l->name,
                  "If writes are slow, disable the cache on the array.",
                  "%s has a volatile write cache, so each write gets FUA.",
                  l->device);
    else
        check_add(k, CHECK_NOTE, l->name, "",
                  "%s reports a volatile write cache. On this target a flush "
                  "covers the writes of all hosts, as a failover requires.",
                  l->device);
}

static void
judge_device(struct check *k, struct check_lun *lun, const struct found *d)
{
    const struct config_lun *l = lun->config;

    if (d->open_error) {
        check_add(k, CHECK_PROBLEM, l->name,
                  "Correct device in detour.conf, or bring the device online.",
                  "%s: %s", l->device, strerror(-d->open_error));
        return;
    }
    memcpy(lun->id, d->id, sizeof lun->id);
    memcpy(lun->reserved_as, d->lun, sizeof lun->reserved_as);
    lun->size = d->size;
    if (k->dry_run && d->array.vendor[0]) {
        struct kept_proof proof = kept_read(k->config->statedir, &d->array);

        lun->proof = proof.state;
        lun->aborts = quirk_aborts(&d->array, &proof);
    }
    if (l->wwid && !identity_is(l->wwid, d->id))
        check_add(k, CHECK_PROBLEM, l->name,
                  "Correct device or wwid. Until then, detour does not use the "
                  "device.",
                  "%s is %s, but wwid is set to %s.", l->device, d->id,
                  l->wwid);
    if (l->nhosts > 1 && strncmp(d->id, "host", 4) == 0) /* identity_of_fd */
        check_add(
            k, CHECK_PROBLEM, l->name,
            "Give it a serial number (virtio), or create an LVM volume on it "
            "and use that as device.",
            "%s has no WWID or serial number, so no other host can serve it.",
            l->device);
    if (d->holder[0])
        check_add(k, CHECK_PROBLEM, l->name,
                  "Set device to the multipath device.",
                  "%s is only one path of the multipath device %s.", l->device,
                  d->holder);
    if (d->paths > LUN_PATH_MAX)
        check_add(
            k, CHECK_PROBLEM, l->name,
            "Remove paths, in the zoning or on the array.",
            "%s has %zu paths. detour does not use a device with more than %d.",
            l->device, d->paths, LUN_PATH_MAX);
    judge_mark(k, l, d);
    judge_cache(k, l, d);
    judge_fence(k, l, d);
    check_lost_path_cost(k, l, &d->array, d->resets);
}

/* Two names for one LUN would be fenced as if they were two. */
static void
check_twins(struct check *k)
{
    for (size_t i = 0; i < k->nluns; i++)
        for (size_t j = 0; j < i; j++)
            if (k->luns[i].id[0] && strcmp(k->luns[i].id, k->luns[j].id) == 0)
                check_add(k, CHECK_PROBLEM, k->luns[i].config->name,
                          "Remove one of the two sections.",
                          "This is the same LUN as %s: %s",
                          k->luns[j].config->name, k->luns[i].id);
            else if (k->luns[i].reserved_as[0] &&
                     strcmp(k->luns[i].reserved_as, k->luns[j].reserved_as) ==
                         0)
                check_add(
                    k, CHECK_PROBLEM, k->luns[i].config->name,
                    "Configure the whole LUN as one [lun], or set fence = "
                    "drain for both.",
                    "This device is on the same LUN as %s. A host has one "
                    "reservation key per LUN, so only one of the two is used.",
                    k->luns[j].config->name);
}

static void
judge_child(struct check *k, struct check_lun *lun, const struct child *child)
{
    const struct config_lun *l = lun->config;
    struct found d = {.queues = false};
    bool complete = finish_child(child, &d);

    if (!config_lun_is_kernel(l))
        return; /* iscsi: those who are logged in tell */
    if (d.queues && !k->dry_run)
        check_add(k, CHECK_UNSAVED, l->name,
                  "Set no_path_retry fail in multipath.conf. For now, run "
                  "multipathd disablequeueing map NAME.",
                  "%s currently has queue_if_no_path. With all paths down, I/O "
                  "is queued in the kernel, which delays a failover.",
                  l->device);
    if (!complete || d.open_error)
        check_incomplete(k);
    if (complete)
        judge_device(k, lun, &d);
    else if (child->pid < 0)
        check_add(k, CHECK_UNSAVED, l->name,
                  "Raise the limit on processes or open files.",
                  "Cannot start a process to check %s: %s", l->device,
                  strerror(child->error));
    else
        check_add(k, CHECK_UNSAVED, l->name,
                  "Check its paths with multipath -ll and dmesg.",
                  "%s does not respond within %d s.", l->device,
                  DEVICE_TIMEOUT_MS / 1000);
}

void
check_devices(struct check *k)
{
    for (size_t first = 0; first < k->nluns; first += DEVICE_BATCH) {
        struct check_lun *luns = &k->luns[first];
        struct child children[DEVICE_BATCH];
        size_t n = 0;

        for (; n < DEVICE_BATCH && first + n < k->nluns; n++)
            children[n] = start_child(luns[n].config, k->config);
        for (size_t i = 0; i < n; i++)
            judge_child(k, &luns[i], &children[i]);
    }
    check_twins(k);
}
