/* SPDX-License-Identifier: BSD-3-Clause */
/* Is a kernel device still the LUN that was opened?
 *
 * The kernel repeats what a unit attention has failed, and maps no LUN anew:
 * after "reported LUNs data has changed" its disk may write to another volume.
 * All it does is tell, by an event of the disk: scsi_report_sense() in
 * drivers/scsi/scsi_error.c.  That disk is then asked for its identity, since
 * /sys has the answer of the last scan.  doubt.h decides what I/O does
 * meanwhile.
 *
 * Threads: the watcher raises doubts and the keeper acts on them.  Each question
 * has its own thread, so a silent disk delays no other, and no answer is late. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread.h"
#include "lun/block/base/map_job.h"
#include "lun/block/disks/disks_impl.h"
#include "lun/block/disks/fail_path.h"
#include "lun/disk/identity.h"

#define PATIENCE_MIN_MS 250
#define RESUME_MS 1000 /* after a pause, for the commands that it has held */

/* ---- which disks ------------------------------------------------- */

struct block_slaves
block_disks_of(const struct device *d)
{
    struct block_slaves disks = {.n = 0};

    if (!d)
        return disks;
    disks.n = sysfs_disks(d->name, disks.names, LUN_PATH_MAX);
    disks.n = MIN(disks.n, LUN_PATH_MAX);
    if (disks.n > 0 || d->multipath || d->file)
        return disks;
    if (!sysfs_whole_disk(d->name, disks.names[0]))
        strcpy(disks.names[0], d->name);
    disks.n = 1;
    return disks;
}

struct block_slaves
block_all_disks(struct block *b)
{
    struct block_slaves disks = {.n = 0};
    unsigned failures = sysfs_failures();
    struct device *d =
        LOCKED(&b->lock, b->device ? device_get(b->device) : NULL);

    disks = block_disks_of(d);
    device_put(d);
    SCOPED_LOCK(&b->lock);
    if (sysfs_failures() == failures)
        b->disks->listed = disks;
    return b->disks->listed;
}

bool
block_disk_is_paused(const struct block *b, const char *disk)
{
    return pause_stops(&b->disks->pauses, disk);
}

bool
block_is_paused_locked(struct block *b)
{
    if (b->device && pause_stops_any(&b->disks->pauses)) {
        struct block_slaves disks;

        disks = block_disks_of(b->device);
        for (size_t i = 0; i < disks.n; i++)
            if (block_disk_is_paused(b, disks.names[i]))
                b->disks->resumed_ms = clock_ms() + RESUME_MS;
    }
    return clock_ms() < b->disks->resumed_ms;
}

static void
wake_keeper_locked(struct block *b)
{
    b->look_now = true;
    pthread_cond_broadcast(&b->moved);
}

/* A map may have had no disks when it was opened. */
static void
learn_name_locked(struct block *b, const struct block_slaves *disks)
{
    uint8_t page[4096];

    for (size_t i = 0; i < disks->n && !b->disks->told[0]; i++) {
        int n = sysfs_read_bytes(disks->names[i], "device/vpd_pg83", page,
                                 sizeof page);

        if (n < 0 || identity_from_vpd83(page, (size_t)n, b->disks->told) < 0)
            b->disks->told[0] = '\0';
    }
}

/* Disks without a name have nothing to confirm. */
static void
raise_locked(struct block *b, const struct block_slaves *disks,
             const char *address, enum doubt_reason why)
{
    learn_name_locked(b, disks);
    for (size_t i = 0; i < disks->n && b->disks->told[0]; i++) {
        unsigned failures = sysfs_failures();

        if (!sysfs_has_address(disks->names[i], address) &&
            sysfs_failures() == failures)
            continue;
        doubt_raise(&b->disks->doubts, disks->names[i], why, clock_ms());
        b->unsure |= !b->other && doubt_holds_io(&b->disks->doubts);
        wake_keeper_locked(b);
    }
}

void
block_same_doubt(struct block *b, const char *address)
{
    struct block_slaves disks = block_all_disks(b);

    SCOPED_LOCK(&b->lock);
    if (b->device)
        raise_locked(b, &disks, address,
                     *address ? DOUBT_REPORTED : DOUBT_EVENTS_LOST);
}

bool
block_same_has_doubts(struct block *b)
{
    return LOCKED(&b->lock, b->disks->doubts.n > 0);
}

void
block_same_open_locked(struct block *b)
{
    b->disks->listed = block_disks_of(b->device);
    raise_locked(b, &b->disks->listed, "",
                 b->other ? DOUBT_REPORTED : DOUBT_OPENED);
}

void
block_same_lose_locked(struct block *b)
{
    b->other |= b->unsure;
    b->unsure = false;
    b->disks->doubts.n = 0;
}

/* ---- questions --------------------------------------------------- */

/* Where answers arrive.  A question that hangs holds this and not the backend,
 * whose file locks a successor waits for. */
struct block_answers {
    pthread_mutex_t lock; /* taken before b->lock */
    unsigned refs;
    struct block *b; /* NULL: it was destroyed */
};

struct question {
    struct block_answers *answers; /* a reference */
    struct device *device;         /* a reference */
    uint64_t number;
    char disk[SYSFS_NAME_MAX];
    char id[LUN_ID_MAX];
};

static void
put_answers(struct block_answers *a)
{
    if (LOCKED(&a->lock, --a->refs) > 0)
        return;
    pthread_mutex_destroy(&a->lock);
    free(a);
}

int
block_same_init(struct block *b, unsigned probe_timeout_ms)
{
    /* The pause ends before a probe that waits in it times out. */
    b->disks->doubts.patience_ms = MAX(probe_timeout_ms / 2, PATIENCE_MIN_MS);
    b->disks->answers = malloc(sizeof *b->disks->answers);
    if (!b->disks->answers)
        return -ENOMEM;
    *b->disks->answers = (struct block_answers){.refs = 1, .b = b};
    pthread_mutex_init(&b->disks->answers->lock, NULL);
    return 0;
}

void
block_same_fini(struct block *b)
{
    if (!b->disks->answers)
        return;
    LOCKED(&b->disks->answers->lock, b->disks->answers->b = NULL);
    put_answers(b->disks->answers);
}

static enum doubt_answer
judge_locked(const struct block *b, const struct question *q, int err)
{
    if (err == -ENOTTY || err == -EPERM) /* not SCSI, or not ours to ask */
        return DOUBT_SAME;
    if (err == -EOPNOTSUPP || err == -ENOENT || err == -EINVAL)
        return DOUBT_NO_LUN;
    if (err)
        return DOUBT_NO_ANSWER;
    /* The kernel's scan may be older than our opening. */
    if (strcmp(q->id, b->disks->told) == 0 || strcmp(q->id, q->device->id) == 0)
        return DOUBT_SAME;
    if (!b->other)
        log_error("lun %s: disk %s is %s now, not %s: not used", b->name,
                  q->disk, q->id, b->disks->told);
    return DOUBT_OTHER;
}

static void
deliver(struct block *b, const struct question *q, int err)
{
    SCOPED_LOCK(&b->lock);
    doubt_answered(&b->disks->doubts, q->number, judge_locked(b, q, err),
                   clock_ms());
    wake_keeper_locked(b);
}

static int
inquire(struct question *q)
{
    SCOPED_DISK disk = disk_at(q->device, 0);
    int err = strcmp(q->disk, q->device->name) == 0
                  ? 0
                  : disk_open(&disk, q->disk, O_RDONLY);

    return err ? err : disk_query(&disk, DISK_IDENTIFY, q->id);
}

static void
finish(struct question *q, int err)
{
    pthread_mutex_lock(&q->answers->lock);
    if (q->answers->b)
        deliver(q->answers->b, q, err);
    pthread_mutex_unlock(&q->answers->lock);
    put_answers(q->answers);
    device_put(q->device);
    free(q);
}

static void *
ask(void *question)
{
    finish(question, inquire(question));
    return NULL;
}

static bool
take_question(struct block *b, struct question *q)
{
    const struct doubt *d;

    SCOPED_LOCK(&b->lock);
    d = doubt_next_question(&b->disks->doubts, clock_ms());
    if (d) {
        q->number = d->question;
        strcpy(q->disk, d->disk);
    }
    return d;
}

static void
send_questions(struct block *b)
{
    for (int i = 0; i < LUN_PATH_MAX; i++) {
        struct question *q = calloc(1, sizeof *q);

        if (!q || !take_question(b, q)) {
            free(q);
            return;
        }
        q->device = device_get(b->device);
        q->answers = b->disks->answers;
        LOCKED(&q->answers->lock, q->answers->refs++);
        if (thread_start(NULL, ask, q) < 0)
            finish(q, -EAGAIN);
    }
}

/* A question that hangs keeps a process without a helper from exiting.  A brief one
 * therefore reads the table first, and asks only the disks that it will use. */
static void
send_questions_early(struct block *b)
{
    if (!b->brief)
        send_questions(b);
}

/* ---- device mapper ----------------------------------------------- */

/* Without the table, a path that dm has failed would hold all I/O.  So a slow
 * reading is waited for, but only while a disk has yet to confirm. */
static int
read_map(struct block *b, struct map_job *j)
{
    struct job_group *jobs = b->identity_jobs;
    uint64_t until_ms = clock_ms() + MAP_JOB_PATIENT_MS;
    struct job_call *call;
    int err = map_job_start(jobs, j, DISK_READ_MAP, &call);

    if (err)
        return err;
    while (job_wait(jobs, &call, 1, clock_ms() + DOUBT_SOON_MS) != 0 &&
           clock_ms() < until_ms && block_same_has_doubts(b))
        send_questions_early(b);
    return map_job_finish(&call, j);
}

/* The device may be a volume on the multipath device, so the search for the
 * table begins at the disk.  last: the table of the previous disk. */
static void
describe_disk(struct block *b, struct doubt_disk *disk, struct map_job *last)
{
    dev_t map = sysfs_multipath_of(disk->name);
    char access[32];

    disk->dev = sysfs_dev(disk->name);
    disk->used = block_path_good(disk->name);
    disk->standby = sysfs_read(disk->name, "device/access_state", access,
                               sizeof access) == 0 &&
                    strncmp(access, "active", 6) != 0;
    if (map != last->to.dev) {
        last->to.dev = map;
        if (!map || read_map(b, last) < 0)
            last->map.npaths = 0;
    }
    for (size_t i = 0; i < last->map.npaths; i++)
        if (last->map.paths[i].dev == disk->dev) {
            disk->map = map;
            disk->used &= last->map.paths[i].active;
        }
}

static struct block_slaves
list_substitutes(struct block *b, const struct doubt_view *view)
{
    struct block_slaves list = {.n = 0};

    SCOPED_LOCK(&b->lock);
    for (size_t i = 0; i < view->n; i++)
        if (doubt_is_substitute(&b->disks->doubts, &view->disks[i]))
            strcpy(list.names[list.n++], view->disks[i].name);
    return list;
}

/* multipathd reinstates the path when its own test passes. */
static void
handle_silence(struct block *b, const struct doubt_view *view,
               const struct doubt_disk *disk)
{
    struct block_slaves substitutes = list_substitutes(b, view);
    bool failed = disk->fail &&
                  block_fail_path(b, b->device, disk->name, &substitutes) == 0;
    struct doubt *d;

    SCOPED_LOCK(&b->lock);
    b->look_now |= failed;
    d = doubt_find(&b->disks->doubts, disk->name);
    if (!d || d->logged)
        return;
    d->logged = true;
    log_warning("lun %s: disk %s has not confirmed the LUN's identity after a "
                "unit attention: %s",
                b->name, disk->name,
                failed ? "failing this path until it does"
                       : "local I/O waits for it");
}

/* ---- the keeper's round ------------------------------------------ */

static void
decide(struct block *b, struct doubt_view *view)
{
    bool holds, other, news, resume;

    pthread_mutex_lock(&b->lock);
    view->paused = block_is_paused_locked(b);
    doubt_step(&b->disks->doubts, view, clock_ms());
    holds = doubt_holds_io(&b->disks->doubts);
    /* Once it was another volume, silence is no proof that it is not. */
    other = doubt_found_other(&b->disks->doubts) || (b->other && holds);
    news = b->other != other;
    resume = b->unsure && (other || !holds);
    b->other = other;
    b->wrong_id = other;
    b->generation += news;
    b->unsure = holds && !other;
    pthread_cond_broadcast(&b->moved);
    pthread_mutex_unlock(&b->lock);
    if (resume)
        b->hooks->identified(b);
    if (news && !other)
        log_info("lun %s: %s is the LUN again", b->name, b->path);
    if (news)
        block_changed(b);
}

void
block_same_tend(struct block *b)
{
    struct doubt_view view = {.n = 0};
    struct map_job table = {.device = b->device, .to = disk_at(b->device, 0)};
    struct block_slaves disks = {.n = 0};
    unsigned failures = sysfs_failures();
    bool doubted, named;

    pthread_mutex_lock(&b->lock);
    view.serial = b->disks->doubts.serial;
    doubted = b->disks->doubts.n > 0;
    named = b->disks->told[0] || b->device->file;
    pthread_mutex_unlock(&b->lock);
    if (doubted || !named) {
        send_questions_early(b);
        disks = block_disks_of(b->device);
        LOCKED(&b->lock, learn_name_locked(b, &disks));
    }
    for (size_t i = 0; doubted && i < disks.n; i++) {
        struct doubt_disk disk = {.map = 0};

        strcpy(disk.name, disks.names[i]);
        describe_disk(b, &disk, &table);
        if (disk.used || !b->brief)
            view.disks[view.n++] = disk;
    }
    /* A disk that is missing from the view would no longer be doubted. */
    if (doubted && sysfs_failures() != failures)
        return;
    if (doubted || b->unsure || b->other)
        decide(b, &view);
    if (doubted && b->brief)
        send_questions(b);
    for (size_t i = 0; i < view.n; i++)
        if (view.disks[i].overdue)
            handle_silence(b, &view, &view.disks[i]);
}

int
block_same_wait(struct block *b, uint64_t deadline_ms)
{
    SCOPED_LOCK(&b->lock);
    while (b->unsure && wait_cond(&b->moved, &b->lock, deadline_ms))
        ;
    return b->unsure ? -ETIMEDOUT : b->other ? -ENOLINK : 0;
}
