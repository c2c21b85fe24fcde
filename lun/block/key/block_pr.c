/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservation commands on a device, each a job with a deadline. */
#include "lun/block/key/block_pr.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/rules.h"
#include "common/thread.h"
#include "lun/block/disks/disks.h"
#include "lun/block/key/reset.h"
#include "lun/disk/disk.h"
#include "lun/disk/kept.h"
#include "lun/disk/quirk.h"
#include "lun/disk/sg.h"
#include "lun/flushes.h"
#include "lun/keys/key.h"

/* VMs wait for several readings of the keys during a registration or a fence. */
#define SLOW_READING_MS 20
#define IDENTITY_MS     5000 /* for a check of the LUN's identity in progress */

struct block_pr {
    atomic_uint reset_done;   /* the number of the last completed LUN RESET */
    atomic_bool warned_reset; /* that each fence takes a LUN RESET */
    atomic_bool warned_denied;
    atomic_uint change_ms;       /* as in lun_status */
    _Atomic uint64_t changed_ms; /* likewise */

    /* guarded by block.lock */
    struct aborts aborts;
    unsigned keys_ms;              /* as in lun_status */
    uint64_t keys_sent_ms;         /* of that reading */
    char answered[SYSFS_NAME_MAX]; /* the path that did, last; "": none yet */
};

struct block_pr *
block_pr_create(void)
{
    return calloc(1, sizeof(struct block_pr));
}

void
block_pr_status_locked(const struct block *b, struct lun_status *st)
{
    st->keys_ms = b->pr->keys_ms;
    st->change_ms = b->pr->change_ms;
    st->changed_ms = b->pr->changed_ms;
}

bool
block_pr_answered_last(struct block *b, const char *path)
{
    return LOCKED(&b->lock, strcmp(path, b->pr->answered) == 0);
}

/* What a job is given and gives back; the device is a reference, let go of
 * when the command has come back, however late. */
struct args {
    struct device *device;
    struct block *b; /* likewise */
    int (*send)(const struct disk *disk, struct args *a);
    char path[SYSFS_NAME_MAX]; /* below the device; "": the device itself */
    uint64_t own, victim;
    uint64_t asked_ms; /* when the first path was tried */
    bool patient;    /* a path that does not answer is not left for the next */
    bool lost_write; /* sg_take_lost_write */
    enum disk_command command; /* of block_pr_send */
    struct lun_keys state;
    char statedir[PATH_MAX]; /* for who asks what was proven */

    /* for a reset's turn */
    char rundir[PATH_MAX];
    uint64_t deadline_ms;
    unsigned reset_no;
};

static void
end(void *arg)
{
    struct args *a = arg;

    device_put(a->device);
    block_put(a->b);
}

static struct job
job_of(int (*work)(void *), struct args *a)
{
    device_get(a->device);
    block_get(a->b);
    return (struct job){work, end, a, sizeof *a};
}

static int
run(struct job_group *group, int (*work)(void *), struct args *a,
    uint64_t deadline_ms)
{
    struct job j = job_of(work, a);

    return job_run(group, &j, deadline_ms);
}

/* ---- one path after the other ------------------------------------ */

/* name: "" for the device itself.  If this process is killed, its locks must
 * last until the command has ended, or a late REGISTER could undo a fence. */
static int
send_as(const char *name, int mode, struct args *a)
{
    SCOPED_DISK disk = disk_at(a->device, 0);
    int err = *name ? disk_open(&disk, name, mode) : 0;

    for (int i = 0; i < 2; i++) {
        disk_hold(&disk, a->b->lock_of_host.fds[i]);
        disk_hold(&disk, a->b->lock_of_process.fds[i]);
    }
    return err ? err : a->send(&disk, a);
}

/* Without CAP_SYS_ADMIN the ioctls need a descriptor that is open for writing:
 * blkdev_pr_allowed() in block/ioctl.c, since Linux 6.5. */
static int
send_to(const char *disk, struct args *a)
{
    int err = send_as(disk, O_RDONLY, a);

    return err == -EPERM && *disk ? send_as(disk, O_RDWR, a) : err;
}

static int
send_down(void *arg)
{
    struct args *a = arg;
    int err = send_to(a->path, a);

    a->lost_write |= sg_take_lost_write();
    return err;
}

/* The path that answered last goes first, so a silent one costs its time once. */
static void
order_paths(struct block *b, struct block_slaves *paths)
{
    SCOPED_LOCK(&b->lock);
    for (size_t i = 1; i < paths->n; i++)
        if (strcmp(paths->names[i], b->pr->answered) == 0) {
            strcpy(paths->names[i], paths->names[0]);
            strcpy(paths->names[0], b->pr->answered);
        }
}

/* Of what two paths said, that which matters: a refusal has another way to
 * follow, a conflict a look at the keys. */
static int
worse(int a, int b)
{
    if (a == -EOPNOTSUPP || b == -EOPNOTSUPP)
        return -EOPNOTSUPP;
    return a == -EBADE || b == -EBADE ? -EBADE : b;
}

/* One command, on the paths that have not answered yet. */
struct race {
    struct job_call *calls[LUN_PATH_MAX];
    size_t n;
    int error; /* 0: a path has done it, and its results are in the args */
};

static void
finish_call(struct race *r, size_t i, struct args *a)
{
    struct args result = {.lost_write = false};
    const struct job into = {.arg = &result, .size = sizeof result};
    int err = job_finish(r->calls[i], &into);
    bool lost_write = a->lost_write || result.lost_write;

    r->calls[i] = r->calls[--r->n];
    if (r->error && !err)
        *a = result;
    r->error = r->error && err ? worse(r->error, err) : 0;
    a->lost_write = lost_write;
}

/* returns: false if no path has answered by until_ms */
static bool
await_call(struct block *b, struct race *r, struct args *a, uint64_t until_ms)
{
    size_t i = job_wait(b->jobs, r->calls, r->n, until_ms);

    if (i == r->n)
        return false;
    finish_call(r, i, a);
    return true;
}

/* The next path is asked when one fails, or has taken half of the time that was
 * left.  A slow path's answer still counts until the deadline. */
static int
try_paths(struct block *b, struct args *a, struct block_slaves *paths,
          uint64_t deadline_ms)
{
    struct race r = {.error = -ENOLINK};

    order_paths(b, paths);
    for (size_t i = 0; i < paths->n && r.error && !(a->patient && r.n); i++) {
        uint64_t now_ms = clock_ms(), until_ms = deadline_ms;
        struct job j = job_of(send_down, a);
        int err;

        if (!a->patient && now_ms < deadline_ms)
            until_ms = now_ms + (deadline_ms - now_ms) / 2;
        strcpy(a->path, paths->names[i]);
        err = job_start(b->jobs, &j, &r.calls[r.n]);
        if (err) {
            r.error = worse(r.error, err);
        } else {
            r.n++;
            await_call(b, &r, a, until_ms);
        }
    }
    while (r.error && r.n > 0 && await_call(b, &r, a, deadline_ms))
        ;
    if (r.error && r.n > 0 && a->patient)
        r.error = -ETIMEDOUT; /* whatever an earlier path has said */
    while (r.n > 0)
        finish_call(&r, 0, a);
    if (!r.error)
        LOCKED(&b->lock, strcpy(b->pr->answered, a->path));
    return r.error;
}

/* To lun_fence, -EPERM means that the LUN is not reserved. */
static int
explain_denial(struct block *b, int err)
{
    if (err != -EPERM && err != -EACCES)
        return err;
    if (!b->drains && !atomic_exchange(&b->pr->warned_denied, true))
        log_error("lun %s: this process may not send reservation commands: it "
                  "needs CAP_SYS_RAWIO, CAP_SYS_ADMIN and access to the disks "
                  "of %s",
                  b->name, b->path);
    return -EACCES;
}

/* Sends it where it is to be carried out once, by whichever path. */
static int
send_once(struct block *b, struct args *a, uint64_t deadline_ms)
{
    struct block_slaves paths;
    int err = block_same_wait(b, deadline_ms);

    if (err)
        return err;
    a->b = b;
    a->device = block_device(b);
    if (!a->device)
        return -ENOLINK;
    err = block_good_disks(b, a->device, &paths)
              ? try_paths(b, a, &paths, deadline_ms)
              : run(b->jobs, send_down, a, deadline_ms);
    device_put(a->device);
    if (a->lost_write)
        flushes_lose(lun_flushes(b->lun), -EREMOTEIO);
    return explain_denial(b, err);
}

/* The same for a command that returns no data. */
static int
ask(struct block *b, int (*send)(const struct disk *, struct args *),
    uint64_t own, uint64_t victim, uint64_t deadline_ms)
{
    struct args a = {
        .send = send, .own = own, .victim = victim, .asked_ms = clock_ms()};

    snprintf(a.statedir, sizeof a.statedir, "%s", b->opt->statedir);
    return send_once(b, &a, deadline_ms);
}

/* ---- looking ----------------------------------------------------- */

/* A reading that nobody waits for any more is too old to use, but shows how
 * much time the next one needs. */
static int
look(const struct disk *disk, struct args *a)
{
    uint64_t sent_ms = clock_ms();
    bool at_once =
        LOCKED(&a->b->lock, a->b->pr->keys_sent_ms == 0 ||
                                a->b->pr->keys_ms >= SLOW_READING_MS);
    int err = disk_read_keys(disk, &a->state, at_once);

    SCOPED_LOCK(&a->b->lock);
    if (!err && sent_ms >= a->b->pr->keys_sent_ms) {
        a->b->pr->keys_sent_ms = sent_ms;
        a->b->pr->keys_ms =
            (unsigned)(clock_ms() - sent_ms) * (at_once ? 2 : 1);
    }
    return err;
}

int
block_pr_look(void *opaque, struct lun_keys *keys, uint64_t deadline_ms)
{
    struct block *b = opaque;
    struct args a = {.send = look, .b = b};
    uint64_t asked_ms = clock_ms();
    int err = send_once(b, &a, deadline_ms);

    if (err)
        return err;
    *keys = a.state;
    /* a caller of lun.h is inside, so the LUN is there */
    lun_keys_read(b->lun, keys, asked_ms);
    return 0;
}

static int
write_nothing(const struct disk *disk, struct args *a)
{
    (void)a;
    return disk_command(disk, DISK_EMPTY_WRITE, 0, 0);
}

int
block_pr_test_write(void *b, uint64_t deadline_ms)
{
    return send_once(b, &(struct args){.send = write_nothing}, deadline_ms);
}

/* ---- registering ------------------------------------------------- */

static void
look_for_lost_map(const char *name, void *lost)
{
    char uuid[160];

    if (sysfs_slaves(name, NULL, 0) > 0)
        sysfs_each(name, "slaves", look_for_lost_map, lost);
    else if (sysfs_read(name, "dm/uuid", uuid, sizeof uuid) == 0)
        *(bool *)lost = true;
}

/* A volume on several LUNs would be cut off from the one that was asked.  Those
 * without paths count as well: they will be back. */
static bool
one_lun(const struct device *d)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX], first[256] = "", other[256];
    size_t n = sysfs_disks(d->name, disks, LUN_PATH_MAX), known = 0;
    bool lost = false;

    sysfs_each(d->name, "slaves", look_for_lost_map, &lost);
    if (lost && n > 0)
        return false; /* some disks are below another map */
    for (size_t i = 0; i < n && i < LUN_PATH_MAX; i++) {
        if (sysfs_read(disks[i], "device/wwid", other, sizeof other) &&
            sysfs_read(disks[i], "wwid", other, sizeof other) && /* NVMe */
            !block_path_good(disks[i]))
            continue; /* on its way out */
        if (known++ == 0)
            strcpy(first, other);
        else if (strcmp(first, other) != 0)
            return false;
    }
    return true;
}

int
block_pr_one_lun(struct block *b)
{
    struct device *d = block_device(b);
    unsigned failures = sysfs_failures();
    int err = !d ? -ENOLINK : !d->name[0] || one_lun(d) ? 0 : -EOPNOTSUPP;

    device_put(d);
    return sysfs_failures() == failures ? err : -ENOLINK;
}

static int
send_and_wait(struct block *b, const char *path, struct args *a)
{
    int err = block_same_wait(b, clock_ms() + IDENTITY_MS);

    if (err)
        return err;
    a->b = b;
    a->device = block_device(b);
    err =
        a->device && !block_same_avoids(b, path) ? send_to(path, a) : -ENOLINK;
    device_put(a->device);
    return explain_denial(b, err);
}

static int
command(const struct disk *disk, struct args *a)
{
    uint64_t sent_ms = clock_ms();
    int err = disk_command(disk, a->command, a->own, a->victim);

    if (!err || err == -EBADE) {
        a->b->pr->change_ms = (unsigned)(clock_ms() - sent_ms);
        a->b->pr->changed_ms = clock_ms();
    }
    return err;
}

int
block_pr_send(struct block *b, const char *path, enum disk_command what,
              uint64_t first, uint64_t second)
{
    struct args a = {
        .send = command, .command = what, .own = first, .victim = second};

    return send_and_wait(b, path, &a);
}

static int
is_lio(const struct disk *disk, struct args *a)
{
    char id[LUN_ID_MAX];

    (void)a;
    return disk_query(disk, DISK_IDENTIFY, id) == 0 && quirk_is_lio("", id);
}

bool
block_pr_is_lio(struct block *b, const char *path)
{
    return send_and_wait(b, path, &(struct args){.send = is_lio}) == 1;
}

/* After a loss of keys, every process of the cluster gets here, for each path. */
static int
reserve(const struct disk *disk, struct args *a)
{
    if (disk_read_keys(disk, &a->state, false) == 0 && a->state.reserved)
        return -EBADE;
    return disk_command(disk, DISK_RESERVE, a->own, 0);
}

int
block_pr_reserve(struct block *b, uint64_t key, uint64_t deadline_ms)
{
    struct args a = {.send = reserve, .own = key, .patient = true};

    return send_once(b, &a, deadline_ms);
}

static int
clear(const struct disk *disk, struct args *a)
{
    return disk_command(disk, DISK_CLEAR, a->own, 0);
}

int
block_pr_clear(struct block *b, uint64_t own, uint64_t deadline_ms)
{
    return ask(b, clear, own, 0, deadline_ms);
}

/* ---- preempting -------------------------------------------------- */

/* errors:  1 yes; 0 no, or no SCSI; -errno */
static int
aborts_partly(const struct disk *disk, const char *statedir)
{
    char id[LUN_ID_MAX] = "";
    uint8_t data[SG_INQUIRY_LEN];
    int n = disk_query(disk, DISK_INQUIRE, data), err;

    /* a SCSI disk that may not be asked who it is, is trusted with nothing */
    if (n == -ENOTTY || n == -EPERM || n == -EOPNOTSUPP)
        return disk_command(disk, DISK_IS_SCSI, 0, 0);
    if (n < 0)
        return n;
    err = disk_query(disk, DISK_IDENTIFY, id);
    if (err && err != -EOPNOTSUPP && err != -EINVAL && err != -ENOENT)
        return err; /* and not: it is nobody's that is known */
    return quirk_partial_abort(data, (size_t)n, id, statedir);
}

/* An abort on another path has not completed.  Either that path is silent, or
 * the array is working on it.  Only the first case calls for another command.
 *
 * errors:  -ETIMEDOUT the first abort has removed the key */
static int
check_earlier_abort(const struct disk *disk, struct args *a)
{
    int err = block_pr_await_abort(a->b, a->victim, a->asked_ms, 0);

    if (err == -ENOENT)
        return 0;
    err = disk_read_keys(disk, &a->state, false);
    if (err)
        return err;
    return key_among(a->state.keys, a->state.n, a->victim) ? 0 : -ETIMEDOUT;
}

static int
preempt_abort(const struct disk *disk, struct args *a)
{
    struct block *b = a->b;
    int err = aborts_partly(disk, a->statedir);

    if (!err)
        err = check_earlier_abort(disk, a);
    if (err)
        return err < 0 ? err : -EOPNOTSUPP;
    LOCKED(&b->lock, aborts_sent(&b->pr->aborts, a->victim, clock_ms()));
    err = disk_command(disk, DISK_PREEMPT_ABORT, a->own, a->victim);
    SCOPED_LOCK(&b->lock);
    aborts_ended(&b->pr->aborts, a->victim, err, clock_ms());
    pthread_cond_broadcast(&b->moved);
    return err;
}

static int
preempt(const struct disk *disk, struct args *a)
{
    return disk_command(disk, DISK_PREEMPT, a->own, a->victim);
}

int
block_pr_remove(struct block *b, uint64_t own, uint64_t victim,
                uint64_t deadline_ms)
{
    return ask(b, preempt, own, victim, deadline_ms);
}

static int
can_reset(const struct disk *disk, struct args *a)
{
    (void)a;
    return disk_command(disk, DISK_CAN_RESET, 0, 0);
}

static int
preempt_one(struct block *b, const struct lun_via *via, uint64_t victim)
{
    int err = ask(b, rule_kept(RULE_ABORT) ? preempt_abort : preempt, via->key,
                  victim, via->deadline_ms);

    if (err != -EOPNOTSUPP)
        return err;
    /* Not before it is sure that the reset can follow. */
    err = ask(b, can_reset, 0, 0, via->deadline_ms);
    if (err)
        return err;
    if (!atomic_exchange(&b->pr->warned_reset, true))
        log_warning("lun %s: the target has no reliable PREEMPT AND ABORT: "
                    "fencing with LUN RESET, which disturbs every host",
                    b->name);
    err = ask(b, preempt, via->key, victim, via->deadline_ms);
    return err ? err : 1;
}

/* After a conflict, a later victim may have replaced this one.  A reading shows that
 * only while the later one is there. */
void
block_pr_preempt(void *b, const struct lun_via *via, const uint64_t *victims,
                 size_t n, int *results)
{
    int err = 0;

    for (size_t i = 0; i < n; i++) {
        results[i] = err ? err : preempt_one(b, via, victims[i]);
        err = results[i] == -EBADE ? LUN_NOT_SENT : err ?: MIN(results[i], 0);
    }
}

int
block_pr_await_abort(void *opaque, uint64_t victim, uint64_t seen_ms,
                     uint64_t deadline_ms)
{
    struct block *b = opaque;
    int err;

    SCOPED_LOCK(&b->lock);
    do
        err = aborts_result(&b->pr->aborts, victim, seen_ms, clock_ms());
    while (err == -EINPROGRESS && wait_cond(&b->moved, &b->lock, deadline_ms));
    return err;
}

/* ---- resetting --------------------------------------------------- */

static int
reset(const struct disk *disk, struct args *a)
{
    const struct reset_order order = {
        .rundir = a->rundir,
        .lun = a->b->name,
        .host = a->b->host_number,
        .disk = a->path[0] ? a->path : a->device->name,
        .may_wait = aborts_partly(disk, NULL) != 0, /* or it does not say */
        .number = a->reset_no,
        .done = &a->b->pr->reset_done,
    };

    return reset_in_turn(*disk, &order, a->deadline_ms);
}

/* Linux's NVMe target runs one preempt at a time, and its aborts never fail
 * (pr_sem in drivers/nvme/target/pr.c).  A preempt of a key that nobody has
 * therefore waits for all earlier aborts.  Other NVMe targets have
 * lun_keys.abort_only, and never get here. */
static int
await_other_aborts(const struct disk *disk, struct args *a)
{
    int err = disk_command(disk, DISK_IS_SCSI, 0, 0);

    if (err)
        return err < 0 ? err : -EIDRM;
    err = disk_command(disk, DISK_PREEMPT_ABORT, a->own, a->victim);
    return err == -EBADE ? 0 : err;
}

int
block_pr_reset(void *opaque, const struct lun_via *via, unsigned number)
{
    struct block *b = opaque;
    struct args a = {.send = reset,
                     .patient = true,
                     .deadline_ms = via->deadline_ms,
                     .b = b,
                     .reset_no = number};
    const struct key nobody = {b->opt->cluster_number, b->opt->host_number, 0};
    int err;

    snprintf(a.rundir, sizeof a.rundir, "%s", b->opt->rundir);
    err = send_once(b, &a, via->deadline_ms);
    if (err == -ETIMEDOUT)
        log_warning("lun %s: LUN RESET timed out: the target may be waiting "
                    "for an unresponsive host (docs/san.md)",
                    b->name);
    if (err != -EOPNOTSUPP)
        return err;
    err = ask(b, await_other_aborts, via->key, key_pack(nobody),
              via->deadline_ms);
    return err ? err : 1;
}
