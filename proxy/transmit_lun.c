/* SPDX-License-Identifier: BSD-3-Clause */
/* Jobs at the LUN: sent, come back, and whose error it is.
 *
 * A request whose error is the path's is never answered: the connection ends
 * instead, and the client asks elsewhere.  An error that may be the LUN's own
 * is answered once our paths have proved to work: the LUN's first block is
 * read for that, in the request's place.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/nbd/nbd.h"
#include "common/point.h"
#include "lun/error.h"
#include "proxy/transmit_impl.h"

static void
tell_oldest(struct transmit *t)
{
    const struct job *oldest = TAILQ_FIRST(&t->at_lun);

    atomic_store(&t->opt->member->oldest_ms, oldest ? oldest->sent_ms : 0);
}

void
transmit_lun_run(struct transmit *t, struct job *j)
{
    j->running = true;
    j->sent_ms = clock_ms();
    TAILQ_INSERT_TAIL(&t->at_lun, j, entry);
    t->running++;
    tell_oldest(t);
    lun_submit(t->queue, j->io);
    if (j->r.type == NBD_CMD_WRITE)
        point_pass(POINT_WRITE_SENT);
}

void
transmit_lun_came_back(struct transmit *t, struct job *j)
{
    TAILQ_REMOVE(&t->at_lun, j, entry);
    t->running--;
    j->running = false;
    tell_oldest(t);
}

static void
device_failed(struct transmit *t, const struct job *j, int error)
{
    t->opt->path_error(t->opt->opaque, error);
    transmit_stop(t, TRANSMIT_DEVICE, "request at %" PRIu64 ": %s (%s)",
                  j->r.offset, strerror(-error),
                  lun_class_name(lun_error_class(error)));
}

/* Read the first block; a read that hangs makes the monitor's probes hang as
 * well, and then we are told to end. */
static void
look(struct transmit *t, struct job *j)
{
    uint32_t count = t->opt->export.block_size;
    struct lun_io *io = lun_io_get(t->queue, count);

    if (!io) {
        device_failed(t, j, j->io->error ? j->io->error : -ENOMEM);
        return;
    }
    j->doubted = j->io;
    j->io = io;
    io->count = count;
    io->opaque = j;
    transmit_lun_run(t, j);
}

/* A flush that went well while another one's failure is judged goes by way of
 * the first block too: it may be the second answer, which hides the first. */
static void
answer(struct transmit *t, struct job *j, int error)
{
    struct flushes *f = lun_flushes(t->opt->lun);

    if (j->r.type == NBD_CMD_FLUSH) {
        int heard;

        if (!error && flushes_in_doubt(f)) {
            look(t, j);
            return;
        }
        heard = flushes_hear(f, t->opt->client, j->begun);
        if (heard && (!error || error == -EBADE)) /* it counts as told */
            error = heard;
    }
    if (error)
        log_debug("%s: request at %" PRIu64 ": %s", t->opt->id, j->r.offset,
                  strerror(-error));
    if (error == -EBADE)
        error = t->opt->conflicts ? -EOVERFLOW : -ESHUTDOWN;
    transmit_job_answer(t, j, error);
}

static void
end_doubt(struct transmit *t, struct job *j, int error)
{
    if (j->flush_failed)
        flushes_judge(lun_flushes(t->opt->lun), error);
    j->flush_failed = false;
}

static void
judge(struct transmit *t, struct job *j, int first_block)
{
    int error = j->io->error;

    switch (lun_error_judge(error, first_block)) {
    case LUN_LOOK:
        look(t, j);
        break;
    case LUN_ANSWER:
        end_doubt(t, j, error);
        answer(t, j, error);
        break;
    case LUN_ELSEWHERE:
        end_doubt(t, j, 0);
        /* Left unanswered, it would make the client fence this host. */
        if (error == -EBADE && j->io->conflict_is_final)
            answer(t, j, error);
        else
            device_failed(t, j, error);
        break;
    }
}

static void
failed(struct transmit *t, struct job *j)
{
    j->flush_failed = j->io->flush_failed;
    if (j->flush_failed)
        flushes_doubt(lun_flushes(t->opt->lun));
    judge(t, j, LUN_NOT_READ);
}

/* The test block that failed may be a bad one itself. */
static bool
looks_further(struct transmit *t, struct job *j)
{
    uint64_t next = lun_test_offset(1, t->opt->export.size);

    if (!lun_error_doubtful(j->io->error) || j->io->offset >= next)
        return false;
    j->io->offset = next;
    transmit_lun_run(t, j);
    return true;
}

/* The first block was read, or not. */
static void
looked(struct transmit *t, struct job *j)
{
    int first_block = j->io->error;

    if (looks_further(t, j))
        return;
    lun_io_put(j->io);
    j->io = j->doubted;
    j->doubted = NULL;
    judge(t, j, first_block);
}

void
transmit_lun_late(struct transmit *t, struct job *j)
{
    if (j->doubted || !j->io->flush_failed)
        return;
    j->flush_failed = true;
    flushes_doubt(lun_flushes(t->opt->lun));
    if (t->end != TRANSMIT_DEVICE &&
        lun_error_judge(j->io->error, LUN_NOT_READ) == LUN_LOOK)
        look(t, j);
}

void
transmit_lun_forget(struct transmit *t, struct job *j)
{
    int error, first_block = LUN_NOT_READ;

    if (!j->flush_failed)
        return;
    if (j->doubted && !j->running)
        first_block = j->io->error;
    error = j->doubted ? j->doubted->error : j->io->error;
    end_doubt(t, j,
              lun_error_judge(error, first_block) == LUN_ANSWER ? error : 0);
}

bool
transmit_lun_next_part(struct transmit *t, struct job *j)
{
    uint32_t left = j->r.count - j->done;

    if (left == 0)
        return false;
    if (left > t->opt->export.max_io)
        left = t->opt->export.max_io;
    j->io->offset = j->r.offset + j->done;
    j->io->count = left;
    j->done += left;
    transmit_lun_run(t, j);
    return true;
}

static void
succeeded(struct transmit *t, struct job *j)
{
    if (j->r.type == NBD_CMD_WRITE)
        point_pass(POINT_WRITE_DONE);
    answer(t, j, 0);
}

size_t
transmit_lun_collect(struct transmit *t)
{
    struct lun_io *ios[TRANSMIT_REAP_AT_ONCE];
    size_t n = lun_reap(t->queue, ios, TRANSMIT_REAP_AT_ONCE, 0);

    if (n > 0)
        atomic_store(&t->opt->member->answered_ms, clock_ms());
    for (size_t i = 0; i < n; i++)
        transmit_lun_came_back(t, ios[i]->opaque);
    for (size_t i = 0; i < n; i++) {
        struct job *j = ios[i]->opaque;
        bool whole =
            j->r.type != NBD_CMD_TRIM && j->r.type != NBD_CMD_WRITE_ZEROES;

        if (t->ended)
            transmit_lun_late(t, j);
        else if (j->doubted)
            looked(t, j);
        else if (ios[i]->error)
            failed(t, j);
        else if (whole || !transmit_lun_next_part(t, j))
            succeeded(t, j);
    }
    return n;
}
