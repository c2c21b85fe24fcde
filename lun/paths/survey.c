/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads from each path while a command is late, or when a peer asks. */
#include "lun/paths/survey.h"

#include <sys/param.h>

#include "common/clock.h"

/* The reads wake nobody, so they are polled at growing intervals. */
#define FIRST_POLL_MS 4

static unsigned
pause_ms(const struct survey *s)
{
    return s->timeout_ms / 3;
}

/* When the paths are next read because of a late command; 0: they are not. */
static uint64_t
due_ms(const struct survey *s, uint64_t oldest_ms)
{
    uint64_t regular_ms = MAX(oldest_ms, s->sent_ms) + pause_ms(s);
    uint64_t overdue_ms = oldest_ms + s->timeout_ms;

    if (!oldest_ms)
        return 0;
    /* The paths are judged at that moment, which needs the latest results. */
    return s->sent_ms < overdue_ms ? MIN(regular_ms, overdue_ms) : regular_ms;
}

static void
read_paths(struct survey *s, struct lun *l, bool send, uint64_t now_ms)
{
    struct lun_path_reads r = lun_read_paths(l, send, s->probe_ms);

    if (send) {
        s->sent_ms = now_ms;
        s->life = r.life;
        s->moving_ms = MAX(s->moving_ms, r.moving_ms);
    }
    if (r.answer_ms) /* our own pause is no silence of that path */
        s->answer_ms = MIN(r.answer_ms + pause_ms(s), now_ms);
    s->silent_ms = r.pending_ms;
    s->impaired |=
        r.refused ||
        (r.pending_ms &&
         r.pending_ms + (r.answer_ms ? pause_ms(s) : s->timeout_ms) <= now_ms);
    if (!s->round_ms)
        return;
    if (r.pending_ms && r.pending_ms < s->round_ms)
        s->round_ms = r.pending_ms;
    if (!r.pending_ms) {
        s->whole_ms = s->round_ms;
        s->round_ms = 0;
    }
}

void
survey_step(struct survey *s, struct lun *l, uint64_t oldest_ms, bool asked)
{
    uint64_t now_ms = clock_ms();
    uint64_t due = due_ms(s, oldest_ms);

    s->impaired = false;
    if (s->round_ms)
        read_paths(s, l, false, now_ms);
    if (asked && !s->round_ms)
        s->round_ms = due = now_ms;
    if (due && now_ms >= due)
        read_paths(s, l, true, now_ms);
    s->next_ms = due_ms(s, oldest_ms);
    if (s->round_ms)
        s->next_ms =
            now_ms + MIN(FIRST_POLL_MS + now_ms - s->round_ms, pause_ms(s));
}

bool
survey_one_path(const struct survey *s, uint64_t now_ms)
{
    return s->answer_ms && now_ms < s->answer_ms + s->timeout_ms;
}
