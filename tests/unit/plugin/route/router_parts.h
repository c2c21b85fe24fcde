/* SPDX-License-Identifier: BSD-3-Clause */
/* A router for tests of how it performs the route's decisions.
 *
 * All of plugin/route is real.  What lies outside it is played: the LUN and its
 * monitor, the connections to peers, and the disk. */
#ifndef DETOUR_TESTS_ROUTER_PARTS_H
#define DETOUR_TESTS_ROUTER_PARTS_H

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/clock.h"
#include "common/link/tlsdir.h"
#include "lun/paths/monitor.h"
#include "lun/paths/report.h"
#include "common/link/export.h"
#include "common/link/link.h"
#include "lun/backend.h"
#include "lun/flushes.h"
#include "lun/keys/key.h"
#include "plugin/route/router.h"
#include "common/file/state.h"
#define PATIENCE_MS 10000
#include "tests/unit/eventually.h"
#include "tests/unit/plugin/route/gate/gate_enter.h"

void __wrap_lun_queue_interrupt(struct lun_queue *q); /* in gate_enter.h */

#define GIB (UINT64_C(1) << 30)

#define NBD_FLAG_READ_ONLY 2

static char *addresses[] = {(char *)"127.0.0.1"};
#define HOST(n, no)                                                            \
    {                                                                          \
        .name = (char *)(n), .number = (no), .addresses = addresses,           \
        .naddresses = 1                                                        \
    }
/* Half way round is the first peer. */
static struct config_host hosts[] = {HOST("a", 1), HOST("c", 3), HOST("b", 2),
                                     HOST("d", 4)};
static const struct config_host *members[] = {hosts, hosts + 1, hosts + 2};
#define PEERS 2 /* b and c; d is a host that has nothing to do with the LUN */

/* A request for a session, as the peer gets it. */
struct go {
    int peer;
    struct export_name name;
};

/* What the parts do and have been told; guarded by lock. */
static struct {
    pthread_mutex_t lock;
    struct state on_disk;
    int save_result;
    unsigned saves;
    bool local_save_hangs; /* of a state without peers, until it is cleared */
    struct state saved_at_open; /* what was on disk when a peer was asked */
    bool local_usable, local_slow;
    bool parks, parked; /* the router, at its next look at the monitor */
    uint64_t probe_ms; /* when one last succeeded */
    unsigned probe_latency_ms;
    struct lun_status lun;
    int register_result;
    bool register_hangs;
    unsigned registers, fenced, releases;
    const char *refusal;    /* with open_result; or NULL */
    unsigned fence_news[3]; /* by enum lun_fence_news */
    unsigned takes_ms;      /* registering, and fencing */
    bool ready[PEERS];
    bool peers_readonly;
    int open_result;
    bool cannot_fence;  /* an abort has failed, on NVMe */
    uint32_t own_epoch; /* of our key; 0: the keys are not known */
    uint64_t newest;    /* generation that the peer has seen of us */
    unsigned views;     /* times the router looked at the LUN and its peers */
    unsigned links[PEERS];
    uint64_t peer_size;
    bool answers[PEERS];
    enum route_reservation says[PEERS]; /* of those that are ready */
    bool is_asked_aside[PEERS]; /* a GO there is not expected to be a route's */
    struct go drained;          /* the last such one */
    unsigned drains;            /* times somebody was asked aside */
    bool drain_answered;
    int drain_result;
    struct go asked;
    bool open_hangs; /* until it is taken back */
    unsigned opens, closes;
    bool session_broken;
    bool silent;      /* no connection is answered, and a request waits */
    int flush_result; /* of the session */
    bool flush_hangs; /* until the session is broken */
    struct link_call *hanging;
    struct flushes flushes;
    unsigned complaints; /* lines of log_error */
    struct monitor_options monitor;
} t = {.lock = PTHREAD_MUTEX_INITIALIZER};

#define LOCKED(statement)                                                      \
    do {                                                                       \
        pthread_mutex_lock(&t.lock);                                           \
        statement;                                                             \
        pthread_mutex_unlock(&t.lock);                                         \
    } while (0)

/* ---- the disk ----------------------------------------------------------- */

struct state_file *__wrap_state_open(const char *dir, const char *lun,
                                     const char *client, uint64_t deadline_ms,
                                     struct state *s, char *err, size_t errlen);
int __wrap_state_save(struct state_file *f, const struct state *s);
void __wrap_log_error(const char *fmt, ...)
    __attribute__((format(printf, 1, 2)));
void __wrap_state_close(struct state_file *f);
struct tlsdir *__wrap_tlsdir_create(const char *rundir,
                                    const struct tlsdir_files *f);
const char *__wrap_tlsdir_path(const struct tlsdir *d);
void __wrap_tlsdir_destroy(struct tlsdir *d);
bool __wrap_tlsdir_mend(struct tlsdir *d);

struct state_file *
__wrap_state_open(const char *dir, const char *lun, const char *client,
                  uint64_t deadline_ms, struct state *s, char *err,
                  size_t errlen)
{
    (void)deadline_ms;
    (void)dir;
    (void)lun;
    (void)client;
    (void)err;
    (void)errlen;
    *s = t.on_disk;
    return (struct state_file *)(void *)&t;
}

int
__wrap_state_save(struct state_file *f, const struct state *s)
{
    bool hangs = s->npeers == 0;
    int r;

    (void)f;
    LOCKED(t.saves++; r = t.save_result; if (r == 0) t.on_disk = *s;
           hangs &= t.local_save_hangs);
    while (hangs) {
        usleep(1000);
        LOCKED(hangs = t.local_save_hangs);
    }
    return r;
}

/* All that the router calls an error here is that nothing can be saved, or a
 * host that nobody can fence. */
void
__wrap_log_error(const char *fmt, ...)
{
    (void)fmt;
    LOCKED(t.complaints++);
}

void
__wrap_state_close(struct state_file *f)
{
    (void)f;
}

struct tlsdir *
__wrap_tlsdir_create(const char *rundir, const struct tlsdir_files *f)
{
    (void)rundir;
    (void)f;
    return (struct tlsdir *)(void *)&t;
}

bool
__wrap_tlsdir_mend(struct tlsdir *d)
{
    (void)d;
    return true;
}

const char *
__wrap_tlsdir_path(const struct tlsdir *d)
{
    (void)d;
    return "";
}

void
__wrap_tlsdir_destroy(struct tlsdir *d)
{
    (void)d;
}

/* ---- the LUN and its monitor -------------------------------------------- */

struct lun *__wrap_lun_create(const struct lun_options *opt);
unsigned __wrap_lun_destroy(struct lun *l, uint64_t deadline_ms);
void __wrap_lun_get_status(struct lun *l, struct lun_status *st);
enum view_cache __wrap_lun_cache(struct lun *l);
int __wrap_lun_register(struct lun *l, uint64_t deadline_ms);
void __wrap_lun_release(struct lun *l);
int __wrap_lun_fence(struct lun *l, unsigned host, uint64_t deadline_ms);
bool __wrap_lun_get_keys(struct lun *l, struct lun_keys *k);
struct flushes *__wrap_lun_flushes(struct lun *l);
struct monitor *__wrap_monitor_start(struct lun *l,
                                     const struct monitor_options *opt);
void __wrap_monitor_stop(struct monitor *m);
void __wrap_monitor_kick(struct monitor *m);
void __wrap_monitor_path_error(struct monitor *m, int error);
void __wrap_monitor_get(struct monitor *m, struct monitor_status *st);
json_t *__wrap_report_lun(struct lun *l, const struct monitor_status *m);

struct lun *
__wrap_lun_create(const struct lun_options *opt)
{
    LOCKED(t.lun.spoiled = opt->spoiled);
    return (struct lun *)(void *)&t;
}

unsigned
__wrap_lun_destroy(struct lun *l, uint64_t deadline_ms)
{
    (void)l;
    (void)deadline_ms;
    return t.lun.orphans;
}

void
__wrap_lun_get_status(struct lun *l, struct lun_status *st)
{
    (void)l;
    LOCKED(*st = t.lun);
}

enum view_cache
__wrap_lun_cache(struct lun *l)
{
    (void)l;
    return VIEW_CACHE_UNKNOWN;
}

int
__wrap_lun_register(struct lun *l, uint64_t deadline_ms)
{
    bool hangs;
    int r;

    (void)l;
    LOCKED(t.registers++; hangs = t.register_hangs; r = t.register_result;
           if (clock_ms() + t.takes_ms > deadline_ms) r = -ETIMEDOUT);
    while (hangs && clock_ms() < deadline_ms) {
        usleep(1000);
        LOCKED(hangs = t.register_hangs);
    }
    if (hangs)
        return -ETIMEDOUT;
    if (r == 0)
        LOCKED(t.lun.registration = LUN_REGISTERED; t.lun.registration_no++);
    return r;
}

void
__wrap_lun_release(struct lun *l)
{
    (void)l;
    LOCKED(t.releases++);
}

void __wrap_lun_note_fence(struct lun *l, enum lun_fence_news news);

void
__wrap_lun_note_fence(struct lun *l, enum lun_fence_news news)
{
    (void)l;
    LOCKED(t.fence_news[news]++);
}

int
__wrap_lun_fence(struct lun *l, unsigned host, uint64_t deadline_ms)
{
    bool in_time, cannot;

    (void)l;
    LOCKED(cannot = t.cannot_fence);
    if (cannot)
        return -EIDRM;
    LOCKED(in_time = clock_ms() + t.takes_ms <= deadline_ms;
           if (in_time) t.fenced |= 1u << host);
    return in_time ? 0 : -ETIMEDOUT;
}

uint64_t __wrap_lun_refill_ms(struct lun *l);
void __wrap_monitor_read_keys(struct monitor *m);

uint64_t
__wrap_lun_refill_ms(struct lun *l)
{
    (void)l;
    return 0;
}

void
__wrap_monitor_read_keys(struct monitor *m)
{
    (void)m;
}

bool
__wrap_lun_get_keys(struct lun *l, struct lun_keys *k)
{
    struct key own = {.host = 1};

    (void)l;
    LOCKED(t.views++; own.epoch = t.own_epoch);
    k->keys[0] = key_pack(own);
    k->n = own.epoch != 0;
    return k->n > 0;
}

struct flushes *
__wrap_lun_flushes(struct lun *l)
{
    (void)l;
    return &t.flushes;
}

struct monitor *
__wrap_monitor_start(struct lun *l, const struct monitor_options *opt)
{
    (void)l;
    t.monitor = *opt;
    return (struct monitor *)(void *)&t;
}

void
__wrap_monitor_stop(struct monitor *m)
{
    (void)m;
}

void
__wrap_monitor_kick(struct monitor *m)
{
    (void)m;
}

void
__wrap_monitor_path_error(struct monitor *m, int error)
{
    (void)m;
    (void)error;
    LOCKED(t.local_usable = false);
}

void
__wrap_monitor_get(struct monitor *m, struct monitor_status *st)
{
    (void)m;
    for (bool parks = true; parks;) {
        LOCKED(parks = t.parks; t.parked |= parks);
        if (parks)
            usleep(1000);
    }
    memset(st, 0, sizeof *st);
    LOCKED(st->lun = t.lun; st->verdict.state = t.local_slow     ? VERDICT_SLOW
                                                : t.local_usable ? VERDICT_GOOD
                                                                 : VERDICT_LOST;
           st->verdict.good_ms = t.local_usable;
           st->verdict.latency_ms = t.probe_latency_ms;
           st->verdict.answer_ms = t.probe_ms);
}

json_t *
__wrap_report_lun(struct lun *l, const struct monitor_status *m)
{
    (void)l;
    (void)m;
    return json_object();
}

/* ---- connections to peers ---------------------------------------------- */

struct link {
    int peer;
    const char *address;
    enum link_state state;
    bool aside, granted, fences;
    uint64_t generation, deadline_ms; /* of GO */
    char refusal[256];
};

struct link *__wrap_link_create(const struct link_options *opt);
void __wrap_link_end(struct link *k);
void __wrap_link_destroy(struct link *k);
bool __wrap_link_try_destroy(struct link *k);
void __wrap_link_get_status(struct link *k, struct link_status *st);
void __wrap_link_refresh(struct link *k, const char *name);
const char *__wrap_link_address(const struct link *k);
int __wrap_link_go_begin(struct link *k, const char *name,
                         uint64_t deadline_ms);
int __wrap_link_go_result(struct link *k);
void __wrap_link_break(struct link *k);
void __wrap_link_set_calm(struct link *k, bool calm);
void __wrap_link_start(struct link *k, struct link_call *c);
uint64_t __wrap_link_oldest_ms(struct link *k);

struct link *
__wrap_link_create(const struct link_options *opt)
{
    struct link *k = calloc(1, sizeof *k);

    k->peer = opt->peer[0] - 'b';
    k->address = opt->address;
    k->state = LINK_PARKED;
    LOCKED(t.links[k->peer]++);
    return k;
}

void
__wrap_link_end(struct link *k)
{
    LOCKED(t.closes += k->granted && !k->aside);
    k->granted = false;
}

void
__wrap_link_destroy(struct link *k)
{
    if (k)
        LOCKED(t.links[k->peer]--);
    free(k);
}

bool
__wrap_link_try_destroy(struct link *k)
{
    __wrap_link_destroy(k);
    return true;
}

void
__wrap_link_get_status(struct link *k, struct link_status *st)
{
    struct export_info info = {.id = "naa.6001", .state = "serving"};
    int peer = k->peer;

    pthread_mutex_lock(&t.lock);
    if (k->state == LINK_LIVE && t.session_broken && !k->aside)
        k->state = LINK_DEAD;
    *st = (struct link_status){
        .state = k->state,
        .would_serve = t.ready[peer],
        .info_ms = t.ready[peer] || t.answers[peer] ? clock_ms() : 0,
        .silent = t.silent,
        .size = t.peer_size,
        .flags = t.peers_readonly ? NBD_FLAG_READ_ONLY : 0,
    };
    info.release = EXPORT_RELEASE;
    info.age_ms[EVIDENCE_PROBED] = info.age_ms[EVIDENCE_WHOLE] = 1;
    info.tells_keys = t.says[peer] != ROUTE_RESERVATION_NO_KEYS;
    info.unreserved = t.says[peer] == ROUTE_RESERVATION_LACKING;
    memcpy(st->refusal, k->refusal, sizeof st->refusal);
    pthread_mutex_unlock(&t.lock);
    export_info_format(&info, st->description, sizeof st->description);
}

void
__wrap_link_refresh(struct link *k, const char *name)
{
    (void)name;
    (void)k;
}

const char *
__wrap_link_address(const struct link *k)
{
    return k->address;
}

int
__wrap_link_go_begin(struct link *k, const char *name, uint64_t deadline_ms)
{
    struct go go = {.peer = k->peer};
    char why[256];

    assert_int_equal(
        export_name_parse(name, strlen(name), &go.name, why, sizeof why), 0);
    pthread_mutex_lock(&t.lock);
    k->state = LINK_GOING;
    k->aside = t.is_asked_aside[k->peer];
    k->fences = go.name.nfence > 0;
    k->generation = go.name.generation;
    k->deadline_ms = deadline_ms;
    t.saved_at_open = t.on_disk;
    if (k->aside) {
        t.drained = go;
        t.drain_answered = false;
        t.drains++;
    } else {
        t.asked = go;
        t.opens += k->generation >= t.newest;
    }
    pthread_mutex_unlock(&t.lock);
    return 0;
}

int
__wrap_link_go_result(struct link *k)
{
    int e;

    pthread_mutex_lock(&t.lock);
    if (k->aside) {
        e = t.drain_answered ? t.drain_result : -EINPROGRESS;
    } else if (k->generation < t.newest) {
        snprintf(k->refusal, sizeof k->refusal, "[stale=%" PRIu64 "] old",
                 t.newest);
        e = -EACCES;
    } else if (k->fences && t.cannot_fence) {
        strcpy(k->refusal, "[unfenced] no key");
        e = -EACCES;
    } else if (t.open_hangs) {
        e = clock_ms() < k->deadline_ms ? -EINPROGRESS : -ETIMEDOUT;
    } else {
        e = t.open_result;
        if (t.refusal)
            snprintf(k->refusal, sizeof k->refusal, "%s", t.refusal);
    }
    k->granted = e == 0;
    if (e != -EINPROGRESS)
        k->state = e == 0 ? LINK_LIVE : e == -EACCES ? LINK_PARKED : LINK_DEAD;
    pthread_mutex_unlock(&t.lock);
    return e;
}

void
__wrap_link_set_calm(struct link *k, bool calm)
{
    (void)k;
    (void)calm;
}

void
__wrap_link_break(struct link *k)
{
    struct link_call *c;

    LOCKED(k->state = LINK_DEAD; c = t.hanging; t.hanging = NULL);
    if (c)
        c->done(c, -ENOTCONN, true);
}

void
__wrap_link_start(struct link *k, struct link_call *c)
{
    bool hangs;
    int result;

    (void)k;
    assert_int_equal(c->command.op, LUN_FLUSH);
    LOCKED(result = t.flush_result; hangs = t.flush_hangs;
           t.hanging = hangs ? c : NULL);
    if (!hangs)
        c->done(c, result, true);
}

uint64_t
__wrap_link_oldest_ms(struct link *k)
{
    bool silent;

    (void)k;
    LOCKED(silent = t.silent);
    return silent ? 1 : 0;
}

/* ---- helpers ------------------------------------------------------------ */

static struct config cfg = {.hosts = hosts,
                            .nhosts = 4,
                            .self = hosts,
                            .rundir = (char *)"/dev/null",
                            .statedir = (char *)"/dev/null"};
static struct config_lun lun = {
    .name = (char *)"vm",
    .device = (char *)"/dev/vm",
    .hosts = members,
    .nhosts = 3,
    .connections = 1,
    .timers = {.io_timeout = 1000,
               .link_timeout = 1000,
               .open_timeout = 1000,
               .probe_interval = 50,
               .probe_timeout = 100,
               .failback_after = 3600000,
               .failback_max = 3600000},
};
static struct router *router;

static inline int
setup(void **state)
{
    pthread_mutex_t lock = t.lock;

    (void)state;
    memset(&t, 0, sizeof t);
    t.lock = lock;
    t.local_usable = true;
    flushes_init(&t.flushes, "vm");
    t.lun = (struct lun_status){
        .known = true, .id = "naa.6001", .size = GIB, .block_size = 512};
    t.peer_size = GIB;
    lun.standby_peers = PEERS;
    lun.fence = CONFIG_FENCE_PR;
    lun.timers.failback_after = 3600000;
    lun.timers.io_timeout = lun.timers.open_timeout = 1000;
    lun.redirect_when_slow = false;
    router = NULL;
    return 0;
}

static inline int
teardown(void **state)
{
    (void)state;
    LOCKED(t.local_save_hangs = t.parks = false);
    router_stop(router);
    return 0;
}

static inline void
start(void)
{
    struct router_options opt = {&cfg, &lun, "main"};
    char err[256];

    router = router_start(&opt, err, sizeof err);
    assert_non_null(router);
}

static inline void
news(void)
{
    t.monitor.changed(t.monitor.opaque);
}

static inline enum gate_where
where(void)
{
    struct gate *g = router_gate(router);
    enum gate_where w;

    pthread_mutex_lock(&g->lock);
    w = g->route.where;
    pthread_mutex_unlock(&g->lock);
    return w;
}

static inline unsigned
count(const unsigned *n)
{
    unsigned c;

    LOCKED(c = *n);
    return c;
}

static inline bool
saved_local(void)
{
    bool local;

    LOCKED(local = t.on_disk.local);
    return local;
}

static inline bool
is_parked(void)
{
    bool parked;

    LOCKED(parked = t.parked);
    return parked;
}

/* A request that went in; what it left with is told to the router. */
static inline void
fail_request(bool writes, bool dirty, enum route_event_kind kind, int error)
{
    struct gate_request rq = {.writes = writes, .count = 512};
    struct gate *g = router_gate(router);

    assert_int_equal(gate_enter(g, &rq, 0), 0);
    /* Otherwise the router could find the write before the report, and get rid
     * of it by registering again. */
    LOCKED(t.parks = true; t.parked = false);
    eventually((news(), is_parked()));
    gate_leave(g, &rq, dirty);
    router_report_error(router, kind, rq.route.serial, error);
    LOCKED(t.parks = false);
    gate_finish(g, &rq);
}

/* Until router_return. */
static inline int
redirect(const char *peer, char *err, size_t len)
{
    const struct router_order order = {.peer = peer};

    return router_redirect(router, &order, err, len);
}

/* It runs, and has gone to b by order; others stand by or do not. */
static inline void
start_and_go_to_b(void)
{
    char err[256];

    t.ready[0] = true;
    start();
    eventually(where() == GATE_LOCAL);
    assert_int_equal(redirect("b", err, sizeof err), 0);
    eventually(where() == GATE_PEER);
}

static inline unsigned
orphans(void)
{
    struct gate_stats st;

    gate_get_stats(router_gate(router), &st);
    return st.orphans;
}

static inline bool
on_disk(const char *host)
{
    bool found = false;

    pthread_mutex_lock(&t.lock);
    for (size_t i = 0; i < t.on_disk.npeers; i++)
        found = found || strcmp(t.on_disk.peers[i], host) == 0;
    pthread_mutex_unlock(&t.lock);
    return found;
}

/* Until what was just changed is what the router decides by. */
static inline void
look_again(void)
{
    unsigned before = count(&t.views);

    eventually((news(), count(&t.views) >= before + 2));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
