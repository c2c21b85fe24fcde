/* SPDX-License-Identifier: BSD-3-Clause */
/* The I/O that suspects.c needs: its state is saved and inherited, suspects are
 * asked whether their writes have ended, or forgotten by confirm-dead. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/rules.h"
#include "plugin/route/router_impl.h"

#define DRAIN_RETRY_MS 1000  /* between two questions to peers */
#define SAVE_RETRY_MS  10000 /* so that status notices a repaired disk */

static struct suspect
describe(const char *name, const struct config_host *host, int peer)
{
    struct suspect who = {.host = host, .peer = peer};

    snprintf(who.name, sizeof who.name, "%s", name);
    return who;
}

struct suspect
router_host(const struct router *r, int peer)
{
    const struct config_host *host =
        peer == ROUTE_SELF ? r->opt.cfg->self : peers_host(r->peers, peer);

    return describe(host->name, host, peer);
}

/* ---- on disk ----------------------------------------------------------- */

/* to: as for router_save_move, or NULL. */
static int
save(struct router *r, bool local, const int *to)
{
    struct state *s = &r->state;
    struct suspect used[3];
    size_t n = 0;
    int e;

    if (local)
        used[n++] = router_host(r, ROUTE_SELF);
    /* While requests are held, writes may still be inside the route. */
    if (!r->route.left)
        used[n++] = router_host(r, r->route.served_by);
    if (to)
        used[n++] = router_host(r, *to);
    s->generation = r->route.generation;
    e = suspects_record(&r->suspects, used, n, s);
    if (e == 0)
        e = router_write_state(r);
    /* After a failure a successor finds either this state or an older one. */
    r->local_on_disk = s->local && (e == 0 || r->local_on_disk);
    /* tried with each peer, again and again */
    if (e < 0 && e != r->save_error)
        log_error("lun %s: cannot save the route's state in %s: %s; failover "
                  "is not possible until the directory is writable again",
                  router_lun_name(r), r->opt.cfg->statedir, strerror(-e));
    r->save_error = e;
    r->save_ms = clock_ms();
    return e;
}

/* Local paths stay on record until a peer serves, so that they can be used
 * again should the disk fail meanwhile. */
int
router_save_move(struct router *r, int to)
{
    return save(r, r->local_on_disk, &to);
}

int
router_save_carrier(struct router *r, bool local)
{
    return save(r, local, NULL);
}

static int
save_now(struct router *r)
{
    return save(r, r->route.left && r->local_on_disk, NULL);
}

static void
inherit(struct router *r, const char *name, bool unfenced)
{
    struct suspect who = describe(name, config_host(r->opt.cfg, name),
                                  peers_find(r->peers, name));

    if (who.peer == ROUTE_SELF && strcmp(name, r->opt.cfg->self->name) != 0)
        who.peer = SUSPECT_STRAY;
    who.unfenced = unfenced;
    suspects_inherit(&r->suspects, &who, r->state.keyless);
    if (suspects_is_unreachable(&r->suspects, &who))
        log_error("lun %s: host %s may hold stale writes and cannot be fenced "
                  "or contacted, so I/O is blocked: configure it as a peer "
                  "again, or power it off, wait ten minutes, and run "
                  "'detourctl confirm-dead %s'",
                  router_lun_name(r), name, name);
    else if (who.peer == SUSPECT_STRAY)
        log_warning("lun %s: host %s may hold stale writes and is no longer a "
                    "peer: it will be fenced",
                    router_lun_name(r), name);
}

void
router_inherit_suspects(struct router *r)
{
    const struct state *s = &r->state;
    const char *self = r->opt.cfg->self->name;

    suspects_init(&r->suspects, r->opt.lun->fence == CONFIG_FENCE_PR);
    if (s->local)
        inherit(r, self, false);
    for (size_t i = 0; i < s->npeers && rule_kept(RULE_DISK_SUSPECTS); i++) {
        /* Until 0.6.0, a file lists this host as a peer if its fence has failed. */
        bool is_self = strcmp(s->peers[i], self) == 0;

        inherit(r, s->peers[i], is_self || (s->unfenced >> i & 1));
    }
}

/* ---- without fences: wait and ask ---------------------------------------- */

void
router_writes_ended(struct router *r, const char *name, uint64_t serial)
{
    const struct suspect *who = suspects_find(&r->suspects, name);
    int peer = peers_find(r->peers, name);
    bool has_ranges =
        peer != ROUTE_SELF || (who && who->peer == ROUTE_SELF && who->unfenced);
    unsigned newer = has_ranges ? gate_clear(&r->gate, peer, serial) : 0;

    LOCKED(&r->lock, suspects_ended(&r->suspects, name, newer));
    save_now(r);
}

static void
hear_answer(struct router *r)
{
    const char *host;
    char why[256];
    int e = r->drain.asked ? session_answer(r->drain.asked, why, sizeof why)
                           : -EINPROGRESS;

    if (e == -EINPROGRESS)
        return;
    session_close(r->drain.asked);
    r->drain.asked = NULL;
    host = peers_host(r->peers, r->drain.peer)->name;
    r->drain.next_ms = clock_ms() + (e < 0 ? DRAIN_RETRY_MS : 0);
    if (e < 0) {
        log_debug("lun %s: cannot confirm that the writes sent to %s have "
                  "completed: %s",
                  router_lun_name(r), host, why);
        return;
    }
    log_info("lun %s: all writes sent to %s have completed", router_lun_name(r),
             host);
    router_writes_ended(r, host, r->drain.serial);
}

/* Under a generation of its own, as if it were a new route; but the old one
 * goes on. */
static void
ask(struct router *r, int peer)
{
    struct peers_request rq = {
        .peer = peer,
        .generation = r->route.generation + 1,
        .id = r->want.id,
        .size = r->want.size,
        .deadline_ms = clock_ms() + r->opt.lun->timers.open_timeout,
        .aside = true,
    };

    r->drain.peer = peer;
    r->drain.serial = gate_serial(&r->gate);
    r->drain.next_ms = clock_ms() + DRAIN_RETRY_MS;
    route_renumber(&r->route, 0);
    if (save_now(r) == 0)
        r->drain.asked = peers_ask(r->peers, &rq);
}

/* The question closes our old session at that peer, so it waits for the last
 * flush there. */
void
router_ask_suspects(struct router *r, const struct route_view *view)
{
    if (r->suspects.fences || r->drain.asked || r->parting ||
        clock_ms() < r->drain.next_ms)
        return;
    for (int i = 1; i <= (int)peers_count(r->peers); i++) {
        int peer = (r->drain.peer + i) % (int)peers_count(r->peers);

        if ((suspects_peers(&r->suspects) & route_bit(peer)) &&
            view->peers[peer].ready && peer != r->route.peer) {
            ask(r, peer);
            return;
        }
    }
}

/* ---- confirm-dead -------------------------------------------------------- */

static void
forget_dead(struct router *r)
{
    char name[STATE_NAME_MAX], by[sizeof r->dead_by];

    LOCKED(&r->lock, strcpy(name, r->dead), strcpy(by, r->dead_by),
           r->dead[0] = '\0');
    if (!name[0])
        return;
    log_warning("lun %s: host %s was confirmed dead by %s: assuming that it "
                "holds no stale writes",
                router_lun_name(r), name, by);
    router_writes_ended(r, name, gate_serial(&r->gate));
}

/* ---- between two moves --------------------------------------------------- */

static void
choose_fencing(struct router *r, const struct route_view *view)
{
    uint64_t carrier = r->route.left ? 0 : route_bit(r->route.served_by);
    struct suspects *s = &r->suspects;
    bool fenced = s->fences;
    struct lun_status st;

    lun_get_status(r->lun, &st);
    LOCKED(&r->lock, suspects_choose(s, st.reservation, view->peers,
                                     r->route_opt.npeers, carrier));
    r->always_fences = suspects_always_fenced(s);
    if (fenced || !s->fences)
        return;
    session_close(r->drain.asked);
    r->drain.asked = NULL;
    /* Only the opening of a route fences, and writes may wait for suspects. */
    if (s->n > 0)
        router_reopen(r, "the LUN is reserved now: fencing abandoned writes");
}

void
router_weigh_own_writes(struct router *r)
{
    struct lun_status st;

    lun_get_status(r->lun, &st);
    r->doubts_local = r->suspects.has_keys && r->opt.lun->path_fence &&
                      !st.own_initiator &&
                      st.reservation != LUN_RESERVATION_DISABLED &&
                      rule_kept(RULE_UNRESERVED);
    LOCKED(&r->lock, suspects_doubt_local(&r->suspects,
                                          r->doubts_local && !st.writes_over));
}

/* Those of the open route do not count: one may have failed just now. */
static void
settle_own_writes(struct router *r)
{
    const char *name = r->opt.cfg->self->name;
    const struct suspect *self = suspects_find(&r->suspects, name);
    uint64_t serial = gate_serial(&r->gate) - !r->route.left;
    struct lun_status st;

    lun_get_status(r->lun, &st);
    if (r->suspects.fences) {
        if (self && self->unfenced && st.writes_over)
            router_writes_ended(r, name, serial);
        return;
    }
    unsigned left = st.writes_over ? gate_clear(&r->gate, ROUTE_SELF, serial)
                                   : gate_settle(&r->gate);

    /* A predecessor's writes have no ranges: the next arrival judges those. */
    if (left == 0 && self && !self->inherited)
        router_writes_ended(r, name, 0);
}

void
router_tend_suspects(struct router *r, const struct route_view *view)
{
    choose_fencing(r, view);
    forget_dead(r);
    if (r->save_error && clock_ms() >= r->save_ms + SAVE_RETRY_MS)
        save_now(r);
    settle_own_writes(r);
    if (!r->suspects.fences)
        hear_answer(r);
}
