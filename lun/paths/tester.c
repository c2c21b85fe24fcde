/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs lun_test_paths for a peer, or for a late request. */
#include "lun/paths/tester.h"

#include <errno.h>

#include "common/clock.h"
#include "common/link/evidence.h"
#include "common/log.h"
#include "lun/error_text.h"

/* No test begins so soon after another one, after one whose reads were slow or
 * lost, or after shares_fault. */
#define PAUSE_MS  5000
#define FAILED_MS 60000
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

/* returns: nullptr if no test is to begin */
static const char *
reason_to_test(const struct tester *t, const struct survey *s,
               const struct tester_need *need, const uint64_t *evidence_ms,
               uint64_t now_ms)
{
    if (t->why || now_ms < t->next_ms)
        return nullptr;
    if (need->request_ms > t->began_ms &&
        evidence_ms[EVIDENCE_IMPAIRED] < need->request_ms)
        return "a request is late";
    if (need->peer_asks && now_ms >= t->shared_ms &&
        may_pass(s, evidence_ms, now_ms))
        return "a peer loses commands";
    if (need->path_fails && !s->impaired)
        return "a path has failed repeatedly";
    return nullptr;
}

void
tester_step(struct tester *t, struct lun *l, const struct survey *s,
            const struct tester_need *need, uint64_t *evidence_ms)
{
    uint64_t now_ms = clock_ms();
    const char *why;
    int err;

    if (shares_fault(s, now_ms))
        t->shared_ms = now_ms + SHARED_MS;
    why = reason_to_test(t, s, need, evidence_ms, now_ms);
    if (why) {
        t->why = why;
        t->began_ms = now_ms;
    }
    if (!t->why)
        return;
    err = lun_test_paths(l, why != nullptr);
    if (err == -EINPROGRESS)
        return;
    log_info("lun %s: %s; test of the local paths: %s", t->name, t->why,
             err ? lun_error_text(err) : "passed");
    if (!err || err == -EBUSY)
        t->faultless_ms = t->began_ms;
    if (!err)
        evidence_ms[EVIDENCE_TESTED] = t->began_ms;
    else if (err == -ETIMEDOUT)
        evidence_ms[EVIDENCE_LOSSY] = now_ms;
    t->why = nullptr;
    t->next_ms =
        now_ms + (err == -EBUSY || err == -ETIMEDOUT ? FAILED_MS : PAUSE_MS);
}
