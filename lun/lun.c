/* SPDX-License-Identifier: BSD-3-Clause */
/* The LUN's front: chooses the backend, checks every request before it. */
#include "lun/lun.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/iscsi_url.h"
#include "common/log.h"
#include "common/rules.h"
#include "common/scoped.h"
#include "lun/buffers.h"
#include "lun/error.h"
#include "lun/disk/identity.h"
#include "lun/error_text.h"
#include "lun/keys/reserve_file.h"
#include "lun/lun_impl.h"

/* One thread at a time. */
struct lun_queue {
    struct lun *lun;
    void *q;
    struct buffers buffers;
};

/* ---- opening ----------------------------------------------------- */

/* Replaces each string of opt, and returns false if one became NULL. */
static bool
map_strings(struct lun_options *opt, char *(*map)(const char *))
{
    const char **strings[] = {
        &opt->name,       &opt->device,    &opt->process,
        &opt->rundir,     &opt->statedir,  &opt->expected_id,
        &opt->initiator,  &opt->chap_user, &opt->chap_secret_file,
        &opt->multipathd,
    };
    bool ok = true;

    for (size_t i = 0; i < sizeof strings / sizeof *strings; i++)
        if (*strings[i]) {
            *strings[i] = map(*strings[i]);
            ok = ok && *strings[i];
        }
    return ok;
}

static char *
free_string(const char *s)
{
    free((char *)s);
    return NULL;
}

static void
free_lun(struct lun *l)
{
    flushes_fini(&l->flushes);
    lun_fences_fini(l);
    map_strings(&l->opt, free_string);
    pthread_cond_destroy(&l->fenced);
    pthread_mutex_destroy(&l->keys_lock);
    pthread_mutex_destroy(&l->lock);
    free(l);
}

/* What st says, the request checks have seen. */
static void
look_locked(struct lun *l, struct lun_status *st)
{
    *st = (struct lun_status){0};
    l->backend->get_status(l->b, st);
    st->readonly |= l->opt.readonly;
    if (l->opt.fence == LUN_FENCE_DRAIN) {
        st->registration = l->drain_ok ? LUN_REGISTERED : LUN_UNREGISTERED;
        st->registration_no = l->drain_no;
        st->key = 0;
    }
    st->reservation = l->reservation;
    st->missing = l->missing;
    l->outages += l->has_paths && st->paths_good == 0;
    l->has_paths = st->paths_good > 0;
    l->block_size = st->block_size;
    l->max_io = st->max_io;
    l->bulk_unit = lun_bulk_unit(st->topology, st->block_size);
    l->max_trim = st->max_trim;
    l->max_zero = st->max_zero;
    l->size = st->size;
    l->readonly = st->readonly;
    l->write_cache = st->write_cache;
    l->can_trim = st->can_trim;
    l->can_zero = st->can_zero;
    l->registration_no =
        st->registration == LUN_REGISTERED ? st->registration_no : 0;
    l->wrong_id = st->wrong_id;
    l->known = st->known && st->block_size > 0;
}

static void
renew_locked(struct lun *l)
{
    struct lun_status st;

    look_locked(l, &st);
}

/* Only services remember a reservation; commands leave that to them. */
static bool
remembers(const struct lun *l)
{
    return l->opt.statedir && (l->opt.reserve == LUN_RESERVE_AUTO ||
                               l->opt.reserve == LUN_RESERVE_MANUAL);
}

static void
load_memory(struct lun *l)
{
    struct reserve_memory memory;
    int err = reserve_file_load(l->opt.statedir, l->opt.name, &memory);

    SCOPED_LOCK(&l->lock);
    if (err && err != l->memory_error)
        log_warning("lun %s: cannot read the record of its reservation in %s: "
                    "%s; a lost reservation is restored once that works",
                    l->opt.name, l->opt.statedir, strerror(-err));
    l->memory = memory;
    l->memory_error = err;
}

static void
recall_reservation(struct lun *l)
{
    bool pr = l->opt.fence == LUN_FENCE_PR;

    if (pr && l->opt.reserve == LUN_RESERVE_NEVER)
        l->reservation = LUN_RESERVATION_DISABLED;
    if (pr && remembers(l))
        load_memory(l);
    else if (l->reservation == LUN_RESERVATION_DISABLED && l->opt.statedir)
        (void)reserve_file_remove(l->opt.statedir, l->opt.name);
}

static int
remember_reservation(struct lun *l)
{
    struct reserve_memory memory;
    struct lun_status st;

    lun_get_status(l, &st);
    LOCKED(&l->keys_lock,
           memory = reserve_rule_remember(st.id, &l->known_keys.keys));
    return reserve_file_save(l->opt.statedir, l->opt.name, &memory);
}

/* Keys change often, so the file is replaced only when it is outdated, and when
 * the process ends.  A registration has requests waiting for it, so it writes
 * only a file that would be of no use. */
enum occasion {
    REGISTERING,
    CHECKING,
    ENDING
};

static bool
witnesses_due_locked(const struct lun *l, enum occasion when)
{
    const struct witnesses *w = &l->known_keys.witnesses;

    if (when == ENDING)
        return memcmp(w, &l->saved, sizeof *w) != 0;
    return !witnesses_among(w, l->saved.keys, l->saved.n) ||
           (when == CHECKING &&
            witnesses_outdated(&l->saved, w, l->opt.host_number));
}

static void
save_witnesses(struct lun *l, enum occasion when)
{
    struct witnesses w;
    bool due;
    int err;

    if (!remembers(l) ||
        LOCKED(&l->lock, l->reservation != LUN_RESERVATION_MADE))
        return;
    pthread_mutex_lock(&l->keys_lock);
    w = l->known_keys.witnesses;
    due = witnesses_due_locked(l, when);
    if (due)
        l->saved = w;
    pthread_mutex_unlock(&l->keys_lock);
    err = due && w.n ? witnesses_save(l->opt.statedir, l->opt.name, &w) : 0;
    if (err)
        log_warning("lun %s: cannot record the LUN's keys in %s: %s",
                    l->opt.name, l->opt.statedir, strerror(-err));
}

struct lun *
lun_create(const struct lun_options *opt)
{
    struct lun *l = calloc(1, sizeof *l);
    char id[LUN_ID_MAX];
    bool copied;
    void *b;

    if (!l)
        return NULL;
    pthread_mutex_init(&l->lock, NULL);
    pthread_mutex_init(&l->keys_lock, NULL);
    pthread_cond_init(&l->fenced, NULL);
    l->backend = DETOUR_ISCSI && iscsi_url_is(opt->device) ? &lun_backend_iscsi
                                                           : &lun_backend_block;
    l->opt = *opt;
    if (opt->expected_id) {
        identity_from_typed(opt->expected_id, id);
        l->opt.expected_id = id;
    }
    copied = map_strings(&l->opt, strdup);
    flushes_init(&l->flushes, l->opt.name);
    if (copied && opt->statedir && opt->fence == LUN_FENCE_PR)
        l->saved = witnesses_load(opt->statedir, opt->name);
    l->known_keys.witnesses = l->saved;
    l->known_keys.cluster = opt->cluster_number;
    b = copied ? l->backend->create(l, &l->opt) : NULL;
    if (!b) {
        int saved = copied ? errno : ENOMEM;

        free_lun(l);
        errno = saved;
        return NULL;
    }
    recall_reservation(l);
    SCOPED_LOCK(&l->lock);
    l->b = b;
    renew_locked(l);
    return l;
}

unsigned
lun_close(struct lun *l, uint64_t deadline_ms)
{
    if (remembers(l) &&
        LOCKED(&l->lock, l->reservation == LUN_RESERVATION_MADE))
        (void)remember_reservation(l);
    save_witnesses(l, ENDING);
    return l->backend->close(l->b, deadline_ms);
}

unsigned
lun_destroy(struct lun *l, uint64_t deadline_ms)
{
    unsigned lost;

    if (!l)
        return 0;
    lost = lun_close(l, deadline_ms);
    l->backend->destroy(l->b);
    free_lun(l);
    return lost;
}

/* ---- status ------------------------------------------------------ */

void
lun_changed(struct lun *l)
{
    bool created;

    pthread_mutex_lock(&l->lock);
    created = l->b;
    if (created)
        renew_locked(l);
    pthread_mutex_unlock(&l->lock);
    if (created && l->opt.notify)
        l->opt.notify(l->opt.opaque);
}

bool
lun_has_write_cache(struct lun *l)
{
    return l->write_cache;
}

void
lun_get_status(struct lun *l, struct lun_status *st)
{
    SCOPED_LOCK(&l->lock);
    look_locked(l, st);
}

const char *
lun_member_name(struct lun *l, size_t i)
{
    return l->opt.members[i].name;
}

struct lun_pieces
lun_pieces(struct lun *l, enum lun_op op)
{
    if (!l->known)
        return (struct lun_pieces){0};
    if (!lun_op_is_bulk(op))
        return (struct lun_pieces){.most = l->max_io};
    return (struct lun_pieces){op == LUN_TRIM ? l->max_trim : l->max_zero,
                               l->bulk_unit};
}

size_t
lun_get_paths(struct lun *l, struct lun_path *paths, size_t max)
{
    return l->backend->get_paths(l->b, paths, max);
}

bool
lun_paths_are_down(struct lun *l)
{
    return l->backend->paths_are_down && l->backend->paths_are_down(l->b);
}

struct lun_path_reads
lun_read_paths(struct lun *l, bool send)
{
    return l->backend->read_paths ? l->backend->read_paths(l->b, send)
                                  : (struct lun_path_reads){0};
}

bool
lun_get_map(struct lun *l, struct lun_map *map)
{
    return l->backend->get_map && l->backend->get_map(l->b, map);
}

void
lun_fail_queued(struct lun *l, bool fail)
{
    if (l->backend->fail_queued)
        l->backend->fail_queued(l->b, fail);
}

/* ---- queues ------------------------------------------------------ */

struct lun_queue *
lun_queue_create(struct lun *l)
{
    struct lun_queue *q = calloc(1, sizeof *q);

    if (!q)
        return NULL;
    q->lun = l;
    q->q = l->backend->queue_create(l->b);
    if (!q->q) {
        int saved = errno;

        free(q);
        errno = saved;
        return NULL;
    }
    return q;
}

void
lun_queue_destroy(struct lun_queue *q)
{
    if (!q)
        return;
    q->lun->backend->queue_destroy(q->q);
    buffers_fini(&q->buffers);
    free(q);
}

int
lun_queue_fd(struct lun_queue *q)
{
    return q->lun->backend->queue_fd(q->q);
}

void
lun_queue_interrupt(struct lun_queue *q)
{
    q->lun->backend->queue_interrupt(q->q);
}

/* ---- requests ---------------------------------------------------- */

struct lun_io *
lun_io_get(struct lun_queue *q, size_t room)
{
    struct lun_io *io = calloc(1, q->lun->backend->io_size);

    if (!io)
        return NULL;
    io->queue = q;
    io->room = room;
    if (room > 0 && !(io->data = buffers_get(&q->buffers, room))) {
        free(io);
        errno = ENOMEM;
        return NULL;
    }
    return io;
}

void
lun_io_put(struct lun_io *io)
{
    if (!io)
        return;
    buffers_put(&io->queue->buffers, io->data, io->room);
    free(io);
}

/* NBD's proto.md: past the end is "no space" for what puts data there and
 * "invalid" for what does not. */
static int
check_range(struct lun *l, const struct lun_io *io)
{
    uint64_t size = l->size, mask = (uint64_t)l->block_size - 1;
    bool moves = io->op == LUN_READ || io->op == LUN_WRITE;

    if (io->count == 0 || ((io->offset | io->count) & mask) ||
        io->count > (moves ? l->max_io : LUN_BULK_MAX) ||
        (moves && io->count > io->room))
        return -EINVAL;
    if (io->offset <= size && io->count <= size - io->offset)
        return 0;
    return io->op == LUN_WRITE || io->op == LUN_ZERO ? -ENOSPC : -EINVAL;
}

static int
check_write(struct lun *l, const struct lun_io *io)
{
    uint64_t no = l->registration_no;

    if (l->readonly)
        return -EROFS;
    if ((io->op == LUN_TRIM && !l->can_trim) ||
        (io->op == LUN_ZERO && !l->can_zero))
        return -EOPNOTSUPP;
    if (l->opt.fence == LUN_FENCE_PR && (no == 0 || io->registration_no != no))
        return -EBADE;
    return 0;
}

static int
check(struct lun *l, const struct lun_io *io)
{
    int err;

    if (io->op > LUN_ZERO || (io->flags & ~(LUN_FUA | LUN_NO_HOLE)))
        return -EINVAL;
    if (l->wrong_id)
        return -ESTALE;
    if (!l->known)
        return -EAGAIN;
    if (io->op == LUN_FLUSH)
        return 0;
    err = check_range(l, io);
    if (!err && lun_op_writes(io->op))
        err = check_write(l, io);
    return err;
}

void
lun_submit(struct lun_queue *q, struct lun_io *io)
{
    /* A flush needs none, but may be what meets the conflict. */
    if (io->op == LUN_FLUSH || !rule_kept(RULE_CLOSE))
        io->registration_no = q->lun->registration_no;
    io->error = check(q->lun, io);
    io->flush_failed = false;
    io->ended = false;
    q->lun->backend->submit(q->q, io);
}

size_t
lun_reap(struct lun_queue *q, struct lun_io **ios, size_t max,
         uint64_t deadline_ms)
{
    return q->lun->backend->reap(q->q, ios, max, deadline_ms);
}

void
lun_abandon(struct lun_io *io)
{
    io->queue->lun->backend->abandon(io->queue->q, io);
}

void
lun_fit_trim(uint32_t block_size, uint64_t *offset, uint64_t *count)
{
    uint64_t before = (block_size - *offset % block_size) % block_size;
    uint64_t left = *count > before ? *count - before : 0;

    *offset += before;
    *count = left - left % block_size;
}

struct flushes *
lun_flushes(struct lun *l)
{
    return &l->flushes;
}

void
lun_unreaped(struct lun *l, const struct lun_io *io)
{
    if (io->flush_failed && lun_error_class(io->error) == LUN_CLASS_LUN)
        flushes_lose(&l->flushes, io->error);
}

int
lun_extents(struct lun *l, uint64_t offset, uint64_t count,
            struct lun_extent *extents, size_t max, uint64_t deadline_ms)
{
    uint64_t size = l->size, mask = (uint64_t)l->block_size - 1;

    if (l->wrong_id)
        return -ESTALE;
    if (!l->known)
        return -EAGAIN;
    if (max == 0 || count == 0 || ((offset | count) & mask) || offset > size ||
        count > size - offset)
        return -EINVAL;
    return l->backend->extents(l->b, offset, count, extents, max, deadline_ms);
}

/* ---- the right to write ------------------------------------------ */

static bool
has_key_of_detour(struct lun *l)
{
    struct lun_keys k;
    struct key key;
    bool has = false;

    lun_get_keys(l, &k);
    for (size_t i = 0; i < k.n; i++)
        has |= key_unpack(k.keys[i], &key);
    return has;
}

/* The reservation of an earlier fence = pr refuses what we write.  One that
 * others made may have us registered by other means. */
static int
see_unreserved(struct lun *l, uint64_t deadline_ms)
{
    bool reserved = false, news;

    if (!l->opt.readonly && lun_look(l, &reserved, deadline_ms) == 0)
        reserved = reserved && has_key_of_detour(l);
    news = reserved && !l->told_reserved;
    l->told_reserved = reserved;
    if (news)
        log_error("lun %s: fence = drain, but the LUN is still reserved from "
                  "fence = pr: stop detour on all hosts and run detourctl "
                  "release %s, or set fence = pr here and restart this process",
                  l->opt.name, l->opt.name);
    if (reserved) /* this host's processes with fence = pr need the lock */
        lun_release(l);
    return reserved ? -EBUSY : 0;
}

int
lun_register(struct lun *l, uint64_t deadline_ms)
{
    int err;

    /* What was admitted under a registration that is gone is refused from
     * here on, before there is a new one. */
    LOCKED(&l->lock, renew_locked(l));
    err = l->backend->do_register(l->b, deadline_ms);
    if (!err && l->opt.fence == LUN_FENCE_DRAIN)
        err = see_unreserved(l, deadline_ms);
    save_witnesses(l, REGISTERING);
    SCOPED_LOCK(&l->lock);
    if (l->opt.fence == LUN_FENCE_DRAIN && !err && !l->drain_ok) {
        l->drain_ok = true;
        l->drain_no++;
    }
    renew_locked(l);
    return err;
}

void
lun_release(struct lun *l)
{
    if (l->backend->release)
        l->backend->release(l->b);
    SCOPED_LOCK(&l->lock);
    renew_locked(l);
}

void
lun_check_epoch(struct lun *l)
{
    if (l->backend->check_epoch)
        l->backend->check_epoch(l->b);
}

int
lun_check_registration(struct lun *l, uint64_t deadline_ms)
{
    int err;

    if (l->opt.fence == LUN_FENCE_DRAIN)
        return 0;
    err = l->backend->check_registration(l->b, deadline_ms);
    save_witnesses(l, CHECKING);
    return err;
}

/* ---- the reservation --------------------------------------------- */

/* returns: whether it is news */
static bool
note_reservation(struct lun *l, enum lun_reservation now, uint32_t missing)
{
    SCOPED_LOCK(&l->lock);
    if (l->reservation == LUN_RESERVATION_MADE ||
        l->reservation == LUN_RESERVATION_DISABLED ||
        (l->reservation == now && l->missing == missing))
        return false;
    l->reservation = now;
    l->missing = missing;
    return true;
}

static void
log_pending(const struct lun *l, uint32_t missing)
{
    char names[512] = "";

    for (size_t i = 0, n = 0; i < l->opt.nmembers && n < sizeof names; i++)
        if (missing >> i & 1)
            n += (size_t)snprintf(names + n, sizeof names - n, " %s",
                                  l->opt.members[i].name);
    log_info("lun %s: not reserved yet, so failover cannot fence: waiting for "
             "%s%s",
             l->opt.name,
             missing ? "these hosts to register:" : "detourctl reserve", names);
}

int
lun_reservation_check(struct lun *l, const struct lun_keys *keys)
{
    struct lun_status st;
    uint32_t missing;
    bool lost;
    bool retry;
    bool due;
    bool released;

    if (keys->usable)
        lun_reservation_seen(l);
    if (keys->reserved)
        return keys->usable ? 0 : -EBUSY;
    lun_get_status(l, &st);
    missing = reserve_rule_missing(&l->opt, keys);
    if (LOCKED(&l->lock, l->memory_error && !l->reserve_due))
        load_memory(l);
    pthread_mutex_lock(&l->lock);
    lost = l->reservation == LUN_RESERVATION_MADE ||
           reserve_rule_lost(&l->memory, st.id, keys);
    retry = l->reserve_due && !lost;
    due = reserve_rule_due(l->opt.reserve, l->reserve_due || lost, missing);
    due = due && l->reservation != LUN_RESERVATION_DISABLED;
    l->reserve_due |= due;
    released = !due && l->memory.id[0];
    l->memory.id[0] = '\0';
    pthread_mutex_unlock(&l->lock);
    if (due && !retry)
        log_info("lun %s: reserving it, because %s; initiators without detour "
                 "can no longer write to it",
                 l->opt.name,
                 lost ? "it was reserved before and has lost that"
                      : "all its hosts have registered");
    if (released) /* else a later power loss would look like a lost one */
        (void)reserve_file_remove(l->opt.statedir, l->opt.name);
    if (!due && note_reservation(l, LUN_RESERVATION_PENDING, missing)) {
        log_pending(l, missing);
        lun_changed(l);
    }
    return due;
}

void
lun_reservation_seen(struct lun *l)
{
    bool waited = LOCKED(&l->lock, l->reservation == LUN_RESERVATION_PENDING);
    int err;

    LOCKED(&l->lock, l->reserve_due = true);
    if (!note_reservation(l, LUN_RESERVATION_MADE, 0))
        return;
    if (waited)
        log_info("lun %s: reserved: failover can fence now", l->opt.name);
    lun_changed(l);
    err = remembers(l) ? remember_reservation(l) : 0;
    if (err)
        log_warning("lun %s: cannot record the reservation in %s: %s; if the "
                    "array loses it while detour is stopped, the LUN is "
                    "treated as never reserved",
                    l->opt.name, l->opt.statedir, strerror(-err));
}

void
lun_reservation_useless(struct lun *l, const char *why)
{
    l->cannot_fence = true;
    if (!note_reservation(l, LUN_RESERVATION_DISABLED, 0))
        return;
    log_warning("lun %s: %s: failover has the guarantees of fence = drain",
                l->opt.name, why);
    lun_changed(l);
}

/* Another host may have reserved the LUN since the last look.
 *
 * With LUN_RESERVE_NEVER the reservation stays until it is removed by command.
 * Hosts that do not have that setting yet still ask for fences. */
static int
check_reserved(struct lun *l, uint64_t deadline_ms)
{
    struct lun_status st;

    if (l->opt.reserve == LUN_RESERVE_NEVER && !l->cannot_fence) {
        bool reserved = false;
        int err = lun_look(l, &reserved, deadline_ms);

        return err || reserved ? err : -EPERM;
    }
    if (LOCKED(&l->lock, l->reservation == LUN_RESERVATION_PENDING))
        (void)l->backend->check_registration(l->b, deadline_ms);
    lun_get_status(l, &st);
    return lun_lacks_reservation(&st) ? -EPERM : 0;
}

/* ---- fencing and clearing ---------------------------------------- */

int
lun_fence(struct lun *l, unsigned host_number, uint64_t deadline_ms)
{
    uint64_t begin_ms = clock_ms();
    int err;

    if (l->opt.fence == LUN_FENCE_DRAIN)
        return -EOPNOTSUPP;
    if (l->registration_no == 0)
        return -EBADE;
    if (host_number == 0 || host_number > KEY_HOST_MAX ||
        host_number == l->opt.host_number)
        return -EINVAL;
    err = check_reserved(l, deadline_ms);
    if (!err)
        err = lun_fence_in_turn(l, host_number, deadline_ms);
    if (!err && l->opt.reserve == LUN_RESERVE_NEVER) /* nothing restores it */
        err = check_reserved(l, deadline_ms);
    if (err)
        log_warning(
            "lun %s: host %u could not be fenced: %s", l->opt.name, host_number,
            err == -EPERM ? "the LUN is not reserved" : lun_error_text(err));
    else
        log_info("lun %s: host %u is fenced, in %llu ms", l->opt.name,
                 host_number, (unsigned long long)(clock_ms() - begin_ms));
    return err;
}

int
lun_fence_lost_keys(struct lun *l, uint64_t deadline_ms)
{
    int err;

    if (l->opt.fence == LUN_FENCE_DRAIN)
        return -EOPNOTSUPP;
    err = l->registration_no ? check_reserved(l, deadline_ms) : -EBADE;
    return err ? err : lun_fence_in_turn(l, FENCE_NO_HOST, deadline_ms);
}

int
lun_look(struct lun *l, bool *reserved, uint64_t deadline_ms)
{
    struct lun_keys keys;
    int err = l->backend->look(l->b, &keys, deadline_ms);

    *reserved = !err && keys.reserved;
    return err;
}

int
lun_test_write(struct lun *l, uint64_t deadline_ms)
{
    return l->backend->test_write(l->b, deadline_ms);
}

int
lun_clear(struct lun *l, uint64_t deadline_ms)
{
    struct lun_keys keys;
    int err =
        l->registration_no ? l->backend->clear(l->b, deadline_ms) : -EBADE;

    if (!err)
        err = l->backend->look(l->b, &keys, deadline_ms);
    return !err && (keys.n > 0 || keys.reserved) ? -EBUSY : err;
}
