/* SPDX-License-Identifier: BSD-3-Clause */
/* Keeps the results of PREEMPT AND ABORT. */
#include "lun/fence/aborts.h"

#include <errno.h>
#include <stddef.h>

/* returns: the entry of victim, or else the oldest */
static size_t
place_of(const struct aborts *t, uint64_t victim)
{
    size_t oldest = 0;

    for (size_t i = 0; i < ABORTS_MAX; i++) {
        if (t->list[i].victim == victim)
            return i;
        if (t->list[i].sent_ms < t->list[oldest].sent_ms)
            oldest = i;
    }
    return oldest;
}

void
aborts_sent(struct aborts *t, uint64_t victim, uint64_t now_ms)
{
    struct abort *a = &t->list[place_of(t, victim)];

    if (a->victim != victim)
        *a = (struct abort){.victim = victim};
    a->sent_ms = now_ms;
    a->running++;
}

void
aborts_ended(struct aborts *t, uint64_t victim, int error, uint64_t now_ms)
{
    struct abort *a = &t->list[place_of(t, victim)];

    if (a->victim != victim || a->running == 0)
        return;
    a->running--;
    if (!error)
        a->succeeded_ms = now_ms;
}

int
aborts_result(const struct aborts *t, uint64_t victim, uint64_t seen_ms,
              uint64_t now_ms)
{
    const struct abort *a = &t->list[place_of(t, victim)];

    if (a->victim != victim)
        return -ENOENT;
    if (a->succeeded_ms > seen_ms)
        return 0;
    return a->running > 0 && now_ms < a->sent_ms + ABORTS_WAIT_MS ? -EINPROGRESS
                                                                  : -ENOENT;
}
