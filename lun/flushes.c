/* SPDX-License-Identifier: BSD-3-Clause */
/* Flushes that failed, and who is still to be told. */
#include "lun/flushes.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/scoped.h"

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
}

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
        notify = f->notify;
    }
    if (--f->doubts == 0)
        pthread_cond_broadcast(&f->judged);
    pthread_mutex_unlock(&f->lock);
    if (notify)
        notify();
}

void
flushes_lose(struct flushes *f, int error)
{
    void (*notify)(void);
    unsigned withheld;
    bool say;

    pthread_mutex_lock(&f->lock);
    f->failures++;
    f->error = error;
    f->unheard = true;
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

    if (covers)
        flushes_cover(f, x->written);
    pthread_mutex_lock(&f->lock);
    if (x->client->told != f->failures || x->failures != f->failures)
        error = f->error;
    x->client->told = f->failures;
    f->unheard &= error == 0;
    notify = x->owed ? f->notify : NULL;
    pthread_mutex_unlock(&f->lock);
    if (notify)
        notify();
    return error;
}
