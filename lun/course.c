/* SPDX-License-Identifier: BSD-3-Clause */
/* The steps of a request.
 *
 *   in      event                                        leaves     then
 *   --      -----                                        ------     ----
 *   ENTER   ENTERED                                                 SEND
 *   ENTER, SEND  NO_ROOM                                 yes        ENTER
 *   SEND    STOPPED                                      yes        ENTER
 *   SEND    GIVEN_UP                                     dirty (1)  ENTER
 *   SEND    CAME, without an error, not the last piece              SEND
 *   SEND    CAME, a zero is not supported: write zeroes             SEND
 *   SEND    CAME, an error that may be a flush's                    LOOK
 *   SEND    CAME, a doubtful local error, nothing in flight         LOOK
 *   LOOK    CAME, the paths work: the error is the request's        SEND, DONE
 *   ENTER   ENTERED, after proxies cut it again and again           DONE
 *   SEND, LOOK  CAME, else: whose error is it?
 *             none, or the LUN's, or the request is wrong           DONE
 *             we were fenced                             dirty (1)  ENTER
 *             the path's, or the peer's                  dirty (1)  ENTER
 *             doubtful, again and again                  dirty (1)  DONE
 *             a conflict, again and again                yes        DONE
 *
 *   (1) if it writes, and has not provably ended.  Leaving for an error is told
 *       to the router, but for a peer's doubtful one: that peer is asked again.
 *
 * A proxy sends nothing twice.  It answers an error as soon as its paths have
 * proved to work, and closes the connection in place of leaving the route.
 */
#include "lun/course.h"

#include <errno.h>

#include "common/rules.h"
#include "lun/error.h"

/* An EIO may be the LUN's word or that of paths that die.  A peer's counts for
 * more, since its proxy reads a test block before it says so: it is
 * believed the second time, or after one of our own paths.  Without a peer our
 * own paths are believed after this many tries, each of them on a route that
 * was opened anew, which a probe that succeeded goes before. */
#define DOUBTS_MAX      5
#define DOUBTS_MAX_PEER 2
/* On dm-multipath a request that the array fails with EIO fails every path that
 * it is tried on, so a proxy closes the session instead of answering.  Such a
 * request must not go round the cluster for ever.  These cuts count as doubts
 * once the request has met an EIO itself; otherwise it may have this many. */
#define CUTS_MAX 8
/* Each reservation conflict makes the host that sent the request register
 * again, which pauses all of its VMs.  If that does not help, the request
 * fails, as it does at once in Linux.  The budget is far above what real fences
 * cost one request. */
#define CONFLICTS_MAX 20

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
count_conflict(struct course *c)
{
    if (++c->conflicts >= CONFLICTS_MAX)
        course_answer(c, -EIO);
}

/* A peer would take a large zero or trim whole, but then it could not be
 * stopped when its client has gone. */
static void
send_from(struct course *c, uint64_t offset)
{
    uint64_t left = c->offset + c->count - offset, most = c->route.max_io;

    if (c->writes_zeroes)
        most = most != 0 && most < COURSE_ZEROES_MAX ? most : COURSE_ZEROES_MAX;
    c->piece_offset = offset;
    c->piece_count = most != 0 && left > most ? most : left;
    c->state = COURSE_SEND;
}

static void
enter(struct course *c, const struct course_route *route)
{
    c->route = *route;
    c->cuts += c->broken && route->cut_by_peer;
    c->broken = false;
    if (c->cuts > 0 &&
        (c->doubts ? c->doubts + c->cuts >= DOUBTS_MAX : c->cuts >= CUTS_MAX)) {
        course_answer(c, -EIO);
        return;
    }
    c->writes_zeroes = c->op == LUN_ZERO && !route->local && !route->can_zero;
    if (c->op == LUN_TRIM && !route->local && !route->can_trim)
        course_answer(c, -EOPNOTSUPP);
    else
        send_from(c, c->offset);
}

/* The LUN's word for an error that might have been the path's. */
static int
said(int e)
{
    return lun_error_class(e) == LUN_CLASS_PATH ? -EIO : e;
}

/* ---- on our own paths -------------------------------------------------- */

static void
judge_local(struct course *c, struct course_step *s, int e)
{
    if (c->lost && (c->route.in_proxy || !lun_op_writes(c->op))) {
        s->notes = true;
        course_answer(c, said(e));
        return;
    }
    switch (lun_error_class(e)) {
    case LUN_CLASS_OK:
    case LUN_CLASS_LUN:
        s->notes = true;
        course_answer(c, e);
        return;
    case LUN_CLASS_REQUEST: /* perhaps the library's own word */
        course_answer(c, e);
        return;
    case LUN_CLASS_FENCED:
        leave(c, s, !c->ended && rule_kept(RULE_UNENDED));
        report(s, COURSE_FENCED, e);
        count_conflict(c);
        return;
    case LUN_CLASS_PATH:
        break;
    }
    /* The route is left in any case: what failed may still take effect. */
    leave(c, s, !c->ended);
    report(s, COURSE_LOCAL_ERROR, e);
    if (c->lost || (lun_error_doubtful(e) && ++c->doubts >= DOUBTS_MAX))
        course_answer(c, -EIO);
}

static void
look(struct course *c, int e, bool of_flush)
{
    c->doubted = e;
    c->of_flush = of_flush;
    c->looks = 0;
    c->state = COURSE_LOOK;
}

/* Did the request fail in a way that may be its own fault, and leave nothing in
 * flight?  Then it costs no route while the paths work. */
static bool
may_fail_alone(const struct course *c, int e)
{
    return lun_error_doubtful(e) &&
           (c->route.in_proxy || c->op == LUN_READ ||
            (c->route.final_errors && c->op != LUN_FLUSH));
}

/* found: what reading a test block gave */
static void
judge_alone(struct course *c, struct course_step *s, int found)
{
    if (lun_error_judge(c->doubted, found) != LUN_ANSWER &&
        !(c->route.failing && lun_error_doubtful(found)))
        judge_local(c, s, c->doubted);
    else if (c->route.in_proxy || ++c->doubts >= DOUBTS_MAX)
        course_answer(c, -EIO);
    else
        send_from(c, c->piece_offset);
}

/* A flush has failed.  Asked again it would go well, since the device has given
 * up by then what it could not keep: so no other route is asked before it is
 * known that it was not the LUN.
 *
 * first_block: as lun_error_judge */
static void
judge_flush(struct course *c, struct course_step *s, int e, int first_block)
{
    enum lun_verdict v = lun_error_judge(e, first_block);

    s->doubts = first_block == LUN_NOT_READ;
    if (v == LUN_LOOK) {
        look(c, e, true);
        return;
    }
    c->lost = v == LUN_ANSWER;
    s->judges = true;
    s->flush_error = c->lost ? said(e) : 0;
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
    if (e == -EIO) {
        /* It came back to the proxy: no range to wait for, but a carrier to be
         * fenced before another one takes over, as after an error of our own
         * paths.  Unless the proxy knows that the target has answered. */
        leave(c, s, !c->route.final_errors);
        s->came_back = true;
        if (c->lost || ++c->doubts >= DOUBTS_MAX_PEER)
            course_answer(c, e);
        return;
    }
    leave(c, s, e == -ENOTCONN && sent);
    switch (e) {
    case -ENOTCONN:
        c->broken = sent;
        report(s, COURSE_PEER_LOST, e);
        return;
    case -ESHUTDOWN:
        report(s, COURSE_PEER_DRAINS, e);
        return;
    case -EBADE:
        /* A peer on iSCSI cannot complete its other writes any more.  As a lost
         * one it gets time to register again before it is fenced (spare.h). */
        report(s, c->route.final_errors ? COURSE_PEER_LOST : COURSE_PEER_DRAINS,
               e);
        count_conflict(c);
        return;
    case -ENOMEM:
        report(s, COURSE_PEER_ERROR, e);
        return;
    default: /* done, or an error that leaves nothing open */
        course_answer(c, e);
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
    c->ended = ev->ended;
    if (ev->error == 0 && next < c->offset + c->count)
        send_from(c, next);
    else if (!c->route.local)
        hear_peer(c, s, ev);
    else if (ev->error < 0 && ev->flush_failed)
        judge_flush(c, s, ev->error, LUN_NOT_READ);
    else if (may_fail_alone(c, ev->error))
        look(c, ev->error, false);
    else
        judge_local(c, s, ev->error);
}

/* found: what reading a test block gave, or the peer's flush; where nothing
 * came, an error that is no word of the LUN's */
static void
looked(struct course *c, struct course_step *s, int found)
{
    if (c->route.local) {
        if (lun_error_doubtful(found) && ++c->looks < LUN_TEST_BLOCKS)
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

struct course_step
course_next(struct course *c, const struct course_event *ev)
{
    struct course_step s = {0};

    if (c->state == COURSE_LOOK) {
        looked(c, &s, ev->kind == COURSE_CAME ? ev->error : -ENOTCONN);
        return s;
    }
    switch (ev->kind) {
    case COURSE_ENTERED:
        enter(c, &ev->route);
        break;
    case COURSE_NO_ROOM: /* the LUN has said nothing: another may do better */
        leave(c, &s, false);
        report(&s, c->route.local ? COURSE_LOCAL_ERROR : COURSE_PEER_ERROR,
               -ENOMEM);
        break;
    case COURSE_STOPPED:
        leave(c, &s, false);
        break;
    case COURSE_GIVEN_UP:
        leave(c, &s, true);
        break;
    case COURSE_CAME:
        hear(c, &s, ev);
        break;
    }
    return s;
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
