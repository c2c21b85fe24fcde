/* SPDX-License-Identifier: BSD-3-Clause */
/* One LUN as this host shares it with peers: its state and its keeper.
 *
 * Threads: the keeper (one for each share) steps the serving state and does
 * what it says; the monitor's and the LUN's threads kick it; connections come
 * through share_open.c; the control socket's thread reads and drains.
 */
#include "proxy/share/share.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/link/own_writes.h"
#include "common/link/rival.h"
#include "common/log.h"
#include "common/rules.h"
#include "common/thread.h"
#include "common/timers.h"
#include "lun/flushes.h"
#include "lun/paths/configured.h"
#include "lun/keys/boot_mark.h"
#include "lun/keys/key.h"
#include "proxy/share/share_impl.h"

/* The first call of lun_register.  Short, so that the process can end in time;
 * but with too little time for a LUN RESET, which ends when the array's disks
 * have done what they had to, each call would send another one. */
#define REGISTER_MS 500
/* How often a LUN that could not be opened is tried again. */
#define OPEN_AGAIN_MS 30000
/* A start that still waits reports that again within this time. */
#define BLOCKED_MS 30000

/* ---- what others tell -------------------------------------------------- */

static void
kick(void *opaque)
{
    struct share *s = opaque;

    SCOPED_LOCK(&s->lock);
    s->kicked = true;
    pthread_cond_broadcast(&s->changed);
}

static void
lun_news(void *opaque)
{
    struct share *s = opaque;

    pthread_mutex_lock(&s->monitor_lock);
    if (s->monitor)
        monitor_kick(s->monitor);
    pthread_mutex_unlock(&s->monitor_lock);
    kick(s);
}

static struct monitor_requests
requests(void *opaque)
{
    struct share *s = opaque;
    struct session_counts n = LOCKED(&s->lock, session_sweep(&s->sessions));

    return (struct monitor_requests){.oldest_ms = n.oldest_ms,
                                     .oldest_op = n.oldest_op,
                                     .answered_ms = n.answered_ms};
}

void
share_path_error(void *share, int error)
{
    struct share *s = share;

    /* a member's connection calls this, so the monitor is there */
    monitor_path_error(s->monitor, error);
}

/* ---- the LUN ------------------------------------------------------------ */

static int
start_monitor(struct share *s)
{
    struct monitor_options opt = configured_monitor(s->config);
    struct monitor *m;

    opt.requests = requests;
    opt.paths_expected = &s->recorded.paths.expected;
    opt.changed = kick;
    opt.opaque = s;
    m = monitor_start(s->lun, &opt);
    SCOPED_LOCK(&s->monitor_lock);
    s->monitor = m;
    return m ? 0 : -errno;
}

static void
ask_rival(void *opaque, unsigned victim, struct rival *r)
{
    const struct share *s = opaque;

    rival_ask(s->hosts, s->config, victim, r);
}

static void
ask_own_writes(void *opaque, struct own_writes *w)
{
    const struct share *s = opaque;

    own_writes_ask(s->hosts, s->config, w);
}

static int
open_parts(struct share *s)
{
    struct lun_options opt = configured_lun(s->hosts, s->config, "proxy");

    recorded_init(&s->recorded, s->hosts, s->config, NULL);
    opt.expected_id = recorded_expected(&s->recorded);
    opt.spoiled = s->marked;
    opt.heir = true;
    opt.notify = lun_news;
    opt.ask_rival = ask_rival;
    opt.ask_own_writes = ask_own_writes;
    opt.opaque = s;
    s->lun = lun_create(&opt);
    return s->lun ? start_monitor(s) : -errno;
}

static void
close_lun(struct share *s, uint64_t deadline_ms)
{
    unsigned lost;

    monitor_stop(EXCHANGED(&s->monitor_lock, s->monitor, NULL));
    lost = lun_destroy(s->lun, deadline_ms);
    s->lun = NULL;
    if (lost > 0)
        log_warning("lun %s: %u writes never completed", s->config->name, lost);
}

static int
open_lun(struct share *s)
{
    int rc = open_parts(s);

    if (rc) {
        log_error("lun %s: cannot be opened: %s", s->config->name,
                  strerror(-rc));
        close_lun(s, 0);
        s->open_again_ms = clock_ms() + OPEN_AGAIN_MS;
    }
    SCOPED_LOCK(&s->lock);
    s->open = !rc;
    if (rc)
        snprintf(s->closed, sizeof s->closed, "cannot be opened: %s",
                 strerror(-rc));
    return rc;
}

bool
share_find_key_locked(struct share *s, struct lun_keys *k, unsigned most_ms)
{
    if (!s->open || s->config->fence != CONFIG_FENCE_PR ||
        !lun_get_keys(s->lun, k) || clock_ms() > k->asked_ms + most_ms)
        return false;
    for (size_t i = 0; i < k->n; i++)
        if (s->key && k->keys[i] == s->key)
            return true;
    s->key = key_newest(k->keys, k->n, s->hosts->cluster_number,
                        s->hosts->self->number);
    s->key_ms = k->answered_ms;
    return true;
}

static void
mark_path(const struct share *s, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/proxy-%s.sessions", s->hosts->rundir,
             s->config->name);
}

void
share_mark_locked(struct share *s)
{
    bool busy = s->sessions.sessions != NULL;
    struct lun_status st;
    char path[PATH_MAX];

    if (busy == s->marked || !s->serve.settled)
        return;
    lun_get_status(s->lun, &st);
    if (!busy && st.spoiled)
        return;
    s->marked = busy;
    mark_path(s, path);
    if ((busy ? mknod(path, S_IFREG | 0600, 0) : unlink(path)) < 0 && busy)
        log_warning("cannot create %s: %s", path, strerror(errno));
}

/* ---- the keeper -------------------------------------------------------- */

/* Gives the lock up for a moment: the monitor has one of its own. */
static void
look_locked(struct share *s, struct monitor_status *seen,
            struct serve_sample *w)
{
    struct session_counts n;
    struct lun_status st;
    struct lun_keys k;

    if (!s->open) {
        *w = (struct serve_sample){.why = s->closed, .drain = s->drain};
        return;
    }
    pthread_mutex_unlock(&s->lock);
    monitor_get(s->monitor, seen);
    /* fresher than the monitor's copy: a registration of a moment ago */
    lun_get_status(s->lun, &st);
    recorded_update(&s->recorded, &st);
    pthread_mutex_lock(&s->lock);
    n = session_sweep(&s->sessions);
    share_mark_locked(s);
    s->slow = seen->verdict.state == VERDICT_SLOW;
    s->stalled = verdict_is(&seen->verdict, VERDICT_STALLED);
    s->pathless = !verdict_usable(&seen->verdict) && !st.wrong_id;
    s->latency_ms = monitor_reserve_ms(seen);
    share_left_tend_locked(s, &st);
    share_fence_follow_locked(
        s, share_find_key_locked(s, &k, SHARE_CALM_KEY_MS) ? &k : NULL);
    /* Only the reservation keeps a host without a key from writing.  detourctl gone
     * relies on a recent reading to know that it has not registered since. */
    if (s->keyless || n.members > 0)
        monitor_stay_alert(s->monitor);
    *w = (struct serve_sample){
        .usable = verdict_usable(&seen->verdict) && st.known && !st.wrong_id,
        .stalled =
            s->stalled && !st.wrong_id &&
            verdict_wait_ms(&seen->verdict, clock_ms()) < VERDICT_PATIENCE_MS,
        .why = st.wrong_id ? "the device is another LUN" : seen->verdict.reason,
        .drain = s->drain && !s->fencing, /* a fence needs the registration */
        .arbiter = s->config->fence == CONFIG_FENCE_PR,
        .gentle = (config_lun_is_kernel(s->config) || n.pending == 0) &&
                  rule_kept(RULE_CLOSE),
        .registration = st.registration,
        .registration_no = st.registration_no,
        .members = n.members,
        .pending = n.pending,
        .register_done = s->register_done,
        .register_error = s->register_error,
    };
}

/* A state that is tried again and again is told once. */
static void
tell_locked(struct share *s)
{
    char text[sizeof s->told];

    if (s->serve.state == SERVE_REGISTERING)
        return;
    snprintf(text, sizeof text, "%s (%s)", serve_state_name(s->serve.state),
             s->serve.reason);
    if (strcmp(text, s->told) == 0)
        return;
    strcpy(s->told, text);
    log_info("lun %s: %s", s->config->name, text);
}

static void
register_locked(struct share *s)
{
    unsigned most_ms = s->config->timers.open_timeout;
    unsigned ms = clock_patience_ms(REGISTER_MS, s->late, most_ms) +
                  TIMERS_FENCE_COMMANDS * s->latency_ms;
    int rc;

    pthread_mutex_unlock(&s->lock);
    rc = lun_register(s->lun, clock_ms() + ms);
    s->late = rc == -ETIMEDOUT ? s->late + 1 : 0;
    pthread_mutex_lock(&s->lock);
    s->register_done = true;
    s->register_error = rc;
    s->kicked = true;
}

static void
carry_out_locked(struct share *s, unsigned actions)
{
    if (actions & SERVE_CHANGED) {
        tell_locked(s);
        pthread_cond_broadcast(&s->changed);
    }
    if (actions & SERVE_CUT && rule_kept(RULE_CLOSE))
        session_order_all(&s->sessions, SESSION_ABANDON);
    if (actions & SERVE_WIND_DOWN)
        session_order_all(&s->sessions, SESSION_DRAIN);
    if (actions & SERVE_RESUME)
        session_order_all(&s->sessions, SESSION_RUN);
    if (actions & SERVE_RELEASE) {
        pthread_mutex_unlock(&s->lock);
        lun_release(s->lun);
        pthread_mutex_lock(&s->lock);
    }
    if (actions & SERVE_REGISTER)
        register_locked(s);
}

static void *
keep(void *arg)
{
    struct share *s = arg;

    pthread_mutex_lock(&s->lock);
    while (!s->stop) {
        struct monitor_status seen;
        struct serve_sample w;
        unsigned actions;

        if (!s->open && clock_ms() >= s->open_again_ms) {
            pthread_mutex_unlock(&s->lock);
            open_lun(s);
            pthread_mutex_lock(&s->lock);
        }
        share_carried_follow_locked(s);
        share_left_follow_locked(s);
        s->kicked = false;
        look_locked(s, &seen, &w);
        s->register_done = false;
        actions = serve_step(&s->serve, &w, clock_ms());
        carry_out_locked(s, actions);
        if (!s->kicked && !actions)
            wait_cond(&s->changed, &s->lock,
                      serve_due_ms(&s->serve, clock_ms()));
    }
    while (s->fencing || s->behind.asking) /* both have deadlines */
        wait_cond(&s->changed, &s->lock, CLOCK_NEVER);
    pthread_mutex_unlock(&s->lock);
    close_lun(s, s->close_by_ms);
    return NULL;
}

/* ---- beginning and end ------------------------------------------------- */

struct share *
share_create(const struct config *c, const struct config_lun *l)
{
    struct share *s = calloc(1, sizeof *s);
    char mark[PATH_MAX];
    int rc;

    if (!s)
        return NULL;
    s->config = l;
    s->hosts = c;
    s->left_ms = clock_ms();
    mark_path(s, mark);
    /* An emptied run directory no longer shows the sessions of a killed proxy. */
    if (share_carried_init(s) &&
        boot_mark_is_set(c->statedir, l->name, "proxy"))
        (void)mknod(mark, S_IFREG | 0600, 0);
    s->marked = access(mark, F_OK) == 0;
    pthread_mutex_init(&s->lock, NULL);
    pthread_mutex_init(&s->monitor_lock, NULL);
    pthread_cond_init(&s->changed, NULL);
    serve_init(&s->serve, clock_ms());
    rc = open_lun(s);
    if (rc != -EINVAL) /* else it is the configuration that is wrong */
        rc = thread_start(&s->keeper, keep, s);
    s->keeping = !rc;
    if (rc) {
        log_error("lun %s: cannot be served: %s", l->name, strerror(-rc));
        share_destroy(s);
        errno = -rc;
        return NULL;
    }
    return s;
}

void
share_stop(struct share *s, uint64_t deadline_ms)
{
    SCOPED_LOCK(&s->lock);
    s->stop = true;
    s->close_by_ms = deadline_ms;
    pthread_cond_broadcast(&s->changed);
}

void
share_destroy(struct share *s)
{
    if (!s)
        return;
    if (s->keeping)
        pthread_join(s->keeper, NULL);
    else
        close_lun(s, 0);
    session_table_fini(&s->sessions);
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->monitor_lock);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

/* ---- for others -------------------------------------------------------- */

const struct config_lun *
share_config(const struct share *s)
{
    return s->config;
}

struct lun *
share_lun(struct share *s)
{
    return s->lun;
}

bool
share_hangs(struct share *s)
{
    struct monitor_status seen;
    struct lun_status st;

    if (!LOCKED(&s->lock, s->open) || !config_lun_is_kernel(s->config))
        return false;
    monitor_get(s->monitor, &seen);
    lun_get_status(s->lun, &st);
    return st.orphans + st.orphan_reads > 0 ||
           (st.inflight > 0 && !verdict_usable(&seen.verdict));
}

bool
share_is_flushing(struct share *s)
{
    SCOPED_LOCK(&s->lock);
    return s->open && !s->stalled && flushes_in_flight(lun_flushes(s->lun));
}

void
share_drain(struct share *s, bool on)
{
    SCOPED_LOCK(&s->lock);
    s->drain = on;
    s->kicked = true;
    pthread_cond_broadcast(&s->changed);
}

void
share_note_start(struct share *s, const char *blocked)
{
    SCOPED_LOCK(&s->lock);
    snprintf(s->blocked, sizeof s->blocked, "%s", blocked);
    s->blocked_ms = clock_ms();
}

void
share_get_status(struct share *s, struct share_status *st)
{
    pthread_mutex_lock(&s->lock);
    st->open = s->open;
    st->serve = s->serve;
    if (s->stalled && s->serve.state == SERVE_SERVING) {
        /* For a peer that looks for a route it is not serving. */
        st->serve.state = SERVE_WAITING;
        snprintf(st->serve.reason, sizeof st->serve.reason,
                 "no command completes; open sessions are kept");
    }
    st->drain = s->drain;
    st->keyless = s->keyless;
    st->inherited = s->marked && !s->serve.settled;
    st->idle_ms =
        session_sweep(&s->sessions).members ? 0 : clock_ms() - s->left_ms;
    memcpy(st->stopped_plugin, s->behind.plugin, sizeof st->stopped_plugin);
    snprintf(st->blocked, sizeof st->blocked, "%s",
             clock_ms() < s->blocked_ms + BLOCKED_MS ? s->blocked : "");
    st->fences = s->fences;
    st->fences_failed = s->fences_failed;
    pthread_mutex_unlock(&s->lock);
    st->rebooted = !st->serve.settled && s->config->fence == CONFIG_FENCE_PR &&
                   boot_mark_any_old(s->hosts->statedir, s->config->name);
    if (st->open)
        monitor_get(s->monitor, &st->monitor);
}

void
share_each_session(struct share *s,
                   void (*f)(void *opaque, const struct session *x),
                   void *opaque)
{
    SCOPED_LOCK(&s->lock);
    for (const struct session *x = s->sessions.sessions; x; x = x->next)
        f(opaque, x);
}

void
share_each_work(struct share *s,
                void (*f)(void *opaque, const struct session_client *c,
                          const struct session_work *w),
                void *opaque)
{
    SCOPED_LOCK(&s->lock);
    session_each_work(&s->sessions, f, opaque);
}
