/* SPDX-License-Identifier: BSD-3-Clause */
/* Which path takes a request, which requests wait, and what becomes of those
 * that a path had when it failed.
 *
 * Reads go to any good path, optimized ports first.  A write goes to a good
 * path whose nexus is a member of the present registration, unless it overlaps
 * an unanswered write of a dead nexus.  That one may take effect at any time
 * until its nexus is fenced, and must not do so after a newer one.  A flush needs a member as well, since SYNCHRONIZE CACHE through
 * an unregistered nexus is a conflict (SBC-4 table 17); while there is no
 * registration it is tried anywhere.  What cannot go yet is held, in order, as
 * long as a path is good; with no good path left everything comes back with
 * -ENOLINK.
 */
#include <errno.h>
#include <stdlib.h>

#include "lun/iscsi/iscsi_impl.h"

bool
iscsi_route_dirty_locked(const struct iscsi_nexus *n)
{
    return !TAILQ_EMPTY(&n->lost) || n->nghosts > 0;
}

bool
iscsi_route_any_dirty_locked(const struct iscsi_lun *l)
{
    const struct iscsi_nexus *n;

    TAILQ_FOREACH(n, &l->graves, link)
        if (iscsi_route_dirty_locked(n))
            return true;
    return false;
}

unsigned
iscsi_route_good_locked(const struct iscsi_lun *l)
{
    unsigned good = 0;

    for (size_t i = 0; i < l->npaths; i++)
        good += l->paths[i].state == LUN_PATH_GOOD;
    return good;
}

static bool
takes_locked(const struct iscsi_path *p, bool member)
{
    return p->nexus && p->dropped[0] == '\0' &&
           (!member || iscsi_member_locked(p->lun, p->nexus));
}

void
iscsi_route_avoid_locked(struct iscsi_path *p, uint64_t for_ms)
{
    uint64_t until_ms = clock_ms() + MIN(for_ms, ISCSI_SHUN_MS);

    p->avoid_ms = MAX(p->avoid_ms, until_ms);
}

static bool
has_tried(const struct iscsi_request *r, const struct iscsi_path *p)
{
    return (r->tried >> p->index & 1) != 0;
}

/* When all are avoided, the first to have refused may have the LUN by now. */
static bool
better_locked(const struct iscsi_path *p, const struct iscsi_path *than,
              const struct iscsi_request *r)
{
    if (!p->stalled_ms != !than->stalled_ms)
        return !p->stalled_ms;
    if (has_tried(r, p) != has_tried(r, than))
        return !has_tried(r, p);
    if (p->avoid_ms != than->avoid_ms)
        return p->avoid_ms < than->avoid_ms;
    if (p->verifying != than->verifying)
        return !p->verifying;
    return !p->indirect && than->indirect;
}

/* The next path in turn that may take it, of the best that are there; or NULL.
 */
static struct iscsi_path *
choose_locked(struct iscsi_lun *l, const struct iscsi_request *r)
{
    bool member = lun_op_writes(r->io.op) ||
                  (r->io.op == LUN_FLUSH && l->registration == LUN_REGISTERED);
    struct iscsi_path *best = NULL;

    for (size_t i = 0; i < l->npaths; i++) {
        struct iscsi_path *p = &l->paths[(l->next_path + i) % l->npaths];

        if (p->avoid_ms != 0 && clock_ms() > p->avoid_ms)
            p->avoid_ms = 0;
        if (takes_locked(p, member) && (!best || better_locked(p, best, r)))
            best = p;
    }
    return best;
}

bool
iscsi_route_elsewhere_locked(struct iscsi_lun *l, const struct iscsi_request *r)
{
    const struct iscsi_path *p = choose_locked(l, r);

    return p && !p->stalled_ms && !has_tried(r, p);
}

bool
iscsi_route_ready_locked(struct iscsi_lun *l, const struct iscsi_request *r)
{
    const struct iscsi_path *p = choose_locked(l, r);

    return p && !p->stalled_ms && !p->verifying;
}

/* ---- the end of a request --------------------------------------------------
 */

void
iscsi_route_finish_locked(struct iscsi_lun *l, struct iscsi_request *r,
                          int error)
{
    struct iscsi_queue *q = r->queue;

    /* gone already when a ghost counts in its place */
    r->io.ended = r->ghost || !lun_op_writes(r->io.op);
    if (r->io.ended)
        lun_tally_end(&r->io);
    free(r->ghost);
    r->ghost = NULL;
    r->io.error = error;
    if (!q) {
        lun_unreaped(l->owner, &r->io);
        if (lun_op_writes(r->io.op))
            l->abandoned_writes--;
        else
            l->abandoned_reads--;
        l->inflight--;
        iscsi_queue_free(r);
        pthread_cond_broadcast(&l->changed);
        return;
    }
    r->place = ISCSI_DONE;
    if (TAILQ_EMPTY(&q->done))
        iscsi_queue_wake_locked(q);
    TAILQ_INSERT_TAIL(&q->done, r, link);
}

/* The owner is told, but the write may still take effect: its ghost stays. */
static void
finish_haunted_locked(struct iscsi_nexus *n, struct iscsi_lun *l,
                      struct iscsi_request *r, int error)
{
    struct iscsi_ghost *g = r->ghost;

    g->io.op = r->io.op;
    g->io.offset = r->io.offset;
    g->io.count = r->io.count;
    g->io.tally = r->io.tally;
    r->ghost = NULL;
    SLIST_INSERT_HEAD(&n->ghosts, g, link);
    n->nghosts++;
    iscsi_route_finish_locked(l, r, error);
}

/* ---- placing --------------------------------------------------------------
 */

static void
hold_locked(struct iscsi_lun *l, struct iscsi_request *r)
{
    r->place = ISCSI_HELD;
    TAILQ_INSERT_TAIL(&l->held, r, link);
}

static bool
registered_for_locked(const struct iscsi_lun *l, const struct iscsi_request *r)
{
    return l->opt->fence == LUN_FENCE_DRAIN ||
           (l->registration == LUN_REGISTERED &&
            r->io.registration_no == l->registration_no);
}

static bool
overlap(const struct lun_io *a, const struct lun_io *b)
{
    return a->offset < b->offset + b->count && b->offset < a->offset + a->count;
}

static bool
meets_grave_locked(const struct iscsi_lun *l, const struct lun_io *io)
{
    const struct iscsi_nexus *n;
    const struct iscsi_request *r;
    const struct iscsi_ghost *g;

    TAILQ_FOREACH(n, &l->graves, link) {
        TAILQ_FOREACH(r, &n->lost, link)
            if (overlap(io, &r->io))
                return true;
        SLIST_FOREACH(g, &n->ghosts, link)
        if (overlap(io, &g->io))
            return true;
    }
    return false;
}

void
iscsi_route_locked(struct iscsi_lun *l, struct iscsi_request *r)
{
    bool write = lun_op_writes(r->io.op);
    struct iscsi_path *p;

    if (write && !registered_for_locked(l, r)) {
        iscsi_route_finish_locked(l, r, -EBADE);
        return;
    }
    p = write && meets_grave_locked(l, &r->io) ? NULL : choose_locked(l, r);
    if (p) {
        struct iscsi_request *first = TAILQ_FIRST(&p->inbox);

        l->next_path = (p->index + 1) % (unsigned)l->npaths;
        r->tries = 0;
        r->place = ISCSI_INBOX;
        r->path = p;
        if (!first || lun_op_is_bulk(first->io.op)) /* r may pass it */
            iscsi_path_wake(p);
        if (r->io.probe && first)
            TAILQ_INSERT_AFTER(&p->inbox, first, r, link);
        else
            TAILQ_INSERT_TAIL(&p->inbox, r, link);
    } else if (iscsi_route_good_locked(l) > 0) {
        hold_locked(l, r);
    } else {
        iscsi_route_finish_locked(l, r, -ENOLINK);
    }
}

void
iscsi_route_held_locked(struct iscsi_lun *l)
{
    struct iscsi_requests again = TAILQ_HEAD_INITIALIZER(again);
    struct iscsi_request *r;

    TAILQ_CONCAT(&again, &l->held, link);
    while ((r = TAILQ_FIRST(&again))) {
        TAILQ_REMOVE(&again, r, link);
        iscsi_route_locked(l, r);
    }
}

/* ---- a path has failed -------------------------------------------------- */

/* Nobody may take them any more: tell their owners.  The graves keep ghosts. */
static void
strand_locked(struct iscsi_lun *l, int error)
{
    struct iscsi_nexus *n;
    struct iscsi_request *r;

    TAILQ_FOREACH(n, &l->graves, link) {
        while ((r = TAILQ_FIRST(&n->lost))) {
            TAILQ_REMOVE(&n->lost, r, link);
            finish_haunted_locked(n, l, r, error);
        }
    }
}

/* Where a request of a failed path goes; it is in no list. */
static void
unseat_locked(struct iscsi_lun *l, struct iscsi_nexus *n,
              struct iscsi_request *r)
{
    bool orphan = r->in_target && lun_op_writes(r->io.op);

    r->in_target = r->moves = false;
    r->resume_ms = 0;
    r->path = NULL;
    if (orphan) {
        r->place = ISCSI_LOST;
        TAILQ_INSERT_TAIL(&n->lost, r, link);
    } else if (!r->queue) {
        iscsi_route_finish_locked(l, r, -ENOLINK);
    } else {
        hold_locked(l, r);
    }
}

void
iscsi_route_path_lost_locked(struct iscsi_path *p)
{
    struct iscsi_lun *l = p->lun;
    struct iscsi_nexus *n = p->nexus;
    struct iscsi_request *r;

    iscsi_control_fail_all_locked(p);
    p->nexus = NULL;
    TAILQ_CONCAT(&p->sent, &p->inbox, link);
    while ((r = TAILQ_FIRST(&p->sent))) {
        TAILQ_REMOVE(&p->sent, r, link);
        unseat_locked(l, n, r);
    }
    p->nsent = 0;
    if (n) {
        n->died_ms = clock_ms();
        if (n->key != 0 || iscsi_route_dirty_locked(n))
            TAILQ_INSERT_TAIL(&l->graves, n, link);
        else
            free(n);
    }
    if (iscsi_route_good_locked(l) == 0)
        strand_locked(l, -ENOLINK);
    else if (l->opt->fence == LUN_FENCE_PR && l->registration != LUN_REGISTERED)
        strand_locked(l, -EBADE);
    iscsi_route_held_locked(l);
}

/* ---- fenced, or fenced off ---------------------------------------------- */

void
iscsi_route_fenced_locked(struct iscsi_lun *l)
{
    struct iscsi_request *r;
    struct iscsi_request *next;

    for (size_t i = 0; i < l->npaths; i++) {
        struct iscsi_path *p = &l->paths[i];

        for (r = TAILQ_FIRST(&p->inbox); r; r = next) {
            next = TAILQ_NEXT(r, link);
            if (!lun_op_writes(r->io.op))
                continue;
            TAILQ_REMOVE(&p->inbox, r, link);
            iscsi_route_finish_locked(l, r, -EBADE);
        }
    }
    strand_locked(l, -EBADE);
    iscsi_route_held_locked(l); /* refuses what is held */
}

void
iscsi_route_settle_locked(struct iscsi_lun *l, struct iscsi_nexus *n)
{
    struct iscsi_ghost *g;
    struct iscsi_request *r;

    TAILQ_REMOVE(&l->graves, n, link);
    while ((g = SLIST_FIRST(&n->ghosts))) {
        SLIST_REMOVE_HEAD(&n->ghosts, link);
        lun_tally_end(&g->io);
        free(g);
    }
    /* before what came later, so that a long queue cannot starve them */
    while ((r = TAILQ_LAST(&n->lost, iscsi_requests))) {
        TAILQ_REMOVE(&n->lost, r, link);
        if (!r->queue) {
            iscsi_route_finish_locked(l, r, -ENOLINK);
            continue;
        }
        r->place = ISCSI_HELD;
        TAILQ_INSERT_HEAD(&l->held, r, link);
    }
    free(n);
    pthread_cond_broadcast(&l->changed);
}
