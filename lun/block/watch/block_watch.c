/* SPDX-License-Identifier: BSD-3-Clause */
/* Hears of paths below the device, and keeps what is known of them.
 *
 * One thread.  It looks whenever the kernel tells of something, and below a
 * block device four times a second anyway, since events get lost (once a second
 * while events arrive and all paths are good): sysfs at each look, the map's
 * table once a second (or in five), after each event, and while own paths are given up.  An
 * event itself decides nothing, because those of one moment come in any order.
 *
 * What may hang is kept away from it: ioctls of dm are jobs that are left
 * behind (lun/block/base/job.h), multipathd is a descriptor among those it polls.  A
 * map that cannot be read is known by sysfs alone. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/block/base/map_job.h"
#include "lun/block/disks/cache.h"
#include "lun/block/disks/disks.h"
#include "lun/block/lost/lost.h"
#include "lun/block/watch/queueing.h"
#include "lun/block/watch/reconnect.h"
#include "lun/disk/dm.h"
#include "lun/disk/identity.h"
#include "lun/disk/multipathd.h"
#include "lun/disk/uevent.h"

#define LOOK_MS   250  /* sysfs; the map too while it is to queue no more */
#define MAP_MS    1000 /* the map's table */
#define QUIET_MS  5000 /* the same while events arrive and all paths are good */
#define SHOW_MS   10000 /* what multipathd shows; at once when paths change */
#define STALE_MS  3000  /* what was read of a map that hangs counts so long */
#define DAEMON_MS 1000  /* for an answer of multipathd */

enum asked {
    ASKED_NOTHING,
    ASKED_SHOW,
    ASKED_DISABLE,
};

struct block_watch {
    /* any thread */
    int wake; /* eventfd */
    struct reconnect_shared shared;

    /* the thread's own, once it runs */
    struct job_group *map_jobs, *order_jobs; /* one may be stuck in each */
    struct uevents *events;                  /* NULL: they are not to be had */
    unsigned generation; /* of the device that the rest is about */
    uint64_t look_ms;    /* when to look next; so below */
    uint64_t map_ms;
    uint64_t show_ms;
    uint64_t reconnect_ms;
    uint64_t lost_ms;
    struct reconnect *reconnect;

    bool have_map; /* map was read, and not too long ago */
    uint64_t read_ms;
    struct dm_map map;
    struct job_call *reading; /* of the map, since asked_ms; or NULL */
    uint64_t asked_ms;
    int map_error; /* of that try; logged when it changes */
    struct queueing queueing;

    struct multipathd daemon;
    enum asked asked;
    bool have_said; /* said is what it told last */
    struct multipathd_map said;
    char daemon_text[sizeof((struct lun_map *)0)->multipathd];
    bool ordered;    /* since the own paths were given up */
    bool complained; /* that it does not disable queueing, since then */
};

/* What one look is about. */
struct subject {
    struct device *device; /* a reference, or NULL */
    unsigned generation;
    struct lun_path whole;
    char id[LUN_ID_MAX]; /* that it must have; "": any */
    bool fail, wrong_id;
};

void
block_watch_kick(struct block *b)
{
    eventfd_write(b->watch->wake, 1);
}

/* ---- events ------------------------------------------------------ */

static bool
concerns(struct block *b, const struct uevent *ev, bool *device)
{
    const struct device *d;

    SCOPED_LOCK(&b->lock);
    d = b->device;
    *device = ev->kind == UEVENT_DEVICE && (!d || !strcmp(d->name, ev->name));
    return *device || (d && !strcmp(d->name, ev->name)) ||
           (d && d->nvme && ev->kind == UEVENT_NVME) ||
           path_set_find(&b->paths, ev->name);
}

/* Returns whether there is a reason to look. */
static bool
hear(struct block *b, struct block_watch *w)
{
    bool news = false, look = false, device;
    struct uevent ev;
    int got;

    while (w->events && (got = uevents_next(w->events, &ev)) != 0) {
        if (got < 0) {
            log_debug("lun %s: kernel events were lost", b->name);
            block_same_doubt(b, "");
            news = look = true;
            continue;
        }
        block_cache_hear(b, &ev);
        if (ev.kind == UEVENT_VOLUME)
            block_same_doubt(b, ev.name);
        if (ev.kind == UEVENT_VOLUME && !ev.keeps_commands)
            reconnect_note_reset(w->reconnect, ev.name);
        /* A doubted disk may be in use again, also in a map below ours. */
        if (ev.kind == UEVENT_PATH_REINSTATED || ev.kind == UEVENT_DEVICE)
            look |= block_same_has_doubts(b);
        if (!concerns(b, &ev, &device))
            continue;
        log_debug("lun %s: event %s of %s %s", b->name,
                  uevent_kind_name(ev.kind), ev.name, ev.path);
        news = true;
        look |= device;
    }
    if (look)
        LOCKED(&b->lock, b->look_now = true; pthread_cond_broadcast(&b->moved));
    return news;
}

/* ---- the map ----------------------------------------------------- */

static struct disk
map_of(const struct block *b, const struct subject *s, dev_t dev)
{
    return s->device ? disk_at(s->device, dev) : disk_at_path(b->path, dev);
}

/* The map's number: that of the device or, when opening it hangs, of what
 * stands at its path and is the LUN by its name. */
static bool
find_map(struct block *b, const struct subject *s, dev_t *dev)
{
    char name[SYSFS_NAME_MAX], uuid[160], id[LUN_ID_MAX];
    struct stat st;

    if (s->device) {
        *dev = s->device->dev;
        return s->device->multipath;
    }
    if (!s->fail || s->wrong_id || stat(b->path, &st) < 0 ||
        !S_ISBLK(st.st_mode) || sysfs_name(st.st_rdev, name) < 0 ||
        sysfs_read(name, "dm/uuid", uuid, sizeof uuid) < 0 ||
        identity_from_dm_uuid(uuid, id) < 0)
        return false;
    *dev = st.st_rdev;
    return !s->id[0] || strcmp(s->id, id) == 0;
}

/* errors:  -ETIMEDOUT w->reading is still in flight, and counts when it ends */
static int
collect_map(struct block_watch *w, uint64_t deadline_ms)
{
    struct map_job args = {0};
    int err;

    if (job_wait(w->map_jobs, &w->reading, 1, deadline_ms) != 0)
        return -ETIMEDOUT;
    err = map_job_finish(&w->reading, &args);
    if (!err) {
        w->have_map = true;
        w->map = args.map;
        w->read_ms = w->asked_ms;
    }
    return err;
}

static int
read_map(struct block_watch *w, struct map_job *args)
{
    int err;

    if (w->reading && collect_map(w, 0) == -ETIMEDOUT)
        return -ETIMEDOUT;
    w->asked_ms = clock_ms();
    err = map_job_start(w->map_jobs, args, DISK_READ_MAP, &w->reading);
    return err ? err : collect_map(w, w->asked_ms + MAP_JOB_MS);
}

static void
look_at_map(struct block *b, struct block_watch *w, const struct subject *s,
            dev_t dev)
{
    struct map_job args = {.device = s->device, .to = map_of(b, s, dev)};
    uint64_t now_ms = clock_ms();
    int err = read_map(w, &args);

    /* one left behind is followed by -EAGAIN until it comes back */
    if (err == -EAGAIN)
        err = -ETIMEDOUT;
    w->map_ms = now_ms + MAP_MS;
    if (err == -ETIMEDOUT && w->have_map &&
        now_ms + MAP_MS < w->asked_ms + STALE_MS && w->reading)
        err = 0;
    w->have_map = !err;
    if (err != w->map_error && err)
        log_warning("lun %s: cannot read the multipath table: %s; using only "
                    "sysfs for path states",
                    b->name, strerror(-err));
    else if (err != w->map_error)
        log_info("lun %s: the multipath table of %s can be read again", b->name,
                 w->map.name);
    w->map_error = err;
}

static void
order(struct block *b, struct block_watch *w, const struct subject *s,
      dev_t dev)
{
    struct map_job args = {.device = s->device, .to = map_of(b, s, dev)};
    int err = map_job_run(w->order_jobs, &args, DISK_FAIL_QUEUED, MAP_JOB_MS);

    if (!w->ordered && err)
        log_warning("lun %s: cannot disable queueing on %s: %s; retrying",
                    b->name, w->map.name, strerror(-err));
    else if (!w->ordered)
        log_warning("lun %s: local paths are down: failing the I/O that is "
                    "queued in multipath device %s",
                    b->name, w->map.name);
    w->ordered = true;
}

/* By the kernel's name: no quoting, and it outlives a renaming. */
static int
ask_to_show(struct block_watch *w, dev_t dev)
{
    char command[96], name[SYSFS_NAME_MAX];
    int err = sysfs_name(dev, name);

    if (err)
        return err;
    snprintf(command, sizeof command, "show map %.32s json", name);
    return multipathd_ask(&w->daemon, command, clock_ms() + DAEMON_MS);
}

static void
ask(struct block_watch *w, enum asked what, struct disk map)
{
    int err =
        what == ASKED_SHOW
            ? ask_to_show(w, map.dev)
            : disk_disable_queueing(&map, &w->daemon, clock_ms() + DAEMON_MS);

    w->asked = err ? ASKED_NOTHING : what;
    if (!err)
        return;
    w->have_said = false;
    snprintf(w->daemon_text, sizeof w->daemon_text, "does not answer: %s",
             strerror(-err));
}

static void
note_volume(const char *volume, void *found)
{
    (void)volume;
    *(bool *)found = true;
}

static bool
may_have_volumes(dev_t map)
{
    unsigned failures = sysfs_failures();
    char name[SYSFS_NAME_MAX];
    bool found = false;

    if (sysfs_name(map, name) == 0)
        sysfs_each_volume(name, note_volume, &found);
    return found || sysfs_failures() != failures;
}

static void
tend_queueing(struct block *b, struct block_watch *w, const struct subject *s,
              dev_t dev)
{
    const struct queueing_sample sample = {
        .known = w->have_map,
        .queues = w->map.queues,
        .fail = s->fail && !(w->map.queues && may_have_volumes(dev))};
    unsigned todo = queueing_step(&w->queueing, &sample, clock_ms());

    if (todo & QUEUEING_WARN)
        log_warning("lun %s: multipath device %s queues I/O when all paths are "
                    "down, which delays failover: set no_path_retry fail in "
                    "multipath.conf",
                    b->name, w->map.name);
    if (todo & QUEUEING_TELL)
        log_info("lun %s: multipath device %s no longer queues I/O", b->name,
                 w->map.name);
    if (todo & QUEUEING_ORDER)
        order(b, w, s, dev);
    if (todo & QUEUEING_ASK)
        ask(w, ASKED_DISABLE, map_of(b, s, dev));
    if (!s->fail)
        w->ordered = w->complained = false;
}

/* ---- multipathd -------------------------------------------------- */

static void
complain(struct block *b, struct block_watch *w, const char *why)
{
    if (!w->complained)
        log_warning("lun %s: multipathd did not accept disablequeueing (%s) "
                    "and may enable queueing on %s again",
                    b->name, why, w->map.name);
    w->complained = true;
}

static void
take_answer(struct block *b, struct block_watch *w, char *text)
{
    text[strcspn(text, "\n")] = '\0'; /* of an order's answer, a word */
    if (strcmp(text, "ok") == 0)
        log_warning("lun %s: disabled queueing on %s in multipathd; "
                    "\"multipathd restorequeueing map %s\" enables it again",
                    b->name, w->map.name, w->map.name);
    else
        complain(b, w, text);
    w->show_ms = 0;
}

static void
take_map(struct block_watch *w, const char *text)
{
    w->have_said = multipathd_parse_map(text, &w->said) == 0;
    if (w->have_said)
        snprintf(w->daemon_text, sizeof w->daemon_text, "answers, queueing: %s",
                 w->said.queueing);
    else
        snprintf(w->daemon_text, sizeof w->daemon_text, "knows no such map");
}

static void
go_on_with_daemon(struct block *b, struct block_watch *w)
{
    int got = multipathd_go_on(&w->daemon, clock_ms());
    enum asked asked = w->asked;

    if (got == 0)
        return;
    w->asked = ASKED_NOTHING;
    w->look_ms = 0;
    if (got < 0) {
        w->have_said = false;
        snprintf(w->daemon_text, sizeof w->daemon_text, "does not answer: %s",
                 strerror(-got));
        if (asked == ASKED_DISABLE)
            complain(b, w, strerror(-got));
    } else if (asked == ASKED_DISABLE) {
        take_answer(b, w, w->daemon.reply);
    } else {
        take_map(w, w->daemon.reply);
    }
}

/* ---- looking ----------------------------------------------------- */

static void
log_path(const struct block *b, const struct lun_path *p,
         const struct lun_path *old)
{
    if (p->state == LUN_PATH_FAILED && (!old || old->state != p->state))
        log_warning("lun %s: path %s: %s", b->name, p->name, p->error);
    else if (!old)
        log_info("lun %s: path %s: new", b->name, p->name);
    else if (old->state != p->state)
        log_info("lun %s: path %s: good after %llu s", b->name, p->name,
                 (unsigned long long)(p->since_ms - old->since_ms) / 1000);
}

static void
log_paths(const struct block *b, const struct path_set *now,
          const struct path_set *before)
{
    for (size_t i = 0; i < now->n; i++)
        log_path(b, &now->paths[i], path_set_find(before, now->paths[i].name));
    for (size_t i = 0; i < before->n; i++)
        if (!path_set_find(now, before->paths[i].name))
            log_info("lun %s: path %s: gone", b->name, before->paths[i].name);
}

static void
fill_map_locked(struct block *b, const struct block_watch *w)
{
    struct lun_map *m = &b->map;

    memcpy(m->name, w->map.name, sizeof m->name);
    m->read_ms = w->read_ms;
    m->queues = w->queueing.queues;
    m->orders = w->queueing.orders;
    memcpy(m->multipathd, w->daemon_text, sizeof m->multipathd);
}

/* Put what was found where status finds it; s->device has not changed. */
static void
publish(struct block *b, struct block_watch *w, const struct subject *s)
{
    struct path_set seen, before;
    unsigned failures = sysfs_failures();
    bool news, queued;

    block_paths_gather(s->device, &s->whole, w->have_map ? &w->map : NULL,
                       w->have_said ? &w->said : NULL, &seen);
    pthread_mutex_lock(&b->lock);
    if (b->generation != s->generation) {
        pthread_mutex_unlock(&b->lock);
        return;
    }
    before = b->paths;
    if (sysfs_failures() != failures)
        seen = before;
    news = path_set_carry(&seen, &before, clock_ms());
    b->paths = seen;
    queued = b->map.queues;
    fill_map_locked(b, w);
    pthread_mutex_unlock(&b->lock);
    if (news) {
        log_paths(b, &seen, &before);
        w->show_ms = 0;
    }
    if (news || queued != w->queueing.queues)
        block_changed(b);
}

static struct subject
choose_subject(struct block *b)
{
    struct subject s;

    SCOPED_LOCK(&b->lock);
    s = (struct subject){
        .device = b->device ? device_get(b->device) : NULL,
        .generation = b->generation,
        .whole = b->path_state,
        .fail = b->fail_queued,
        .wrong_id = b->wrong_id,
    };
    snprintf(s.id, sizeof s.id, "%s", b->expected_id ? b->expected_id : b->id);
    return s;
}

/* Another device, or none: what was known is of the old one. */
static void
begin_anew(struct block_watch *w, unsigned generation)
{
    multipathd_fini(&w->daemon);
    map_job_finish(&w->reading, &(struct map_job){0});
    w->generation = generation;
    w->asked = ASKED_NOTHING;
    w->have_map = w->have_said = false;
    w->map = (struct dm_map){.npaths = 0};
    w->queueing = (struct queueing){.orders = w->queueing.orders};
    w->daemon_text[0] = '\0';
    w->read_ms = w->map_ms = w->show_ms = 0;
}

/* Probes and requests notice a failure that sends no event. */
static bool
is_quiet(struct block *b, const struct block_watch *w, const struct subject *s)
{
    SCOPED_LOCK(&b->lock);
    return w->events && s->device && !s->fail && b->paths.n > 0 &&
           path_set_good(&b->paths) == b->paths.n;
}

static void
look(struct block *b, struct block_watch *w, bool news)
{
    struct subject s = choose_subject(b);
    uint64_t now_ms = clock_ms();
    dev_t dev;

    if (s.generation != w->generation)
        begin_anew(w, s.generation);
    if (find_map(b, &s, &dev)) {
        bool rests =
            w->have_map && now_ms < w->read_ms + QUIET_MS && is_quiet(b, w, &s);

        if (news || s.fail || (now_ms >= w->map_ms && !rests))
            look_at_map(b, w, &s, dev);
        tend_queueing(b, w, &s, dev);
        publish(b, w, &s);
        if (now_ms >= w->show_ms && w->asked == ASKED_NOTHING) {
            ask(w, ASKED_SHOW, map_of(b, &s, dev));
            w->show_ms = now_ms + SHOW_MS;
        }
    } else {
        publish(b, w, &s);
    }
    /* Below a file there is nothing; block_watch_kick tells when it goes. */
    if (s.device && s.device->file && !s.device->multipath)
        w->look_ms = CLOCK_NEVER;
    else
        w->look_ms = clock_ms() + (is_quiet(b, w, &s) ? MAP_MS : LOOK_MS);
    device_put(s.device);
}

/* ---- the thread -------------------------------------------------- */

/* Returns whether to look, and whether there is news to look for. */
static bool
wait_for_news(struct block *b, struct block_watch *w, bool *news)
{
    struct pollfd p[3] = {
        {.fd = w->wake, .events = POLLIN},
        {.fd = w->events ? uevents_fd(w->events) : -1, .events = POLLIN},
        {.fd = multipathd_fd(&w->daemon),
         .events = multipathd_events(&w->daemon)},
    };
    uint64_t now_ms = clock_ms(), n;
    uint64_t until_ms = MIN(w->look_ms, MIN(w->reconnect_ms, w->lost_ms));

    if (p[2].fd >= 0 && w->daemon.deadline_ms < until_ms)
        until_ms = w->daemon.deadline_ms;
    poll(p, 3, clock_left_ms(until_ms, now_ms));
    *news = false;
    if (p[0].revents) {
        eventfd_read(w->wake, &n);
        *news = true;
    }
    if (p[1].revents)
        *news |= hear(b, w);
    go_on_with_daemon(b, w);
    return *news || clock_ms() >= w->look_ms;
}

static void *
watch(void *opaque)
{
    struct block *b = opaque;
    struct block_watch *w = b->watch;
    bool news = true, due = true;

    w->events = uevents_open();
    if (!w->events)
        log_info("lun %s: no events from the kernel: %s; polling the paths "
                 "four times a second",
                 b->name, strerror(errno));
    do {
        w->lost_ms = lost_tend(b, news);
        w->reconnect_ms = reconnect_tend(w->reconnect);
        if (due)
            look(b, w, news);
        due = wait_for_news(b, w, &news);
    } while (!LOCKED(&b->lock, b->stop));
    look(b, w, true); /* fail_queued may have been set for the end */
    map_job_finish(&w->reading, &(struct map_job){0});
    multipathd_fini(&w->daemon);
    uevents_close(w->events);
    reconnect_destroy(w->reconnect);
    block_thread_end(b);
    return NULL;
}

int
block_watch_start(struct block *b)
{
    struct block_watch *w = b->watch;
    int err;

    multipathd_init(&w->daemon, b->opt->multipathd);
    w->reconnect = reconnect_create(b);
    err = w->reconnect ? block_thread(b, watch) : -ENOMEM;
    if (err)
        reconnect_destroy(w->reconnect);
    return err;
}

int
block_watch_init(struct block *b)
{
    struct block_watch *w = calloc(1, sizeof *w);

    if (!w)
        return -ENOMEM;
    b->watch = w;
    b->reconnect = &w->shared;
    w->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (w->wake < 0)
        return -errno;
    w->map_jobs = job_group_create(1);
    w->order_jobs = job_group_create(1);
    return w->map_jobs && w->order_jobs ? 0 : -ENOMEM;
}

void
block_watch_fini(struct block *b)
{
    struct block_watch *w = b->watch;

    if (!w)
        return;
    job_group_destroy(w->map_jobs);
    job_group_destroy(w->order_jobs);
    if (w->wake >= 0)
        close(w->wake);
    free(w);
}

/* ---- from outside ------------------------------------------------ */

bool
block_paths_are_down(void *opaque)
{
    struct block *b = opaque;
    struct subject s = choose_subject(b);
    unsigned failures = sysfs_failures();
    struct path_set seen;

    block_paths_gather(s.device, &s.whole, NULL, NULL, &seen);
    device_put(s.device);
    SCOPED_LOCK(&b->lock);
    for (size_t i = 0; i < seen.n; i++) {
        /* Only the last look knows which paths dm has failed. */
        const struct lun_path *last =
            path_set_find(&b->paths, seen.paths[i].name);

        if (seen.paths[i].state == LUN_PATH_GOOD &&
            (!last || !last->given_up)) {
            if (last && last->state == LUN_PATH_FAILED)
                block_watch_kick(b);
            return false;
        }
    }
    block_watch_kick(b);
    return seen.n > 0 && sysfs_failures() == failures;
}

bool
block_get_map(void *opaque, struct lun_map *map)
{
    struct block *b = opaque;

    SCOPED_LOCK(&b->lock);
    *map = b->map;
    return b->device && b->device->multipath;
}

void
block_fail_queued(void *opaque, bool fail)
{
    struct block *b = opaque;

    if (EXCHANGED(&b->lock, b->fail_queued, fail) != fail)
        block_watch_kick(b);
}
