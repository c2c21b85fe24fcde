/* SPDX-License-Identifier: BSD-3-Clause */
/* One path: a thread that logs in, serves, probes, fails and tries again.
 *
 *   state     event                          next      action
 *   UNKNOWN   logged in, LUN known           GOOD      requests flow
 *   UNKNOWN   attempt failed or too long     FAILED    try again later
 *   GOOD      session error, probe overdue,  FAILED    RST; what was under way
 *             no command completes, dropped            moves (iscsi_route.c)
 *   FAILED    logged in, LUN known           GOOD      requests flow
 *
 * However a session ends, its socket is closed with a RST (SO_LINGER 0, set
 * as soon as the socket exists), so that the kernel does not go on sending
 * what is queued in it, not even when the process is killed.
 */
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/control/tick.h"
#include "common/log.h"
#include "common/thread.h"
#include "common/timers.h"
#include "lun/disk/kept.h"
#include "lun/disk/quirk.h"
#include "lun/flushes.h"
#include "lun/iscsi/iscsi_pr.h"

/* ---- from other threads ------------------------------------------------- */

void
iscsi_path_wake(struct iscsi_path *p)
{
    eventfd_write(p->fd, 1);
}

void
iscsi_path_drop_locked(struct iscsi_path *p, enum iscsi_drop how,
                       const char *why)
{
    if (!p->nexus || p->dropped[0] != '\0')
        return;
    snprintf(p->dropped, sizeof(p->dropped), "%s", why);
    p->renewing = how == ISCSI_RENEW;
    iscsi_path_wake(p);
}

int
iscsi_path_trouble(struct iscsi_path *p, const char *fmt, ...)
{
    va_list ap;

    if (p->trouble[0] != '\0')
        return -ENOLINK; /* the first cause counts */
    va_start(ap, fmt);
    vsnprintf(p->trouble, sizeof(p->trouble), fmt, ap);
    va_end(ap);
    if (p->trouble[0] == '\0')
        snprintf(p->trouble, sizeof(p->trouble), "unknown error");
    return -ENOLINK;
}

/* ---- the session -------------------------------------------------------- */

/* What TCP knows of the connection. */
struct wire {
    uint64_t silent_ms; /* since anything came in, answers in parts too */
    bool delivers;      /* the target's kernel acknowledges what we send */
};

static struct wire
ask_tcp(const struct iscsi_path *p, uint64_t now_ms)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    int queued;
    struct wire w = {.silent_ms = now_ms - p->heard_ms};

    if (getsockopt(iscsi_get_fd(p->ctx), IPPROTO_TCP, TCP_INFO, &info, &len))
        return w;
    w.silent_ms = MIN(w.silent_ms, info.tcpi_last_data_recv);
    /* Queued bytes of which none is in flight cannot be sent at all. */
    w.delivers = ioctl(iscsi_get_fd(p->ctx), SIOCOUTQ, &queued) == 0 &&
                 (queued == 0 || (info.tcpi_unacked && !info.tcpi_retransmits));
    return w;
}

static void
service(struct iscsi_path *p, int revents)
{
    const char *why = iscsi_receiver_service(p->receiver, revents);

    if (why)
        iscsi_path_trouble(p, "%s", why);
}

int
iscsi_path_poll(struct iscsi_path *p, uint64_t until_ms)
{
    struct pollfd fds[2] = {{.fd = p->fd, .events = POLLIN}};
    eventfd_t count;
    int n;

    fds[1].fd = iscsi_get_fd(p->ctx);
    fds[1].events = (short)iscsi_which_events(p->ctx);
    if (p->fd < 0 && until_ms > clock_ms() + ISCSI_BACKOFF_MIN_MS)
        until_ms = clock_ms() + ISCSI_BACKOFF_MIN_MS; /* to see l->stopping */
    n = poll(fds, 2, clock_left_ms(until_ms, clock_ms()));
    if (n < 0 && errno != EINTR) {
        iscsi_path_trouble(p, "poll: %s", strerror(errno));
    } else if (n > 0) {
        if (fds[0].revents)
            eventfd_read(p->fd, &count);
        if (fds[1].revents)
            service(p, fds[1].revents);
    }
    if (p->lun->stopping)
        iscsi_path_trouble(p, "closed");
    return p->trouble[0] == '\0' ? 0 : -ENOLINK;
}

bool
iscsi_path_delivers(const struct iscsi_path *p)
{
    return ask_tcp(p, clock_ms()).delivers;
}

void
iscsi_path_pinged(struct iscsi_path *p, uint64_t sent_ms)
{
    p->heard_ms = clock_ms();
    p->nop_ms = p->heard_ms - sent_ms;
    iscsi_task_vouch(p, sent_ms);
    if (p->nop_ms >= p->lun->opt->probe_timeout_ms)
        p->busy_until_ms = p->heard_ms + ISCSI_BUSY_MS;
}

static void
nop_answered(struct iscsi_context *ctx, int status, void *data, void *opaque)
{
    struct iscsi_path *p = opaque;

    (void)ctx;
    (void)data;
    if (p->closing || status != SCSI_STATUS_GOOD)
        return;
    iscsi_path_pinged(p, p->nop_sent_ms);
    p->nop_sent_ms = 0;
}

/* A path whose pings are slow gets more time for the next one. */
static uint64_t
nop_timeout_ms(const struct iscsi_path *p)
{
    uint64_t ms = MIN(2 * p->nop_ms, ISCSI_LOGIN_MS);

    return MAX(ms, p->lun->opt->probe_timeout_ms);
}

/* A target that was late with a ping lately is busy, and gets more time as long
 * as it receives what we send.  A lost network is noticed as fast as ever. */
static bool
is_silent(const struct iscsi_path *p, uint64_t now_ms)
{
    uint64_t waited = p->nop_sent_ms ? now_ms - p->nop_sent_ms : 0;
    struct wire w;

    if (waited < nop_timeout_ms(p))
        return false;
    w = ask_tcp(p, now_ms);
    if (w.delivers && now_ms < p->busy_until_ms &&
        w.silent_ms < ISCSI_BUSY_NOP_MS)
        return false;
    return w.silent_ms >= nop_timeout_ms(p);
}

static uint64_t
nop_due_ms(const struct iscsi_path *p)
{
    uint64_t rest_ms = p->lun->opt->probe_interval_ms;

    if (p->next_nop_ms < p->lun->calm_ms)
        return p->next_nop_ms;
    return p->next_nop_ms + (TIMERS_CALM_FACTOR - 1) * rest_ms;
}

/* Sends the next NOP-Out, and sees to it that a silent path fails. */
static void
probe(struct iscsi_path *p, uint64_t now_ms)
{
    const struct lun_options *opt = p->lun->opt;

    if (is_silent(p, now_ms)) {
        iscsi_path_trouble(p, "no answer for %llu ms",
                           (unsigned long long)(now_ms - p->heard_ms));
        return;
    }
    if (p->nop_sent_ms || now_ms < nop_due_ms(p))
        return;
    if (iscsi_nop_out_async(p->ctx, nop_answered, NULL, 0, p) != 0) {
        iscsi_path_trouble(p, "cannot probe: %s", iscsi_get_error(p->ctx));
        return;
    }
    p->nop_sent_ms = now_ms;
    p->next_nop_ms = now_ms + opt->probe_interval_ms;
    if (now_ms >= p->lun->calm_ms)
        p->next_nop_ms = now_ms + tick_left_ms(opt->probe_interval_ms);
}

void
iscsi_path_flush(struct iscsi_path *p)
{
    if (iscsi_which_events(p->ctx) & POLLOUT)
        service(p, POLLOUT);
}

/* ---- serving ------------------------------------------------------------ */

/* What the thread takes over in one go under the lock. */
struct batch {
    struct iscsi_request *start[ISCSI_DEPTH];
    unsigned n;
    struct iscsi_controls controls;
};

/* r is not in the target; an abandoned one need not be carried out. */
static void
pass_on_locked(struct iscsi_path *p, struct iscsi_request *r)
{
    r->moves = false;
    if (r->queue)
        iscsi_route_locked(p->lun, r);
    else
        iscsi_route_finish_locked(p->lun, r, -ECANCELED);
}

/* A request that succeeds here after other paths have failed it shows that the
 * fault was theirs. */
static void
blame_locked(struct iscsi_path *p, const struct iscsi_request *r)
{
    for (size_t i = 0; r->tried >> i != 0; i++)
        if (i != p->index && (r->tried >> i & 1))
            iscsi_route_avoid_locked(&p->lun->paths[i], ISCSI_AVOID_MS);
}

static void
hand_over_locked(struct iscsi_path *p)
{
    struct iscsi_request *r;

    while ((r = TAILQ_FIRST(&p->finished))) {
        TAILQ_REMOVE(&p->finished, r, finished);
        TAILQ_REMOVE(&p->sent, r, link);
        p->nsent--;
        if (r->moves) {
            pass_on_locked(p, r);
            continue;
        }
        if (r->result == -EBADE)
            iscsi_pr_conflict_locked(p);
        if (r->result == 0)
            blame_locked(p, r);
        iscsi_route_finish_locked(p->lun, r, r->result);
    }
}

/* Requests that pause take no room, so they keep no others from the target. */
static bool
has_room(const struct iscsi_path *p, const struct batch *b)
{
    return !p->resting && !p->unsure && !p->abort.waits &&
           p->nsent - p->waiting < ISCSI_DEPTH && b->n < ISCSI_DEPTH;
}

/* A request that has failed here waits for a verification.  If it moved, it
 * could go from path to path for ever. */
static bool
leaves_locked(struct iscsi_path *p, struct iscsi_request *r)
{
    if (!r->queue)
        return true;
    if (p->stalled_ms) {
        r->tried = 0; /* any other path is better than this one */
        return iscsi_route_elsewhere_locked(p->lun, r);
    }
    return p->verifying && r->tries == 0 && iscsi_route_ready_locked(p->lun, r);
}

/* Those whose pause is over, or that need not wait on this path. */
static void
resume_locked(struct iscsi_path *p, struct batch *b, uint64_t now_ms)
{
    struct iscsi_request *r;
    struct iscsi_request *next;

    for (r = TAILQ_FIRST(&p->sent); r && p->waiting > 0; r = next) {
        bool leaves = r->resume_ms != 0 && leaves_locked(p, r);

        next = TAILQ_NEXT(r, link);
        if (!leaves &&
            (r->resume_ms == 0 || r->resume_ms > now_ms || !has_room(p, b)))
            continue;
        p->waiting--;
        r->resume_ms = 0;
        if (!leaves) {
            b->start[b->n++] = r;
            continue;
        }
        TAILQ_REMOVE(&p->sent, r, link);
        p->nsent--;
        pass_on_locked(p, r);
    }
}

static void
evacuate_locked(struct iscsi_path *p)
{
    struct iscsi_request *r;
    struct iscsi_request *next;

    for (r = TAILQ_FIRST(&p->inbox); r; r = next) {
        next = TAILQ_NEXT(r, link);
        if (!leaves_locked(p, r))
            continue;
        TAILQ_REMOVE(&p->inbox, r, link);
        pass_on_locked(p, r);
    }
}

static void
recall_locked(struct iscsi_path *p)
{
    struct iscsi_request *r;

    p->recall = false;
    TAILQ_FOREACH(r, &p->sent, link)
        if (!r->queue && r->task.scsi && lun_op_writes(r->io.op))
            iscsi_task_abort(&r->task, ISCSI_ABORT_ABANDONED);
}

/* Trims and zeroes get half of a path's depth. */
static bool
has_room_for_bulk_locked(const struct iscsi_path *p)
{
    const struct iscsi_request *r;
    unsigned n = 0;

    TAILQ_FOREACH(r, &p->sent, link)
        n += lun_op_is_bulk(r->io.op) && r->resume_ms == 0;
    return n < ISCSI_DEPTH / 2;
}

static void
take_locked(struct iscsi_path *p, struct batch *b)
{
    struct iscsi_request *r;
    struct iscsi_request *next;

    for (r = TAILQ_FIRST(&p->inbox); r && has_room(p, b); r = next) {
        next = TAILQ_NEXT(r, link);
        if (lun_op_is_bulk(r->io.op) && !has_room_for_bulk_locked(p))
            continue;
        TAILQ_REMOVE(&p->inbox, r, link);
        TAILQ_INSERT_TAIL(&p->sent, r, link);
        r->place = ISCSI_SENT;
        p->nsent++;
        b->start[b->n++] = r;
    }
    STAILQ_CONCAT(&b->controls, &p->controls);
    if (p->dropped[0] != '\0')
        iscsi_path_trouble(p, "%s", p->dropped);
}

/* One exchange with the other threads: finished requests go, new ones come. */
static void
exchange(struct iscsi_path *p, uint64_t now_ms)
{
    struct batch b = {.n = 0};
    struct iscsi_control *c;
    enum lun_registration before;
    bool changed, stalled;

    STAILQ_INIT(&b.controls);
    pthread_mutex_lock(&p->lun->lock);
    before = p->lun->registration;
    hand_over_locked(p);
    changed = p->lun->registration != before;
    if (p->strangers != p->lun->strangers) {
        p->strangers = p->lun->strangers;
        iscsi_same_doubt(p);
        iscsi_path_wake(p); /* to ask at once */
    }
    p->info = p->lun->info;
    stalled = iscsi_watch_compare_locked(p, now_ms);
    p->verifying = iscsi_same_first(p, NULL);
    if (p->stalled_ms || p->verifying)
        evacuate_locked(p);
    if (p->recall)
        recall_locked(p);
    resume_locked(p, &b, now_ms);
    take_locked(p, &b);
    pthread_mutex_unlock(&p->lun->lock);
    if (changed)
        lun_changed(p->lun->owner);
    if (p->trouble[0] != '\0') { /* nothing more leaves */
        STAILQ_CONCAT(&p->issued, &b.controls);
        return;
    }
    while ((c = STAILQ_FIRST(&b.controls))) {
        STAILQ_REMOVE_HEAD(&b.controls, link);
        iscsi_control_start(p, c);
    }
    for (unsigned i = 0; i < b.n; i++)
        iscsi_command_start(p, b.start[i]);
    if (stalled)
        iscsi_watch_stalled(p);
}

static uint64_t
next_ms(struct iscsi_path *p)
{
    const struct lun_options *opt = p->lun->opt;
    uint64_t now_ms = clock_ms();
    uint64_t at_ms = nop_due_ms(p);
    uint64_t control_ms = iscsi_control_next_ms(p);

    if (p->nop_sent_ms) {
        at_ms = p->nop_sent_ms + nop_timeout_ms(p);
        if (at_ms <= now_ms) /* overdue, but other answers came in */
            at_ms = now_ms + opt->probe_interval_ms / 4 + 1;
    }
    if (p->watch.quiet_ms && at_ms > now_ms + opt->probe_interval_ms / 4)
        at_ms = now_ms + opt->probe_interval_ms / 4 + 1;
    if ((p->waiting > 0 || p->abort.waits || p->challenged) &&
        at_ms > now_ms + ISCSI_PAUSE_MS)
        at_ms = now_ms + ISCSI_PAUSE_MS;
    return control_ms < at_ms ? control_ms : at_ms;
}

int
iscsi_path_serve(struct iscsi_path *p)
{
    uint64_t now_ms = clock_ms();

    exchange(p, now_ms);
    if (p->trouble[0] != '\0')
        return -ENOLINK;
    iscsi_control_resume(p, now_ms);
    probe(p, now_ms);
    iscsi_watch_tend(p, now_ms);
    iscsi_task_tend(p, now_ms);
    iscsi_path_flush(
        p); /* what was just queued leaves without another poll() */
    return p->trouble[0] == '\0' ? iscsi_path_poll(p, next_ms(p)) : -ENOLINK;
}

static void
serve(struct iscsi_path *p)
{
    p->serving = true;
    while (iscsi_path_serve(p) == 0)
        while (p->trouble[0] == '\0' && p->unsure)
            iscsi_setup_again(p);
    p->serving = false;
}

/* ---- from session to session -------------------------------------------- */

static void
set_state_locked(struct iscsi_path *p, enum lun_path_state state)
{
    if (p->state != state)
        p->since_ms = clock_ms();
    if (p->state == LUN_PATH_GOOD && state == LUN_PATH_FAILED)
        recent_add(&p->failures, 1, p->since_ms);
    p->state = state;
    _Static_assert(sizeof(p->error) == sizeof(p->trouble), "one size");
    if (state == LUN_PATH_FAILED)
        memcpy(p->error, p->trouble, sizeof(p->error));
    else
        p->error[0] = '\0';
}

static void
learn_locked(struct iscsi_lun *l, const struct iscsi_info *info)
{
    struct lun_array a = kept_names(info->inquiry, sizeof(info->inquiry));

    iscsi_setup_adopt_locked(l, info);
    if (l->known)
        return;
    l->known = true;
    l->wrong_id = false;
    iscsi_task_unflushed(l, ISCSI_UNFLUSHED_INHERIT);
    if (l->opt->fence == LUN_FENCE_PR && quirk_is_lio(a.vendor, info->id))
        log_warning("lun %s: " QUIRK_LIO_UNFIT ": " QUIRK_LIO_ADVICE,
                    l->opt->name);
}

static bool
become_good(struct iscsi_path *p, const struct iscsi_info *info)
{
    struct iscsi_lun *l = p->lun;
    struct iscsi_nexus *n = calloc(1, sizeof(*n));
    bool ok;

    if (!n) {
        iscsi_path_trouble(p, "out of memory");
        return false;
    }
    iscsi_task_logged_in(p);
    n->name = p->name;
    TAILQ_INIT(&n->lost);
    SLIST_INIT(&n->ghosts);
    pthread_mutex_lock(&l->lock);
    n->id = ++l->last_nexus;
    ok = iscsi_setup_same_locked(p, info);
    if (ok) {
        p->nexus = n;
        p->written = lun_flushes(l->owner)->written;
        p->login_ms = clock_real_ms();
        learn_locked(l, info);
        p->indirect = info->indirect;
        p->dropped[0] = '\0';
        p->renewing = false;
        set_state_locked(p, LUN_PATH_GOOD);
        iscsi_route_held_locked(l);
        pthread_cond_broadcast(&l->changed);
    }
    pthread_mutex_unlock(&l->lock);
    if (!ok) {
        free(n);
        return false;
    }
    log_info("lun %s: path %s: good%s", l->opt->name, p->portal,
             info->indirect ? ", not optimized" : "");
    lun_changed(l->owner);
    return true;
}

/* Returns true when the next login is to follow at once. */
static bool
become_failed(struct iscsi_path *p)
{
    struct iscsi_lun *l = p->lun;
    enum lun_registration before;
    bool renew;
    bool news;
    bool fenced;
    unsigned good;

    pthread_mutex_lock(&l->lock);
    before = l->registration;
    renew = p->renewing && p->dropped[0] != '\0' && !l->stopping;
    p->renewing = false;
    p->stalled_ms = 0;
    p->dropped[0] = '\0';
    news = !renew &&
           (p->state != LUN_PATH_FAILED || strcmp(p->error, p->trouble) != 0);
    hand_over_locked(p);
    if (!renew)
        set_state_locked(p, LUN_PATH_FAILED);
    iscsi_route_path_lost_locked(p);
    good = iscsi_route_good_locked(l);
    fenced = l->registration != before;
    pthread_cond_broadcast(&l->changed);
    pthread_mutex_unlock(&l->lock);
    iscsi_task_vouch(p, CLOCK_NEVER);
    if (renew)
        log_info("lun %s: path %s: logging in again: %s", l->opt->name,
                 p->portal, p->trouble);
    else if (news && !l->stopping)
        log_warning("lun %s: path %s: failed: %s; %u of %zu paths left",
                    l->opt->name, p->portal, p->trouble, good, l->npaths);
    if (news || fenced)
        lun_changed(l->owner);
    return renew;
}

static void
begin_session(struct iscsi_path *p)
{
    p->trouble[0] = '\0';
    p->waiting = 0;
    p->nop_sent_ms = 0;
    p->proof_ms = 0;
    p->abort = (struct iscsi_aborting){0};
    p->watch = (struct iscsi_watch){0};
    p->attempt_ms = p->heard_ms = p->next_nop_ms = clock_ms();
    iscsi_watch_alert(p->lun, p->attempt_ms);
    TAILQ_INIT(&p->finished);
    TAILQ_INIT(&p->tasks);
    STAILQ_INIT(&p->issued);
}

/* Waits for the next attempt: counted from the start of the last one. */
static void
back_off(struct iscsi_path *p)
{
    struct pollfd pfd = {.fd = p->fd, .events = POLLIN};
    uint64_t until_ms = p->attempt_ms + p->backoff_ms;
    eventfd_t count;

    p->backoff_ms = MIN(2 * p->backoff_ms, ISCSI_BACKOFF_MAX_MS);
    while (!p->lun->stopping && clock_ms() < until_ms) {
        poll(&pfd, 1, clock_left_ms(until_ms, clock_ms()));
        eventfd_read(p->fd, &count);
    }
}

static void *
path_main(void *opaque)
{
    struct iscsi_path *p = opaque;
    struct iscsi_info info;

    p->backoff_ms = ISCSI_BACKOFF_MIN_MS;
    while (!p->lun->stopping) {
        begin_session(p);
        if (iscsi_setup(p, &info) == 0 && become_good(p, &info)) {
            uint64_t real_ms = clock_real_ms(), good_ms = clock_ms();

            serve(p);
            LOCKED(&p->lun->lock,
                   p->served_ms = real_ms + p->heard_ms - good_ms);
            if (p->lun->stopping)
                iscsi_task_unflushed(p->lun, ISCSI_UNFLUSHED_SEEN);
            p->attempt_ms = clock_ms();
            if (p->attempt_ms - good_ms >= ISCSI_BACKOFF_MAX_MS)
                p->backoff_ms = ISCSI_BACKOFF_MIN_MS;
        }
        iscsi_login_end(p);
        iscsi_session_release(p);
        if (!become_failed(p))
            back_off(p);
    }
    return NULL;
}

int
iscsi_path_start(struct iscsi_path *p)
{
    int err;

    p->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (p->fd < 0)
        return -errno;
    /* Without signals: libiscsi's writev() would raise SIGPIPE on a socket that
     * the target has reset. */
    err = thread_start(&p->thread, path_main, p);
    if (err) {
        close(p->fd);
        p->fd = -1;
    }
    return err;
}

void
iscsi_path_stop(struct iscsi_path *p)
{
    iscsi_path_wake(p);
    pthread_join(p->thread, NULL);
    close(p->fd);
    p->fd = -1;
}
