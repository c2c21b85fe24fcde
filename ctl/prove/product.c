/* SPDX-License-Identifier: BSD-3-Clause */
/* The last rule: detour itself, with all that it knows of the array, cuts a
 * host off.  Two hosts of a cluster that nobody has use the LUN through
 * lun/lun.h, as plugin and proxy do.  A kernel device is only one host to detour,
 * so one of its paths plays the other. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/timers.h"
#include "ctl/prove/trial.h"
#include "ctl/system/text.h"
#include "lun/disk/kept.h"
#include "lun/disk/quirk.h"
#include "lun/keys/key.h"

#define STEP_MS 10000
#define NAP_US  20000
#define LATE    0xCC
#define NEWER   0xDD

struct side {
    struct lun *lun;
    struct lun_queue *queue;
    struct lun_status status;
};

static uint64_t
soon(const struct trial *t)
{
    uint64_t end_ms = clock_ms() + STEP_MS;

    return end_ms < t->end_ms ? end_ms : t->end_ms;
}

static int
begin(struct trial *t, struct side *s, unsigned host, const char *dir)
{
    struct lun_options opt = t->opt->lun;
    uint64_t end_ms = soon(t);
    int err = -ENOLINK;

    opt.process = host == TRIAL_HOST_A ? "a" : "b";
    opt.rundir = opt.statedir = dir;
    opt.cluster_number = TRIAL_CLUSTER;
    opt.host_number = host;
    opt.probe_interval_ms = TIMERS_PROBE_INTERVAL_MS;
    opt.probe_timeout_ms = TIMERS_PROBE_TIMEOUT_MS;
    s->lun = lun_create(&opt);
    s->queue = s->lun ? lun_queue_create(s->lun) : NULL;
    if (!s->queue)
        return -ENOMEM;
    while ((err == -ENOLINK || err == -EAGAIN) &&
           clock_ms() < end_ms) { /* it logs in */
        err = lun_register(s->lun, end_ms);
        if (err)
            usleep(NAP_US);
    }
    lun_get_status(s->lun, &s->status);
    return err;
}

static void
end(struct side *s)
{
    lun_queue_destroy(s->queue);
    if (s->lun)
        lun_destroy(s->lun, clock_ms() + 1000);
}

static int
submit_write(const struct side *s, uint64_t offset, uint8_t byte,
             uint32_t count)
{
    struct lun_io *io = lun_io_get(s->queue, count);

    if (!io)
        return -ENOMEM;
    io->op = LUN_WRITE;
    io->offset = offset;
    io->count = count;
    io->registration_no = s->status.registration_no;
    memset(io->data, byte, count);
    lun_submit(s->queue, io);
    return 0;
}

static uint64_t
end_of(const struct trial *t, unsigned i)
{
    return TRIAL_LUN_AT + (i + 1) * (uint64_t)TRIAL_CHUNK - t->block;
}

/* All at once: before anything of a's can come late. */
static int
overwrite(const struct trial *t, const struct side *b)
{
    struct lun_io *ios[TRIAL_WRITES];
    uint64_t end_ms = soon(t);
    size_t open = TRIAL_WRITES;
    int err = 0;

    for (unsigned i = 0; i < TRIAL_WRITES; i++)
        if (submit_write(b, end_of(t, i), NEWER, t->block) < 0)
            return -ENOMEM;
    while (open > 0 && clock_ms() < end_ms) {
        size_t n = lun_reap(b->queue, ios, TRIAL_WRITES, end_ms);

        open -= n;
        while (n-- > 0) {
            err = err ? err : ios[n]->error;
            lun_io_put(ios[n]);
        }
    }
    return open > 0 ? -ETIMEDOUT : err;
}

/* a writes, b cuts a off and writes after it. */
static int
fence(const struct trial *t, const struct side *a, const struct side *b,
      uint64_t *took_ms)
{
    uint64_t began_ms;
    int err;

    for (unsigned i = 0; i < TRIAL_WRITES; i++)
        if (submit_write(a, TRIAL_LUN_AT + i * (uint64_t)TRIAL_CHUNK, LATE,
                         TRIAL_CHUNK) < 0)
            return -ENOMEM;
    (void)lun_queue_fd(a->queue); /* they leave now */
    usleep(1000);
    began_ms = clock_ms();
    err = lun_fence(b->lun, TRIAL_HOST_A, soon(t));
    *took_ms = clock_ms() - began_ms;
    return err ? err : overwrite(t, b);
}

static int
count_late(struct trial *t)
{
    int late = 0;

    for (unsigned i = 0; i < TRIAL_WRITES; i++) {
        int kept = scsi_sees(t, &t->b, end_of(t, i), NEWER);

        if (kept < 0)
            return kept;
        late += !kept;
    }
    return late;
}

/* returns: stale writes, or -errno */
static int
fence_sessions(struct trial *t, const char *dir, uint64_t *took_ms)
{
    struct side a = {.lun = NULL};
    struct side b = {.lun = NULL};
    int err = begin(t, &a, TRIAL_HOST_A, dir);

    if (!err)
        err = begin(t, &b, TRIAL_HOST_B, dir);
    if (!err)
        err = fence(t, &a, &b, took_ms);
    if (!err) { /* a's session stays for as long: it is given a chance */
        trial_pause(t, TRIAL_LINGER_MS);
        err = count_late(t);
    }
    end(&a);
    end(&b);
    return err;
}

/* ---- on a kernel device -------------------------------------------------- */

struct fencer {
    const struct trial *trial;
    struct side side;
    uint64_t took_ms;
};

static int
fence_path(void *opaque)
{
    struct fencer *f = opaque;
    uint64_t began_ms = clock_ms();
    int err = lun_fence(f->side.lun, TRIAL_HOST_A, soon(f->trial));

    f->took_ms = clock_ms() - began_ms;
    return err;
}

/* Gives t->a the key of host A.  On SCSI detour has registered all paths.  On NVMe
 * it has the host ID of the path that Linux has chosen, and a needs the other. */
static int
split_off_host(struct trial *t)
{
    struct lun_keys keys;
    int err = pr_keys(t, &t->b, &keys);

    if (!err && pr_has(&keys, t->b.key)) {
        struct way other = t->b;

        t->b = t->a;
        t->a = other;
    }
    t->a.key = key_pack((struct key){TRIAL_CLUSTER, TRIAL_HOST_A, 1});
    return err ? err : pr_out(t, &t->a, PR_REGISTER_IGNORE, 0, t->a.key);
}

/* returns: as fence_sessions */
static int
fence_on_device(struct trial *t, const char *dir, uint64_t *took_ms)
{
    struct fencer f = {.trial = t};
    int err = begin(t, &f.side, TRIAL_HOST_B, dir);

    if (!err)
        err = overwrite(t, &f.side);
    if (!err)
        err = count_late(t);
    if (err > 0) /* what detour has written is not there */
        err = -EIO;
    if (!err)
        err = split_off_host(t);
    if (!err)
        err = trial_storm(t, fence_path, &f);
    end(&f.side);
    *took_ms = f.took_ms;
    return err;
}

/* ---- the rule ------------------------------------------------------------ */

static void
say(struct trial *t, int late, uint64_t took_ms)
{
    static const struct advice ghosts = {"has no workaround: set fence = drain",
                                         "see the failures above"};

    if (late > 0)
        trial_say(t, PROVE_FAIL, ghosts,
                  "detour fenced a host, and %d of its writes reached the LUN "
                  "afterwards",
                  late);
    else
        trial_say(t, PROVE_PASS, none,
                  "detour registers, writes, and fences a host within %llu ms, "
                  "and no stale write follows",
                  (unsigned long long)took_ms);
}

void
rule_detour(struct trial *t)
{
    const char *tmp = getenv("TMPDIR");
    uint64_t took_ms = 0;
    char dir[200];
    int err;

    if (trial_begin(t, &t->b) < 0)
        return;
    if (quirk_nvme_no_abort(&t->array.names)) {
        trial_say(t, PROVE_SKIP, none, "not tested: " QUIRK_LINUX_NVME);
        return;
    }
    /* The backend would use every path, wherever it leads. */
    for (size_t i = 0; i < t->array.paths; i++)
        if (!way_is_active(&t->paths[i]) && !t->keys_everywhere) {
            trial_say(t, PROVE_SKIP, none,
                      "not tested: %s was not checked, and may lead to another "
                      "LUN",
                      t->names[i]);
            return;
        }
    snprintf(dir, sizeof(dir), "%.150s/detour-prove.XXXXXX",
             tmp ? tmp : "/tmp");
    if (!mkdtemp(dir)) {
        trial_untested(t, dir, strerror(errno));
        return;
    }
    err = kept_write(dir, &t->array.names, true,
                     t->partial_abort ? KEPT_ABORT_PARTIAL : KEPT_ABORT_USUAL);
    t->made_up = true;
    if (!err)
        err = t->b.nexus->renews ? fence_sessions(t, dir, &took_ms)
                                 : fence_on_device(t, dir, &took_ms);
    text_remove_folder(dir);
    if (err == -EBADE && t->nvme)
        trial_untested(t, "Linux has used both host IDs for detour's commands",
                       "set the subsystem's iopolicy to numa, and run prove "
                       "under taskset 1");
    else if (err < 0)
        trial_error(t, "fencing by detour", err);
    else
        say(t, err, took_ms);
}
