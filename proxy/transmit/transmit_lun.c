/* SPDX-License-Identifier: BSD-3-Clause */
/* Jobs at the LUN: sent, come back, and whose error it is.
 *
 * A request whose error is the path's is never answered: the connection ends
 * instead, and the client asks elsewhere.  An error that may be the LUN's own
 * is answered once our paths have proved to work, and if nothing of the request
 * is in flight.  lun/course.h decides.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/nbd/nbd.h"
#include "common/point.h"
#include "proxy/transmit/transmit_impl.h"

#define REAP_AT_ONCE 64

/* A client learns of a new write protection from its next heartbeat, within a
 * second, and then needs a moment to move. */
#define PROTECTED_MS 3000

static void
tell_oldest(struct transmit *t)
{
    const struct job *oldest = TAILQ_FIRST(&t->at_lun);

    if (oldest)
        atomic_store_explicit(&t->opt->member->oldest_op, oldest->io->op,
                              memory_order_relaxed);
    atomic_store(&t->opt->member->oldest_ms, oldest ? oldest->sent_ms : 0);
}

static void
submit(struct transmit *t, struct job *j)
{
    const struct lun_command c = course_command(&j->course);

    lun_io_set(j->io, &c, t->opt->registration_no);
    j->io->tally = t->opt->tally;
    j->io->origin = t->opt->origin;
    j->io->opaque = j;
    j->running = true;
    j->sent_ms = clock_ms();
    TAILQ_INSERT_TAIL(&t->at_lun, j, entry);
    t->running++;
    tell_oldest(t);
    lun_submit(t->queue, j->io);
    if (c.op == LUN_WRITE)
        point_pass(POINT_WRITE_SENT);
}

static struct course_step
step(struct transmit *t, struct job *j, struct course_event ev)
{
    struct course_step s;

    ev.now_ms = clock_ms();
    s = course_next(&j->course, &ev);
    course_note_flushes(&s, lun_flushes(t->opt->lun));
    return s;
}

void
transmit_lun_run(struct transmit *t, struct job *j)
{
    const struct request_export *x = &t->opt->export;
    struct lun_command c = request_command(&j->r);
    const struct course_route route = {.local = true,
                                       .in_proxy = true,
                                       .serial = 1,
                                       .size = x->size,
                                       .test_size = x->block_size,
                                       .max_io = x->max_io,
                                       .bulk = lun_pieces(t->opt->lun, c.op)};

    course_begin(&j->course, c.op, c.flags, c.offset, c.count);
    step(t, j, (struct course_event){.kind = COURSE_ENTERED, .route = route});
    submit(t, j);
}

static void
device_failed(struct transmit *t, const struct job *j, int error)
{
    t->opt->path_error(t->opt->opaque, error);
    transmit_stop(t, TRANSMIT_DEVICE, "request at %" PRIu64 ": %s", j->r.offset,
                  strerror(-error));
}

/* A flush that went well while another one's failure is judged has to wait: it
 * may be the second answer, which hides the first. */
static void
answer(struct transmit *t, struct job *j, int error)
{
    struct flushes *f = lun_flushes(t->opt->lun);

    if (j->r.type == NBD_CMD_FLUSH) {
        int heard;

        if (!error && !flushes_is_settled(f, &j->flush)) {
            j->next = t->settling;
            t->settling = j;
            return;
        }
        heard = flushes_end(f, &j->flush, !error);
        if (heard && (!error || error == -EBADE || error == -EBUSY))
            error = heard; /* it counts as reported */
    }
    if (error)
        log_debug("%s: request at %" PRIu64 ": %s", t->opt->id, j->r.offset,
                  strerror(-error));
    else if (j->r.type == NBD_CMD_WRITE)
        point_pass(POINT_WRITE_DONE);
    if (error == -EBADE)
        error = t->opt->conflicts ? -EOVERFLOW : -ESHUTDOWN;
    transmit_job_answer(t, j, error);
}

/* After the connection has ended, only a failed flush is still judged: it
 * concerns other clients too.  A test read that hangs makes the monitor's
 * probes hang as well, and then we are told to end. */
static bool
may_look(const struct transmit *t, const struct course *c)
{
    return c->state == COURSE_LOOK &&
           (!t->ended || (c->of_flush && t->end != TRANSMIT_DEVICE));
}

/* Plain NBD clients cannot wait themselves.  One that is sent away asks again. */
static void
back_off(struct transmit *t, struct job *j, bool looked)
{
    if (t->opt->waits || t->drain_ms || looked) {
        answer(t, j, -EBUSY);
        return;
    }
    j->io->pause_ms = (unsigned)(j->course.resume_ms - j->course.now_ms);
    step(t, j,
         (struct course_event){.kind = COURSE_ENTERED,
                               .route = j->course.route});
    submit(t, j);
}

/* Only this host may take the LUN for write-protected.  So the client first gets
 * time to find a route that can write. */
static bool
defers_refusal(struct transmit *t, const struct job *j)
{
    int error = j->course.answer;
    struct lun_status st;

    if (j->r.type == NBD_CMD_WRITE && !error)
        t->protected_ms = 0;
    if ((error != -EROFS && error != -EPERM) || !t->opt->waits)
        return false;
    lun_get_status(t->opt->lun, &st);
    if (error == -EROFS && !st.readonly) /* the array has refused it */
        return false;
    if (!t->protected_ms)
        t->protected_ms = clock_ms();
    return clock_ms() < t->protected_ms + PROTECTED_MS;
}

static void
came_back(struct transmit *t, struct job *j)
{
    const struct course_event ev = {.kind = COURSE_CAME,
                                    .error = j->io->error,
                                    .ended = j->io->ended,
                                    .flush_failed = j->io->flush_failed};
    bool looked = j->course.state == COURSE_LOOK;
    struct course_step s = step(t, j, ev);

    if (may_look(t, &j->course)) {
        lun_io_put(j->io);
        j->io = lun_io_get(t->queue, j->course.route.test_size);
        if (j->io) {
            submit(t, j);
            return;
        }
        s = step(t, j, (struct course_event){.kind = COURSE_NO_ROOM});
    }
    if (t->ended)
        return;
    /* Left unanswered, a conflict would make the client fence this host. */
    if (s.report == COURSE_FENCED && !s.dirty)
        answer(t, j, s.error);
    else if (s.backs_off)
        back_off(t, j, looked);
    else if (s.leaves)
        device_failed(t, j, s.error);
    else if (j->course.state == COURSE_SEND)
        submit(t, j);
    else if (defers_refusal(t, j))
        answer(t, j, -EBUSY);
    else
        answer(t, j, j->course.answer);
}

void
transmit_lun_forget(struct transmit *t, struct job *j)
{
    if (j->course.state == COURSE_LOOK || j->course.state == COURSE_SEND)
        step(t, j, (struct course_event){.kind = COURSE_GIVEN_UP});
}

size_t
transmit_lun_collect(struct transmit *t)
{
    struct lun_io *ios[REAP_AT_ONCE];
    size_t n = lun_reap(t->queue, ios, REAP_AT_ONCE, 0);
    struct job *j, *next;

    if (n > 0)
        atomic_store(&t->opt->member->answered_ms, clock_ms());
    for (size_t i = 0; i < n; i++) {
        j = ios[i]->opaque;
        TAILQ_REMOVE(&t->at_lun, j, entry);
        t->running--;
        j->running = false;
        tell_oldest(t);
        came_back(t, j);
    }
    for (j = t->settling, t->settling = NULL; j && !t->ended; j = next) {
        next = j->next;
        answer(t, j, 0);
    }
    return n;
}
