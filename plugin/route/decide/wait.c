/* SPDX-License-Identifier: BSD-3-Clause */
/* Why the route waits, and for how long it may: no I/O, no clock, no thread. */
#include <sys/param.h>

#include "plugin/route/decide/route_choice.h"
#include "plugin/route/decide/suspects.h"

#define KEY_GAP_MS 4000 /* between two changes of the LUN's keys */
/* Linux times out a dropped read after 30 s, and several fences take a while. */
#define DROPPED_WAIT_MS 45000
/* A move in vain costs a slow request the time that it has waited, and the fence. */
static constexpr unsigned TRY_MS = 9500;

const struct wait_row wait_table[WAIT_REASONS] = {
    [WAIT_START] = {"start", WAIT_OPTIONAL, "the previous plugin's route",
                    "that route responds"},
    [WAIT_FENCE] = {"fence", WAIT_SAFETY, "the array to abort old writes",
                    "the fence completes or fails"},
    [WAIT_LOST_PATH] = {"lost-path", WAIT_SAFETY,
                        "evidence that a lost path has no write left",
                        "the path logs in, a fence completes, or an NVMe "
                        "controller's quiesce time has passed"},
    [WAIT_RECONNECT] = {"reconnect", WAIT_OPTIONAL,
                        "this host's own iSCSI login or LUN reset",
                        "its sessions work again"},
    [WAIT_PEER_RETRY] = {"peer-retry", WAIT_OPTIONAL,
                         "the peer's Linux to retry a command",
                         "that command completes"},
    [WAIT_MULTIPATH] = {"multipath", WAIT_PLAIN,
                        "Linux to retry on a working path",
                        "Linux times out the path or the command"},
    [WAIT_DROPPED] = {"dropped", WAIT_PLAIN,
                      "Linux to retry, because another host has a fault too",
                      "the commands complete or have had time to"},
    [WAIT_PATH_RETRY] = {"path-retry", WAIT_OPTIONAL,
                         "Linux to give up a silent path",
                         "that path fails or responds"},
    [WAIT_BUSY] = {"busy", WAIT_PLAIN, "a route that is probably only busy",
                   "its commands complete or have had time to"},
    [WAIT_KEY_QUEUE] = {"key-queue", WAIT_OPTIONAL,
                        "the array to register the hosts' keys",
                        "this host has a key, or no key changes any more"},
    [WAIT_RECOVERY] = {"recovery", WAIT_OPTIONAL,
                       "the last route, after an outage of the peers too",
                       "that route works or has had time to log in"},
    [WAIT_SAME_PEER] = {"same-peer", WAIT_OPTIONAL,
                        "a lost peer that is probably healthy",
                        "that peer responds or has had time to"},
    [WAIT_DRAIN] = {"drain", WAIT_OPTIONAL, "the requests in flight",
                    "they complete or are overdue"},
    [WAIT_KEY] = {"key", WAIT_SAFETY, "this host's reservation key",
                  "the key is registered or a peer takes over"},
    [WAIT_OLD_WRITES] =
        {"old-writes", WAIT_SAFETY, "abandoned writes that could not be fenced",
         "they complete, or their host is fenced or confirmed dead"},
    [WAIT_STATE] = {"state-directory", WAIT_SAFETY, "the state directory",
                    "its disk completes a write"},
    [WAIT_ROUTE] = {"route", WAIT_PLAIN, "a route that works",
                    "the paths respond or a better peer accepts"},
};

/* Does the route that is late still have a path that responds promptly?
 * A peer first needs a moment to find out. */
static bool
has_working_path(const struct route *r, const struct scene *s)
{
    const struct route_peer *p;
    uint64_t heard_ms;

    if (r->served_by == ROUTE_SELF)
        return s->view->local_responds;
    p = &s->view->peers[r->served_by];
    heard_ms =
        MAX(p->evidence_ms[EVIDENCE_IMPAIRED], p->evidence_ms[EVIDENCE_PROBED]);
    return p->ready && s->now_ms < MAX(heard_ms, r->fault.noticed_ms) +
                                       s->opt->probe_timeout_ms;
}

bool
route_loses_commands(const struct route *r, const struct scene *s)
{
    return evidence_is_lossy(route_evidence(r, s), s->now_ms) &&
           (r->served_by == ROUTE_SELF || has_working_path(r, s));
}

/* Does another host have all its paths, so that the fault is this route's own?
 * For lost commands, a test of the peers decides that later. */
static bool
is_own_fault(const struct route *r, const struct scene *s)
{
    if (route_loses_commands(r, s) ||
        (r->served_by != ROUTE_SELF && s->view->local_usable))
        return true;
    for (int i = 0; i < (int)s->opt->npeers; i++) {
        const uint64_t *ms = s->view->peers[i].evidence_ms;

        if (i != r->served_by && ms[EVIDENCE_WHOLE] >= r->fault.began_ms &&
            ms[EVIDENCE_IMPAIRED] < r->fault.began_ms)
            return true;
    }
    return false;
}

/* Waiting for Linux once is cheaper than a costly fence.  Waiting again and again
 * is not, so the time of each wait counts, and that of overlapping waits once. */
static void
add_up_waits(struct route *r, const struct scene *s)
{
    struct wait_account *a =
        r->served_by == ROUTE_SELF ? &r->local_waits : &r->peer_waits;
    uint64_t sent_ms = s->now_ms - MIN(s->view->oldest_ms, s->now_ms);

    if (s->now_ms >= a->until_ms + WAIT_FORGET_MS)
        a->total_ms = 0;
    if (r->fault.kind != FAULT_LATE || route_holds(r->phase) ||
        !s->view->fence_costly || !has_working_path(r, s) ||
        !is_own_fault(r, s))
        return;
    a->total_ms += s->now_ms - MAX(sent_ms, a->until_ms);
    a->until_ms = s->now_ms;
}

bool
route_has_waited_enough(const struct route *r, const struct scene *s)
{
    const struct wait_account *a =
        r->served_by == ROUTE_SELF ? &r->local_waits : &r->peer_waits;

    return a->total_ms >= WAIT_BUDGET_MS &&
           s->now_ms < a->until_ms + WAIT_FORGET_MS;
}

/* While no other route could serve, waiting saves nothing.  If that time counted,
 * all hosts would fail over to the first one that recovers from a long outage. */
void
route_spend(struct route *r, const struct scene *s)
{
    uint64_t fault_ms = r->fault.kind ? s->now_ms - r->fault.began_ms : 0;

    add_up_waits(r, s);
    if (r->had_choice)
        r->spent_ms += s->now_ms - r->counted_ms;
    if (!r->left)
        r->spent_ms = MIN(r->spent_ms, MAX(s->view->waited_ms, fault_ms));
    r->had_choice = r->served_by != ROUTE_SELF && s->view->local_usable;
    for (size_t i = 0; i < s->opt->npeers; i++)
        r->had_choice |=
            s->view->peers[i].ready &&
            s->view->peers[i].evidence_ms[EVIDENCE_PROBED] >= r->fault.began_ms;
    /* Otherwise a failback would have no time left for that peer's queue. */
    if (r->served_by != ROUTE_SELF && route_is_busy(r, s))
        r->had_choice = false;
    r->counted_ms = s->now_ms;
}

bool
route_may_wait(const struct route *r, enum wait_reason why)
{
    return wait_table[why].kind != WAIT_OPTIONAL ||
           r->spent_ms < WAIT_BUDGET_MS;
}

uint64_t
route_bar_ms(const struct route *r, const struct scene *s)
{
    if (r->left || r->ordered)
        return 0;
    return r->served_by == ROUTE_SELF ? s->view->local_wait_ms : r->bar_ms;
}

uint64_t
route_victims(const struct route *r, const struct scene *s, int peer)
{
    uint64_t all = suspects_peers(s->view->suspects) |
                   (r->left ? 0 : route_bit(r->served_by));

    return s->view->suspects->fences ? all & ~route_bit(peer) : 0;
}

/* A late peer does not say how many of its paths are silent.  On a kernel device,
 * one late command among others that complete may be a single path's too. */
bool
route_may_be_one_path(const struct route *r, const struct scene *s)
{
    return route_bar_ms(r, s) > 0 &&
           (r->served_by != ROUTE_SELF || s->view->local_one_path ||
            (s->view->local_usable && !s->view->own_initiator));
}

const uint64_t *
route_evidence(const struct route *r, const struct scene *s)
{
    return r->served_by == ROUTE_SELF
               ? s->view->local_evidence_ms
               : s->view->peers[r->served_by].evidence_ms;
}

bool
route_only_writes_hang(const struct route *r, const struct scene *s)
{
    uint64_t said_ms = route_evidence(r, s)[EVIDENCE_UNWRITTEN];

    return r->fault.kind == FAULT_LATE && said_ms &&
           s->now_ms < said_ms + 2 * (uint64_t)s->opt->probe_timeout_ms;
}

/* A costly fence that Linux would make needless also calls for that much proof. */
bool
route_needs_test(const struct route *r, const struct scene *s)
{
    return route_may_be_one_path(r, s) &&
           (route_loses_commands(r, s) ||
            (s->view->fence_costly && has_working_path(r, s)));
}

/* Are there ready peers, and do all of them wait for the array as we do? */
static bool
peers_wait_too(const struct scene *s, uint64_t waited_ms)
{
    bool any = false;

    for (size_t i = 0; i < s->opt->npeers; i++) {
        const struct route_peer *p = &s->view->peers[i];

        if (p->ready && p->lag_ms <= waited_ms / 2)
            return false;
        any |= p->ready;
    }
    return any;
}

static bool
a_suspect_is_ready(const struct scene *s)
{
    for (int i = 0; i < (int)s->opt->npeers; i++)
        if ((suspects_peers(s->view->suspects) & route_bit(i)) &&
            s->view->peers[i].ready)
            return true;
    return false;
}

/* At start our own paths get a little time before a peer is asked.  They get more
 * if the array is only slow and that peer would have to fence this host.  If a
 * predecessor left orphans at a peer, that peer gets the time, because any other
 * route would fence it. */
bool
route_is_starting(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;
    uint64_t age_ms = s->now_ms - r->started_ms;

    if (r->home_ms || r->changes || !route_may_wait(r, WAIT_START))
        return false;
    if (suspects_peers(v->suspects))
        return age_ms < s->opt->settle_ms && !a_suspect_is_ready(s);
    if (v->local_usable)
        return false;
    if (!v->local_lost && age_ms < s->opt->settle_ms)
        return true;
    if (v->suspects->n == 0)
        return false;
    if (v->local_logged_in)
        return age_ms < ROUTE_SETUP_MS || peers_wait_too(s, age_ms);
    return v->local_probe_ms && peers_wait_too(s, v->local_lag_ms);
}

/* A second fence would find the key gone, reset the LUN, and then wait for the
 * same write. */
static bool
abort_runs(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;

    return s->now_ms < r->fencer_ms ||
           (v->local_aborting && s->now_ms < v->key_asked_ms + ROUTE_FENCE_MS);
}

/* A failover would need the same abort.  Linux's NVMe target fails all commands of a
 * host meanwhile, so the probes get time to recover afterwards. */
static bool
peer_aborts_for_us(const struct scene *s)
{
    uint64_t abort_ms = s->view->local_abort_ms;
    unsigned probe_ms = s->opt->probe_interval_ms + s->opt->probe_timeout_ms;

    return abort_ms && s->now_ms < abort_ms + 2 * (uint64_t)probe_ms;
}

/* A longer queue has longer gaps. */
static bool
keys_change(const struct scene *s)
{
    uint64_t asked_ms = s->view->key_asked_ms;
    uint64_t last_ms = MAX(s->view->key_changed_ms, asked_ms);

    return asked_ms && s->now_ms < last_ms + KEY_GAP_MS + (last_ms - asked_ms);
}

/* The proxy limits that time, and needs a moment to say so. */
static bool
peer_is_busy(const struct route *r, const struct scene *s)
{
    const struct route_peer *p = &s->view->peers[r->served_by];
    uint64_t said_ms = p->evidence_ms[EVIDENCE_BUSY];

    return p->ready &&
           (s->now_ms < r->fault.noticed_ms + ROUTE_REFRESH_MS ||
            (said_ms && s->now_ms < said_ms + s->opt->probe_timeout_ms));
}

/* Nothing but the request's age shows a fault.  The host has also passed a test since,
 * unless the array is known to have such requests. */
static bool
seems_only_slow(const struct route *r, const struct scene *s)
{
    const uint64_t *ms = route_evidence(r, s);

    return r->fault.loses && has_working_path(r, s) &&
           !route_only_writes_hang(r, s) &&
           ms[EVIDENCE_IMPAIRED] < r->fault.began_ms &&
           (ms[EVIDENCE_TESTED] >= r->fault.began_ms ||
            chase_expects_slow(&r->chase, s->now_ms));
}

/* A move starts a slow request again, and fences the host that has it.  That is
 * worth one early try from the local paths, unless such requests are expected. */
bool
route_sits_out(const struct route *r, const struct scene *s)
{
    uint64_t late_ms = MAX(s->now_ms - r->fault.began_ms, s->view->waited_ms);
    bool may_try = r->served_by == ROUTE_SELF && late_ms < TRY_MS &&
                   !chase_expects_slow(&r->chase, s->now_ms);

    return seems_only_slow(r, s) && !may_try &&
           s->now_ms < r->fault.noticed_ms + CHASE_LINUX_MS;
}

/* Local paths that show life do not count as late in the first place. */
bool
route_is_busy(const struct route *r, const struct scene *s)
{
    uint64_t patience_ms =
        chase_patience_ms(&r->chase, &r->fault, s->view->waited_ms, s->now_ms);

    if (r->fault.kind != FAULT_LATE)
        return false;
    return s->now_ms < r->fault.noticed_ms + patience_ms ||
           route_sits_out(r, s) ||
           (r->served_by != ROUTE_SELF && peer_is_busy(r, s));
}

/* A peer that has only just regained its access is no better than the host that
 * served last, which may be about to.  But the peer's outage may have been its
 * fence of this host, for another plugin.  If the array keeps dropping connections,
 * the hosts' logins get out of step, so a blocked path counts as recovering. */
static bool
may_recover(const struct route *r, const struct scene *s, int peer)
{
    const struct route_view *v = s->view;
    bool local = r->served_by == ROUTE_SELF;
    /* On NVMe any delay looks like one silent path, also that of a new fault. */
    bool one_path =
        v->local_one_path &&
        (!v->local_nvme || fault_is_shared(&r->fault, &r->outages[peer]));
    bool recovering =
        local ? v->local_usable || one_path : v->peers[r->served_by].recovering;

    if (local && v->local_returning)
        return true;
    return (!local || recovering || !v->peers[peer].fenced_us) &&
           fault_in_grace(&r->fault, &r->outages[peer],
                          recovering || (local && v->local_blocked), s->now_ms);
}

static bool
is_spared(const struct route *r, const struct scene *s, int to)
{
    uint64_t all = route_victims(r, s, to);
    struct spare_move move = {.home = to == ROUTE_SELF,
                              .damped = s->opt->switch_limit > 0};

    if (!move.home) {
        move.heard_ms = s->view->peers[to].heard_ms;
        move.lag_ms = s->view->peers[to].lag_ms;
    }
    for (int i = 0; i < (int)s->opt->npeers; i++)
        move.recovering |= (all & route_bit(i)) && s->view->peers[i].recovering;
    return all && !r->ordered && spare_holds(&r->spare, &move, s->now_ms);
}

/* Without the result of that fence, a dead path would cost a LUN RESET.  The peer is
 * given up if it stays stalled while our own commands complete. */
static bool
awaits_fencer(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;

    return r->fencer != ROUTE_SELF && s->now_ms < r->fencer_ms &&
           (v->local_dead_path || v->local_orphans > 0) &&
           (!v->peers[r->fencer].stalled || !v->local_steady_ms ||
            s->now_ms < v->local_steady_ms + ROUTE_FENCER_MS);
}

bool
route_spares_others(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;

    return v->fence_costly &&
           (v->fence_stalls_all ||
            (v->fence_blocks_lun && route_only_writes_hang(r, s)));
}

bool
route_others_are_late(const struct route *r, const struct scene *s)
{
    for (int i = 0; i < (int)s->opt->npeers; i++) {
        const struct route_peer *p = &s->view->peers[i];

        if (i != r->served_by &&
            (p->stalled ||
             p->evidence_ms[EVIDENCE_IMPAIRED] >= r->fault.began_ms))
            return true;
    }
    return false;
}

/* A fence that drops every host's commands can leave any route silent.  Each failover
 * would then cause the next ones. */
static bool
may_be_dropped(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;

    if (r->served_by == ROUTE_SELF && v->local_failing)
        return false;
    return v->fence_costly && v->fence_stalls_all && !v->can_reconnect &&
           s->now_ms < r->fault.began_ms + DROPPED_WAIT_MS &&
           route_others_are_late(r, s);
}

/* A costly fence is put off within the budget.  Where it would make every host wait
 * as long, Linux gets all the time that it needs. */
static bool
saves_fence(const struct route *r, const struct scene *s)
{
    return route_spares_others(r, s) ||
           (s->view->fence_costly && !route_has_waited_enough(r, s));
}

enum wait_reason
route_wait_for_peer(const struct route *r, const struct scene *s)
{
    enum wait_reason why =
        route_spares_others(r, s) ? WAIT_MULTIPATH : WAIT_PEER_RETRY;

    return saves_fence(r, s) && route_may_wait(r, why) ? why : WAIT_NONE;
}

/* The local paths are not tested, but are known by what they have lost. */
static bool
home_is_no_better(const struct route *r, const struct scene *s)
{
    return route_loses_commands(r, s) &&
           (evidence_is_lossy(s->view->local_evidence_ms, s->now_ms) ||
            route_only_writes_hang(r, s));
}

enum wait_reason
route_wait_for(const struct route *r, const struct scene *s, int to)
{
    const struct route_view *v = s->view;
    bool local = r->served_by == ROUTE_SELF;
    bool new_peer = to != ROUTE_SELF && to != r->served_by && to != r->fencer &&
                    !r->ordered;
    bool avoidable =
        new_peer && !(local && v->suspects->fences &&
                      suspects_obstacle(v->suspects, ROUTE_SELF, 0));
    bool late = to != r->served_by && route_bar_ms(r, s) > 0;
    bool works = has_working_path(r, s);
    /* On a busy array, every peer has a late read now and then. */
    bool test_decides =
        new_peer && v->peers[to].tests && route_loses_commands(r, s);
    bool shared =
        new_peer && !test_decides && route_may_be_one_path(r, s) &&
        v->peers[to].evidence_ms[EVIDENCE_IMPAIRED] >= r->fault.began_ms;
    enum wait_reason retry =
        to == ROUTE_SELF ? route_wait_for_peer(r, s) : WAIT_MULTIPATH;
    bool leaves_to_linux = shared ||
                           (retry == WAIT_MULTIPATH && saves_fence(r, s)) ||
                           (to == ROUTE_SELF && home_is_no_better(r, s));
    const bool applies[WAIT_REASONS] = {
        [WAIT_FENCE] = to == ROUTE_SELF ? awaits_fencer(r, s)
                                        : new_peer && abort_runs(r, s),
        [WAIT_LOST_PATH] = new_peer && local && peer_aborts_for_us(s),
        [WAIT_RECONNECT] = avoidable && local && v->local_reconnects &&
                           (r->phase == ROUTE_LOCAL || !v->local_usable),
        [WAIT_PEER_RETRY] = late && works && retry == WAIT_PEER_RETRY,
        [WAIT_MULTIPATH] = late && works && leaves_to_linux,
        [WAIT_DROPPED] = late && to != ROUTE_SELF && may_be_dropped(r, s),
        [WAIT_PATH_RETRY] = (avoidable && works && r->called_off) || shared,
        [WAIT_BUSY] = late && route_is_busy(r, s),
        [WAIT_KEY_QUEUE] = avoidable && keys_change(s),
        [WAIT_RECOVERY] = avoidable && may_recover(r, s, to),
        [WAIT_SAME_PEER] = is_spared(r, s, to),
        [WAIT_OLD_WRITES] =
            suspects_obstacle(v->suspects, to, v->local_orphans) != NULL,
        [WAIT_STATE] = late && v->unsaved && r->called_off && v->local_usable,
    };

    for (enum wait_reason why = WAIT_NONE; why < WAIT_REASONS; why++)
        if (applies[why] && route_may_wait(r, why))
            return why;
    return WAIT_NONE;
}

static enum wait_reason
wait_of_move(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;

    if (!r->left && !r->leave_clean)
        return WAIT_STATE; /* the move is being recorded */
    if (!r->left)
        return v->held ? WAIT_DRAIN : WAIT_NONE;
    if (r->phase == ROUTE_OPENING)
        return v->suspects->fences && v->suspects->n ? WAIT_FENCE : WAIT_ROUTE;
    if (abort_runs(r, s) ||
        (v->local_registered && route_victims(r, s, ROUTE_SELF)))
        return WAIT_FENCE;
    if (v->local_reconnects && !keys_change(s))
        return WAIT_RECONNECT;
    return keys_change(s) && route_may_wait(r, WAIT_KEY_QUEUE) ? WAIT_KEY_QUEUE
                                                               : WAIT_KEY;
}

enum wait_reason
route_wait(const struct route *r, const struct scene *s)
{
    const struct route_view *v = s->view;
    enum wait_reason first = v->unsaved ? WAIT_STATE : WAIT_ROUTE;

    if (r->phase == ROUTE_OPENING || r->phase == ROUTE_RETURNING)
        return wait_of_move(r, s);
    if (v->local_holds && r->served_by == ROUTE_SELF)
        return WAIT_LOST_PATH;
    if (v->local_usable && v->hung && route_wait_for_peer(r, s))
        return route_wait_for_peer(r, s);
    if (r->phase != ROUTE_QUEUEING && r->fault.kind == FAULT_NONE)
        return v->suspects->n > 0 ? WAIT_OLD_WRITES : WAIT_NONE;
    if (route_is_starting(r, s))
        return WAIT_START;
    if (r->phase == ROUTE_LOCAL && v->local_reconnects)
        return WAIT_RECONNECT;
    if (!route_holds(r->phase) && has_working_path(r, s) &&
        (v->fence_costly || route_loses_commands(r, s)))
        return WAIT_MULTIPATH;
    if (r->fencer != ROUTE_SELF && abort_runs(r, s))
        return WAIT_FENCE;
    for (int to = ROUTE_SELF; to < (int)s->opt->npeers; to++) {
        enum wait_reason why = route_wait_for(r, s, to);

        if (!why && to == ROUTE_SELF && r->left && !v->unsaved)
            why = wait_of_move(r, s); /* between two tries */
        if (why && (to == ROUTE_SELF ? v->local_usable : v->peers[to].ready))
            first = MIN(first, why);
    }
    return first;
}
