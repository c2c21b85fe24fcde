/* SPDX-License-Identifier: BSD-3-Clause */
/* Flushes that failed, and who is still to be told. */
#include "lun/flushes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/scoped.h"
#include "lun/error.h"
#include "lun/losses.h"

#define GATHER_MS 1000

void
flushes_init(struct flushes *f, const char *lun)
{
    *f = (struct flushes){.lun = lun, .lines = {.burst = 5, .every_ms = 60000}};
    TAILQ_INIT(&f->at_peer);
    pthread_mutex_init(&f->lock, NULL);
    pthread_cond_init(&f->judged, NULL);
}

void
flushes_fini(struct flushes *f)
{
    pthread_cond_destroy(&f->judged);
    pthread_mutex_destroy(&f->lock);
    free(f->losses);
}

/* ---- a lost cache -------------------------------------------------------- */

int
flushes_share(struct flushes *f, const char *rundir)
{
    char *path;

    if (asprintf(&path, LOSSES_FILE, rundir, f->lun) < 0)
        return -ENOMEM;
    f->losses = path;
    f->state.losses = losses_count(path);
    return 0;
}

static bool
is_unflushed(const struct flush_writes *w)
{
    return w->begun != w->covered;
}

static void
suspend_locked(struct flushes *f)
{
    if (f->state.suspended || !is_unflushed(&f->writes[true]))
        return;
    f->state.suspended = true;
    log_error("lun %s: the array has lost cached writes, perhaps of any VM on "
              "the block device: its flushes wait for \"detourctl "
              "confirm-loss %s\"",
              f->lun, f->lun);
}

/* A full pool keeps the data in its cache, and a refusal says nothing about it. */
static void
note_loss_locked(struct flushes *f, int error)
{
    if (f->cache != VIEW_CACHE_VOLATILE || error == -ENOSPC ||
        error == -EDQUOT || lun_error_class(error) == LUN_CLASS_REQUEST)
        return;
    suspend_locked(f);
    if (f->losses && losses_add(f->losses))
        f->state.losses++;
}

/* Takes over the losses that other processes have recorded. */
static void
catch_up(struct flushes *f)
{
    void (*notify)(void) = nullptr;
    uint64_t losses;

    if (!f->losses || f->cache == VIEW_CACHE_NONE)
        return;
    pthread_mutex_lock(&f->lock);
    losses = losses_count(f->losses);
    if (losses > f->state.losses &&
        (is_unflushed(&f->writes[false]) || is_unflushed(&f->writes[true]))) {
        log_error("lun %s: the array has reported lost writes to another "
                  "process; the next flush fails for every client",
                  f->lun);
        f->failures++;
        f->error = -EIO;
        f->unheard = true;
        suspend_locked(f);
    }
    if (losses != f->state.losses)
        notify = f->notify;
    f->state.losses = losses;
    pthread_mutex_unlock(&f->lock);
    if (notify)
        notify();
}

struct flush_state
flushes_state(struct flushes *f)
{
    return LOCKED(&f->lock, f->state);
}

void
flushes_inherit(struct flushes *f, struct flush_state state)
{
    struct flush_writes *w = &f->writes[state.has_device];

    SCOPED_LOCK(&f->lock);
    state.suspended |= f->state.suspended;
    f->state = state;
    f->began_suspended = state.suspended;
    w->begun++;
    w->ended++;
}

void
flushes_set_cache(struct flushes *f, enum view_cache cache)
{
    void (*notify)(void);

    if (atomic_exchange(&f->cache, cache) == cache)
        return;
    f->cache_changes++;
    notify = f->notify_cache;
    if (notify)
        notify();
}

void
flushes_watch_cache(struct flushes *f, void (*notify)(void))
{
    f->notify_cache = notify;
}

void
flushes_note_device(struct flushes *f, struct flush_client *c)
{
    SCOPED_LOCK(&f->lock);
    c->is_device = f->state.has_device = true;
}

/* An earlier loss does not concern this write. */
_Atomic uint64_t *
flushes_write(struct flushes *f, const struct flush_client *c)
{
    struct flush_writes *w = &f->writes[c->is_device];

    if (!is_unflushed(w))
        catch_up(f);
    w->begun++;
    return &w->ended;
}

static bool
fails_locked(const struct flushes *f, const struct flush *x)
{
    return x->client->told != f->failures || x->failures != f->failures;
}

/* x has shown that its client got the last error, which a successor must know. */
bool
flushes_must_wait(struct flushes *f, struct flush *x)
{
    void (*notify)(void) = nullptr;

    if (!x->client->is_device ||
        !LOCKED(&f->lock, f->state.suspended && !fails_locked(f, x)))
        return false;
    if (x->owed)
        notify = LOCKED(&f->lock, f->notify);
    x->owed = false;
    if (notify)
        notify();
    return true;
}

/* Each write asks.  A failure is counted before its doubt ends. */
bool
flushes_are_troubled(struct flushes *f, const struct flush_client *c)
{
    if (f->doubts == 0 && f->failures == 0 && !f->began_suspended)
        return false;
    SCOPED_LOCK(&f->lock);
    return c->told != f->failures || c->heard != c->told || f->doubts > 0 ||
           f->state.suspended;
}

bool
flushes_resume(struct flushes *f)
{
    void (*notify)(void) = LOCKED(&f->lock, f->notify);
    bool was_suspended = EXCHANGED(&f->lock, f->state.suspended, false);

    if (was_suspended && notify)
        notify();
    return was_suspended;
}

/* ---- failures, and who has heard of them --------------------------------- */

void
flushes_join(struct flushes *f, struct flush_client *c)
{
    SCOPED_LOCK(&f->lock);
    if (c->connections++ == 0) {
        if (!c->owed)
            c->heard = f->failures - f->unheard;
        c->told = c->heard;
        c->owed = false;
    }
}

void
flushes_leave(struct flushes *f, struct flush_client *c, bool expected)
{
    SCOPED_LOCK(&f->lock);
    if (--c->connections == 0)
        c->owed = expected || c->heard != f->failures || f->doubts > 0;
}

bool
flushes_owed(struct flushes *f, const struct flush_client *c)
{
    SCOPED_LOCK(&f->lock);
    return (c->connections > 0 || c->owed) && c->heard != f->failures;
}

int
flushes_pending(struct flushes *f, const struct flush_client *c)
{
    SCOPED_LOCK(&f->lock);
    return c->told != f->failures ? f->error : 0;
}

unsigned
flushes_count(struct flushes *f)
{
    SCOPED_LOCK(&f->lock);
    return f->failures;
}

void
flushes_owe(struct flushes *f, struct flush_client *c)
{
    SCOPED_LOCK(&f->lock);
    if (f->failures == 0) {
        f->failures = 1;
        f->inherited = true;
        f->error = -EIO;
    }
    c->heard = f->failures - 1;
    c->owed = true;
}

void
flushes_expect(struct flushes *f, struct flush_client *c)
{
    SCOPED_LOCK(&f->lock);
    c->heard = f->inherited;
    c->owed = true;
}

void
flushes_begin(struct flushes *f, struct flush *x, struct flush_client *c)
{
    SCOPED_LOCK(&f->lock);
    *x = (struct flush){.client = c,
                        .failures = f->failures,
                        .written = f->written,
                        .ended = {f->writes[0].ended, f->writes[1].ended},
                        .owed = c->heard != f->failures};
    c->heard = c->told;
}

bool
flushes_in_flight(const struct flushes *f)
{
    return f->running > 0;
}

void
flushes_run(struct flushes *f, int more)
{
    if (atomic_fetch_add(&f->running, more) + more == 0)
        f->gather_ms = 0;
}

void
flushes_gather(struct flushes *f)
{
    f->gather_ms = clock_ms() + GATHER_MS;
}

static bool
is_gathering(const struct flushes *f)
{
    uint64_t until_ms = f->gather_ms;

    return until_ms != 0 && clock_ms() < until_ms;
}

void
flushes_send(struct flushes *f, struct flush *x)
{
    SCOPED_LOCK(&f->lock);
    x->ticket = ++f->tickets;
    TAILQ_INSERT_TAIL(&f->at_peer, x, entry);
}

void
flushes_return(struct flushes *f, struct flush *x)
{
    if (x->ticket == 0)
        return;
    SCOPED_LOCK(&f->lock);
    TAILQ_REMOVE(&f->at_peer, x, entry);
    x->ticket = 0;
}

bool
flushes_complete(struct flushes *f, struct flush *x, int error)
{
    SCOPED_LOCK(&f->lock);
    x->follows = error ? 0 : f->tickets;
    return !error || is_gathering(f);
}

/* A failure raises its doubt before it returns. */
bool
flushes_is_settled(struct flushes *f, const struct flush *x)
{
    SCOPED_LOCK(&f->lock);
    return f->doubts == 0 && !is_gathering(f) &&
           (TAILQ_EMPTY(&f->at_peer) ||
            TAILQ_FIRST(&f->at_peer)->ticket > x->follows);
}

void
flushes_cover(struct flushes *f, uint64_t written)
{
    SCOPED_LOCK(&f->lock);
    if (written > f->flushed)
        f->flushed = written;
}

void
flushes_doubt(struct flushes *f)
{
    SCOPED_LOCK(&f->lock);
    f->doubts++;
}

void
flushes_judge(struct flushes *f, int error)
{
    void (*notify)(void) = NULL;
    unsigned withheld;

    if (error &&
        LOCKED(&f->lock, limit_allow(&f->lines, clock_ms(), &withheld)))
        log_error("lun %s: a flush failed (%s): earlier writes may be lost; "
                  "each client's next flush returns an error",
                  f->lun, strerror(-error));
    pthread_mutex_lock(&f->lock);
    if (error) {
        f->failures++;
        f->error = error;
        note_loss_locked(f, error);
        notify = f->notify;
    }
    if (--f->doubts == 0)
        pthread_cond_broadcast(&f->judged);
    pthread_mutex_unlock(&f->lock);
    if (notify)
        notify();
}

static void
lose(struct flushes *f, int error, bool reported)
{
    void (*notify)(void);
    unsigned withheld;
    bool say;

    pthread_mutex_lock(&f->lock);
    f->failures++;
    f->error = error;
    f->unheard = true;
    if (reported)
        note_loss_locked(f, error);
    notify = f->notify;
    say = limit_allow(&f->lines, clock_ms(), &withheld);
    pthread_mutex_unlock(&f->lock);
    if (notify)
        notify();
    if (say)
        log_error("lun %s: the array reports that an acknowledged write was "
                  "lost; the next flush fails for every client",
                  f->lun);
}

void
flushes_lose(struct flushes *f, int error)
{
    lose(f, error, true);
}

void
flushes_presume_lost(struct flushes *f, int error)
{
    lose(f, error, false);
}

void
flushes_watch(struct flushes *f, void (*notify)(void))
{
    SCOPED_LOCK(&f->lock);
    f->notify = notify;
}

bool
flushes_in_doubt(struct flushes *f)
{
    SCOPED_LOCK(&f->lock);
    return f->doubts > 0 || is_gathering(f);
}

void
flushes_settle(struct flushes *f)
{
    SCOPED_LOCK(&f->lock);
    while (f->doubts > 0)
        pthread_cond_wait(&f->judged, &f->lock);
}

int
flushes_end(struct flushes *f, const struct flush *x, bool covers)
{
    void (*notify)(void);
    int error = 0;

    catch_up(f);
    if (covers)
        flushes_cover(f, x->written);
    pthread_mutex_lock(&f->lock);
    for (size_t i = 0; covers && i < 2; i++)
        if (x->ended[i] > f->writes[i].covered)
            f->writes[i].covered = x->ended[i];
    if (fails_locked(f, x))
        error = f->error;
    x->client->told = f->failures;
    f->unheard &= error == 0;
    notify = x->owed ? f->notify : NULL;
    pthread_mutex_unlock(&f->lock);
    if (notify)
        notify();
    return error;
}
