/* SPDX-License-Identifier: BSD-3-Clause */
/* Holds slow writes until the host's failed paths are fenced.
 *
 * One thread runs while writes are held.  The fence is a job of that thread, and
 * runs to its end even if the writes stop waiting. */
#include "lun/block/path_fence.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/block/block_pr.h"
#include "lun/disk/kept.h"
#include "lun/error_text.h"

#define REVIEW_MS 60000
#define TURN_MS   60000 /* for another process's fence */
#define RETRY_MS  30000 /* after a fence that has failed */

#define ABORT_TRIES    3
#define ABORT_PAUSE_US 400000

static void
follow_proof(struct block *b, uint64_t deadline_ms)
{
    struct path_fence *p = &b->path_fence;
    struct lun_array array = {.vendor = ""};
    struct stat st = {0};
    char path[PATH_MAX];
    struct kept_proof proof = {0};
    bool exists, same;

    snprintf(path, sizeof path, "%s/" KEPT_FILE, b->opt->statedir);
    exists = b->opt->path_fence && stat(path, &st) == 0;
    same = memcmp(&st.st_ctim, &p->recorded, sizeof p->recorded) == 0;
    if ((same && clock_ms() < p->review_ms) ||
        (exists && block_pr_array(b, &array, deadline_ms) < 0))
        return;
    p->review_ms = clock_ms() + REVIEW_MS;
    if (same && memcmp(&array, &p->array, sizeof array) == 0)
        return;
    p->recorded = st.st_ctim;
    if (array.vendor[0])
        proof = kept_read(b->opt->statedir, &array);
    /* After an error, the next review reads the file again. */
    p->array = proof.error ? (struct lun_array){.vendor = ""} : array;
    if (proof.error ||
        atomic_exchange(&p->on, proof.path_fence) == proof.path_fence)
        return;
    if (proof.path_fence)
        log_info("lun %s: single failed paths are fenced", b->name);
    else
        log_warning("lun %s: single failed paths are no longer fenced: repeat "
                    "detourctl prove",
                    b->name);
}

/* ---- the fence ----------------------------------------------------------- */

struct order {
    struct block *b; /* a reference */
    /* Of this host, each once.  The first is the present one; a path may have
     * its receipt, or an older key. */
    uint64_t keys[LUN_PATH_MAX];
    size_t nkeys;
    char rundir[PATH_MAX];
};

/* The host's last fence, which serves all its processes. */
struct outcome {
    uint64_t key;
    /* By clock_real_ms; it is not repeated before.  CLOCK_NEVER: completed. */
    uint64_t until_ms;
    struct block_slaves working;
};

/* returns: how many disks there are, working or not */
static size_t
find_working(struct block *b, struct block_slaves *working)
{
    char disks[LUN_PATH_MAX][SYSFS_NAME_MAX];
    struct device *d = block_device(b);
    size_t n = 0;

    memset(working, 0, sizeof *working);
    if (d && block_good_disks(b, d, working))
        n = sysfs_disks(d->name, disks, LUN_PATH_MAX);
    device_put(d);
    return n;
}

/* errors:  -EBADE the path has no key, so it carries no write */
static int
take_twin(const struct order *o, const char *path)
{
    uint64_t twin = key_twin(o->keys[0]);
    int err = -EBADE;

    for (size_t i = 0; i <= o->nkeys && err == -EBADE; i++)
        err = block_pr_replace(o->b, path, i < o->nkeys ? o->keys[i] : twin,
                               twin, CLOCK_NEVER);
    return err;
}

/* One run of the steps. */
struct steps {
    const struct order *order;
    const char *paths[LUN_PATH_MAX]; /* that have taken the twin */
    size_t n;
    bool in_doubt; /* an abort was sent, and its result is unknown */
};

/* A conflict means that no path has the victim, or that the host is fenced.  But
 * an abort with an unknown result may have taken that key, and still wait. */
static int
abort_key(struct steps *s, uint64_t own, uint64_t victim)
{
    struct block *b = s->order->b;
    int err = 0;

    for (unsigned i = 0; i < ABORT_TRIES; i++) {
        usleep(i * ABORT_PAUSE_US);
        err = block_pr_abort(b, s->paths[i % s->n], own, victim);
        if (err == -EBADE)
            return 0;
        s->in_doubt = err != 0;
        if (!err) {
            log_info("lun %s: fenced this host's failed paths", b->name);
            break;
        }
    }
    return err;
}

/* A path that keeps the twin can still write.  One that has failed is left out. */
static int
return_twin(struct steps *s)
{
    const struct order *o = s->order;
    int result = 0;

    for (size_t i = s->n; i-- > 0;) {
        int err = block_pr_replace(o->b, s->paths[i], key_twin(o->keys[0]),
                                   o->keys[0], CLOCK_NEVER);

        if (err && s->n > 1 && block_path_failed(o->b, s->paths[i]))
            s->paths[i] = s->paths[--s->n];
        else if (err)
            result = err;
    }
    return result;
}

static int
fence(const struct order *o, const struct block_slaves *working, bool in_doubt)
{
    struct steps s = {.order = o, .in_doubt = in_doubt};
    uint64_t twin = key_twin(o->keys[0]);
    int err = 0, returned;

    for (size_t i = 0; i < working->n && !err; i++) {
        const char *path = working->names[i];

        err = take_twin(o, path);
        if (!err)
            s.paths[s.n++] = path;
        else if (err == -EBADE || block_path_failed(o->b, path))
            err = 0;
    }
    if (s.n == 0)
        return err ? err : -EBADE;
    for (size_t i = 0; i < o->nkeys && !err; i++)
        err = abort_key(&s, twin, o->keys[i]);
    returned = return_twin(&s);
    if (!err)
        err = returned ? returned : abort_key(&s, o->keys[0], twin);
    return !err && s.in_doubt ? -ECANCELED : err;
}

/* The key check then asks each other path for the key when it returns. */
static void
expect_keyless_paths(struct block *b, uint64_t key)
{
    struct block_slaves working;

    find_working(b, &working);
    SCOPED_LOCK(&b->lock);
    if (b->key == key) {
        b->tried = working;
        b->tried_key = key;
    }
}

static bool
load(int record, uint64_t key, struct outcome *last)
{
    return pread(record, last, sizeof *last, BLOCK_OWN_RECORD) ==
               sizeof *last &&
           last->key == key;
}

bool
path_fence_covers(struct block *b, int record, uint64_t key)
{
    struct block_slaves working;
    struct outcome last;

    find_working(b, &working);
    return load(record, key, &last) && last.until_ms == CLOCK_NEVER &&
           memcmp(&last.working, &working, sizeof working) == 0;
}

/* A fenced path carries no write until the host has another key.
 *
 * errors:  -EALREADY it has just failed, and that was logged */
static int
fence_once(const struct order *o, int record)
{
    struct outcome last, now = {.key = o->keys[0]};
    bool known = load(record, now.key, &last);
    int err;

    find_working(o->b, &now.working);
    if (known && clock_real_ms() < last.until_ms &&
        memcmp(&last.working, &now.working, sizeof now.working) == 0)
        return last.until_ms == CLOCK_NEVER ? 0 : -EALREADY;
    /* This process may be killed. */
    (void)!pwrite(record, &now, sizeof now, BLOCK_OWN_RECORD);
    err = fence(o, &now.working, known && last.until_ms != CLOCK_NEVER);
    now.until_ms = err ? clock_real_ms() + RETRY_MS : CLOCK_NEVER;
    (void)!pwrite(record, &now, sizeof now, BLOCK_OWN_RECORD);
    expect_keyless_paths(o->b, now.key);
    return err;
}

static int
fence_in_turn(void *arg)
{
    const struct order *o = arg;
    struct hostlock turn;
    int err = hostlock_open(&turn, o->rundir, NULL, o->b->name, BLOCK_OWN_TURN);

    if (!err)
        err = hostlock_exclusive(&turn, clock_ms() + TURN_MS);
    if (!err)
        err = fence_once(o, turn.fds[0]);
    if (!err)
        o->b->path_fence.missed = false;
    hostlock_close(&turn);
    return err;
}

static void
end_order(void *arg)
{
    block_put(((struct order *)arg)->b);
}

/* ---- the writes ---------------------------------------------------------- */

/* The last reading will do: the host takes no new key while a write is held.
 *
 * returns: how many registrations the host has; 0 if no fence is possible */
static size_t
prepare(struct block *b, struct order *o)
{
    struct lun_keys keys;
    size_t n = 0;

    SCOPED_LOCK(&b->lock);
    if (!b->lun || !lun_get_keys(b->lun, &keys) || !keys.reserved)
        return 0;
    snprintf(o->rundir, sizeof o->rundir, "%s", b->opt->rundir);
    o->keys[o->nkeys++] = b->key;
    for (size_t i = 0; i < keys.n; i++) {
        uint64_t key = keys.keys[i];

        if (!key_newest(&key, 1, b->opt->cluster_number, b->host_number))
            continue;
        n++;
        if (key != key_twin(b->key) && !key_among(o->keys, o->nkeys, key) &&
            o->nkeys < LUN_PATH_MAX)
            o->keys[o->nkeys++] = key;
    }
    return n;
}

/* The initiator has ended the old commands of each path that works.  A disk that
 * Linux has removed shows only by its registration. */
static int
fence_failed_paths(struct block *b, uint64_t deadline_ms)
{
    struct order o = {.b = b};
    struct job j = {fence_in_turn, end_order, &o, sizeof o};
    struct block_slaves working;
    size_t disks = find_working(b, &working), registered = prepare(b, &o);
    int err = -ETIMEDOUT;

    if (working.n == 0 || registered == 0 ||
        working.n >= MAX(disks, registered))
        return 0;
    if (job_group_wait(b->path_jobs, deadline_ms)) {
        block_get(b);
        err = job_run(b->path_jobs, &j, deadline_ms);
    }
    b->path_fence.missed = err != 0;
    if (err && err != -EALREADY)
        log_warning("lun %s: cannot fence a failed path: %s; I/O continues as "
                    "with plain multipath, and the array may hold stale writes",
                    b->name, lun_error_text(err));
    return err;
}

void
path_fence_review(struct block *b, uint64_t deadline_ms)
{
    struct block_slaves working;
    size_t disks, registered;

    follow_proof(b, deadline_ms);
    if (!b->path_fence.missed)
        return;
    disks = find_working(b, &working);
    registered = prepare(b, &(struct order){.b = b});
    if (working.n >= MAX(disks, registered))
        b->path_fence.missed = false;
}

/* A write that has conflicted is sent again by us, so it cannot pass unfenced. */
static void
release(struct block *b, struct block_list *held, int fence_error)
{
    for (struct block_request *r; (r = block_list_take(held));) {
        r->has_copy = fence_error && r->io.error == -EBADE;
        if (r->has_copy)
            b->own.conflict_no = r->io.registration_no;
        block_queue_returned(r, r->io.error);
    }
}

static void *
serve(void *opaque)
{
    struct block *b = opaque;

    pthread_mutex_lock(&b->worker_lock);
    while (b->slow.first) {
        struct block_list held = b->slow;
        unsigned ms = MIN(PATH_FENCE_WAIT_MS + 2 * LOCKED(&b->lock, b->keys_ms),
                          PATH_FENCE_WAIT_MOST_MS);

        b->slow = (struct block_list){0};
        pthread_mutex_unlock(&b->worker_lock);
        release(b, &held, fence_failed_paths(b, clock_ms() + ms));
        pthread_mutex_lock(&b->worker_lock);
    }
    b->path_fence.running = false;
    pthread_mutex_unlock(&b->worker_lock);
    block_thread_end(b);
    return NULL;
}

int
path_fence_give(struct block *b, struct block_request *r)
{
    SCOPED_LOCK(&b->worker_lock);
    if (!b->path_fence.running && block_thread(b, serve) < 0)
        return -EAGAIN;
    b->path_fence.running = true;
    block_list_add(&b->slow, r);
    return 0;
}
