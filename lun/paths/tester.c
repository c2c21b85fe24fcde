/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs lun_test_paths when a peer asks for that. */
#include "lun/paths/tester.h"

#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/link/evidence.h"
#include "common/log.h"
#include "lun/error_text.h"

/* No test begins so soon after another one, or after shares_fault. */
#define PAUSE_MS  5000
#define SHARED_MS 60000

/* A fault that all hosts share leaves each with requests that wait for Linux, also
 * after its end.  The first host to be rid of them must not look better. */
static bool
shares_fault(const struct survey *s, uint64_t now_ms)
{
    bool has_sample = now_ms < s->sent_ms + s->timeout_ms;

    if (s->impaired && s->silent_ms && now_ms >= s->silent_ms + LUN_PROMPT_MS)
        return true;
    return has_sample && s->life.writes.flowing_ms &&
           now_ms >= s->life.writes.flowing_ms + 2 * (uint64_t)LUN_PROMPT_MS;
}

static bool
may_pass(const struct survey *s, const uint64_t *evidence_ms, uint64_t now_ms)
{
    return !evidence_is_lossy(evidence_ms, now_ms) && !s->impaired &&
           now_ms < s->life.writes.flowing_ms + LUN_PROMPT_MS;
}

void
tester_step(struct tester *t, struct lun *l, const struct survey *s,
            bool wanted, uint64_t *evidence_ms)
{
    uint64_t now_ms = clock_ms();
    bool start;
    int err;

    if (shares_fault(s, now_ms))
        t->next_ms = now_ms + SHARED_MS;
    start = wanted && !t->began_ms && now_ms >= t->next_ms &&
            may_pass(s, evidence_ms, now_ms);
    if (start)
        t->began_ms = now_ms;
    if (!t->began_ms)
        return;
    err = lun_test_paths(l, start);
    if (err == -EINPROGRESS)
        return;
    log_info("lun %s: a peer loses commands; test of the local paths: %s",
             t->name, err ? lun_error_text(err) : "passed");
    if (!err)
        evidence_ms[EVIDENCE_TESTED] = t->began_ms;
    else if (err == -ETIMEDOUT)
        evidence_ms[EVIDENCE_LOSSY] = now_ms;
    t->began_ms = 0;
    t->next_ms = MAX(t->next_ms, now_ms + PAUSE_MS);
}
