/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether an iSCSI disk holds a command that the array has dropped. */
#include "lun/block/watch/evidence.h"

#include <sys/param.h>

#define LATENCY_FACTOR                                                         \
    4                  /* a command may be this much slower than the question */
#define IDLE_SAMPLES 2 /* before the first question */
/* The two counters are not read at once, so one sample proves no end. */
#define MISSED_SAMPLES 4
#define LASTING_JAM_MS 250

void
dropped_follow(struct dropped_disk *d, unsigned port, uint64_t now_ms)
{
    if (port != d->port)
        *d = (struct dropped_disk){.port = port, .login_ms = now_ms};
}

enum dropped_cause
dropped_cause_of_reset(const struct dropped_disk *d, bool given_up,
                       uint64_t now_ms)
{
    return given_up || now_ms < d->login_ms + DROPPED_REQUEST_MS
               ? DROPPED_UNLIKELY
               : DROPPED_ABORT;
}

void
dropped_suspect(struct dropped_disk *d, enum dropped_cause cause,
                uint64_t now_ms)
{
    /* Further resets must not put the closing off until Linux's timeout. */
    uint64_t first_ms = d->cause > DROPPED_UNKNOWN ? d->first_ms : now_ms;

    if (d->port && cause >= d->cause)
        *d = (struct dropped_disk){.port = d->port,
                                   .login_ms = d->login_ms,
                                   .jam_ms = d->jam_ms,
                                   .answers = d->answers,
                                   .cause = cause,
                                   .cause_ms = now_ms,
                                   .first_ms = first_ms,
                                   .passthrough_ms = now_ms,
                                   .has_request = true};
}

void
dropped_answered(struct dropped_disk *d, enum quirk_aborts aborts,
                 uint64_t now_ms)
{
    if (!d->asked_ms)
        return;
    d->answered_ms = now_ms;
    d->aborts = aborts;
    if (aborts != QUIRK_ABORTS_DROPPED)
        d->cause = MIN(d->cause, DROPPED_UNLIKELY);
}

/* The question can be dropped too.  The pauses double, so that a slow array gets
 * few, and has time to answer one. */
static enum dropped_action
ask_if_due(struct dropped_disk *d, const struct dropped_sample *s,
           uint64_t now_ms)
{
    uint64_t due_ms = d->asked_ms
                          ? 2 * d->asked_ms - d->cause_ms + DROPPED_REQUEST_MS
                          : d->cause_ms + IDLE_SAMPLES * DROPPED_SAMPLE_MS;

    if (now_ms < due_ms || (s->given_up && d->cause != DROPPED_ABORT))
        return DROPPED_WAIT;
    d->asked_ms = now_ms;
    d->asked_at = s->load;
    d->answered_ms = d->window_ms = 0;
    return DROPPED_ASK;
}

static bool
has_waited(const struct dropped_disk *d, uint64_t since_ms, unsigned ms,
           uint64_t now_ms)
{
    return now_ms >=
           since_ms + ms + LATENCY_FACTOR * (d->answered_ms - d->asked_ms);
}

/* If a disk always has a request and all of them complete, their times add up to
 * the time that has passed, or more. */
static void
measure_progress(struct dropped_disk *d, const struct dropped_sample *s,
                 uint64_t now_ms)
{
    if (d->window_ms) {
        if (!has_waited(d, d->window_ms, DROPPED_REQUEST_MS, now_ms))
            return;
        d->stuck = s->load.spent_ms - d->spent_ms < (now_ms - d->window_ms) / 2;
        d->works = !d->stuck;
        d->has_request &= d->stuck || s->old_requests;
    }
    d->window_ms = now_ms;
    d->spent_ms = s->load.spent_ms;
}

static void
note_what_has_ended(struct dropped_disk *d, const struct sysfs_load *load,
                    uint64_t now_ms)
{
    d->has_request &= load->requests > 0;
    if (d->passthrough_ms && load->commands > load->requests)
        d->passthrough_ms = now_ms;
    if (now_ms >= d->passthrough_ms + MISSED_SAMPLES * DROPPED_SAMPLE_MS)
        d->passthrough_ms = 0;
    if (load->commands == 0 ||
        (!d->has_request && !d->passthrough_ms && !load->refused) ||
        now_ms >= d->cause_ms + DROPPED_LIMIT_MS)
        d->cause = DROPPED_NO_CAUSE;
}

/* LUNs share the session's tags and window, so a disk can be full below its depth.
 * A question that had left the host would be in flight, or have completed. */
static bool
holds_question_back(const struct dropped_disk *d, const struct sysfs_load *load,
                    uint64_t now_ms)
{
    return d->asked_ms && !d->answered_ms &&
           now_ms >= d->asked_ms + DROPPED_REQUEST_MS &&
           load->answers == d->asked_at.answers &&
           load->commands == d->asked_at.commands;
}

static void
follow_jam(struct dropped_disk *d, const struct sysfs_load *load,
           uint64_t now_ms)
{
    bool stands = load->commands > 0 && load->answers == d->answers;
    bool jammed = stands && (d->jam_ms || load->full || load->refused ||
                             holds_question_back(d, load, now_ms));

    d->answers = load->answers;
    if (!jammed) {
        d->jam_ms = 0;
    } else if (!d->jam_ms) {
        d->jam_ms = now_ms;
        if (!d->answered_ms && load->refused)
            d->asked_ms = 0; /* that question is in the jam */
    }
}

static unsigned
unlikely_patience_ms(const struct dropped_disk *d)
{
    return d->aborts == QUIRK_ABORTS_UNKNOWN ? DROPPED_UNTESTED_MS
                                             : DROPPED_UNLIKELY_MS;
}

static unsigned
jam_patience_ms(const struct dropped_disk *d, const struct dropped_sample *s)
{
    if (d->cause == DROPPED_ABORT)
        return s->load.refused ? DROPPED_REQUEST_MS : DROPPED_FULL_MS;
    /* A busy controller jams a disk too, as while its partner reboots. */
    if (s->load.refused && s->blind && !s->last &&
        d->aborts == QUIRK_ABORTS_DROPPED)
        return 2 * DROPPED_REQUEST_MS;
    if (d->cause == DROPPED_UNKNOWN)
        return DROPPED_LAST_RESORT_MS;
    return MAX(unlikely_patience_ms(d), s->load.refused ? 0 : DROPPED_FULL_MS);
}

static enum dropped_action
step_jammed(struct dropped_disk *d, const struct dropped_sample *s,
            uint64_t now_ms)
{
    if (d->answered_ms &&
        has_waited(d, d->jam_ms, jam_patience_ms(d, s), now_ms))
        return DROPPED_CLOSE_STUCK;
    return d->answered_ms && d->cause != DROPPED_UNKNOWN
               ? DROPPED_WAIT
               : ask_if_due(d, s, now_ms);
}

enum dropped_action
dropped_step(struct dropped_disk *d, const struct dropped_sample *s,
             uint64_t now_ms)
{
    dropped_follow(d, s->port, now_ms);
    follow_jam(d, &s->load, now_ms);
    if (s->hangs_elsewhere)
        d->elsewhere_ms = now_ms;
    if (d->answered_ms)
        measure_progress(d, s, now_ms);
    note_what_has_ended(d, &s->load, now_ms);
    if (!d->cause || d->aborts == QUIRK_ABORTS_ANSWERED)
        return DROPPED_WAIT;
    if (s->paused) {
        d->jam_ms = 0;
        dropped_suspect(d, d->cause, now_ms);
        return DROPPED_WAIT;
    }
    if (d->jam_ms)
        return step_jammed(d, s, now_ms);
    if (d->answered_ms &&
        !has_waited(d, d->answered_ms, DROPPED_REQUEST_MS, now_ms))
        return DROPPED_WAIT;
    if (!d->answered_ms || d->cause == DROPPED_UNKNOWN)
        return ask_if_due(d, s, now_ms);
    if (d->cause == DROPPED_UNLIKELY &&
        !has_waited(d, d->first_ms, unlikely_patience_ms(d), now_ms))
        return DROPPED_WAIT;
    if (d->has_request && d->stuck)
        return DROPPED_CLOSE_STUCK;
    if (d->has_request && s->old_requests &&
        has_waited(d, d->elsewhere_ms, DROPPED_REQUEST_MS, now_ms))
        return DROPPED_CLOSE_BUSY;
    if (d->passthrough_ms == now_ms &&
        has_waited(d, d->answered_ms, DROPPED_PASSTHROUGH_MS, now_ms))
        return DROPPED_CLOSE_FOR_PASSTHROUGH;
    return DROPPED_WAIT;
}

bool
dropped_was_load(const struct dropped_disk *d, const struct sysfs_load *load,
                 uint64_t now_ms)
{
    return d->jam_ms && now_ms >= d->jam_ms + LASTING_JAM_MS &&
           d->cause == DROPPED_UNKNOWN && load->answers != d->answers;
}

bool
dropped_may_hang(const struct dropped_disk *d)
{
    return d->cause && d->has_request && (!d->works || d->jam_ms);
}

bool
dropped_is_likely(const struct dropped_disk *d, uint64_t now_ms)
{
    return d->cause == DROPPED_ABORT &&
           (d->answered_ms || now_ms < d->cause_ms + DROPPED_REQUEST_MS);
}
