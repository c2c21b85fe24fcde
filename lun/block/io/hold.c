/* SPDX-License-Identifier: BSD-3-Clause */
/* Holds writes that Linux has returned, and collects the evidence about them.
 *
 * One thread runs while writes are held. */
#include "lun/block/io/hold.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/link/own_writes.h"
#include "common/log.h"
#include "common/rules.h"
#include "lun/block/io/io_impl.h"
#include "lun/block/key/key.h"
#include "lun/block/lost/lost.h"
#include "lun/block/lost/state_check.h"
#include "lun/disk/quirk.h"
#include "lun/error.h"
#include "lun/fence/fence_file.h"

/* Between two rounds.  The time doubles after each four. */
constexpr unsigned ROUND_MS = 20;
constexpr unsigned ROUND_MOST_MS = 160;
/* The host that all others ask for their fence gives them so long to do that. */
constexpr unsigned OTHERS_FIRST_MS = 200;
/* A peer that has not removed the key by then may be stuck, so the next one is asked. */
constexpr unsigned TURN_MS = 3000;
constexpr unsigned ASK_ALL_MS = 700;

static uint32_t
epoch_of(uint64_t packed)
{
    struct key key = {};

    key_unpack(packed, &key);
    return key.epoch;
}

/* ---- each write ---------------------------------------------------------- */

void
hold_begin(struct block *b, struct block_request *r)
{
    struct hold_ticket *t = &r->ticket;

    t->over = false;
    t->due = lun_op_writes(r->io.op) && (b->on_nvme || !b->drains) &&
             rule_kept(RULE_LOST_PATH);
    if (!t->due)
        return;
    t->sent_ms = clock_real_ms();
    if (b->on_nvme)
        t->losses = lost_count_before(b, t->sent_ms);
}

/* A write that has conflicted is sent again by detour itself, so path_fence = no does
 * not excuse it. */
static bool
is_due_on_scsi(const struct block *b, const struct hold_ticket *t, int error)
{
    if (lun_error_class(error) == LUN_CLASS_PATH)
        return true;
    return (error == -EBADE || b->holds_writes) &&
           lost_may_be_repeated(b, t->sent_ms);
}

bool
hold_is_due(struct block_request *r, int error, bool *looked)
{
    struct hold_ticket *t = &r->ticket;
    struct block *b = r->q->b;

    if (!t->due)
        return false;
    t->due = false;
    t->held_ms = 0;
    if (!b->on_nvme)
        return is_due_on_scsi(b, t, error);
    if (!b->holds_writes && !error && !block_unwanted(r))
        return false;
    unsigned losses = *looked ? lost_count(b) : lost_count_after(b);

    *looked = true;
    t->over =
        losses == t->losses && clock_real_ms() < t->sent_ms + LOST_DISK_MS;
    return !t->over;
}

/* ---- one round ----------------------------------------------------------- */

/* Of one run of the thread. */
struct rounds {
    unsigned number;
    struct own_writes peers;
    uint64_t asked_ms; /* when they were first asked; or 0 */
    uint64_t last_asked_ms;
    uint64_t pathless_ms; /* the last round without a live controller */
    uint64_t
        fencing_ms; /* when this host may last have been another's fencer */
    struct state_check disk;

    /* of the present round */
    uint64_t now_ms; /* clock_real_ms */
    uint32_t epoch;  /* the newest key that waits for an abort; or 0 */
    bool knows_cost; /* cost is valid */
    struct lost_scsi_write cost;
};

static bool
is_fenced(const struct block_request *r)
{
    uint64_t no = r->io.registration_no;

    return no != 0 && no <= key_owner_view(r->q->b->key).fenced_no;
}

/* Reads the state directory.  returns: false if this host cannot fence at all */
static bool
find_cost(struct block *b, struct rounds *x)
{
    struct lun_status st;

    if (!block_enter(b))
        return true; /* the doubt is left for a successor */
    lun_get_status(b->lun, &st);
    if (!x->knows_cost) {
        x->cost.stalls_others =
            quirk_fence_stalls_all(&st.array, st.id, b->opt->statedir) ||
            quirk_is_scst(st.array.vendor);
        x->cost.cannot_save = !state_check_passes(b, &x->disk);
    }
    x->knows_cost = true;
    block_leave(b);
    return st.reservation != LUN_RESERVATION_DISABLED;
}

static enum lost_next
judge_on_scsi(struct block *b, struct block_request *r, struct rounds *x)
{
    bool paused;
    struct lost_exposure exposure =
        lost_exposure_of(b, r->ticket.sent_ms, &paused);
    struct lost_scsi_write w;
    enum lost_next next;

    /* The key machine follows up a write that Linux has failed. */
    if (lun_error_class(r->io.error) == LUN_CLASS_PATH) {
        r->copies = lost_used_since(b, r->ticket.sent_ms);
        return LOST_OVER;
    }
    if (!exposure.any || !find_cost(b, x))
        return LOST_OVER;
    w = x->cost;
    w.exposure = exposure;
    w.paused = paused;
    w.fenced = is_fenced(r);
    w.answered = r->io.error != -EBADE && !block_unwanted(r);
    w.held_ms = r->ticket.held_ms ? x->now_ms - r->ticket.held_ms : 0;
    next = lost_next_on_scsi(&w);
    if (next == LOST_FENCE) {
        r->has_copy = true;
        r->copies = exposure.disks;
    }
    return next;
}

static enum lost_next
judge_nvme_write(struct block *b, const struct lost_nvme_write *w,
                 struct rounds *x)
{
    const struct lost_nvme_view view = {.aborted = x->peers.aborted,
                                        .ordered_ms = x->peers.ordered_ms,
                                        .quiesce_ms = lost_quiesce_ms(b),
                                        .now_ms = x->now_ms};
    enum lost_next next = lost_next_on_nvme(w, &view);

    if (next == LOST_WAIT)
        x->epoch = MAX(x->epoch, w->epoch);
    return next;
}

/* A loss after Linux has returned the write does not prolong its wait. */
static enum lost_next
judge_on_nvme(struct block *b, struct block_request *r, struct rounds *x)
{
    struct hold_ticket *t = &r->ticket;

    if (!t->held_ms)
        t->nvme = (struct lost_nvme_write){
            .lost_ms = lost_count(b) != t->losses ? lost_last_ms(b) : 0,
            .epoch = b->drains ? 0 : epoch_of(b->last_key)};
    t->over = is_fenced(r) || judge_nvme_write(b, &t->nvme, x) == LOST_OVER;
    return t->over ? LOST_OVER : LOST_WAIT;
}

static void
keep(struct block *b, struct block_request *r, uint64_t now_ms)
{
    bool first = !r->ticket.held_ms && b->io->hold.waiting++ == 0;

    r->ticket.held_ms = r->ticket.held_ms ?: now_ms;
    LOCKED(&b->io->worker_lock, block_list_add(&b->io->held, r));
    if (!first)
        return;
    log_warning("lun %s: a path was lost with a write in flight: the write "
                "waits until the array cannot execute its first copy any more",
                b->name);
    block_changed(b);
}

/* An error is not repeated, because it may be the only report of lost data. */
static void
release(struct block *b, struct block_request *r)
{
    bool last = r->ticket.held_ms && --b->io->hold.waiting == 0;

    if (r->has_copy)
        key_owner_tell(b->key, (struct key_event){.kind = KEY_EV_WRITE_REPEATED,
                                                  .no = r->io.registration_no,
                                                  .disks = r->copies});
    block_queue_returned(r, r->has_copy && !r->io.error ? -EBADE : r->io.error);
    if (last)
        block_changed(b);
}

static void
judge_writes(struct block *b, struct block_list *held, struct rounds *x)
{
    for (struct block_request *r; (r = block_list_take(held));) {
        enum lost_next next =
            b->on_nvme ? judge_on_nvme(b, r, x) : judge_on_scsi(b, r, x);

        b->io->hold.total += next != LOST_OVER && !r->ticket.held_ms;
        if (next == LOST_WAIT)
            keep(b, r, x->now_ms);
        else
            release(b, r);
    }
}

/* ---- a predecessor's writes ---------------------------------------------- */

/* Has Linux returned all of them? */
static bool
can_judge_inherited(struct block *b)
{
    return LOCKED(&b->lock, b->inherits && !b->preceded && !b->stop);
}

static void
judge_inherited(struct block *b, struct rounds *x)
{
    struct lost_nvme_write *w = &b->io->hold.inherited;

    if (!w->lost_ms)
        *w = (struct lost_nvme_write){.lost_ms = lost_last_on_host_ms(b),
                                      .epoch = epoch_of(b->last_key)};
    if (b->on_nvme && judge_nvme_write(b, w, x) == LOST_WAIT)
        return;
    LOCKED(&b->lock, b->inherits = false; pthread_cond_broadcast(&b->moved));
    block_changed(b);
}

/* ---- a peer's abort ------------------------------------------------------ */

/* A host that is fenced while it fences another one may never learn its result, and
 * that other host has no key left to abort. */
static bool
may_be_fencing(const struct block *b, struct rounds *x)
{
    const struct lun_options *opt = b->opt;

    if (opt->members[0].number == opt->host_number)
        x->fencing_ms = MAX(x->fencing_ms, x->asked_ms);
    for (size_t i = 0; i < opt->nmembers; i++)
        if (fence_file_unfinished_ms(opt->rundir, opt->name,
                                     opt->members[i].number) < FENCE_FILE_MS)
            x->fencing_ms = x->now_ms;
    return x->fencing_ms && x->now_ms < x->fencing_ms + OTHERS_FIRST_MS;
}

/* While no peer can abort, each question connects to all of them.  When this host's
 * controllers return, theirs probably do too. */
static bool
spares_peers(const struct rounds *x)
{
    bool has_returned =
        x->pathless_ms < x->now_ms && x->now_ms < x->pathless_ms + TURN_MS;

    return !x->peers.follows && x->epoch == x->peers.epoch && !has_returned &&
           x->now_ms > x->asked_ms + ASK_ALL_MS &&
           x->now_ms < x->last_asked_ms + ASK_ALL_MS;
}

/* A host cannot abort its own commands.  Without a live controller it only listens,
 * because its plugins have it fenced when they fail over.  Nor does it give up a key
 * that it could not replace. */
static void
ask_peers(struct block *b, struct rounds *x)
{
    struct own_writes *q = &x->peers;

    if (!lost_has_controller(b))
        x->pathless_ms = x->now_ms;
    if (!rule_kept(RULE_PEER_ABORT) || spares_peers(x) || !block_enter(b))
        return;
    x->last_asked_ms = x->now_ms;
    LOCKED(&b->lock, memcpy(q->id, b->id, sizeof b->id));
    if (x->epoch != q->epoch)
        x->asked_ms = x->now_ms;
    unsigned turn = (unsigned)((x->now_ms - x->asked_ms) / TURN_MS);

    if (turn != q->turn)
        q->follows = 0;
    q->turn = turn;
    q->epoch = x->epoch;
    q->orders = lost_has_controller(b) && !may_be_fencing(b, x) &&
                state_check_passes(b, &x->disk);
    if (b->opt->ask_own_writes)
        b->opt->ask_own_writes(b->opt->opaque, q);
    block_leave(b);
    if (q->aborting && lost_has_controller(b))
        b->io->hold.abort_ms = clock_ms();
}

/* ---- the thread ---------------------------------------------------------- */

/* returns: whether the next round is due at once */
static bool
run_round(struct block *b, struct rounds *x)
{
    struct block_list held =
        EXCHANGED(&b->io->worker_lock, b->io->held, (struct block_list){});
    bool inherits = can_judge_inherited(b);
    bool sampled = lost_sample(b);

    x->now_ms = clock_real_ms();
    x->epoch = 0;
    x->knows_cost = false;
    if (sampled && inherits)
        judge_inherited(b, x);
    if (sampled)
        judge_writes(b, &held, x);
    for (struct block_request *r; (r = block_list_take(&held));)
        LOCKED(&b->io->worker_lock, block_list_add(&b->io->held, r));
    if (!x->epoch)
        return sampled && !inherits && b->io->hold.waiting == 0;
    uint32_t known = x->peers.aborted;

    ask_peers(b, x);
    return x->peers.aborted != known;
}

static void *
serve(void *opaque)
{
    struct block *b = opaque;
    struct rounds x = {};

    pthread_mutex_lock(&b->io->worker_lock);
    while (b->io->held.first || can_judge_inherited(b)) {
        pthread_mutex_unlock(&b->io->worker_lock);
        if (!run_round(b, &x)) {
            const struct timespec pause = clock_timespec(
                clock_patience_ms(ROUND_MS, x.number++ / 4, ROUND_MOST_MS));

            nanosleep(&pause, nullptr);
        }
        pthread_mutex_lock(&b->io->worker_lock);
    }
    b->io->hold.running = false;
    pthread_mutex_unlock(&b->io->worker_lock);
    state_check_end(&x.disk);
    block_thread_end(b);
    return nullptr;
}

static void
start_locked(struct block *b)
{
    if (!b->io->hold.running)
        b->io->hold.running = block_thread(b, serve) == 0;
}

/* A write must not pass for lack of a thread: hold_tend tries again. */
void
hold_give(struct block *b, struct block_request *r)
{
    SCOPED_LOCK(&b->io->worker_lock);
    block_list_add(&b->io->held, r);
    start_locked(b);
}

void
hold_tend(struct block *b)
{
    SCOPED_LOCK(&b->io->worker_lock);
    if (b->io->held.first || can_judge_inherited(b))
        start_locked(b);
}
