/* SPDX-License-Identifier: BSD-3-Clause */
/* Is the LUN reachable over our own paths?  A pure function of samples and
 * time: no I/O, no clock, no thread. */
#ifndef DETOUR_HEALTH_VERDICT_H
#define DETOUR_HEALTH_VERDICT_H

#include <stdbool.h>
#include <stdint.h>

enum verdict_state {
    VERDICT_UNKNOWN,  /* nothing was heard yet */
    VERDICT_GOOD,     /* every path that is known works */
    VERDICT_DEGRADED, /* it works, over fewer paths than expected */
    VERDICT_SLOW,     /* it works, but takes far longer than lately (slow.h) */
    VERDICT_LOST,     /* no path works */
};

/* Why the state is VERDICT_LOST.  Only VERDICT_GONE is evidence against this
 * host's paths.  The other two may be the array's trouble, which every host
 * has: they justify a failover only to a peer that is better off. */
enum verdict_loss {
    VERDICT_GONE,    /* no path, a path error, or another LUN */
    VERDICT_STALLED, /* no command completes */
    VERDICT_FAILING, /* the target answers every probe with an error */
};

/* The latency is the longest of this many probes, so that one lucky probe does
 * not make a slow array look fast. */
#define VERDICT_PROBES 8
/* Probes in a row with a target failure that make VERDICT_FAILING. */
#define VERDICT_FAILURES 3
/* Linux's timeout for a SCSI command (SD_TIMEOUT in drivers/scsi/sd.h). */
#define VERDICT_PATIENCE_MS 30000

/* Samples come from the monitor; times are on one monotonic clock, in ms. */
struct verdict_sample {
    unsigned paths_good, paths_known; /* 0 known: paths cannot be told */
    unsigned paths_expected;          /* with those that Linux removed, or 0 */
    bool no_disks;                    /* as in struct lun_status */
    bool known;                       /* identity and size have been read */
    bool wrong_id;                    /* it is not the LUN that was expected */
    bool probe_done;        /* a probe finished since the last sample */
    int probe_error;        /* of that probe: 0 or -errno */
    uint64_t done_sent_ms;  /* when that probe left */
    uint64_t probe_sent_ms; /* when the oldest unanswered probe left; 0: none */
    uint64_t io_sent_ms; /* when the oldest unanswered request left; 0: none */
    uint64_t io_done_ms; /* when a request was last answered, with whatever
                            but a path error; 0: never, or not told */
    uint64_t path_answer_ms; /* the latest of lun_read_paths; 0: none */
    uint64_t path_sent_ms;   /* a read that left then hangs on one path only */
    unsigned grace_ms;       /* by busy.h: commands may be late for so long */
    bool io_lost;            /* by loss.h: the oldest request is lost */
    const char *lossy_path;  /* as in struct lun_status; or NULL */
    bool io_path_error;      /* a request came back with a path error */
    /* by slow.h: how long probes take, and what was usual; 0: not slow */
    unsigned slow_us, usual_us;
};

struct verdict_options {
    unsigned probe_timeout_ms;
    unsigned io_timeout_ms;
};

struct verdict {
    enum verdict_state state;
    uint64_t since_ms;  /* of the last change of state */
    uint64_t good_ms;   /* start of the present run of good answers; 0: none.
                          An overdue probe ends a run, whatever the state */
    uint64_t steady_ms; /* the same, but probes may take twice latency_ms */
    uint64_t slow_ms;   /* the last time it was slow; 0: never */
    char reason[160];   /* for people; never empty */
    enum verdict_loss loss; /* valid in VERDICT_LOST */
    unsigned latency_ms;    /* of recent probes */
    unsigned paths_removed; /* expected, and not even known */
    /* For reports only: blame.h's fence_ms, while it explains timeouts; or 0. */
    uint64_t peer_fence_ms;
    bool busy; /* the paths show life, and are not late beyond their grace */

    /* verdict_step's own memory */
    uint64_t bad_ms;     /* the last time a path failed; 0: never */
    bool proven;         /* a probe that was sent after that has succeeded */
    uint64_t answer_ms;  /* the last time a probe was answered; 0: never */
    uint64_t probed_ms;  /* when the newest of those probes was sent */
    uint64_t trouble_ms; /* what verdict_wait_ms counts from; 0: no trouble */
    uint64_t pending_ms; /* when the oldest probe in flight was sent, or 0 */
    unsigned failures;   /* probes in a row with a target failure */
    unsigned took_ms[VERDICT_PROBES], probes; /* a ring, and its next index */
};

/* verdict_init - start with VERDICT_UNKNOWN at now_ms. */
void verdict_init(struct verdict *v, uint64_t now_ms);

/* verdict_step - judge one sample.
 *
 * LOST when paths are known and none is good, or when a probe or a request came
 * back with a path error.  That lasts until a probe that was sent later has
 * succeeded.
 *
 * LOST also while nothing completes: a probe is overdue, and no probe and no
 * request was answered within the same time.  That time is probe_timeout or
 * twice the recent latency, whichever is longer, and any answer ends this
 * state.  A constant latency therefore never makes the paths LOST twice.  Where
 * answers are not told (io_done_ms 0), a request that is not overdue yet counts
 * as one.
 *
 * One path's answer counts too while another is silent.  The paths are then late
 * if a request is overdue, and so is the read of that path.
 *
 * Paths are neither late nor LOST for silence within the sample's grace.
 *
 * They are late while a request is lost, even if every probe passes.
 *
 * DEGRADED when paths are missing, a path loses commands, or a probe takes longer
 * than probe_timeout.
 *
 * SLOW instead of GOOD or DEGRADED when the sample says so; the reason tells
 * what it would be otherwise.
 *
 * UNKNOWN stays for io_timeout at most: paths that are still being opened are
 * not lost.  LOST follows when nothing good was heard by then, or at once
 * when it is another LUN.
 *
 * A probe has succeeded when the device answered it, if only with an error
 * of its own: a medium error or a reservation conflict came over a path.  A
 * target failure (EREMOTEIO) of every test block makes DEGRADED, and
 * VERDICT_FAILING if it lasts for VERDICT_FAILURES probes.
 *
 * returns: true when v->state changed
 */
bool verdict_step(struct verdict *v, const struct verdict_options *opt,
                  const struct verdict_sample *s, uint64_t now_ms);

/* verdict_wait_ms - for how long the paths have been late or failing without
 * being gone; 0: they are not.  Measured against probe_timeout whatever the
 * recent latency, because a peer may be faster. */
uint64_t verdict_wait_ms(const struct verdict *v, uint64_t now_ms);

/* verdict_lag_ms - how long a command may take now: the recent latency, or the
 * age of the oldest probe in flight if that is longer. */
uint64_t verdict_lag_ms(const struct verdict *v, uint64_t now_ms);

/* verdict_is - LOST, for this reason? */
bool verdict_is(const struct verdict *v, enum verdict_loss loss);

/* verdict_usable - GOOD, DEGRADED or SLOW. */
bool verdict_usable(const struct verdict *v);
const char *verdict_state_name(enum verdict_state s);

#endif
