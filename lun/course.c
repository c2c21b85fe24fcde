/* SPDX-License-Identifier: BSD-3-Clause */
/* The steps of a request.  Only the LUN's final answer fails it.
 *
 *   result of a command                  then
 *   -------------------                  ----
 *   success                              the next piece, or DONE
 *   an error that dm-multipath passes up DONE
 *   a target failure (EREMOTEIO)         LOOK: the test blocks may get it too,
 *                                        and then on this host alone
 *   EIO, and nothing is left in flight   LOOK: do the paths work?
 *   no final answer (-EBUSY)             it waits alone, and is sent again
 *   a path error, a conflict, a broken   the route is left, and it is sent on
 *   session                              the next one
 *
 * A request waits outside the route, so it delays no failover or failback, and
 * takes no room in a proxy.  A write leaves its route dirty unless it has
 * provably ended.
 *
 * In a drill, a peer's final answer only ends the drill, because the local paths
 * may do better.  A failed flush counts even then: it is reported only once.
 *
 * A proxy leaves the waiting to its client.  It closes the connection in place
 * of leaving the route.
 */
#include "lun/course.h"

#include <errno.h>

#include "common/rules.h"
#include "lun/error.h"
#include "lun/flushes.h"

/* A request without a final answer pauses for a quarter of the time that it has
 * waited, within these bounds. */
#define PAUSE_MIN_MS 100
#define PAUSE_MAX_MS 2000

/* On dm-multipath, a request that the array always fails with a path error
 * takes every path down, on each host that sends it.  One that always conflicts
 * makes each host register again.  Such a request must not go round for ever,
 * but any request may be in flight when routes break for other reasons.
 *
 * From its second broken route on, a request therefore pauses on the next one.
 * It is a proof against the request if the route lasts for that pause, and then
 * breaks in half that time.  Each proof doubles the pause, so no periodic fault
 * gives two in a row.  With proofs from the start, the pauses are 0.5, 2, 6 and
 * 16 s, and the sixth broken route fails the request.
 *
 * Each pause varies by an eighth with the offset.  Otherwise a request that was
 * in flight beside the culprit would stay in step with it, and fail with it. */
#define TRIAL_MS     500
#define TRIAL_MAX_MS 30000 /* before it is doubled */
#define PROOFS       4

void
course_begin(struct course *c, enum lun_op op, unsigned flags, uint64_t offset,
             uint64_t count)
{
    *c = (struct course){
        .op = op, .flags = flags, .offset = offset, .count = count};
}

static void
leave(struct course *c, struct course_step *s, bool dirty)
{
    s->leaves = true;
    s->dirty = dirty && lun_op_writes(c->op);
    c->state = COURSE_ENTER;
}

static void
report(struct course_step *s, enum course_report kind, int error)
{
    s->report = kind;
    s->error = error;
}

void
course_answer(struct course *c, int e)
{
    c->answer = e;
    c->state = COURSE_DONE;
}

static void
pause_for(struct course *c, struct course_step *s, uint64_t ms)
{
    leave(c, s, false);
    if (c->waits_ms == 0)
        c->waits_ms = c->now_ms;
    c->resume_ms = c->now_ms + ms;
}

static void
back_off(struct course *c, struct course_step *s)
{
    uint64_t ms = PAUSE_MIN_MS;

    if (c->waits_ms != 0)
        ms += (c->now_ms - c->waits_ms) / 4;
    pause_for(c, s, ms < PAUSE_MAX_MS ? ms : PAUSE_MAX_MS);
    s->backs_off = true;
}

/* The route has broken with the request in flight. */
static void
count_break(struct course *c)
{
    bool proof = c->steady && 2 * (c->now_ms - c->entered_ms) < c->trial_ms;
    uint64_t ms = (uint64_t)TRIAL_MS * c->breaks++;
    uint64_t hash = c->offset / 512 * UINT64_C(0x9E3779B97F4A7C15);
    uint64_t spread = hash << c->breaks % 6 * 8 >> 56; /* 0 to 255 */

    c->proofs = proof ? c->proofs + 1 : 0;
    c->trial_ms = (ms < TRIAL_MAX_MS ? ms : TRIAL_MAX_MS) << c->proofs;
    c->trial_ms = c->trial_ms * (896 + spread) / 1024;
    c->on_trial = ms > 0;
    if (c->proofs == PROOFS)
        course_answer(c, -EIO);
}

/* A peer would take a large zero or trim whole, but then it could not be
 * stopped when its client has gone. */
static void
send_from(struct course *c, uint64_t offset)
{
    struct lun_pieces p = {.most = c->route.max_io};

    if (c->writes_zeroes)
        p.most = p.most != 0 && p.most < COURSE_ZEROES_MAX ? p.most
                                                           : COURSE_ZEROES_MAX;
    else if (lun_op_is_bulk(c->op) && c->route.bulk.most != 0)
        p = c->route.bulk;
    c->piece_offset = offset;
    c->piece_count = lun_piece(p, offset, c->offset + c->count - offset);
    c->state = COURSE_SEND;
}

/* Another route gets all of the request again. */
static void
enter(struct course *c, struct course_step *s, const struct course_route *route)
{
    c->steady = route->serial != 0 && route->serial == c->route.serial;
    c->route = *route;
    c->entered_ms = c->now_ms;
    if (!c->steady) {
        c->piece_offset = c->offset;
        c->writes_zeroes =
            c->op == LUN_ZERO && !route->local && !route->can_zero;
        c->repeated = false;
    }
    if (c->on_trial)
        pause_for(c, s, c->trial_ms);
    else if (c->op == LUN_TRIM && !route->local && !route->can_trim)
        course_answer(c, -EOPNOTSUPP);
    else
        send_from(c, c->piece_offset);
    c->on_trial = false;
}

/* An EIO on a route that works is believed the second time.  The first may be
 * that of paths that have returned since. */
static void
repeat_once(struct course *c, struct course_step *s)
{
    if (c->repeated || c->route.in_proxy)
        course_answer(c, -EIO);
    else
        back_off(c, s);
    c->repeated = true;
}

/* ---- on our own paths -------------------------------------------------- */

static bool
is_busy(const struct course *c, int e)
{
    return e == -EBUSY && c->ended;
}

static bool
came_from_lun(int e)
{
    return lun_error_class(e) != LUN_CLASS_PATH && e != -EBADE;
}

static void
judge_local(struct course *c, struct course_step *s, int e)
{
    if (came_from_lun(e)) {
        /* A wrong request may never have left the library. */
        s->notes = lun_error_class(e) != LUN_CLASS_REQUEST;
        course_answer(c, e);
        return;
    }
    if (is_busy(c, e)) {
        back_off(c, s);
        return;
    }
    leave(c, s, !c->ended && (e != -EBADE || rule_kept(RULE_UNENDED)));
    report(s, e == -EBADE ? COURSE_FENCED : COURSE_LOCAL_ERROR, e);
    count_break(c);
}

static void
look(struct course *c, int e, bool of_flush)
{
    c->doubted = e;
    c->of_flush = of_flush;
    c->looks = 0;
    c->state = COURSE_LOOK;
}

/* found: what reading the test blocks gave.  If they get a target failure too,
 * it is the LUN's only once no other host has proved to do better. */
static void
judge_alone(struct course *c, struct course_step *s, int found)
{
    bool lun_works = came_from_lun(found) && found != -EREMOTEIO;

    if (c->doubted != -EREMOTEIO && came_from_lun(found))
        repeat_once(c, s);
    else if (c->doubted != -EREMOTEIO || lun_works || c->route.failing)
        judge_local(c, s, c->doubted);
    else
        back_off(c, s);
}

/* A flush has failed with e.  The next one would succeed, because the device
 * has given up what it could not keep.  So it is repeated only if the LUN has
 * not failed it: if e, or found for a test block, is no answer of the LUN. */
static void
judge_flush(struct course *c, struct course_step *s, int e, int found)
{
    c->lost = came_from_lun(found);
    s->judges = true;
    s->flush_error = !c->lost ? 0 : came_from_lun(e) ? e : -EIO;
    if (!c->lost || (!c->ended && lun_op_writes(c->op)))
        judge_local(c, s, is_busy(c, found) ? found : e);
    if (c->lost) {
        s->notes = !s->leaves;
        course_answer(c, s->flush_error);
    }
}

static void
hear_local(struct course *c, struct course_step *s,
           const struct course_event *ev)
{
    int e = ev->error;

    c->ended = ev->ended;
    s->doubts = e < 0 && ev->flush_failed;
    if (s->doubts && !lun_error_doubtful(e))
        judge_flush(c, s, e, e);
    else if (s->doubts || e == -EREMOTEIO ||
             (lun_error_doubtful(e) && (c->ended || c->op == LUN_READ)))
        look(c, e, s->doubts);
    else
        judge_local(c, s, e);
}

/* ---- through a peer ---------------------------------------------------- */

bool
course_flush_lost(int e)
{
    return e < 0 && e != -ENOTCONN && e != -ESHUTDOWN && e != -EBADE &&
           e != -ENOMEM;
}

static void
judge_peer(struct course *c, struct course_step *s, int e, bool sent)
{
    if (c->lost) {
        s->doubts = s->judges = true;
        s->flush_error = e;
    }
    if (c->route.drill && course_flush_lost(e) && !c->lost &&
        c->op != LUN_TRIM) {
        leave(c, s, false);
        report(s, COURSE_PEER_ERROR, e);
    } else if (e == -EIO && !c->lost) {
        repeat_once(c, s);
    } else if (e == -ENOMEM && sent) {
        back_off(c, s);
    } else if (course_flush_lost(e) || e == 0) {
        course_answer(c, e);
    } else {
        /* After a conflict, a peer on iSCSI cannot complete its other writes.
         * As a lost one it gets time to register before it is fenced. */
        bool lost = e == -ENOTCONN || (e == -EBADE && c->route.final_errors);

        leave(c, s, e == -ENOTCONN && sent);
        report(s,
               lost           ? COURSE_PEER_LOST
               : e == -ENOMEM ? COURSE_PEER_ERROR
                              : COURSE_PEER_DRAINS,
               e);
        if (sent && (e == -ENOTCONN || e == -EBADE))
            count_break(c);
    }
}

/* Has a flush failed at the peer, and by the LUN's fault?  Of a request with
 * LUN_FUA it does not say what has failed; but a proxy tells at the next flush.
 */
static void
hear_peer(struct course *c, struct course_step *s,
          const struct course_event *ev)
{
    if (c->op != LUN_FLUSH && (c->flags & LUN_FUA) && ev->error == -EIO) {
        look(c, ev->error, true);
        return;
    }
    c->lost = c->op == LUN_FLUSH && course_flush_lost(ev->error);
    judge_peer(c, s, ev->error, ev->sent);
}

/* ---- all of it --------------------------------------------------------- */

static void
hear(struct course *c, struct course_step *s, const struct course_event *ev)
{
    uint64_t next = c->piece_offset + c->piece_count;

    if (c->op == LUN_ZERO && ev->error == -EOPNOTSUPP && !c->writes_zeroes &&
        !c->route.in_proxy) {
        c->writes_zeroes = true;
        send_from(c, c->piece_offset);
        return;
    }
    if (ev->error == 0 && next < c->offset + c->count)
        send_from(c, next);
    else if (c->route.local)
        hear_local(c, s, ev);
    else
        hear_peer(c, s, ev);
}

/* found: what reading a test block gave, or the peer's flush; where nothing
 * came, an error that is no word of the LUN's */
static void
looked(struct course *c, struct course_step *s, int found)
{
    if (c->route.local) {
        if ((lun_error_doubtful(found) || found == -EBUSY ||
             found == -EREMOTEIO) &&
            ++c->looks < LUN_TEST_BLOCKS)
            return; /* that block may be a bad one itself */
        if (c->of_flush)
            judge_flush(c, s, c->doubted, found);
        else
            judge_alone(c, s, found);
        return;
    }
    c->lost = course_flush_lost(found);
    judge_peer(c, s, c->doubted, true);
}

static void
follow(struct course *c, struct course_step *s, const struct course_event *ev)
{
    switch (ev->kind) {
    case COURSE_ENTERED:
        enter(c, s, &ev->route);
        break;
    case COURSE_NO_ROOM: /* the LUN has said nothing: another may do better */
        leave(c, s, false);
        report(s, c->route.local ? COURSE_LOCAL_ERROR : COURSE_PEER_ERROR,
               -ENOMEM);
        break;
    case COURSE_STOPPED:
    case COURSE_GIVEN_UP:
        leave(c, s, ev->kind == COURSE_GIVEN_UP);
        break;
    case COURSE_SUSPENDED:
        back_off(c, s);
        break;
    case COURSE_CAME:
        hear(c, s, ev);
        break;
    }
}

static bool
is_flushing(const struct course *c)
{
    return c->op == LUN_FLUSH &&
           (c->state == COURSE_SEND || c->state == COURSE_LOOK);
}

struct course_step
course_next(struct course *c, const struct course_event *ev)
{
    struct course_step s = {.running = -is_flushing(c)};

    c->now_ms = ev->now_ms;
    if (c->state == COURSE_LOOK)
        looked(c, &s, ev->kind == COURSE_CAME ? ev->error : -ENOTCONN);
    else
        follow(c, &s, ev);
    s.running += is_flushing(c);
    return s;
}

void
course_note_flushes(const struct course_step *s, struct flushes *f)
{
    if (s->doubts)
        flushes_doubt(f);
    if (s->judges)
        flushes_judge(f, s->flush_error);
    if (s->running)
        flushes_run(f, s->running);
}

struct lun_command
course_command(const struct course *c)
{
    if (c->state == COURSE_SEND)
        return (struct lun_command){
            .op = c->writes_zeroes ? LUN_WRITE : c->op,
            .flags = c->writes_zeroes ? c->flags & LUN_FUA : c->flags,
            .offset = c->piece_offset,
            .count = c->piece_count};
    if (!c->route.local)
        return (struct lun_command){.op = LUN_FLUSH};
    return (struct lun_command){
        .op = LUN_READ,
        .offset = lun_test_offset(c->looks, c->route.size),
        .count = c->route.test_size,
    };
}
