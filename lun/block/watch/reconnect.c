/* SPDX-License-Identifier: BSD-3-Clause */
/* Watches the disks after a fence or a reset, and closes their connections in turn. */
#include "lun/block/watch/reconnect.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/block/disks/disks.h"
#include "lun/block/key/key.h"
#include "lun/block/watch/evidence.h"
#include "lun/disk/connection.h"
#include "lun/disk/disk.h"
#include "lun/disk/kept.h"
#include "lun/flushes.h"
#include "lun/keys/key.h"

#define SURVEY_MS 3000 /* between looks for new connections and hung requests */
#define JAM_MS    250 /* between looks for a jam, while requests are in flight */
/* After a login, the resent commands get this long to complete. */
#define SETTLE_MS (5 * DROPPED_SAMPLE_MS)
#define PAUSE_MS  5000 /* a path that is not back by then has a fault */
#define STUCK_MAX (4 * LUN_PATH_MAX)

struct watched {
    char name[SYSFS_NAME_MAX];
    struct dropped_disk state;
    struct job_call *question;
};

struct reconnect {
    struct block *b;
    char *rundir; /* NULL: it is switched off */
    char statedir[PATH_MAX];
    struct job_group *jobs;
    uint64_t survey_ms; /* of the next one */
    uint64_t cut_ms;    /* of the survey's last cohort_cut */
    uint64_t blind_ms,
        retry_ms;         /* no blind closing, and none at all, before then */
    uint64_t key;         /* whose absence shows a fence; 0: none */
    size_t n;
    struct watched disks[LUN_PATH_MAX];

    /* This process's turn, which lasts until the path is back. */
    struct hostlock turn, pause;
    char closed[SYSFS_NAME_MAX]; /* "": it has no turn */
    unsigned closed_port;
    bool was_given_up; /* when the turn began */
    uint64_t turn_ms;  /* when that was */
    uint64_t closed_ms;
    struct job_call *closing;
};

/* ---- commands ---------------------------------------------------- */

struct args {
    struct device *device; /* a reference */
    char disk[SYSFS_NAME_MAX];
    unsigned port;
    char statedir[PATH_MAX];
    struct lun_array array;

    struct lun_keys keys;
    bool lost_write;
    enum quirk_aborts aborts;
    uint64_t answered_ms;
};

/* READ KEYS shows a fence, collects a reset's unit attention, and works on a
 * standby port.  Without a disk, only the result of detourctl prove is read. */
static int
ask(void *arg)
{
    struct args *a = arg;
    struct kept_proof proof = {0};
    SCOPED_DISK disk = disk_at(a->device, 0);
    int err = a->disk[0] ? disk_open(&disk, a->disk, O_RDONLY) : -EOPNOTSUPP;

    if (!err)
        err = disk_read_keys(&disk, &a->keys, false);
    a->answered_ms = clock_ms();
    a->lost_write = sg_take_lost_write();
    if (a->statedir[0])
        proof = kept_read(a->statedir, &a->array);
    a->aborts = quirk_aborts(&a->array, &proof);
    return err;
}

static int
close_connection(void *arg)
{
    const struct args *a = arg;
    const struct disk disk = disk_at(a->device, sysfs_dev(a->disk));

    return disk_command(&disk, DISK_RECONNECT, a->port, 0);
}

static void
end(void *arg)
{
    device_put(((struct args *)arg)->device);
}

/* returns: NULL if it cannot be started now */
static struct job_call *
start(struct reconnect *r, const struct watched *w, int (*work)(void *))
{
    struct args a = {.device = block_device(r->b),
                     .port = w->state.port,
                     .array = LOCKED(&r->b->lock, r->b->facts.array)};
    const struct job j = {work, end, &a, sizeof a};
    struct job_call *call;

    strcpy(a.disk, w->name);
    strcpy(a.statedir, r->statedir);
    return a.device && job_start(r->jobs, &j, &call) == 0 ? call : NULL;
}

/* errors:  -EINPROGRESS there is no result; those of the command */
static int
collect(struct reconnect *r, struct job_call **call, struct args *a)
{
    int err;

    if (!*call || job_wait(r->jobs, call, 1, 0) != 0)
        return -EINPROGRESS;
    err = job_finish(*call, &(struct job){.arg = a, .size = sizeof *a});
    *call = NULL;
    return err;
}

static void
abandon(struct job_call **call)
{
    struct args a;

    if (*call)
        job_finish(*call, &(struct job){.arg = &a, .size = sizeof a});
    *call = NULL;
}

/* ---- the disks --------------------------------------------------- */

static struct watched *
find(struct reconnect *r, const char *name)
{
    for (size_t i = 0; i < r->n; i++)
        if (strcmp(r->disks[i].name, name) == 0)
            return &r->disks[i];
    return NULL;
}

static void
follow_disks(struct reconnect *r)
{
    struct block_slaves now = block_all_disks(r->b);

    for (size_t i = r->n; i-- > 0;)
        if (!block_slaves_has(&now, r->disks[i].name)) {
            abandon(&r->disks[i].question);
            r->disks[i] = r->disks[--r->n];
        }
    for (size_t i = 0; i < now.n; i++) {
        struct watched *w = find(r, now.names[i]);
        unsigned port = connection_port(now.names[i]);

        if (w && w->state.port != port) /* perhaps for another LUN */
            r->blind_ms = clock_ms() + DROPPED_UNLIKELY_MS;
        if (!w) {
            w = &r->disks[r->n++];
            *w = (struct watched){0};
            strcpy(w->name, now.names[i]);
        }
        dropped_follow(&w->state, port, clock_ms());
        if (port)
            r->b->reconnect->possible = true;
    }
}

/* returns: a disk that can send the question about w; one without a name if none can */
static const struct watched *
disk_to_ask(struct reconnect *r, const struct watched *w)
{
    static const struct watched none;

    if (!w->state.jam_ms)
        return w;
    for (w = r->disks; w < r->disks + r->n; w++)
        if (w->state.port && !w->state.jam_ms &&
            !block_has_given_up(r->b, w->name))
            return w;
    return &none;
}

static bool
is_last_path(struct reconnect *r, const struct watched *w)
{
    for (const struct watched *each = r->disks; each < r->disks + r->n; each++)
        if (each != w && each->state.port &&
            !block_has_given_up(r->b, each->name))
            return false;
    return true;
}

/* Linux keeps such a disk's requests for its next login, and counts them nowhere. */
static bool
is_blocked(const struct watched *w)
{
    char state[32];

    sysfs_read(w->name, "device/state", state, sizeof state);
    return strcmp(state, "blocked") == 0;
}

static bool
hangs_elsewhere(const struct reconnect *r, const struct watched *w)
{
    for (const struct watched *each = r->disks; each < r->disks + r->n; each++)
        if (each != w && (dropped_may_hang(&each->state) || is_blocked(each)))
            return true;
    return false;
}

static bool
is_watching(const struct reconnect *r)
{
    for (size_t i = 0; i < r->n; i++)
        if (r->disks[i].state.cause)
            return true;
    return r->closed[0];
}

/* ---- causes ------------------------------------------------------ */

void
reconnect_note_key(struct block *b)
{
    uint64_t key = key_owner_view(b->key).key;
    uint64_t before = atomic_exchange(&b->reconnect->key, key);

    if (before && before != key) {
        b->reconnect->lost_key = before;
        block_watch_kick(b);
    }
}

void
reconnect_note_fence(struct block *b)
{
    b->reconnect->fenced = true;
    block_watch_kick(b);
}

bool
reconnect_is_active(const struct block *b)
{
    return b->reconnect->active;
}

bool
reconnect_is_possible(const struct block *b)
{
    return b->reconnect->possible;
}

static void
suspect_all(struct reconnect *r, enum dropped_cause cause)
{
    if (!is_watching(r))
        r->key = r->b->reconnect->key;
    if (cause == DROPPED_ABORT)
        r->key = 0;
    if (cause == DROPPED_ABORT || !is_watching(r))
        cohort_cut(&r->b->requests);
    follow_disks(r);
    for (size_t i = 0; i < r->n; i++)
        dropped_suspect(&r->disks[i].state, cause, clock_ms());
}

static struct watched *
find_by_address(struct reconnect *r, const char *address)
{
    for (size_t i = 0; i < r->n; i++)
        if (sysfs_has_address(r->disks[i].name, address))
            return &r->disks[i];
    return NULL;
}

/* A disk reports the reset with its next command, which multipath may never send
 * while one hangs there.  So the other disks are asked, unless their queues are full. */
void
reconnect_note_reset(struct reconnect *r, const char *address)
{
    enum dropped_cause cause;
    struct watched *w;

    if (!find_by_address(r, address))
        return;
    suspect_all(r, DROPPED_UNKNOWN);
    w = find_by_address(r, address);
    if (!w)
        return;
    cause = dropped_cause_of_reset(&w->state, block_has_given_up(r->b, w->name),
                                   clock_ms());
    if (cause == DROPPED_ABORT)
        cohort_cut(&r->b->requests);
    for (struct watched *each = r->disks; each < r->disks + r->n; each++)
        if (each == w ||
            (cause == DROPPED_ABORT && sysfs_load(each->name).full))
            dropped_suspect(&each->state, cause, clock_ms());
}

static bool
has_refusal(const struct reconnect *r)
{
    for (size_t i = 0; i < r->n; i++)
        if (r->disks[i].state.port && sysfs_load(r->disks[i].name).refused)
            return true;
    return false;
}

/* A process whose probes all hang reads no keys, and would not notice its fence. */
static void
survey(struct reconnect *r)
{
    struct cohort *requests = &r->b->requests;
    uint64_t now_ms = clock_ms();

    if (now_ms >= r->survey_ms || r->n == 0) {
        follow_disks(r);
        r->survey_ms = now_ms + SURVEY_MS;
    }
    if (cohort_has_older(requests)) {
        if (now_ms < r->cut_ms + SURVEY_MS && !has_refusal(r))
            return;
        suspect_all(r, DROPPED_UNKNOWN);
    }
    cohort_cut(requests);
    r->cut_ms = now_ms;
}

static void
take_answer(struct reconnect *r, struct watched *w)
{
    struct args a = {.lost_write = false};
    int err = collect(r, &w->question, &a);

    if (a.lost_write && block_enter(r->b)) {
        flushes_lose(lun_flushes(r->b->lun), -EREMOTEIO);
        block_leave(r->b);
    }
    if (!err && r->key && !key_among(a.keys.keys, a.keys.n, r->key))
        suspect_all(r, DROPPED_ABORT);
    else if (!err || err == -EOPNOTSUPP)
        dropped_answered(&w->state, a.aborts, a.answered_ms);
}

static void
take_news(struct reconnect *r)
{
    uint64_t lost_key = atomic_exchange(&r->b->reconnect->lost_key, 0);

    if (lost_key) {
        suspect_all(r, DROPPED_UNKNOWN);
        r->key = lost_key;
    }
    if (atomic_exchange(&r->b->reconnect->fenced, false))
        suspect_all(r, DROPPED_ABORT);
    for (size_t i = 0; i < r->n; i++)
        take_answer(r, &r->disks[i]);
}

/* ---- closing ----------------------------------------------------- */

/* Is a path logging in, whoever has closed its connection? */
static bool
is_any_recovering(const struct reconnect *r)
{
    for (size_t i = 0; i < r->n; i++) {
        const struct watched *w = &r->disks[i];

        if (is_blocked(w) || clock_ms() < w->state.login_ms + SETTLE_MS)
            return true;
    }
    return false;
}

static void
end_turn(struct reconnect *r)
{
    abandon(&r->closing);
    hostlock_close(&r->pause);
    hostlock_close(&r->turn);
    r->closed[0] = '\0';
}

/* This process has the turn. */
static void
begin_closing(struct reconnect *r, const struct watched *w)
{
    hostlock_close(&r->pause);
    r->pause = pause_begin(r->rundir, w->name);
    r->closing = start(r, w, close_connection);
    if (!r->closing) {
        end_turn(r);
        return;
    }
    strcpy(r->closed, w->name);
    r->closed_port = w->state.port;
    r->closed_ms = clock_ms();
}

static void
begin_turn(struct reconnect *r, const struct watched *w)
{
    /* no LUN has an empty name */
    if (is_any_recovering(r) ||
        hostlock_open(&r->turn, r->rundir, NULL, "", "@reconnect") < 0)
        return;
    if (hostlock_exclusive(&r->turn, 0) != 0) {
        end_turn(r);
        return;
    }
    r->was_given_up = block_has_given_up(r->b, w->name);
    r->turn_ms = clock_ms();
    begin_closing(r, w);
}

static void
log_closing(const struct reconnect *r, int err)
{
    if (!err)
        log_warning("lun %s: path %s has commands that a fence or reset has "
                    "probably dropped: closed its iSCSI connection to end them",
                    r->b->name, r->closed);
    else if (err != -EINPROGRESS && err != -ESTALE)
        log_warning("lun %s: path %s has commands that a fence or reset has "
                    "dropped, but its iSCSI connection cannot be closed: %s; "
                    "Linux will time them out (docs/san.md)",
                    r->b->name, r->closed, strerror(-err));
}

/* If the path stays away, the login may be broken for all.  The turn then outlasts
 * the evidence, and the host keeps its other connections. */
static void
tend_turn(struct reconnect *r)
{
    struct watched *w = find(r, r->closed);
    int err = collect(r, &r->closing, &(struct args){.port = 0});
    bool failed = err && err != -EINPROGRESS;
    bool back = !r->closing && w && w->state.port &&
                w->state.port != r->closed_port &&
                (r->was_given_up || !block_has_given_up(r->b, w->name));

    log_closing(r, err);
    if (failed)
        r->retry_ms =
            clock_ms() + (err == -ESTALE ? SETTLE_MS : DROPPED_LIMIT_MS);
    if (clock_ms() >= r->closed_ms + PAUSE_MS) {
        hostlock_close(&r->pause);
        /* Another process may have fenced the path after its login. */
        if (w && !back && w->state.cause <= DROPPED_UNKNOWN &&
            sysfs_load(w->name).commands > 0)
            dropped_suspect(&w->state, DROPPED_ABORT, clock_ms());
    }
    if (failed || back || clock_ms() >= r->turn_ms + DROPPED_LIMIT_MS)
        end_turn(r);
}

/* ---- each sample ------------------------------------------------- */

static enum dropped_action
step(struct reconnect *r, struct watched *w)
{
    const struct dropped_sample s = {
        .port = connection_port(w->name),
        .load = sysfs_load(w->name),
        .given_up = block_has_given_up(r->b, w->name),
        .last = is_last_path(r, w),
        .blind = !disk_to_ask(r, w)->name[0] && clock_ms() >= r->blind_ms,
        .paused = block_disk_is_paused(r->b, w->name),
        .hangs_elsewhere = hangs_elsewhere(r, w),
        .old_requests = cohort_has_older(&r->b->requests)};
    enum dropped_action action;

    if (s.port != w->state.port ||
        dropped_was_load(&w->state, &s.load, clock_ms()))
        r->blind_ms = clock_ms() + DROPPED_UNLIKELY_MS;
    if (s.load.refused && w->state.jam_ms && !w->state.cause)
        dropped_suspect(&w->state, DROPPED_UNKNOWN, clock_ms());
    action = dropped_step(&w->state, &s, clock_ms());
    if (action == DROPPED_ASK) {
        abandon(&w->question);
        w->question = start(r, disk_to_ask(r, w), ask);
    }
    return action;
}

/* A turn protects the other connections.  Its own may need closing again: if a fence
 * drops multipathd's test after the login, the path stays away. */
static bool
may_close(const struct reconnect *r, const struct watched *w)
{
    if (!r->closed[0])
        return true;
    return !r->closing && strcmp(w->name, r->closed) == 0 &&
           w->state.port != r->closed_port;
}

static void
step_all(struct reconnect *r)
{
    enum dropped_action most = DROPPED_ASK;
    const struct watched *first = NULL;

    for (size_t i = 0; i < r->n; i++) {
        enum dropped_action action = step(r, &r->disks[i]);

        if (action > most && may_close(r, &r->disks[i])) {
            most = action;
            first = &r->disks[i];
        }
    }
    if (r->closed[0] && first && !is_any_recovering(r))
        begin_closing(r, first);
    else if (r->closed[0])
        tend_turn(r);
    else if (first && clock_ms() >= r->retry_ms)
        begin_turn(r, first);
    r->cut_ms = clock_ms();
}

static void
publish(struct reconnect *r)
{
    uint64_t now_ms = clock_ms();
    bool active = false;

    for (size_t i = 0; i < r->n; i++)
        active |= now_ms + SETTLE_MS >= r->retry_ms &&
                  dropped_is_likely(&r->disks[i].state, now_ms);
    if (atomic_exchange(&r->b->reconnect->active, active) != active)
        block_changed(r->b);
}

uint64_t
reconnect_tend(struct reconnect *r)
{
    if (!r->rundir)
        return CLOCK_NEVER;
    take_news(r);
    if (is_watching(r) || r->b->reconnect->active)
        step_all(r);
    else
        survey(r);
    publish(r);
    if (is_watching(r) || r->b->reconnect->active)
        return clock_ms() + DROPPED_SAMPLE_MS;
    return r->n > 0 && r->b->inflight > 0 ? clock_ms() + JAM_MS : CLOCK_NEVER;
}

/* ---- life -------------------------------------------------------- */

struct reconnect *
reconnect_create(struct block *b)
{
    const struct lun_options *opt = b->opt;
    bool wanted = opt->reconnect && !opt->brief && opt->rundir;
    struct reconnect *r = calloc(1, sizeof *r);

    if (!r)
        return NULL;
    r->b = b;
    r->turn = r->pause = (struct hostlock){{-1, -1}};
    r->rundir = wanted ? strdup(opt->rundir) : NULL;
    snprintf(r->statedir, sizeof r->statedir, "%s", opt->statedir ?: "");
    r->jobs = job_group_create(STUCK_MAX);
    if (r->jobs && (r->rundir || !wanted))
        return r;
    reconnect_destroy(r);
    return NULL;
}

void
reconnect_destroy(struct reconnect *r)
{
    if (!r)
        return;
    for (size_t i = 0; i < r->n; i++)
        abandon(&r->disks[i].question);
    end_turn(r);
    job_group_destroy(r->jobs);
    free(r->rundir);
    free(r);
}
