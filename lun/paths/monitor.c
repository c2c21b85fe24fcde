/* SPDX-License-Identifier: BSD-3-Clause */
/* Gathers samples of one LUN, lets verdict.c judge them, tells the owner.
 *
 * Threads: "watch" sends probes, judges and calls the owner; it waits only for
 * probes, and a kick interrupts that.  "check" looks for our registration each
 * second, or less often while all is calm, and may hang in there up to CHECK_TIMEOUT_MS.  Any thread may
 * kick and get.  No callback and no call into lun/ is made under the lock. */
#include "lun/paths/monitor.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/control/watchdog.h"
#include "common/limit.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "common/timers.h"
#include "lun/paths/blame.h"
#include "lun/paths/busy.h"
#include "lun/paths/loss.h"
#include "lun/paths/prober.h"
#include "lun/paths/survey.h"
#include "lun/paths/tester.h"
#include "lun/error.h"

#define CHECK_INTERVAL_MS 1000
#define EPOCH_INTERVAL_MS 100
#define EPOCH_AFTER_MS    5000
#define CHECK_TIMEOUT_MS  500
/* When something happened while the LUN is not usable, a probe goes out
 * before its time, but not sooner after another than this. */
#define SOONEST_PROBE_MS 10
/* Without a path a probe fails at once, with lines in the kernel's log, and
 * tells nothing; but a word of the kernel's alone is not believed for ever. */
#define RARE_PROBE_MS 30000
/* A busy or idle LUN is still probed once in so many intervals, for slow.c. */
#define DEFER_INTERVALS 4
#define CALM_INTERVALS  8 /* the same while all is calm */
/* Peers get this many extra probes at once, and then one in each interval. */
#define EVIDENCE_BURST 6
/* Where paths cannot be read singly, this many probes in a row stand for that. */
#define SAMPLE_PROBES 4

struct monitor {
    /* fixed after monitor_start */
    struct lun *lun;
    struct monitor_options opt;
    pthread_t watch_thread, check_thread;

    /* any thread */
    atomic_bool kicked, stopping, keys_wanted, evidence_wanted, test_wanted;
    _Atomic uint64_t alert_ms; /* all is calm from then on */
    atomic_int path_error;     /* -errno; 0: none since the last judgement */

    /* watch thread only */
    struct prober prober;
    struct monitor_requests requests; /* as of this look */
    uint64_t next_probe_ms;
    struct survey survey;
    struct busy busy;
    struct loss loss, probe_loss;
    struct tester tester;
    uint64_t sample_ms[SAMPLE_PROBES]; /* when those were sent, oldest first */
    struct limit evidence_limit;
    uint64_t gathered_ms;    /* when evidence was last gathered for a peer */
    unsigned paths_before;   /* good ones, before the recent failures */
    uint64_t path_failed_ms; /* when a path was last seen to fail */
    uint64_t proven_ms;      /* when the last probe left that succeeded */
    bool given_up;           /* lun/ was told that the own paths are */
    struct slow slow;
    uint64_t unusable_ms;      /* the last time it was found not to be usable */
    struct monitor_status now; /* what the next judgement begins with */

    pthread_mutex_t lock;
    /* guarded by lock */
    struct monitor_status published;
    struct blame blame;
    bool check_now;
    pthread_cond_t check_wake;
};

/* ---- judging ------------------------------------------------------------- */

/* Some targets execute a session's commands in order, so a probe's time counts
 * only from the end of our own large trim or zero.  0 stays 0. */
static uint64_t
counts_from_ms(const struct monitor *m, uint64_t sent_ms)
{
    bool excused = sent_ms && sent_ms < m->now.lun.bulk_ms &&
                   verdict_usable(&m->now.verdict);

    return excused ? m->now.lun.bulk_ms : sent_ms;
}

/* Only of a device that answers: one that is lost is not slow, nor are those
 * probes that waited for it to come back. */
static void
judge_pace(struct monitor *m)
{
    uint64_t now_ms = clock_ms();
    uint64_t newest = counts_from_ms(m, prober_newest_ms(&m->prober));
    uint64_t pending_us = newest > m->unusable_ms && newest < now_ms
                              ? (now_ms - newest) * 1000
                              : 0;

    if (!verdict_usable(&m->now.verdict)) {
        slow_pause(&m->slow, now_ms);
        m->unusable_ms = now_ms;
        return;
    }
    slow_step(&m->slow, &m->opt.slow, m->requests.took, pending_us, now_ms);
    m->now.recent_us = m->slow.recent_us;
    m->now.usual_us = m->slow.usual_us;
}

/* The default path selector avoids a path on which a request hangs, so probes may
 * never meet it.  A proxy waits until the request is overdue. */
static uint64_t
oldest_command_ms(const struct monitor *m)
{
    uint64_t probe_ms = prober_oldest_ms(&m->prober);
    uint64_t request_ms = m->requests.oldest_ms;

    if (!request_ms)
        return probe_ms;
    if (!m->opt.requests_prove)
        request_ms += m->opt.io_timeout_ms;
    return probe_ms ? MIN(probe_ms, request_ms) : request_ms;
}

/* Has a peer asked for evidence, and may it have some now? */
static bool
evidence_is_due(struct monitor *m)
{
    uint64_t now_ms = clock_ms();
    unsigned withheld;

    if (!atomic_exchange(&m->evidence_wanted, false) ||
        !verdict_usable(&m->now.verdict) ||
        now_ms < m->gathered_ms + SOONEST_PROBE_MS ||
        !limit_allow(&m->evidence_limit, now_ms, &withheld))
        return false;
    m->gathered_ms = now_ms;
    return true;
}

/* NVMe's own multipath has no device for a single path. */
static bool
hides_paths(const struct monitor *m)
{
    struct lun_map map;

    return m->now.lun.paths_known > 1 && !m->now.lun.paths_watched &&
           !lun_get_map(m->lun, &map);
}

/* A link that loses many commands soon makes the paths late, before any one request
 * is old enough to count as lost. */
static void
note_loss(struct monitor *m)
{
    const struct verdict *v = &m->now.verdict;
    uint64_t *ms = m->now.evidence_ms, now_ms = clock_ms();

    if (m->loss.lost || m->probe_loss.lost ||
        (m->loss.overtaken && v->trouble_ms && verdict_usable(v)))
        ms[EVIDENCE_LOSSY] = now_ms;
    ms[EVIDENCE_UNWRITTEN] = m->loss.only_writes ? now_ms : 0;
    ms[EVIDENCE_WROTE] = m->survey.life.writes.prompt_ms;
}

/* was_lost: until this look. */
static void
note_evidence(struct monitor *m, bool was_lost)
{
    uint64_t *ms = m->now.evidence_ms, now_ms = clock_ms();
    unsigned good = m->now.lun.paths_good;

    if (good > m->paths_before ||
        now_ms >= m->path_failed_ms + VERDICT_PATIENCE_MS)
        m->paths_before = good;
    if (good < m->paths_before || m->survey.impaired || m->now.lun.reconnecting)
        ms[EVIDENCE_IMPAIRED] = now_ms;
    if (m->now.verdict.busy)
        ms[EVIDENCE_BUSY] = now_ms;
    if (was_lost)
        ms[EVIDENCE_OUTAGE] = now_ms;
    if (ms[EVIDENCE_PROBED] != m->now.verdict.probed_ms) {
        memmove(m->sample_ms, m->sample_ms + 1,
                sizeof m->sample_ms - sizeof *m->sample_ms);
        ms[EVIDENCE_PROBED] = m->sample_ms[SAMPLE_PROBES - 1] =
            m->now.verdict.probed_ms;
    }
    if (hides_paths(m)) {
        /* Other processes' requests can take each turn of a silent path. */
        ms[EVIDENCE_WHOLE] = MIN(m->sample_ms[0], m->survey.moving_ms);
        m->now.one_path = good > 1 && m->now.verdict.trouble_ms != 0;
    } else {
        ms[EVIDENCE_WHOLE] = m->survey.whole_ms;
        m->now.one_path = survey_one_path(&m->survey, now_ms);
    }
}

static unsigned
grace_ms(struct monitor *m)
{
    struct busy_sample s = {.life = m->survey.life,
                            .oldest_ms = m->requests.oldest_ms,
                            .answered_ms = m->requests.answered_ms};

    for (unsigned i = 0; i <= slow_bucket(1000); i++)
        s.prompt += m->requests.took[i];
    return busy_step(&m->busy, &s, clock_ms());
}

/* A lost probe delays no VM.  It only shows what to expect of the paths. */
static void
find_losses(struct monitor *m, unsigned grace)
{
    const struct lun_status *lun = &m->now.lun;
    uint64_t now_ms = clock_ms();
    struct loss_sample s = {
        .oldest_ms = m->requests.oldest_ms,
        .op = m->requests.oldest_op,
        .life = m->survey.life,
        .backlog = lun->backlog,
        .read_is_late = m->survey.impaired || m->now.probes_stuck > 0,
        .slow_work = lun->flushing || lun->bulk_ms > now_ms,
        .changed_ms = lun->reconnecting ? now_ms : m->path_failed_ms,
        .grace_ms = grace,
    };

    loss_step(&m->loss, &s, now_ms);
    s.oldest_ms = prober_oldest_ms(&m->prober);
    s.op = LUN_READ;
    loss_step(&m->probe_loss, &s, now_ms);
}

/* Judges once; done is a probe that finished, or NULL. */
static bool
judge(struct monitor *m, const struct prober_result *done)
{
    const struct verdict_options opt = {
        .probe_timeout_ms = m->opt.probe_timeout_ms,
        .io_timeout_ms = m->opt.io_timeout_ms,
    };
    const struct lun_status *lun = &m->now.lun;
    struct verdict_sample s = {
        .paths_good = lun->paths_good,
        .paths_known = lun->paths_known,
        .no_disks = lun->no_disks,
        .paths_expected = m->opt.paths_expected ? *m->opt.paths_expected : 0,
        .known = lun->known,
        .wrong_id = lun->wrong_id,
        .probe_done = done != NULL,
        .probe_sent_ms = counts_from_ms(m, prober_oldest_ms(&m->prober)),
        .io_sent_ms = m->requests.oldest_ms,
        .io_done_ms = m->requests.answered_ms,
        .path_answer_ms = m->survey.answer_ms,
        .grace_ms = grace_ms(m),
        .lossy_path = lun->lossy_path,
        .io_path_error = atomic_exchange(&m->path_error, 0) != 0,
    };
    const struct verdict *v = &m->now.verdict;
    enum verdict_state before = v->state;
    enum verdict_loss loss = v->loss;
    bool trouble = v->trouble_ms != 0;

    find_losses(m, s.grace_ms);
    s.io_lost = m->loss.lost;
    if (survey_one_path(&m->survey, clock_ms()))
        s.path_sent_ms = counts_from_ms(m, m->survey.silent_ms);
    if (m->slow.is) {
        s.slow_us = m->slow.began_us;
        s.usual_us = m->slow.before_us;
    }
    if (done) {
        s.probe_error = done->error;
        s.done_sent_ms = done->sent_ms;
    }
    if (!verdict_step(&m->now.verdict, &opt, &s, clock_ms()))
        return trouble != (v->trouble_ms != 0) ||
               (v->state == VERDICT_LOST && loss != v->loss);
    (v->state == VERDICT_GOOD ? log_info : log_warning)(
        "lun %s: verdict %s -> %s: %s", m->opt.name, verdict_state_name(before),
        verdict_state_name(v->state), v->reason);
    return true;
}

/* Without a lossy_path that a fence explains. */
static void
get_lun_status(struct monitor *m, struct lun_status *st)
{
    struct lun_path paths[LUN_PATH_MAX];
    size_t n;

    lun_get_status(m->lun, st);
    if (!st->lossy_path[0])
        return;
    n = lun_get_paths(m->lun, paths, LUN_PATH_MAX);
    SCOPED_LOCK(&m->lock);
    for (size_t i = 0; i < MIN(n, LUN_PATH_MAX); i++)
        if (strcmp(paths[i].name, st->lossy_path) == 0 &&
            blame_path(&m->blame, &paths[i], clock_ms()))
            return;
    st->lossy_path[0] = '\0';
}

/* Not looked at: what changes with each request. */
static bool
lun_differs(const struct lun_status *a, const struct lun_status *b)
{
    return a->known != b->known || a->wrong_id != b->wrong_id ||
           a->no_disks != b->no_disks || a->size != b->size ||
           a->view.cache != b->view.cache || a->readonly != b->readonly ||
           a->paths_good != b->paths_good || a->paths_known != b->paths_known ||
           a->registration != b->registration ||
           a->registration_no != b->registration_no || a->key != b->key ||
           a->orphans != b->orphans || strcmp(a->id, b->id) != 0;
}

/* ---- probing ------------------------------------------------------------- */

/* How long a probe holds back the next one.  It may be stuck in one of several
 * paths, which is about to fail: then another path answers the next one before
 * this one is overdue, and the LUN is not taken for lost.  Nor is it because of one
 * slow command. */
static unsigned
patience_ms(const struct monitor *m)
{
    const struct lun_status *l = &m->now.lun;

    return l->paths_watched && l->paths_good > 1
               ? m->opt.probe_timeout_ms / 2
               : m->opt.probe_timeout_ms - m->opt.probe_timeout_ms / 16;
}

/* A probe goes out at its time, unless one is under way that may still be
 * answered in time. */
static bool
probe_is_due(struct monitor *m, uint64_t now_ms)
{
    uint64_t newest = prober_newest_ms(&m->prober);

    return m->now.lun.known && now_ms >= m->next_probe_ms &&
           (newest == 0 || newest + patience_ms(m) <= now_ms);
}

static bool
is_pathless(const struct lun_status *l)
{
    return l->no_disks || (l->paths_known > 0 && l->paths_good == 0);
}

/* Nothing has changed for long, and no request has used them for an interval. */
static bool
is_calm(const struct monitor *m, uint64_t now_ms)
{
    return m->alert_ms <= now_ms && !m->requests.oldest_ms &&
           m->requests.answered_ms + m->opt.probe_interval_ms <= now_ms;
}

static uint64_t
latest_probe_ms(const struct monitor *m)
{
    uint64_t n = m->alert_ms <= clock_ms() ? CALM_INTERVALS : DEFER_INTERVALS;

    return m->now.probe_ms + n * m->opt.probe_interval_ms;
}

/* Requests that complete quickly prove the paths as well as a probe does.  The
 * probe then waits until they have paused for half an interval, so that a hang
 * is found as early as without this.
 *
 * On a calm LUN the probe waits for the next request, and follows it within an
 * interval.  That request therefore waits no longer either. */
static bool
defer_probe(struct monitor *m, uint64_t now_ms)
{
    unsigned interval_ms = m->opt.probe_interval_ms, half_ms = interval_ms / 2;
    uint64_t done_ms = m->requests.answered_ms, sent_ms = m->requests.oldest_ms;

    if (m->now.verdict.state != VERDICT_GOOD || now_ms >= latest_probe_ms(m))
        return false;
    if (is_calm(m, now_ms) && !prober_oldest_ms(&m->prober)) {
        m->next_probe_ms = now_ms + interval_ms;
        return true;
    }
    if (!m->opt.requests_prove || done_ms + half_ms <= now_ms ||
        (sent_ms && sent_ms + half_ms <= now_ms))
        return false;
    m->next_probe_ms = (done_ms < now_ms ? done_ms : now_ms) + half_ms;
    return true;
}

/* Linux can keep a read on a failed path for minutes, as when its port is
 * starting.  Such a probe says nothing about the remaining paths.  So the newer of
 * two makes room, and the older one counts until a later probe has succeeded,
 * because the whole array may have paused instead.
 *
 * An earlier request may hang there too.  Then the probes stay, so that a failover can
 * rescue it. */
static void
abandon_stranded_probe(struct monitor *m)
{
    uint64_t oldest = prober_oldest_ms(&m->prober);
    uint64_t newest = prober_newest_ms(&m->prober);
    uint64_t request = m->requests.oldest_ms;

    if (!oldest || oldest > m->path_failed_ms ||
        (request && request <= m->path_failed_ms) || is_pathless(&m->now.lun) ||
        clock_ms() < m->path_failed_ms + m->opt.probe_timeout_ms)
        return;
    if (m->proven_ms > m->path_failed_ms)
        prober_abandon(&m->prober, oldest);
    else if (newest != oldest && newest <= m->path_failed_ms)
        prober_abandon(&m->prober, newest);
}

/* A calm peer probes only when it is asked, which is now.  If the array was slow until
 * a moment ago, only an equally new probe shows that this host is no worse off. */
static void
renew_probe(struct monitor *m)
{
    uint64_t newest = prober_newest_ms(&m->prober);

    if (!m->opt.requests_prove || m->now.lun.own_initiator ||
        newest == prober_oldest_ms(&m->prober) ||
        survey_one_path(&m->survey, clock_ms()))
        return;
    prober_abandon(&m->prober, newest);
    m->next_probe_ms = 0;
}

/* hurry: something happened. */
static void
send_probe(struct monitor *m, bool hurry)
{
    uint64_t now_ms = clock_ms(), soon;
    bool pathless = is_pathless(&m->now.lun);
    unsigned pause_ms = m->opt.probe_interval_ms;

    if (pathless && pause_ms < RARE_PROBE_MS)
        pause_ms = RARE_PROBE_MS;
    if (hurry && !pathless && !verdict_usable(&m->now.verdict)) {
        soon = now_ms + SOONEST_PROBE_MS;
        if (soon < m->next_probe_ms)
            m->next_probe_ms = soon;
    }
    if (!probe_is_due(m, now_ms) || defer_probe(m, now_ms))
        return;
    /* -EBUSY: both are stuck; -ENOMEM: the next interval tries again */
    prober_send(&m->prober, m->now.lun.block_size, m->now.lun.size);
    m->now.verdict.pending_ms = counts_from_ms(m, prober_oldest_ms(&m->prober));
    m->next_probe_ms = now_ms + pause_ms;
}

/* ---- the watch thread ---------------------------------------------------- */

static void
earlier(uint64_t *wake_ms, uint64_t then_ms, uint64_t now_ms)
{
    if (then_ms > now_ms && then_ms < *wake_ms)
        *wake_ms = then_ms;
}

/* When time alone may change something: never later than one interval, unless
 * the LUN is calm.  A time that is 0, none, gives one that has long passed. */
static uint64_t
next_wake_ms(struct monitor *m)
{
    uint64_t now_ms = clock_ms();
    uint64_t wake_ms = now_ms + m->opt.probe_interval_ms;
    uint64_t newest = prober_newest_ms(&m->prober);
    uint64_t oldest = prober_oldest_ms(&m->prober);
    uint64_t answer = m->now.verdict.answer_ms;
    uint64_t io_sent = m->requests.oldest_ms;
    uint64_t io_done = m->requests.answered_ms;
    unsigned timeout_ms = m->opt.probe_timeout_ms;

    if (probe_is_due(m, now_ms))
        return 0;
    if (!oldest && is_calm(m, now_ms) && wake_ms < latest_probe_ms(m) &&
        (!m->opt.requests_prove || m->opt.kick_on_request(m->opt.opaque))) {
        wake_ms = latest_probe_ms(m);
        earlier(&wake_ms, m->slow.since_ms + m->opt.slow.window_ms, now_ms);
        return wake_ms;
    }
    earlier(&wake_ms, m->next_probe_ms, now_ms);
    earlier(&wake_ms, m->survey.next_ms, now_ms);
    if (m->now.verdict.state == VERDICT_UNKNOWN)
        earlier(&wake_ms, m->now.verdict.since_ms + m->opt.io_timeout_ms,
                now_ms);
    earlier(&wake_ms, newest + patience_ms(m), now_ms);
    if (oldest) {
        earlier(&wake_ms, oldest + timeout_ms, now_ms);
        earlier(&wake_ms, answer + timeout_ms, now_ms);
        earlier(&wake_ms, io_done + timeout_ms, now_ms);
    }
    earlier(&wake_ms, io_sent + m->opt.io_timeout_ms, now_ms);
    return wake_ms;
}

/* The interrupt of a kick may have ended a look that had begun before it. */
static bool
wait_for_probe(struct monitor *m, struct prober_result *r)
{
    bool look = atomic_load(&m->kicked) || atomic_load(&m->stopping);

    return prober_collect(&m->prober, r, look ? 0 : next_wake_ms(m));
}

static void
publish(struct monitor *m, bool recovered)
{
    m->now.probes_stuck =
        prober_overdue(&m->prober, m->opt.probe_timeout_ms, clock_ms());
    SCOPED_LOCK(&m->lock);
    if (m->published.lun.registration != m->now.lun.registration)
        pthread_cond_signal(&m->check_wake);
    m->published = m->now;
    if (recovered) {
        m->check_now = true;
        pthread_cond_signal(&m->check_wake);
    }
}

/* What a multipath map queues for a path that may never come is wanted back:
 * it is to go another way.  A map that has paths queues nothing, so a stalled
 * array is no reason to change it. */
static void
tell_lun(struct monitor *m)
{
    const struct verdict *v = &m->now.verdict;
    bool lost = v->state == VERDICT_LOST &&
                (v->loss == VERDICT_GONE || m->now.lun.paths_known == 0);

    if (lost == m->given_up)
        return;
    m->given_up = lost;
    lun_fail_queued(m->lun, lost);
}

static void
test_paths(struct monitor *m)
{
    struct tester_need need = {
        .peer_asks = atomic_exchange(&m->test_wanted, false),
        .path_fails = m->now.lun.lossy_path[0] &&
                      LOCKED(&m->lock, m->blame.by_failure),
        .request_ms = m->loss.doubtful ? m->requests.oldest_ms : 0,
    };

    if (!verdict_usable(&m->now.verdict))
        need = (struct tester_need){};
    tester_step(&m->tester, m->lun, &m->survey, &need, m->now.evidence_ms);
    if (need.path_fails)
        LOCKED(&m->lock, blame_note_test(&m->blame, m->tester.faultless_ms));
}

/* done: a probe that finished, or NULL. */
static void
look(struct monitor *m, const struct prober_result *done)
{
    bool was_usable = verdict_usable(&m->now.verdict);
    bool was_lost = m->now.verdict.state == VERDICT_LOST;
    bool kicked = atomic_exchange(&m->kicked, false);
    bool asked = evidence_is_due(m);
    struct lun_status before = m->now.lun;
    struct prober_result r;
    bool differs, news;

    m->requests = m->opt.requests(m->opt.opaque);
    get_lun_status(m, &m->now.lun);
    news = differs = lun_differs(&before, &m->now.lun);
    if (m->now.lun.paths_good < before.paths_good)
        m->path_failed_ms = clock_ms();
    if (!was_usable)
        judge_pace(m); /* before a late answer makes it usable */
    while (done) {
        m->now.probe_ms = clock_ms();
        m->now.probe_us = done->us;
        if (!done->error)
            m->proven_ms = done->sent_ms;
        if (lun_error_class(done->error) == LUN_CLASS_OK &&
            verdict_usable(&m->now.verdict) &&
            done->sent_ms >= m->unusable_ms &&
            done->sent_ms >= m->now.lun.bulk_ms)
            slow_probe(&m->slow, done->us);
        news |= judge(m, done);
        done = prober_collect(&m->prober, &r, 0) ? &r : NULL;
    }
    abandon_stranded_probe(m);
    m->survey.probe_ms = prober_oldest_ms(&m->prober);
    survey_step(&m->survey, m->lun, oldest_command_ms(m), asked);
    judge_pace(m);
    news |= judge(m, NULL);
    tell_lun(m);
    /* A latency that peers compare must be a recent one. */
    if (asked || differs || m->now.verdict.state != VERDICT_GOOD ||
        m->now.verdict.latency_ms >= m->opt.probe_interval_ms)
        m->alert_ms = clock_ms() + TIMERS_CALM_MS;
    if (asked)
        m->next_probe_ms = 0;
    if (was_usable && verdict_is(&m->now.verdict, VERDICT_STALLED))
        renew_probe(m);
    send_probe(m, kicked || differs);
    note_evidence(m, was_lost);
    note_loss(m);
    test_paths(m);
    publish(m, verdict_usable(&m->now.verdict) &&
                   (!was_usable || m->now.lun.paths_good > before.paths_good));
    if (news && m->opt.changed)
        m->opt.changed(m->opt.opaque);
}

static void *
watch(void *arg)
{
    struct monitor *m = arg;
    struct prober_result r;
    struct watchdog_loop w;
    bool done = false;

    watchdog_join(&w, "a path monitor", 0);
    while (!atomic_load(&m->stopping)) {
        watchdog_turn(&w);
        look(m, done ? &r : NULL);
        done = wait_for_probe(m, &r);
    }
    watchdog_leave(&w);
    return NULL;
}

/* ---- the check thread ---------------------------------------------------- */

static bool
worth_checking(const struct monitor_status *st)
{
    return st->lun.registration == LUN_REGISTERED &&
           verdict_usable(&st->verdict);
}

/* When a path returns without the key, the host's I/O pauses until each of its processes
 * has noticed that the key is to be replaced. */
static bool
path_may_return(const struct monitor_status *st)
{
    return worth_checking(st) &&
           (st->verdict.state != VERDICT_GOOD ||
            clock_ms() < st->verdict.since_ms + EPOCH_AFTER_MS);
}

/* Returns holding the lock: at the next check's time, or when stopping. */
static void
wait_for_check_locked(struct monitor *m)
{
    uint64_t began_ms = clock_ms(), until_ms = began_ms + CHECK_INTERVAL_MS;
    unsigned intervals = 1;

    while (!atomic_load(&m->stopping) && !m->check_now) {
        bool often = path_may_return(&m->published);

        wait_cond(&m->check_wake, &m->lock,
                  often ? MIN(until_ms, clock_ms() + EPOCH_INTERVAL_MS)
                        : until_ms);
        if (clock_ms() >= until_ms) {
            if (m->alert_ms > began_ms || m->keys_wanted ||
                intervals++ == TIMERS_CALM_FACTOR)
                break;
            until_ms += CHECK_INTERVAL_MS;
        }
        if (worth_checking(&m->published)) {
            pthread_mutex_unlock(&m->lock);
            lun_check_epoch(m->lun);
            pthread_mutex_lock(&m->lock);
        }
    }
    m->check_now = false;
}

/* Fences compare consecutive readings.  One change of the keys is often followed
 * by others, so those are seen at the full rate. */
static bool
keys_have_changed(struct monitor *m, uint32_t *generation)
{
    uint32_t before = *generation;
    struct lun_keys keys;

    if (!lun_get_keys(m->lun, &keys))
        return false;
    *generation = keys.generation;
    LOCKED(&m->lock, blame_note_keys(&m->blame, &keys, m->published.lun.key));
    return *generation != before;
}

/* A check reads the keys and the reservation, and a kernel device asks a
 * second path after half of the time.  So it needs that of four commands.  It
 * gets that only after a check that was slow, because monitor_stop waits for
 * it. */
static unsigned
check_timeout_ms(unsigned latency_ms, bool late)
{
    return CHECK_TIMEOUT_MS + (late ? 4 * latency_ms : 0);
}

static void *
check(void *arg)
{
    struct monitor *m = arg;
    bool late = false, whole, reserved;
    uint32_t generation = 0;
    uint64_t began_ms;
    unsigned ms;
    int err;

    pthread_mutex_lock(&m->lock);
    for (;;) {
        wait_for_check_locked(m);
        if (atomic_load(&m->stopping))
            break;
        whole = worth_checking(&m->published);
        if (!atomic_exchange(&m->keys_wanted, false) && !whole)
            continue;
        ms = check_timeout_ms(monitor_reserve_ms(&m->published), late);
        pthread_mutex_unlock(&m->lock);
        began_ms = clock_ms();
        err = whole ? lun_check_registration(m->lun, began_ms + ms)
                    : lun_look(m->lun, &reserved, began_ms + ms);
        late = clock_ms() - began_ms >= CHECK_TIMEOUT_MS / 2;
        if (keys_have_changed(m, &generation) || err < 0)
            monitor_stay_alert(m);
        if (err < 0) {
            log_debug("lun %s: looking for our registration: %s", m->opt.name,
                      strerror(-err));
            monitor_kick(m);
        }
        pthread_mutex_lock(&m->lock);
    }
    pthread_mutex_unlock(&m->lock);
    return NULL;
}

void
monitor_read_keys(struct monitor *m)
{
    atomic_store(&m->keys_wanted, true);
}

/* ---- start and stop ------------------------------------------------------ */

static void
stop_watching(struct monitor *m)
{
    pthread_mutex_lock(&m->lock);
    atomic_store(&m->stopping, true);
    pthread_cond_signal(&m->check_wake);
    pthread_mutex_unlock(&m->lock);
    lun_queue_interrupt(m->prober.queue);
    pthread_join(m->watch_thread, NULL);
}

static int
start_threads(struct monitor *m)
{
    int err = thread_start(&m->watch_thread, watch, m);

    if (err < 0 || !m->opt.check_registration)
        return err;
    err = thread_start(&m->check_thread, check, m);
    if (err < 0)
        stop_watching(m);
    return err;
}

/* Everything but the threads; what was not made is empty. */
static void
destroy(struct monitor *m)
{
    lun_queue_destroy(m->prober.queue);
    pthread_mutex_destroy(&m->lock);
    pthread_cond_destroy(&m->check_wake);
    free(m);
}

struct monitor *
monitor_start(struct lun *l, const struct monitor_options *opt)
{
    struct monitor *m = calloc(1, sizeof *m);
    int err;

    if (!m)
        return NULL;
    m->lun = l;
    m->opt = *opt;
    m->survey.timeout_ms = m->busy.timeout_ms = opt->probe_timeout_ms;
    m->loss.timeout_ms = m->probe_loss.timeout_ms = opt->probe_timeout_ms;
    m->loss.io_timeout_ms = m->probe_loss.io_timeout_ms = opt->io_timeout_ms;
    m->tester.name = opt->name;
    m->evidence_limit = (struct limit){.burst = EVIDENCE_BURST,
                                       .every_ms = opt->probe_interval_ms};
    pthread_mutex_init(&m->lock, NULL);
    pthread_cond_init(&m->check_wake, NULL);
    verdict_init(&m->now.verdict, clock_ms());
    slow_init(&m->slow, clock_ms());
    lun_get_status(l, &m->now.lun);
    m->published = m->now;
    m->prober.queue = lun_queue_create(l);
    err = m->prober.queue ? start_threads(m) : -errno;
    if (err < 0) {
        destroy(m);
        errno = -err;
        return NULL;
    }
    return m;
}

void
monitor_stop(struct monitor *m)
{
    if (!m)
        return;
    stop_watching(m);
    if (m->opt.check_registration)
        pthread_join(m->check_thread, NULL);
    destroy(m);
}

/* ---- from outside -------------------------------------------------------- */

/* A kick that is not yet looked at will see this one's cause as well. */
void
monitor_kick(struct monitor *m)
{
    if (!atomic_exchange(&m->kicked, true))
        lun_queue_interrupt(m->prober.queue);
}

void
monitor_gather_evidence(struct monitor *m)
{
    atomic_store(&m->evidence_wanted, true);
    lun_queue_interrupt(m->prober.queue);
}

void
monitor_test_paths(struct monitor *m)
{
    atomic_store(&m->test_wanted, true);
}

void
monitor_stay_alert(struct monitor *m)
{
    uint64_t now_ms = clock_ms();

    if (atomic_exchange(&m->alert_ms, now_ms + TIMERS_CALM_MS) <= now_ms)
        monitor_kick(m);
}

void
monitor_path_error(struct monitor *m, int error)
{
    if (lun_error_class(error) != LUN_CLASS_PATH)
        return;
    atomic_store(&m->path_error, error);
    monitor_kick(m);
}

void
monitor_get(struct monitor *m, struct monitor_status *st)
{
    uint64_t fence_ms = LOCKED(&m->lock, m->blame.fence_ms);

    LOCKED(&m->lock, *st = m->published);
    if (clock_ms() < fence_ms + BLAME_FENCE_MS)
        st->verdict.peer_fence_ms = fence_ms;
    /* Our clock skips a pause, so older evidence would look recent to a peer. */
    for (size_t i = EVIDENCE_PROBED; i <= EVIDENCE_WHOLE; i++)
        if (clock_paused_ms(st->evidence_ms[i]) >= CLOCK_BEAT_MS)
            st->evidence_ms[i] = 0;
    get_lun_status(m, &st->lun);
}
