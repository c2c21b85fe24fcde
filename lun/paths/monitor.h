/* SPDX-License-Identifier: BSD-3-Clause */
/* Watches one LUN: probes it, gathers what is known, keeps the verdict. */
#ifndef DETOUR_HEALTH_MONITOR_H
#define DETOUR_HEALTH_MONITOR_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/link/evidence.h"
#include "lun/paths/slow.h"
#include "lun/paths/verdict.h"
#include "lun/lun.h"

struct monitor;

/* The owner's requests on the local paths. */
struct monitor_requests {
    uint64_t oldest_ms; /* when the oldest one in flight was sent; 0: none */
    enum lun_op oldest_op;
    /* When one was last answered, with anything but a path error.  0: never;
     * then one in flight counts as an answer until it is overdue. */
    uint64_t answered_ms;
    uint64_t took[SLOW_BUCKETS]; /* all answers, by slow_bucket; or zeroes */
};

struct monitor_options {
    const char *name; /* of the LUN, for log lines */
    unsigned probe_interval_ms, probe_timeout_ms, io_timeout_ms;
    /* Fewer probes while requests complete.  Not for a proxy: its probes are
     * what other hosts compare theirs with. */
    bool requests_prove;
    bool check_registration; /* look for our key regularly */
    /* Called from the monitor's thread; must not block. */
    struct monitor_requests (*requests)(void *opaque);
    /* Likewise, and needed with requests_prove: have the next request call
     * monitor_kick.  false: a request is in flight already. */
    bool (*kick_on_request)(void *opaque);
    const atomic_uint *paths_expected; /* see path_count.h; or NULL */
    struct slow_options slow;
    /* The verdict, the registration or the LUN's status changed.  Called
     * from the monitor's thread without locks; must not block. */
    void (*changed)(void *opaque);
    void *opaque;
};

struct monitor_status {
    struct verdict verdict;
    struct lun_status lun;
    uint64_t probe_ms;     /* when the last probe answered; 0: never */
    unsigned probe_us;     /* how long it took */
    unsigned probes_stuck; /* overdue and not come back */
    /* medians of probes: of slow.h's last window, and of its past; 0: none yet
     */
    unsigned recent_us, usual_us;
    bool one_path; /* one path is silent, and another one works */
    uint64_t evidence_ms[EVIDENCE_KINDS];
};

/* monitor_start - watch l until monitor_stop.
 *
 * Tells l (lun_fail_queued) when its own paths are gone, and when they are
 * not any more.
 *
 * One thread that never touches the device itself: probes are reads of one
 * block on a lun_queue of its own, waited for with a deadline.
 * An overdue probe is left under way, since its coming back is news; when
 * there are two of them no new one is sent until one has come back.
 * lun_check_registration runs in a second thread, since it may hang.
 *
 * errors:  NULL and errno
 * owns:    opt is copied; what it points at, and l, must outlive the monitor
 */
struct monitor *monitor_start(struct lun *l, const struct monitor_options *opt);

/* monitor_stop - end the threads and free m; NULL is fine.  Waits at most
 * for the deadline of a lun_check_registration, half a second plus three
 * times the latency of a slow LUN.  No callback
 * runs afterwards. */
void monitor_stop(struct monitor *m);

/* monitor_kick - something happened: judge at once.  For lun_options.notify.
 * threads: any */
void monitor_kick(struct monitor *m);

/* monitor_gather_evidence - a peer has a fault: probe now, and read from each
 * path.  Frequent calls share that work.  Never blocks.  threads: any */
void monitor_gather_evidence(struct monitor *m);

/* monitor_test_paths - a peer loses commands: find out whether this host does, for
 * EVIDENCE_TESTED.  Frequent calls share one test.  Never blocks.  threads: any */
void monitor_test_paths(struct monitor *m);

/* monitor_stay_alert - probe and read the keys at the full rate for
 * TIMERS_CALM_MS, as after any change of the LUN or its keys.  threads: any */
void monitor_stay_alert(struct monitor *m);

/* monitor_path_error - a request came back with a path error (-errno). */
void monitor_path_error(struct monitor *m, int error);

/* monitor_read_keys - have the next check refresh lun_get_keys, even if this
 * process is not registered then.  Never blocks. */
void monitor_read_keys(struct monitor *m);

/* monitor_get - copy what is known; never blocks on the device.
 *
 * st->lun is lun_get_status of this moment, the rest of the last judgement. */
void monitor_get(struct monitor *m, struct monitor_status *st);

/* monitor_reserve_ms - the time to allow for one reservation command.  Many
 * arrays take far longer for those than for a read. */
static inline unsigned
monitor_reserve_ms(const struct monitor_status *st)
{
    unsigned ms = st->lun.keys_ms / 2; /* a reading is two commands */

    if (ms > VERDICT_PATIENCE_MS)
        ms = VERDICT_PATIENCE_MS;
    return ms > st->verdict.latency_ms ? ms : st->verdict.latency_ms;
}

#endif
