/* SPDX-License-Identifier: BSD-3-Clause */
/* The router's beginning and end: its parts, its threads, and what it hands
 * from its predecessor to its successor. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/link/own_writes.h"
#include "common/link/rival.h"
#include "common/log.h"
#include "common/rules.h"
#include "common/thread.h"
#include "common/timers.h"
#include "lun/paths/configured.h"
#include "common/file/slots.h"
#include "plugin/route/router_impl.h"

#define RETRY_MS   500 /* between two rounds of asking everybody */
#define ORPHANS_MS 200 /* for orphans, when everything else has ended */
#define STILL_MS   600 /* for questions about extents, once we hand over */

/* ---- what the parts tell and ask ----------------------------------------- */

static void
lun_news(void *opaque)
{
    struct router *r = opaque;

    SCOPED_LOCK(&r->lock);
    if (r->monitor)
        monitor_kick(r->monitor);
    else
        router_poke_locked(r);
}

static struct monitor_requests
local_requests(void *opaque)
{
    return gate_local_requests(router_gate(opaque));
}

static bool
kick_on_request(void *opaque)
{
    return gate_watch(router_gate(opaque));
}

/* ---- the parts ----------------------------------------------------------- */

static void
ask_rival(void *opaque, unsigned victim, struct rival *rival)
{
    const struct router *r = opaque;

    rival_ask(r->opt.cfg, r->opt.lun, victim, rival);
}

static void
ask_own_writes(void *opaque, struct own_writes *w)
{
    const struct router *r = opaque;

    own_writes_ask(r->opt.cfg, r->opt.lun, w);
}

static struct lun *
start_lun(struct router *r)
{
    struct lun_options opt =
        configured_lun(r->opt.cfg, r->opt.lun, r->opt.client);

    opt.spoiled = r->state.local;
    opt.notify = lun_news;
    opt.ask_rival = ask_rival;
    opt.ask_own_writes = ask_own_writes;
    opt.opaque = r;
    opt.expected_id = recorded_expected(&r->recorded);
    return lun_create(&opt);
}

static struct monitor *
start_monitor(struct router *r)
{
    struct monitor_options opt = configured_monitor(r->opt.lun);

    opt.requests_prove = true;
    opt.requests = local_requests;
    opt.kick_on_request = kick_on_request;
    opt.paths_expected = &r->recorded.paths.expected;
    opt.changed = router_poke;
    opt.opaque = r;
    return monitor_start(r->lun, &opt);
}

/* What the state file says about another LUN than the expected one is void. */
static void
inherit_identity(struct router *r)
{
    struct state *s = &r->state;
    const struct recorded_client client = {
        .name = r->opt.client,
        .id = s->id,
        .in_flight = s->local || s->npeers > 0,
        .device_changed =
            s->device && s->device != slots_sum(r->opt.lun->device),
    };

    recorded_init(&r->recorded, r->opt.cfg, r->opt.lun, &client);
    snprintf(r->want.id, sizeof r->want.id, "%s",
             r->recorded.id[0] ? r->recorded.id : s->id);
    if (s->id[0] && strcmp(s->id, r->want.id) != 0) {
        s->size = s->own_key = 0;
        s->nproofs = 0;
    }
}

/* What the predecessor left: generation, suspects, the LUN's looks. */
static void
inherit(struct router *r)
{
    route_init(&r->route, &r->route_opt,
               rule_kept(RULE_DISK_GENERATION) ? r->state.generation : 0,
               clock_ms());
    router_inherit_suspects(r);
    inherit_identity(r);
    peers_recall(r->peers, &r->state);
    r->want.size = r->state.size;
    r->want.readonly = r->opt.lun->readonly;
    r->want.block_size = r->state.block_size;
    r->protection = (struct protection){
        .found_protected = r->state.found_protected, .peer_ms = clock_ms()};
    /* VMs that stay connected (reload.c) were told, and do not ask again. */
    r->block_size = r->state.block_size;
    r->shown = r->route;
}

static void
set_options(struct router *r)
{
    const struct config_lun *l = r->opt.lun;
    unsigned random = 0;

    if (getrandom(&random, sizeof random, GRND_NONBLOCK) < 0)
        random = (unsigned)getpid();
    r->route_opt = (struct route_options){
        .failback_after_ms = l->timers.failback_after,
        .failback_max_ms = l->timers.failback_max,
        .failback_jitter_ms = random % (l->timers.failback_jitter + 1),
        .settle_ms = l->timers.probe_interval + l->timers.probe_timeout,
        .retry_ms = RETRY_MS,
        .switch_limit = l->switch_limit,
        .probe_interval_ms = l->timers.probe_interval,
        .probe_timeout_ms = l->timers.probe_timeout,
        .queue_limit = l->timers.queue_limit,
        .spread = r->opt.cfg->luns ? (unsigned)(l - r->opt.cfg->luns) : 0,
    };
    r->repeats = (struct limit){.burst = 8, .every_ms = RETRY_MS};
    r->tries = (struct limit){.burst = 6, .every_ms = 10000};
}

/* 0, or -errno and a message. */
static int
start_parts(struct router *r, char *err, size_t errlen)
{
    const struct config *cfg = r->opt.cfg;
    const struct tlsdir_files files = {cfg->ca, cfg->cert, cfg->key, cfg->crl,
                                       cfg};

    r->state_file =
        state_open(cfg->statedir, router_lun_name(r), r->opt.client,
                   clock_ms() + STATE_PATIENCE_MS, &r->state, err, errlen);
    if (!r->state_file)
        return -errno;
    router_publish_writes(r);
    r->tls_dir = tlsdir_create(cfg->rundir, &files);
    if (!r->tls_dir) {
        snprintf(err, errlen,
                 "%s: cannot create a directory for certificates: %m",
                 cfg->rundir);
        return -errno;
    }
    r->peers = peers_create(cfg, r->opt.lun, r->opt.client,
                            tlsdir_path(r->tls_dir), router_poke, r);
    if (!r->peers)
        return -errno;
    r->route_opt.npeers = peers_count(r->peers);
    inherit(r);
    r->lun = start_lun(r);
    if (!r->lun)
        return -errno;
    LOCKED(&r->lock, r->monitor = start_monitor(r));
    if (!r->monitor)
        return -errno;
    r->have_thread = thread_start(&r->thread, router_thread, r) == 0;
    return r->have_thread ? 0 : -EAGAIN;
}

struct router *
router_start(const struct router_options *opt, char *err, size_t errlen)
{
    struct router *r = calloc(1, sizeof *r);
    int e;

    if (!r) {
        snprintf(err, errlen, "lun %s: %m", opt->lun->name);
        return NULL;
    }
    r->opt = *opt;
    r->started_ms = clock_real_ms();
    r->asked_peer = ROUTE_SELF;
    r->session_size = UINT64_MAX;
    pthread_mutex_init(&r->lock, NULL);
    pthread_cond_init(&r->wake, NULL);
    pthread_cond_init(&r->known, NULL);
    gate_init(&r->gate);
    r->gate.emptied = router_poke;
    r->gate.entered = lun_news;
    r->gate.opaque = r;
    set_options(r);
    err[0] = '\0';
    e = start_parts(r, err, errlen);
    if (e < 0) {
        if (!err[0])
            snprintf(err, errlen, "lun %s: cannot start: %s", opt->lun->name,
                     strerror(-e));
        router_stop(r);
        errno = -e;
        return NULL;
    }
    return r;
}

void
router_close(struct router *r)
{
    pthread_mutex_lock(&r->lock);
    if (!r->closing) /* the router's thread reads it without the lock */
        r->closing_ms = clock_ms();
    r->closing = true;
    pthread_cond_broadcast(&r->known);
    pthread_cond_broadcast(&r->wake);
    pthread_mutex_unlock(&r->lock);
    gate_close(&r->gate);
}

/* All that may be under way comes to its end, or is noted. */
static void
wind_up(struct router *r, unsigned (*end_lun)(struct lun *l, uint64_t by_ms))
{
    unsigned orphans = 0;

    /* the LUN has news until it is destroyed */
    monitor_stop(EXCHANGED(&r->lock, r->monitor, NULL));
    if (r->lun)
        orphans = end_lun(r->lun, clock_ms() + ORPHANS_MS);
    if (r->have_thread) { /* what may still be in flight, for the successor */
        router_save_carrier(r, orphans > 0);
        router_publish_writes(r);
    }
    gate_publish(&r->gate, nullptr);
    if (r->have_thread && r->pending.own && !r->state.local &&
        r->state.npeers == 0)
        r->pending.own->since_ms = 0;
    peers_destroy(r->peers);
    pending_close(&r->pending);
    state_close(r->state_file);
    tlsdir_destroy(r->tls_dir);
}

void
router_hand_over(struct router *r)
{
    gate_seal(&r->gate);
    router_close(r);
    if (r->have_thread)
        pthread_join(r->thread, NULL);
    /* Some ask the LUN outside of the route, for extents; if one of them hangs
     * the successor finds what it finds after a kill. */
    if (gate_still(&r->gate, clock_ms() + STILL_MS))
        wind_up(r, lun_close); /* event loops run until the end */
}

void
router_stop(struct router *r)
{
    if (!r)
        return;
    router_close(r);
    if (r->have_thread)
        pthread_join(r->thread, NULL);
    wind_up(r, lun_destroy);
    gate_fini(&r->gate);
    pthread_mutex_destroy(&r->lock);
    pthread_cond_destroy(&r->wake);
    pthread_cond_destroy(&r->known);
    free(r);
}
