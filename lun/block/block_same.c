/* SPDX-License-Identifier: BSD-3-Clause */
/* Is a kernel device still the LUN that was opened?
 *
 * The kernel repeats what a unit attention has failed, and maps no LUN anew:
 * after "reported LUNs data has changed" its disk may write to another volume.
 * All it does is tell, by an event of the disk: scsi_report_sense() in
 * drivers/scsi/scsi_error.c.  From then on nothing more is sent until the disk
 * itself has said who it is, since /sys has the answer of the last scan.
 *
 *   sure    --event-->                        unsure: requests wait, unsent
 *   unsure  --the disk says that it is the LUN-->  sure
 *   unsure  --it says something else-->       other: as if there were no device
 *   other   --it is the LUN again, or gone-->  sure
 *
 * Only the disk that met the unit attention is asked, for it has just answered.
 * One that has died since holds nobody up, and is asked when it is back. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread.h"
#include "lun/block/block.h"
#include "lun/disk/identity.h"

#define ANSWER_MS 1000 /* for a disk to say who it is */

/* ---- which disks ------------------------------------------------- */

/* Those below d, or the one that it is (a part of). */
static void
find_disks(const struct device *d, struct block_slaves *disks)
{
    size_t n = sysfs_disks(d->name, disks->names, LUN_PATH_MAX);

    disks->n = n < LUN_PATH_MAX ? n : LUN_PATH_MAX;
    if (n > 0 || d->multipath || d->file)
        return;
    if (!sysfs_whole_disk(d->name, disks->names[0]))
        strcpy(disks->names[0], d->name);
    disks->n = 1;
}

struct search {
    const char *address;
    bool found;
};

static void
compare(const char *entry, void *opaque)
{
    struct search *s = opaque;
    size_t n = strlen(s->address);

    s->found |= strncmp(entry, s->address, n) == 0 &&
                (s->address[n - 1] == ':' || entry[n] == '\0');
}

static bool
has_address(const char *disk, const char *address)
{
    struct search s = {address, !*address};

    if (*address)
        sysfs_each(disk, "device/scsi_device", compare, &s);
    return s.found;
}

void
block_same_doubt(struct block *b, const char *address)
{
    struct block_slaves disks = {.n = 0};
    struct device *d =
        LOCKED(&b->lock, b->device ? device_get(b->device) : NULL);

    if (d)
        find_disks(d, &disks);
    device_put(d);
    SCOPED_LOCK(&b->lock);
    for (size_t i = 0; i < disks.n; i++) {
        if (!has_address(disks.names[i], address))
            continue;
        if (!block_slaves_has(&b->doubted, disks.names[i]) &&
            b->doubted.n < LUN_PATH_MAX)
            strcpy(b->doubted.names[b->doubted.n++], disks.names[i]);
        b->doubts++;
        b->unsure |= *address != '\0';
        b->look_now = true;
        pthread_cond_broadcast(&b->moved);
    }
}

/* ---- who they are ------------------------------------------------ */

void
block_same_learn_locked(struct block *b)
{
    struct block_slaves disks;
    uint8_t page[4096];

    find_disks(b->device, &disks);
    for (size_t i = 0; i < disks.n && !b->told[0]; i++) {
        int n = sysfs_read_bytes(disks.names[i], "device/vpd_pg83", page,
                                 sizeof page);

        if (n < 0 || identity_from_vpd83(page, (size_t)n, b->told) < 0)
            b->told[0] = '\0';
    }
}

void
block_same_lose_locked(struct block *b)
{
    b->other |= b->unsure;
    b->unsure = false;
    b->doubted.n = 0;
}

struct question {
    struct device *device;
    char disk[SYSFS_NAME_MAX];
    char id[LUN_ID_MAX];
};

static int
ask(void *arg)
{
    struct question *q = arg;
    SCOPED_FD fd = -1;

    if (strcmp(q->disk, q->device->name) == 0)
        return identity_of_disk(q->device->fd, q->id);
    fd = block_open_disk(q->disk, O_RDONLY);
    return fd < 0 ? fd : identity_of_disk(fd, q->id);
}

static void
end(void *arg)
{
    struct question *q = arg;

    device_put(q->device);
}

enum answer {
    ANSWER_SAME,
    ANSWER_OTHER,
    ANSWER_NO_LUN, /* so that it can write to none */
    ANSWER_NONE
};

static enum answer
ask_disk(struct block *b, const char *disk)
{
    struct question q = {.device = device_get(b->device)};
    struct job j = {ask, end, &q, sizeof q};
    int err;

    strcpy(q.disk, disk);
    err = job_run(b->identity_jobs, &j, clock_ms() + ANSWER_MS);
    if (err == -ENOTTY || !b->told[0]) /* not SCSI; or it never had a name */
        return ANSWER_SAME;
    if (err == -EOPNOTSUPP || err == -ENOENT || err == -EINVAL)
        return ANSWER_NO_LUN;
    if (err)
        return ANSWER_NONE;
    /* The kernel's scan may be older than our opening. */
    if (strcmp(q.id, b->told) == 0 || strcmp(q.id, b->device->id) == 0)
        return ANSWER_SAME;
    if (!b->other)
        log_error("lun %s: disk %s is %s now, not %s: not used", b->name, disk,
                  q.id, b->told);
    return ANSWER_OTHER;
}

/* left: the disks that have not shown that they are the LUN. */
static void
decide(struct block *b, unsigned doubts, const struct block_slaves *left,
       bool other, bool wait)
{
    bool news = false;

    pthread_mutex_lock(&b->lock);
    if (b->doubts == doubts) { /* else one is to be asked again */
        news = b->other != other;
        b->doubted = *left;
        b->other = other;
        b->wrong_id = other;
        b->generation += news;
        b->unsure = b->unsure && wait && !other;
        pthread_cond_broadcast(&b->moved);
    }
    pthread_mutex_unlock(&b->lock);
    block_worker_resume(b);
    if (news && !other)
        log_info("lun %s: %s is the LUN again", b->name, b->path);
    if (news)
        block_changed(b);
}

void
block_same_ask(struct block *b)
{
    struct block_slaves doubted, now, left = {.n = 0};
    bool other = false, silent = false, wait = false;
    unsigned doubts;

    pthread_mutex_lock(&b->lock);
    doubted = b->doubted;
    doubts = b->doubts;
    pthread_mutex_unlock(&b->lock);
    if (doubted.n == 0 && !b->other)
        return;
    find_disks(b->device, &now);
    /* What has come in the place of another volume has to say who it is. */
    if (doubted.n == 0)
        doubted = now;
    if (doubted.n == 0)
        return;
    for (size_t i = 0; i < doubted.n; i++) {
        const char *disk = doubted.names[i];
        enum answer a = block_slaves_has(&now, disk)
                            ? ask_disk(b, disk)
                            : ANSWER_SAME; /* it is gone */

        other |= a == ANSWER_OTHER;
        silent |= a == ANSWER_NONE;
        wait |= a == ANSWER_NONE && block_path_good(disk);
        if (a != ANSWER_SAME)
            strcpy(left.names[left.n++], disk);
    }
    /* Once it was another volume, silence is no proof that it is not. */
    decide(b, doubts, &left, other || (b->other && silent), wait);
}

int
block_same_wait(struct block *b, uint64_t deadline_ms)
{
    SCOPED_LOCK(&b->lock);
    while (b->unsure && wait_cond(&b->moved, &b->lock, deadline_ms))
        ;
    return b->unsure ? -ETIMEDOUT : b->other ? -ENOLINK : 0;
}
