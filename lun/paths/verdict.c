/* SPDX-License-Identifier: BSD-3-Clause */
/* The judgement on a LUN's own paths, one sample at a time. */
#include "lun/paths/verdict.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "lun/error.h"
#include "lun/error_text.h"
#include "lun/paths/busy.h"

/* What a sample says, looked at from the worst to the best; the first line
 * that holds decides.  "bad" lines move bad_ms and end the good run.
 *
 *   state    the sample says                               next
 *   any      it is another LUN                       bad   LOST
 *   UNKNOWN  anything bad, younger than io_timeout   bad   UNKNOWN
 *   any      no path left; path error                bad   LOST
 *   any      nothing completes, and no grace               LOST
 *   UNKNOWN  nothing, and io_timeout has passed            LOST
 *   LOST     no good answer to a probe after bad_ms        LOST
 *   UNKNOWN  no good answer yet                            UNKNOWN
 *   any      it takes far longer than usual                SLOW
 *   any      paths missing, or a probe is late             DEGRADED
 *   any      a request is lost, or a path loses commands   DEGRADED
 *   any      the first target failures of probes           DEGRADED
 *   any      else                                          GOOD
 */

static void __attribute__((format(printf, 2, 3)))
say(struct verdict *v, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(v->reason, sizeof v->reason, fmt, ap);
    va_end(ap);
}

void
verdict_init(struct verdict *v, uint64_t now_ms)
{
    memset(v, 0, sizeof *v);
    v->state = VERDICT_UNKNOWN;
    v->since_ms = now_ms;
    say(v, "nothing was heard yet");
}

bool
verdict_usable(const struct verdict *v)
{
    return v->state == VERDICT_GOOD || v->state == VERDICT_DEGRADED ||
           v->state == VERDICT_SLOW;
}

bool
verdict_is(const struct verdict *v, enum verdict_loss loss)
{
    return v->state == VERDICT_LOST && v->loss == loss;
}

const char *
verdict_state_name(enum verdict_state s)
{
    static const char *const names[] = {
        [VERDICT_UNKNOWN] = "unknown",   [VERDICT_GOOD] = "good",
        [VERDICT_DEGRADED] = "degraded", [VERDICT_SLOW] = "slow",
        [VERDICT_LOST] = "lost",
    };

    return s <= VERDICT_LOST ? names[s] : "?";
}

/* Samples are gathered beside the clock, so that a time may be a little later
 * than now. */
static uint64_t
age_ms(uint64_t then_ms, uint64_t now_ms)
{
    return then_ms < now_ms ? now_ms - then_ms : 0;
}

uint64_t
verdict_wait_ms(const struct verdict *v, uint64_t now_ms)
{
    return v->trouble_ms ? MAX(age_ms(v->trouble_ms, now_ms), 1) : 0;
}

uint64_t
verdict_lag_ms(const struct verdict *v, uint64_t now_ms)
{
    return MAX(v->latency_ms,
               v->pending_ms ? age_ms(v->pending_ms, now_ms) : 0);
}

static bool
overdue(uint64_t sent_ms, unsigned timeout_ms, uint64_t now_ms)
{
    return sent_ms != 0 && age_ms(sent_ms, now_ms) >= timeout_ms;
}

static bool
heard_within(uint64_t then_ms, unsigned window_ms, uint64_t now_ms)
{
    return then_ms != 0 && age_ms(then_ms, now_ms) < window_ms;
}

/* A target failure, such as HARDWARE ERROR, may concern this host alone. */
static bool
is_answer(int error)
{
    enum lun_class c = lun_error_class(error);

    return error != -EREMOTEIO &&
           (c == LUN_CLASS_OK || c == LUN_CLASS_LUN || c == LUN_CLASS_FENCED);
}

/* -EAGAIN, "nothing known yet", speaks neither for the device nor against. */
static bool
is_failure(const struct verdict_sample *s)
{
    return s->probe_done && !is_answer(s->probe_error) &&
           !(s->probe_error == -EAGAIN && !s->known);
}

static void
note_answer(struct verdict *v, const struct verdict_sample *s, uint64_t now_ms)
{
    uint64_t took_ms = age_ms(s->done_sent_ms, now_ms);

    v->answer_ms = now_ms;
    v->probed_ms = MAX(v->probed_ms, s->done_sent_ms);
    v->took_ms[v->probes] =
        took_ms < VERDICT_PATIENCE_MS ? (unsigned)took_ms : VERDICT_PATIENCE_MS;
    v->probes = (v->probes + 1) % VERDICT_PROBES;
    v->latency_ms = 0;
    for (size_t i = 0; i < VERDICT_PROBES; i++)
        v->latency_ms = (unsigned)MAX(v->latency_ms, v->took_ms[i]);
}

static uint64_t
last_answer_ms(const struct verdict *v, const struct verdict_sample *s)
{
    return MAX(v->answer_ms, MAX(s->io_done_ms, s->path_answer_ms));
}

/* Has nothing completed for timeout_ms, although a probe is in flight? */
static bool
is_silent(const struct verdict *v, const struct verdict_options *opt,
          const struct verdict_sample *s, unsigned timeout_ms, uint64_t now_ms)
{
    if (!overdue(s->probe_sent_ms, timeout_ms, now_ms) ||
        heard_within(last_answer_ms(v, s), timeout_ms, now_ms))
        return false;
    return s->io_done_ms != 0 || s->io_sent_ms == 0 ||
           overdue(s->io_sent_ms, opt->io_timeout_ms, now_ms);
}

static bool
hangs_on_one_path(const struct verdict_options *opt,
                  const struct verdict_sample *s, uint64_t now_ms)
{
    return overdue(s->path_sent_ms, opt->probe_timeout_ms, now_ms) &&
           overdue(s->io_sent_ms, opt->io_timeout_ms, now_ms);
}

/* While other commands complete, one array port may hang for every host.  The
 * wait then counts from one timeout later, by which time the peers' probes have
 * met that port too.  If the path is known, the peers read each of theirs. */
static uint64_t
late_since_ms(const struct verdict *v, const struct verdict_options *opt,
              const struct verdict_sample *s, uint64_t now_ms)
{
    if (is_silent(v, opt, s, opt->probe_timeout_ms, now_ms))
        return MAX(s->probe_sent_ms, last_answer_ms(v, s));
    if (s->io_lost)
        return s->io_sent_ms;
    if (hangs_on_one_path(opt, s, now_ms))
        return MAX(s->path_sent_ms, s->io_sent_ms);
    if (overdue(s->probe_sent_ms, opt->probe_timeout_ms, now_ms) &&
        overdue(s->io_sent_ms, opt->io_timeout_ms, now_ms))
        return MAX(MAX(s->probe_sent_ms, s->io_sent_ms), s->path_answer_ms) +
               opt->probe_timeout_ms;
    return 0;
}

/* One port that fails commands hits every host, and lets most probes pass. */
static bool
may_be_one_port(struct verdict *v, const struct verdict_sample *s)
{
    if (s->probe_done)
        v->failures = s->probe_error == -EREMOTEIO ? v->failures + 1 : 0;
    return verdict_usable(v) && v->failures > 0 &&
           v->failures < VERDICT_FAILURES;
}

/* Sets the reason and the kind of loss if a path has failed. */
static bool
has_failed(struct verdict *v, const struct verdict_sample *s, uint64_t now_ms)
{
    bool failing = false, excused = may_be_one_port(v, s);

    if (s->wrong_id) {
        say(v, "it is not the LUN that was expected: check the array's LUN "
               "mapping, or set wwid to accept the new LUN");
    } else if (s->no_disks) {
        say(v, "no path left (the multipath device has no disks)");
    } else if (s->paths_known > 0 && s->paths_good == 0) {
        say(v, "no path left (%u known)", s->paths_known);
    } else if (is_failure(s) && !excused) {
        say(v, "a probe failed: %s", lun_error_text(s->probe_error));
        failing = s->probe_error == -EREMOTEIO;
    } else if (s->io_path_error) {
        say(v, "a request failed with a path error");
    } else {
        return false;
    }
    if (!failing)
        v->trouble_ms = 0;
    else if (!verdict_is(v, VERDICT_FAILING))
        v->trouble_ms = now_ms;
    v->loss = failing ? VERDICT_FAILING : VERDICT_GONE;
    return true;
}

static enum verdict_state
judge_paths(struct verdict *v, const struct verdict_options *opt,
            const struct verdict_sample *s, uint64_t now_ms)
{
    bool io_late = overdue(s->io_sent_ms, opt->io_timeout_ms, now_ms);

    if (s->io_lost) {
        v->good_ms = 0;
        say(v, "a request does not complete, although later commands do");
        return VERDICT_DEGRADED;
    }
    if (overdue(s->probe_sent_ms, opt->probe_timeout_ms, now_ms)) {
        v->good_ms = 0;
        say(v, v->busy ? "a probe timed out, but the paths seem only busy"
                       : "a probe timed out, but other commands complete");
        return VERDICT_DEGRADED;
    }
    if (hangs_on_one_path(opt, s, now_ms)) {
        v->good_ms = 0;
        say(v, v->busy
                   ? "a request timed out, but the paths seem only busy"
                   : "one path does not respond, and a request has timed out");
        return VERDICT_DEGRADED;
    }
    if (v->failures > 0) {
        v->good_ms = 0;
        say(v, "a probe got a target failure");
        return VERDICT_DEGRADED;
    }
    if (v->good_ms == 0 && v->latency_ms >= opt->probe_timeout_ms) {
        say(v, "probes take up to %u ms", v->latency_ms);
        return VERDICT_DEGRADED;
    }
    if (v->paths_removed > 0) {
        say(v, "%u of %u paths work, and the kernel no longer lists %u",
            s->paths_good, s->paths_expected, v->paths_removed);
        return VERDICT_DEGRADED;
    }
    if (s->paths_good < s->paths_known) {
        say(v, "%u of %u paths work", s->paths_good, s->paths_known);
        return VERDICT_DEGRADED;
    }
    if (io_late)
        say(v, "a request is slow, but probes complete");
    else if (s->paths_known == 1)
        say(v, "the only path works");
    else if (s->paths_known > 0)
        say(v, "all %u paths work", s->paths_known);
    else
        say(v, "probes complete");
    return VERDICT_GOOD;
}

static enum verdict_state
judge_usable(struct verdict *v, const struct verdict_options *opt,
             const struct verdict_sample *s, uint64_t now_ms)
{
    enum verdict_state state = judge_paths(v, opt, s, now_ms);
    char paths[sizeof v->reason];

    if (s->lossy_path && s->lossy_path[0]) {
        say(v, "commands fail or time out on path %s, although its link is up",
            s->lossy_path);
        state = VERDICT_DEGRADED;
    }
    if (s->slow_us == 0)
        return state;
    v->slow_ms = now_ms;
    memcpy(paths, v->reason, sizeof paths);
    say(v, "probes take %u ms, and took %.1f ms lately; %.80s",
        s->slow_us / 1000, s->usual_us / 1000.0, paths);
    return VERDICT_SLOW;
}

static unsigned
patience_of(const struct verdict *v, const struct verdict_options *opt)
{
    return MAX(opt->probe_timeout_ms, 2 * v->latency_ms);
}

/* Only an answer revives lost paths.  Linux also holds probes back once it has
 * dropped a silent connection. */
static bool
is_busy(const struct verdict *v, const struct verdict_options *opt,
        const struct verdict_sample *s, uint64_t now_ms)
{
    unsigned most_ms = s->grace_ms + opt->probe_timeout_ms;

    if (s->io_lost)
        return false;
    /* trouble_ms starts again with each read that a path loses.  Only a full
     * queue explains a request that is much older. */
    if (v->trouble_ms && s->grace_ms < BUSY_MOST_MS &&
        overdue(s->io_sent_ms, most_ms, now_ms))
        return false;
    if (v->state == VERDICT_LOST &&
        is_silent(v, opt, s, opt->probe_timeout_ms, now_ms))
        return false;
    return s->grace_ms && !overdue(v->trouble_ms, s->grace_ms, now_ms);
}

static enum verdict_state
judge(struct verdict *v, const struct verdict_options *opt,
      const struct verdict_sample *s, uint64_t now_ms)
{
    bool grace = v->state == VERDICT_UNKNOWN &&
                 age_ms(v->since_ms, now_ms) < opt->io_timeout_ms;
    bool answered = s->known && s->probe_done && is_answer(s->probe_error);
    unsigned patience_ms = patience_of(v, opt);

    v->paths_removed = s->paths_known > 0 && s->paths_expected > s->paths_known
                           ? s->paths_expected - s->paths_known
                           : 0;
    v->busy = false;
    v->pending_ms = s->probe_sent_ms;
    if (answered)
        note_answer(v, s, now_ms);
    if (has_failed(v, s, now_ms)) {
        v->bad_ms = now_ms;
        v->good_ms = 0;
        v->proven = false;
        return grace && !s->wrong_id ? VERDICT_UNKNOWN : VERDICT_LOST;
    }
    if (answered && s->done_sent_ms > v->bad_ms) {
        v->proven = true;
        if (overdue(s->done_sent_ms, opt->probe_timeout_ms, now_ms))
            v->good_ms = 0;
        else if (v->good_ms == 0)
            v->good_ms = now_ms;
    }
    if (!v->proven) {
        if (v->state != VERDICT_UNKNOWN || grace)
            return v->state;
        say(v, "the device has not responded yet");
        return VERDICT_LOST;
    }
    v->trouble_ms = late_since_ms(v, opt, s, now_ms);
    v->busy = is_busy(v, opt, s, now_ms);
    if (v->busy)
        v->trouble_ms = 0;
    if (v->busy || !is_silent(v, opt, s, patience_ms, now_ms))
        return judge_usable(v, opt, s, now_ms);
    v->good_ms = 0;
    v->loss = VERDICT_STALLED;
    say(v, "a probe timed out and no other command completes");
    return VERDICT_LOST;
}

bool
verdict_step(struct verdict *v, const struct verdict_options *opt,
             const struct verdict_sample *s, uint64_t now_ms)
{
    enum verdict_state next = judge(v, opt, s, now_ms);

    if (next == VERDICT_LOST || next == VERDICT_UNKNOWN || v->failures > 0 ||
        overdue(s->probe_sent_ms, patience_of(v, opt), now_ms))
        v->steady_ms = 0;
    else if (v->steady_ms == 0)
        v->steady_ms = now_ms;
    if (next == v->state)
        return false;
    v->state = next;
    v->since_ms = now_ms;
    return true;
}
