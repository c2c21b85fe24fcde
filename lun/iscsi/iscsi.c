/* SPDX-License-Identifier: BSD-3-Clause */
/* The iscsi backend as a whole: opening, status, block status, closing. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/config_secret.h"
#include "common/log.h"
#include "common/thread.h"
#include "lun/disk/kept.h"
#include "lun/iscsi/iscsi_pr.h"

/* GET LBA STATUS, SBC-4 5.15: a header, then descriptors of 16 bytes */
#define STATUS_HEADER 8
#define STATUS_LEN    16
#define STATUS_MAX    256
#define STATUS_HOLE   1

/* ---- opening ------------------------------------------------------------ */

static char *
read_secret(const struct lun_options *opt, const char **wrong)
{
    char text[CONFIG_SECRET_MAX + 1];
    char *secret;

    *wrong = config_secret_read(opt->chap_secret_file, text);
    secret = *wrong ? NULL : strdup(text);
    explicit_bzero(text, sizeof(text));
    return secret;
}

char *
iscsi_secret(const struct lun_options *opt)
{
    const char *wrong;

    return read_secret(opt, &wrong);
}

static int
first_secret(struct iscsi_lun *l)
{
    const struct lun_options *opt = l->opt;
    const char *wrong;

    if (!opt->chap_secret_file) {
        log_error("lun %s: chap_user without chap_secret_file", opt->name);
        return -EINVAL;
    }
    l->secret = read_secret(opt, &wrong);
    if (!l->secret) {
        log_error("lun %s: no secret in %s: %s", opt->name,
                  opt->chap_secret_file, wrong ? wrong : strerror(ENOMEM));
        return -EINVAL;
    }
    return 0;
}

void
iscsi_secret_free(char *secret)
{
    if (secret)
        explicit_bzero(secret, strlen(secret));
    free(secret);
}

static int
understand(struct iscsi_lun *l)
{
    char err[200];

    if (iscsi_url_parse(l->opt->device, &l->url, err, sizeof(err)) < 0) {
        log_error("lun %s: device: %s", l->opt->name, err);
        return -EINVAL;
    }
    for (size_t i = 0; i < l->url.nportals; i++)
        l->url.luns[i] = iscsi_number(l->url.luns[i]);
    if (!l->opt->initiator || l->opt->initiator[0] == '\0') {
        log_error("lun %s: no initiator name", l->opt->name);
        return -EINVAL;
    }
    if (!l->opt->statedir || !l->opt->process) {
        log_error("lun %s: statedir or the process name is missing",
                  l->opt->name);
        return -EINVAL;
    }
    return l->opt->chap_user ? first_secret(l) : 0;
}

static void
init_paths(struct iscsi_lun *l)
{
    l->refusals = (struct limit){.burst = 1, .every_ms = 60000};
    l->npaths = l->url.nportals;
    for (size_t i = 0; i < l->npaths; i++) {
        struct iscsi_path *p = &l->paths[i];

        p->lun = l;
        p->index = (unsigned)i;
        p->portal = l->url.portals[i];
        p->target = l->url.targets[i];
        p->number = l->url.luns[i];
        p->fd = p->lease_fd = -1;
        p->since_ms = clock_ms();
        p->complaints = (struct limit){.burst = 10, .every_ms = 1000};
        TAILQ_INIT(&p->inbox);
        TAILQ_INIT(&p->sent);
        STAILQ_INIT(&p->controls);
    }
}

static void
free_grave(struct iscsi_nexus *n)
{
    struct iscsi_request *r;
    struct iscsi_ghost *g;

    while ((r = TAILQ_FIRST(&n->lost))) {
        TAILQ_REMOVE(&n->lost, r, link);
        lun_tally_end(&r->io);
        iscsi_queue_free(r);
    }
    while ((g = SLIST_FIRST(&n->ghosts))) {
        SLIST_REMOVE_HEAD(&n->ghosts, link);
        lun_tally_end(&g->io);
        free(g);
    }
    free(n);
}

static void
free_all(void *b)
{
    struct iscsi_lun *l = b;
    struct iscsi_nexus *n;

    while ((n = TAILQ_FIRST(&l->graves))) {
        TAILQ_REMOVE(&l->graves, n, link);
        free_grave(n);
    }
    iscsi_secret_free(l->secret);
    free(l->zeroes);
    pthread_cond_destroy(&l->changed);
    pthread_mutex_destroy(&l->lock);
    free(l);
}

static void
stop_threads(struct iscsi_lun *l, size_t npaths)
{
    LOCKED(&l->lock, l->stopping = true; pthread_cond_broadcast(&l->changed));
    for (size_t i = 0; i < npaths; i++)
        iscsi_path_stop(&l->paths[i]);
    pthread_join(l->keeper, NULL);
}

static int
start_threads(struct iscsi_lun *l)
{
    int err = thread_start(&l->keeper, iscsi_keeper_main, l);

    if (err)
        return err;
    for (size_t i = 0; i < l->npaths; i++) {
        err = iscsi_path_start(&l->paths[i]);
        if (err) {
            stop_threads(l, i);
            return err;
        }
    }
    return 0;
}

static void *
create(struct lun *owner, const struct lun_options *opt)
{
    struct iscsi_lun *l = calloc(1, sizeof(*l));
    int err;

    if (!l)
        return NULL;
    l->owner = owner;
    l->opt = opt;
    pthread_mutex_init(&l->lock, NULL);
    pthread_cond_init(&l->changed, NULL);
    TAILQ_INIT(&l->held);
    TAILQ_INIT(&l->graves);
    l->zeroes = calloc(1, ISCSI_ZERO_MAX);
    err = l->zeroes ? understand(l) : -ENOMEM;
    init_paths(l);
    if (!err)
        err = iscsi_inherit_load(l);
    if (!err)
        err = start_threads(l);
    if (err) {
        free_all(l);
        errno = -err;
        return NULL;
    }
    return l;
}

/* ---- closing ------------------------------------------------------------ */

static unsigned
orphans_locked(const struct iscsi_lun *l)
{
    const struct iscsi_nexus *n;
    unsigned orphans = l->abandoned_writes;

    TAILQ_FOREACH(n, &l->graves, link) {
        const struct iscsi_request *r;

        orphans += n->nghosts;
        orphans += n->key != 0 && !n->answered && !n->missed;
        TAILQ_FOREACH(r, &n->lost, link)
            orphans += r->queue != NULL;
    }
    return orphans;
}

/* No queue has a request, so all that is under way is abandoned. */
static unsigned
close_lun(void *b, uint64_t deadline_ms)
{
    struct iscsi_lun *l = b;
    bool in_time = true;
    unsigned lost;

    pthread_mutex_lock(&l->lock);
    while (in_time && orphans_locked(l) > 0)
        in_time = wait_cond(&l->changed, &l->lock, deadline_ms);
    lost = orphans_locked(l);
    pthread_mutex_unlock(&l->lock);
    if (lost == 0)
        iscsi_pr_leave(l, deadline_ms);
    stop_threads(l, l->npaths);
    iscsi_inherit_leave(l, lost == 0);
    iscsi_task_unflushed(l, ISCSI_UNFLUSHED_CLOSE);
    if (lost > 0)
        log_warning("lun %s: %u writes never completed", l->opt->name, lost);
    return lost;
}

/* ---- status ------------------------------------------------------------- */

/* The last member died a while ago, and no path has joined since: reads are
 * answered, but writes would wait here for as long as that lasts. */
static bool
shut_out_locked(const struct iscsi_lun *l)
{
    const struct iscsi_nexus *n;
    uint64_t died_ms = 0;

    if (l->opt->fence != LUN_FENCE_PR || l->registration != LUN_REGISTERED)
        return false;
    for (size_t i = 0; i < l->npaths; i++)
        if (iscsi_member_locked(l, l->paths[i].nexus))
            return false;
    TAILQ_FOREACH(n, &l->graves, link)
        if (n->registration_no == l->registration_no && n->died_ms > died_ms)
            died_ms = n->died_ms;
    return clock_ms() - died_ms > ISCSI_JOIN_MS;
}

static void
get_status(void *b, struct lun_status *st)
{
    struct iscsi_lun *l = b;
    const struct iscsi_info *info = &l->info;
    bool guarded;

    SCOPED_LOCK(&l->lock);
    guarded = !info->plain_only || l->opt->fence == LUN_FENCE_DRAIN;
    st->known = l->known;
    st->wrong_id = l->wrong_id;
    st->array = kept_names(info->inquiry, sizeof(info->inquiry));
    memcpy(st->id, info->id, sizeof(st->id));
    st->size = info->size;
    st->block_size = info->block_size;
    st->topology = info->topology;
    st->preferred = info->preferred;
    st->max_io = ISCSI_MAX_ASKED;
    st->readonly = info->readonly || l->opt->readonly;
    st->can_trim = info->unmap && guarded;
    st->can_zero = true;
    st->view.flush = VIEW_FLUSH_NATIVE;
    if (info->write_cache)
        st->view.cache = VIEW_CACHE_VOLATILE;
    else if (info->mode_read)
        st->view.cache = VIEW_CACHE_NONE;
    /* The commands of one request are sent one after the other. */
    st->max_trim =
        (uint32_t)MIN(MAX(info->unmap_max, ISCSI_MAX_ASKED), LUN_BULK_MAX);
    st->max_zero = ISCSI_MAX_ASKED;
    st->paths_known = (unsigned)l->npaths;
    st->paths_watched = true;
    st->own_initiator = true;
    st->logged_in = l->logged_in;
    st->paths_good = shut_out_locked(l) ? 0 : iscsi_route_good_locked(l);
    st->registration = l->registration;
    st->keys_ms = l->keys_ms;
    st->registration_no = l->registration_no;
    st->key = l->key;
    st->inflight = l->inflight;
    st->orphans = orphans_locked(l) + iscsi_inherit_due_locked(l);
    st->orphan_reads = l->abandoned_reads;
}

static size_t
get_paths(void *b, struct lun_path *paths, size_t max)
{
    struct iscsi_lun *l = b;

    SCOPED_LOCK(&l->lock);
    for (size_t i = 0; i < l->npaths && i < max; i++) {
        const struct iscsi_path *p = &l->paths[i];

        snprintf(paths[i].name, sizeof(paths[i].name), "%s", p->portal);
        snprintf(paths[i].error, sizeof(paths[i].error), "%s", p->error);
        snprintf(paths[i].detail, sizeof(paths[i].detail), "%s",
                 p->stalled_ms ? "completes no commands; not in use" : "");
        paths[i].state = p->state;
        paths[i].since_ms = p->since_ms;
        paths[i].outages = p->failures;
    }
    return l->npaths;
}

/* ---- block status ------------------------------------------------------- */

/* Descriptors as extents of the range; returns how many. */
static size_t
parse_extents(const struct iscsi_control *c, uint32_t block_size,
              uint64_t offset, uint64_t count, struct lun_extent *extents,
              size_t max)
{
    size_t n = 0;

    for (size_t at = STATUS_HEADER;
         at + STATUS_LEN <= c->in_len && n < max && count > 0;
         at += STATUS_LEN) {
        const uint8_t *d = &c->in[at];
        uint64_t begin = scsi_get_uint64(&d[0]) * block_size;
        uint64_t len = (uint64_t)scsi_get_uint32(&d[8]) * block_size;

        if (begin > offset || len == 0 || begin + len <= offset)
            break; /* a gap or nonsense: what we have is enough */
        len = MIN(len - (offset - begin), count);
        extents[n++] = (struct lun_extent){
            .count = len, .hole = (d[12] & 0xF) == STATUS_HOLE};
        offset += len;
        count -= len;
    }
    return n;
}

static int
ask_extents(const struct lun_via *via, uint32_t block_size, uint64_t offset,
            uint64_t count, struct lun_extent *extents, size_t max)
{
    uint8_t cdb[16] = {SCSI_OPCODE_SERVICE_ACTION_IN, SCSI_GET_LBA_STATUS};
    struct iscsi_control *c;
    int r;

    scsi_set_uint64(&cdb[2], offset / block_size);
    scsi_set_uint32(&cdb[10], STATUS_HEADER + STATUS_LEN * STATUS_MAX);
    c = iscsi_control_create("GET LBA STATUS", cdb, sizeof(cdb),
                             STATUS_HEADER + STATUS_LEN * STATUS_MAX);
    if (!c)
        return -ENOMEM;
    r = iscsi_control_run(via->path, via->nexus, c, via->deadline_ms);
    if (r == 0)
        r = (int)parse_extents(c, block_size, offset, count, extents, max);
    else if (r != -ENOLINK && r != -ETIMEDOUT && c->refused)
        r = 0; /* it does not know the command, so it does not know */
    iscsi_control_put(via->path->lun, c);
    return r;
}

static int
extents(void *b, uint64_t offset, uint64_t count, struct lun_extent *out,
        size_t max, uint64_t deadline_ms)
{
    struct iscsi_lun *l = b;
    struct lun_via via;
    bool found;
    bool knows;
    uint32_t block_size;
    int r;

    if (deadline_ms == 0)
        return -EAGAIN;
    pthread_mutex_lock(&l->lock);
    knows = l->info.provisioned && l->info.reads_zeroes;
    block_size = l->info.block_size;
    found = iscsi_pr_via_locked(l, ISCSI_MEMBER, deadline_ms, &via) ||
            iscsi_pr_via_locked(l, ISCSI_FRESH, deadline_ms, &via);
    pthread_mutex_unlock(&l->lock);
    if (!found)
        return -ENOLINK;
    r = knows ? ask_extents(&via, block_size, offset, count, out, max) : 0;
    if (r != 0)
        return r;
    out[0] = (struct lun_extent){.count = count, .hole = false};
    return 1;
}

const struct lun_backend lun_backend_iscsi = {
    .io_size = sizeof(struct iscsi_request),
    .create = create,
    .close = close_lun,
    .destroy = free_all,
    .get_status = get_status,
    .get_paths = get_paths,
    .queue_create = iscsi_queue_create,
    .queue_destroy = iscsi_queue_destroy,
    .queue_fd = iscsi_queue_fd,
    .queue_interrupt = iscsi_queue_interrupt,
    .submit = iscsi_queue_submit,
    .reap = iscsi_queue_reap,
    .abandon = iscsi_queue_abandon,
    .extents = extents,
    .do_register = iscsi_keeper_register,
    .note_fence = iscsi_pr_note_fence,
    .check_registration = iscsi_keeper_check,
    .look = iscsi_look,
    .test_write = iscsi_test_write,
    .clear = iscsi_clear,
    .read_keys = iscsi_fence_read_keys,
    .preempt = iscsi_reserve_preempt_abort,
    .await_abort = iscsi_reserve_await_abort,
    .reset = iscsi_reserve_lun_reset,
    .unregistered = iscsi_fence_unregistered,
};
