/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads one block from each disk of a multipath device, each in its own job. */
#include "lun/block/disks/path_reads.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/clock.h"
#include "lun/block/disks/disks_impl.h"
#include "lun/disk/disk.h"

/* An older result is left over from an earlier fault. */
#define RECENT_MS 1000

/* Fewer slow reads may be the array's tail, or the end of a pause. */
static constexpr unsigned SLOW_MS = 100;
static constexpr unsigned SLOW_READS = 3;
static constexpr unsigned REST_FACTOR = 8;
static constexpr unsigned REST_MOST_MS = 10000;

struct args {
    struct device *device; /* a reference */
    char disk[SYSFS_NAME_MAX];
    uint64_t done_ms;
};

static int
read_disk(void *arg)
{
    struct args *a = arg;
    SCOPED_DISK disk = disk_at(a->device, 0);
    int err = disk_open(&disk, a->disk, O_RDONLY);

    if (!err)
        err = disk_command(&disk, DISK_PROBE, 0, 0);
    a->done_ms = clock_ms();
    return err;
}

static void
end(void *arg)
{
    device_put(((struct args *)arg)->device);
}

static int
finish(struct path_reads *all, size_t i, struct args *a)
{
    int err =
        job_finish(all->of[i].call, &(struct job){.arg = a, .size = sizeof *a});

    all->of[i] = all->of[--all->n];
    return err;
}

static bool
is_in_use(struct block *b, const char *disk)
{
    const struct lun_path *p;

    SCOPED_LOCK(&b->lock);
    p = path_set_find(&b->paths, disk);
    return p && p->state != LUN_PATH_FAILED && !p->spare;
}

/* A new path takes the place that has been unused for longest. */
static struct life *
life_of(struct path_reads *all, const char *name)
{
    struct life *oldest = all->lives;

    for (struct life *l = all->lives; l < all->lives + LUN_PATH_MAX; l++) {
        if (strcmp(l->name, name) == 0)
            return l;
        if (l->sampled_ms < oldest->sampled_ms)
            oldest = l;
    }
    *oldest = (struct life){0};
    strcpy(oldest->name, name);
    return oldest;
}

/* A read that has waited for room in the host says nothing about the array. */
static void
note_pace(struct path_reads *all, const struct life *l, uint64_t sent_ms,
          uint64_t done_ms)
{
    uint64_t took_ms = done_ms - sent_ms;

    if (took_ms < SLOW_MS || l->signs.crowded_ms >= sent_ms)
        all->slow_in_a_row = 0;
    else if (sent_ms >= all->slow_ms) { /* one pause counts once */
        all->slow_in_a_row++;
        all->slow_ms = done_ms;
    }
    all->rest_ms = all->slow_in_a_row < SLOW_READS
                       ? 0
                       : done_ms + MIN(REST_FACTOR * took_ms, REST_MOST_MS);
}

/* A path that is merely as slow as the others is not silent.  One that refuses
 * the read is, because Linux repeats its requests there. */
static uint64_t
collect(struct block *b, bool *refused)
{
    struct path_reads *all = &b->disks->path_reads;
    uint64_t answer_ms = 0, took_ms = 0, silent_ms = 0;

    for (size_t i = all->n; i-- > 0;) {
        uint64_t sent_ms = all->of[i].sent_ms;
        struct args a = {.done_ms = 0};
        bool in_use = is_in_use(b, all->of[i].disk);
        bool extra = all->of[i].extra;
        bool done = job_wait(b->disks->read_jobs, &all->of[i].call, 1, 0) == 0;
        int err = done ? finish(all, i, &a) : -EINPROGRESS;

        if (!err) {
            life_note_read(life_of(all, a.disk), a.done_ms);
            note_pace(all, life_of(all, a.disk), sent_ms, a.done_ms);
        }
        if (extra)
            continue;
        *refused |= in_use && (err == -EIO || err == -ENOLINK) &&
                    clock_ms() < a.done_ms + RECENT_MS;
        if (err == -EINPROGRESS || err == -EIO) {
            silent_ms = MAX(silent_ms, clock_ms() - sent_ms);
        } else if (!err && (!answer_ms || a.done_ms - sent_ms < took_ms)) {
            answer_ms = a.done_ms;
            took_ms = a.done_ms - sent_ms;
        }
    }
    return silent_ms > 2 * took_ms ? answer_ms : 0;
}

/* A read makes some arrays move the LUN to a passive port. */
static bool
is_passive(const char *disk)
{
    char state[32];

    return sysfs_read(disk, "device/access_state", state, sizeof state) == 0 &&
           strncmp(state, "active", 6) != 0;
}

static unsigned
count_reads(const struct path_reads *all, const char *disk, uint64_t since_ms)
{
    unsigned n = 0;

    for (const struct path_read *r = all->of; r < all->of + all->n; r++)
        n += strcmp(r->disk, disk) == 0 && r->sent_ms >= since_ms;
    return n;
}

static uint64_t
newest_read_ms(const struct path_reads *all, const char *disk)
{
    uint64_t ms = 0;

    for (const struct path_read *r = all->of; r < all->of + all->n; r++)
        if (strcmp(r->disk, disk) == 0)
            ms = MAX(ms, r->sent_ms);
    return ms;
}

/* One late read may be the array's tail, so a second one follows it. */
static bool
needs_read(struct path_reads *all, const char *disk)
{
    return count_reads(all, disk, life_of(all, disk)->quiet_ms) < 2 &&
           count_reads(all, disk, 0) < PATH_READS_EACH;
}

static void
start(struct block *b, struct device *d, const char *disk, bool only_path)
{
    struct path_reads *all = &b->disks->path_reads;
    struct path_read r = {.sent_ms = clock_ms(), .extra = only_path};
    struct args a = {.device = d};
    const struct job j = {read_disk, end, &a, sizeof a};

    for (size_t i = 0; i < all->n; i++)
        r.extra |= strcmp(all->of[i].disk, disk) == 0 && !all->of[i].extra;
    if (r.extra && !(is_in_use(b, disk) && needs_read(all, disk)))
        return;
    strcpy(r.disk, disk);
    strcpy(a.disk, disk);
    if (all->n == sizeof all->of / sizeof *all->of || is_passive(disk))
        return;
    device_get(d);
    if (job_start(b->disks->read_jobs, &j, &r.call) == 0)
        all->of[all->n++] = r;
}

/* The paths of one sample. */
struct sampled {
    struct life *all[LUN_PATH_MAX], *used[LUN_PATH_MAX];
    size_t nall, nused;
};

static void
add_sampled(struct sampled *s, struct life *l, bool in_use)
{
    s->all[s->nall++] = l;
    if (in_use)
        s->used[s->nused++] = l;
}

static struct lun_life
sum_up(const struct sampled *s)
{
    struct lun_life life = life_of_all(s->used, s->nused);

    life.writes = life_of_writes(s->all, s->nall);
    return life;
}

static struct lun_life
read_disks(struct block *b, struct device *d)
{
    struct path_reads *all = &b->disks->path_reads;
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    size_t n = sysfs_disks(d->name, disks, LUN_PATH_MAX);
    struct sampled sampled = {0};

    all->owed = clock_ms() < all->rest_ms;
    for (size_t i = 0; i < MIN(n, LUN_PATH_MAX); i++) {
        struct life *l = life_of(all, disks[i]);
        struct traffic t = traffic_of_disk(l->name);

        if (life_sample_disk(l, &t, newest_read_ms(all, l->name), clock_ms()))
            life_sample_port(l, traffic_of_port(l->name));
        add_sampled(&sampled, l, is_in_use(b, l->name));
        if (!all->owed)
            start(b, d, l->name, n == 1);
    }
    return sum_up(&sampled);
}

/* An NVMe path is in use while it has requests, or may have. */
static void
sample_nvme(struct path_reads *all, const char *head, uint64_t probe_ms,
            struct lun_path_reads *found)
{
    struct nvme_path paths[LUN_PATH_MAX];
    size_t n = nvme_paths(head, paths, LUN_PATH_MAX);
    struct sampled sampled = {0};

    for (size_t i = 0; i < MIN(n, LUN_PATH_MAX); i++) {
        struct life *l = life_of(all, paths[i].name);
        struct traffic t = traffic_of_nvme(head, &paths[i]);

        if (life_sample_nvme(l, &t, probe_ms, clock_ms()))
            life_sample_port(l, traffic_of_controller(head, &paths[i]));
        add_sampled(&sampled, l, t.commands > 0 || t.uncounted);
    }
    found->life = sum_up(&sampled);
    found->moving_ms = sampled.nused > 0 ? found->life.worked_ms : clock_ms();
}

struct lun_path_reads
path_reads_step(void *opaque, bool send, uint64_t probe_ms)
{
    struct block *b = opaque;
    struct path_reads *all = &b->disks->path_reads;
    struct lun_path_reads found = {0};
    struct device *d = nullptr;

    found.answer_ms = collect(b, &found.refused);
    if (send || (all->owed && clock_ms() >= all->rest_ms))
        d = block_device(b);
    if (d && nvme_is_head(d->name))
        sample_nvme(all, d->name, probe_ms, &found);
    else if (d)
        found.life = read_disks(b, d);
    device_put(d);
    if (all->owed) /* the paths have not shown that they work */
        found.pending_ms = clock_ms();
    for (size_t i = 0; i < all->n; i++) {
        const struct path_read *r = &all->of[i];

        if (!r->extra && is_in_use(b, r->disk) &&
            (!found.pending_ms || r->sent_ms < found.pending_ms))
            found.pending_ms = r->sent_ms;
    }
    return found;
}

void
path_reads_fini(struct block *b)
{
    while (b->disks->path_reads.n > 0)
        finish(&b->disks->path_reads, 0, &(struct args){.done_ms = 0});
}
